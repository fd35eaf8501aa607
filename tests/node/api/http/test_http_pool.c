/* Claims about the pool of HTTP threads, with clients that run on threads of their own. */
#include <assert.h>
#include <gnutls/gnutls.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "certs.h"
#include "common/tls/tls_identity.h"
#include "harness.h"
#include "node/api/http/http.h"
#include "node/base/address.h"
#include "node/security/certificates.h"

#define TICK        "/api/v1/lamport/tick"
#define CLIENTS     6
#define ROUNDS      3
#define LARGE_BYTES 200000
#define CHUNK_BYTES 1000

static struct harness h;
static struct certs certs;
static struct tls_identity *identity; /* of the clients; NULL: plain text */
static struct sockaddr_storage server;
static char large_body[LARGE_BYTES + 1];
static pthread_t clients[CLIENTS];
static _Atomic int running, ticks, streams_open;

/* ---- a blocking client ---- */

struct link {
    int fd;
    gnutls_session_t tls;
    char in[4096];
    size_t size;
};

/* A connection that fails shows when it is read. */
static void open_link(struct link *l)
{
    *l = (struct link){.fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)};
    (void)setsockopt(l->fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    if (connect(l->fd, (struct sockaddr *)&server, sizeof server) != 0 || identity == NULL)
        return;
    if (gnutls_init(&l->tls, GNUTLS_CLIENT) < 0 || gnutls_set_default_priority(l->tls) < 0 ||
        gnutls_credentials_set(l->tls, GNUTLS_CRD_CERTIFICATE, tls_identity_credentials(identity)) < 0)
        abort();
    gnutls_transport_set_int(l->tls, l->fd);
    (void)gnutls_handshake(l->tls);
}

static void close_link(struct link *l)
{
    if (l->tls != NULL)
        gnutls_deinit(l->tls);
    close(l->fd);
}

static void send_bytes(const struct link *l, const char *bytes, size_t size)
{
    for (ssize_t n; size > 0; bytes += n, size -= (size_t)n) {
        n = l->tls != NULL ? gnutls_record_send(l->tls, bytes, size) : send(l->fd, bytes, size, 0);
        if (n <= 0)
            return;
    }
}

static void send_text(const struct link *l, const char *text)
{
    send_bytes(l, text, strlen(text));
}

/* Send a request without its last `withheld` bytes. */
static void send_request(const struct link *l, const char *method, const char *path, const char *body,
                         size_t withheld)
{
    char *text = http_text(method, path, NULL, body);
    send_bytes(l, text, strlen(text) - withheld);
    free(text);
}

/* Read up to the end of `part`.  False: the connection has ended before. */
static bool read_until(struct link *l, const char *part)
{
    const char *found;
    while ((found = memmem(l->in, l->size, part, strlen(part))) == NULL) {
        const size_t kept = l->size < strlen(part) ? l->size : strlen(part), space = sizeof l->in - kept;
        memmove(l->in, l->in + l->size - kept, kept);
        const ssize_t n = l->tls != NULL ? gnutls_record_recv(l->tls, l->in + kept, space)
                                         : recv(l->fd, l->in + kept, space, 0);
        if (n <= 0 && (l->tls == NULL || n != GNUTLS_E_AGAIN))
            return false;
        l->size = kept + (n > 0 ? (size_t)n : 0);
    }
    l->size -= (size_t)(found - l->in) + strlen(part);
    memmove(l->in, found + strlen(part), l->size);
    return true;
}

static void expect(struct link *l, const char *part)
{
    if (read_until(l, part))
        return;
    (void)fprintf(stderr, "the connection has ended without '%s'\n", part);
    abort();
}

static void expect_tick(struct link *l)
{
    expect(l, "{\"success\":true");
    ticks++;
}

/* ---- what clients do ---- */

static void send_chunked(const struct link *l, const char *body)
{
    send_text(l, "POST " TICK " HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n");
    for (size_t size; (size = strnlen(body, CHUNK_BYTES)) > 0; body += size) {
        char chunk[CHUNK_BYTES + 16];
        (void)snprintf(chunk, sizeof chunk, "%zx\r\n%.*s\r\n", size, (int)size, body);
        send_text(l, chunk);
    }
}

static void send_all_bodies(struct link *l)
{
    const char *const bodies[] = {"{}", large_body};
    for (int i = 0; i < 2; i++) {
        send_request(l, "POST", TICK, bodies[i], 0);
        expect_tick(l);
        send_chunked(l, bodies[i]);
        send_text(l, "0\r\n\r\n");
        expect_tick(l);
    }
    send_request(l, "GET", "/console/", NULL, 0);
    expect(l, "</html>");
    send_request(l, "GET", "/metrics", NULL, 0);
    expect(l, "assent_http_connections");
}

static void vanish_at_each_point(void)
{
    struct link l[6];
    for (int i = 0; i < 6; i++)
        open_link(&l[i]);
    send_request(&l[0], "POST", TICK, "{}", 1);
    send_request(&l[1], "POST", TICK, large_body, 1);
    send_request(&l[2], "POST", TICK, "{\"clock\":\"unread\"}", 0);
    send_request(&l[3], "GET", "/api/v1/events", NULL, 0);
    expect(&l[3], "retry: 1000");
    send_chunked(&l[4], large_body);
    send_text(&l[4], "no size\r\n");
    for (int i = 0; i < 6; i++)
        close_link(&l[i]);
}

static void *use_everything(void *data)
{
    (void)data;
    for (int round = 0; round < ROUNDS; round++) {
        struct link l, events;
        open_link(&l);
        open_link(&events);
        send_request(&events, "GET", "/api/v1/events", NULL, 0);
        expect(&events, "retry: 1000");
        send_request(&l, "POST", "/api/v1/transaction/begin", "{\"mode\":\"TCC\"}", 0);
        expect(&l, "{\"success\":true");
        expect(&events, "event: transaction");
        send_all_bodies(&l);
        vanish_at_each_point();
        send_request(&l, "POST", TICK, "{}", 0);
        shutdown(l.fd, SHUT_WR); /* it still gets its response */
        expect_tick(&l);
        close_link(&l);
        close_link(&events);
    }
    running--;
    return NULL;
}

static void *tick_until_closed(void *data)
{
    (void)data;
    struct link l, events;
    open_link(&l);
    open_link(&events);
    send_request(&events, "GET", "/api/v1/events", NULL, 0);
    expect(&events, "retry: 1000");
    streams_open++;
    do
        send_request(&l, "POST", TICK, ++ticks % 8 == 0 ? large_body : "{}", 0);
    while (read_until(&l, "{\"success\":"));
    expect(&events, "the node stops");
    close_link(&l);
    close_link(&events);
    running--;
    return NULL;
}

/* ---- the node ---- */

static void start_node(bool tls)
{
    const char *options[] = {"--http-threads",
                             "3",
                             "--tls-cert-file",
                             certs_cert(&certs, "node"),
                             "--tls-key-file",
                             certs_key(&certs, "node"),
                             "--tls-client-ca-file",
                             certs_cert(&certs, "ca"),
                             NULL};
    char err[256];
    options[2] = tls ? options[2] : NULL;
    identity = tls ? certs_identity(&certs, "client", "ca") : NULL;
    harness_start(&h, 1, options);
    assert_true(address_resolve(http_address(h.node[0].http), &server, err, sizeof err));
}

static void start_clients(void *(*run)(void *data))
{
    running = CLIENTS;
    ticks = streams_open = 0;
    for (int i = 0; i < CLIENTS; i++)
        assert_int_equal(pthread_create(&clients[i], NULL, run, NULL), 0);
}

static void stop_all(void)
{
    harness_stop(&h);
    for (int i = 0; i < CLIENTS; i++)
        pthread_join(clients[i], NULL);
    tls_identity_unref(identity);
}

static bool holds_nothing(void)
{
    struct http_metrics m;
    http_metrics(h.node[0].http, &m);
    return m.connections == 0 && m.exchanges == 0 && m.bodies_bytes == 0;
}

static void *tick_once(void *data)
{
    struct link l;
    open_link(&l);
    send_request(&l, "POST", TICK, "{}", 0);
    expect(&l, data);
    close_link(&l);
    running--;
    return NULL;
}

static void reload_and_step(void)
{
    if (h.node[0].certificates != NULL)
        certificates_reload(h.node[0].certificates);
    for (int i = 0; i < 10; i++)
        harness_step(&h);
}

/* ---- tests; `state` is NULL for plain text ---- */

static void every_request_runs_once_and_leaves_nothing(void **state)
{
    char value[32];
    pthread_t reader;
    start_node(*state != NULL);
    start_clients(use_everything);
    step_until(reload_and_step(), running == 0);
    harness_until(&h, holds_nothing());
    assert_int_equal(ticks, CLIENTS * ROUNDS * 5);
    (void)snprintf(value, sizeof value, "\"value\":%d,", ticks + 1);
    running = 1;
    assert_int_equal(pthread_create(&reader, NULL, tick_once, value), 0);
    harness_until(&h, running == 0);
    pthread_join(reader, NULL);
    assert_true(http_read_busy_ns(h.node[0].http) > 0);
    stop_all();
}

static void a_node_stops_under_load(void **state)
{
    start_node(*state != NULL);
    start_clients(tick_until_closed);
    harness_until(&h, streams_open == CLIENTS && ticks >= 200);
    stop_all();
    assert_int_equal(running, 0);
}

static void the_cores_decide_the_size(void **state)
{
    (void)state;
    static const struct {
        double cores;
        uint32_t threads;
    } rows[] = {{0.5, 0}, {2, 0}, {3.9, 0}, {4, 2}, {7, 3}, {8, 4}, {128, 4}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        assert_int_equal(http_choose_threads(rows[i].cores), rows[i].threads);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_request_runs_once_and_leaves_nothing),
        {"the_same_with_tls", every_request_runs_once_and_leaves_nothing, NULL, NULL, &certs},
        cmocka_unit_test(a_node_stops_under_load),
        {"a_node_stops_under_load_with_tls", a_node_stops_under_load, NULL, NULL, &certs},
        cmocka_unit_test(the_cores_decide_the_size),
    };
    (void)signal(SIGPIPE, SIG_IGN);
    (void)snprintf(large_body, sizeof large_body, "{%*s}", LARGE_BYTES - 2, "");
    certs_make(&certs);
    certs_issue(&certs, "node", "localhost,127.0.0.1", "ca", 24);
    certs_issue(&certs, "client", NULL, "ca", 24);
    const int failed = cmocka_run_group_tests(tests, NULL, NULL);
    certs_remove(&certs);
    return failed;
}
