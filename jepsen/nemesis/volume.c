/* A node comes back under its old id on an empty volume, as an orchestrator would start it. */
#include <stdio.h>

#include "nemesis.h"

#define SETTLE_MS 30000
#define LAG_MS    500

enum { EMPTY_ONE, EMPTY_LEADER, EMPTY_NEEDED };
static const char *const empty_shapes[] = {"one", "leader", "needed", NULL};

/* The directory may be a mount point, so it stays. */
static void empty_volume(struct run *r, uint32_t i)
{
    sut_kill(&r->sut, i);
    if (sut_command(-1, "find %s -mindepth 1 -delete", r->sut.nodes[i].dir) != 0)
        run_violation(r, "harness error: the directory of node-%u cannot be emptied", i + 1);
}

/* `emptied` and the followers that have missed the leader's last commits are all that runs.  With its vote
 * they would be a majority. */
static void make_vote_needed(struct run *r, uint32_t leader, uint32_t emptied)
{
    const uint32_t n = r->sut.n, lagging = n / 2;
    for (uint32_t k = 1; k <= lagging; k++)
        sut_kill(&r->sut, (emptied + k) % n);
    (void)nemesis_command_ms(r, leader);
    sut_nap(LAG_MS);
    for (uint32_t i = 0; i < n; i++)
        sut_kill(&r->sut, i);
    empty_volume(r, emptied);
    for (uint32_t k = 0; k <= lagging; k++)
        sut_start(&r->sut, (emptied + k) % n);
}

static bool empty_begin(struct run *r, uint32_t shape, char *text, size_t size)
{
    /* A majority must keep its data, and a restored cluster is not the one that --cluster names. */
    if (r->sut.n < 3 || r->nemesis->has_backup || !sut_settled(&r->sut, SETTLE_MS))
        return false;
    const int leader = sut_leader(&r->sut);
    if (leader < 0)
        return false;
    const uint32_t i = shape == EMPTY_LEADER ? (uint32_t)leader : ((uint32_t)leader + 1) % r->sut.n;
    if (shape == EMPTY_NEEDED) {
        make_vote_needed(r, (uint32_t)leader, i);
    } else {
        empty_volume(r, i);
        sut_start(&r->sut, i);
    }
    snprintf(text, size, "node-%u starts on an empty volume%s", i + 1,
             shape == EMPTY_NEEDED ? ", beside followers that lag" : "");
    return true;
}

static void empty_end(struct run *r)
{
    nemesis_start_all(r);
    if (!sut_settled(&r->sut, SETTLE_MS))
        run_violation(r, "a node on an empty volume did not rejoin within %d s", SETTLE_MS / 1000);
}

/* Alone, an emptied node has nothing to show but the first entry. */
static bool empty_calibrate(struct run *r, char *why, size_t size)
{
    snprintf(why, size, "it takes three nodes that serve");
    if (r->sut.n < 3 || !sut_settled(&r->sut, SETTLE_MS))
        return false;
    for (uint32_t i = 0; i < r->sut.n; i++)
        sut_kill(&r->sut, i);
    empty_volume(r, 0);
    sut_start(&r->sut, 0);
    uint64_t index = 0;
    for (uint64_t from = sut_now_ms(); index == 0 && sut_now_ms() - from < SETTLE_MS; sut_nap(50))
        index = nemesis_index(r, 0, "index");
    empty_end(r);
    snprintf(why, size, "%s", index != 1 ? "node-1 kept its log" : "node-1 did not rejoin");
    return index == 1 && r->violation[0] == 0;
}

const struct fault fault_empty = {.name = "empty",
                                  .what = "a node restarts under its old id on an empty volume",
                                  .shapes = empty_shapes,
                                  .begin = empty_begin,
                                  .end = empty_end,
                                  .calibrate = empty_calibrate,
                                  .alone = true};
