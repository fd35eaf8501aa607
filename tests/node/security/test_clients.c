/* Claims about what one client may take: by made-up addresses, then at the doors of a node. */
#include <arpa/inet.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "assent/error.h"
#include "node/api/http/http.h"
#include "node/api/rpc/rpc.h"
#include "node/security/clients.h"
#include "nodes.h"
#include "text_file.h"

#define TICK "/api/v1/lamport/tick"

/* ---- by addresses ---- */

static struct sockaddr_storage at(const char *text)
{
    struct sockaddr_storage out = {0};
    struct sockaddr_in *in = (struct sockaddr_in *)&out;
    struct sockaddr_in6 *in6 = (struct sockaddr_in6 *)&out;
    if (inet_pton(AF_INET, text, &in->sin_addr) == 1)
        in->sin_family = AF_INET;
    else if (inet_pton(AF_INET6, text, &in6->sin6_addr) == 1)
        in6->sin6_family = AF_INET6;
    else
        fail_msg("'%s' is no address", text);
    return out;
}

static struct client *enter(struct clients *cs, const char *text)
{
    struct sockaddr_storage from = at(text);
    return clients_enter(cs, (struct sockaddr *)&from);
}

static bool admits(struct clients *cs, const char *text)
{
    struct sockaddr_storage from = at(text);
    return clients_admit(cs, (struct sockaddr *)&from);
}

static struct clients *open_clients(const struct config *config)
{
    struct clients *cs;
    char err[256] = "";
    if (clients_open(&cs, config, err, sizeof err) != ASSENT_OK)
        fail_msg("%s", err);
    return cs;
}

static uint32_t known(const struct clients *cs)
{
    struct clients_metrics m;
    clients_metrics(cs, &m);
    return m.known;
}

static void a_client_is_an_address_or_a_site(void **state)
{
    static const struct {
        const char *a, *b;
        bool same;
    } rows[] = {
        {"192.0.2.1", "192.0.2.1", true},
        {"192.0.2.1", "192.0.2.2", false},
        {"192.0.2.1", "::ffff:192.0.2.1", true},
        {"2001:db8:1:2::1", "2001:db8:1:2:ffff::9", true},
        {"2001:db8:1:2::1", "2001:db8:1:3::1", false},
    };
    const struct config config = {.client_connections = 1};
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct clients *cs = open_clients(&config);
        struct client *c = enter(cs, rows[i].a);
        assert_non_null(c);
        if (admits(cs, rows[i].b) == rows[i].same)
            fail_msg("row %zu: %s and %s", i, rows[i].a, rows[i].b);
        clients_leave(cs, c, 0);
        assert_true(admits(cs, rows[i].b));
        clients_close(cs);
    }
}

static void exempt_addresses_are_not_counted(void **state)
{
    static const struct {
        const char *exempt, *from;
        bool counted;
    } rows[] = {
        {NULL, "127.0.0.1", false},
        {NULL, "127.9.9.9", false},
        {NULL, "::1", false},
        {NULL, "::ffff:127.0.0.1", false},
        {NULL, "192.0.2.1", true},
        {"192.0.2.1", "127.0.0.1", true}, /* the default holds no more */
        {"192.0.2.1", "192.0.2.1", false},
        {"192.0.2.0/31", "192.0.2.1", false},
        {"192.0.2.0/31", "192.0.2.2", true},
        {"10.0.0.0/8", "10.255.0.1", false},
        {"10.0.0.0/8", "11.0.0.1", true},
        {"0.0.0.0/0", "192.0.2.1", false},
        {"0.0.0.0/0", "2001:db8::1", true},
        {"2001:db8::/33", "2001:db8:7fff::1", false},
        {"2001:db8::/33", "2001:db8:8000::1", true},
    };
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct config config = {.client_connections = 1};
        config.client_exempt.n = rows[i].exempt != NULL;
        config.client_exempt.item[0] = (char *)(uintptr_t)rows[i].exempt;
        struct clients *cs = open_clients(&config);
        struct client *c = enter(cs, rows[i].from);
        if ((c != NULL) != rows[i].counted)
            fail_msg("row %zu: %s", i, rows[i].from);
        clients_leave(cs, c, 0);
        clients_close(cs);
    }
}

static void a_wrong_range_is_refused(void **state)
{
    static const char *const rows[] = {
        "",         "somewhere",   "10.0.0.0/33", "10.0.0.0/",   "10.0.0.0/8x", "::1/129",
        "10.0.0/8", "10.0.0.0/-1", "/8",          "10.0.0.0/+8", "10.0.0.0/8/9"};
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct config config = {.client_exempt = {.item = {(char *)(uintptr_t)rows[i]}, .n = 1}};
        struct clients *cs;
        char err[256] = "";
        if (clients_open(&cs, &config, err, sizeof err) != ASSENT_INVALID)
            fail_msg("'%s' was taken", rows[i]);
        assert_has(err, "--client-exempt takes");
    }
}

static void requests_are_counted_by_the_second(void **state)
{
    const struct config config = {.client_requests_per_s = 10};
    struct clients *cs = open_clients(&config);
    struct client *a = enter(cs, "192.0.2.1"), *b = enter(cs, "192.0.2.2");
    int taken = 0;
    (void)state;
    for (int i = 0; i < 50; i++)
        taken += clients_ask(cs, a, 5000);
    assert_int_equal(taken, 10); /* at once */
    assert_true(clients_ask(cs, b, 5000));
    assert_false(clients_ask(cs, a, 5099));
    assert_true(clients_ask(cs, a, 5100)); /* one each tenth of a second */
    assert_false(clients_ask(cs, a, 5100));
    /* who comes again is the same client */
    clients_leave(cs, a, 5100);
    assert_int_equal(known(cs), 2);
    a = enter(cs, "192.0.2.1");
    assert_false(clients_ask(cs, a, 5100));
    taken = 0;
    for (int i = 0; i < 50; i++)
        taken += clients_ask(cs, a, 9000);
    assert_int_equal(taken, 10);
    clients_leave(cs, a, 20000);
    clients_leave(cs, b, 20000);
    assert_int_equal(known(cs), 0); /* nothing counts any more */
    clients_close(cs);
}

static void the_table_is_bounded(void **state)
{
    const struct config config = {.client_requests_per_s = 1};
    struct clients *cs = open_clients(&config);
    (void)state;
    for (unsigned i = 0; i < 3 * CLIENTS_IDLE_MAX; i++) {
        char text[32];
        snprintf(text, sizeof text, "10.%u.%u.%u", i >> 16 & 255, i >> 8 & 255, i & 255);
        struct client *c = enter(cs, text);
        assert_true(clients_ask(cs, c, 1000));
        clients_leave(cs, c, 1000);
        assert_in_range(known(cs), 1, CLIENTS_IDLE_MAX);
    }
    struct client *busy = enter(cs, "192.0.2.1"); /* bytes keep a client without a connection */
    clients_hold(cs, busy, 0, 100, 1000);
    clients_leave(cs, busy, 1000);
    assert_int_equal(known(cs), CLIENTS_IDLE_MAX + 1);
    clients_hold(cs, busy, 100, 0, 9000);
    assert_int_equal(known(cs), 0);
    clients_close(cs);
}

static void news_say_who_is_at_which_limit(void **state)
{
    const struct config config = {.client_connections = 1, .identity_inflight = 1};
    struct clients *cs = open_clients(&config);
    struct clients_news news;
    struct client *shop, *none;
    (void)state;
    struct client *old = enter(cs, "192.0.2.1"), *fresh = enter(cs, "2001:db8::1");
    assert_false(clients_news(cs, 1000, &news));
    assert_false(admits(cs, "192.0.2.1"));
    assert_true(clients_news(cs, 1000, &news));
    assert_int_equal(news.count, 1);
    assert_string_equal(news.client, "192.0.2.1");
    assert_string_equal(news.option, "client-connections");
    assert_false(admits(cs, "2001:db8::2"));
    assert_false(admits(cs, "2001:db8::2"));
    assert_false(clients_news(cs, 10999, &news)); /* a crowd must not fill the log */
    assert_true(clients_news(cs, 11000, &news));
    assert_int_equal(news.count, 2);
    assert_string_equal(news.client, "2001:db8::"); /* the site */
    assert_null(clients_begin(cs, "shop", 11000, &shop));
    assert_non_null(clients_begin(cs, "shop", 11000, &none));
    assert_true(clients_news(cs, 30000, &news));
    assert_string_equal(news.client, "shop");
    assert_string_equal(news.option, "identity-inflight");
    assert_false(clients_news(cs, 60000, &news));
    clients_leave(cs, shop, 60000);
    clients_leave(cs, old, 60000);
    clients_leave(cs, fresh, 60000);
    clients_close(cs);
}

static void an_identity_is_counted_wherever_it_comes_from(void **state)
{
    const struct config config = {
        .identity_requests_per_s = 3, .identity_inflight = 2, .identity_body_mb = 1};
    struct clients *cs = open_clients(&config);
    struct client *c[3];
    (void)state;
    assert_null(enter(cs, "192.0.2.1")); /* addresses have no limit */
    assert_null(clients_begin(cs, "shop", 1000, &c[0]));
    assert_null(clients_begin(cs, "shop", 1000, &c[1]));
    assert_has(clients_begin(cs, "shop", 1000, &c[2]), "identity-inflight");
    assert_null(c[2]);
    assert_null(clients_begin(cs, "bank", 1000, &c[2]));
    clients_leave(cs, c[2], 1000);
    assert_true(clients_fit(cs, c[0], 0, 1000000));
    clients_hold(cs, c[0], 0, 1000000, 1000);
    assert_false(clients_fit(cs, c[1], 0, 100000));
    clients_hold(cs, c[0], 1000000, 0, 1000);
    assert_true(clients_fit(cs, c[1], 0, 100000));
    clients_leave(cs, c[0], 1000);
    assert_null(clients_begin(cs, "shop", 1000, &c[0]));
    clients_leave(cs, c[0], 1000);
    assert_has(clients_begin(cs, "shop", 1000, &c[0]), "identity-requests-per-s");
    clients_leave(cs, c[1], 9000);
    assert_int_equal(known(cs), 0);
    clients_close(cs);
}

/* ---- at the doors ---- */

const struct nodes nodes = {.n = 1,
                            .options = {"--client-requests-per-s", "5", "--client-connections", "3",
                                        "--client-body-mb", "1", "--client-exempt", "192.0.2.1"}};

/* Ask on this connection; the status. */
static int ask(struct client *c, const char *method, const char *path, const char *body)
{
    struct reply r;
    client_ask(c, method, path, NULL, body);
    client_wait(c, &r);
    if (r.status == 429) {
        assert_has(r.head, "Retry-After: 1\r\n");
        assert_has(r.body, "\"code\":\"BUSY\"");
        assert_has(r.body, "\"retryable\":true");
    }
    reply_free(&r);
    return r.status;
}

static void too_many_requests_get_429_and_the_connection_goes_on(void **state)
{
    struct client c;
    int refused = 0, turns = 0;
    (void)state;
    client_open(&c, &h, 0, false);
    for (int i = 0; i < 40; i++)
        refused += ask(&c, "POST", TICK, "{}") == 429;
    assert_true(refused > 0);
    assert_int_equal(ask(&c, "GET", "/livez", NULL), 200); /* health checks are free */
    while (ask(&c, "POST", TICK, "{}") != 200) {
        harness_step(&h);
        assert_true(++turns < 10000);
    }
    client_close(&c);
    struct reply r = http_call(&h, 0, "GET", "/metrics", NULL, NULL);
    assert_has(r.body, "\nassent_client_requests_refused_total ");
    assert_null(strstr(r.body, "\nassent_client_requests_refused_total 0\n"));
    reply_free(&r);
}

static void connections_above_the_limit_are_closed(void **state)
{
    struct client c[4];
    (void)state;
    for (int i = 0; i < 4; i++) { /* of both doors together */
        client_open(&c[i], &h, 0, i == 1);
        harness_settle(&h); /* accepted in this order */
    }
    for (int i = 0; i < 1000 && !c[3].closed; i++)
        client_more(&c[3]);
    assert_true(c[3].closed);
    assert_int_equal(ask(&c[0], "GET", "/livez", NULL), 200);
    for (int i = 0; i < 4; i++)
        client_close(&c[i]);
    harness_settle(&h);
    reply_expect(http_call(&h, 0, "GET", "/livez", NULL, NULL), 200, NULL);
}

static void a_body_above_the_limit_gets_429_before_it_comes(void **state)
{
    static const char head[] = "POST " TICK " HTTP/1.1\r\nHost: localhost\r\nContent-Length: 2000000\r\n\r\n";
    struct client c;
    struct reply r;
    (void)state;
    client_open(&c, &h, 0, false);
    client_send(&c, head, strlen(head));
    client_wait(&c, &r);
    reply_expect(r, 429, NULL);
    client_close(&c);
}

#define TOKEN "0123456789abcdef0123456789abcdef"

static char token[] = "/tmp/assent-token-XXXXXX";

static int stop_with_logins(void **state)
{
    unlink(token);
    return nodes_stop(state);
}

static int start_with_logins(void **state)
{
    (void)state;
    text_file(token, TOKEN);
    const char *const options[] = {"--admin-token-file",
                                   token,
                                   "--identity-requests-per-s",
                                   "4",
                                   "--client-requests-per-s",
                                   "20",
                                   "--client-exempt",
                                   "192.0.2.1",
                                   NULL};
    harness_start(&h, 1, options);
    h.config[0].insecure = false; /* without the TLS that the program asks for then */
    return 0;
}

/* Asks so often; how many got this status. */
static int count(const char *headers, int times, int status)
{
    int n = 0;
    for (int i = 0; i < times; i++) {
        struct reply r = http_call(&h, 0, "GET", "/api/v1/cluster", headers, NULL);
        n += r.status == status;
        reply_free(&r);
    }
    return n;
}

static void an_identity_has_a_limit_of_its_own(void **state)
{
    (void)state;
    assert_in_range(count("Authorization: Bearer " TOKEN "\r\n", 12, 429), 1, 8);
    /* who guesses tokens is stopped by the limit of its address */
    assert_true(count("Authorization: Bearer 0123456789abcdef0123456789abcdee\r\n", 60, 429) > 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_client_is_an_address_or_a_site),
        cmocka_unit_test(exempt_addresses_are_not_counted),
        cmocka_unit_test(a_wrong_range_is_refused),
        cmocka_unit_test(requests_are_counted_by_the_second),
        cmocka_unit_test(the_table_is_bounded),
        cmocka_unit_test(news_say_who_is_at_which_limit),
        cmocka_unit_test(an_identity_is_counted_wherever_it_comes_from),
        nodes_test(too_many_requests_get_429_and_the_connection_goes_on),
        nodes_test(connections_above_the_limit_are_closed),
        nodes_test(a_body_above_the_limit_gets_429_before_it_comes),
        cmocka_unit_test_setup_teardown(an_identity_has_a_limit_of_its_own, start_with_logins,
                                        stop_with_logins),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
