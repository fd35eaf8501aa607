/* The log with several nodes: agreement, bounds, reads, posts, identity. */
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
#include "virtual_clock.h"

/* ---- claims: agreement ---- */

static void one_node_is_a_cluster(void **state)
{
    (void)state;
    cluster_open(1);
    struct node *n = await_leader();
    write_some(n, 10);
    assert_int_equal(n->state.count, 10);
    struct reading r = read_from(n);
    assert_int_equal(r.count, 10);
    assert_true(r.req.local);
}

static void three_nodes_agree(void **state)
{
    (void)state;
    cluster_open(3);
    struct node *l = await_leader();
    write_some(l, 20);
    until(all_applied(20));
    struct raftlog_status s;
    raftlog_status(l->log, &s);
    assert_int_equal(s.role, RAFTLOG_LEADER);
    assert_true(s.ready);
    assert_int_equal(s.servers_n, 3);
    assert_int_equal(s.commit_index, s.applied_index);
    struct raftlog_peer p;
    for (uint32_t i = 0; i < 3; i++) {
        assert_true(raftlog_member_at(l->log, i, &p));
        assert_true(p.voter);
        assert_int_equal(p.id, i + 1);
    }
    assert_false(raftlog_member_at(l->log, 3, &p));
    assert_true(raftlog_peer(l->log, 2, &p));
    assert_false(raftlog_peer(l->log, 9, &p));
}

static void a_follower_with_waiters_does_not_wait_for_a_heartbeat(void **state)
{
    enum { WRITES = 20 };
    (void)state;
    cluster_open(3);
    struct node *l = await_leader(), *f = follower();
    write_some(l, 1);
    until(all_applied(1));
    f->has_waiters = true;
    const uint64_t started_ms = uv_hrtime() / 1000000;
    for (int i = 0; i < WRITES; i++) {
        write_some(l, 1);
        until(f->state.count == l->state.count);
    }
    assert_in_range(uv_hrtime() / 1000000 - started_ms, 0,
                    WRITES * l->config.heartbeat_ms / 2); /* virtual time */
}

/* All times are virtual. */
static void a_follower_applies_in_batches_unless_somebody_waits(void **state)
{
    enum { WRITES = 20, DEFER_MS = 20 };
    (void)state;
    cluster_open(3);
    struct node *l = await_leader(), *f = follower();
    write_some(l, 1);
    until(all_applied(1));
    const uint32_t applies = f->applies;
    for (int i = 0; i < WRITES; i++)
        write_some(l, 1);
    until(all_applied(1 + WRITES));
    assert_in_range(f->applies - applies, 1, WRITES / 2);

    const uint64_t started_ms = uv_hrtime() / 1000000;
    for (int i = 0; i < WRITES; i++) {
        write_some(l, 1);
        assert_int_equal(read_from(f).count, l->state.count);
    }
    f->has_waiters = true;
    for (int i = 0; i < WRITES; i++) {
        write_some(l, 1);
        until(f->state.count == l->state.count);
    }
    assert_in_range(uv_hrtime() / 1000000 - started_ms, 0, WRITES * DEFER_MS / 2);
}

static void proposals_of_one_turn_share_entries(void **state)
{
    (void)state;
    static struct proposal p[5000];
    cluster_open(3);
    struct node *l = await_leader();
    for (unsigned i = 0; i < 5000; i++)
        assert_int_equal(propose(l, &p[i], "the same"), 0);
    until(p[4999].done);
    uint64_t last = 0;
    for (unsigned i = 0; i < 5000; i++) {
        assert_true(p[i].done);
        assert_int_equal(p[i].status, 0);
        assert_int_equal(p[i].result, i + 1);
        assert_true(assent_position(p[i].req.index, p[i].req.slot) > last);
        last = assent_position(p[i].req.index, p[i].req.slot);
        assert_int_equal(p[i].req.term, l->term);
    }
    assert_int_equal(p[4999].req.index - p[0].req.index, 1); /* 4096 fit one entry */
    until(all_applied(5000));
}

/* One command in each of a few turns.  True: all are in one entry. */
static bool neighbours_share_an_entry(struct node *l)
{
    struct proposal p[4];
    for (unsigned i = 0; i < 4; i++) {
        assert_int_equal(propose(l, &p[i], "each"), 0);
        uv_run(&loop, UV_RUN_NOWAIT);
    }
    until(p[0].done && p[1].done && p[2].done && p[3].done);
    return p[0].req.index == p[3].req.index;
}

/* It waits for no long time, so a busy machine may need several rounds. */
static void proposals_of_a_crowd_share_entries(void **state)
{
    (void)state;
    cluster_open(1);
    struct node *l = await_leader();
    bool shared = false;
    for (int rounds = 0; !shared && rounds < 1000; rounds++) {
        struct proposal a, b;
        assert_int_equal(propose(l, &a, "together"), 0);
        assert_int_equal(propose(l, &b, "together"), 0);
        until(a.done && b.done);
        shared = neighbours_share_an_entry(l);
    }
    assert_true(shared);
}

/* As if the entry before had just been submitted.  Returns whether the `n` commands have waited for more. */
static bool propose_after_entry(struct node *l, unsigned n)
{
    struct proposals *staged = &l->log->proposals;
    struct proposal p[2];
    for (unsigned i = 0; i < n; i++)
        assert_int_equal(propose(l, &p[i], "soon"), 0);
    staged->batching.linger.until_us = log_now_us() + 2000;
    proposals_flush(l->log);
    const bool has_lingered = staged->n > 0;
    until(p[0].done && p[n - 1].done);
    return has_lingered;
}

/* Ends a wait that has collected `n` commands, the last of them `silence_us` ago. */
static void end_wait(struct node *l, unsigned n, uint64_t silence_us)
{
    struct lingering *linger = &l->log->proposals.batching.linger;
    struct proposal p[8];
    for (unsigned i = 0; i < n; i++)
        assert_int_equal(propose(l, &p[i], "stream"), 0);
    linger->commands = n;
    linger->until_us = 0;
    linger->arrived_us = log_now_us() - silence_us;
    proposals_flush(l->log);
    until(p[0].done && p[n - 1].done);
}

static void entries_linger_unless_their_clients_are_alone_or_all_waiting(void **state)
{
    (void)state;
    cluster_open(1);
    struct node *l = await_leader();
    for (int i = 0; i < 10; i++)
        assert_false(propose_after_entry(l, 1));
    struct lingering *linger = &l->log->proposals.batching.linger;
    for (int i = 0; i < 20; i++)
        end_wait(l, 8, 600); /* a stream that arrives in bursts */
    assert_int_equal(linger->paused_until_us, 0);
    for (int i = 0; i < 20; i++)
        end_wait(l, 8, 2000); /* eight clients that all wait */
    assert_int_not_equal(linger->paused_until_us, 0);
    *linger = (struct lingering){0};
    int waits = 0;
    for (int rounds = 0; linger->paused_until_us == 0; rounds++) {
        assert_true(rounds < 1000);
        waits += propose_after_entry(l, 2);
    }
    assert_true(waits >= 3);
    linger->paused_until_us = UINT64_MAX; /* however slow this machine is */
    assert_false(propose_after_entry(l, 2));
}

static void a_follower_refuses_proposals(void **state)
{
    (void)state;
    cluster_open(3);
    await_leader();
    until(follower() != NULL);
    struct proposal p;
    assert_int_equal(propose(follower(), &p, "x"), ASSENT_NOT_LEADER);
    assert_int_equal(propose(leader(), &p, ""), ASSENT_TOO_LARGE);
}

static void large_commands_pass(void **state)
{
    (void)state;
    struct proposal p[3];
    cluster_open(3);
    struct node *l = await_leader();
    uint8_t *big = malloc(ASSENT_COMMAND_BYTES_MAX);
    memset(big, 'x', ASSENT_COMMAND_BYTES_MAX);
    const struct assent_bytes command = {big, ASSENT_COMMAND_BYTES_MAX};
    for (unsigned i = 0; i < 3; i++) {
        p[i] = (struct proposal){.req.data = &p[i]};
        assert_int_equal(raftlog_propose(l->log, &p[i].req, command, on_proposed), 0);
    }
    until(p[0].done && p[1].done && p[2].done);
    free(big);
    for (unsigned i = 0; i < 3; i++)
        assert_int_equal(p[i].status, 0);
    until(all_applied(3));
}

static void the_queue_is_bounded(void **state)
{
    (void)state;
    node_config(&nodes[0], 0, 1);
    nodes[0].config.queue_bytes_max = 100;
    must_open(&nodes[0]);
    struct node *l = await_leader();
    struct proposal a, b;
    char text[61];
    memset(text, 'x', 60);
    text[60] = '\0';
    assert_int_equal(propose(l, &a, text), 0);
    assert_int_equal(propose(l, &b, text), ASSENT_BUSY);
    until(a.done);
    assert_int_equal(propose(l, &b, text), 0);
    until(b.done);
}

static void a_full_disk_refuses_early(void **state)
{
    (void)state;
    node_config(&nodes[0], 0, 1);
    nodes[0].config.min_free_bytes = UINT64_MAX;
    must_open(&nodes[0]);
    struct node *l = await_leader();
    until(has_event(l, "disk_full"));
    struct proposal p;
    assert_int_equal(propose(l, &p, "x"), ASSENT_NO_SPACE);
}

static void a_command_that_fits_alone_is_only_delayed(void **state)
{
    (void)state;
    node_config(&nodes[0], 0, 1);
    must_open(&nodes[0]);
    struct node *l = await_leader();
    /* Until the loop turns: the leader's margin of 1 MiB, and four times six bytes. */
    l->log->free_bytes = l->log->space.needed_bytes + (1 << 20) + 24;
    l->log->space.unsettled_bytes = l->log->space.accepted_bytes = 0;
    struct proposal first, second;
    assert_int_equal(propose(l, &first, "four"), 0);
    assert_int_equal(propose(l, &second, "four"), ASSENT_BUSY);
    assert_int_equal(propose(l, &second, "seven.."), ASSENT_NO_SPACE);
    until(first.done);
}

/* Two of three disks are full, so one hand-over may meet a node that declines. */
static void a_leader_without_room_hands_over_its_office(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < 3; i++) {
        node_config(&nodes[i], i, 3);
        nodes[i].config.min_free_bytes = i < 2 ? UINT64_MAX : 1;
        must_open(&nodes[i]);
    }
    until(nodes[2].role == RAFTLOG_LEADER && nodes[2].ready);
    write_some(&nodes[2], 5);
    until(all_applied(5));
}

/* Snapshots fail and the log would grow for ever. */
static void entries_in_memory_are_bounded_while_snapshots_fail(void **state)
{
    enum { SIZE = 1 << 20 };
    static char text[SIZE];
    struct raftlog_status s;
    struct proposal p;
    int rv = 0;
    (void)state;
    memset(text, 'x', sizeof text - 1);
    node_config(&nodes[0], 0, 1);
    nodes[0].config.snapshot_log_bytes = 1 << 20;
    nodes[0].dump_error = ASSENT_NO_SPACE;
    must_open(&nodes[0]);
    struct node *l = await_leader();
    for (int i = 0; i < 200 && rv == 0; i++) {
        rv = propose(l, &p, text);
        until(rv != 0 || p.done);
        virtual_clock_await_threads(); /* the dump that fails */
        virtual_clock_advance_us(10000);
        uv_run(&loop, UV_RUN_NOWAIT);
    }
    assert_int_equal(rv, ASSENT_NO_SPACE);
    raftlog_status(l->log, &s);
    assert_true(s.snapshot_failures > 0);
    assert_true(s.memory_bytes < s.memory_limit + (16 << 20));
    assert_true(has_event(l, "log_memory_full"));
    l->dump_error = 0;
    assert_int_equal(take(l).status, 0);
    until(has_event(l, "log_memory_free"));
    assert_int_equal(propose(l, &p, "y"), 0);
    until(p.done);
}

/* ---- claims: reads and posts ---- */

static void reads_see_what_was_acknowledged_before(void **state)
{
    (void)state;
    cluster_open(3);
    struct node *l = await_leader();
    for (uint64_t i = 1; i <= 5; i++) {
        write_some(l, 1);
        struct reading r = read_from(l);
        assert_int_equal(r.count, i);
        assert_true(r.req.local);
        until(follower() != NULL);
        r = read_from(follower());
        assert_true(r.count >= i);
        assert_false(r.req.local);
    }
    assert_true(raftlog_metrics(l->log)->read_rounds > 0);
}

static void a_read_without_a_leader_is_refused(void **state)
{
    (void)state;
    node_config(&nodes[0], 0, 3);
    must_open(&nodes[0]);
    struct reading r = {.node = &nodes[0], .req.data = &r};
    assert_int_equal(raftlog_read(nodes[0].log, &r.req, on_read), ASSENT_NO_LEADER);
}

/* ---- claims: a busy loop, a sole voter ---- */

static void on_busy(uv_idle_t *idle)
{
    ++*(uint64_t *)idle->data;
}

static void a_busy_loop_does_not_starve_the_timer(void **state)
{
    (void)state;
    cluster_open(3);
    struct node *l = await_leader();
    uint64_t turns = 0;
    uv_idle_t idle = {.data = &turns};
    uv_idle_init(&loop, &idle);
    uv_idle_start(&idle, on_busy);
    /* heartbeats, probes and the repeat of a lost probe all hang on the timer */
    for (int i = 0; i < 20; i++) {
        const uint64_t start = uv_hrtime();
        struct reading r = {.node = l, .req.data = &r};
        assert_int_equal(raftlog_read(l->log, &r.req, on_read), 0);
        until(r.done);
        assert_int_equal(r.status, 0);
        assert_true(uv_hrtime() - start < 1000000000u);
    }
    /* and leadership outlives several election timeouts of nothing but turns */
    const uint64_t term = l->term, start = uv_hrtime();
    until(uv_hrtime() - start > 4 * 300 * 1000000ull);
    assert_int_equal(l->term, term);
    assert_ptr_equal(leader(), l);
    uv_close((uv_handle_t *)&idle, NULL);
    uv_run(&loop, UV_RUN_NOWAIT);
    assert_true(turns > 100);
}

static void a_sole_voter_reads_in_the_same_turn(void **state)
{
    (void)state;
    cluster_open(1);
    struct node *n = await_leader();
    write_some(n, 1);
    for (int i = 0; i < 20; i++) {
        struct reading r = {.node = n, .req.data = &r};
        assert_int_equal(raftlog_read(n->log, &r.req, on_read), 0);
        assert_false(r.done); /* never inside the call */
        uv_run(&loop, UV_RUN_NOWAIT);
        assert_true(r.done);
        assert_int_equal(r.status, 0);
        assert_true(r.req.local);
    }
    const struct raftlog_metrics *m = raftlog_metrics(n->log);
    assert_true(m->read_round.count >= 20);
    uint64_t counted = 0;
    for (int i = 0; i < RAFTLOG_BUCKETS; i++)
        counted += m->read_round.bucket[i];
    assert_int_equal(m->read_round.count, counted);
}

static void applications_post_to_each_other(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < 2; i++) {
        node_config(&nodes[i], i, 2);
        nodes[i].config.advert = (struct assent_bytes){(const uint8_t *)"http=x", 6};
    }
    must_open(&nodes[0]);
    struct assent_bytes text = {(const uint8_t *)"hello", 5};
    assert_int_equal(raftlog_post(nodes[0].log, 2, text), ASSENT_UNREACHABLE);
    must_open(&nodes[1]);
    struct raftlog_peer p;
    until(raftlog_peer(nodes[0].log, 2, &p) && p.connected && p.advert.size > 0);
    assert_int_equal(p.advert.size, 6);
    assert_memory_equal(p.advert.base, "http=x", 6);
    assert_int_equal(raftlog_post(nodes[0].log, 2, text), 0);
    until(nodes[1].posts == 1);
    assert_string_equal(nodes[1].post, "1: hello");
}

/* ---- claims: identity ---- */

static void an_entry_without_commands_leaves_the_elapsed_time(void **state)
{
    (void)state;
    cluster_open(3);
    write_some(await_leader(), 1);
    change(RAFTLOG_ADD, 4, servers[3].address);
    const uint64_t index = await_leader()->state.index;
    for (uint32_t i = 0; i < 3; i++) {
        until(nodes[i].state.index >= index);
        assert_true(raftlog_time_us(nodes[i].log) > 0);
    }
}

static void a_directory_has_one_owner(void **state)
{
    (void)state;
    cluster_open(1);
    node_config(&nodes[1], 0, 1);
    assert_int_equal(node_open(&nodes[1]), ASSENT_BUSY);
    print_message("%s\n", nodes[1].err);
}

static void a_directory_of_another_node_or_cluster_is_refused(void **state)
{
    (void)state;
    cluster_open(3);
    await_leader();
    node_close(&nodes[0]);
    struct node *n = &nodes[4];
    node_config(n, 0, 3);
    n->config.id = 2;
    assert_int_equal(node_open(n), ASSENT_FOREIGN);
    print_message("%s\n", n->err);
    node_config(n, 0, 3);
    n->config.cluster_name = "other";
    assert_int_equal(node_open(n), ASSENT_FOREIGN);
    print_message("%s\n", n->err);
    node_config(n, 0, 2);
    assert_int_equal(node_open(n), ASSENT_FOREIGN);
    node_config(n, 4, 3); /* not among the servers */
    assert_int_equal(node_open(n), ASSENT_INVALID);
    print_message("%s\n", n->err);
    memset(n, 0, sizeof *n);
    must_open(&nodes[0]); /* opening again is no second bootstrap */
    write_some(await_leader(), 1);
    until(all_applied(1));
}

static void clusters_of_different_names_refuse_each_other(void **state)
{
    (void)state;
    node_config(&nodes[0], 0, 2);
    node_config(&nodes[1], 1, 2);
    nodes[1].config.cluster_name = "other";
    must_open(&nodes[0]);
    must_open(&nodes[1]);
    until(has_event(&nodes[0], "another cluster") && has_event(&nodes[1], "another cluster"));
    assert_null(leader());
}

static void unusable_configurations_are_refused(void **state)
{
    (void)state;
    struct node *n = &nodes[0];
    node_config(n, 0, 1);
    n->config.id = 0;
    assert_int_equal(node_open(n), ASSENT_INVALID);
    node_config(n, 0, 1);
    n->config.election_ms = 100;
    assert_int_equal(node_open(n), ASSENT_INVALID);
    node_config(n, 0, 1);
    n->config.inflight_entries = 0;
    assert_int_equal(node_open(n), ASSENT_INVALID);
    node_config(n, 0, 1);
    n->config.listen = "nowhere";
    assert_int_equal(node_open(n), ASSENT_INVALID);
    node_config(n, 0, 1);
    wipe(n->dir);
    servers[0].address[0] = '\0';
    assert_int_equal(node_open(n), ASSENT_INVALID);
    n->log = NULL;
}

int main(int argc, char **argv)
{
#define CLAIM(f) cmocka_unit_test_setup_teardown(f, nodes_set_up, nodes_tear_down)
    const struct CMUnitTest tests[] = {
        CLAIM(one_node_is_a_cluster),
        CLAIM(three_nodes_agree),
        CLAIM(a_follower_with_waiters_does_not_wait_for_a_heartbeat),
        CLAIM(a_follower_applies_in_batches_unless_somebody_waits),
        CLAIM(proposals_of_one_turn_share_entries),
        CLAIM(proposals_of_a_crowd_share_entries),
        CLAIM(entries_linger_unless_their_clients_are_alone_or_all_waiting),
        CLAIM(a_follower_refuses_proposals),
        CLAIM(large_commands_pass),
        CLAIM(the_queue_is_bounded),
        CLAIM(a_full_disk_refuses_early),
        CLAIM(a_command_that_fits_alone_is_only_delayed),
        CLAIM(a_leader_without_room_hands_over_its_office),
        CLAIM(entries_in_memory_are_bounded_while_snapshots_fail),
        CLAIM(reads_see_what_was_acknowledged_before),
        CLAIM(a_read_without_a_leader_is_refused),
        CLAIM(a_busy_loop_does_not_starve_the_timer),
        CLAIM(a_sole_voter_reads_in_the_same_turn),
        CLAIM(applications_post_to_each_other),
        CLAIM(an_entry_without_commands_leaves_the_elapsed_time),
        CLAIM(a_directory_has_one_owner),
        CLAIM(a_directory_of_another_node_or_cluster_is_refused),
        CLAIM(clusters_of_different_names_refuse_each_other),
        CLAIM(unusable_configurations_are_refused),
    };
    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
