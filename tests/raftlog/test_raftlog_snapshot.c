/* Snapshots: taken, kept, damaged, and installed on other nodes. */
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "nodes.h"
#include "raftlog/raftlog_private.h"
#include "raftlog/transport/transport_private.h"

/* Files of snapshots that went, and how many of them on the thread of the loop, which is the test's. */
static unsigned removed, removed_on_loop;

/* In place of the C library's. */
int unlink(const char *path)
{
    int rv = unlinkat(AT_FDCWD, path, 0);
    size_t size = strlen(path);
    if (rv == 0 && size > 5 && strcmp(path + size - 5, ".snap") == 0) {
        __atomic_fetch_add(&removed, 1, __ATOMIC_RELAXED);
        if (gettid() == getpid())
            removed_on_loop++;
    }
    return rv;
}

/* ---- claims: snapshots ---- */

/* A cluster whose log keeps next to nothing after a snapshot. */
static void cluster_open_short_log(uint32_t n, size_t image_size)
{
    for (uint32_t i = 0; i < n; i++) {
        node_config(&nodes[i], i, n);
        nodes[i].config.snapshot_trailing = 2;
        nodes[i].config.snapshot_chunk_bytes = 64 * 1024;
        nodes[i].image_size = image_size;
    }
    for (uint32_t i = 0; i < n; i++)
        must_open(&nodes[i]);
}

static void a_snapshot_shortens_the_log_and_survives_a_restart(void **state)
{
    (void)state;
    cluster_open_short_log(1, 0);
    struct node *n = await_leader();
    write_some(n, 20);
    struct taking t = take(n);
    assert_int_equal(t.status, 0);
    assert_int_equal(t.snapshot.index, n->state.index);
    assert_int_equal(t.snapshot.digest, n->state.hash);
    assert_int_equal(access(t.snapshot.path, R_OK), 0);
    struct raftlog_status s;
    raftlog_status(n->log, &s);
    assert_int_equal(s.snapshot_index, t.snapshot.index);
    assert_int_equal(s.first_index, t.snapshot.index - 1);
    /* nothing new: the same again */
    struct taking again = take(n);
    assert_int_equal(again.status, 0);
    assert_int_equal(again.snapshot.index, t.snapshot.index);
    assert_int_equal(n->dumps, 1);
    write_some(n, 3);
    uint64_t hash = n->state.hash;
    node_close(n);
    must_open(n);
    assert_int_equal(n->restores, 1);
    await_leader();
    until(n->state.count == 23);
    assert_true(n->state.hash == hash);
}

static void snapshots_are_taken_by_themselves_and_old_ones_removed(void **state)
{
    (void)state;
    node_config(&nodes[0], 0, 1);
    nodes[0].config.snapshot_log_entries = 10;
    nodes[0].config.snapshot_trailing = 5;
    must_open(&nodes[0]);
    struct node *n = await_leader();
    write_some(n, 1);
    struct taking first = take(n);
    for (unsigned i = 0; i < 6; i++) {
        write_some(n, 10);
        until(n->dumps >= 2 + i);
    }
    until(raftlog_metrics(n->log)->snapshots_taken >= 6);
    until(access(first.snapshot.path, R_OK) == -1);
}

/* ---- claims: when a snapshot is due ---- */

#define MIB (UINT64_C(1) << 20)
#define GIB (UINT64_C(1) << 30)

static struct snapshot_schedule default_schedule(uint64_t state_bytes, uint64_t snapshot_bytes)
{
    struct raftlog_config c;
    raftlog_config_init(&c);
    return (struct snapshot_schedule){.fixed_bytes = c.snapshot_log_bytes,
                                      .fixed_entries = c.snapshot_log_entries,
                                      .map_bytes = c.disk_map_bytes,
                                      .free_bytes = 4096 * GIB,
                                      .state_bytes = state_bytes,
                                      .snapshot_bytes = snapshot_bytes,
                                      .members = 1};
}

/* MiB of log until a snapshot is due, when each has so many entries. */
static uint64_t mib_until_due(struct snapshot_schedule s, uint64_t entries)
{
    while (!snapshot_schedule_is_due(&s) && s.log_bytes < s.map_bytes) {
        s.log_bytes += MIB;
        s.log_entries += entries;
    }
    return s.log_bytes / MIB;
}

static void no_automatic_snapshot_comes_before_its_size_in_log(void **state)
{
    (void)state;
    for (uint64_t stored = 300000; stored <= 30000000; stored *= 10) {
        for (uint32_t rank = 0; rank < 3; rank++) {
            struct snapshot_schedule s = default_schedule(stored * 1500, stored * 900);
            s.rank = rank;
            s.members = 3;
            const uint64_t size = s.snapshot_bytes / MIB, limit = snapshot_schedule_interval_bytes(&s) / MIB;
            assert_in_range(mib_until_due(s, 10), size, 2 * limit);
            assert_in_range(mib_until_due(s, 20000), size, 2 * limit); /* tiny entries */
        }
    }
}

static void the_interval_follows_state_settings_and_space(void **state)
{
    (void)state;
    struct snapshot_schedule s = default_schedule(MIB, 1000);
    assert_int_equal(mib_until_due(s, 10), 256);
    assert_int_equal(mib_until_due(s, 10000), 50);
    s = default_schedule(8 * GIB, MIB); /* compresses well, but the dump reads it all */
    assert_int_equal(mib_until_due(s, 10), 2048);
    assert_in_range(mib_until_due(s, 10000), 400, 401);

    const struct snapshot_schedule large = default_schedule(8 * GIB, 4 * GIB);
    assert_int_equal(mib_until_due(large, 10), 4096);
    s = large;
    s.fixed_bytes = 32 * MIB;
    assert_int_equal(mib_until_due(s, 10), 32);
    assert_int_equal(snapshot_schedule_interval_bytes(&s), 32 * MIB);
    s = large;
    s.fixed_entries = 100;
    assert_int_equal(mib_until_due(s, 10), 10);
    s = large;
    s.map_bytes = 16 * GIB;
    assert_int_equal(mib_until_due(s, 10), 1024);
    assert_int_equal(snapshot_schedule_interval_bytes(&s), GIB);
    s = large;
    s.free_bytes = 9 * GIB; /* the limit stays, or the log would be over it at once */
    assert_int_equal(mib_until_due(s, 10), 256);
    assert_int_equal(snapshot_schedule_interval_bytes(&s), 4 * GIB);
}

static uint64_t retention_limit(const struct node *n)
{
    struct raftlog_status s;
    raftlog_status(n->log, &s);
    return s.memory_limit;
}

static void the_log_may_grow_with_the_state(void **state)
{
    (void)state;
    struct node *n = &nodes[0];
    node_config(n, 0, 1);
    n->config.disk_map_bytes = 16 * GIB;
    n->state_bytes = 2 * GIB;
    must_open(n);
    assert_int_equal(retention_limit(n), 2 * GIB);
    n->state_bytes = 3 * GIB;
    until(retention_limit(n) == 3 * GIB);
    write_some(await_leader(), 1);
    const struct taking t = take(n);
    assert_true(t.status == 0 && t.snapshot.size > 0);
    assert_int_equal(raftlog_metrics(n->log)->snapshot_bytes_written, n->dumps * t.snapshot.size);
}

/* A file system takes up to seconds to free a large file. */
static void old_files_go_without_the_loop(void **state)
{
    (void)state;
    cluster_open_short_log(1, 0);
    struct node *n = await_leader();
    removed = removed_on_loop = 0;
    for (unsigned i = 0; i < 4; i++) {
        write_some(n, 1);
        assert_int_equal(take(n).status, 0);
    }
    until(__atomic_load_n(&removed, __ATOMIC_RELAXED) == 2);
    assert_int_equal(removed_on_loop, 0);
}

/* Who gave up waiting and asks again wants no second dump of the same. */
static void a_snapshot_under_way_serves_whom_it_is_new_enough_for(void **state)
{
    (void)state;
    cluster_open_short_log(1, 0);
    struct node *n = await_leader();
    write_some(n, 20);
    const uint64_t index = n->state.index;
    struct taking first = {.req.data = &first}, again = {.req = {.data = &again, .at_least = index}},
                  fresh = {.req.data = &fresh}, beside = {.req.data = &beside},
                  last = {.req = {.data = &last, .at_least = index}};
    n->dump_held = true;
    assert_int_equal(raftlog_take_snapshot(n->log, &first.req, on_taken), 0);
    write_some(n, 1);
    assert_int_equal(raftlog_take_snapshot(n->log, &again.req, on_taken), 0);
    assert_int_equal(raftlog_take_snapshot(n->log, &fresh.req, on_taken), 0);
    assert_int_equal(raftlog_take_snapshot(n->log, &beside.req, on_taken), 0);
    n->dump_held = false;
    until(first.done && again.done);
    assert_true(first.req.began && !again.req.began);
    assert_true(first.status == 0 && again.status == 0);
    assert_true(first.snapshot.index == index && again.snapshot.index == index);
    until(fresh.done && beside.done);
    assert_true(fresh.status == 0 && beside.status == 0);
    assert_true(fresh.req.began && !beside.req.began && fresh.snapshot.index > index);
    assert_int_equal(raftlog_take_snapshot(n->log, &last.req, on_taken), 0);
    until(last.done);
    assert_true(last.status == 0 && !last.req.began);
    assert_int_equal(n->dumps, 2);
}

static void a_failed_dump_keeps_the_log(void **state)
{
    (void)state;
    cluster_open_short_log(1, 0);
    struct node *n = await_leader();
    write_some(n, 20);
    n->dump_error = ASSENT_NO_SPACE;
    struct taking t = take(n);
    assert_int_equal(t.status, ASSENT_NO_SPACE);
    struct raftlog_status s;
    raftlog_status(n->log, &s);
    assert_int_equal(s.snapshot_index, 0);
    assert_int_equal(s.first_index, 1);
    n->dump_error = 0;
    t = take(n);
    assert_int_equal(t.status, 0);
}

static void a_failed_snapshot_is_tried_again_without_new_entries(void **state)
{
    (void)state;
    node_config(&nodes[0], 0, 1);
    nodes[0].config.snapshot_log_entries = 10;
    nodes[0].dump_error = ASSENT_NO_SPACE;
    must_open(&nodes[0]);
    struct node *n = await_leader();
    write_some(n, 10);
    until(has_event(n, "snapshot_failed"));
    n->dump_error = 0;
    until(has_event(n, "snapshot_taken"));
}

static void a_damaged_snapshot_is_refused_at_start(void **state)
{
    (void)state;
    cluster_open_short_log(1, 0);
    struct node *n = await_leader();
    write_some(n, 20);
    struct taking t = take(n);
    node_close(n);
    FILE *f = fopen(t.snapshot.path, "r+");
    assert_non_null(f);
    fputc('x', f);
    fclose(f);
    assert_int_equal(node_open(n), ASSENT_CORRUPT);
    print_message("%s\n", n->err);
    assert_non_null(strstr(n->err, "damaged"));
    unlink(t.snapshot.path);
    assert_int_equal(node_open(n), ASSENT_CORRUPT);
    assert_non_null(strstr(n->err, "missing"));
}

static void an_empty_node_installs_a_snapshot_in_chunks(void **state)
{
    (void)state;
    cluster_open_short_log(3, 2 << 20);
    struct node *l = await_leader();
    write_some(l, 20);
    until(all_applied(20));
    for (uint32_t i = 0; i < 3; i++)
        assert_int_equal(take(&nodes[i]).status, 0);
    join_open(3);
    change(RAFTLOG_ADD, 4, servers[3].address);
    write_some(await_leader(), 5);
    until(nodes[3].restores == 1 && all_applied(25));
    assert_int_equal(raftlog_metrics(nodes[3].log)->snapshots_installed, 1);
    struct raftlog_status s;
    raftlog_status(nodes[3].log, &s);
    assert_false(s.installing);
    assert_true(s.snapshot_index > 0);
    struct raftlog_status leading;
    raftlog_status(leader()->log, &leading);
    assert_true(s.cluster_id == leading.cluster_id && s.incarnation == leading.incarnation);
    assert_true(raftlog_metrics(leader()->log)->snapshot_chunks_sent >= 32);
    /* what it installed is its own now */
    node_close(&nodes[3]);
    must_open(&nodes[3]);
    assert_int_equal(nodes[3].restores, 2);
    until(all_applied(25));
}

/* Returns the leader, which is due for a snapshot every 10 entries.  Node 4 is restoring its image. */
static struct node *begin_slow_restore(void)
{
    cluster_open_short_log(3, 0);
    struct node *l = await_leader();
    write_some(l, 20);
    assert_int_equal(take(l).status, 0);
    l->log->config.snapshot_log_entries = 10;
    join_open(3);
    change(RAFTLOG_ADD, 4, servers[3].address);
    until(all_applied(20));
    node_close(&nodes[3]);
    write_some(l, 5);
    assert_int_equal(take(l).status, 0);
    must_open(&nodes[3]);
    nodes[3].restores = 0;
    nodes[3].restore_held = true;
    until(nodes[3].restores == 1);
    return l;
}

/* A follower that restores for longer than an interval would else need one image after the other. */
static void a_leader_keeps_its_log_for_a_restoring_follower(void **state)
{
    (void)state;
    struct node *l = begin_slow_restore();
    const uint32_t dumps = l->dumps;
    write_some(l, 50);
    const uint32_t dumps_meanwhile = l->dumps - dumps;
    nodes[3].restore_held = false;
    assert_int_equal(dumps_meanwhile, 0);
    until(all_applied(75) && l->dumps > dumps);
    assert_int_equal(nodes[3].restores, 1);
}

static void a_restoring_follower_cannot_fill_the_leaders_log(void **state)
{
    (void)state;
    static char text[1 << 20];
    struct node *l = begin_slow_restore();
    const uint32_t dumps = l->dumps;
    l->log->config.snapshot_log_bytes = 8 * MIB; /* the least limit applies, which is 64 MiB */
    memset(text, 'x', sizeof text - 1);
    bool accepted = true;
    for (unsigned i = 0; accepted && i < 80 && l->dumps == dumps; i++) {
        struct proposal p;
        accepted = propose(l, &p, text) == 0;
        until(!accepted || p.done);
    }
    nodes[3].restore_held = false;
    assert_true(accepted && l->dumps > dumps);
}

/* No command arrives meanwhile, so the leader has nothing new to take a snapshot of. */
static void check_that_snapshot_is_replaced(void (*damage)(const char *path), bool same_dump)
{
    cluster_open_short_log(1, 256 << 10);
    struct node *l = await_leader();
    write_some(l, 20);
    struct taking t = take(l);
    join_open(1);
    change(RAFTLOG_ADD, 2, servers[1].address);
    until(nodes[1].restores == 1 && all_applied(20));
    node_close(&nodes[1]);
    write_some(l, 20);
    t = take(l);
    assert_int_equal(t.status, 0);
    damage(t.snapshot.path);
    nodes[1].image_size = l->image_size += same_dump ? 0 : 256 << 10;
    assert_int_equal(node_open_kept(&nodes[1]), 0);
    until(all_applied(40));
    assert_true(has_event(l, "snapshot_damaged"));
    assert_int_equal(has_event(l, "snapshot_repaired"), same_dump);
    assert_int_equal(take(l).snapshot.index == t.snapshot.index, same_dump);
}

static void change_byte(const char *path)
{
    int fd = open(path, O_WRONLY);
    assert_int_equal(pwrite(fd, "x", 1, 0), 1);
    close(fd);
}

static void cut_file(const char *path)
{
    assert_int_equal(truncate(path, 100000), 0);
}

static void remove_file(const char *path)
{
    assert_int_equal(unlinkat(AT_FDCWD, path, 0), 0);
}

static void a_changed_snapshot_is_replaced(void **state)
{
    (void)state;
    check_that_snapshot_is_replaced(change_byte, true);
}

/* No entry can be committed until the follower has installed the damaged snapshot. */
static void a_snapshot_is_repaired_without_a_majority(void **state)
{
    (void)state;
    cluster_open_short_log(3, 256 << 10);
    write_some(await_leader(), 5);
    until(all_applied(5) && follower() != NULL);
    struct node *behind = follower();
    node_close(behind);
    write_some(await_leader(), 40);
    struct node *l = await_leader();
    for (uint32_t i = 0; i < 3; i++)
        if (&nodes[i] != l && &nodes[i] != behind)
            node_close(&nodes[i]);
    struct taking t = take(l);
    assert_int_equal(t.status, 0);
    change_byte(t.snapshot.path);
    must_open(behind);
    until(raftlog_metrics(behind->log)->snapshots_installed > 0); /* a thread writes the state until then */
    assert_int_equal(behind->state.count, l->state.count);
    assert_true(has_event(l, "snapshot_repaired"));
    write_some(await_leader(), 1);
}

static void a_truncated_snapshot_is_replaced(void **state)
{
    (void)state;
    check_that_snapshot_is_replaced(cut_file, false);
}

static void a_missing_snapshot_is_replaced(void **state)
{
    (void)state;
    check_that_snapshot_is_replaced(remove_file, true);
}

static void a_pull_goes_on_after_the_puller_restarts(void **state)
{
    (void)state;
    cluster_open_short_log(1, 8 << 20);
    struct node *l = await_leader();
    write_some(l, 20);
    assert_int_equal(take(l).status, 0);
    join_open(1);
    change(RAFTLOG_ADD, 2, servers[1].address);
    struct raftlog_status s = {0};
    until((raftlog_status(nodes[1].log, &s), s.install_bytes >= 1 << 20));
    assert_true(s.installing && s.install_size > 8 << 20);
    node_close(&nodes[1]);
    assert_int_equal(nodes[1].restores, 0);
    nodes[1].events[0] = '\0';
    must_open(&nodes[1]);
    until(nodes[1].restores == 1 && all_applied(20));
    const char *pull = strstr(nodes[1].events, "snapshot_pull ");
    assert_non_null(pull);
    assert_null(strstr(pull, "have=0"));
}

/* How many requests a puller sends when its last one is an hour old. */
static uint64_t count_repeated_pulls(struct raftlog *log)
{
    const uint64_t before = log->transport->shared.messages_sent, now_ms = log_now_ms();
    log->snapshots.pull_asked_ms = now_ms - 3600000;
    snapshots_retry_pull(log, now_ms);
    return log->transport->shared.messages_sent - before;
}

static void a_chunk_that_is_arriving_is_not_requested_again(void **state)
{
    (void)state;
    node_config(&nodes[0], 0, 1);
    nodes[0].config.snapshot_trailing = 2;
    nodes[0].config.snapshot_chunk_bytes = MESSAGE_CHUNK_BYTES_MAX;
    nodes[0].image_size = 2 * (size_t)MESSAGE_CHUNK_BYTES_MAX;
    must_open(&nodes[0]);
    struct node *l = await_leader();
    write_some(l, 20);
    assert_int_equal(take(l).status, 0);
    join_open(1);
    change(RAFTLOG_ADD, 2, servers[1].address);
    struct raftlog *log = nodes[1].log;
    until(transport_connected(l->log->transport, 2));
    int buffer_bytes = 256 * 1024; /* a chunk takes many writes */
    assert_int_equal(
        uv_send_buffer_size((uv_handle_t *)&peer_find(l->log->transport, 2)->out->tcp, &buffer_bytes), 0);
    until(log->snapshots.pull_asked && transport_is_receiving(log->transport, 1));
    assert_int_equal(count_repeated_pulls(log), 0);
    until(log->snapshots.pull_asked && !transport_is_receiving(log->transport, 1));
    assert_int_equal(count_repeated_pulls(log), 1);
    until(nodes[1].restores == 1 && all_applied(20));
}

static void writes_go_on_while_a_snapshot_is_taken_and_installed(void **state)
{
    (void)state;
    cluster_open_short_log(3, 4 << 20);
    for (uint32_t i = 0; i < 3; i++)
        nodes[i].config.snapshot_log_entries = 50;
    struct node *l = await_leader();
    write_some(l, 10);
    struct node *f = follower();
    assert_non_null(f);
    node_close(f);
    struct taking t = {.req.data = &t};
    write_some(l, 30);
    assert_int_equal(raftlog_take_snapshot(l->log, &t.req, on_taken), 0);
    write_some(l, 30);
    until(t.done);
    assert_int_equal(t.status, 0);
    write_some(l, 10);
    must_open(f);
    write_some(l, 20);
    until(all_applied(100));
    assert_int_equal(f->restores, 1);
}

static void only_members_are_served_a_snapshot(void **state)
{
    (void)state;
    cluster_open_short_log(2, 0);
    struct node *n = await_leader();
    write_some(n, 3);
    const struct taking t = take(n);
    assert_int_equal(t.status, 0);
    struct transport_callbacks peers;
    log_transport_callbacks(n->log, &peers);
    struct message pull = {.type = MESSAGE_PULL,
                           .from = 9,
                           .chunk = {.index = t.snapshot.index, .term = t.snapshot.term, .size = 16}};
    const uint32_t serving = n->log->snapshots.serves_n;
    peers.message(peers.data, &pull, "127.0.0.1:1");
    assert_int_equal(n->log->snapshots.serves_n, serving);
    pull.from = 3 - n->id;
    peers.message(peers.data, &pull, "127.0.0.1:1");
    assert_int_equal(n->log->snapshots.serves_n, serving + 1);
}

static void a_checkpoint_waits_for_no_more_log_than_a_small_state_unless_a_follower_needs_it(void **state)
{
    (void)state;
    const struct snapshot_schedule large = {.map_bytes = UINT64_C(1) << 40,
                                            .free_bytes = UINT64_C(1) << 40,
                                            .state_bytes = UINT64_C(8) << 30,
                                            .log_bytes = SNAPSHOT_LOG_BYTES_MIN,
                                            .members = 1};
    struct snapshot_schedule s = large;
    snapshot_schedule_assume_checkpoint(&s);
    assert_true(snapshot_schedule_is_due(&s));
    s.log_bytes--;
    assert_false(snapshot_schedule_is_due(&s));
    s = large;
    assert_false(snapshot_schedule_is_due(&s));
    s.log_bytes *= 8;
    assert_true(snapshot_schedule_is_due(&s));
}

static void nothing_is_applied_while_the_application_is_behind(void **state)
{
    (void)state;
    cluster_open(3);
    struct node *l = await_leader();
    write_some(l, 1);
    until(all_applied(1));
    struct node *f = follower();
    f->behind = true;
    write_some(l, 5);
    until(f->pauses > 20);
    assert_int_equal(f->state.count, 1);
    assert_true(has_event(f, "apply_paused"));
    until(raftlog_metrics(f->log)->apply_paused_ms > 0);
    assert_int_equal(raftlog_metrics(l->log)->apply_paused_ms, 0);
    assert_false(uv_is_active((uv_handle_t *)&f->log->idle)); /* the loop does not spin meanwhile */
    f->behind = false;
    until(all_applied(6));
}

int main(int argc, char **argv)
{
#define CLAIM(f) cmocka_unit_test_setup_teardown(f, nodes_set_up, nodes_tear_down)
    const struct CMUnitTest tests[] = {
        CLAIM(a_snapshot_shortens_the_log_and_survives_a_restart),
        CLAIM(snapshots_are_taken_by_themselves_and_old_ones_removed),
        cmocka_unit_test(no_automatic_snapshot_comes_before_its_size_in_log),
        cmocka_unit_test(the_interval_follows_state_settings_and_space),
        CLAIM(the_log_may_grow_with_the_state),
        CLAIM(old_files_go_without_the_loop),
        CLAIM(a_snapshot_under_way_serves_whom_it_is_new_enough_for),
        CLAIM(a_failed_dump_keeps_the_log),
        CLAIM(a_failed_snapshot_is_tried_again_without_new_entries),
        CLAIM(a_damaged_snapshot_is_refused_at_start),
        CLAIM(an_empty_node_installs_a_snapshot_in_chunks),
        CLAIM(a_leader_keeps_its_log_for_a_restoring_follower),
        CLAIM(a_restoring_follower_cannot_fill_the_leaders_log),
        CLAIM(a_checkpoint_waits_for_no_more_log_than_a_small_state_unless_a_follower_needs_it),
        CLAIM(nothing_is_applied_while_the_application_is_behind),
        CLAIM(only_members_are_served_a_snapshot),
        CLAIM(a_changed_snapshot_is_replaced),
        CLAIM(a_truncated_snapshot_is_replaced),
        CLAIM(a_snapshot_is_repaired_without_a_majority),
        CLAIM(a_missing_snapshot_is_replaced),
        CLAIM(a_pull_goes_on_after_the_puller_restarts),
        CLAIM(a_chunk_that_is_arriving_is_not_requested_again),
        CLAIM(writes_go_on_while_a_snapshot_is_taken_and_installed),
    };
    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
