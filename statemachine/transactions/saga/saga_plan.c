/* The plan of a saga: its steps and which of them come after which, checked and kept.
 *
 * Without `concurrent` a step comes after the one before it, and nothing is stored.  With it, a
 * step comes after those it names, and each step keeps a row with both its neighbourhoods:
 * actions go on to the steps after it, compensations to the steps before. */
#include <stdio.h>
#include <stdlib.h>

#include "statemachine/shared/usage.h"
#include "statemachine/transactions/delivery/broker.h"
#include "statemachine/transactions/result.h"
#include "statemachine/transactions/saga/saga.h"
#include "statemachine/transactions/txn_begin.h"

/* All the steps that all steps name: four for each of the largest saga. */
#define SAGA_EDGES_MAX (4u * ASSENT_BRANCHES_MAX)

static const struct codec_node *steps_of(const struct apply *a)
{
    return codec_at(a->command->args, SAGA_SUBMIT_STEPS);
}

const struct codec_node *saga_plan_before(const struct apply *a, uint32_t i)
{
    return codec_at(codec_at(steps_of(a), i), SAGA_STEP_AFTER);
}

static int parse_step(struct apply *a, struct saga_plan *p, uint32_t i)
{
    const struct codec_node *args = codec_at(steps_of(a), i);
    struct branch_plan *s = &p->steps[i];
    *s = (struct branch_plan){
        .registered_us = a->now_us,
        .forward = SM_OP_ACTION,
        .name = codec_as_bytes(codec_at(args, SAGA_STEP_BRANCH)),
        .payload = codec_as_bytes(codec_at(args, SAGA_STEP_PAYLOAD)),
        .header_map = codec_at(args, SAGA_STEP_HEADERS),
        .timeout_ms = (uint32_t)codec_as_uint(codec_at(args, SAGA_STEP_TIMEOUT_MS)),
    };
    s->url[SM_OP_ACTION] = codec_as_bytes(codec_at(args, SAGA_STEP_ACTION_URL));
    s->url[SM_OP_COMPENSATE] = codec_as_bytes(codec_at(args, SAGA_STEP_COMPENSATE_URL));
    s->acknowledge_ms = codec_as_uint(codec_at(args, SAGA_STEP_ACKNOWLEDGE_MS));
    if (a->level < LEVEL_RELEASE_0_6)
        s->acknowledge_ms &= UINT32_MAX;
    s->content.base64 = codec_kind(codec_at(args, SAGA_STEP_PAYLOAD_BASE64)) != CODEC_NIL;
    s->content.key_base64 = codec_as_bytes(codec_at(args, SAGA_STEP_KEY_BASE64));
    s->content.has_key = codec_kind(codec_at(args, SAGA_STEP_KEY_BASE64)) != CODEC_NIL;
    const bool publishes =
        broker_takes_step(a, s, s->url[SM_OP_ACTION]) || broker_takes_step(a, s, s->url[SM_OP_COMPENSATE]);
    const bool needs_message =
        (s->content.has_key && !publishes) || codec_as_bool(codec_at(args, SAGA_STEP_TOMBSTONE));
    if (a->level < LEVEL_RELEASE_0_6 && (s->content.base64 || needs_message))
        return refuse(a, ASSENT_INVALID,
                      "payloadBase64, keyBase64, tombstone: only in the steps of a message");
    if (needs_message)
        return refuse(a, ASSENT_INVALID,
                      "keyBase64, tombstone: a key needs a broker, and a tombstone a message");
    if (s->content.base64 && codec_kind(codec_at(args, SAGA_STEP_PAYLOAD)) != CODEC_NIL)
        return refuse(a, ASSENT_INVALID, "payload, payloadBase64: a step has only one of them");
    if (s->content.base64)
        s->payload = codec_as_bytes(codec_at(args, SAGA_STEP_PAYLOAD_BASE64));
    if (s->name.size == 0) {
        if (i < 99)
            memcpy(p->names[i], (char[]){(char)('0' + (i + 1) / 10), (char)('0' + (i + 1) % 10), 0}, 3);
        else
            snprintf(p->names[i], sizeof(p->names[i]), "%u", i + 1);
        s->name = bytes_of(p->names[i]);
    }
    int rv = branch_plan_check(a, args, SAGA_STEP_OPTIONS, s);
    if (rv == ASSENT_OK)
        rv = result_parse_options(a, args, SAGA_STEP_KEEP_RESULT, s);
    if (a->level >= LEVEL_WAITS_COMPENSATED && s->acknowledge_ms > 0 && s->url[SM_OP_ACTION].size == 0 &&
        s->url[SM_OP_COMPENSATE].size > 0)
        s->keep_result = true; /* nothing else tells the compensation what to undo */
    return rv;
}

/* Every step named exists, none is named by itself; count them. */
static int check_edges(struct apply *a, const struct txn *t, struct saga_plan *p)
{
    for (uint32_t i = 0; i < p->n; i++) {
        const struct codec_node *before = saga_plan_before(a, i);
        p->edges += codec_size(before);
        if (p->edges > SAGA_EDGES_MAX)
            return refuse(a, ASSENT_LIMIT, "after: more than %u in all", SAGA_EDGES_MAX);
        for (uint32_t k = 0; k < codec_size(before); k++) {
            const struct codec_node *n = codec_at(before, k);
            if (codec_kind(n) != CODEC_UINT || codec_as_uint(n) >= p->n)
                return refuse(a, ASSENT_INVALID, "after: the numbers of steps, 0 for the first");
            if (!t->saga.concurrent && codec_as_uint(n) >= i)
                return refuse(a, ASSENT_INVALID, "after: step %u would wait for itself", i);
        }
    }
    return ASSENT_OK;
}

/* Turn "before" around: behind[behind_at[i]..behind_at[i + 1]] are the steps after step i. */
static void turn_edges(struct apply *a, struct saga_plan *p)
{
    p->behind_at = calloc(p->n + 2, sizeof(uint32_t));
    p->behind = calloc(p->edges, sizeof(uint32_t));
    assert(p->behind_at != NULL && p->behind != NULL);
    for (uint32_t i = 0; i < p->n; i++)
        for (uint32_t k = 0; k < codec_size(saga_plan_before(a, i)); k++)
            p->behind_at[codec_as_uint(codec_at(saga_plan_before(a, i), k)) + 2]++;
    for (uint32_t i = 2; i < p->n + 2; i++)
        p->behind_at[i] += p->behind_at[i - 1];
    for (uint32_t i = 0; i < p->n; i++)
        for (uint32_t k = 0; k < codec_size(saga_plan_before(a, i)); k++) {
            uint64_t before = codec_as_uint(codec_at(saga_plan_before(a, i), k));
            p->behind[p->behind_at[before + 1]++] = i;
        }
}

/* Take away steps that wait for nothing until none is left; what remains waits for
 * itself (Kahn). */
static int check_cycles(struct apply *a, const struct saga_plan *p)
{
    uint32_t *waiting = calloc(p->n, sizeof(uint32_t)), *ready = calloc(p->n, sizeof(uint32_t));
    uint32_t n = 0, done = 0;
    assert(waiting != NULL && ready != NULL);
    for (uint32_t i = 0; i < p->n; i++) {
        waiting[i] = codec_size(saga_plan_before(a, i));
        if (waiting[i] == 0)
            ready[n++] = i;
    }
    for (; n > 0; done++) {
        uint32_t i = ready[--n];
        for (uint32_t k = p->behind_at[i]; k < p->behind_at[i + 1]; k++)
            if (--waiting[p->behind[k]] == 0)
                ready[n++] = p->behind[k];
    }
    free(waiting);
    free(ready);
    if (done < p->n)
        return refuse(a, ASSENT_INVALID, "after: steps wait for each other in a circle");
    return ASSENT_OK;
}

static const char *find_race(const struct apply *a, const struct txn *t, uint32_t from, uint32_t to)
{
    if (!t->saga.concurrent)
        return result_check_order(from, to);
    const struct codec_node *before = saga_plan_before(a, to);
    for (uint32_t i = 0; i < codec_size(before); i++)
        if (codec_as_uint(codec_at(before, i)) == from)
            return NULL;
    return "must be among the steps in after";
}

int saga_plan_parse(struct apply *a, struct txn *t, struct saga_plan *p)
{
    *p = (struct saga_plan){.n = codec_size(steps_of(a))};
    if (p->n == 0)
        return ASSENT_OK;
    if (p->n > ASSENT_BRANCHES_MAX)
        return refuse(a, ASSENT_LIMIT, "more than %d steps", ASSENT_BRANCHES_MAX);
    p->steps = calloc(p->n, sizeof(*p->steps));
    p->names = calloc(p->n, sizeof(*p->names));
    assert(p->steps != NULL && p->names != NULL);
    int rv = ASSENT_OK;
    for (uint32_t i = 0; i < p->n && rv == ASSENT_OK; i++)
        rv = parse_step(a, p, i);
    if (rv == ASSENT_OK)
        rv = txn_names_check(a, p->steps, p->n);
    if (rv == ASSENT_OK)
        rv = check_edges(a, t, p);
    if (rv == ASSENT_OK)
        rv = result_check_sources(a, t, p->steps, p->n, find_race);
    t->saga.edges = t->saga.concurrent && p->edges > 0;
    if (rv != ASSENT_OK || !t->saga.edges)
        return rv;
    turn_edges(a, p);
    return check_cycles(a, p);
}

/* DTM's clients get what DTM accepts. */
int saga_plan_check_actions(struct apply *a, const struct txn *t, const struct saga_plan *p)
{
    for (uint32_t i = 0; i < p->n && a->level >= LEVEL_RELEASE_0_6 && t->style != SM_STYLE_DTM; i++) {
        const struct branch_plan *s = &p->steps[i];
        if (s->url[SM_OP_ACTION].size == 0 && s->url[SM_OP_COMPENSATE].size > 0 && !branch_only_waits(a, s))
            return refuse(
                a, ASSENT_INVALID,
                "actionUrl: the step %.*s needs one, because a guard skips a compensation without an action",
                (int)s->name.size, (const char *)s->name.base);
    }
    return ASSENT_OK;
}

bool saga_plan_asynchronous(const struct saga_plan *p)
{
    for (uint32_t i = 0; i < p->n; i++)
        if (p->steps[i].acknowledge_ms > 0)
            return true;
    return false;
}

void saga_plan_close(struct saga_plan *p)
{
    free(p->steps);
    free(p->names);
    free(p->behind_at);
    free(p->behind);
}

void saga_edges_put(struct apply *a, struct assent_bytes xid, const struct saga_plan *p)
{
    for (uint32_t i = 0; i < p->n; i++) {
        const struct codec_node *before = saga_plan_before(a, i);
        uint32_t n_before = codec_size(before), n_behind = p->behind_at[i + 1] - p->behind_at[i];
        size_t room = 4 * (2 + (size_t)n_before + n_behind);
        struct row_writer w = {malloc(room), 0, room};
        assert(w.base != NULL);
        row_put_u32(&w, n_before);
        for (uint32_t k = 0; k < n_before; k++)
            row_put_u32(&w, (uint32_t)codec_as_uint(codec_at(before, k)));
        row_put_u32(&w, n_behind);
        for (uint32_t k = p->behind_at[i]; k < p->behind_at[i + 1]; k++)
            row_put_u32(&w, p->behind[k]);
        struct store_key key;
        branch_key(&key, xid, BRANCH_KEY_EDGES, i);
        usage_put(a->txn, STORE_BRANCHES, key_bytes(&key), row_written(&w));
        free(w.base);
    }
}

uint32_t *saga_edges(struct store_txn *store, struct assent_bytes xid, uint32_t ordinal, bool behind,
                     uint32_t *n)
{
    struct store_key key;
    branch_key(&key, xid, BRANCH_KEY_EDGES, ordinal);
    struct assent_bytes r;
    bool there = store_get(store, STORE_BRANCHES, key_bytes(&key), &r);
    assert(there);
    *n = row_take_u32(&r);
    if (behind) {
        row_take(&r, 4 * (size_t)*n);
        *n = row_take_u32(&r);
    }
    uint32_t *list = malloc(*n > 0 ? *n * sizeof(*list) : 1);
    assert(list != NULL);
    for (uint32_t i = 0; i < *n; i++)
        list[i] = row_take_u32(&r);
    return list;
}

bool saga_edges_same(struct apply *a, struct assent_bytes xid, const struct saga_plan *p)
{
    for (uint32_t i = 0; i < p->n; i++) {
        const struct codec_node *before = saga_plan_before(a, i);
        uint32_t n;
        uint32_t *there = saga_edges(a->txn, xid, i, false, &n);
        bool same = n == codec_size(before);
        for (uint32_t k = 0; k < n && same; k++)
            same = there[k] == codec_as_uint(codec_at(before, k));
        free(there);
        if (!same)
            return false;
    }
    return true;
}
