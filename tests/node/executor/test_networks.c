/* Where calls may go: rules over addresses that were parsed here.  Nothing is called. */
#include <arpa/inet.h>
#include <netinet/in.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "node/executor/transport/networks.h"

#define RULES_MAX 4

static bool permitted(const struct networks *n, const char *address, char why[160])
{
    struct sockaddr_storage at = {.ss_family = strchr(address, ':') != NULL ? AF_INET6 : AF_INET};
    void *bytes = at.ss_family == AF_INET ? (void *)&((struct sockaddr_in *)&at)->sin_addr
                                          : (void *)&((struct sockaddr_in6 *)&at)->sin6_addr;
    assert_int_equal(inet_pton(at.ss_family, address, bytes), 1);
    why[0] = 0;
    return networks_permit(n, (struct sockaddr *)&at, why, 160);
}

static struct networks *open_rules(const char *const *allow, const char *const *deny)
{
    struct networks *n;
    char err[256];
    uint32_t allow_n = 0, deny_n = 0;
    while (allow_n < RULES_MAX && allow[allow_n] != NULL)
        allow_n++;
    while (deny_n < RULES_MAX && deny[deny_n] != NULL)
        deny_n++;
    if (!networks_open(&n, (char *const *)(const void *)allow, allow_n, (char *const *)(const void *)deny,
                       deny_n, err, sizeof(err)))
        fail_msg("%s", err);
    return n;
}

static void the_narrowest_network_decides(void **state)
{
    static const struct {
        const char *allow[RULES_MAX], *deny[RULES_MAX], *address;
        bool permitted;
    } rows[] = {
        /* nothing said: all but link-local addresses */
        {{0}, {0}, "10.0.0.1", true},
        {{0}, {0}, "127.0.0.1", true},
        {{0}, {0}, "::1", true},
        {{0}, {0}, "2001:db8::1", true},
        {{0}, {0}, "169.253.255.255", true},
        {{0}, {0}, "169.254.0.0", false},
        {{0}, {0}, "169.254.169.254", false},
        {{0}, {0}, "169.254.255.255", false},
        {{0}, {0}, "169.255.0.0", true},
        {{0}, {0}, "::ffff:169.254.169.254", false},
        {{0}, {0}, "fe7f:ffff::1", true},
        {{0}, {0}, "fe80::1", false},
        {{0}, {0}, "febf:ffff::1", false},
        {{0}, {0}, "fec0::1", true},
        /* and the metadata services outside of them */
        {{0}, {0}, "100.100.100.200", false},
        {{0}, {0}, "::ffff:100.100.100.200", false},
        {{0}, {0}, "100.100.100.201", true},
        {{0}, {0}, "fd00:ec2::254", false},
        {{0}, {0}, "fd00:ec2::253", true},
        {{"100.64.0.0/10"}, {0}, "100.100.100.200", false},
        {{"fd00::/8"}, {0}, "fd00:ec2::254", false},
        {{"100.100.100.200"}, {0}, "100.100.100.200", true},
        /* link-local ones are opened by what names them, not by a wider network */
        {{"169.254.169.254"}, {0}, "169.254.169.254", true},
        {{"169.254.169.254"}, {0}, "169.254.169.253", false},
        {{"169.254.0.0/16"}, {0}, "169.254.1.1", true},
        {{"::ffff:169.254.0.0/112"}, {0}, "169.254.1.1", true},
        {{"fe80::/10"}, {0}, "fe80::1", true},
        {{"all"}, {0}, "169.254.1.1", false},
        {{"0.0.0.0/0", "::/0"}, {0}, "fe80::1", false},
        /* only what is named */
        {{"10.0.0.0/8"}, {"all"}, "10.255.0.1", true},
        {{"10.0.0.0/8"}, {"all"}, "::ffff:10.255.0.1", true},
        {{"10.0.0.0/8"}, {"all"}, "11.0.0.1", false},
        {{"10.0.0.0/8"}, {"all"}, "2001:db8::1", false},
        {{"fd00::/8"}, {"all"}, "fd12::1", true},
        {{"fd00::/8"}, {"all"}, "10.0.0.1", false},
        /* a hole in what is allowed, and a hole in the hole; odd prefixes; equal ones */
        {{"10.0.0.0/8", "10.1.2.3"}, {"10.1.0.0/16"}, "10.0.0.1", true},
        {{"10.0.0.0/8", "10.1.2.3"}, {"10.1.0.0/16"}, "10.1.2.2", false},
        {{"10.0.0.0/8", "10.1.2.3"}, {"10.1.0.0/16"}, "10.1.2.3", true},
        {{0}, {"192.168.4.0/22"}, "192.168.7.255", false},
        {{0}, {"192.168.4.0/22"}, "192.168.8.0", true},
        {{0}, {"2001:db8:8000::/33"}, "2001:db8:8000::1", false},
        {{0}, {"2001:db8:8000::/33"}, "2001:db8:7fff::1", true},
        {{"10.0.0.0/8"}, {"10.0.0.0/8"}, "10.0.0.1", false},
        {{0}, {"0.0.0.0/0"}, "2001:db8::1", true},
        {{0}, {"::/0"}, "10.0.0.1", true},
        /* other names of this machine */
        {{0}, {"127.0.0.0/8"}, "0.0.0.0", false},
        {{0}, {"127.0.0.0/8"}, "::ffff:0.0.0.0", false},
        {{0}, {"::1"}, "::", false},
        {{0}, {"::1"}, "::2", true},
    };
    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct networks *n = open_rules(rows[i].allow, rows[i].deny);
        char why[160];
        if (permitted(n, rows[i].address, why) != rows[i].permitted)
            fail_msg("row %zu: %s %s", i, rows[i].address, why);
        assert_int_equal(why[0] != 0, !rows[i].permitted);
        networks_close(n);
    }
}

static void a_refusal_names_its_rule(void **state)
{
    char why[160];
    (void)state;
    assert_false(permitted(NULL, "169.254.169.254", why));
    assert_string_equal(
        why, "calls to 169.254.169.254 are refused: 169.254.0.0/16 is link-local, and no call-allow "
             "opens it");
    assert_false(permitted(NULL, "fe80::1", why));
    assert_string_equal(why,
                        "calls to fe80::1 are refused: fe80::/10 is link-local, and no call-allow opens it");
    assert_false(permitted(NULL, "fd00:ec2::254", why));
    assert_non_null(strstr(why, "fd00:ec2::254 is a cloud's metadata service, and no call-allow"));
    assert_true(permitted(NULL, "127.0.0.1", why));
    struct networks *n = open_rules((const char *[RULES_MAX]){0}, (const char *[RULES_MAX]){"10.0.0.0/8"});
    assert_false(permitted(n, "::ffff:10.0.0.1", why));
    assert_string_equal(why, "calls to 10.0.0.1 are refused by call-deny 10.0.0.0/8");
    networks_close(n);
    assert_false(networks_permit(NULL, &(struct sockaddr){.sa_family = AF_UNIX}, why, sizeof(why)));
}

static void what_is_no_network_is_refused(void **state)
{
    static const char *const rows[] = {
        "",
        "bank.example",
        "10.0.0.1/8",
        "10.0.0.0/33",
        "10.0.0.0/",
        "10.0.0.0/+8",
        "10.0.0.0/8/8",
        "10.0.0/8",
        "fd00::/129",
        "::ffff:0.0.0.0/95",
        "10.0.0.0/0008",
        "ALL",
        "[::1]",
        "1111:2222:3333:4444:5555:6666:7777:8888:9999:aaaa:bbbb:cccc/128",
    };
    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        char text[80], err[256] = "", *list[1] = {text};
        struct networks *n;
        snprintf(text, sizeof(text), "%s", rows[i]);
        if (networks_open(&n, list, 1, NULL, 0, err, sizeof(err)))
            fail_msg("%s", rows[i]);
        assert_null(n);
        assert_non_null(strstr(err, "--call-allow takes a network"));
        assert_false(networks_open(&n, NULL, 0, list, 1, err, sizeof(err)));
        assert_non_null(strstr(err, "--call-deny takes a network"));
    }
}

static void add_address(struct networks_addresses *list, const char *text)
{
    union networks_address at = {.any.sa_family = strchr(text, ':') != NULL ? AF_INET6 : AF_INET};
    void *bytes = at.any.sa_family == AF_INET ? (void *)&at.v4.sin_addr : (void *)&at.v6.sin6_addr;
    assert_int_equal(inet_pton(at.any.sa_family, text, bytes), 1);
    networks_add_address(list, &at.any);
}

static void a_proxy_is_given_only_what_the_rules_permit(void **state)
{
    static const struct {
        const char *deny[RULES_MAX], *host, *addresses[2];
        unsigned way, n;
    } rows[] = {
        {{0}, "a.test", {0}, NETWORKS_PROXY_BY_NAME, 0},
        {{0}, "a.test", {"192.0.2.1"}, NETWORKS_PROXY_BY_NAME, 1},
        {{0}, "a.test", {"169.254.0.1"}, NETWORKS_REFUSED, 0},
        {{0}, "a.test", {"169.254.0.1", "192.0.2.1"}, NETWORKS_PROXY_BY_ADDRESS, 1},
        {{0}, "[fe80::1]", {0}, NETWORKS_UNRESOLVED, 0},
        {{0}, "a.test", {"10.1.0.1"}, NETWORKS_DIRECT, 1},
        {{"10.0.0.0/8"}, "a.test", {0}, NETWORKS_UNRESOLVED, 0},
        {{"10.0.0.0/8"}, "a.test", {"10.1.0.1"}, NETWORKS_REFUSED, 0},
        {{"10.0.0.0/8"}, "a.test", {"2001:db8::1", "192.0.2.1"}, NETWORKS_PROXY_BY_ADDRESS, 2},
        {{"10.0.0.0/8"}, "192.0.2.1", {"192.0.2.1"}, NETWORKS_PROXY_BY_NAME, 1},
    };
    char network[] = "10.1.0.0/16", domain[] = "*.Corp.test", *bypass[] = {network, domain}, err[256];
    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct networks *n = open_rules((const char *[]){NULL}, rows[i].deny);
        struct networks_addresses found = {0};
        struct networks_route route;
        assert_false(networks_has_proxy_for(n, rows[i].host));
        assert_true(networks_set_proxy(n, "http://proxy.test:3128", bypass, 2, err, sizeof(err)));
        assert_true(networks_has_proxy_for(n, rows[i].host) && networks_has_proxy_for(n, "acorp.test"));
        assert_false(networks_has_proxy_for(n, "corp.test") || networks_has_proxy_for(n, "a.corp.test."));
        for (size_t k = 0; k < 2 && rows[i].addresses[k] != NULL; k++)
            add_address(&found, rows[i].addresses[k]);
        networks_find_route(n, rows[i].host, &found, &route);
        assert_int_equal(route.way, rows[i].way);
        assert_int_equal(route.addresses.n, rows[i].n);
        assert_true(rows[i].n == 0 || route.addresses.item[0].any.sa_family == AF_INET);
        networks_close(n);
    }
}

static void bad_proxy_options_are_refused(void **state)
{
    static const char *const rows[][3] = {
        {"http://ann:secret@proxy.test", NULL, "--call-proxy takes"},
        {"socks5://proxy.test:1080", NULL, "--call-proxy takes"},
        {"proxy.test:3128", NULL, "--call-proxy takes"},
        {NULL, "corp.test", "needs --call-proxy"},
        {"http://proxy.test:80", "10.0.0.1/8", "--call-proxy-bypass takes"},
        {"http://proxy.test:80", "10.0.0", "--call-proxy-bypass takes"},
        {"http://proxy.test:80", "corp.test:80", "--call-proxy-bypass takes"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct networks *n = open_rules((const char *[]){NULL}, (const char *[]){NULL});
        char err[256], *bypass = (char *)(uintptr_t)rows[i][1];
        assert_false(networks_set_proxy(n, rows[i][0], &bypass, bypass != NULL, err, sizeof(err)));
        assert_true(strstr(err, rows[i][2]) != NULL && strstr(err, "secret") == NULL);
        networks_close(n);
    }
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_narrowest_network_decides),
        cmocka_unit_test(a_refusal_names_its_rule),
        cmocka_unit_test(what_is_no_network_is_refused),
        cmocka_unit_test(a_proxy_is_given_only_what_the_rules_permit),
        cmocka_unit_test(bad_proxy_options_are_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
