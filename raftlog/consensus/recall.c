/* Entries whose payload is on the disk only; see recall.h. */
#include "raftlog/consensus/recall.h"

#include <assert.h>
#include <stdlib.h>

#include "assent/error.h"
#include "common/mark.h"
#include "raftlog/consensus/core_state.h"

/* After a read that failed, or found nothing yet. */
#define AGAIN_MS 500

void recall_strip(struct core *c)
{
    struct recall *r = &c->recall;
    const uint64_t durable = c->raft.last_stored, last = c->applied < durable ? c->applied : durable;
    if (c->config.resident_bytes == 0)
        return;
    r->stripped = r->stripped > c->log.base ? r->stripped : c->log.base;
    while (c->log.resident > c->config.resident_bytes && r->stripped < last)
        if (!memlog_strip(&c->log, ++r->stripped))
            return; /* no memory for less memory: this one stays */
}

static void drop(struct recall *r)
{
    for (uint32_t i = 0; i < r->n; i++)
        entry_unref(r->entries[i]);
    free(r->entries);
    r->entries = NULL;
    r->n = 0;
}

void recall_close(struct core *c)
{
    drop(&c->recall);
}

void recall_tick(struct core *c)
{
    if (c->recall.n > 0 && c->now_ms >= c->recall.used_ms + c->config.election_ms)
        drop(&c->recall);
}

static void ask(struct core *c, uint64_t first)
{
    struct recall *r = &c->recall;
    if (r->asked == 0 && c->now_ms >= r->again_ms && c->io.recall(c->io.data, first))
        r->asked = first;
}

uint32_t recall_fill(struct core *c, struct core_peer *peer, uint32_t n)
{
    struct recall *r = &c->recall;
    for (uint32_t i = 0; i < n; i++) {
        const uint64_t index = c->scratch[i]->index;
        if (!c->scratch[i]->bare)
            continue;
        if (index >= r->first && index < r->first + r->n) {
            c->scratch[i] = r->entries[index - r->first];
            r->used_ms = c->now_ms;
            continue;
        }
        /* Nothing is read for a server that would not hear it. */
        if (core_hears_peer(c, peer)) {
            peer->wants = index;
            ask(c, index);
        }
        return i;
    }
    return n;
}

/* Send a follower what it lacked. */
static void send_wanted(struct core *c, struct core_peer *peer)
{
    const struct recall *r = &c->recall;
    const struct raft_server *s = core_server(c, peer->id);
    const uint64_t first = peer->wants, prev_term = memlog_term(&c->log, first - 1);
    if (s == NULL || first <= c->log.base || first < r->first || first >= r->first + r->n ||
        (prev_term == 0 && first > 1))
        return;
    peer->wants = 0;
    const struct raft_message m = {
        .type = RAFT_APPEND_ENTRIES,
        .server_id = peer->id,
        .server_address = s->address,
        .append_entries = {.term = c->raft.current_term,
                           .prev_log_index = first - 1,
                           .prev_log_term = prev_term,
                           .leader_commit = raft_commit_index(&c->raft),
                           .n_entries = (unsigned)(r->first + r->n - first)},
    };
    const uint64_t sent_ms = peer->sent_ms;
    core_send_append(c, &m);
    peer->sent_ms = sent_ms; /* the library knows nothing of this message */
}

int core_recalled(struct core *c, uint64_t now_ms, struct entry *const *entries, uint32_t n)
{
    struct recall *r = &c->recall;
    if (!core_enter(c, now_ms))
        return ASSENT_STOPPED;
    assert(r->asked != 0);
    drop(r);
    r->first = r->asked;
    r->asked = 0;
    r->used_ms = c->now_ms;
    r->entries = n > 0 ? malloc(n * sizeof(struct entry *)) : NULL;
    for (; r->entries != NULL && r->n < n; r->n++) {
        const struct entry *known = memlog_get(&c->log, r->first + r->n);
        if (known == NULL || known->crc != entries[r->n]->crc || known->term != entries[r->n]->term)
            break; /* compacted meanwhile */
        r->entries[r->n] = entry_ref(entries[r->n]);
    }
    if (r->n == 0)
        r->again_ms = c->now_ms + AGAIN_MS;
    MARK_IF(ENTRIES_RECALLED, r->n > 0);
    for (uint32_t i = 0; i < c->peers_n && core_is_leader(c); i++)
        if (c->peers[i].wants != 0)
            send_wanted(c, &c->peers[i]);
    for (uint32_t i = 0; i < c->peers_n && core_is_leader(c); i++)
        if (c->peers[i].wants > c->log.base)
            ask(c, c->peers[i].wants);
    return core_settle(c);
}
