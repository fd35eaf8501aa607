/* Disk space: entries are accepted only while all that follows from them fits.
 *
 * A failed write ends the process, so a node keeps free what its log and its application can still write
 * without another entry.  Only the rest is *spare*.  A follower ignores entries that exceed it, and reports
 * it in the `capacity` of its responses.  A leader refuses a command that exceeds its own spare space or that
 * of a majority, so that the client gets NO_SPACE instead of a timeout. */
#include <sys/param.h>

#include "raftlog/raftlog_private.h"

/* What the journal holds, as pages of LMDB, and the zeros that are written ahead of them. */
#define LOG_BYTES (UINT64_C(4) << 20)
/* A leader stops this much earlier than a follower. */
#define MARGIN_BYTES (UINT64_C(1) << 20)
/* An entry is written to the log and to the application's files, each of which may double it. */
#define AMPLIFICATION 4
/* A larger image is not waited for: it fails when it reaches the reserve. */
#define IMAGE_BYTES_MAX (UINT64_C(256) << 20)
/* A fetched image, and the state that is restored from it. */
#define INSTALL_IMAGES 3
/* `capacity` is 1 plus the spare space in this unit.  Releases before 0.4 send 0. */
#define CAPACITY_UNIT_BYTES (UINT64_C(256) << 10)

static uint64_t subtract(uint64_t a, uint64_t b)
{
    return a > b ? a - b : 0;
}

static uint64_t measure_spare(const struct raftlog *log, uint64_t margin)
{
    return subtract(log->free_bytes, log->space.needed_bytes + margin);
}

/* ---- the space of a majority ---- */

static uint64_t find_peer_spare(const struct raftlog *log, uint64_t id)
{
    for (uint32_t i = 0; i < log->servers_n; i++) {
        const struct peer_space *peer = &log->space.peers[i];
        if (peer->id == id && peer->capacity != 0 && peer->capacity != UINT16_MAX)
            return (peer->capacity - 1u) * CAPACITY_UNIT_BYTES;
    }
    return UINT64_MAX;
}

/* Without a connected majority, space is not what commands lack. */
static uint64_t find_majority_spare(const struct raftlog *log)
{
    uint64_t descending[ASSENT_NODES_MAX];
    uint32_t voters = 0, n = 0;
    struct raftlog_peer p;
    for (uint32_t i = 0; raftlog_member_at(log, i, &p); i++) {
        voters += p.voter;
        if (!p.voter || !(p.self || p.connected))
            continue;
        const uint64_t spare = p.self ? UINT64_MAX : find_peer_spare(log, p.id);
        uint32_t at = n++;
        for (; at > 0 && descending[at - 1] < spare; at--)
            descending[at] = descending[at - 1];
        descending[at] = spare;
    }
    return n > voters / 2 ? descending[voters / 2] : UINT64_MAX;
}

uint16_t space_encode_capacity(const struct raftlog *log)
{
    return (uint16_t)MIN(1 + measure_spare(log, MARGIN_BYTES) / CAPACITY_UNIT_BYTES, UINT16_MAX);
}

void space_note_capacity(struct raftlog *log, uint64_t id, uint16_t capacity)
{
    for (uint32_t i = 0; i < log->servers_n; i++) {
        struct peer_space *peer = &log->space.peers[i];
        if (log->servers[i] == id && (peer->id != id || peer->capacity != capacity)) {
            *peer = (struct peer_space){id, capacity};
            log->space.majority_bytes = find_majority_spare(log);
        }
    }
}

/* ---- admission ---- */

static bool charge(struct raftlog *log, uint64_t size, uint64_t spare)
{
    struct space *s = &log->space;
    if (AMPLIFICATION * (s->unsettled_bytes + s->accepted_bytes + size) > spare)
        return false;
    s->accepted_bytes += size;
    return true;
}

int space_admit_command(struct raftlog *log, uint64_t size)
{
    const uint64_t spare = measure_spare(log, MARGIN_BYTES), majority = log->space.majority_bytes;
    if (AMPLIFICATION * size > spare) {
        log->space.refused_bytes = AMPLIFICATION * size;
        return ASSENT_NO_SPACE;
    }
    if (charge(log, size, MIN(spare, majority)))
        return ASSENT_OK;
    /* The charge for earlier commands ends soon, unless the followers lack the space to store them. */
    return AMPLIFICATION * (log->proposals.flight_bytes + size) > majority ? ASSENT_NO_SPACE : ASSENT_BUSY;
}

bool space_admit_entry(struct raftlog *log, uint64_t size)
{
    return charge(log, size, measure_spare(log, 0));
}

/* The restore frees the present state, unless a checkpoint shares its files. */
bool space_admit_image(const struct raftlog *log, uint64_t size, uint64_t fetched)
{
    const struct snapshots *s = &log->snapshots;
    const uint64_t freed = snapshot_is_checkpoint(&s->newest) ? 0 : s->state_bytes;
    return size - fetched + subtract((INSTALL_IMAGES - 1) * size, freed) <= measure_spare(log, 0);
}

/* ---- measuring ---- */

/* A checkpoint writes no more than a flush.  An image that is being written has begun to take its space. */
static uint64_t estimate_next_image(const struct raftlog *log)
{
    const struct snapshots *s = &log->snapshots;
    if (s->checkpoints || s->dump != NULL)
        return 0;
    return MIN(MIN(s->state_bytes, s->newest.m.size + s->log_bytes), IMAGE_BYTES_MAX);
}

void space_measure(struct raftlog *log)
{
    struct space *s = &log->space;
    if (!log->snapshots.restoring)
        s->needed_bytes =
            log->app.reserve_space != NULL ? log->app.reserve_space(log->app.data, LOG_BYTES) : LOG_BYTES;
    log->free_bytes = disk_free_bytes(log->disk);
    s->unsettled_bytes = MAX(s->accepted_bytes, log->proposals.bytes_used + log->proposals.flight_bytes) +
                         disk_queued_bytes(log->disk);
    s->accepted_bytes = 0;
    s->majority_bytes = find_majority_spare(log);
    /* A disk that is too small for a command counts as full, so that the leader says so and hands over. */
    if (s->refused_bytes <= measure_spare(log, MARGIN_BYTES))
        s->refused_bytes = 0;
    const uint64_t own = s->needed_bytes + MARGIN_BYTES + MAX(estimate_next_image(log), s->refused_bytes);
    /* A full disk needs an eighth more to count as free, because flushes move the threshold. */
    s->reserve_bytes = MAX(log->config.min_free_bytes, own + (log->no_space ? own / 8 : 0));
}
