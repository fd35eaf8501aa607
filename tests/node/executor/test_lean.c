/* The short way of a call against libcurl's: the same request, and the same end, whatever the answer.
 *
 * A server on the loop sends a script in pieces.  Each script is played to a caller that goes the short way
 * and to one that makes all calls by libcurl, twice each, so that connections are used again. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>
#include <curl/curl.h>

#include "assent/error.h"
#include "common/codec/bytes.h"
#include "executor_world.h"
#include "node/executor/caller.h"
#include "skip.h"

/* ---- the server ---- */

struct peer {
    uv_tcp_t tcp;
    uv_write_t write;
    struct peer *next;
    size_t size; /* of the request so far */
    size_t at;   /* sent of the script; SIZE_MAX: waits for a request */
    bool closing;
    char in[32768];
};

static struct {
    uv_tcp_t tcp;
    uint16_t port;
    struct peer *peers;
    uint32_t connections, requests;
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
    free(handle->data);
}

static void peer_close(struct peer *p)
{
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

static void on_peer_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *buf)
{
    struct peer *p = stream->data;
    (void)buf;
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

static void on_peer(uv_stream_t *stream, int status)
{
    struct peer *p = calloc(1, sizeof(*p));
    assert_non_null(p);
    assert_int_equal(status, 0);
    p->tcp.data = p;
    p->at = SIZE_MAX;
    p->next = server.peers;
    server.peers = p;
    server.connections++;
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
        uv_listen((uv_stream_t *)&server.tcp, 64, on_peer) != 0) {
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
    bool over, direct; /* `direct`: it began the short way */
    int status;
    bool unreachable, sent, words[CALLER_WORD_NR];
    uint64_t retry_after_s;
    size_t size;
    char error[CALLER_ERROR_BYTES_MAX];
    uint8_t answer[4096];
};

static void on_called(struct caller_call *call, int status, const char *error)
{
    struct seen *s = call->data;
    struct assent_bytes answer = caller_answer(call);
    s->over = true;
    s->status = status;
    s->unreachable = caller_unreachable(call);
    s->sent = caller_sent(call);
    s->retry_after_s = caller_retry_after_s(call);
    for (int i = 0; i < CALLER_WORD_NR; i++)
        s->words[i] = caller_answer_has(call, (enum caller_word)i);
    snprintf(s->error, sizeof(s->error), "%s", error);
    s->size = answer.size;
    if (answer.size > 0)
        memcpy(s->answer, answer.base, answer.size);
}

static struct caller *lean, *libcurl; /* open: the teardown closes them */

static void open_callers(struct world *w)
{
    assert_int_equal(caller_open(&lean, &w->loop, &(struct caller_config){0}), ASSENT_OK);
    assert_int_equal(caller_open(&libcurl, &w->loop, &(struct caller_config){.libcurl = true}), ASSENT_OK);
}

static void close_caller(struct world *w, struct caller **caller)
{
    if (*caller == NULL)
        return;
    w->closed = false;
    caller_close(*caller, world_closed, w);
    *caller = NULL;
    until(w, w->closed);
    w->closed = false;
}

static void close_callers(struct world *w)
{
    close_caller(w, &lean);
    close_caller(w, &libcurl);
}

static struct seen ask(struct world *w, struct caller *caller, struct caller_request request)
{
    struct seen s = {0};
    struct caller_call call = {.data = &s};
    request.keep_max = sizeof(s.answer);
    int rv = caller_start(caller, &call, &request, on_called);
    if (rv != ASSENT_OK) {
        s.status = -rv;
        return s;
    }
    s.direct = call.lean != NULL;
    until(w, s.over);
    return s;
}

static bool is_late(const struct seen *s)
{
    return strstr(s->error, "timed out after") != NULL;
}

/* An answer that ends within its head: libcurl may take what has come for all of it. */
static bool is_cut(const struct seen *s)
{
    return s->status == 0 && s->unreachable &&
           strcmp(s->error, "transfer closed with outstanding read data remaining") == 0;
}

/* The short way has the texts of libcurl 7; version 8 words some of them differently. */
static bool same_error(const char *a, const char *b)
{
    if (curl_version_info(CURLVERSION_NOW)->version_num < 0x080000)
        return strcmp(a, b) == 0;
    return (a[0] == 0) == (b[0] == 0);
}

static bool same_end(const struct seen *a, const struct seen *b)
{
    bool same = a->status == b->status && a->unreachable == b->unreachable && a->sent == b->sent &&
                a->retry_after_s == b->retry_after_s && a->size == b->size &&
                memcmp(a->words, b->words, sizeof(a->words)) == 0 &&
                memcmp(a->answer, b->answer, a->size) == 0 && same_error(a->error, b->error);
    if (same || (is_late(a) && is_late(b)) || is_cut(a))
        return true;
    print_error("short way: %d \"%s\" unreachable %d sent %d retry %llu size %zu words %d%d\n", a->status,
                a->error, a->unreachable, a->sent, (unsigned long long)a->retry_after_s, a->size, a->words[0],
                a->words[1]);
    print_error("libcurl:   %d \"%s\" unreachable %d sent %d retry %llu size %zu words %d%d\n", b->status,
                b->error, b->unreachable, b->sent, (unsigned long long)b->retry_after_s, b->size, b->words[0],
                b->words[1]);
    print_error("script, pieces of %zu%s:\n%.*s\n", server.piece, server.closes ? ", then closed" : "",
                (int)server.size, server.script);
    return false;
}

/* Play the script to both.  Returns how many of the calls began the short way, -1: the ends
 * differ. */
static int compare(struct world *w, uint32_t timeout_ms, int calls)
{
    char url[60];
    int direct = 0;
    bool same = true;
    snprintf(url, sizeof(url), "http://127.0.0.1:%u/a", server.port);
    struct caller_request request = {.url = bytes_of(url), .body = bytes_of("{}"), .timeout_ms = timeout_ms};
    open_callers(w);
    for (int i = 0; i < calls; i++) {
        struct seen a = ask(w, lean, request), b = ask(w, libcurl, request);
        assert_false(b.direct);
        same = same && same_end(&a, &b);
        direct += a.direct;
    }
    close_callers(w);
    return same ? direct : -1;
}

/* ---- tests ---- */

static int setup(void **state)
{
    int rv = world_setup(state);
    assert_true(server_open(&((struct world *)*state)->loop, "127.0.0.1"));
    return rv;
}

static int teardown(void **state)
{
    close_callers(*state);
    server_close();
    return world_teardown(state);
}

static const struct {
    const char *text;
    int direct; /* calls of two */
    bool closes;
} rows[] = {
    {"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}", 2, false},
    {"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}", 2, true},
    {"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: close\r\n\r\n{}", 2, false},
    {"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n", 2, false},
    {"HTTP/1.1 200\r\nContent-Length: 0\r\n\r\n", 2, false},
    {"HTTP/1.0 200 OK\r\nContent-Length: 2\r\n\r\n{}", 2, false},
    {"HTTP/1.1 204 No Content\r\n\r\n", 2, false},
    {"HTTP/1.1 304 Not Modified\r\n\r\n", 2, false},
    {"HTTP/1.1 200 OK\r\n\r\nuntil the FAILURE end", 2, true},
    {"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nONG\r\n4;x=y\r\nOING\r\n0\r\n\r\n", 2, false},
    {"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n0\r\nX-Sum: 1\r\n\r\n", 2, false},
    {"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n", 2, true},
    {"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\nab\r\n", 2, true},
    {"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nContent-Length: 7\r\n\r\n2\r\nab\r\n0\r\n\r\n", 2,
     false},
    {"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}", 2, false},
    {"HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\nHTTP/1.1 409 No\r\nContent-Length: 2\r\n\r\nno", 2,
     false},
    {"HTTP/1.1 503 Busy\r\nRetry-After: 17\r\nContent-Length: 4\r\n\r\nbusy", 2, false},
    {"HTTP/1.1 503 Busy\r\nretry-after: Fri, 31 Dec 1999 23:59:59 GMT\r\nContent-Length: 0\r\n\r\n", 2,
     false},
    {"HTTP/1.1 503 Busy\r\nRetry-After: soon\r\nContent-Length: 0\r\n\r\n", 2, false},
    {"HTTP/1.1 503 Busy\r\nRetry-After: \r\nContent-Length: 0\r\n\r\n", 2, false},
    {"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nab", 2, true},
    {"HTTP/1.1 200 OK\r\nContent-Length: x\r\n\r\nab", 1, true},
    {"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nabandmore", 2, false},
    {"HTTP/1.1 200 OK\r\nContent-Encoding: br\r\nContent-Length: 2\r\n\r\nab", 1, false},
    {"HTTP/1.1 200 OK\r\nContent-Encoding: identity\r\nContent-Length: 2\r\n\r\nab", 2, false},
    {"HTTP/1.1 200 OK\r\nContent-Encoding: gzip\r\nContent-Length: 2\r\n\r\nab", 2, false},
    {"HTTP/1.1 200 OK\r\nContent-Encoding: gzip\r\nContent-Length: 0\r\n\r\n", 2, false},
    {"HTTP/1.1 200 OK\r\nUpgrade: h2c\r\nConnection: Upgrade\r\nContent-Length: 2\r\n\r\nab", 2, false},
    {"HTTP/1.1 302 Found\r\nLocation: /b\r\nContent-Length: 2\r\n\r\nno", 2, false},
    {"HTTP/1.1 307 Moved\r\nLocation: /b\r\nContent-Length: 2\r\n\r\nno", 2, false},
    {"HTTP/1.1 307 Moved\r\nLocation: ftp://127.0.0.1/\r\nContent-Length: 2\r\n\r\nno", 2, false},
    {"HTTP/1.1 307 Moved\r\nContent-Length: 2\r\n\r\nno", 2, false},
    {"HTTP/1.1 200 OK\nContent-Length: 2\n\nab", 2, false},
    {"what is this\r\n\r\n", 2, true},
    {"", 2, true},
};
#define ROWS (sizeof(rows) / sizeof(rows[0]))

static void answers_end_alike(void **state)
{
    struct world *w = *state;
    for (size_t i = 0; i < ROWS; i++) {
        for (size_t piece = 1; piece <= sizeof(server.script); piece = piece * 7 + 1) {
            play(rows[i].text, strlen(rows[i].text), piece, rows[i].closes);
            int direct = compare(w, 20000, 2);
            if (direct != rows[i].direct)
                print_error("%s\n", rows[i].text);
            assert_int_equal(direct, rows[i].direct);
        }
    }
}

static void an_answer_that_does_not_end_is_late(void **state)
{
    static const char *const texts[] = {
        "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nab",
        "HTTP/1.1 200 OK\r\nRetry-After: 5\r\n\r\nab",
        "HTTP/1.1 200 OK\r\nContent-Length",
    };
    struct world *w = *state;
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        play(texts[i], strlen(texts[i]), sizeof(server.script), false);
        assert_int_equal(compare(w, 200, 1), 1);
    }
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
    const char *text = rows[draw(ROWS)].text;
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

static void spoilt_answers_end_alike(void **state)
{
    struct world *w = *state;
    const char *from = getenv("ASSENT_SEED"), *runs = getenv("ASSENT_RUNS");
    uint64_t first = from != NULL ? strtoull(from, NULL, 10) : 1;
    uint64_t n = runs != NULL ? strtoull(runs, NULL, 10) : 300;
    for (uint64_t i = first; i < first + n; i++) {
        char text[4096];
        seed = i * 0x9e3779b97f4a7c15u;
        size_t size = spoil(text);
        play(text, size, draw(2) ? sizeof(server.script) : 1 + draw(40), true);
        bool same = compare(w, 20000, 1) >= 0;
        if (!same)
            print_error("ASSENT_SEED=%llu\n", (unsigned long long)i);
        assert_true(same);
    }
}

/* ---- requests ---- */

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
    static const char *const names[] = {"Content-Type",   "accept",    "User-Agent", "Accept-Encoding",
                                        "Authorization",  "Cookie",    "Host",       "Expect",
                                        "Content-Length", "Connection"};
    static const char ok[] = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}";
    struct world *w = *state;
    uint32_t direct = 0;
    play(ok, strlen(ok), sizeof(server.script), false);
    open_callers(w);
    for (uint64_t i = 1; i <= 2000; i++) {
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
        struct seen a = ask(w, lean, request);
        memcpy(first, server.request, sizeof(first));
        memset(server.request, 0, sizeof(server.request));
        struct seen b = ask(w, libcurl, request);
        bool same = strcmp(first, server.request) == 0 && a.status == b.status;
        if (!same)
            print_error("%llu: %s\nshort way, %d:\n%s\nlibcurl, %d:\n%s\n", (unsigned long long)i, url,
                        a.status, first, b.status, server.request);
        assert_true(same);
        direct += a.direct;
    }
    assert_in_range(direct, 300, 2000);
}

/* ---- connections ---- */

static const char fine[] = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}";

static struct seen ask_server(struct world *w, struct caller *caller, const char *host)
{
    char url[60];
    snprintf(url, sizeof(url), "http://%s:%u/a", host, server.port);
    return ask(w, caller,
               (struct caller_request){.url = bytes_of(url), .body = bytes_of("{}"), .timeout_ms = 20000});
}

/* The server reads the second request and closes, as one does whose patience ends just then. */
static void a_connection_that_ended_is_replaced_once(void **state)
{
    struct world *w = *state;
    play(fine, strlen(fine), sizeof(server.script), false);
    open_callers(w);
    for (int i = 0; i < 2; i++) {
        struct caller *caller = i == 0 ? lean : libcurl;
        server.connections = server.requests = 0;
        assert_int_equal(ask_server(w, caller, "127.0.0.1").status, 200);
        server.hang_up = 1;
        assert_int_equal(ask_server(w, caller, "127.0.0.1").status, 200);
        assert_int_equal(server.connections, 2);
        assert_int_equal(server.requests, 3);
        assert_int_equal(ask_server(w, caller, "127.0.0.1").status, 200);
        server.hang_up = 2;
        struct seen s = ask_server(w, caller, "127.0.0.1");
        assert_string_equal(s.error, "Empty reply from server");
        assert_true(s.unreachable && s.sent);
        assert_int_equal(server.hang_up, 0);
    }
}

/* Between two calls; the loop has not looked when the next one begins. */
static void a_connection_that_was_closed_takes_no_request(void **state)
{
    struct world *w = *state;
    play(fine, strlen(fine), sizeof(server.script), true);
    open_callers(w);
    for (uint32_t i = 1; i <= 20; i++) {
        struct seen s = ask_server(w, lean, "127.0.0.1");
        assert_int_equal(s.status, 200);
        assert_int_equal(server.requests, i);
    }
}

static void a_name_goes_the_short_way_once_it_is_known(void **state)
{
    struct world *w = *state;
    play(fine, strlen(fine), sizeof(server.script), false);
    open_callers(w);
    assert_false(ask_server(w, lean, "localhost").direct);
    for (int i = 0; i < 10; i++) {
        struct seen s = ask_server(w, lean, "localhost");
        assert_true(s.direct);
        assert_int_equal(s.status, 200);
    }
    assert_int_equal(server.connections, 2);
    assert_non_null(strstr(server.request, "\r\nHost: localhost:"));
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
    open_callers(w);
    for (int i = 0; i < 2; i++) {
        struct seen a = ask_server(w, lean, "[::1]"), b = ask_server(w, libcurl, "[::1]");
        assert_true(a.direct);
        assert_true(same_end(&a, &b));
    }
}

/* Nobody listens there: libcurl has the words, and the calls until one gets through. */
static void a_host_that_refuses_is_libcurls_until_it_answers(void **state)
{
    struct world *w = *state;
    uv_tcp_t closed;
    struct sockaddr_in address;
    int size = sizeof(address);
    uv_ip4_addr("127.0.0.1", 0, &address);
    uv_tcp_init(&w->loop, &closed); /* bound, so that nobody else gets the port */
    assert_int_equal(uv_tcp_bind(&closed, (struct sockaddr *)&address, 0), 0);
    uv_tcp_getsockname(&closed, (struct sockaddr *)&address, &size);
    uint16_t port = server.port;
    server.port = ntohs(address.sin_port);
    open_callers(w);
    struct seen a = ask_server(w, lean, "127.0.0.1"), b = ask_server(w, libcurl, "127.0.0.1");
    assert_true(a.direct && a.unreachable && !a.sent && b.unreachable && !b.sent);
    assert_memory_equal(a.error, b.error, strlen("Failed to connect to 127.0.0.1 port"));
    assert_false(ask_server(w, lean, "127.0.0.1").direct);
    assert_int_equal(uv_listen((uv_stream_t *)&closed, 8, on_peer), 0);
    play(fine, strlen(fine), sizeof(server.script), false);
    assert_int_equal(ask_server(w, lean, "127.0.0.1").status, 200);
    assert_true(ask_server(w, lean, "127.0.0.1").direct);
    uv_close((uv_handle_t *)&closed, NULL);
    server.port = port;
    close_callers(w);
    world_turns(w, 3);
}

static void a_large_request_is_sent_in_parts(void **state)
{
    struct world *w = *state;
    struct assent_bytes body = {calloc(1, 8 << 20), 8 << 20};
    char url[60];
    assert_non_null(body.base);
    play(fine, strlen(fine), sizeof(server.script), false);
    open_callers(w);
    snprintf(url, sizeof(url), "http://127.0.0.1:%u/a", server.port);
    for (uint32_t i = 1; i <= 3; i++) {
        struct seen s =
            ask(w, lean, (struct caller_request){.url = bytes_of(url), .body = body, .timeout_ms = 20000});
        assert_true(s.direct && s.status == 200);
        assert_int_equal(server.requests, i);
    }
    assert_int_equal(server.connections, 1);
    free((void *)(uintptr_t)body.base);
}

static void calls_under_way_can_be_dropped(void **state)
{
    struct world *w = *state;
    struct seen s[3] = {0};
    struct caller_call calls[3] = {{.data = &s[0]}, {.data = &s[1]}, {.data = &s[2]}};
    char url[60];
    play("", 0, 1, false);
    open_callers(w);
    snprintf(url, sizeof(url), "http://127.0.0.1:%u/a", server.port);
    struct caller_request request = {.url = bytes_of(url), .timeout_ms = 20000};
    for (int i = 0; i < 3; i++)
        assert_int_equal(caller_start(lean, &calls[i], &request, on_called), ASSENT_OK);
    caller_drop(&calls[0]); /* before it is connected */
    until(w, server.requests == 2);
    caller_drop(&calls[1]);
    caller_drop(&calls[1]);
    world_turns(w, 5);
    close_callers(w); /* with the third */
    assert_false(s[0].over || s[1].over || s[2].over);
}

int main(void)
{
#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
    static const struct CMUnitTest tests[] = {
        T(answers_end_alike),
        T(an_answer_that_does_not_end_is_late),
        T(spoilt_answers_end_alike),
        T(requests_are_the_same_bytes),
        T(a_connection_that_ended_is_replaced_once),
        T(a_connection_that_was_closed_takes_no_request),
        T(a_name_goes_the_short_way_once_it_is_known),
        T(addresses_of_ipv6),
        T(a_host_that_refuses_is_libcurls_until_it_answers),
        T(a_large_request_is_sent_in_parts),
        T(calls_under_way_can_be_dropped),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
