/* The votes of a node that has discarded a record of its journal; see discard.h. */
#include "raftlog/consensus/discard.h"

#include <inttypes.h>

#include "raftlog/consensus/core_state.h"

static bool is_restricted(const struct core *c)
{
    const uint64_t last = memlog_last(&c->log);
    return c->discard.bound.index != 0 &&
           log_end_is_behind((struct log_end){last == 0 ? 0 : core_term_at(c, last), last}, c->discard.bound);
}

/* `candidates_n`: it has not asked for a vote. */
static uint32_t find_candidate(const struct discard *d, uint64_t id)
{
    uint32_t i = 0;
    while (i < d->candidates_n && d->candidates[i].id != id)
        i++;
    return i;
}

static void record_candidate(struct discard *d, uint64_t id, struct log_end end)
{
    const uint32_t i = find_candidate(d, id);
    if (i == ASSENT_NODES_MAX)
        return;
    d->candidates[i] = (struct discard_candidate){id, end};
    d->candidates_n += i == d->candidates_n;
}

static void lower_bound(struct core *c)
{
    struct discard *d = &c->discard;
    struct log_end newest = {0, 0};
    for (unsigned i = 0; i < c->raft.configuration.n; i++) {
        const struct raft_server *s = &c->raft.configuration.servers[i];
        if (s->role == RAFT_VOTER && s->id != c->config.id && find_candidate(d, s->id) == d->candidates_n &&
            core_peer_volume(c, s->id) == RAFTLOG_VOLUME_VALID)
            return;
    }
    for (uint32_t i = 0; i < d->candidates_n; i++)
        if (core_peer_volume(c, d->candidates[i].id) == RAFTLOG_VOLUME_VALID &&
            log_end_is_behind(newest, d->candidates[i].end))
            newest = d->candidates[i].end;
    if (!log_end_is_behind(newest, d->bound))
        return;
    core_event(c, 1, "discarded_entry_given_up", "index=%" PRIu64 " reason=\"no voter holds it\"",
               d->bound.index);
    d->bound = newest;
}

bool discard_filter_message(struct core *c, const struct raft_message *m)
{
    if (!is_restricted(c))
        return true;
    if (m->type == RAFT_REQUEST_VOTE) {
        const struct log_end end = {m->request_vote.last_log_term, m->request_vote.last_log_index};
        record_candidate(&c->discard, m->server_id, end);
        lower_bound(c);
        return !log_end_is_behind(end, c->discard.bound);
    }
    return m->type != RAFT_TIMEOUT_NOW &&
           !(m->type == RAFT_REQUEST_VOTE_RESULT && m->request_vote_result.vote_granted);
}
