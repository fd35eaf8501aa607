/* Disks that are full or damaged under real nodes: the cluster goes on, nothing acknowledged is
 * lost, and the node says what happened and what to do.
 *
 * A full disk is a small tmpfs in a mount namespace of this process, which ends with it; that
 * needs root. */
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <cmocka.h>

#include "cluster_case.h"
#include "noise.h"
#include "skip.h"

#define EXIT_BROKEN 70 /* docs/operate/nodes.md#configuration */
#define NEEDLE      "a-clock-whose-name-stands-in-one-entry-only"

static const char *const to_the_end[] = {"--min-free-mb", "0", "--log-presize-mb", "1", NULL};
static const char *const with_reserve[] = {"--min-free-mb", "4", "--log-presize-mb", "1", NULL};

static bool mounts;

static int group_setup(void **state)
{
    (void)state;
    mounts = unshare(CLONE_NEWNS) == 0 && mount("none", "/", NULL, MS_REC | MS_PRIVATE, NULL) == 0;
    return 0;
}

static int teardown(void **state)
{
    load_stop(&load);
    for (uint32_t i = 0; i < c.n; i++) {
        if (c.nodes[i].pid != 0 && !passed)
            continue; /* its log is printed first */
        cluster_kill(&c.nodes[i]);
    }
    for (uint32_t i = 0; mounts && i < c.n; i++)
        umount2(c.nodes[i].dir, MNT_DETACH);
    return cluster_down(state);
}

/* Three nodes on disks of 64 MB each. */
static void start_on_small_disks(const char *const *flags)
{
    cluster_init(&c, 3, flags);
    for (uint32_t i = 0; i < c.n; i++) {
        assert_int_equal(mkdir(c.nodes[i].dir, 0750), 0);
        assert_int_equal(mount("none", c.nodes[i].dir, "tmpfs", 0, "size=64m"), 0);
    }
    cluster_start_all(&c);
    assert_non_null(cluster_leader(&c));
}

static void filler(const struct cluster_node *node, char *path, size_t size)
{
    snprintf(path, size, "%s/filler", node->dir);
}

/* Leave so much room on the node's disk. */
static void fill(const struct cluster_node *node, uint64_t room)
{
    static const char zeros[4096];
    char path[600];
    struct statvfs fs;
    filler(node, path, sizeof(path));
    int fd = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    assert_true(fd >= 0);
    while (fstatvfs(fd, &fs) == 0 && fs.f_bavail * fs.f_bsize > room)
        if (write(fd, zeros, sizeof(zeros)) != (ssize_t)sizeof(zeros))
            break;
    close(fd);
}

static void make_room(const struct cluster_node *node)
{
    char path[600];
    filler(node, path, sizeof(path));
    assert_int_equal(unlink(path), 0);
}

static void start_load(void)
{
    load_start(&load, &c);
    assert_true(load_goes_on(&load, 20));
}

/* The load alone would take long to use up the space that the node's files have reserved. */
static void write_much(void)
{
    static char text[32 * 1024];
    static uint64_t seed = 1;
    noise_fill(text, sizeof(text) - 1, &seed);
    json_decref(cluster_must(&c, "POST", "/transaction/begin",
                             json_pack("{s:i, s:s}", "timeoutMs", 0, "customData", text)));
}

/* Something else fills the node's disk to the last byte.  The node waits, the others go on, and it catches
 * up without a restart. */
static void fill_and_come_back(struct cluster_node *node)
{
    assert_int_equal(cluster_tick(&c), 1);
    assert_true(cluster_agrees(&c));
    fill(node, 0);
    assert_true(cluster_log_gets(node, "disk_full"));
    wait_until(cluster_leader(&c) != node);
    for (int i = 0; i < 80; i++) /* more than the journal holds */
        write_much();
    start_load();
    make_room(node);
    assert_true(cluster_log_gets(node, "disk_free"));
    assert_true(load_goes_on(&load, 20));
    load_end(&load, &c);
    assert_true(cluster_agrees(&c));
    assert_false(cluster_log_has(node, "\"broken\""));
    passed = true;
}

static void a_follower_with_a_full_disk_waits_and_catches_up(void **state)
{
    (void)state;
    if (!mounts)
        skip_because("needs root, to mount a small file system");
    start_on_small_disks(to_the_end);
    struct cluster_node *leader = cluster_leader(&c);
    assert_non_null(leader);
    fill_and_come_back(&c.nodes[leader->id % c.n]);
}

static void a_leader_with_a_full_disk_gives_way(void **state)
{
    (void)state;
    if (!mounts)
        skip_because("needs root, to mount a small file system");
    start_on_small_disks(to_the_end);
    struct cluster_node *leader = cluster_leader(&c);
    assert_non_null(leader);
    fill_and_come_back(leader);
}

/* The leader learns of a follower's space with its next response, and refuses commands until then. */
static long long tick_after_refusals(void)
{
    struct endpoints e;
    char error[512];
    json_t *body = json_object(), *data = NULL;
    cluster_endpoints(&c, 0, &e);
    wait_until(cluster_call(&e, "POST", "/lamport/tick", body, PATIENCE_MS, &data, error, sizeof error));
    const long long value = json_integer_value(json_object_get(data, "value"));
    json_decref(body);
    json_decref(data);
    return value;
}

/* Others have room: one of them leads, and commands go on. */
static void a_leader_short_of_space_hands_over(void **state)
{
    (void)state;
    if (!mounts)
        skip_because("needs root, to mount a small file system");
    start_on_small_disks(with_reserve);
    struct cluster_node *leader = cluster_leader(&c);
    assert_non_null(leader);
    long long value = cluster_tick(&c);
    fill(leader, 3 * 1024 * 1024);
    assert_true(cluster_log_gets(leader, "office_handed_over"));
    assert_int_equal(cluster_tick(&c), value + 1);
    assert_ptr_not_equal(cluster_leader(&c), leader);
    assert_int_equal(leader->pid != 0, 1);
    passed = true;
}

/* Above the reserve everywhere: commands are refused before anything fails, reads are served,
 * room ends it. */
static void a_cluster_short_of_space_refuses_commands_by_name(void **state)
{
    struct http_answer a = {0};
    long long acknowledged = 0, unknown = 0, value = 0;
    (void)state;
    if (!mounts)
        skip_because("needs root, to mount a small file system");
    start_on_small_disks(with_reserve);
    struct cluster_node *leader = cluster_leader(&c);
    assert_non_null(leader);
    for (uint32_t i = 0; i < c.n; i++)
        fill(&c.nodes[i], 3 * 1024 * 1024);
    int64_t until = monotonic_ms() + PATIENCE_MS;
    do {
        http_answer_clear(&a);
        json_t *body = json_object();
        cluster_ask(leader, "POST", "/lamport/tick", NULL, body, PATIENCE_MS, &a);
        json_decref(body);
        acknowledged += a.status == 200;
        unknown += a.status != 200 && a.status != 507; /* as when a leader hands over */
    } while (a.status != 507 && monotonic_ms() < until);
    assert_int_equal(a.status, 507);
    const json_t *code = json_object_get(json_object_get(a.body, "error"), "code");
    assert_string_equal(json_string_value(code), "NO_SPACE");
    http_answer_clear(&a);
    for (uint32_t i = 0; i < c.n; i++)
        assert_true(cluster_log_gets(&c.nodes[i], "disk_full"));
    print_message("%lld ticks acknowledged, %lld unknown\n", acknowledged, unknown);
    if (acknowledged > 0) {
        json_t *data = cluster_must(&c, "GET", "/lamport/current?clock=default", NULL);
        value = json_integer_value(json_object_get(data, "value"));
        assert_in_range(value, acknowledged, acknowledged + unknown);
        json_decref(data);
    }
    for (uint32_t i = 0; i < c.n; i++)
        make_room(&c.nodes[i]);
    for (uint32_t i = 0; i < c.n; i++)
        assert_true(cluster_log_gets(&c.nodes[i], "disk_free"));
    const long long next = tick_after_refusals();
    assert_in_range(next, value + 1, acknowledged + unknown + 1);
    assert_true(cluster_agrees(&c));
    passed = true;
}

static int save_snapshot(const struct cluster_node *node)
{
    char said[CLUSTER_SAID_BYTES], endpoint[40], path[600];
    snprintf(endpoint, sizeof endpoint, "127.0.0.1:%u", node->http);
    snprintf(path, sizeof path, "%s/backup", c.dir);
    return cluster_hear(&c, said, "client/ctl/assentctl", "--endpoints", endpoint, "snapshot", "save", path,
                        NULL);
}

/* A snapshot begins with a flush of the state, and RocksDB takes no write after a flush has failed. */
static void a_snapshot_on_a_full_disk_fails_without_ending_the_node(void **state)
{
    (void)state;
    if (!mounts)
        skip_because("needs root, to mount a small file system");
    start_on_small_disks(with_reserve);
    const long long value = cluster_tick(&c);
    for (int i = 0; i < 40; i++)
        write_much();
    for (uint32_t i = 0; i < c.n; i++)
        fill(&c.nodes[i], 3 * 1024 * 1024);
    for (uint32_t i = 0; i < c.n; i++)
        assert_true(cluster_log_gets(&c.nodes[i], "disk_full"));
    struct cluster_node *leader = cluster_leader(&c);
    assert_non_null(leader);
    fill(leader, 512 * 1024); /* less than a flush needs */
    assert_int_not_equal(save_snapshot(leader), 0);
    assert_true(cluster_log_has(leader, "snapshot_failed"));
    for (uint32_t i = 0; i < c.n; i++)
        make_room(&c.nodes[i]);
    for (uint32_t i = 0; i < c.n; i++)
        assert_true(cluster_log_gets(&c.nodes[i], "disk_free"));
    assert_int_equal(tick_after_refusals(), value + 1);
    assert_int_equal(save_snapshot(leader), 0);
    assert_true(cluster_agrees(&c));
    assert_false(cluster_log_has(leader, "\"broken\""));
    passed = true;
}

/* Flip a bit in each place where a file of the node holds the text; how many there were. */
static int damage(const struct cluster_node *node, const char *file, const char *text)
{
    char path[600];
    struct stat st;
    int found = 0;
    snprintf(path, sizeof(path), "%s/%s", node->dir, file);
    int fd = open(path, O_RDWR | O_CLOEXEC);
    assert_true(fd >= 0);
    assert_int_equal(fstat(fd, &st), 0);
    size_t size = (size_t)st.st_size, length = strlen(text);
    char *all = malloc(size), *at;
    assert_non_null(all);
    assert_int_equal(pread(fd, all, size, 0), (ssize_t)size);
    for (at = all; (at = memmem(at, size - (size_t)(at - all), text, length)) != NULL; at += length) {
        char other = (char)(*at ^ 0x10);
        assert_int_equal(pwrite(fd, &other, 1, at - all), 1);
        found++;
    }
    free(all);
    close(fd);
    return found;
}

static void expect_member_call(const char *path, json_t *body)
{
    json_decref(cluster_must(&c, "POST", path, body));
}

static void a_damaged_entry_is_refused_and_the_node_replaced(void **state)
{
    char path[64], line[64];
    (void)state;
    cluster_init(&c, 3, NULL);
    cluster_start_all(&c);
    struct cluster_node *leader = cluster_leader(&c);
    assert_non_null(leader);
    assert_int_equal(cluster_tick(&c), 1);
    struct endpoints e;
    json_t *data;
    cluster_endpoints(&c, 0, &e);
    struct http_answer a;
    json_t *body = json_pack("{s:s}", "clock", NEEDLE);
    cluster_ask(leader, "POST", "/lamport/tick", NULL, body, PATIENCE_MS, &a);
    json_decref(body);
    assert_int_equal(a.status, 200);
    http_answer_clear(&a);
    assert_int_equal(cluster_tick(&c), 2);
    assert_true(cluster_agrees(&c));
    struct cluster_node *bad = &c.nodes[leader->id % c.n];
    assert_int_equal(cluster_stop(bad), 0);
    assert_true(damage(bad, "log/data.mdb", NEEDLE) > 0);
    cluster_start(&c, bad);
    assert_int_equal(cluster_wait_exit(bad), EXIT_BROKEN);
    assert_true(cluster_log_has(bad, "entry "));
    assert_true(cluster_log_has(bad, "empty this node's directory and start it with join"));
    assert_int_equal(cluster_tick(&c), 3); /* the others do without it */
    /* The node may also come back under a new id. */
    snprintf(path, sizeof(path), "/cluster/members/%u/remove", bad->id);
    expect_member_call(path, json_object());
    cluster_wipe(bad);
    struct cluster_node *fresh = cluster_add(&c);
    cluster_start(&c, fresh);
    snprintf(line, sizeof(line), "127.0.0.1:%u", fresh->raft);
    expect_member_call("/cluster/members", json_pack("{s:i, s:s}", "id", (int)fresh->id, "address", line));
    snprintf(path, sizeof(path), "/cluster/members/%u/promote", fresh->id);
    expect_member_call(path, json_object());
    assert_int_equal(cluster_tick(&c), 4);
    assert_true(cluster_agrees(&c));
    data = cluster_view(fresh);
    assert_int_equal(json_array_size(json_object_get(data, "nodes")), 3);
    json_decref(data);
    passed = true;
}

/* A clock of that name on all nodes, at 1. */
static struct cluster_node *with_needle(void)
{
    struct http_answer a;
    cluster_init(&c, 3, NULL);
    cluster_start_all(&c);
    struct cluster_node *leader = cluster_leader(&c);
    assert_non_null(leader);
    json_t *body = json_pack("{s:s}", "clock", NEEDLE);
    cluster_ask(leader, "POST", "/lamport/tick", NULL, body, PATIENCE_MS, &a);
    json_decref(body);
    assert_int_equal(a.status, 200);
    http_answer_clear(&a);
    assert_true(cluster_agrees(&c));
    return leader;
}

static void expect_needle(struct cluster_node *node)
{
    struct http_answer a;
    cluster_ask(node, "GET", "/lamport/current?clock=" NEEDLE, NULL, NULL, PATIENCE_MS, &a);
    assert_int_equal(a.status, 200);
    assert_int_equal(json_integer_value(json_object_get(json_object_get(a.body, "data"), "value")), 1);
    http_answer_clear(&a);
}

/* The files are compressed, so any byte of the first block will do. */
static void damage_state(const struct cluster_node *node)
{
    char pattern[600];
    glob_t tables;
    uint8_t byte;
    snprintf(pattern, sizeof pattern, "%s/state/rocksdb/*.sst", node->dir);
    assert_int_equal(glob(pattern, 0, NULL, &tables), 0);
    const int fd = open(tables.gl_pathv[0], O_RDWR | O_CLOEXEC);
    assert_int_equal(pread(fd, &byte, 1, 20), 1);
    byte ^= 0x10;
    assert_int_equal(pwrite(fd, &byte, 1, 20), 1);
    close(fd);
    globfree(&tables);
}

/* The state of a stopped node is a cache: the node finds the damage at its start, says so,
 * and builds the state again from what it has checksums for. */
static void a_damaged_state_is_built_anew(void **state)
{
    (void)state;
    struct cluster_node *leader = with_needle(), *bad = &c.nodes[leader->id % c.n];
    assert_int_equal(cluster_stop(bad), 0);
    damage_state(bad);
    cluster_start(&c, bad);
    assert_true(cluster_log_gets(bad, "state_rebuilt"));
    assert_true(cluster_log_has(bad, "does not match its checksum"));
    assert_true(cluster_agrees(&c));
    assert_int_equal(cluster_metric(bad, "assent_state_found_damaged"), 1);
    expect_needle(bad);
    passed = true;
}

static void a_damaged_state_of_a_killed_node_is_built_anew(void **state)
{
    (void)state;
    struct cluster_node *leader = with_needle(), *bad = &c.nodes[leader->id % c.n];
    assert_int_equal(cluster_stop(bad), 0); /* its file has the clock */
    cluster_start(&c, bad);
    assert_true(cluster_agrees(&c));
    cluster_kill(bad);
    damage_state(bad);
    cluster_start(&c, bad);
    assert_true(cluster_log_gets(bad, "state_rebuilt"));
    assert_true(cluster_agrees(&c));
    expect_needle(bad);
    passed = true;
}

int main(void)
{
#define T(f) cmocka_unit_test_teardown(f, teardown)
    static const struct CMUnitTest tests[] = {
        T(a_follower_with_a_full_disk_waits_and_catches_up),
        T(a_leader_with_a_full_disk_gives_way),
        T(a_leader_short_of_space_hands_over),
        T(a_cluster_short_of_space_refuses_commands_by_name),
        T(a_snapshot_on_a_full_disk_fails_without_ending_the_node),
        T(a_damaged_entry_is_refused_and_the_node_replaced),
        T(a_damaged_state_is_built_anew),
        T(a_damaged_state_of_a_killed_node_is_built_anew),
    };
    return cmocka_run_group_tests(tests, group_setup, NULL);
}
