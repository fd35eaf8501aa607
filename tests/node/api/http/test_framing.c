/* Claims about where a request begins and ends (RFC 9112), as rows of raw bytes: what is refused
 * changes nothing, and its connection ends. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "node/api/http/framing.h"
#include "node/api/http/http.h"
#include "nodes.h"

/* In the rows ~ is the path of the door, ^ the length of its body, ; the same in hexadecimal digits, and $
 * the body. */
#define LINE              "POST ~ HTTP/1.1\r\n"
#define HOST              "Host: localhost\r\n"
#define SIZE              "Content-Length: ^\r\n"
#define BODY              "\r\n$"
#define MORE              LINE HOST SIZE BODY /* a second request, which must not be taken for one */
#define ROW(text, status) text, sizeof(text) - 1, status

/* Statuses that differ in the strict mode of libmicrohttpd 1.0. */
enum {
    OK_UNLESS_STRICT = 1, /* 200; strict: 400 */
    DROPPED_IF_STRICT     /* 400; strict: closed without an answer */
};

static const struct row {
    const char *text;
    size_t size;
    int status;
} rows[] = {
    {ROW(LINE HOST SIZE BODY, 200)},
    {ROW("POST ~ HTTP/1.0\r\n" SIZE BODY, 200)},
    {ROW("\r\n" LINE HOST SIZE BODY, 200)}, /* an empty line before (2.2) */
    /* LF alone may be taken for the end of a line (2.2); the library's strict mode does not */
    {ROW("POST ~ HTTP/1.1\nHost: localhost\nContent-Length: ^\n\n$", OK_UNLESS_STRICT)},
    {ROW(LINE "Host:localhost\r\nX-Empty:\r\nX-Tab:\t a \tb\r\n" SIZE BODY, 200)},
    {ROW(LINE HOST "Transfer-Encoding: Chunked\r\n\r\n;\r\n$\r\n0\r\n\r\n", 200)},
    {ROW(LINE HOST SIZE SIZE BODY, 200)}, /* twice the same */
    {ROW(LINE HOST "X-Last: \r\n" SIZE "X: \r\n" BODY, 200)},

    /* a space before the colon (5.1), and other names that are none */
    {ROW(LINE HOST "Content-Length : ^\r\n" BODY MORE, 400)},
    {ROW(LINE HOST SIZE "Transfer-Encoding : chunked\r\n" BODY, 400)},
    {ROW(LINE HOST SIZE "Transfer-Encoding\t: chunked\r\n" BODY, 400)},
    {ROW(LINE HOST SIZE "X Y: a\r\n" BODY, 400)},
    {ROW(LINE HOST SIZE ": a\r\n" BODY, 400)},
    {ROW(LINE HOST SIZE ":\r\n" BODY MORE, 400)}, /* the library ends the head there */
    {ROW(LINE HOST "Content-Length: ^\n:\n" BODY, 400)},
    {ROW(LINE HOST SIZE "no colon\r\n" BODY, 400)},
    {ROW(LINE " " HOST SIZE BODY, 400)}, /* a space before the first field (2.2) */

    /* lengths (6.3) */
    {ROW(LINE HOST SIZE "Content-Length: 3\r\n" BODY, 400)},
    {ROW(LINE HOST "Content-Length: 0\r\n" SIZE BODY, 400)},
    {ROW(LINE HOST "Content-Length: ^, ^\r\n" BODY, 400)},
    {ROW(LINE HOST "Content-Length: +^\r\n" BODY, 400)},
    {ROW(LINE HOST "Content-Length: -1\r\n" BODY, 400)},
    {ROW(LINE HOST "Content-Length:\r\n" BODY, 400)},
    {ROW(LINE HOST SIZE "Transfer-Encoding: chunked\r\n\r\n;\r\n$\r\n0\r\n\r\n", 400)},
    {ROW(LINE HOST "Content-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n" MORE, 400)},
    {ROW(LINE HOST "Transfer-Encoding: chunked\r\n" SIZE "\r\n;\r\n$\r\n0\r\n\r\n", 400)},
    {ROW(LINE HOST "Transfer-Encoding: gzip, chunked\r\n\r\n;\r\n$\r\n0\r\n\r\n", 400)},
    {ROW(LINE HOST "Transfer-Encoding: identity\r\n" BODY, 400)},
    {ROW(LINE HOST "Transfer-Encoding: xchunked\r\n" SIZE BODY, 400)},
    {ROW(LINE HOST "Transfer-Encoding: chunked\r\nTransfer-Encoding: identity\r\n\r\n;\r\n$\r\n0\r\n\r\n",
         400)},
    {ROW("POST ~ HTTP/1.0\r\n" HOST "Transfer-Encoding: chunked\r\n\r\n;\r\n$\r\n0\r\n\r\n", 400)},
    {ROW(LINE HOST "Transfer-Encoding: chunked\r\n\r\n0x;\r\n$\r\n0\r\n\r\n", 400)},
    {ROW(LINE HOST "Transfer-Encoding: chunked\r\n\r\n;\r\n$xx0\r\n\r\n", 400)},

    /* Host (3.2) */
    {ROW(LINE SIZE BODY, 400)},
    {ROW(LINE HOST HOST SIZE BODY, 400)},
    {ROW(LINE HOST "host: evil.example\r\n" SIZE BODY, 400)},
    {ROW("POST ~ HTTP/1.0\r\n" HOST HOST SIZE BODY, 400)},
    {ROW(LINE "Host: local host\r\n" SIZE BODY, 400)},
    {ROW(LINE "Host: localhost/x\r\n" SIZE BODY, 400)},
    {ROW(LINE "Host: a@localhost\r\n" SIZE BODY, 400)},

    /* the target (3.2.1 to 3.2.4): the host of the absolute form counts */
    {ROW("POST http://localhost~ HTTP/1.1\r\nHost: evil.example\r\n" SIZE BODY, 200)},
    {ROW("POST HTTPS://127.0.0.1:80~ HTTP/1.1\r\n" HOST SIZE BODY, 200)},
    {ROW("POST http://evil.example~ HTTP/1.1\r\n" HOST SIZE BODY, 403)},
    {ROW("POST http://a@localhost~ HTTP/1.1\r\n" HOST SIZE BODY, 400)},
    {ROW("POST http://~ HTTP/1.1\r\n" HOST SIZE BODY, 400)},
    {ROW("POST ftp://localhost~ HTTP/1.1\r\n" HOST SIZE BODY, 400)},
    {ROW("POST localhost HTTP/1.1\r\n" HOST SIZE BODY, 400)},
    {ROW("CONNECT localhost:80 HTTP/1.1\r\n" HOST SIZE BODY, 400)},
    {ROW("POST ~ x HTTP/1.1\r\n" HOST SIZE BODY, 400)},
    {ROW("POST  ~ HTTP/1.1\r\n" HOST SIZE BODY, 400)},
    {ROW("POST ~  HTTP/1.1\r\n" HOST SIZE BODY, 400)},
    {ROW("POST ~ HTTP/1.1 \r\n" HOST SIZE BODY, 400)},
    {ROW("POST ~ http/1.1\r\n" HOST SIZE BODY, 400)},
    {ROW("PO(ST ~ HTTP/1.1\r\n" HOST SIZE BODY, 400)},
    {ROW("POST ~\r\n" HOST SIZE BODY, 400)},

    /* folded lines (5.2) */
    {ROW(LINE HOST SIZE "X: a\r\n b\r\n" BODY, 400)},
    {ROW(LINE HOST SIZE "X: a\r\n\tb\r\nY: c\r\n" BODY, 400)},
    {ROW(LINE HOST "Content: ^\r\n -Length\r\n" BODY, 400)}, /* the library reads Content-Length */
    {ROW(LINE HOST "Content-Length: ^\r\n \r\n" BODY, 400)},
    {ROW(LINE "Host: evil.example\r\n x\r\n" HOST SIZE BODY, 400)},

    /* CR without LF (2.2), NUL and other controls (RFC 9110, 5.5) */
    {ROW(LINE HOST SIZE "X: a\rTransfer-Encoding: chunked\r\n" BODY, 400)},
    {ROW(LINE HOST SIZE "X: a\r\r\n" BODY, 400)},
    {ROW("POST ~\r HTTP/1.1\r\n" HOST SIZE BODY, 400)},
    {ROW("POST\r~ HTTP/1.1\r\n" HOST SIZE BODY, DROPPED_IF_STRICT)},
    {ROW(LINE HOST SIZE "X: a\0b\r\n" BODY, 400)},
    {ROW(LINE HOST SIZE "X: a\0\r\n" BODY, 400)},
    {ROW(LINE HOST "X: \0evil\r\n" SIZE BODY, 400)},
    {ROW(LINE "Host: localhost\0.evil.example\r\n" SIZE BODY, 400)},
    {ROW("POST ~ HTTP/1.0\n\0o\n" SIZE BODY, 400)}, /* ends the head, too */
    {ROW(LINE HOST SIZE "X\0: a\r\n" BODY, 400)},
    {ROW("POST ~\0/more HTTP/1.1\r\n" HOST SIZE BODY, DROPPED_IF_STRICT)},
    {ROW("POST\0x ~ HTTP/1.1\r\n" HOST SIZE BODY, DROPPED_IF_STRICT)},
    {ROW(LINE HOST SIZE "X: a\x1b[2J\r\n" BODY, 400)},
    {ROW(LINE HOST SIZE "X: a\x7f\r\n" BODY, 400)},

    /* fields that decide something are there once */
    {ROW(LINE HOST SIZE "X-Assent-Namespace: a\r\nx-assent-namespace: b\r\n" BODY, 400)},
    {ROW(LINE HOST SIZE "Idempotency-Key: a\r\nIdempotency-Key: b\r\n" BODY, 400)},
    {ROW(LINE HOST SIZE "Origin: http://localhost\r\nOrigin: http://evil.example\r\n" BODY, 400)},
    {ROW(LINE HOST SIZE "Authorization: Bearer a\r\nAuthorization: Bearer b\r\n" BODY, 400)},
};

/* What a door takes, and changes something by. */
struct door {
    uint32_t listener;
    const char *path, *body;
};

const struct nodes nodes = {.n = 1, .options = {"--dtm-http", "127.0.0.1:0"}};

static size_t compose(const struct row *row, const struct door *door, char *out)
{
    size_t at = 0;
    for (size_t i = 0; i < row->size; i++) {
        char number[16], one[2] = {row->text[i], 0};
        const char *part = one;
        if (one[0] == '~' || one[0] == '$')
            part = one[0] == '~' ? door->path : door->body;
        if (one[0] == '^' || one[0] == ';') {
            (void)snprintf(number, sizeof number, one[0] == '^' ? "%zu" : "%zx", strlen(door->body));
            part = number;
        }
        const size_t size = part == one ? 1 : strlen(part);
        memcpy(out + at, part, size);
        at += size;
    }
    return at;
}

static void judge(size_t i, const struct door *door)
{
    const struct row *row = &rows[i];
    const bool strict = framing_choose_strictness() != 0;
    const int status = row->status == OK_UNLESS_STRICT    ? (strict ? 400 : 200)
                       : row->status == DROPPED_IF_STRICT ? 400
                                                          : row->status;
    char text[4096];
    const size_t size = compose(row, door, text);
    const uint64_t before = h.node[0].applied_index;
    struct client c;
    struct reply r;
    client_open_at(&c, &h, http_address_at(h.node[0].http, door->listener));
    client_send(&c, text, size);
    if (strict && row->status == DROPPED_IF_STRICT) {
        assert_false(client_more(&c) && c.size > 0);
        assert_true(c.closed);
        assert_int_equal(h.node[0].applied_index, before);
        client_close(&c);
        return;
    }
    client_wait(&c, &r);
    if (r.status != status)
        fail_msg("row %zu, %s: %d in place of %d: %.*s\n%s", i, door->path, r.status, status, (int)size, text,
                 r.body);
    if (status == 400) {
        while (!c.closed)
            assert_true(client_more(&c) || c.closed);
        if (c.size > 0 && strstr(c.in, "HTTP/1.") != NULL)
            fail_msg("row %zu, %s: a second answer: %s", i, door->path, c.in);
    }
    if ((h.node[0].applied_index > before) != (status == 200))
        fail_msg("row %zu, %s: %s", i, door->path, status == 200 ? "nothing was done" : "something was done");
    reply_free(&r);
    client_close(&c);
}

static void each_row_is_judged_as_written(void **state)
{
    static const struct door doors[] = {
        {0, "/api/v1/lamport/tick", "{\"clock\":\"framing\"}"},
        {0, "/api/dtmsvr/prepare", "{\"gid\":\"a\",\"trans_type\":\"msg\"}"},
        {1, "/api/dtmsvr/prepare", "{\"gid\":\"b\",\"trans_type\":\"msg\"}"},
    };
    (void)state;
    for (size_t d = 0; d < sizeof doors / sizeof doors[0]; d++)
        for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
            judge(i, &doors[d]);
}

/* One after the other on a connection: the place of the head moves in the library's memory. */
static void heads_are_looked_at_on_used_connections_too(void **state)
{
    static const char plain[] =
        "GET /livez?a=%20b&c=%00 HTTP/1.1\r\nHost: localhost\r\nCookie: a=b; c=d\r\n\r\n",
                      folded[] = "GET /livez HTTP/1.1\r\nHost: localhost\r\nX: a\r\n b\r\n\r\n";
    char wide[20000];
    struct client c;
    struct reply r;
    (void)state;
    client_open(&c, &h, 0, false);
    for (int i = 0; i < 5; i++) {
        /* so much that the library's buffer grows while the head comes */
        int n = snprintf(wide, sizeof wide, "GET /livez HTTP/1.1\r\nHost: localhost\r\n");
        for (int k = 0; k < 40 * i; k++)
            n += snprintf(wide + n, sizeof wide - (size_t)n, "X-Wide-%d: %0*d\r\n", k, 60, k);
        n += snprintf(wide + n, sizeof wide - (size_t)n, "\r\n");
        client_send(&c, wide, (size_t)n / 2);
        harness_settle(&h);
        client_send(&c, wide + n / 2, (size_t)n - (size_t)n / 2);
        client_send(&c, plain, sizeof plain - 1);
        for (int k = 0; k < 2; k++) {
            client_wait(&c, &r);
            assert_int_equal(r.status, 200);
            reply_free(&r);
        }
    }
    client_send(&c, folded, sizeof folded - 1);
    client_wait(&c, &r);
    assert_int_equal(r.status, 400);
    assert_has(r.body, "fold");
    assert_has(r.head, "Connection: close");
    reply_free(&r);
    client_close(&c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_row_is_judged_as_written),
        cmocka_unit_test(heads_are_looked_at_on_used_connections_too),
    };
    return cmocka_run_group_tests(tests, nodes_start, nodes_stop);
}
