/* Elections that a refused connection starts (raftlog/consensus/failover.h), on virtual time. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "core_cluster.h"

#define SEEDS       40
#define ELECTION_MS 300

static bool has_leader(struct cluster *c, void *arg)
{
    (void)arg;
    return cluster_leader(c) != 0;
}

static struct cluster *start_cluster(uint32_t nodes, uint64_t seed)
{
    struct cluster_options o;
    cluster_options_init(&o, nodes, seed);
    o.heartbeat_ms = 30;
    o.election_ms = ELECTION_MS;
    struct cluster *c = cluster_new(&o);
    cluster_start_all(c);
    assert_true(cluster_run_until(c, has_leader, NULL, 10000));
    cluster_run(c, 100);
    return c;
}

static void finish(struct cluster *c)
{
    cluster_check_durable(c);
    if (cluster_failure(c) != NULL)
        fail_msg("%s", cluster_failure(c));
    cluster_close(c);
}

static void signal_all(struct cluster *c, uint32_t nodes, uint32_t peer, uint64_t after_us)
{
    for (uint32_t i = 1; i <= nodes; i++)
        cluster_signal_refusal(c, i, peer, after_us + cluster_random(c, 8000));
}

/* The leader dies with entries under way, so the followers' logs differ. */
static void a_dead_leader_is_replaced_without_a_timeout(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        const uint32_t nodes = seed % 4 == 0 ? 5 : 3;
        struct cluster *c = start_cluster(nodes, seed);
        const uint32_t leader = cluster_leader(c);
        const uint64_t term = cluster_status(c, leader).term;
        cluster_cut(c, leader, 1 + (uint32_t)cluster_random(c, nodes), true);
        assert_int_equal(cluster_submit(c, leader, 3), 0);
        cluster_crash(c, leader);
        signal_all(c, nodes, leader, 2000);
        if (!cluster_run_until(c, has_leader, NULL, 100)) {
            cluster_print(c);
            fail_msg("seed %u: no leader within 100 ms", (unsigned)seed);
        }
        assert_int_equal(cluster_status(c, cluster_leader(c)).term, term + 1);
        finish(c);
    }
}

static void a_minority_cannot_depose_the_leader(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 8; seed++) {
        const uint32_t nodes = seed % 2 == 0 ? 5 : 3;
        struct cluster *c = start_cluster(nodes, seed);
        const uint32_t leader = cluster_leader(c);
        const uint64_t term = cluster_status(c, leader).term, asked = cluster_messages(c, RAFT_REQUEST_VOTE);
        for (uint32_t round = 0; round < 20; round++) {
            for (uint32_t i = 0; i < nodes / 2; i++) {
                const uint32_t follower = 1 + (leader + i) % nodes;
                cluster_cut(c, leader, follower, round % 10 < 7);
                cluster_signal_refusal(c, follower, leader, 3000);
            }
            cluster_run(c, 100);
        }
        assert_true(cluster_messages(c, RAFT_REQUEST_VOTE) > asked);
        for (uint32_t i = 1; i <= nodes; i++)
            assert_int_equal(cluster_status(c, i).term, term);
        assert_int_equal(cluster_leader(c), leader);
        finish(c);
    }
}

/* A node of an older release behaves like the one that gets no signal. */
static void a_voter_without_the_signal_keeps_its_timeout(void **state)
{
    (void)state;
    struct cluster *c = start_cluster(3, 1);
    const uint32_t leader = cluster_leader(c);
    cluster_crash(c, leader);
    cluster_signal_refusal(c, 1 + leader % 3, leader, 3000);
    assert_false(cluster_run_until(c, has_leader, NULL, ELECTION_MS - 70));
    assert_true(cluster_run_until(c, has_leader, NULL, 4 * ELECTION_MS));
    finish(c);
}

/* The deposed leader still believes that it leads.  The cluster's oracles check its reads and commits. */
static void false_signals_at_a_majority_are_safe(void **state)
{
    (void)state;
    struct cluster *c = start_cluster(3, 2);
    const uint64_t term = cluster_status(c, 1).term;
    for (uint32_t round = 0; round < 50; round++) {
        const uint32_t leader = cluster_leader(c);
        cluster_isolate(c, leader, round % 2 == 0);
        signal_all(c, 3, leader, 0);
        for (uint32_t step = 0; step < 30; step++) {
            (void)cluster_submit(c, 1 + step % 3, 1);
            (void)cluster_read(c, leader);
            cluster_run(c, 3);
        }
        cluster_heal(c);
        cluster_run(c, 100);
        assert_true(cluster_run_until(c, has_leader, NULL, 10000));
    }
    assert_true(cluster_status(c, cluster_leader(c)).term >= term + 20);
    finish(c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_dead_leader_is_replaced_without_a_timeout),
        cmocka_unit_test(a_minority_cannot_depose_the_leader),
        cmocka_unit_test(a_voter_without_the_signal_keeps_its_timeout),
        cmocka_unit_test(false_signals_at_a_majority_are_safe),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
