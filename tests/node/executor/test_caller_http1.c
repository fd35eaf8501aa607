/* Calls by HTTP/1.1 to a server on the loop that sends a script in pieces, and the hand-over between the loop
 * and the I/O thread: by the fast path (lean.c), also with TLS, by libcurl, and one against the other. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include <cmocka.h>
#include <gnutls/gnutls.h>

#include "assent/error.h"
#include "certs.h"
#include "common/codec/bytes.h"
#include "common/tls/tls_channel.h"
#include "common/tls/tls_identity.h"
#include "executor_world.h"
#include "node/executor/transport/caller.h"
#include "skip.h"

/* ---- the server ---- */

struct peer {
    uv_tcp_t tcp;
    uv_write_t write;
    struct peer *next;
    size_t size; /* of the request so far */
    size_t at;   /* sent of the script; SIZE_MAX: waits for a request */
    bool closing;
    struct tls_channel *tls;
    char in[32768];
};

static struct certs certs;
static struct tls_identity *identity; /* of the server; NULL: no TLS */

static struct {
    uv_tcp_t tcp;
    uint16_t port;
    struct peer *peers;
    uint32_t connections, open, requests;
    char script[65536];
    size_t size, piece;  /* of the script, and of what is sent at once */
    bool closes;         /* after it */
    uint32_t hang_up;    /* close so many requests without a byte */
    char request[32768]; /* the last */
} server;

static void on_peer_closed(uv_handle_t *handle)
{
    struct peer **at = &server.peers;
    while (*at != handle->data)
        at = &(*at)->next;
    *at = (*at)->next;
    tls_channel_free(((struct peer *)handle->data)->tls);
    free(handle->data);
    server.open--;
}

/* The socket's buffer takes any script; a client that has gone takes nothing. */
static void flush_records(struct peer *p)
{
    for (struct assent_bytes out; (out = tls_channel_output(p->tls)).size > 0; tls_channel_sent(p->tls)) {
        const uv_buf_t buf = uv_buf_init((char *)(uintptr_t)out.base, (unsigned)out.size);
        const int sent = uv_try_write((uv_stream_t *)&p->tcp, &buf, 1);
        assert_true(sent == (int)out.size || sent == UV_EPIPE || sent == UV_ECONNRESET);
    }
}

static void peer_close(struct peer *p)
{
    if (!p->closing && p->tls != NULL && tls_channel_ready(p->tls)) {
        gnutls_bye(tls_channel_session(p->tls), GNUTLS_SHUT_WR);
        flush_records(p);
    }
    if (!p->closing)
        uv_close((uv_handle_t *)&p->tcp, on_peer_closed);
    p->closing = true;
}

static void send_piece(struct peer *p);

static void on_sent(uv_write_t *write, int status)
{
    struct peer *p = write->data;
    if (status != 0)
        peer_close(p);
    else if (!p->closing)
        send_piece(p);
}

static void send_piece(struct peer *p)
{
    while (p->tls != NULL && p->at < server.size) { /* a record for each piece, and all in one write */
        const struct iovec piece = {server.script + p->at, MIN(server.piece, server.size - p->at)};
        assert_true(tls_channel_write(p->tls, &piece, 1));
        p->at += piece.iov_len;
    }
    if (p->tls != NULL)
        flush_records(p);
    size_t left = server.size - p->at, n = left < server.piece ? left : server.piece;
    if (n == 0) {
        p->at = SIZE_MAX;
        if (server.closes)
            peer_close(p);
        return;
    }
    uv_buf_t buf = uv_buf_init(server.script + p->at, (unsigned)n);
    p->at += n;
    p->write.data = p;
    assert_int_equal(uv_write(&p->write, (uv_stream_t *)&p->tcp, &buf, 1, on_sent), 0);
}

/* Of a large request only the beginning is kept. */
static void on_peer_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *buf)
{
    static char rest[65536];
    struct peer *p = handle->data;
    (void)suggested;
    if (p->size < sizeof(p->in) - 1)
        *buf = uv_buf_init(p->in + p->size, (unsigned)(sizeof(p->in) - 1 - p->size));
    else
        *buf = uv_buf_init(rest, sizeof(rest));
}

static void take_bytes(struct peer *p, ssize_t n)
{
    if (n < 0) {
        peer_close(p);
        return;
    }
    p->size += (size_t)n;
    size_t kept = p->size < sizeof(p->in) ? p->size : sizeof(p->in) - 1;
    p->in[kept] = 0;
    const char *end = strstr(p->in, "\r\n\r\n"), *length = strstr(p->in, "\r\nContent-Length: ");
    size_t body = length != NULL ? strtoul(length + 18, NULL, 10) : 0;
    if (end == NULL || p->size < (size_t)(end - p->in) + 4 + body)
        return;
    memcpy(server.request, p->in, kept + 1);
    server.requests++;
    p->size = 0;
    if (server.hang_up > 0) {
        server.hang_up--;
        peer_close(p);
    } else if (p->at == SIZE_MAX) {
        p->at = 0;
        send_piece(p);
    }
}

static void on_peer_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *buf)
{
    static char records[65536];
    struct peer *p = stream->data;
    if (p->tls == NULL || n < 0) {
        take_bytes(p, n);
        return;
    }
    tls_channel_input(p->tls, memcpy(records, buf->base, (size_t)n), (size_t)n);
    while (n != 0 && !p->closing) {
        uv_buf_t text;
        on_peer_alloc((uv_handle_t *)stream, 0, &text);
        n = tls_channel_read(p->tls, text.base, text.len);
        flush_records(p);
        if (n != 0)
            take_bytes(p, n);
    }
}

static void on_peer(uv_stream_t *stream, int status)
{
    struct peer *p = calloc(1, sizeof(*p));
    assert_non_null(p);
    assert_int_equal(status, 0);
    p->tcp.data = p;
    p->at = SIZE_MAX;
    if (identity != NULL) {
        static unsigned char name[] = "http/1.1";
        assert_non_null(p->tls = tls_channel_new(identity, TLS_DOOR, NULL));
        gnutls_alpn_set_protocols(tls_channel_session(p->tls), &(gnutls_datum_t){name, sizeof(name) - 1}, 1,
                                  0);
    }
    p->next = server.peers;
    server.peers = p;
    server.connections++;
    server.open++;
    uv_tcp_init(stream->loop, &p->tcp);
    uv_tcp_nodelay(&p->tcp, 1);
    assert_int_equal(uv_accept(stream, (uv_stream_t *)&p->tcp), 0);
    assert_int_equal(uv_read_start((uv_stream_t *)&p->tcp, on_peer_alloc, on_peer_read), 0);
}

/* False: there is no such address here. */
static bool server_open(uv_loop_t *loop, const char *host)
{
    struct sockaddr_storage address;
    int size = sizeof(address);
    memset(&server, 0, sizeof(server));
    if (strchr(host, ':') != NULL)
        uv_ip6_addr(host, 0, (struct sockaddr_in6 *)&address);
    else
        uv_ip4_addr(host, 0, (struct sockaddr_in *)&address);
    uv_tcp_init(loop, &server.tcp);
    if (uv_tcp_bind(&server.tcp, (struct sockaddr *)&address, 0) != 0 ||
        uv_listen((uv_stream_t *)&server.tcp, 512, on_peer) != 0) {
        uv_close((uv_handle_t *)&server.tcp, NULL);
        uv_run(loop, UV_RUN_NOWAIT);
        return false;
    }
    assert_int_equal(uv_tcp_getsockname(&server.tcp, (struct sockaddr *)&address, &size), 0);
    server.port = ntohs(((struct sockaddr_in *)&address)->sin_port); /* at the same place in both */
    return true;
}

static void server_close(void)
{
    uv_close((uv_handle_t *)&server.tcp, NULL);
    for (struct peer *p = server.peers; p != NULL; p = p->next)
        peer_close(p);
}

static void play(const void *bytes, size_t size, size_t piece, bool closes)
{
    assert_true(size <= sizeof(server.script));
    memcpy(server.script, bytes, size);
    server.size = size;
    server.piece = piece;
    server.closes = closes;
}

/* ---- a call, and all that can be seen of it ---- */

struct seen {
    bool over;
    int status;
    bool unreachable, sent, words[CALLER_WORD_NR];
    char error[256];
    char answer[256];
};

static void on_called(struct caller_call *call, int status, const char *error)
{
    struct seen *s = call->data;
    struct assent_bytes answer = caller_answer(call);
    s->over = true;
    s->status = status;
    s->unreachable = caller_unreachable(call);
    s->sent = caller_sent(call);
    for (int i = 0; i < CALLER_WORD_NR; i++)
        s->words[i] = caller_answer_has(call, (enum caller_word)i);
    snprintf(s->error, sizeof(s->error), "%s", error);
    if (answer.size > 0)
        memcpy(s->answer, answer.base, answer.size);
}

static struct caller *caller, *reference; /* open: the teardown closes them */
static bool by_libcurl;                   /* `caller` does not take the fast path */

static void close_caller(struct world *w)
{
    if (caller == NULL)
        return;
    caller_close(caller, world_closed, w);
    caller = NULL;
    until(w, w->closed);
    w->closed = false;
}

static void open_caller(struct world *w, struct caller_config config)
{
    close_caller(w);
    config.libcurl = by_libcurl;
    config.ca_file = identity != NULL ? certs_cert(&certs, "ca") : NULL;
    assert_int_equal(caller_open(&caller, &w->loop, &config), ASSENT_OK);
}

static void start(struct caller_call *call, struct seen *s, const char *host, struct caller_request request)
{
    char url[60];
    snprintf(url, sizeof(url), "http%s://%s:%u/a", identity != NULL ? "s" : "", host, server.port);
    request.url = bytes_of(url);
    request.keep_max = sizeof(s->answer) - 1;
    request.timeout_ms = request.timeout_ms != 0 ? request.timeout_ms : 40000;
    *s = (struct seen){0};
    call->data = s;
    assert_int_equal(caller_start(caller, call, &request, on_called), ASSENT_OK);
}

static struct seen ask(struct world *w, const char *host, struct caller_request request)
{
    struct caller_call call;
    struct seen s;
    start(&call, &s, host, request);
    until(w, s.over);
    return s;
}

static struct seen post(struct world *w)
{
    return ask(w, "127.0.0.1", (struct caller_request){.body = bytes_of("{}")});
}

/* ---- responses ---- */

static int setup(void **state)
{
    int rv = world_setup(state);
    assert_true(server_open(&((struct world *)*state)->loop, "127.0.0.1"));
    open_caller(*state, (struct caller_config){0});
    return rv;
}

static int teardown(void **state)
{
    close_caller(*state);
    caller = reference;
    reference = NULL;
    close_caller(*state);
    server_close();
    return world_teardown(state);
}

/* Whole and in pieces; a request that got a byte of a response is never sent again.  `text`: the body, or
 * with status 0 a part of the error; NULL: any. */
static void expect(struct world *w, const char *script, size_t size, bool closes, int status,
                   const char *text)
{
    static const size_t pieces[] = {sizeof(server.script), 1, 7};
    open_caller(w, (struct caller_config){0});
    for (uint32_t i = 0; i < 3; i++) {
        const uint32_t requests = server.requests;
        play(script, size, pieces[i], closes);
        const struct seen s = post(w);
        if (s.status != status ||
            (text != NULL && (status != 0 ? strcmp(s.answer, text) != 0 : strstr(s.error, text) == NULL)))
            fail_msg("%d \"%s\" \"%s\" in pieces of %zu of\n%s", s.status, s.error, s.answer, pieces[i],
                     script);
        assert_int_equal(s.words[CALLER_WORD_FAILURE], strstr(s.answer, "FAILURE") != NULL);
        assert_true(s.sent);
        assert_int_equal(server.requests, requests + 1);
        if (closes || status == 0)
            until(w, server.open == 0);
    }
    close_caller(w);
    until(w, server.open == 0);
}

#define OK      "HTTP/1.1 200 OK\r\n"
#define CHUNKED OK "Transfer-Encoding: chunked\r\n\r\n"
static const struct {
    const char *script;
    bool closes;
    int status;
    const char *text;
} scripts[] = {
    {OK "Content-Length: 2\r\n\r\n{}", false, 200, "{}"},
    {OK "Content-Length: 2\r\n\r\n{}", true, 200, "{}"},
    {OK "Connection: keep-alive\r\nConnection: keep-alive\r\nContent-Length: 2\r\n\r\n{}", false, 200, "{}"},
    {"HTTP/1.0 200 OK\r\nContent-Length: 2\r\n\r\n{}", false, 200, "{}"},
    {"HTTP/1.1 200 OK\nContent-Length: 2\n\nab", false, 200, "ab"},
    {"HTTP/1.1 204 No Content\r\n\r\n", false, 204, ""},
    {OK "\r\nuntil the FAILURE end", true, 200, "until the FAILURE end"},
    {CHUNKED "3\r\nFAI\r\n4;x=y\r\nLURE\r\n0\r\nX-Sum: 1\r\n\r\n", false, 200, "FAILURE"},
    {"HTTP/1.1 100 Continue\r\n\r\n" OK "Content-Length: 2\r\n\r\n{}", false, 200, "{}"},
    {"HTTP/1.1 103 Early Hints\r\nConnection: keep-alive\r\nContent-Encoding: gzip\r\n\r\n"
     "HTTP/1.1 409 No\r\nContent-Length: 2\r\n\r\nno",
     false, 409, "no"},
    {OK "Content-Encoding: identity\r\nContent-Length: 2\r\n\r\nab", false, 200, "ab"},
    {OK "Content-Encoding: gzip\r\nContent-Length: 0\r\n\r\n", false, 200, ""},
    {"HTTP/1.1 302 Found\r\nLocation: /b\r\nContent-Length: 2\r\n\r\nno", false, 302, "no"},
    {"HTTP/1.1 307 Moved\r\nContent-Length: 2\r\n\r\nno", false, 307, "no"},
    {"HTTP/1.1 307 Moved\r\nLocation: ftp://127.0.0.1/\r\nContent-Length: 0\r\n\r\n", true, 0, "scheme"},
    {OK "Content-Encoding: compress\r\nContent-Length: 2\r\n\r\nab", true, 0, "unsupported"},
    {OK "Content-Encoding: gzip, gzip\r\nContent-Length: 2\r\n\r\nab", true, 0, "unsupported"},
    {OK "Content-Encoding: gzip\r\nContent-Length: 2\r\n\r\nab", true, 0, "corrupt"},
    {OK "Content-Length: 5\r\n\r\nab", true, 0, NULL},
    {CHUNKED "2\r\nab\r\n", true, 0, NULL},
    {CHUNKED "zz\r\nab\r\n", true, 0, NULL},
    {OK "Content-Le", true, 0, NULL},
    {"HTTP/1.1 103 Early Hints\r\n\r\n", true, 0, NULL},
    {"what is this\r\n\r\n", true, 0, NULL},
    {"", true, 0, "Empty reply"},
};
#define SCRIPTS (sizeof(scripts) / sizeof(scripts[0]))

static void responses_end_as_their_framing_says(void **state)
{
    for (size_t i = 0; i < SCRIPTS; i++)
        expect(*state, scripts[i].script, strlen(scripts[i].script), scripts[i].closes, scripts[i].status,
               scripts[i].text);
}

static void compressed_responses_count_only_when_complete(void **state)
{
#define GZIP_HEAD   "\x1f\x8b\x08\0\0\0\0\0\0\x03"
#define DEFLATED    "\x73\x73\xf4\xf4\x09\x0d\x72\x05\x00"
#define BYTES(text) text, sizeof(text) - 1
    static const struct {
        const char *coding, *bytes;
        size_t size;
    } rows[] = {
        {"gzip", BYTES(GZIP_HEAD DEFLATED "\xdb\xfd\xde\x1e\x07\x00\x00\x00")},
        {"X-Gzip", BYTES(GZIP_HEAD "\x73\x73\xf4\x04\x00\x10\xaf\x34\x6d\x03\x00\x00\x00" GZIP_HEAD
                                   "\xf3\x09\x0d\x72\x05\x00\x0b\x5e\xca\x14\x04\x00\x00\x00")},
        {"deflate", BYTES("\x78\x9c" DEFLATED "\x07\xfc\x02\x09")},
        {"deflate", BYTES(DEFLATED)},
        {"br", BYTES("\x0b\x03\x80"
                     "FAILURE\x03")},
        {"zstd", BYTES("\x28\xb5\x2f\xfd\x20\x07\x39\0\0FAILURE")},
    };
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        for (size_t missing = 0; missing <= 5; missing += missing == 0 ? 1 : 4) {
            char script[200] = "";
            const size_t size = rows[i].size - missing;
            const size_t head = (size_t)snprintf(script, sizeof(script),
                                                 OK "Content-Encoding: %s\r\nContent-Length: %zu\r\n\r\n",
                                                 rows[i].coding, size);
            memcpy(script + head, rows[i].bytes, size);
            expect(*state, script, head + size, missing > 0, missing > 0 ? 0 : 200,
                   missing > 0 ? "the compressed response is truncated" : "FAILURE");
        }
    }
}

static void a_response_that_does_not_end_is_late(void **state)
{
    static const char script[] = OK "Content-Length: 5\r\n\r\nab";
    play(script, strlen(script), sizeof(server.script), false);
    const struct seen s = ask(*state, "127.0.0.1", (struct caller_request){.timeout_ms = 100});
    assert_true(s.status == 0 && s.unreachable && strstr(s.error, "timed out after") != NULL);
}

/* ---- connections ---- */

static const char fine[] = OK "Content-Length: 2\r\n\r\n{}";

static void a_request_has_these_bytes(void **state)
{
    const struct caller_header headers[] = {{bytes_of("X-Empty"), bytes_of("")},
                                            {bytes_of("Content-Type"), bytes_of("application/json")}};
    char want[300];
    play(fine, strlen(fine), sizeof(server.script), false);
    ask(*state, "127.0.0.1",
        (struct caller_request){.body = bytes_of("[]"), .headers = headers, .n_headers = 2});
    snprintf(
        want, sizeof(want),
        "POST /a HTTP/1.1\r\nHost: 127.0.0.1:%u\r\nUser-Agent: assent\r\nAccept: */*\r\n"
        "Accept-Encoding: gzip\r\nX-Empty:\r\nContent-Type: application/json\r\nContent-Length: 2\r\n\r\n[]",
        server.port);
    assert_string_equal(server.request, want);
}

/* The server reads the second request and closes, as one does whose idle timeout ends just then. */
static void a_connection_that_ended_is_replaced_once(void **state)
{
    struct world *w = *state;
    play(fine, strlen(fine), sizeof(server.script), false);
    assert_int_equal(post(w).status, 200);
    server.hang_up = 1;
    assert_int_equal(post(w).status, 200);
    assert_int_equal(server.connections, identity != NULL ? 3 : 2); /* with TLS the first one offers HTTP/2 */
    assert_int_equal(server.requests, 3);
    server.hang_up = 2;
    struct seen s = post(w);
    assert_string_equal(s.error, "Empty reply from server");
    assert_true(s.unreachable && s.sent);
    assert_int_equal(server.hang_up, 0);
}

static void a_second_response_is_not_taken_for_the_next_call(void **state)
{
    static const char twice[] = OK "Content-Length: 2\r\n\r\n{}" OK "Content-Length: 2\r\n\r\n{}";
    static const char refusal[] = "HTTP/1.1 409 No\r\nContent-Length: 0\r\n\r\n";
    play(twice, strlen(twice), identity != NULL ? strlen(fine) : sizeof(server.script), false);
    assert_int_equal(post(*state).status, 200);
    play(refusal, strlen(refusal), sizeof(server.script), false);
    assert_int_equal(post(*state).status, 409);
}

static void a_request_larger_than_the_socket_buffer_arrives_once(void **state)
{
    static uint8_t body[8 << 20];
    play(fine, strlen(fine), sizeof(server.script), false);
    assert_int_equal(ask(*state, "127.0.0.1", (struct caller_request){.body = {body, sizeof(body)}}).status,
                     200);
    assert_int_equal(server.requests, 1);
}

static void addresses_of_ipv6(void **state)
{
    struct world *w = *state;
    server_close();
    world_turns(w, 3);
    if (!server_open(&w->loop, "::1")) {
        assert_true(server_open(&w->loop, "127.0.0.1"));
        skip_because("this machine has no IPv6 loopback address");
    }
    play(fine, strlen(fine), sizeof(server.script), false);
    assert_int_equal(ask(w, "[::1]", (struct caller_request){0}).status, 200);
}

static void a_host_that_refuses_has_taken_nothing(void **state)
{
    struct world *w = *state;
    uv_tcp_t closed;
    struct sockaddr_in address;
    int size = sizeof(address);
    uv_ip4_addr("127.0.0.1", 0, &address);
    uv_tcp_init(&w->loop, &closed); /* bound, so that nobody else gets the port */
    assert_int_equal(uv_tcp_bind(&closed, (struct sockaddr *)&address, 0), 0);
    uv_tcp_getsockname(&closed, (struct sockaddr *)&address, &size);
    server.port = ntohs(address.sin_port);
    const struct seen s = post(w);
    assert_true(s.unreachable && !s.sent);
    assert_non_null(strstr(s.error, "Failed to connect to 127.0.0.1 port"));
    uv_close((uv_handle_t *)&closed, NULL);
    world_turns(w, 3);
}

/* Each user name makes another origin. */
static void a_new_connection_replaces_the_oldest_idle_one_at_the_limit(void **state)
{
    static const char *const hosts[] = {"a@127.0.0.1", "b@127.0.0.1", "a@127.0.0.1", "c@127.0.0.1",
                                        "a@127.0.0.1"};
    struct world *w = *state;
    open_caller(w, (struct caller_config){.connections_max = 2});
    play(fine, strlen(fine), sizeof(server.script), false);
    for (size_t i = 0; i < sizeof(hosts) / sizeof(hosts[0]); i++)
        assert_int_equal(ask(w, hosts[i], (struct caller_request){0}).status, 200);
    assert_int_equal(server.connections, 3);
    until(w, server.open == 2);
}

static void idle_connections_are_closed_when_they_expire(void **state)
{
    struct world *w = *state;
    open_caller(w, (struct caller_config){.connection_s = 1});
    play(fine, strlen(fine), sizeof(server.script), false);
    assert_int_equal(post(w).status, 200);
    until(w, server.open == 0);
}

static void an_idle_connection_that_the_server_ends_is_closed(void **state)
{
    struct world *w = *state;
    uv_os_fd_t fd;
    open_caller(w, (struct caller_config){.connection_s = 600});
    play(fine, strlen(fine), sizeof(server.script), false);
    assert_int_equal(post(w).status, 200);
    assert_int_equal(uv_fileno((uv_handle_t *)&server.peers->tcp, &fd), 0);
    assert_int_equal(shutdown(fd, SHUT_WR), 0);
    until(w, server.open == 0);
}

/* ---- the fast path against libcurl ---- */

static void open_both(struct world *w)
{
    open_caller(w, (struct caller_config){0});
    assert_int_equal(caller_open(&reference, &w->loop, &(struct caller_config){.libcurl = true}), ASSENT_OK);
}

static struct seen ask_by(struct world *w, struct caller *by, struct caller_request request)
{
    struct seen s = {0};
    struct caller_call call = {.data = &s};
    request.keep_max = sizeof(s.answer) - 1;
    if (caller_start(by, &call, &request, on_called) == ASSENT_OK)
        until(w, s.over);
    return s;
}

static uint64_t seed;

static uint32_t draw(uint32_t n)
{
    seed ^= seed << 13; /* xorshift64 */
    seed ^= seed >> 7;
    seed ^= seed << 17;
    return (uint32_t)(seed >> 16) % n;
}

/* A row with a few bytes changed, lost or doubled. */
static size_t spoil(char *out)
{
    static const char bytes[] = "\r\n :;,=0179afTx-\t\x80\x01";
    const char *text = scripts[draw(SCRIPTS)].script;
    size_t size = strlen(text);
    memcpy(out, text, size);
    for (uint32_t n = draw(4); n > 0 && size > 0; n--) {
        size_t at = draw((uint32_t)size);
        switch (draw(3)) {
        case 0:
            out[at] = bytes[draw(sizeof(bytes) - 1)];
            break;
        case 1:
            memmove(out + at, out + at + 1, size - at - 1);
            size--;
            break;
        case 2:
            memmove(out + at + 1, out + at, size - at);
            size++;
            break;
        }
    }
    return size;
}

/* The fast path accepts a response only as libcurl does.  One that it does not understand fails once, without
 * being sent again; the next call is libcurl's. */
static void spoilt_responses_end_alike(void **state)
{
    struct world *w = *state;
    const char *from = getenv("ASSENT_SEED"), *runs = getenv("ASSENT_RUNS");
    const uint64_t first = from != NULL ? strtoull(from, NULL, 10) : 1;
    const uint64_t n = runs != NULL ? strtoull(runs, NULL, 10) : 200;
    char url[60], text[4096];
    snprintf(url, sizeof(url), "http://127.0.0.1:%u/a", server.port);
    const struct caller_request request = {.url = bytes_of(url), .timeout_ms = 40000};
    open_both(w);
    for (uint64_t i = first; i < first + n; i++) {
        seed = i * 0x9e3779b97f4a7c15u;
        const size_t size = spoil(text);
        if (memmem(text, size, "//", 2) != NULL) /* a redirect could lead anywhere */
            continue;
        play(text, size, draw(2) ? sizeof(server.script) : 1 + draw(40), true);
        const uint32_t requests = server.requests;
        struct seen a = ask_by(w, caller, request);
        assert_int_equal(server.requests, requests + 1);
        until(w, server.open == 0);
        if (strstr(a.error, "not valid HTTP") != NULL) {
            a = ask_by(w, caller, request);
            assert_null(strstr(a.error, "not valid HTTP"));
            open_caller(w, (struct caller_config){0});
        }
        const struct seen b = ask_by(w, reference, request);
        until(w, server.open == 0);
        if (a.status != b.status || (a.status != 0 && strcmp(a.answer, b.answer) != 0))
            fail_msg("ASSENT_SEED=%llu: fast path %d \"%s\", libcurl %d \"%s\" of\n%.*s",
                     (unsigned long long)i, a.status, a.error, b.status, b.error, (int)size, text);
    }
}

/* Up to `n` bytes, mostly from `usual`. */
static struct assent_bytes invent(char **at, uint32_t n, const char *usual, const char *rare)
{
    struct assent_bytes text = {(const uint8_t *)*at, draw(n + 1)};
    for (size_t i = 0; i < text.size; i++)
        *(*at)++ = draw(60) > 0 ? usual[draw((uint32_t)strlen(usual))] : rare[draw((uint32_t)strlen(rare))];
    return text;
}

static void requests_are_the_same_bytes(void **state)
{
    static const char *const names[] = {"Content-Type",  "accept",    "User-Agent", "Accept-Encoding",
                                        "Authorization", "Cookie",    "Host",       "Expect",
                                        "Range",         "Connection"};
    static const char ok[] = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}";
    struct world *w = *state;
    play(ok, strlen(ok), sizeof(server.script), false);
    open_both(w);
    for (uint64_t i = 1; i <= 500; i++) {
        char room[2048], *at = room, url[600], first[sizeof(server.request)];
        struct caller_header headers[6];
        seed = i * 0x9e3779b97f4a7c15u;
        struct assent_bytes path =
            invent(&at, 40, "abcXYZ019-_/&=?", ".%2Ee#[] ~!$'()*+,;:@\"<>|\\^`{}\x7f\xc3");
        snprintf(url, sizeof(url), "http://127.0.0.1:%u/%.*s", server.port, (int)path.size,
                 (const char *)path.base);
        struct caller_request request = {.url = bytes_of(url),
                                         .headers = headers,
                                         .n_headers = draw(7),
                                         .timeout_ms = 20000,
                                         .get = draw(2) > 0};
        for (uint32_t k = 0; k < request.n_headers; k++) {
            headers[k].name =
                draw(3) > 0 ? invent(&at, 8, "abcXYZ019-_", ".!~ ") : bytes_of(names[draw(draw(2) ? 6 : 10)]);
            headers[k].value = invent(&at, 20, "abcXYZ019-_/=;, ", "\t\"\xc3\xa9:\r\n");
        }
        if (!request.get)
            request.body = invent(&at, 100, "{}[]\":abc", "\r\n");
        memset(server.request, 0, sizeof(server.request));
        struct seen a = ask_by(w, caller, request);
        memcpy(first, server.request, sizeof(first));
        memset(server.request, 0, sizeof(server.request));
        struct seen b = ask_by(w, reference, request);
        bool same = strcmp(first, server.request) == 0 && a.status == b.status;
        if (!same)
            print_error("%llu: %s\nfast path, %d:\n%s\nlibcurl, %d:\n%s\n", (unsigned long long)i, url,
                        a.status, first, b.status, server.request);
        assert_true(same);
    }
}

/* ---- the two threads ---- */

#define CALLS 300

/* A call is dropped, or the caller closed, wherever the call is between the two threads. */
static void dropped_calls_never_call_back(void **state)
{
    static struct seen seen[CALLS];
    struct caller_call *calls[CALLS];
    bool dropped[CALLS];
    struct world *w = *state;
    play(fine, strlen(fine), sizeof(server.script), false);
    for (int round = 0; round < 4; round++) {
        open_caller(w, (struct caller_config){0});
        for (int i = 0; i < CALLS; i++) {
            assert_non_null(calls[i] = malloc(sizeof(*calls[i])));
            start(calls[i], &seen[i], "127.0.0.1", (struct caller_request){0});
            dropped[i] = false;
            const int earlier = i - i % 16;
            if (round > 0)
                world_turns(w, i % 3);
            if (i % 16 == i / 16 % 16 && !seen[earlier].over) {
                caller_drop(calls[earlier]);
                caller_drop(calls[earlier]);
                free(calls[earlier]);
                calls[earlier] = NULL;
                dropped[earlier] = true;
            }
        }
        for (int i = 0; i < CALLS; i++) {
            dropped[i] = dropped[i] || (round == 3 && !seen[i].over); /* by closing */
            until(w, dropped[i] || seen[i].over);
            free(calls[i]);
        }
        close_caller(w);
        for (int i = 0; i < CALLS; i++)
            assert_true(dropped[i] ? !seen[i].over : seen[i].status == 200 || !seen[i].sent);
        until(w, server.open == 0);
    }
}

int main(void)
{
#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
    static const struct CMUnitTest tests[] = {
        T(responses_end_as_their_framing_says),
        T(compressed_responses_count_only_when_complete),
        T(a_response_that_does_not_end_is_late),
        T(a_request_has_these_bytes),
        T(a_connection_that_ended_is_replaced_once),
        T(a_second_response_is_not_taken_for_the_next_call),
        T(a_request_larger_than_the_socket_buffer_arrives_once),
        T(addresses_of_ipv6),
        T(a_host_that_refuses_has_taken_nothing),
        T(a_new_connection_replaces_the_oldest_idle_one_at_the_limit),
        T(idle_connections_are_closed_when_they_expire),
        T(an_idle_connection_that_the_server_ends_is_closed),
        T(dropped_calls_never_call_back),
    };
    static const struct CMUnitTest differential[] = {
        T(spoilt_responses_end_alike),
        T(requests_are_the_same_bytes),
    };
    static const struct CMUnitTest with_tls[] = {
        T(responses_end_as_their_framing_says),
        T(a_response_that_does_not_end_is_late),
        T(a_request_has_these_bytes),
        T(a_connection_that_ended_is_replaced_once),
        T(a_second_response_is_not_taken_for_the_next_call),
        T(a_request_larger_than_the_socket_buffer_arrives_once),
        T(an_idle_connection_that_the_server_ends_is_closed),
    };
    int failed = cmocka_run_group_tests_name("fast path", tests, NULL, NULL) +
                 cmocka_run_group_tests(differential, NULL, NULL);
    certs_make(&certs);
    certs_issue(&certs, "server", "127.0.0.1", "ca", 24);
    identity = certs_identity(&certs, "server", NULL);
    failed += cmocka_run_group_tests_name("fast path with TLS", with_tls, NULL, NULL);
    tls_identity_unref(identity);
    identity = NULL;
    certs_remove(&certs);
    by_libcurl = true;
    return failed + cmocka_run_group_tests_name("libcurl", tests, NULL, NULL);
}
