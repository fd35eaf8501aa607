/* Claims about requests of web pages, as rows. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "node/api/http/origin.h"
#include "nodes.h"

#define LOCAL "127.0.0.1:8080"

static const struct row {
    bool loopback;
    const char *host, *origin, *site;
    bool refused;
} rows[] = {
    /* programs */
    {true, LOCAL, NULL, NULL, false},
    {true, NULL, NULL, NULL, false}, /* HTTP/1.0 */
    {false, "assent.internal:8080", NULL, NULL, false},
    /* names of this machine */
    {true, "localhost:8080", NULL, NULL, false},
    {true, "LocalHost.", NULL, NULL, false},
    {true, "a.localhost:8080", NULL, NULL, false},
    {true, "[::1]:8080", NULL, NULL, false},
    {true, "127.1.2.3", NULL, NULL, false},
    {true, "node.example:9000", NULL, NULL, false}, /* advertised, by a proxy's port */
    /* and others */
    {true, "evil.example:8080", NULL, NULL, true},
    {true, "127.0.0.1.evil.example", NULL, NULL, true},
    {true, "notlocalhost", NULL, NULL, true},
    {true, "[::2]:8080", NULL, NULL, true},
    {true, "", NULL, NULL, true},
    /* pages of our own */
    {true, LOCAL, "http://127.0.0.1:8080", "same-origin", false},
    {false, "ops.example.com", "https://ops.example.com", NULL, false}, /* behind a proxy with TLS */
    {false, "ops.example.com:443", "https://OPS.example.com", NULL, false},
    {false, "inner:8080", "https://listed.example", NULL, false},
    /* pages of others */
    {true, LOCAL, "http://127.0.0.1:3000", "same-site", true},
    {true, LOCAL, "https://evil.example", "cross-site", true},
    {true, LOCAL, "null", "cross-site", true},
    {true, LOCAL, "", NULL, true},
    {true, LOCAL, NULL, "cross-site", true}, /* an image, a form sent by GET */
    {true, LOCAL, NULL, "same-site", true},
    {true, LOCAL, NULL, "none", false},                                           /* typed by the user */
    {true, "evil.example:8080", "http://evil.example:8080", "same-origin", true}, /* resolves to 127.0.0.1 */
    {false, "inner:8080", "http://inner:80", NULL, true},
    {false, "inner:8080", "https://listed.example.evil", NULL, true},
};

static void each_row_is_judged_as_written(void **state)
{
    (void)state;
    static const char *const listed[] = {"https://listed.example"};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct row *row = &rows[i];
        struct origin_request r = {row->host, row->origin, row->site,          row->loopback,
                                   listed,    1,           "node.example:8080"};
        const char *why = origin_refusal(&r);
        if ((why != NULL) != row->refused)
            fail_msg("row %zu (Host %s, Origin %s): %s", i, row->host, row->origin,
                     why != NULL ? why : "let through");
    }
}

const struct nodes nodes = {.n = 1, .options = {"--dtm-http", "127.0.0.1:0"}};

static int status_of(const char *method, const char *path, const char *headers)
{
    const char *body = strcmp(method, "GET") == 0 ? NULL : "{\"clock\":\"page\"}";
    struct reply r = http_call(&h, 0, method, path, headers, body);
    reply_free(&r);
    return r.status;
}

#define EVIL "Origin: https://evil.example\r\n"

static void a_page_of_another_site_changes_nothing(void **state)
{
    (void)state;
    assert_int_equal(status_of("POST", "/api/v1/lamport/tick", EVIL), 403);
    assert_int_equal(status_of("POST", "/api/v1/lamport/tick", EVIL "Content-Type: text/plain\r\n"), 403);
    assert_int_equal(status_of("GET", "/api/v1/lamport?clock=page", NULL), 404); /* it was never used */
    assert_int_equal(status_of("POST", "/api/dtmsvr/submit", EVIL), 403);
    assert_int_equal(status_of("GET", "/api/dtmsvr/subscribe?topic=t&url=http%3A%2F%2Fa",
                               "Sec-Fetch-Site: cross-site\r\n"),
                     403);
    assert_int_equal(status_of("GET", "/api/dtmsvr/newGid", EVIL), 200);
    assert_int_equal(status_of("GET", "/livez", EVIL), 200);
    assert_int_equal(status_of("POST", "/api/v1/lamport/tick", NULL), 200);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_row_is_judged_as_written),
        nodes_test(a_page_of_another_site_changes_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
