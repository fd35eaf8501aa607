/* Real nodes with TLS on every link: the native protocol, the links between the nodes, and
 * HTTP. The change from plain text under load, killed leaders, exchanged certificates, and
 * clients that are refused with a sentence. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
/* after the headers it needs */
#include <cmocka.h>

#include "assent/client.h"
#include "certs.h"
#include "cluster_case.h"

static struct certs certs;

/* The flags of a node that speaks to the others in this mode. */
static const char **flags_of(const char *peer, const char *rpc)
{
    static const char *flags[16];
    static char cert[400], key[400], ca[400];
    snprintf(cert, sizeof cert, "%s", certs_cert(&certs, "node"));
    snprintf(key, sizeof key, "%s", certs_key(&certs, "node"));
    snprintf(ca, sizeof ca, "%s", certs_cert(&certs, "ca"));
    const char *const all[] = {"--tls-cert-file",
                               cert,
                               "--tls-key-file",
                               key,
                               "--peer-ca-file",
                               ca,
                               "--peer-tls",
                               peer,
                               "--rpc-tls",
                               rpc,
                               NULL};
    memcpy(flags, all, sizeof all);
    return flags;
}

static int begin(const char *peer, const char *rpc)
{
    certs_issue(&certs, "node", "localhost,127.0.0.1", "ca", 24);
    cluster_init(&c, 3, flags_of(peer, rpc));
    for (uint32_t i = 0; i < c.n; i++)
        c.nodes[i].https = true;
    cluster_start_all(&c);
    return cluster_leader(&c) != NULL ? 0 : -1;
}

static int setup(void **state)
{
    (void)state;
    return begin("required", "required");
}

static int setup_plain(void **state)
{
    (void)state;
    return begin("off", "both");
}

/* ---- native clients ---- */

static void options_of(struct assent_options *o, char endpoints[256])
{
    cluster_list(&c, true, endpoints, 256);
    assent_options_init(o);
    o->endpoints = endpoints;
    o->timeout_ms = PATIENCE_MS;
    o->connect_timeout_ms = 10000;
}

static void clients_are_refused_with_a_sentence(void **state)
{
    (void)state;
    const struct {
        const char *ca, *says; /* `says` NULL: it works */
    } rows[] = {{certs_cert(&certs, "ca"), NULL},
                {NULL, "this node wants TLS"},
                {certs_cert(&certs, "other"), "issuer is unknown"}};
    struct assent_request *request = assent_request_query("nodes");
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct assent_options o;
        struct assent_client *client;
        struct assent_reply reply;
        char endpoints[256];
        options_of(&o, endpoints);
        o.ca_file = rows[i].ca;
        assert_int_equal(assent_open(&client, &o), ASSENT_OK);
        int rc = assent_call(client, request, rows[i].says != NULL ? 2000 : 0, &reply);
        if (rows[i].says == NULL ? rc != ASSENT_OK
                                 : rc == ASSENT_OK || strstr(reply.detail, rows[i].says) == NULL)
            fail_msg("row %zu: %s: %s", i, assent_error_name(rc), reply.detail);
        assent_reply_close(&reply);
        assent_close(client);
    }
    assent_request_close(request);
    passed = true;
}

/* Sizes around those of records and buffers, and many calls at once. */
static void large_frames_pass(void **state)
{
    (void)state;
    static const size_t sizes[] = {1, 16000, 16384, 70000, 900000};
    struct assent_options o;
    struct assent_client *client;
    char endpoints[256];
    options_of(&o, endpoints);
    o.ca_file = certs_cert(&certs, "ca");
    assert_int_equal(assent_open(&client, &o), ASSENT_OK);
    for (size_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++) {
        char *text = malloc(sizes[i] + 3), object[32];
        struct assent_stamp stamp = {0};
        memset(text, 'x', sizes[i] + 2);
        text[0] = text[sizes[i] + 1] = '"';
        text[sizes[i] + 2] = '\0';
        snprintf(object, sizeof object, "large-%zu", i);
        int rc = assent_clock_version_increment(client, object, "n", text, NULL, &stamp);
        struct assent_request *request = assent_request_query("version");
        struct assent_reply reply;
        assert_int_equal(assent_request_text(request, "object", object), ASSENT_OK);
        assert_int_equal(rc, ASSENT_OK);
        assert_int_equal(assent_call(client, request, 0, &reply), ASSENT_OK);
        char *json = assent_value_json(reply.data);
        assert_non_null(strstr(json, text));
        free(json);
        assent_reply_close(&reply);
        assent_request_close(request);
        assent_stamp_close(&stamp);
        free(text);
    }
    assent_close(client);
    passed = true;
}

/* How many connections of others the node has refused.  While a busy machine starts the nodes, one may give
 * up in the middle of a handshake. */
static int refusals(const struct cluster_node *node)
{
    char line[4096];
    int n = 0;
    FILE *f = fopen(node->log, "r");
    assert_non_null(f);
    while (fgets(line, sizeof line, f) != NULL)
        n += strstr(line, "peer_refused") != NULL;
    fclose(f);
    return n;
}

static void tick_next(struct assent_client *client, uint64_t *last)
{
    uint64_t value = 0;
    assert_int_equal(assent_clock_lamport_tick(client, "exchange", 1, &value), ASSENT_OK);
    assert_int_equal(value, ++*last);
    sleep_ms(20);
}

static void certificates_are_exchanged_without_a_lost_connection(void **state)
{
    (void)state;
    struct assent_options o;
    struct assent_client *client;
    struct assent_stats stats;
    char endpoints[256];
    uint64_t last = 0;
    int refused[3] = {0};
    options_of(&o, endpoints);
    o.ca_file = certs_cert(&certs, "ca");
    assert_int_equal(assent_open(&client, &o), ASSENT_OK);
    for (uint32_t i = 0; i < c.n * c.n; i++) {
        char text[64];
        snprintf(text, sizeof text, "\"peer_connected\",\"node\":%u,\"peer\":%u", i / c.n + 1, i % c.n + 1);
        assert_true(i / c.n == i % c.n || cluster_log_gets(&c.nodes[i / c.n], text));
    }
    for (uint32_t i = 0; i < c.n; i++)
        refused[i] = refusals(&c.nodes[i]);
    load_start(&load, &c);
    load.slow = true;
    for (int round = 0; round < 3; round++) {
        char text[64];
        certs_issue(&certs, "node", "localhost,127.0.0.1", "ca", 24 * (10 + round));
        snprintf(text, sizeof text, "\"days_left\":%d", 9 + round);
        for (uint32_t i = 0; i < c.n; i++)
            step_until(tick_next(client, &last), cluster_log_has(&c.nodes[i], "http_certificate_changed") &&
                                                     cluster_log_has(&c.nodes[i], text));
    }
    assert_true(load_goes_on(&load, 5));
    load_end(&load, &c);
    assent_stats(client, &stats);
    assert_int_equal(stats.connections_lost, 0);
    assent_close(client);
    for (uint32_t i = 0; i < c.n; i++)
        assert_int_equal(refusals(&c.nodes[i]), refused[i]);
    passed = true;
}

static void killed_leaders_lose_nothing(void **state)
{
    (void)state;
    load_start(&load, &c);
    for (int round = 0; round < 3; round++) {
        assert_true(load_goes_on(&load, 10));
        struct cluster_node *leader = cluster_leader(&c);
        assert_non_null(leader);
        cluster_kill(leader);
        assert_true(load_goes_on(&load, 10));
        cluster_start(&c, leader);
    }
    load_end(&load, &c);
    assert_true(cluster_agrees(&c));
    passed = true;
}

/* As docs/operate/tls.md says: every node to `both`, then every node to `required`. */
static void a_running_cluster_changes_node_by_node(void **state)
{
    static const char *const modes[] = {"both", "required"};
    (void)state;
    load_start(&load, &c);
    for (size_t m = 0; m < 2; m++) {
        for (uint32_t i = 0; i < c.n; i++) {
            assert_true(load_goes_on(&load, 5));
            assert_int_equal(cluster_stop(&c.nodes[i]), 0);
            c.flags = flags_of(modes[m], "both");
            cluster_start(&c, &c.nodes[i]);
            assert_true(cluster_log_gets(&c.nodes[i], "peer_connected"));
        }
    }
    load_stop(&load);
    passed = true;
}

/* ---- a cluster for developers ---- */

static int setup_local(void **state)
{
    (void)state;
    passed = false;
    cluster_init(&c, 1, NULL); /* for its directory */
    return 0;
}

/* `port` is NULL for a command that starts nothing. */
static int local(const char *verb, const char *dir, const char *port, const char *last)
{
    char program[512], log[512];
    cluster_program(program, sizeof program, "client/ctl/assentctl");
    snprintf(log, sizeof log, "%s/local.log", c.dir);
    const char *const start[] = {program, "local",  verb, "--dir", dir, "--nodes",
                                 "1",     "--port", port, last,    NULL};
    const char *const other_command[] = {program, "local", verb, "--dir", dir, last, NULL};
    return cluster_run(log, (char *const *)(uintptr_t)(port != NULL ? start : other_command));
}

/* The code of a native call with this token, and the node's sentence. */
static int native(uint16_t port, const char *ca, const char *token, char detail[256])
{
    struct assent_options o;
    struct assent_client *client;
    struct assent_reply reply;
    struct assent_request *request = assent_request_query("nodes");
    char endpoint[32];
    snprintf(endpoint, sizeof endpoint, "127.0.0.1:%u", port);
    assent_options_init(&o);
    o.endpoints = endpoint;
    o.ca_file = ca;
    o.token = token;
    o.connect_timeout_ms = 10000;
    assert_int_equal(assent_open(&client, &o), ASSENT_OK);
    int rc = assent_call(client, request, PATIENCE_MS, &reply);
    snprintf(detail, 256, "%s", reply.detail);
    assent_reply_close(&reply);
    assent_request_close(request);
    assent_close(client);
    return rc;
}

static void one_command_starts_a_closed_cluster(void **state)
{
    (void)state;
    char dir[300], ca[400], path[400], token[128] = "", port[16], url[64], detail[256];
    const uint16_t first = cluster_ports(21);
    struct http_answer without, with;
    snprintf(dir, sizeof dir, "%s/closed", c.dir);
    snprintf(ca, sizeof ca, "%s/certs/ca.pem", dir);
    snprintf(path, sizeof path, "%s/admin-token", dir);
    snprintf(port, sizeof port, "%u", first);
    snprintf(url, sizeof url, "https://127.0.0.1:%u/api/v1/cluster", first);
    const int up = local("up", dir, port, "--secure"), again = local("up", dir, port, NULL);
    FILE *file = fopen(path, "r");
    assert_non_null(file);
    assert_non_null(fgets(token, sizeof token, file));
    fclose(file);
    setenv("ASSENT_CA_FILE", ca, 1);
    http_call("GET", url, NULL, NULL, PATIENCE_MS, &without);
    setenv("ASSENT_TOKEN", token, 1);
    http_call("GET", url, NULL, NULL, PATIENCE_MS, &with);
    unsetenv("ASSENT_TOKEN");
    setenv("ASSENT_CA_FILE", certs_cert(&certs, "ca"), 1);
    assert_int_equal(up, 0);
    assert_int_equal(again, 0);
    snprintf(path, sizeof path, "%s/seal.keys", dir);
    assert_int_equal(access(path, R_OK), 0);
    assert_int_equal(without.status, 401);
    assert_int_equal(with.status, 200);
    http_answer_clear(&without);
    http_answer_clear(&with);
    assert_int_equal(native(first + 10, ca, token, detail), ASSENT_OK);
    assert_int_equal(native(first + 10, ca, NULL, detail), ASSENT_UNAUTHENTICATED);
    assert_int_equal(native(first + 10, ca, "not the token that it is", detail), ASSENT_UNAUTHENTICATED);
    assert_non_null(strstr(detail, "token"));
    assert_int_equal(local("down", dir, NULL, "--wipe"), 0);
    passed = true;
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(clients_are_refused_with_a_sentence, setup, cluster_down),
        cmocka_unit_test_setup_teardown(large_frames_pass, setup, cluster_down),
        cmocka_unit_test_setup_teardown(certificates_are_exchanged_without_a_lost_connection, setup,
                                        cluster_down),
        cmocka_unit_test_setup_teardown(killed_leaders_lose_nothing, setup, cluster_down),
        cmocka_unit_test_setup_teardown(one_command_starts_a_closed_cluster, setup_local, cluster_down),
        cmocka_unit_test_setup_teardown(a_running_cluster_changes_node_by_node, setup_plain, cluster_down),
    };
    certs_make(&certs);
    setenv("ASSENT_CA_FILE", certs_cert(&certs, "ca"), 1);
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    certs_remove(&certs);
    return failed;
}
