/* Room for more entries: on the disk, and in memory while snapshots fail.
 *
 * A node without room refuses proposals.  As leader it also hands its office over, since other
 * nodes may have room: it asks one voter after the other, and one that has none itself declines.
 * If all decline, it asks again later, and the cluster is full. */
#include <stdio.h>
#include <sys/param.h>

#include "raftlog/raftlog_private.h"

/* Entries are kept until a snapshot holds their effects.  Normally that is one interval between
 * snapshots and what arrives during a dump.  At this multiple nothing more is taken, if snapshots fail. */
#define MEMORY_LOGS      4
#define MEMORY_BYTES_MIN (64ull << 20)
/* The dump of a large state takes minutes, and most of what arrives meanwhile is on the disk only: so many
 * times that, but no more than this part of the disk's map. */
#define DUMP_LIMITS 4
#define MAP_PART    4
/* All voters declined: ask again after this time. */
#define DECLINED_MS 30000
/* Another change of the cluster is under way. */
#define BUSY_MS 1000

uint64_t log_memory_limit(const struct raftlog *log)
{
    const struct snapshot_schedule schedule = snapshots_schedule(log);
    const uint64_t bytes = MEMORY_LOGS * snapshot_schedule_interval_bytes(&schedule);
    return bytes > MEMORY_BYTES_MIN ? bytes : MEMORY_BYTES_MIN;
}

int log_room(const struct raftlog *log)
{
    if (log->no_space || (log->memory_full && log->snapshots.failures > 0))
        return ASSENT_NO_SPACE;
    return log->memory_full ? ASSENT_BUSY : ASSENT_OK; /* BUSY: the dump under way will make room */
}

static void look_at_disk(struct raftlog *log)
{
    space_measure(log);
    const bool no_space = log->free_bytes < log->space.reserve_bytes;
    if (no_space == log->no_space)
        return;
    log->no_space = no_space;
    log_event(log, no_space ? 3 : 1, no_space ? "disk_full" : "disk_free",
              "free_bytes=%llu min_free_bytes=%llu reserve_bytes=%llu", (unsigned long long)log->free_bytes,
              (unsigned long long)log->config.min_free_bytes, (unsigned long long)log->space.reserve_bytes);
}

static uint64_t limit_now(const struct raftlog *log)
{
    const uint64_t limit = log_memory_limit(log), part = log->config.disk_map_bytes / MAP_PART;
    if (log->snapshots.failures > 0 || part < limit)
        return limit;
    return DUMP_LIMITS * limit < part ? DUMP_LIMITS * limit : part;
}

/* The next dump needs the rest: of the limit for what arrives meanwhile, and of the disk for its image. */
uint64_t room_limit_kept_log(const struct raftlog *log)
{
    const uint64_t needed = log->space.reserve_bytes + 2 * log->snapshots.newest.m.size;
    return MIN(limit_now(log) / DUMP_LIMITS, (MAX(log->free_bytes, needed) - needed) / 2);
}

static void look_at_memory(struct raftlog *log)
{
    const uint64_t bytes = core_log_bytes(log->core), limit = limit_now(log);
    const bool full = bytes >= limit;
    if (full == log->memory_full)
        return;
    log->memory_full = full;
    log_event(log, full ? 3 : 1, full ? "log_memory_full" : "log_memory_free",
              "bytes=%llu limit_bytes=%llu failed_snapshots=%u", (unsigned long long)bytes,
              (unsigned long long)limit, log->snapshots.failures);
}

/* ---- handing over ---- */

/* The voter with the next larger id; 0: there is none that is connected. */
static uint64_t next_voter(const struct raftlog *log, uint64_t behind)
{
    struct raftlog_peer p;
    uint64_t next = 0;
    for (uint32_t i = 0; raftlog_member_at(log, i, &p); i++)
        if (p.voter && !p.self && p.connected && p.id > behind && (next == 0 || p.id < next))
            next = p.id;
    return next;
}

static void on_handed_over(struct raftlog_member *req, int status, const char *detail)
{
    struct raftlog *log = req->data;
    struct handover *h = &log->handover;
    h->pending = false;
    if (status == ASSENT_OK)
        h->asked = 0;
    if (!log->stopped)
        log_event(log, status == ASSENT_OK ? 1 : 2,
                  status == ASSENT_OK ? "office_handed_over" : "office_declined", "detail=\"%s\"",
                  detail != NULL ? detail : "");
}

static void hand_over(struct raftlog *log, uint64_t now_ms)
{
    struct handover *h = &log->handover;
    if (h->pending || now_ms < h->next_ms || log->role != RAFTLOG_LEADER || !log->ready)
        return;
    const uint64_t voter = next_voter(log, h->asked);
    if (voter == 0) {
        h->next_ms = now_ms + (h->asked != 0 ? DECLINED_MS : BUSY_MS);
        h->asked = 0;
        return;
    }
    h->request.data = log;
    h->pending = raftlog_member(log, &h->request, RAFTLOG_TRANSFER, voter, NULL, on_handed_over) == ASSENT_OK;
    if (h->pending)
        h->asked = voter;
    else
        h->next_ms = now_ms + BUSY_MS;
}

void room_housekeeping(struct raftlog *log, uint64_t now_ms)
{
    look_at_disk(log);
    look_at_memory(log);
    if (log_room(log) == ASSENT_NO_SPACE)
        hand_over(log, now_ms);
    else
        log->handover.next_ms = log->handover.asked = 0;
}

bool room_declines(struct raftlog *log, const struct message *m)
{
    if (m->type != MESSAGE_RAFT || m->raft.raft.type != RAFT_TIMEOUT_NOW ||
        (log_room(log) != ASSENT_NO_SPACE && !log->stall.stalled))
        return false;
    log_event(log, 2, "office_declined", "detail=\"%s\"",
              log->stall.stalled ? "the disk of this node is stalled"
                                 : "this node has no disk space for entries");
    return true;
}
