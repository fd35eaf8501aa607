/* A disk that hangs: no sync of one node ends until the fault does.  The others must go on. */
#include <stdio.h>

#include "nemesis.h"

#define HANG_US 600000000u
/* The product needs about 2 s; the rest is for a busy machine. */
#define RESUME_MS 10000

static const struct {
    const char *what, *calls;
    bool leader;
} hangs[] = {
    {"no sync ends", "fdatasync,fsync,msync", true},
    {"no sync ends", "fdatasync,fsync,msync", false},
    {"no write and no sync ends", "pwrite64,pwritev,fdatasync,fsync,msync", true},
};
static const char *const hang_shapes[] = {"leader", "one", "writes", NULL};

/* How long until a node other than `hung` acknowledges a command; -1: longer than RESUME_MS. */
static int64_t await_command_ms(struct run *r, uint32_t hung)
{
    for (uint64_t from = sut_now_ms(); sut_now_ms() - from < RESUME_MS; sut_nap(20))
        if (nemesis_command_ms(r, (hung + 1) % r->sut.n) >= 0)
            return sut_now_ms() - from < RESUME_MS ? (int64_t)(sut_now_ms() - from) : -1;
    return -1;
}

static bool hang_begin(struct run *r, uint32_t shape, char *text, size_t size)
{
    const int node = hangs[shape].leader ? sut_leader(&r->sut) : (int)nemesis_target(r);
    if (node < 0 || !tracer_slow(&r->sut, (uint32_t)node, hangs[shape].calls, HANG_US, 0))
        return false;
    r->nemesis->hang.node = (uint32_t)node;
    r->nemesis->hang.unchecked = r->sut.n >= 3 && r->o.at_once <= 1;
    snprintf(text, size, "disk of node-%d: %s", node + 1, hangs[shape].what);
    return true;
}

/* Unless other faults are in force too, the fault lasts until commands are acknowledged again. */
static void hang_tick(struct run *r)
{
    if (!r->nemesis->hang.unchecked)
        return;
    r->nemesis->hang.unchecked = false;
    if (await_command_ms(r, r->nemesis->hang.node) < 0)
        run_violation(r, "no command for %d s while only the disk of node-%u hung", RESUME_MS / 1000,
                      r->nemesis->hang.node + 1);
}

static void hang_end(struct run *r)
{
    tracer_end(&r->sut, r->nemesis->hang.node);
}

static bool await_stalled(struct run *r, uint32_t i, bool stalled)
{
    for (uint64_t from = sut_now_ms(); sut_now_ms() - from < RESUME_MS; sut_nap(50))
        if (nemesis_metric(r, i, "assent_disk_stalled") == (stalled ? 1 : 0))
            return true;
    return false;
}

static bool hang_calibrate(struct run *r, char *why, size_t size)
{
    const bool traced = tracer_slow(&r->sut, 0, hangs[0].calls, HANG_US, 0);
    (void)nemesis_command_ms(r, r->sut.n - 1);
    const bool stalled = traced && await_stalled(r, 0, true);
    tracer_end(&r->sut, 0);
    const bool recovered = await_stalled(r, 0, false);
    snprintf(why, size, "%snode-1 %s a stall, and %s", traced ? "" : "strace cannot be attached to a node; ",
             stalled ? "reported" : "did NOT report", recovered ? "its end" : "NOT its end");
    return stalled && recovered;
}

const struct fault fault_hang = {.name = "hang",
                                 .what = "a disk that completes no sync, or no write",
                                 .shapes = hang_shapes,
                                 .begin = hang_begin,
                                 .tick = hang_tick,
                                 .end = hang_end,
                                 .calibrate = hang_calibrate,
                                 .needs = SUT_TRACE};
