/* Whole transactions: N clients, each one transaction at a time, from its first request until
 * it was seen COMMITTED.
 *
 * The request that decides has `waitMs`, so its response usually says COMMITTED.  If the node's time limit
 * ends the wait first, the client polls the status with `stale` reads. */
#include "assent_bench_loop.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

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
    uint32_t number;
    enum phase phase;
    uint64_t started; /* the transaction */
    size_t begin_size;
    char *gid; /* in `begin`: the digits of a name the client chooses; NULL: it does not */
    char xid[64];
    char begin[REQUEST_BYTES_MAX];
};

struct load {
    struct bench_loop *loop;
    const struct mode *mode;
    struct participant *participant;
    const char *target;
    struct bench_result *r;
    bool measuring, ending, submit_only;
    uint64_t finished_max; /* 0: until the time is over */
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

#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral" /* the formats are those of the table above */
static void client_prepare(struct load *l, struct client *c)
{
    char path[128], body[REQUEST_BYTES_MAX];
    const char *at = l->participant->address;
    if (l->target != NULL)
        snprintf(body, sizeof body, KEYED("\"%s\""), l->target);
    else
        snprintf(body, sizeof body, l->mode->begin, at, c->number, at, c->number, at, c->number, at,
                 c->number);
    const bool waits = l->mode->commit_path == NULL && !l->submit_only && strstr(body, "wait_result") == NULL;
    snprintf(path, sizeof path, "%s%s", l->mode->begin_path, waits ? WAIT : "");
    c->begin_size = bench_format_request(c->begin, sizeof c->begin, "POST", path, "", body);
    c->gid = strstr(c->begin, GID);
    c->gid = c->gid != NULL ? c->gid + strcspn(c->gid, "0") : NULL;
}
#pragma GCC diagnostic pop

static void client_ask(struct load *l, struct client *c, const char *method, const char *path,
                       const char *body)
{
    char request[REQUEST_BYTES_MAX];
    const size_t size = bench_format_request(request, sizeof request, method, path, "", body);
    bench_loop_send(l->loop, c->number, request, size);
}

static void client_begin(struct load *l, struct client *c)
{
    c->phase = BEGIN;
    if (l->ending)
        return;
    if (c->gid != NULL) {
        char digits[17];
        snprintf(digits, sizeof digits, "%016llx",
                 (unsigned long long)(l->gids != 0 ? l->gid % l->gids : l->gid));
        l->gid++;
        memcpy(c->gid, digits, 16);
    }
    c->started = bench_now();
    bench_loop_send(l->loop, c->number, c->begin, c->begin_size);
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

static void client_answered(void *load, uint32_t client, int status, const char *body)
{
    struct load *l = load;
    struct client *c = &l->clients[client];
    char path[128], text[128];
    const bool good = status == 200;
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
        client_ask(l, c, "POST", path, text);
        return;
    }
    c->phase = POLL;
    bench_loop_wake_at(l->loop, client, bench_now() + POLL_MS * 1000000ull);
}

static void client_wake(void *load, uint32_t client)
{
    struct load *l = load;
    struct client *c = &l->clients[client];
    char path[128];
    if (c->phase != POLL) {
        client_begin(l, c);
        return;
    }
    if (bench_now() - c->started > STUCK_MS * 1000000ull)
        bench_die("transaction %s is not finished after %d s", c->xid, STUCK_MS / 1000);
    l->questions++;
    snprintf(path, sizeof path, "/api/v1/transaction/status/%s?stale=true", c->xid);
    client_ask(l, c, "GET", path, "");
}

static void loop(struct load *l, double seconds)
{
    for (uint64_t until = bench_now() + (uint64_t)(seconds * 1e9);
         bench_now() < until && !bench_stopped() && (l->finished_max == 0 || l->finished < l->finished_max);)
        bench_loop_turn(l->loop, POLL_MS);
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
                     .finished_max = o->transactions,
                     .gid = bench_now(),
                     .gids = o->types};
    l.submit_only = strcmp(l.mode->name, "message-keyed") == 0;
    int leader = c != NULL ? bench_cluster_leader(c) : 0;
    memset(out, 0, sizeof *out);
    const struct bench_address address = c != NULL ? c->nodes[leader].http : the_peer(o->endpoints);
    l.clients = calloc(o->connections, sizeof *l.clients);
    l.loop = bench_loop_open(&address, 1, o->connections,
                             (struct bench_loop_calls){client_wake, client_answered}, &l);
    for (uint32_t i = 0; i < o->connections; i++) {
        l.clients[i].number = i;
        client_prepare(&l, &l.clients[i]);
        bench_loop_wake_at(l.loop, i, 0);
    }
    uint64_t calls = p->answered;
    struct bench_cost before, after;
    pid_t other = p->pid;
    if (c != NULL)
        bench_cost_now(c, leader, l.mode->mode, other, &before);
    loop(&l, o->warmup_seconds);
    uint64_t start = bench_now();
    l.measuring = true;
    loop(&l, o->seconds);
    out->r.seconds = (double)(bench_now() - start) / 1e9;
    l.measuring = false;
    l.ending = true;
    while (bench_loop_count_busy(l.loop) > 0 && !bench_stopped())
        bench_loop_turn(l.loop, POLL_MS);
    if (c != NULL) {
        bench_cost_now(c, leader, l.mode->mode, other, &after);
        cost_take(&l, &before, &after, out);
    }
    if (p->answered - calls < l.finished * l.mode->calls && !bench_stopped()) {
        fprintf(stderr, "assent-bench: transactions are COMMITTED whose calls were not made\n");
        out->r.errors++;
    }
    out->finished = l.finished;
    out->r.units = out->r.done;
    out->r.per_second = out->r.seconds > 0 ? (double)out->r.done / out->r.seconds : 0;
    bench_loop_close(l.loop);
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
