/* Votes on their way to the disk, and a leader whose disk hangs; see disk_wait.h. */
#include "raftlog/consensus/disk_wait.h"

#include <stdio.h>

#include "assent/error.h"
#include "common/mark.h"
#include "common/planted.h"
#include "raftlog/consensus/core_state.h"

/* The fsync of a busy disk can take a second. */
#define STALL_MS_MIN    2000
#define STALL_ELECTIONS 2
/* Where the majority was slow too, an election would be slow as well.  The leader's disk then gets
 * this multiple of their time, up to a multiple of the usual limit. */
#define MAJORITY_TIMES 4
#define LIMITS_MAX     10

uint64_t core_stall_limit_ms(const struct core *c)
{
    const uint64_t ms = STALL_ELECTIONS * (uint64_t)c->config.election_ms;
    return ms > STALL_MS_MIN ? ms : STALL_MS_MIN;
}

static uint64_t clamp(uint64_t value, uint64_t least, uint64_t most)
{
    return value < least ? least : value > most ? most : value;
}

/* ---- term and vote ---- */

int disk_wait_persist_vote(struct core *c)
{
    struct disk_wait *w = &c->disk_wait;
    const int rv = c->io.persist_vote(c->io.data, c->raft.current_term, c->raft.voted_for);
    if (rv != ASSENT_BUSY)
        return rv;
    if (w->term != c->raft.current_term)
        w->held_n = 0; /* of an older term */
    w->vote_pending = true;
    w->term = c->raft.current_term;
    w->vote = c->raft.voted_for;
    w->vote_since_ms = c->now_ms;
    return 0;
}

bool disk_wait_hold(struct core *c, uint64_t to, const char *address, const struct message *m)
{
    struct disk_wait *w = &c->disk_wait;
    if (disk_wait_has_resigned(c))
        return true;
    if (!w->vote_pending || m->type != MESSAGE_RAFT)
        return false;
    const enum raft_message_type type = m->raft.raft.type;
    if (type != RAFT_REQUEST_VOTE && type != RAFT_REQUEST_VOTE_RESULT && type != RAFT_APPEND_ENTRIES_RESULT)
        return true; /* the others point to memory that does not last; a leader repeats them */
    uint32_t i = 0;
    while (i < w->held_n && (w->held[i].message.server_id != to || w->held[i].message.type != type))
        i++;
    if (i == sizeof w->held / sizeof w->held[0])
        return true;
    w->held_n += i == w->held_n;
    w->held[i].message = m->raft.raft;
    w->held[i].message.server_id = to;
    snprintf(w->held[i].address, sizeof w->held[i].address, "%s", address != NULL ? address : "");
    return true;
}

int core_voted(struct core *c, uint64_t now_ms, uint64_t term, uint64_t vote)
{
    struct disk_wait *w = &c->disk_wait;
    if (!core_enter(c, now_ms))
        return ASSENT_STOPPED;
    if (!w->vote_pending || term != w->term || vote != w->vote)
        return core_settle(c); /* a newer one follows */
    w->vote_pending = false;
    /* The election begins only now, and the other voters' disks may be as slow as ours. */
    if (!core_is_leader(c))
        c->raft.election_timer_start = c->now_ms;
    w->election_extra_ms = clamp(2 * (c->now_ms - w->vote_since_ms), 0, LIMITS_MAX * core_stall_limit_ms(c));
    for (uint32_t i = 0; i < w->held_n; i++) {
        struct message out = {.type = MESSAGE_RAFT, .from = c->config.id};
        out.raft.raft = w->held[i].message;
        out.raft.raft.server_address = w->held[i].address;
        core_send(c, out.raft.raft.server_id, w->held[i].address, &out);
    }
    w->held_n = 0;
    return core_settle(c);
}

uint64_t disk_wait_delay_election(const struct core *c, uint64_t deadline_ms)
{
    return c->disk_wait.vote_pending ? UINT64_MAX : deadline_ms + c->disk_wait.election_extra_ms;
}

/* ---- a leader's disk ---- */

bool disk_wait_has_resigned(const struct core *c)
{
    return core_is_leader(c) && c->disk_wait.resigned_term == c->raft.current_term;
}

/* Save the followers an election timeout, if one of them holds the whole log. */
static void send_timeout_now(struct core *c)
{
    const uint64_t last = raft_last_index(&c->raft);
    for (unsigned i = 0; i < c->raft.configuration.n; i++) {
        const struct raft_server *s = &c->raft.configuration.servers[i];
        if (s->role != RAFT_VOTER || s->id == c->config.id || core_match_index(c, s->id) != last)
            continue;
        struct message out = {.type = MESSAGE_RAFT, .from = c->config.id};
        out.raft.raft = (struct raft_message){.type = RAFT_TIMEOUT_NOW,
                                              .server_id = s->id,
                                              .server_address = s->address,
                                              .timeout_now = {.term = c->raft.current_term,
                                                              .last_log_index = last,
                                                              .last_log_term = core_term_at(c, last)}};
        core_send(c, s->id, s->address, &out);
        return;
    }
}

static void resign(struct core *c)
{
    MARK(LEADER_RESIGNED);
    core_event(c, 2, "leader_resigned", "reason=\"its disk is stalled\" waited_ms=%llu",
               (unsigned long long)(c->now_ms - c->disk_wait.waiting_ms));
    send_timeout_now(c);
    c->disk_wait.resigned_term = c->raft.current_term;
}

/* Whether the followers that respond, and need no snapshot, are a majority without this leader. */
static bool has_ready_majority(struct core *c)
{
    uint32_t voters = 0, ready = 0;
    for (unsigned i = 0; i < c->raft.configuration.n; i++) {
        const struct raft_server *s = &c->raft.configuration.servers[i];
        const struct core_peer *peer = core_peer(c, s->id);
        voters += s->role == RAFT_VOTER;
        ready += s->role == RAFT_VOTER && s->id != c->config.id && core_hears_peer(c, peer) &&
                 core_match_index(c, s->id) >= peer->offered_index;
    }
    return ready > voters / 2;
}

static void time_majority(struct core *c)
{
    struct disk_wait *w = &c->disk_wait;
    const uint64_t commit = raft_commit_index(&c->raft), last = memlog_last(&c->log);
    if (!core_is_leader(c)) {
        w->sample_index = w->majority_ms = 0;
        return;
    }
    if (w->sample_index != 0 && commit >= w->sample_index) {
        w->majority_ms = c->now_ms - w->sample_ms;
        w->sample_index = 0;
    }
    if (w->sample_index == 0 && commit < last) {
        w->sample_index = last;
        w->sample_ms = c->now_ms;
    } else if (w->sample_index != 0 && !has_ready_majority(c)) {
        w->sample_ms = c->now_ms; /* a follower's absence says nothing about its disk */
    }
}

void disk_wait_advance(struct core *c)
{
    struct disk_wait *w = &c->disk_wait;
    const uint64_t stored = c->raft.last_stored;
    if (core_leader(c) != 0)
        w->election_extra_ms = 0;
    time_majority(c);
    const bool waits = core_is_leader(c) && stored < memlog_last(&c->log);
    if (!waits || stored != w->stored)
        w->waiting_ms = w->resign_ms = 0;
    w->stored = stored;
    if (!waits || disk_wait_has_resigned(c))
        return;
    if (w->waiting_ms == 0)
        w->waiting_ms = c->now_ms;
    if (w->resign_ms == 0 && raft_commit_index(&c->raft) > stored) {
        const uint64_t limit = core_stall_limit_ms(c);
        w->resign_ms = c->now_ms + clamp(MAJORITY_TIMES * w->majority_ms, limit, LIMITS_MAX * limit);
    }
    if (w->resign_ms != 0 && c->now_ms >= w->resign_ms && !PLANTED(STALLED_LEADER_STAYS))
        resign(c);
}
