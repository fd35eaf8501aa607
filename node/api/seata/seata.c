/* The door for Seata's clients: connections.
 *
 * The happy path: take() takes frame after frame out of what came, each answer is appended to the
 * connection's writer, seata_turn() writes.  A connection with too much under way, or too much unsent, is not
 * read until it has drained.
 *
 * Seata's clients do not notice when a connection with a request under way is closed: they wait for their
 * whole 30 seconds.  So a connection is closed only when nobody could use it: what comes is no frame, the
 * client says nothing for long, or does not take its answers. */
#include "node/api/seata/seata.h"

#include <stdlib.h>

#include "node/api/seata/nacos.h"
#include "node/api/seata/seata_login.h"
#include "node/api/seata/seata_members.h"
#include "node/api/seata/seata_private.h"

#define READ_BYTES         (16u * 1024)
#define IN_BYTES_MAX       (SEATA_FRAME_BYTES_MAX + READ_BYTES)
#define IN_KEPT_BYTES      (64u * 1024)
#define OUT_BYTES_MAX      (64u * 1024 * 1024)
#define UNSENT_BYTES_PAUSE (4u * 1024 * 1024)
#define MEMBERS_MAX        4096u  /* requests under way on one connection, before it is read on */
#define MEMBERS_ALL_MAX    65536u /* on all: about 200 MB */
#define REGISTER_MS        10000
#define SILENCE_MS         30000 /* clients say something every 10 seconds */
#define WRITE_STALL_MS     30000
#define SWEEP_MS           1000
#define LINGER_POLL_MS     10
#define LINGER_MS          700 /* for clients to hear from their registry; node_stop.c allows 1 s */

static struct seata_connection *of(struct tcp_connection *link)
{
    return (struct seata_connection *)link;
}

/* ---- connections ---- */

static void let_in(struct tcp_connection *link)
{
    struct seata_connection *c = of(link);
    struct sockaddr_storage own = {0};
    int size = sizeof own;
    c->seata = (struct seata *)link->door;
    c->opened_ms = c->heard_ms = link->since_ms;
    link->principal = &c->principal;
    text_init(&c->out[0], OUT_BYTES_MAX);
    text_init(&c->out[1], OUT_BYTES_MAX);
    access_login(c->seata->node->access, &(struct access_proof){.from = link->peer}, &c->principal);
    uv_tcp_getsockname(&link->tcp, (struct sockaddr *)&own, &size);
    address_text(&own, c->own, sizeof c->own);
}

static void free_connection(struct tcp_connection *link)
{
    text_close(&of(link)->out[0]);
    text_close(&of(link)->out[1]);
}

static void closes(struct tcp_connection *link)
{
    managers_remove(of(link));
}

struct text *seata_writer(struct seata_connection *c)
{
    if (c->link.closing)
        return NULL;
    tcp_connection_mark(&c->link);
    return &c->out[c->gathering];
}

void seata_refuse(struct seata_connection *c, const char *why)
{
    c->seata->metrics.malformed++;
    log_write(&c->seata->node->logger, LOG_WARNING, "seata_refused", "peer=%s reason=\"%s\"", c->link.peer,
              why);
    tcp_connection_end(&c->link);
}

static void refuse(struct tcp_connection *link, const char *why)
{
    seata_refuse(of(link), why);
}

/* ---- their bytes ---- */

/* Must this connection drain before it is read on? */
static bool is_full(const struct seata_connection *c)
{
    return c->unpacking || c->registering || c->members >= MEMBERS_MAX ||
           c->seata->members >= MEMBERS_ALL_MAX || c->out[c->gathering].size >= UNSENT_BYTES_PAUSE;
}

static bool has_drained(const struct tcp_connection *link)
{
    const struct seata_connection *c = (const struct seata_connection *)link;
    return c->members <= MEMBERS_MAX / 2 && !is_full(c);
}

static const char *what_else(struct assent_bytes in, int64_t found)
{
    return found == SEATA_FRAME_OLD   ? "a client of Seata before 0.8"
           : found == SEATA_FRAME_BAD ? "the sizes of a frame are wrong"
           : in.base[0] == 'P' && in.size > 2 && in.base[1] == 'R'
               ? "gRPC: this address serves Seata's own protocol (transport.protocol=seata)"
           : in.base[0] >= 'A' && in.base[0] <= 'Z'
               ? "HTTP: this address serves Seata's own protocol and its raft registry"
               : "not a frame of Seata's protocol";
}

static size_t take(struct tcp_connection *link, struct assent_bytes in)
{
    struct seata_connection *c = of(link);
    size_t done = 0;
    c->heard_ms = uv_now(c->seata->node->loop);
    if (c->watching)
        return in.size;
    if (!c->registered && node_is_isolated(c->seata->node)) {
        seata_refuse(c, "this cluster is an isolated copy");
        return in.size;
    }
    if (!c->registered && !c->registering && !c->unpacking) {
        uint64_t term;
        const enum seata_http_request request = seata_http_read(in, &term);
        if (request == SEATA_HTTP_PARTIAL)
            return 0;
        if (seata_registry_serve(c, request, term))
            return in.size;
    }
    while (!link->ending && !link->closing) {
        if (is_full(c)) {
            tcp_connection_pause(link);
            break;
        }
        const struct assent_bytes rest = {in.base + done, in.size - done};
        struct seata_frame frame;
        const int64_t size = seata_frame_next(rest, &frame);
        if (size == SEATA_FRAME_PART)
            break;
        if (size < 0) {
            seata_refuse(c, what_else(rest, size));
            break;
        }
        seata_on_frame(c, &frame);
        done += (size_t)size;
    }
    return done;
}

static struct assent_bytes gathered(struct tcp_connection *link)
{
    const struct text *t = &of(link)->out[of(link)->gathering];
    if (t->overflow)
        tcp_connection_close(link);
    return (struct assent_bytes){(const uint8_t *)t->base, t->overflow ? 0 : t->size};
}

static void passed_on(struct tcp_connection *link, bool kept)
{
    struct seata_connection *c = of(link);
    c->gathering ^= kept;
    text_reset(&c->out[c->gathering]);
}

/* Is the connection over?  A node that stops lets each go as soon as nobody waits for anything on it. */
static bool is_over(const struct tcp_connection *link)
{
    const struct seata_connection *c = (const struct seata_connection *)link;
    return link->in_flight == 0 &&
           (link->ending || (c->seata->dismissing && !c->watching && c->asked == 0 && link->in_size == 0));
}

/* ---- connections that nobody uses ---- */

static const char *overdue(const struct seata_connection *c, uint64_t now_ms)
{
    if (c->watching)
        return NULL;
    if (c->link.writing && now_ms - c->link.since_ms >= WRITE_STALL_MS)
        return "it does not read its responses";
    if (c->registered && !c->principal.anonymous && !c->principal.known)
        return "its credentials are no longer valid";
    if (!c->registered && now_ms - c->opened_ms >= REGISTER_MS)
        return "it does not register";
    if (tcp_connection_is_late(&c->link, now_ms))
        return "a frame does not arrive within http-read-s";
    if (!c->link.paused && now_ms - c->heard_ms >= SILENCE_MS)
        return "it says nothing";
    return NULL;
}

static void on_sweep(uv_timer_t *timer)
{
    struct seata *s = timer->data;
    const uint64_t now_ms = uv_now(s->node->loop);
    struct seata_members members;
    seata_members_get(s, NULL, &members); /* keeps `serving` current while no client asks */
    managers_clean(s, now_ms);
    for (struct tcp_connection *link = s->door.connections, *next; link != NULL; link = next) {
        next = link->next;
        if (link->paused) /* others may have drained */
            tcp_connection_mark(link);
        access_renew(s->node->access, &of(link)->principal);
        const char *why = overdue(of(link), now_ms);
        if (why == NULL)
            continue;
        s->metrics.slow_closed++;
        log_write(&s->node->logger, LOG_INFO, "seata_closed", "peer=%s reason=\"%s\"", link->peer, why);
        tcp_connection_close(link);
    }
}

/* ---- the door ---- */

static bool has_clients(const struct seata *s)
{
    for (const struct tcp_connection *link = s->door.connections; link != NULL; link = link->next)
        if (((const struct seata_connection *)link)->registered)
            return true;
    return false;
}

/* A registry sends clients to the leader until another node leads. */
static bool is_named(struct seata *s)
{
    struct seata_members members;
    seata_members_get(s, NULL, &members);
    return members.n > 1 && s->node->role == RAFTLOG_LEADER;
}

static void on_linger(uv_timer_t *timer)
{
    struct seata *s = timer->data;
    const uint64_t now_ms = uv_now(s->node->loop);
    if (is_named(s))
        s->named_until_ms = now_ms + LINGER_MS;
    const uint64_t listed_ms = nacos_is_listed(s->nacos) ? now_ms : nacos_get_listed_ms(s->nacos);
    const bool named = now_ms < s->named_until_ms || (listed_ms != 0 && now_ms < listed_ms + LINGER_MS);
    if (named && s->node->state <= NODE_HANDING_OVER && has_clients(s))
        return;
    uv_timer_stop(timer);
    s->dismissing = true;
    seata_registry_check_watches(s);
    for (struct tcp_connection *link = s->door.connections; link != NULL; link = link->next)
        tcp_connection_mark(link);
}

static void quiet(struct tcp_door *door)
{
    struct seata *s = (struct seata *)door;
    if (door->closing)
        return;
    uv_timer_start(&s->linger, on_linger, LINGER_POLL_MS, LINGER_POLL_MS);
    on_linger(&s->linger);
}

static void gone(struct tcp_door *door)
{
    struct seata *s = (struct seata *)door;
    seata_calls_free(s);
    seata_logins_close(s->logins);
    free(s);
}

static const struct tcp_door_kind kind = {
    .what = "Seata's clients",
    .connection_bytes = sizeof(struct seata_connection),
    .in = {.read = READ_BYTES, .kept = IN_KEPT_BYTES, .max = IN_BYTES_MAX},
    .let_in = let_in,
    .take = take,
    .has_drained = has_drained,
    .refuse = refuse,
    .gathered = gathered,
    .passed_on = passed_on,
    .is_over = is_over,
    .closes = closes,
    .free = free_connection,
    .quiet = quiet,
    .gone = gone,
};

static void open_timer(struct seata *s, uv_timer_t *timer)
{
    uv_timer_init(s->node->loop, timer);
    timer->data = s;
    tcp_door_hold(&s->door);
}

int seata_open(struct seata **out, struct node *node, char *err, size_t err_size)
{
    struct seata *s = calloc(1, sizeof *s);
    if (s == NULL)
        return ASSENT_NOMEM;
    s->node = node;
    s->last_beginning = &s->beginning;
    s->door.kind = &kind;
    s->door.node = node;
    s->door.connections_max = node->config->rpc_connections;
    open_timer(s, &s->again);
    open_timer(s, &s->watches);
    open_timer(s, &s->linger);
    managers_open(s);
    int status = tcp_door_open(&s->door, &node->config->seata, err, err_size);
    if (status == ASSENT_OK)
        status = seata_logins_open(&s->logins, node->config->seata_login_file, err, err_size);
    if (status != ASSENT_OK)
        seata_close(s);
    *out = status == ASSENT_OK ? s : NULL;
    return status;
}

int seata_open_nacos(struct seata *s, const struct caller_config *caller, char *err, size_t err_size)
{
    return nacos_open(&s->nacos, s, caller, err, err_size);
}

const char *seata_address_at(const struct seata *s, uint32_t i)
{
    return tcp_door_address(&s->door, i);
}

void seata_serve(struct seata *s)
{
    for (uint32_t i = 0; i < s->door.listeners; i++)
        log_write(&s->node->logger, LOG_INFO, "seata_listening", "address=%s", s->door.listener[i].address);
    if (s->door.listeners > 0)
        uv_timer_start(&s->door.sweep, on_sweep, SWEEP_MS, SWEEP_MS);
}

void seata_turn(struct seata *s)
{
    seata_exchanges_begin(s, false);
    tcp_door_turn(&s->door);
}

void seata_quiesce(struct seata *s)
{
    tcp_door_quiesce(&s->door);
}

uint32_t seata_busy(const struct seata *s)
{
    return s->metrics.in_flight + tcp_door_unsent(&s->door) +
           (uv_is_active((const uv_handle_t *)&s->linger) != 0) + nacos_is_listed(s->nacos);
}

static void on_timer_closed(uv_handle_t *handle)
{
    tcp_door_let_go(&((struct seata *)handle->data)->door);
}

void seata_close(struct seata *s)
{
    s->door.closing = true;
    nacos_close(s->nacos);
    s->nacos = NULL;
    seata_exchanges_begin(s, true);
    seata_calls_stop(s);
    managers_close(s);
    tcp_door_close(&s->door);
    uv_close((uv_handle_t *)&s->again, on_timer_closed);
    uv_close((uv_handle_t *)&s->watches, on_timer_closed);
    uv_close((uv_handle_t *)&s->linger, on_timer_closed);
}

void seata_metrics(const struct seata *s, struct seata_metrics *out)
{
    *out = s->metrics;
    out->accepted = s->door.metrics.accepted;
    out->refused += s->door.metrics.refused;
    out->connections = s->door.metrics.connections;
}
