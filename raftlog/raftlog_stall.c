/* Notice a disk that completes no write, for the log of the node, its metrics and its health checks.
 *
 * Whether a leader resigns is decided in consensus/disk_wait.c, by comparison with its followers. */
#include "raftlog/raftlog_private.h"

/* A stall of this many times the limit is a hang. */
#define HANG_LIMITS 5

void stall_housekeeping(struct raftlog *log, uint64_t now_ms)
{
    struct stall *s = &log->stall;
    const uint64_t commit = disk_current_commit(log->disk), passed_ms = now_ms - s->checked_ms;
    s->checked_ms = now_ms;
    if (commit == 0 || commit != s->commit) {
        if (s->stalled)
            log_event(log, 1, "disk_recovered", "waited_ms=%llu", (unsigned long long)s->waited_ms);
        *s = (struct stall){.commit = commit, .checked_ms = now_ms};
        return;
    }
    /* Time in which the whole process was stopped says nothing about the disk. */
    s->waited_ms += passed_ms < 2 * HOUSEKEEPING_MS ? passed_ms : 2 * HOUSEKEEPING_MS;
    if (s->stalled || s->waited_ms < core_stall_limit_ms(log->core))
        return;
    s->stalled = true;
    log->metrics.disk_stalls++;
    log_event(log, 2, "disk_stalled", "waited_ms=%llu", (unsigned long long)s->waited_ms);
}

bool stall_is_hang(const struct raftlog *log)
{
    return log->stall.waited_ms >= HANG_LIMITS * core_stall_limit_ms(log->core);
}
