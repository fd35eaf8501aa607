/* The gRPC door: connections, between their bytes and nghttp2.
 *
 * The happy path: take() hands what came to nghttp2; at the end of the turn gathered() takes what nghttp2
 * wants to send, of all calls of a connection together.  The failures: who speaks no HTTP/2 is told so in the
 * log and closed; who does not take his answers, or has no call for http-idle-s, is closed; the calls of a
 * closed connection go on, and their answers are dropped.
 *
 * With TLS the clear text is refused, unless the node was started with --insecure: DTM's own client for Go
 * knows no TLS. */
#include "node/api/grpc/grpc.h"

#include <stdlib.h>

#include "node/api/grpc/grpc_private.h"

/* So much gathers for one write. */
#define GATHER_BYTES   (256u * 1024)
#define GATHERED_KEPT  (64u * 1024)
#define GREETING_MS    10000
#define WRITE_STALL_MS 30000
#define SWEEP_MS       1000
#define SWEEP_MIN_MS   20

static struct grpc_connection *of(struct tcp_connection *link)
{
    return (struct grpc_connection *)link;
}

/* ---- connections ---- */

static void let_in(struct tcp_connection *link)
{
    struct grpc_connection *c = of(link);
    c->grpc = (struct grpc *)link->door;
    for (int i = 0; i < 2; i++)
        text_init(&c->gathered[i], 2 * GATHER_BYTES);
    c->session = grpc_stream_session(c);
}

static void free_connection(struct tcp_connection *link)
{
    struct grpc_connection *c = of(link);
    nghttp2_session_del(c->session);
    text_close(&c->gathered[0]);
    text_close(&c->gathered[1]);
    free(c->shown);
}

static void closes(struct tcp_connection *link)
{
    for (struct grpc_call *call = of(link)->calls, *next; call != NULL; call = next) {
        next = call->next;
        if (call->stream != 0)
            grpc_call_gone(call);
    }
}

/* What comes from now on is not heard, but who stops to listen is noticed. */
static void refuse(struct tcp_connection *link, const char *why)
{
    struct grpc *grpc = of(link)->grpc;
    if (link->ending)
        return;
    log_write(&grpc->node->logger, LOG_WARNING, "grpc_refused", "peer=%s reason=\"%s\"", link->peer, why);
    grpc->metrics.malformed++;
    link->ending = true;
    (void)nghttp2_session_terminate_session(of(link)->session, NGHTTP2_PROTOCOL_ERROR);
    tcp_connection_mark(link);
}

void grpc_refuse(struct grpc_connection *c, const char *why)
{
    refuse(&c->link, why);
}

/* Let the calls under way end, and take no others: clients make them again elsewhere. */
static void leave(struct grpc_connection *c)
{
    if (c->leaving)
        return;
    c->leaving = true;
    (void)nghttp2_submit_goaway(c->session, NGHTTP2_FLAG_NONE,
                                nghttp2_session_get_last_proc_stream_id(c->session), NGHTTP2_NO_ERROR, NULL,
                                0);
    tcp_connection_mark(&c->link);
}

static size_t take(struct tcp_connection *link, struct assent_bytes in)
{
    const ssize_t n = nghttp2_session_mem_recv(of(link)->session, in.base, in.size);
    if (n == NGHTTP2_ERR_BAD_CLIENT_MAGIC)
        refuse(link, tls_channel_begins(in.base[0]) ? "this node has no certificate for TLS"
                                                    : "the client does not speak HTTP/2");
    else if (n < 0)
        refuse(link, nghttp2_strerror((int)n));
    tcp_connection_mark(link);
    return in.size;
}

/* What nghttp2 has to send, up to a bound. */
static struct assent_bytes gathered(struct tcp_connection *link)
{
    struct grpc_connection *c = of(link);
    struct text *t = &c->gathered[c->gathering];
    const uint8_t *bytes;
    ssize_t n = 1;
    while (n > 0 && t->size < GATHER_BYTES) {
        n = nghttp2_session_mem_send(c->session, &bytes);
        if (n > 0)
            text_put(t, (const char *)bytes, (size_t)n);
    }
    link->ending = link->ending || n < 0; /* out of memory */
    return (struct assent_bytes){(const uint8_t *)t->base, t->size};
}

static void passed_on(struct tcp_connection *link, bool kept)
{
    struct grpc_connection *c = of(link);
    c->gathering ^= kept;
    struct text *t = &c->gathered[c->gathering];
    if (t->capacity > GATHERED_KEPT)
        text_close(t);
    text_reset(t);
}

static bool is_over(const struct tcp_connection *link)
{
    nghttp2_session *session = ((const struct grpc_connection *)link)->session;
    return link->ending || (!nghttp2_session_want_read(session) && !nghttp2_session_want_write(session));
}

/* ---- time ---- */

static void look(struct grpc_connection *c, uint64_t now_ms)
{
    struct grpc *grpc = c->grpc;
    const uint64_t idle_ms = grpc->node->config->http_idle_s * 1000, still_ms = now_ms - c->link.since_ms;
    const uint64_t limit_ms = !c->greeted ? GREETING_MS : c->link.writing ? WRITE_STALL_MS : 0;
    if (limit_ms > 0 && still_ms >= limit_ms) {
        grpc->metrics.slow_closed++;
        tcp_connection_close(&c->link);
        return;
    }
    if (c->streams_n == 0 && c->greeted && still_ms >= idle_ms)
        leave(c);
    for (struct grpc_call *call = c->calls, *next; call != NULL; call = next) {
        next = call->next;
        grpc_call_look(call, now_ms);
    }
}

static void on_sweep(uv_timer_t *timer)
{
    struct grpc *grpc = timer->data;
    const uint64_t now_ms = uv_now(grpc->node->loop);
    uv_timer_start(timer, on_sweep, SWEEP_MS, 0);
    for (struct tcp_connection *link = grpc->door.connections, *next; link != NULL; link = next) {
        next = link->next;
        look(of(link), now_ms);
    }
}

void grpc_sweep_within(struct grpc *grpc, uint64_t ms)
{
    if (uv_timer_get_due_in(&grpc->door.sweep) > ms)
        uv_timer_start(&grpc->door.sweep, on_sweep, ms > SWEEP_MIN_MS ? ms : SWEEP_MIN_MS, 0);
}

/* ---- the door ---- */

static void quiet(struct tcp_door *door)
{
    for (struct tcp_connection *link = door->connections; link != NULL; link = link->next) {
        leave(of(link));
        for (struct grpc_call *call = of(link)->calls; call != NULL; call = call->next)
            if (call->method != NULL) /* it may be one that waits for news */
                grpc_call_end(call, GRPC_UNAVAILABLE, "this node stops: ask another one");
    }
}

static void gone(struct tcp_door *door)
{
    struct grpc *grpc = (struct grpc *)door;
    nghttp2_session_callbacks_del(grpc->callbacks);
    free(grpc);
}

static const struct tcp_door_kind kind = {
    .what = "gRPC",
    .connection_bytes = sizeof(struct grpc_connection),
    .tls = TLS_GRPC,
    .let_in = let_in,
    .take = take,
    .refuse = refuse,
    .gathered = gathered,
    .passed_on = passed_on,
    .is_over = is_over,
    .closes = closes,
    .free = free_connection,
    .quiet = quiet,
    .gone = gone,
};

int grpc_open(struct grpc **out, struct node *node, const struct request_door *const *doors, char *err,
              size_t err_size)
{
    struct grpc *grpc = calloc(1, sizeof *grpc);
    if (grpc == NULL)
        return ASSENT_NOMEM;
    grpc->node = node;
    grpc->doors = doors;
    grpc->callbacks = grpc_stream_callbacks();
    grpc->door.kind = &kind;
    grpc->door.node = node;
    grpc->door.connections_max = node->config->http_connections;
    grpc->door.with_tls = true;
    grpc->door.refuses_plain = node->config->insecure ? NULL : "this node wants TLS";
    int status = tcp_door_open(&grpc->door, &node->config->dtm_grpc, err, err_size);
    if (status != ASSENT_OK)
        tcp_door_close(&grpc->door);
    *out = status == ASSENT_OK ? grpc : NULL;
    return status;
}

const char *grpc_address_at(const struct grpc *grpc, uint32_t i)
{
    return tcp_door_address(&grpc->door, i);
}

void grpc_serve(struct grpc *grpc)
{
    for (uint32_t i = 0; i < grpc->door.listeners; i++)
        log_write(&grpc->node->logger, LOG_INFO, "grpc_listening", "address=%s ?tls=%s",
                  grpc->door.listener[i].address, grpc->node->certificates != NULL ? "true" : "");
    if (grpc->door.listeners > 0)
        uv_timer_start(&grpc->door.sweep, on_sweep, SWEEP_MS, 0);
}

void grpc_turn(struct grpc *grpc)
{
    tcp_door_turn(&grpc->door);
}

void grpc_quiesce(struct grpc *grpc)
{
    tcp_door_quiesce(&grpc->door);
}

uint32_t grpc_busy(const struct grpc *grpc)
{
    return grpc->metrics.in_flight + tcp_door_unsent(&grpc->door);
}

void grpc_close(struct grpc *grpc)
{
    tcp_door_close(&grpc->door);
}

void grpc_metrics(const struct grpc *grpc, struct grpc_metrics *out)
{
    *out = grpc->metrics;
    out->accepted = grpc->door.metrics.accepted;
    out->refused = grpc->door.metrics.refused;
    out->connections = grpc->door.metrics.connections;
}
