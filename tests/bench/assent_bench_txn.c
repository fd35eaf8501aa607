/* Whole transactions: N clients, each one transaction at a time, from its first request until
 * it was seen COMMITTED.
 *
 * The request that decides has `waitMs`, so its response usually says COMMITTED.  If the node's time limit
 * ends the wait first, the client polls the status with `stale` reads. */
#include "assent_bench.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#define ANSWER_BYTES_MAX  8192
#define REQUEST_BYTES_MAX 2048
#define WAIT              "?waitMs=60000"
#define POLL_MS           20
#define STUCK_MS          60000

/* %s: where the participant is, %u: the client.  A begin's xid goes into the requests
 * after it. */
#define GID "bench-0000000000000000" /* its digits are filled in anew for each transaction */
#define URL "\"http://%s/%u/"
#define KEYED(url)                                                                                           \
    "{\"orderingKey\":\"" GID "\",\"steps\":[{\"actionUrl\":" url ",\"payload\":{\"amount\":30}}]}"
static const struct mode {
    const char *name, *mode; /* as the metrics call it */
    const char *begin_path, *begin;
    const char *commit_path; /* NULL: the first request decides */
    uint32_t calls;
    double entries_max, commands_max; /* per transaction, with 64 clients */
} modes[] = {
    {"saga", "SAGA", "/api/v1/transaction/saga",
     "{\"steps\":[{\"actionUrl\":" URL "1\",\"compensateUrl\":" URL "1c\",\"payload\":{\"amount\":30}},"
     "{\"actionUrl\":" URL "2\",\"compensateUrl\":" URL "2c\",\"payload\":{\"amount\":30}}]}",
     NULL, 2, 1.1, 1.5},
    {"saga-concurrent", "SAGA", "/api/v1/transaction/saga",
     "{\"concurrent\":true,\"steps\":[{\"actionUrl\":" URL "1\",\"compensateUrl\":" URL
     "1c\",\"payload\":{\"amount\":30}},{\"actionUrl\":" URL "2\",\"compensateUrl\":" URL
     "2c\",\"payload\":{\"amount\":30}}]}",
     NULL, 2, 1.1, 1.5},
    {"saga-empty", "SAGA", "/api/v1/transaction/saga",
     "{\"steps\":[{\"payload\":{\"amount\":30}},{\"payload\":{\"amount\":30}}]}", NULL, 0, 1.1, 1.5},
    {"message", "MESSAGE", "/api/v1/transaction/message",
     "{\"steps\":[{\"actionUrl\":" URL "1\",\"payload\":{\"amount\":30}},{\"actionUrl\":" URL
     "2\",\"payload\":{\"amount\":30}}]}",
     NULL, 2, 1.1, 1.5},
    /* finished for the load when it is accepted; with a target, that replaces the URL */
    {"message-keyed", "MESSAGE", "/api/v1/transaction/message", KEYED(URL "1\""), NULL, 0, 1.1, 1.5},
    {"message-prepared", "MESSAGE", "/api/v1/transaction/message/prepare",
     "{\"queryUrl\":" URL "q\",\"steps\":[{\"actionUrl\":" URL
     "1\",\"payload\":{\"amount\":30}},{\"actionUrl\":" URL "2\",\"payload\":{\"amount\":30}}]}",
     "/api/v1/transaction/message", 2, 2.1, 2.5},
    /* as DTM's own bench submits it: answered when it is finished, so nobody asks */
    {"dtm-saga", "SAGA", "/api/dtmsvr/submit",
     "{\"gid\":\"" GID "\",\"trans_type\":\"saga\",\"wait_result\":true,\"steps\":[{\"action\":" URL
     "1\",\"compensate\":" URL "1c\"},{\"action\":" URL "2\",\"compensate\":" URL
     "2c\"}],\"payloads\":[\"{\\\"amount\\\":30}\",\"{\\\"amount\\\":30}\"]}",
     NULL, 2, 1.1, 1.5},
    {"tcc", "TCC", "/api/v1/transaction/begin",
     "{\"mode\":\"TCC\",\"branches\":[{\"branch\":\"01\",\"confirmUrl\":" URL "1\",\"cancelUrl\":" URL
     "1c\",\"payload\":{\"amount\":30}},{\"branch\":\"02\",\"confirmUrl\":" URL "2\",\"cancelUrl\":" URL
     "2c\",\"payload\":{\"amount\":30}}]}",
     "/api/v1/transaction/commit", 2, 3, 3},
    {"xa", "XA", "/api/v1/transaction/begin",
     "{\"mode\":\"XA\",\"branches\":[{\"branch\":\"01\",\"confirmUrl\":" URL "1\",\"cancelUrl\":" URL
     "1c\"},{\"branch\":\"02\",\"confirmUrl\":" URL "2\",\"cancelUrl\":" URL "2c\"}]}",
     "/api/v1/transaction/commit", 2, 3, 3},
};

enum phase { BEGIN, COMMIT, POLL };

struct client {
    int fd; /* -1: not connected */
    uint32_t number;
    enum phase phase;
    bool asking;         /* a request is under way */
    uint64_t started;    /* the transaction */
    uint64_t asked, due; /* newest request; next question */
    size_t begin_size, have;
    char *gid; /* in `begin`: the digits of a name the client chooses; NULL: it does not */
    char xid[64];
    char begin[REQUEST_BYTES_MAX];
    char answer[ANSWER_BYTES_MAX + 1];
};

struct load {
    int epoll;
    const struct mode *mode;
    struct participant *participant;
    const char *target;
    struct bench_result *r;
    struct bench_address leader;
    bool measuring, ending, submit_only;
    uint64_t finished_max; /* 0: until the time is over */
    uint32_t n;
    uint64_t finished, questions; /* of the whole load */
    uint64_t gid;                 /* the next one */
    uint32_t gids;                /* so many different ones; 0: each is new */
    struct client *clients;
};

static const struct mode *mode_find(const char *op)
{
    for (size_t i = 0; i < sizeof modes / sizeof modes[0]; i++)
        if (strcmp(modes[i].name, op) == 0)
            return &modes[i];
    bench_die("no transactions of kind '%s'", op);
}

void bench_txn_limits(const char *op, double *entries, double *commands)
{
    const struct mode *mode = mode_find(op);
    *entries = mode->entries_max;
    *commands = mode->commands_max;
}

/* ---- requests ---- */

static int request_print(const struct load *l, char *out, const char *method, const char *path,
                         const char *body)
{
    int size =
        snprintf(out, REQUEST_BYTES_MAX, "%s %s HTTP/1.1\r\nHost: %s\r\n%s%sContent-Length: %zu\r\n\r\n%s",
                 method, path, l->leader.text, bench_login_header(),
                 body[0] != '\0' ? "Content-Type: application/json\r\n" : "", strlen(body), body);
    if (size < 0 || size >= REQUEST_BYTES_MAX)
        bench_die("a request is too long");
    return size;
}

#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral" /* the formats are those of the table above */
static void client_prepare(struct load *l, struct client *c)
{
    char path[128], body[REQUEST_BYTES_MAX];
    const char *at = participant_address(l->participant);
    if (l->target != NULL)
        snprintf(body, sizeof body, KEYED("\"%s\""), l->target);
    else
        snprintf(body, sizeof body, l->mode->begin, at, c->number, at, c->number, at, c->number, at,
                 c->number);
    const bool waits = l->mode->commit_path == NULL && !l->submit_only && strstr(body, "wait_result") == NULL;
    snprintf(path, sizeof path, "%s%s", l->mode->begin_path, waits ? WAIT : "");
    c->begin_size = (size_t)request_print(l, c->begin, "POST", path, body);
    c->gid = strstr(c->begin, GID);
    c->gid = c->gid != NULL ? c->gid + strcspn(c->gid, "0") : NULL;
}
#pragma GCC diagnostic pop

static void client_lose(struct load *l, struct client *c)
{
    close(c->fd);
    c->fd = -1;
    l->r->errors += l->measuring;
}

static void client_ask(struct load *l, struct client *c, const char *request, size_t size)
{
    c->have = 0;
    c->asking = true;
    c->asked = bench_now();
    if (bench_send(c->fd, request, size) != (ssize_t)size)
        client_lose(l, c);
}

static void client_begin(struct load *l, struct client *c)
{
    c->phase = BEGIN;
    c->asking = false;
    if (l->ending)
        return;
    if (c->gid != NULL) {
        char digits[17];
        snprintf(digits, sizeof digits, "%016llx",
                 (unsigned long long)(l->gids != 0 ? l->gid % l->gids : l->gid));
        l->gid++;
        memcpy(c->gid, digits, 16);
    }
    client_ask(l, c, c->begin, c->begin_size);
    c->started = c->asked;
}

static void client_connect(struct load *l, struct client *c)
{
    c->fd = bench_connect(l->leader.text);
    if (c->fd < 0)
        return;
    fcntl(c->fd, F_SETFL, O_NONBLOCK);
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = c};
    epoll_ctl(l->epoll, EPOLL_CTL_ADD, c->fd, &event);
    client_begin(l, c);
}

static void client_done(struct load *l, struct client *c)
{
    l->finished++;
    if (l->measuring) {
        l->r->done++;
        histogram_add(&l->r->latency, bench_now() - c->started);
    }
    client_begin(l, c);
}

/* ---- answers ---- */

static bool take_xid(struct client *c, const char *body)
{
    const char *at = strstr(body, "\"xid\":\"");
    return at != NULL && sscanf(at, "\"xid\":\"%63[^\"]", c->xid) == 1;
}

/* A complete answer. */
static void client_answered(struct load *l, struct client *c, const char *body)
{
    char path[128], text[128], request[REQUEST_BYTES_MAX];
    bool good = memcmp(c->answer, "HTTP/1.1 200", 12) == 0;
    c->asking = false;
    if (good && c->gid != NULL && strstr(body, "\"SUCCESS\"") != NULL) {
        client_done(l, c);
        return;
    }
    if (!good || (c->phase == BEGIN && !take_xid(c, body))) {
        l->r->errors += l->measuring;
        client_begin(l, c);
        return;
    }
    if (strstr(body, "\"COMMITTED\"") != NULL || l->submit_only) {
        client_done(l, c);
        return;
    }
    if (c->phase == BEGIN && l->mode->commit_path != NULL) {
        c->phase = COMMIT;
        snprintf(path, sizeof path, "%s" WAIT, l->mode->commit_path);
        snprintf(text, sizeof text, "{\"xid\":\"%s\"}", c->xid);
        client_ask(l, c, request, (size_t)request_print(l, request, "POST", path, text));
        return;
    }
    c->phase = POLL;
    c->due = bench_now() + POLL_MS * 1000000ull;
}

/* False: the connection is of no more use. */
static bool client_read(struct load *l, struct client *c)
{
    ssize_t got = bench_recv(c->fd, c->answer + c->have, ANSWER_BYTES_MAX - c->have);
    if (got <= 0)
        return got < 0 && (errno == EAGAIN || errno == EINTR);
    c->have += (size_t)got;
    c->answer[c->have] = '\0';
    char *end = strstr(c->answer, "\r\n\r\n");
    if (end == NULL)
        return c->have < ANSWER_BYTES_MAX;
    const char *length = strcasestr(c->answer, "\r\ncontent-length:");
    if (length == NULL || length > end)
        return false;
    size_t want = strtoul(length + 17, NULL, 10), have = (size_t)(c->answer + c->have - (end + 4));
    if (have < want)
        return c->have < ANSWER_BYTES_MAX;
    client_answered(l, c, end + 4);
    return true;
}

static void client_look(struct load *l, struct client *c, uint64_t now)
{
    char path[128], request[REQUEST_BYTES_MAX];
    if (c->asking || c->phase != POLL || now < c->due)
        return;
    if (now - c->started > STUCK_MS * 1000000ull)
        bench_die("transaction %s is not finished after %d s", c->xid, STUCK_MS / 1000);
    l->questions++;
    snprintf(path, sizeof path, "/api/v1/transaction/status/%s?stale=true", c->xid);
    client_ask(l, c, request, (size_t)request_print(l, request, "GET", path, ""));
}

/* True: every client has ended its transaction. */
static bool turn(struct load *l)
{
    struct epoll_event events[256];
    bool idle = true;
    int n = epoll_wait(l->epoll, events, 256, 1);
    for (int i = 0; i < n; i++) {
        struct client *c = events[i].data.ptr;
        if (!client_read(l, c))
            client_lose(l, c);
    }
    uint64_t now = bench_now();
    for (uint32_t i = 0; i < l->n; i++) {
        struct client *c = &l->clients[i];
        if (c->fd < 0 && !l->ending)
            client_connect(l, c);
        else if (c->fd >= 0)
            client_look(l, c, now);
        idle = idle && (c->fd < 0 || (c->phase == BEGIN && !c->asking));
    }
    return idle;
}

static void loop(struct load *l, double seconds)
{
    for (uint64_t until = bench_now() + (uint64_t)(seconds * 1e9);
         bench_now() < until && !bench_stopped() && (l->finished_max == 0 || l->finished < l->finished_max);)
        turn(l);
}

/* ---- what it cost ---- */

static void cost_take(struct load *l, const struct bench_cost *a, const struct bench_cost *b,
                      struct txn_result *out)
{
    bench_cost_share(a, b, l->finished, out);
    out->questions = (double)l->questions / (l->finished > 0 ? (double)l->finished : 1);
    if (!l->submit_only && b->committed - a->committed < (double)l->finished) {
        fprintf(stderr, "assent-bench: %llu transactions were seen COMMITTED, the coordinator counts %.0f\n",
                (unsigned long long)l->finished, b->committed - a->committed);
        l->r->errors++;
    }
}

static struct bench_address the_peer(const char *endpoints)
{
    struct bench_address list[BENCH_ENDPOINTS_MAX];
    if (bench_addresses(endpoints, list) != 1)
        bench_die("a peer has one address");
    return list[0];
}

void bench_txn(const struct bench_options *o, struct bench_cluster *c, struct participant *p,
               struct txn_result *out)
{
    struct load l = {.mode = mode_find(o->op),
                     .participant = p,
                     .target = o->target,
                     .r = &out->r,
                     .n = o->connections,
                     .finished_max = o->transactions,
                     .gid = bench_now(),
                     .gids = o->types};
    l.submit_only = strcmp(l.mode->name, "message-keyed") == 0;
    int leader = c != NULL ? bench_cluster_leader(c, 10000) : 0;
    if (leader < 0)
        bench_die("no leader");
    memset(out, 0, sizeof *out);
    if (c != NULL)
        l.leader = c->nodes[leader].http;
    else
        l.leader = the_peer(o->endpoints);
    l.clients = calloc(l.n, sizeof *l.clients);
    l.epoll = epoll_create1(EPOLL_CLOEXEC);
    for (uint32_t i = 0; i < l.n; i++) {
        l.clients[i].fd = -1;
        l.clients[i].number = i;
        client_prepare(&l, &l.clients[i]);
    }
    uint64_t calls = participant_calls(p);
    struct bench_cost before, after;
    pid_t other = participant_pid(p);
    if (c != NULL)
        bench_cost_now(c, leader, l.mode->mode, other, &before);
    loop(&l, o->warmup_seconds);
    uint64_t start = bench_now();
    l.measuring = true;
    loop(&l, o->seconds);
    out->r.seconds = (double)(bench_now() - start) / 1e9;
    l.measuring = false;
    l.ending = true;
    while (!turn(&l) && !bench_stopped())
        ;
    if (c != NULL) {
        bench_cost_now(c, leader, l.mode->mode, other, &after);
        cost_take(&l, &before, &after, out);
    }
    if (participant_calls(p) - calls < l.finished * l.mode->calls && !bench_stopped()) {
        fprintf(stderr, "assent-bench: transactions are COMMITTED whose calls were not made\n");
        out->r.errors++;
    }
    out->finished = l.finished;
    out->r.units = out->r.done;
    out->r.per_second = out->r.seconds > 0 ? (double)out->r.done / out->r.seconds : 0;
    for (uint32_t i = 0; i < l.n; i++)
        if (l.clients[i].fd >= 0)
            close(l.clients[i].fd);
    close(l.epoll);
    free(l.clients);
}

void bench_txn_print(const struct bench_options *o, const struct txn_result *t)
{
    static const char json[] = "{\"bench\":\"%s cost\",\"entries\":%.3f,\"commands\":%.2f,\"questions\":%.2f,"
                               "\"leaderUs\":%.0f,\"followersUs\":%.0f,\"participantUs\":%.0f,"
                               "\"loadUs\":%.0f,\"othersShare\":%.2f}\n";
    static const char plain[] =
        "%-28s entries %.3f  commands %.2f  questions %.2f; processor us: leader %.0f, "
        "followers %.0f, participant %.0f, load %.0f; others' share %.2f\n";
    char name[64];
    snprintf(name, sizeof name, "txn %s", o->op);
    bench_print(o, name, &t->r);
    printf(o->json ? json : plain, o->json ? name : "  per transaction", t->entries, t->commands,
           t->questions, t->leader_us, t->followers_us, t->participant_us, t->load_us, t->others);
    bench_print_threads(o, &t->leader_threads);
}
