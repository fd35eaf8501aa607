/* Disks that hang under real nodes.  tests/raftlog/consensus/test_core.c has the timing. */
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

#include <cmocka.h>

#include "cluster_case.h"

static char preload[600], env[3][400];

static void start(uint32_t nodes, const char *const *flags)
{
    cluster_init(&c, nodes, flags);
    c.elections = true;
    cluster_program(preload, sizeof preload, "tests/cluster/libsync_stall.so");
    for (uint32_t i = 0; i < nodes; i++) {
        snprintf(env[i], sizeof env[i], "SYNC_STALL_FILE=%s/stall-%u", c.dir, c.nodes[i].id);
        c.nodes[i].preload = preload;
        c.nodes[i].preload_env = env[i];
    }
    cluster_start_all(&c);
    assert_non_null(cluster_leader(&c));
    assert_true(cluster_upgraded(&c));
}

static void set_stalled(const struct cluster_node *node, bool stalled)
{
    char path[400];
    snprintf(path, sizeof path, "%s/stall-%u", c.dir, node->id);
    assert_int_equal(stalled ? close(open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600)) : unlink(path), 0);
}

static void await_status(const struct cluster_node *node, const char *path, int status)
{
    char url[128];
    struct http_answer a = {0};
    snprintf(url, sizeof url, "http://%s:%u%s", node->host, node->http, path);
    for (int64_t until = monotonic_ms() + PATIENCE_MS; a.status != status; usleep(50000)) {
        if (monotonic_ms() > until)
            fail_msg("%s: status %d, expected %d", path, a.status, status);
        http_call("GET", url, NULL, NULL, 5000, &a);
        json_decref(a.body);
    }
}

static void writes_continue_without_a_stalled_leader_and_it_returns(void **state)
{
    (void)state;
    start(3, NULL);
    struct cluster_node *old = cluster_leader(&c), *other = &c.nodes[old->id % c.n];
    set_stalled(old, true);
    int status = 0;
    for (int64_t until = monotonic_ms() + PATIENCE_MS; status != 200 && monotonic_ms() < until;) {
        struct http_answer a;
        json_t *body = json_object();
        cluster_ask(other, "POST", "/lamport/tick", "Idempotency-Key: during-the-stall", body, 15000, &a);
        status = a.status;
        json_decref(body);
        http_answer_clear(&a);
    }
    assert_int_equal(status, 200);

    /* The node has heard of a new term that it cannot write, and still answers. */
    assert_true(cluster_log_gets(old, "disk_stalled"));
    assert_int_equal(cluster_metric(old, "assent_disk_stalled"), 1);
    await_status(old, "/readyz", 503);
    await_status(old, "/api/actuator/health", 503);
    await_status(old, "/livez", 503);
    await_status(other, "/livez", 200);

    set_stalled(old, false);
    await_status(old, "/readyz", 200);
    await_status(old, "/livez", 200);
    assert_true(cluster_log_gets(old, "disk_recovered"));
    assert_true(cluster_metric(old, "assent_disk_stalls_total") >= 1);
    assert_int_equal(cluster_tick(&c), 2);
    assert_true(cluster_agrees(&c));
    passed = true;
}

static void leadership_is_transferred_away_from_a_stalled_leader(void **state)
{
    /* A transfer gives up after four election timeouts. */
    static const char *const flags[] = {"--election-ms", "1500", "--request-timeout-ms", "120000", NULL};
    struct http_answer a;
    (void)state;
    start(3, flags);
    struct cluster_node *old = cluster_leader(&c);
    json_t *body = json_object();
    set_stalled(old, true);
    cluster_ask(old, "POST", "/cluster/transfer", NULL, body, PATIENCE_MS, &a);
    json_decref(body);
    assert_int_equal(a.status, 200);
    http_answer_clear(&a);
    assert_ptr_not_equal(cluster_leader(&c), old);
    passed = true;
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(writes_continue_without_a_stalled_leader_and_it_returns, cluster_down),
        cmocka_unit_test_teardown(leadership_is_transferred_away_from_a_stalled_leader, cluster_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
