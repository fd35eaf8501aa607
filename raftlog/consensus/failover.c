/* An election without the election timeout; see failover.h. */
#include "raftlog/consensus/failover.h"

#include "assent/error.h"
#include "raftlog/consensus/core_state.h"

/* A turn should outlast a round trip, and operators scale the heartbeat with their network. */
#define TURNS_PER_HEARTBEAT 6

static void schedule_rounds(struct core *c, uint64_t leader)
{
    const struct raft_configuration *conf = &c->raft.configuration;
    const uint64_t turn_ms = (c->config.heartbeat_ms + TURNS_PER_HEARTBEAT - 1) / TURNS_PER_HEARTBEAT;
    uint64_t before = 0, others = 0;
    for (unsigned i = 0; i < conf->n; i++) {
        const struct raft_server *s = &conf->servers[i];
        if (s->role == RAFT_VOTER && s->id != leader && s->id != c->config.id) {
            others++;
            before += s->id < c->config.id;
        }
    }
    c->failover = (struct failover){.term = c->raft.current_term,
                                    .next_ms = c->now_ms + before * turn_ms,
                                    .until_ms = c->now_ms + c->config.election_ms,
                                    .round_ms = (others + 1) * turn_ms};
}

int core_peer_refused(struct core *c, uint64_t now_ms, uint64_t id)
{
    if (!core_enter(c, now_ms))
        return ASSENT_STOPPED;
    if (c->raft.state != RAFT_FOLLOWER || id == 0 || id != core_leader(c))
        return 0;
    /* The library goes by the id when it votes, and by the address when it reports stored entries. */
    raft_free(c->raft.follower_state.current_leader.address);
    c->raft.follower_state.current_leader.address = NULL;
    c->raft.follower_state.current_leader.id = 0;
    schedule_rounds(c, id);
    return core_settle(c);
}

static bool is_active(const struct core *c)
{
    const struct failover *f = &c->failover;
    return f->term != 0 && f->term == c->raft.current_term && core_leader(c) == 0 &&
           c->now_ms <= f->until_ms && f->next_ms <= f->until_ms;
}

uint64_t failover_deadline(const struct core *c)
{
    return is_active(c) ? c->failover.next_ms : UINT64_MAX;
}

bool failover_begin_round(struct core *c)
{
    if (c->now_ms < failover_deadline(c))
        return false;
    c->failover.next_ms = c->now_ms + c->failover.round_ms;
    c->failover.favorite = 0;
    if (c->lags || c->disk_wait.vote_pending || volume_state(c) != RAFTLOG_VOLUME_VALID)
        return false;
    /* The library draws a new timeout when this one expires. */
    if (c->raft.state == RAFT_FOLLOWER)
        c->raft.follower_state.randomized_election_timeout = 0;
    else
        c->raft.candidate_state.randomized_election_timeout = 0;
    return true;
}

/* Positive: the candidate's log is more recent than ours; negative: ours is. */
static int compare_logs(const struct core *c, const struct raft_request_vote *request)
{
    const uint64_t index = memlog_last(&c->log), term = core_term_at(c, index);
    if (request->last_log_term != term)
        return request->last_log_term > term ? 1 : -1;
    return (request->last_log_index > index) - (request->last_log_index < index);
}

static bool filter_request(struct core *c, const struct raft_request_vote *request)
{
    if (!request->pre_vote || request->term != c->raft.current_term + 1)
        return true;
    if (c->failover.favorite != 0)
        return request->candidate_id == c->failover.favorite;
    const int order = compare_logs(c, request);
    if (order == 0 && c->raft.state == RAFT_CANDIDATE && request->candidate_id > c->config.id) {
        /* Each would grant the other's pre-vote and then vote for itself.  The lower id goes first, and asks
         * again because the other node may still have had a leader the last time. */
        c->failover.next_ms = c->now_ms;
        return false;
    }
    if (order >= 0) { /* it gets our pre-vote, and time to store its term */
        c->failover.next_ms = c->now_ms + c->config.heartbeat_ms;
        c->failover.favorite = request->candidate_id;
    }
    return true;
}

bool failover_filter(struct core *c, const struct raft_message *m)
{
    if (!is_active(c))
        return true;
    if (m->type == RAFT_REQUEST_VOTE_RESULT)
        return !(c->failover.favorite != 0 && m->request_vote_result.vote_granted);
    return m->type != RAFT_REQUEST_VOTE || filter_request(c, &m->request_vote);
}
