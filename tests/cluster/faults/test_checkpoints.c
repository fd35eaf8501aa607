/* Real nodes whose state is large for their memory, so that their snapshots are checkpoints. */
#include <fcntl.h>
#include <glob.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "cluster_case.h"
#include "common/directory.h"
#include "noise.h"

#define EXIT_BROKEN 70 /* docs/operate/nodes.md#configuration */
#define ROWS        40
#define ROW_BYTES   20000
#define PATH_BYTES  700

static const char *const flags[] = {
    "--state-memory-mb", "1", "--snapshot-log-entries", "100", "--snapshot-trailing", "10", NULL};

/* How many files of the node match; `path` gets the last. */
static size_t find_files(const struct cluster_node *node, const char *pattern, char path[PATH_BYTES])
{
    glob_t found;
    snprintf(path, PATH_BYTES, "%s/%s", node->dir, pattern);
    if (glob(path, 0, NULL, &found) != 0)
        return 0;
    const size_t n = found.gl_pathc;
    snprintf(path, PATH_BYTES, "%s", found.gl_pathv[n - 1]);
    globfree(&found);
    return n;
}

static void remove_files(const struct cluster_node *node, const char *pattern)
{
    char path[PATH_BYTES];
    assert_int_equal(find_files(node, pattern, path), 1);
    assert_int_equal(directory_remove(path), 0);
}

static bool has_only_a_checkpoint(const struct cluster_node *node)
{
    char path[PATH_BYTES];
    return find_files(node, "snapshots/*.checkpoint", path) == 1 &&
           find_files(node, "snapshots/*", path) == 1;
}

static int set_up(void **state)
{
    static char text[ROW_BYTES + 1];
    uint64_t seed = 1;
    (void)state;
    const int status = cluster_up_with(3, flags);
    assert_true(cluster_upgraded(&c));
    for (int i = 0; i < ROWS; i++) {
        char xid[16];
        snprintf(xid, sizeof xid, "row-%d", i);
        noise_fill(text, ROW_BYTES, &seed);
        json_decref(
            cluster_must(&c, "POST", "/transaction/begin",
                         json_pack("{s:s, s:i, s:s}", "xid", xid, "timeoutMs", 0, "customData", text)));
    }
    /* A node's first snapshot is due early, and may precede the last row. */
    const long long written = cluster_metric(cluster_leader(&c), "assent_raft_last_index");
    assert_true(written >= ROWS);
    for (uint32_t i = 0; i < c.n; i++)
        step_until(cluster_tick(&c), cluster_metric(&c.nodes[i], "assent_raft_snapshot_index") >= written &&
                                         has_only_a_checkpoint(&c.nodes[i]));
    return status;
}

static struct cluster_node *stop_follower(void)
{
    struct cluster_node *leader = cluster_leader(&c);
    assert_non_null(leader);
    assert_true(cluster_agrees(&c));
    assert_int_equal(cluster_stop(&c.nodes[leader->id % c.n]), 0);
    return &c.nodes[leader->id % c.n];
}

static void expect_rows(struct cluster *cluster)
{
    static char text[ROW_BYTES + 1];
    uint64_t seed = 1;
    for (int i = 0; i < ROWS; i++) {
        char path[40];
        snprintf(path, sizeof path, "/transaction/row-%d", i);
        noise_fill(text, ROW_BYTES, &seed);
        json_t *data = cluster_must(cluster, "GET", path, NULL);
        assert_string_equal(json_string_value(json_object_get(data, "customData")), text);
        json_decref(data);
    }
}

static void lead_from(const struct cluster_node *node)
{
    char said[CLUSTER_SAID_BYTES], endpoints[200], id[16];
    cluster_list(&c, false, endpoints, sizeof endpoints);
    snprintf(id, sizeof id, "%u", node->id);
    assert_true(cluster_agrees(&c));
    if (cluster_hear(&c, said, "client/ctl/assentctl", "--endpoints", endpoints, "member", "transfer", id,
                     NULL) != 0)
        fail_msg("%s", said);
}

static void a_lost_state_is_rebuilt_from_the_checkpoint(void **state)
{
    (void)state;
    struct cluster_node *node = stop_follower();
    remove_files(node, "state");
    cluster_start(&c, node);
    assert_true(cluster_log_gets(node, "snapshot_restored"));
    lead_from(node);
    assert_false(cluster_log_has(node, "snapshot_installed"));
    expect_rows(&c);
    passed = true;
}

static void a_follower_that_is_far_behind_gets_an_image(void **state)
{
    (void)state;
    struct cluster_node *node = stop_follower(), *leader = cluster_leader(&c);
    const long long taken = cluster_metric(leader, "assent_raft_snapshots_taken_total");
    step_until(cluster_tick(&c), cluster_metric(leader, "assent_raft_snapshots_taken_total") >= taken + 2);
    step_until(cluster_tick(&c), has_only_a_checkpoint(leader));
    cluster_start(&c, node);
    assert_true(cluster_log_gets(node, "snapshot_installed"));
    assert_false(cluster_log_has(leader, "snapshot_missing"));
    lead_from(node);
    expect_rows(&c);
    step_until(cluster_tick(&c), has_only_a_checkpoint(leader)); /* the image goes again */
    passed = true;
}

/* The state shares its files with the checkpoint, so only a peer can repair them. */
static void a_damaged_checkpoint_is_refused_and_a_peer_replaces_it(void **state)
{
    char path[PATH_BYTES];
    (void)state;
    struct cluster_node *node = stop_follower();
    assert_true(find_files(node, "snapshots/*.checkpoint/*.blob", path) > 0);
    const int fd = open(path, O_WRONLY | O_CLOEXEC);
    assert_int_equal(pwrite(fd, "damage", 6, 5000), 6);
    close(fd);
    cluster_start(&c, node);
    assert_int_equal(cluster_wait_exit(node), EXIT_BROKEN);
    assert_true(cluster_log_has(node, ".checkpoint could not be restored"));
    cluster_wipe(node);
    cluster_start(&c, node);
    assert_true(cluster_log_gets(node, "snapshot_installed"));
    assert_true(cluster_agrees(&c));
    passed = true;
}

/* After a start, the first snapshot of node 1 or 2 is due after at most two thirds of the interval. */
static struct cluster_node *stop_with_snapshot_due(void)
{
    const struct cluster_node *leader = cluster_leader(&c);
    assert_non_null(leader);
    struct cluster_node *node = &c.nodes[leader->id == 1];
    long long entries;
    step_until(cluster_tick(&c), (entries = cluster_metric(leader, "assent_raft_last_index") -
                                            cluster_metric(node, "assent_raft_snapshot_index")) >= 70 &&
                                     entries < 80);
    assert_true(cluster_agrees(&c));
    assert_int_equal(cluster_stop(node), 0);
    return node;
}

/* Until then the state would be the only copy. */
static void a_deleted_checkpoint_is_replaced_at_once(void **state)
{
    char path[PATH_BYTES];
    (void)state;
    struct cluster_node *node = stop_with_snapshot_due();
    while (find_files(node, "snapshots/*", path) > 0)
        assert_int_equal(directory_remove(path), 0);
    cluster_start(&c, node);
    assert_true(cluster_log_gets(node, "snapshot_damaged"));
    wait_until(cluster_metric(node, "assent_raft_snapshots_taken_total") > 0);
    assert_true(find_files(node, "snapshots/*.checkpoint", path) > 0); /* not an image of the whole state */
    assert_int_equal(cluster_stop(node), 0);
    remove_files(node, "state");
    cluster_start(&c, node);
    lead_from(node);
    assert_false(cluster_log_has(node, "snapshot_installed"));
    expect_rows(&c);
    passed = true;
}

static void start_restored(struct cluster *other, const char *file)
{
    char said[CLUSTER_SAID_BYTES], members[40];
    cluster_init(other, 1, NULL);
    snprintf(members, sizeof members, "1=127.0.0.1:%u", other->nodes[0].raft);
    if (cluster_hear(&c, said, "node/assentd", "restore", file, "--id", "1", "--data", other->nodes[0].dir,
                     "--cluster", members, NULL) != 0)
        fail_msg("%s", said);
    cluster_start_all(other);
    assert_non_null(cluster_leader(other));
    cluster_open_restored(other);
}

static void expect_restorable(const char *file)
{
    struct cluster other;
    start_restored(&other, file);
    expect_rows(&other);
    cluster_close(&other, false);
}

static void a_sole_member_that_lost_its_log_does_not_start_empty(void **state)
{
    static const char *const losses[][2] = {{"log", "has a state, but its log is missing"},
                                            {"state", "has a snapshot, but its log is missing"}};
    char path[PATH_BYTES];
    struct cluster sole;
    (void)state;
    assert_true(find_files(stop_follower(), "snapshots/*.checkpoint", path) > 0);
    start_restored(&sole, path);
    struct cluster_node *node = &sole.nodes[0];
    assert_int_equal(cluster_stop(node), 0);
    for (size_t i = 0; i < sizeof losses / sizeof losses[0]; i++) {
        remove_files(node, losses[i][0]);
        cluster_start(&sole, node);
        assert_int_equal(cluster_wait_exit(node), EXIT_BROKEN);
        assert_true(cluster_log_has(node, losses[i][1]));
    }
    assert_true(cluster_log_has(node, "run 'assentd restore'"));
    assert_int_equal(find_files(node, "snapshots/*.snap", path), 1);
    expect_restorable(path);
    cluster_close(&sole, false);
    passed = true;
}

static void a_backup_and_the_checkpoint_of_a_lost_node_are_restored(void **state)
{
    char said[CLUSTER_SAID_BYTES], endpoints[200], path[PATH_BYTES];
    (void)state;
    cluster_list(&c, false, endpoints, sizeof endpoints);
    snprintf(path, sizeof path, "%s/backup", c.dir);
    if (cluster_hear(&c, said, "client/ctl/assentctl", "--endpoints", endpoints, "snapshot", "save", path,
                     NULL) != 0)
        fail_msg("%s", said);
    expect_restorable(path);
    assert_true(find_files(stop_follower(), "snapshots/*.checkpoint", path) > 0);
    expect_restorable(path);
    passed = true;
}

int main(void)
{
#define CASE(f) cmocka_unit_test_setup_teardown(f, set_up, cluster_down)
    static const struct CMUnitTest tests[] = {
        CASE(a_lost_state_is_rebuilt_from_the_checkpoint),
        CASE(a_follower_that_is_far_behind_gets_an_image),
        CASE(a_damaged_checkpoint_is_refused_and_a_peer_replaces_it),
        CASE(a_deleted_checkpoint_is_replaced_at_once),
        CASE(a_sole_member_that_lost_its_log_does_not_start_empty),
        CASE(a_backup_and_the_checkpoint_of_a_lost_node_are_restored),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
