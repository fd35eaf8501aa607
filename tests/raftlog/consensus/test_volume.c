/* Nodes whose volume was emptied or restored, and the first start of a cluster. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "core_cluster.h"

#define LONG_MS 20000

static bool has_leader(struct cluster *c, void *arg)
{
    (void)arg;
    return cluster_leader(c) != 0;
}

static void run(struct cluster *c, uint64_t ms)
{
    cluster_run(c, ms);
    if (cluster_failure(c) != NULL)
        fail_msg("%s", cluster_failure(c));
}

static struct cluster *make_cluster(uint32_t nodes, uint32_t voters, uint32_t snapshot_every)
{
    struct cluster_options o;
    cluster_options_init(&o, nodes, 11);
    o.voters = voters;
    o.volumes = true;
    o.snapshot_every = snapshot_every;
    return cluster_new(&o);
}

/* Commit entries; returns the leader. */
static uint32_t commit(struct cluster *c, uint32_t n)
{
    assert_true(cluster_run_until(c, has_leader, NULL, LONG_MS));
    const uint32_t leader = cluster_leader(c);
    assert_int_equal(cluster_submit(c, leader, n), 0);
    const uint64_t last = cluster_status(c, leader).last_index;
    run(c, 200);
    assert_true(cluster_committed(c) >= last);
    return leader;
}

static struct cluster *start_cluster(uint32_t nodes, uint32_t snapshot_every)
{
    struct cluster *c = make_cluster(nodes, nodes, snapshot_every);
    cluster_start_all(c);
    commit(c, 50);
    run(c, 2000);
    return c;
}

static void restart_empty(struct cluster *c, uint32_t id)
{
    cluster_crash(c, id);
    cluster_empty_disk(c, id);
    cluster_start(c, id);
}

static void assert_volume(struct cluster *c, uint32_t id, enum raftlog_volume state)
{
    assert_int_equal(cluster_status(c, id).volume, state);
}

static void assert_rejoins(struct cluster *c, uint32_t id)
{
    run(c, 5000);
    assert_volume(c, id, RAFTLOG_VOLUME_VALID);
    assert_int_equal(cluster_status(c, id).applied_index, cluster_committed(c));
}

static void assert_no_leader(struct cluster *c)
{
    run(c, 2000);
    assert_false(cluster_run_until(c, has_leader, NULL, LONG_MS));
    run(c, 0);
}

static void change_member(struct cluster *c, enum raftlog_change change, uint32_t id)
{
    int status = -1;
    const uint32_t before = cluster_members_done(c, &status);
    assert_int_equal(cluster_member(c, cluster_leader(c), change, id), 0);
    run(c, 3000);
    assert_int_equal(cluster_members_done(c, &status), before + 1);
    assert_int_equal(status, 0);
}

/* ---- lost volumes ---- */

static void an_emptied_node_elects_no_follower_that_lags(void **state)
{
    (void)state;
    struct cluster *c = start_cluster(3, 0);
    const uint32_t leader = cluster_leader(c), a = leader % 3 + 1, b = a % 3 + 1;
    cluster_stop(c, b);
    commit(c, 5);
    cluster_crash(c, leader);
    restart_empty(c, a);
    cluster_start(c, b);
    assert_no_leader(c);
    assert_volume(c, a, RAFTLOG_VOLUME_LOST);
    assert_int_equal(core_peer_volume(cluster_core(c, b), a), RAFTLOG_VOLUME_LOST);
    cluster_crash(c, a);
    cluster_start(c, a);
    assert_volume(c, a, RAFTLOG_VOLUME_LOST);
    cluster_start(c, leader);
    assert_rejoins(c, a);
    cluster_close(c);
}

static void an_emptied_node_rejoins_under_the_same_leader_and_votes_again(void **state)
{
    (void)state;
    for (uint32_t snapshot_every = 0; snapshot_every <= 20; snapshot_every += 20) {
        struct cluster *c = start_cluster(3, snapshot_every);
        const uint32_t leader = cluster_leader(c), a = leader % 3 + 1;
        const uint64_t term = cluster_status(c, leader).term;
        restart_empty(c, a);
        assert_rejoins(c, a);
        assert_int_equal(cluster_status(c, leader).term, term);
        cluster_crash(c, leader);
        commit(c, 1);
        cluster_close(c);
    }
}

static void a_waiting_node_does_not_count_for_commitment(void **state)
{
    (void)state;
    struct cluster *c = start_cluster(3, 0);
    const uint32_t leader = cluster_leader(c), a = leader % 3 + 1, b = a % 3 + 1;
    const uint64_t committed = cluster_committed(c);
    cluster_crash(c, b);
    restart_empty(c, a);
    assert_int_equal(cluster_submit(c, leader, 1), 0);
    assert_no_leader(c);
    assert_int_equal(cluster_committed(c), committed);
    cluster_close(c);
}

static bool is_admitted(struct cluster *c, void *arg)
{
    return cluster_status(c, *(uint32_t *)arg).volume == RAFTLOG_VOLUME_CATCHING_UP;
}

static void a_node_that_catches_up_votes_only_for_logs_that_reach_its_floor(void **state)
{
    (void)state;
    struct cluster *c = start_cluster(5, 0);
    const uint32_t leader = cluster_leader(c), b = leader % 5 + 1, d = b % 5 + 1, e = d % 5 + 1;
    uint32_t a = e % 5 + 1;
    cluster_stop(c, b);
    commit(c, 5);
    restart_empty(c, a);
    assert_true(cluster_run_until(c, is_admitted, &a, LONG_MS));
    cluster_crash(c, leader);
    cluster_isolate(c, a, true);
    cluster_crash(c, d);
    cluster_crash(c, e);
    run(c, 100);
    assert_volume(c, a, RAFTLOG_VOLUME_CATCHING_UP);
    cluster_heal(c);
    cluster_start(c, b);
    run(c, 100);
    /* b lags: a request of its for a vote gets no answer. */
    const struct raftlog_status s = cluster_status(c, b);
    struct message m = {.type = MESSAGE_RAFT, .from = b};
    m.raft.raft = (struct raft_message){.type = RAFT_REQUEST_VOTE,
                                        .request_vote = {.version = 2,
                                                         .term = s.term + 1,
                                                         .candidate_id = b,
                                                         .last_log_index = s.last_index,
                                                         .last_log_term = s.term,
                                                         .disrupt_leader = true}};
    cluster_deliver(c, a, &m);
    assert_true(cluster_status(c, a).term <= s.term);
    /* d holds the floor, and needs the vote of a. */
    cluster_start(c, d);
    assert_int_equal(commit(c, 1), d);
    assert_rejoins(c, a);
    cluster_close(c);
}

static void two_of_five_rejoin_at_once(void **state)
{
    (void)state;
    struct cluster *c = start_cluster(5, 20);
    const uint32_t leader = cluster_leader(c), a = leader % 5 + 1;
    restart_empty(c, leader);
    restart_empty(c, a);
    assert_rejoins(c, leader);
    assert_rejoins(c, a);
    cluster_close(c);
}

/* Even the node that lags has saved how far the other had come. */
static void a_restored_node_is_noticed_after_all_have_restarted(void **state)
{
    (void)state;
    struct cluster *c = start_cluster(3, 0);
    const uint32_t leader = cluster_leader(c), a = leader % 3 + 1, b = a % 3 + 1;
    run(c, 61000);
    cluster_crash(c, b);
    commit(c, 5);
    cluster_crash(c, leader);
    cluster_crash(c, a);
    cluster_rewind_disk(c, a, 20);
    cluster_start(c, a);
    cluster_start(c, b);
    assert_no_leader(c);
    assert_volume(c, a, RAFTLOG_VOLUME_LOST);
    cluster_start(c, leader);
    assert_rejoins(c, a);
    cluster_close(c);
}

static void the_leader_notices_a_single_lost_entry(void **state)
{
    (void)state;
    struct cluster *c = start_cluster(3, 0);
    const uint32_t a = commit(c, 1) % 3 + 1;
    cluster_crash(c, a);
    cluster_rewind_disk(c, a, cluster_committed(c) - 1);
    cluster_start(c, a);
    assert_rejoins(c, a);
    cluster_close(c);
}

/* Its log says for a while that it is the sole voter. */
static void the_first_node_of_a_grown_cluster_does_not_lead_while_it_catches_up(void **state)
{
    (void)state;
    struct cluster *c = make_cluster(3, 1, 0);
    uint32_t first = 1;
    cluster_start_all(c);
    commit(c, 50);
    for (uint32_t id = 2; id <= 3; id++) {
        change_member(c, RAFTLOG_ADD, id);
        change_member(c, RAFTLOG_PROMOTE, id);
    }
    cluster_crash(c, 1);
    commit(c, 1);
    cluster_start(c, 1);
    run(c, 2000);
    cluster_crash(c, 1);
    cluster_rewind_disk(c, 1, cluster_committed(c) - 1);
    cluster_start(c, 1);
    assert_true(cluster_run_until(c, is_admitted, &first, LONG_MS));
    cluster_isolate(c, 1, true);
    run(c, 100);
    cluster_crash(c, 1);
    cluster_rewind_disk(c, 1, 20);
    cluster_start(c, 1);
    run(c, 5000);
    assert_int_equal(cluster_status(c, 1).role, RAFTLOG_FOLLOWER);
    cluster_heal(c);
    assert_rejoins(c, 1);
    cluster_close(c);
}

/* ---- discarded records of the journal ---- */

static void a_node_that_discarded_a_committed_entry_waits_for_its_holder(void **state)
{
    (void)state;
    struct cluster *c = start_cluster(3, 0);
    const uint32_t leader = cluster_leader(c), a = leader % 3 + 1, b = a % 3 + 1;
    cluster_stop(c, b);
    commit(c, 1);
    cluster_crash(c, leader);
    cluster_crash(c, a);
    cluster_discard_record(c, a, cluster_committed(c) - 1);
    cluster_start(c, a);
    cluster_start(c, b);
    assert_no_leader(c);
    cluster_start(c, leader);
    commit(c, 1);
    assert_rejoins(c, a);
    cluster_close(c);
}

static void it_elects_a_holder_without_the_third_node(void **state)
{
    (void)state;
    struct cluster *c = start_cluster(3, 0);
    const uint32_t leader = commit(c, 1), a = leader % 3 + 1, b = a % 3 + 1;
    for (uint32_t id = 1; id <= 3; id++)
        cluster_crash(c, id);
    cluster_discard_record(c, a, cluster_committed(c) - 1);
    cluster_start(c, a);
    cluster_start(c, b);
    assert_int_equal(commit(c, 1), b);
    cluster_crash(c, b); /* it has the entry again, and may win */
    cluster_start(c, leader);
    assert_int_equal(commit(c, 1), a);
    cluster_close(c);
}

static void it_waits_for_no_holder_whose_volume_was_emptied(void **state)
{
    (void)state;
    struct cluster *c = start_cluster(3, 0);
    const uint64_t committed = cluster_committed(c), term = cluster_committed_term(c, committed);
    for (uint32_t id = 1; id <= 3; id++)
        cluster_crash(c, id);
    cluster_disk_entry(c, 1, term);
    cluster_disk_entry(c, 2, term);
    cluster_discard_record(c, 2, committed);
    cluster_start(c, 1);
    cluster_start(c, 2);
    run(c, 20); /* they exchange their reports */
    struct message m = {.type = MESSAGE_RAFT, .from = 1};
    m.raft.raft = (struct raft_message){.type = RAFT_REQUEST_VOTE,
                                        .request_vote = {.version = 2,
                                                         .term = term + 1,
                                                         .candidate_id = 1,
                                                         .last_log_index = committed + 1,
                                                         .last_log_term = term,
                                                         .pre_vote = true}};
    cluster_deliver(c, 2, &m);
    restart_empty(c, 1);
    cluster_start(c, 3);
    commit(c, 1);
    assert_rejoins(c, 1);
    cluster_close(c);
}

/* Every node has written the last entries, but no write has been reported. */
static void a_cluster_recovers_from_torn_records_on_all_nodes(void **state)
{
    (void)state;
    for (uint32_t nodes = 1; nodes <= 5; nodes += 2) {
        struct cluster *c = start_cluster(nodes, 0);
        const uint64_t committed = cluster_committed(c);
        const uint64_t term = cluster_committed_term(c, committed);
        for (uint32_t id = 1; id <= nodes; id++) {
            cluster_crash(c, id);
            for (uint32_t i = 0; i < 5; i++)
                cluster_disk_entry(c, id, term);
            cluster_discard_record(c, id, committed + id - 1);
        }
        for (uint32_t id = 2; id <= nodes; id++)
            cluster_start(c, id);
        assert_no_leader(c);
        cluster_start(c, 1);
        cluster_crash(c, commit(c, 1));
        if (nodes > 1)
            commit(c, 1);
        cluster_close(c);
    }
}

/* ---- bootstrap ---- */

static void a_new_cluster_waits_for_a_late_node(void **state)
{
    (void)state;
    struct cluster *c = make_cluster(3, 3, 0);
    cluster_start(c, 1);
    assert_no_leader(c);
    cluster_start(c, 2);
    assert_no_leader(c);
    assert_volume(c, 2, RAFTLOG_VOLUME_NEW);
    cluster_start(c, 3);
    const uint32_t leader = commit(c, 5);
    assert_rejoins(c, 3);
    cluster_crash(c, leader);
    commit(c, 1);
    cluster_close(c);
}

static void two_emptied_nodes_do_not_bootstrap_beside_a_third(void **state)
{
    (void)state;
    struct cluster *c = start_cluster(3, 0);
    restart_empty(c, 1);
    restart_empty(c, 2);
    assert_no_leader(c);
    cluster_crash(c, 3); /* they remember that it had data */
    for (uint32_t id = 1; id <= 2; id++) {
        cluster_crash(c, id);
        cluster_start(c, id);
    }
    assert_no_leader(c);
    cluster_close(c);
}

static void two_emptied_nodes_wait_for_a_third_that_runs_but_is_slow(void **state)
{
    (void)state;
    struct cluster *c = start_cluster(3, 0);
    cluster_pause(c, 3, true);
    restart_empty(c, 1);
    restart_empty(c, 2);
    run(c, LONG_MS);
    assert_volume(c, 1, RAFTLOG_VOLUME_NEW);
    assert_volume(c, 2, RAFTLOG_VOLUME_NEW);
    cluster_close(c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_emptied_node_elects_no_follower_that_lags),
        cmocka_unit_test(an_emptied_node_rejoins_under_the_same_leader_and_votes_again),
        cmocka_unit_test(a_waiting_node_does_not_count_for_commitment),
        cmocka_unit_test(a_node_that_catches_up_votes_only_for_logs_that_reach_its_floor),
        cmocka_unit_test(two_of_five_rejoin_at_once),
        cmocka_unit_test(a_restored_node_is_noticed_after_all_have_restarted),
        cmocka_unit_test(the_leader_notices_a_single_lost_entry),
        cmocka_unit_test(the_first_node_of_a_grown_cluster_does_not_lead_while_it_catches_up),
        cmocka_unit_test(a_node_that_discarded_a_committed_entry_waits_for_its_holder),
        cmocka_unit_test(it_elects_a_holder_without_the_third_node),
        cmocka_unit_test(it_waits_for_no_holder_whose_volume_was_emptied),
        cmocka_unit_test(a_cluster_recovers_from_torn_records_on_all_nodes),
        cmocka_unit_test(a_new_cluster_waits_for_a_late_node),
        cmocka_unit_test(two_emptied_nodes_do_not_bootstrap_beside_a_third),
        cmocka_unit_test(two_emptied_nodes_wait_for_a_third_that_runs_but_is_slow),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
