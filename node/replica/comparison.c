/* The exchange of samples and the vote on them; see comparison.h. */
#include "node/replica/comparison.h"

#include <inttypes.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/codec/bytes.h"
#include "node/replica/context.h"
#include "node/replica/rebuild.h"
#include "raftlog/format/wire.h"

#define ROUND_MS 500
/* Older samples may be those of a state that their node has replaced since. */
#define SAMPLES_AGE_MS_MAX 2000
/* A difference counts as a dispute after so many rounds.  Until then a majority may still report. */
#define DISPUTE_ROUNDS 10
#define MESSAGE_BYTES  (1 + sizeof(uint64_t) * (2 + 2 * SM_SAMPLES))

/* The samples of the voters that take part. */
struct voters {
    const struct sm_sample *samples[ASSENT_NODES_MAX];
    uint32_t n, majority;
};

/* The votes at one index. */
struct tally {
    bool differs, has_majority;
    uint64_t digest; /* of the majority */
};

static bool is_comparable(const struct node *node, const struct raftlog_peer *peer)
{
    const struct assent_bytes version = node_advert_get(bytes_of(node->advert), "version");
    return !peer->self && peer->connected && peer->level_newest == LEVEL_NEWEST &&
           bytes_equal(node_advert_get(peer->advert, "version"), version);
}

/* ---- messages ---- */

static void send_samples(struct node *node, const struct sm_sample *own)
{
    uint8_t message[MESSAGE_BYTES];
    struct wire_writer w = {message};
    struct raftlog_peer peer;
    wire_put(&w, COMPARISON_MESSAGE, 1);
    wire_put(&w, node->term, 8);
    wire_put(&w, node->leader, 8);
    for (int k = 0; k < SM_SAMPLES; k++) {
        wire_put(&w, own[k].index, 8);
        wire_put(&w, own[k].digest, 8);
    }
    for (uint32_t i = 0; raftlog_member_at(node->log, i, &peer); i++)
        if (is_comparable(node, &peer)) /* the next round replaces a lost message */
            (void)raftlog_post(node->log, peer.id, (struct assent_bytes){message, sizeof message});
}

/* The slot of this peer, or else the one that was used longest ago. */
static struct peer_samples *select_slot(struct comparison *c, uint64_t id)
{
    struct peer_samples *oldest = c->peers;
    for (struct peer_samples *p = c->peers; p < c->peers + ASSENT_NODES_MAX; p++) {
        if (p->id == id)
            return p;
        if (p->received_ms < oldest->received_ms)
            oldest = p;
    }
    return oldest;
}

bool comparison_receive(struct comparison *c, uint64_t from, struct assent_bytes message)
{
    if (message.size != MESSAGE_BYTES || message.base[0] != COMPARISON_MESSAGE)
        return false;
    struct wire_reader r = {message.base + 1, message.size - 1, true};
    struct peer_samples *p = select_slot(c, from);
    p->id = from;
    p->received_ms = uv_now(c->node->loop);
    p->term = wire_get(&r, 8);
    p->leader = wire_get(&r, 8);
    for (int k = 0; k < SM_SAMPLES; k++) {
        p->samples[k].index = wire_get(&r, 8);
        p->samples[k].digest = wire_get(&r, 8);
    }
    return true;
}

/* ---- the vote ---- */

static struct voters gather_voters(struct comparison *c, const struct sm_sample *own)
{
    const struct node *node = c->node;
    struct voters v = {.n = 0};
    struct raftlog_peer peer;
    uint32_t all = 0;
    for (uint32_t i = 0; i < ASSENT_NODES_MAX && raftlog_member_at(node->log, i, &peer); i++) {
        if (!peer.voter)
            continue;
        all++;
        const struct peer_samples *p = select_slot(c, peer.id);
        if (peer.self)
            v.samples[v.n++] = own;
        else if (is_comparable(node, &peer) && p->id == peer.id && p->term == node->term &&
                 p->leader == node->leader && uv_now(node->loop) - p->received_ms <= SAMPLES_AGE_MS_MAX)
            v.samples[v.n++] = p->samples;
    }
    v.majority = all / 2 + 1;
    return v;
}

static struct tally count_votes(const struct voters *v, int k, struct sm_sample own)
{
    struct tally t = {.differs = false};
    for (uint32_t i = 0; i < v->n; i++) {
        const struct sm_sample vote = v->samples[i][k];
        uint32_t votes = 0;
        if (vote.index != own.index)
            continue;
        for (uint32_t other = 0; other < v->n; other++)
            votes += v->samples[other][k].index == vote.index && v->samples[other][k].digest == vote.digest;
        t.differs = t.differs || vote.digest != own.digest;
        if (votes >= v->majority) {
            t.has_majority = true;
            t.digest = vote.digest;
        }
    }
    return t;
}

static void exit_diverged(struct node *node, struct sm_sample own, uint64_t majority_digest)
{
    const int error = rebuild_request(node->config->data);
    log_write(&node->logger, LOG_ERROR, "replica_diverged",
              "index=%" PRIu64 " digest=%016" PRIx64 " majority_digest=%016" PRIx64 " reason=\"%s%s\"",
              own.index, own.digest, majority_digest,
              error == 0
                  ? "the state of this node differs from that of the majority; the next start rebuilds "
                    "it from the leader"
                  : "the state of this node differs from that of the majority; empty its data "
                    "directory, in which it cannot write: ",
              error == 0 ? "" : strerror(error));
    _exit(NODE_EXIT_BROKEN);
}

static void note_difference(struct comparison *c, struct sm_sample own)
{
    if (c->rounds_differing == 0)
        c->differing_index = own.index;
    if (c->disputed || ++c->rounds_differing < DISPUTE_ROUNDS)
        return;
    c->disputed = true;
    log_write(&c->node->logger, LOG_ERROR, "replicas_disagree",
              "index=%" PRIu64 " digest=%016" PRIx64 " reason=\"%s\"", own.index, own.digest,
              "the states of the nodes differ, and no majority of the voters has the same one");
}

static void note_agreement(struct comparison *c, uint64_t index)
{
    if (c->disputed)
        log_write(&c->node->logger, LOG_INFO, "replicas_agree", "index=%" PRIu64, index);
    c->confirmed_index = MAX(c->confirmed_index, index);
    c->disputed = false;
    c->rounds_differing = 0;
}

static void compare_samples(struct comparison *c, const struct sm_sample *own)
{
    const struct voters voters = gather_voters(c, own);
    bool differs = false;
    for (int k = 0; k < SM_SAMPLES && own[k].index != 0; k++) {
        const struct tally t = count_votes(&voters, k, own[k]);
        if (t.has_majority && t.digest != own[k].digest)
            exit_diverged(c->node, own[k], t.digest);
        if (t.has_majority) {
            if (own[k].index >= c->differing_index) /* an earlier agreement settles nothing */
                note_agreement(c, own[k].index);
            return;
        }
        if (t.differs && !differs)
            note_difference(c, own[k]);
        differs = differs || t.differs;
    }
}

static void on_round(uv_timer_t *timer)
{
    struct comparison *c = timer->data;
    struct node *node = c->node;
    if (node->log == NULL || node->leader == 0 || node_stops(node) || !node_sm_enter(node))
        return;
    send_samples(node, sm_read_samples(node->sm));
    compare_samples(c, sm_read_samples(node->sm));
    node_sm_leave(node);
}

void comparison_start(struct comparison *c, struct node *node)
{
    *c = (struct comparison){.node = node};
    uv_timer_init(node->loop, &c->timer);
    c->timer.data = c;
    uv_timer_start(&c->timer, on_round, ROUND_MS, ROUND_MS);
}

void comparison_close(struct comparison *c)
{
    uv_close((uv_handle_t *)&c->timer, NULL);
}
