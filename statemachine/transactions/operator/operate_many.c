/* An operator's action on the transactions that a filter or a preview selects, one page at a time. */
#include <stdlib.h>

#include "statemachine/shared/sm.h"
#include "statemachine/transactions/branch.h"
#include "statemachine/transactions/doubt.h"
#include "statemachine/transactions/nest.h"
#include "statemachine/transactions/operator/action.h"
#include "statemachine/transactions/txn_index.h"

#define ACT_BYTES_MAX (UINT64_C(8) << 20)
/* One command acts on about so many branches at most; a page of larger transactions ends earlier. */
#define ACT_BRANCHES_MAX 1000u
/* The same below LEVEL_RELEASE_0_6. */
#define ACT_BYTES_MAX_OLD (UINT64_C(64) << 20)
#ifndef ACT_BRANCHES_MAX_OLD
#define ACT_BRANCHES_MAX_OLD 50000u
#endif

#define REFUSALS_SHOWN 20

/* The transactions a page found, kept over what is done to them. */
struct herd {
    uint32_t n;
    struct store_key *xids;
};

static uint64_t choose_bytes_max(const struct apply *a)
{
    return a->level >= LEVEL_RELEASE_0_6 ? ACT_BYTES_MAX : ACT_BYTES_MAX_OLD;
}

static void herd_add(void *data, struct assent_bytes xid, const struct txn *t)
{
    struct herd *herd = data;
    (void)t;
    key_init(&herd->xids[herd->n]);
    key_tail(&herd->xids[herd->n++], xid);
}

static int refuse_empty_filter(struct apply *a, const char *name)
{
    return refuse(a, ASSENT_INVALID, "%s: this value filters nothing; give another, or leave it out", name);
}

/* A filter that is given but matches everything is usually a variable that was not set.  An empty text is
 * always an error.  False is one if no other filter is left, or if the action cannot be undone. */
static int check_filter(struct apply *a, const struct order *o)
{
    const struct command *c = a->command;
    const struct field *fields = command_schema(c->type)->fields + TXN_ACT_MANY_FILTER;
    const char *empty = NULL;
    bool given = arg_present(c, TXN_ACT_MANY_ONLY);
    const struct codec_node *rows = codec_at(c->args, TXN_ACT_MANY_ONLY);
    for (uint32_t i = 0; i < codec_size(rows); i++) {
        const struct assent_bytes status = codec_as_bytes(codec_at(codec_at(rows, i), PREVIEWED_STATUS));
        if (status.size > 0 && txn_status_by_name(status) == 0)
            return refuse(a, ASSENT_INVALID, "status: no such status");
    }
    for (uint32_t i = 0; i < QUERY_TXN_LIST_NR; i++) {
        const uint32_t at = TXN_ACT_MANY_FILTER + i;
        if (i == QUERY_TXN_LIST_AFTER || i == QUERY_TXN_LIST_LIMIT || i == QUERY_TXN_LIST_ORDER ||
            !arg_present(c, at))
            continue;
        if (a->level < LEVEL_STRICT_FILTERS)
            given = true;
        else if (fields[i].kind == FIELD_UINT)
            given |=
                arg_uint(c, at, 0) > 0 || (i != QUERY_TXN_LIST_FROM_US && i != QUERY_TXN_LIST_OLDER_THAN_MS);
        else if (fields[i].kind == FIELD_BOOL ? arg_bool(c, at, false) : arg_bytes(c, at).size > 0)
            given = true;
        else if (fields[i].kind != FIELD_BOOL && a->level >= LEVEL_NO_EMPTY_VALUES)
            return refuse_empty_filter(a, fields[i].name);
        else
            empty = fields[i].name;
    }
    if (empty != NULL && (!given || o->act == ACT_FORCE || o->act == ACT_BACK || o->act == ACT_SETTLE))
        return refuse_empty_filter(a, empty);
    if (!given)
        return refuse(a, ASSENT_INVALID,
                      "say which transactions: status, mode, olderThanMs or another filter");
    return ASSENT_OK;
}

static void place_of(struct assent_bytes xid, const struct txn *t, struct txn_place *place)
{
    place->created_us = t->created_us;
    key_init(&place->name);
    key_tail(&place->name, scoped_name(xid, NULL));
}

static uint64_t measure_branches(struct store_txn *store, struct assent_bytes xid, const struct txn *t)
{
    struct branch_plan plan;
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < t->branches && branch_plan_load_head(store, xid, i, &plan); i++)
        bytes += plan.row_size;
    return bytes;
}

static struct assent_bytes get_previewed_xid(const struct codec_node *rows, uint32_t i)
{
    return codec_as_bytes(codec_at(codec_at(rows, i), PREVIEWED_XID));
}

/* The index of the first row with this xid, or the number of rows. */
static uint32_t find_previewed_row(const struct codec_node *rows, struct assent_bytes xid)
{
    uint32_t i = 0;
    while (i < codec_size(rows) && !bytes_equal(get_previewed_xid(rows, i), xid))
        i++;
    return i;
}

/* Empty if the command names none. */
static struct assent_bytes find_previewed_state(const struct apply *a, struct assent_bytes xid)
{
    const struct codec_node *rows = codec_at(a->command->args, TXN_ACT_MANY_ONLY);
    const uint32_t i = find_previewed_row(rows, scoped_name(xid, NULL));
    return codec_as_bytes(codec_at(codec_at(rows, i), PREVIEWED_STATE));
}

/* As txn_page(), among the rows of `only` and in their order.  A transaction that is no longer what the
 * preview showed is passed over. */
static bool find_previewed(struct apply *a, const struct txn_filter *f, struct herd *herd,
                           struct txn_place *next)
{
    const struct codec_node *rows = codec_at(a->command->args, TXN_ACT_MANY_ONLY);
    uint32_t i = f->range.after != NULL ? find_previewed_row(rows, key_bytes(&f->after.name)) + 1 : 0;
    for (; i < codec_size(rows) && herd->n < f->limit; i++) {
        const struct assent_bytes name = get_previewed_xid(rows, i);
        const struct assent_bytes status = codec_as_bytes(codec_at(codec_at(rows, i), PREVIEWED_STATUS));
        const uint64_t created_us = codec_as_uint(codec_at(codec_at(rows, i), PREVIEWED_CREATED_US));
        struct store_key xid;
        struct txn t;
        key_init(&xid);
        if (f->range.ns.size > 0) {
            key_tail(&xid, f->range.ns);
            key_u8(&xid, NAMESPACE_MARK);
        }
        key_tail(&xid, name);
        if (find_previewed_row(rows, name) == i && txn_load(a->txn, key_bytes(&xid), &t) &&
            (uint64_t)wall_of(a->wall, t.created_us) == created_us &&
            (status.size == 0 || txn_status_by_name(status) == t.status) &&
            txn_filter_matches(a->txn, f, key_bytes(&xid), &t)) {
            herd_add(herd, key_bytes(&xid), &t);
            place_of(key_bytes(&xid), &t, next);
        }
    }
    return i < codec_size(rows);
}

/* Find the page of a TXN_ACT_MANY.  The caller frees `herd->xids`.  `*more`: `next` is where another
 * begins. */
static int find_page(struct apply *a, const struct order *o, struct herd *herd, struct txn_place *next,
                     bool *more)
{
    struct txn_filter f;
    if (o->act == ACT_SKIP)
        return refuse(a, ASSENT_INVALID, "act: a branch is skipped in one transaction at a time");
    int rv = order_check(a, o);
    if (rv == ASSENT_OK)
        rv = txn_filter_parse(a, TXN_ACT_MANY_FILTER, &f);
    if (rv == ASSENT_OK)
        rv = check_filter(a, o);
    if (rv != ASSENT_OK)
        return rv;
    if (o->act != ACT_SETTLE)
        f.range.statuses &= txn_unfinished();
    else if (f.range.outcomes == 0)
        f.range.outcomes = doubt_outcomes(doubt_find_decision(o->decision));
    if (a->level >= LEVEL_ACT_BYTES)
        f.branch_bytes_max = choose_bytes_max(a);
    f.branches_max = a->level >= LEVEL_RELEASE_0_6 ? ACT_BRANCHES_MAX : 0;
    herd->xids = calloc(f.limit, sizeof(*herd->xids));
    assert(herd->xids != NULL);
    *more = arg_present(a->command, TXN_ACT_MANY_ONLY) ? find_previewed(a, &f, herd, next)
                                                       : txn_page(a->txn, &f, herd_add, herd, next);
    return ASSENT_OK;
}

static void write_refusal(const struct apply *a, struct codec_writer *out, struct assent_bytes xid, int code)
{
    codec_map(out, 2);
    codec_pair_text(out, "xid", scoped_name(xid, NULL));
    codec_pair_text(out, "error",
                    a->detail[0] != '\0' ? text_cut(bytes_of(a->detail), sizeof a->detail)
                                         : bytes_of(assent_error_name(code)));
}

/* The same act to a page of unfinished transactions, each as if it were alone: one that refuses
 * is counted and passed over.  Answers how many, and where the next page begins; nil: that
 * was all. */
int txn_act_many(struct apply *a)
{
    struct order o = read_order(a);
    const struct decision decision = read_decision(a, &o);
    struct herd herd = {.n = 0};
    struct txn_place next, last;
    bool more;
    const int rv = find_page(a, &o, &herd, &next, &more);
    if (rv != ASSENT_OK)
        return rv;
    const uint64_t branches_max = a->level >= LEVEL_RELEASE_0_6 ? ACT_BRANCHES_MAX : ACT_BRANCHES_MAX_OLD;
    uint64_t acted = 0, refused = 0, branches = 0, bytes = 0;
    struct codec_writer refusals;
    codec_writer_init(&refusals);
    for (uint32_t i = 0; i < herd.n; i++) {
        struct txn t;
        bool there = txn_load(a->txn, key_bytes(&herd.xids[i]), &t);
        assert(there); /* an act removes nothing */
        if (i > 0 && decision_lacks_evidence(a->txn, key_bytes(&herd.xids[i]), &t, &decision)) {
            next = last; /* the leader has had time only for those before */
            more = true;
            break;
        }
        place_of(key_bytes(&herd.xids[i]), &t, &last);
        o.state = find_previewed_state(a, key_bytes(&herd.xids[i]));
        branches += t.branches + (o.state.size > 0 ? t.children : 0);
        if (a->level >= LEVEL_ACT_BYTES)
            bytes += measure_branches(a->txn, key_bytes(&herd.xids[i]), &t);
        a->detail[0] = '\0';
        const int code = act_one(a, key_bytes(&herd.xids[i]), &t, &o);
        if (code == ASSENT_OK)
            acted++;
        else if (refused++ < REFUSALS_SHOWN)
            write_refusal(a, &refusals, key_bytes(&herd.xids[i]), code);
        if (o.act == ACT_SETTLE) /* a parent further down the page may be waiting for this one */
            nest_settle(a);
        if ((branches >= branches_max || bytes >= choose_bytes_max(a)) && i + 1 < herd.n) {
            next = last;
            more = true;
            break;
        }
    }
    free(herd.xids);
    const bool explains = refused > 0 && a->level >= LEVEL_STRICT_FILTERS;
    codec_map(a->out, explains ? 4 : 3);
    codec_pair_uint(a->out, "acted", acted);
    codec_pair_uint(a->out, "refused", refused);
    if (explains) {
        codec_cstr(a->out, "refusals");
        codec_list(a->out, refused < REFUSALS_SHOWN ? (uint32_t)refused : REFUSALS_SHOWN);
        codec_raw(a->out, codec_written(&refusals));
    }
    codec_writer_close(&refusals);
    codec_cstr(a->out, "next");
    if (more)
        txn_place_write(a, &next);
    else
        codec_nil(a->out);
    return ASSENT_OK;
}

/* ---- for the leader */

uint32_t sm_list_subjects(struct sm *sm, const struct command *command, int64_t now_us, sm_subject_cb cb,
                          void *data)
{
    struct apply a;
    struct herd herd = {.n = 0};
    struct store_key one;
    struct txn_place next;
    bool more;
    sm_begin_query(sm, &a);
    a.command = command;
    a.now_us = now_us > a.now_us ? now_us : a.now_us;
    const struct order o = read_order(&a);
    const struct decision decision = read_decision(&a, &o);
    if (decision.kind == DECIDES_NOTHING)
        return 0;
    if (command->type == COMMAND_TXN_ACT_MANY) {
        (void)find_page(&a, &o, &herd, &next, &more); /* apply refuses it in the same way */
    } else {
        herd.xids = &one;
        herd_add(&herd, arg_bytes(command, command->type == COMMAND_TXN_ACT ? TXN_ACT_XID : TXN_RESUME_XID),
                 NULL);
    }
    for (uint32_t i = 0; i < herd.n; i++) {
        struct txn t;
        if (txn_load(a.txn, key_bytes(&herd.xids[i]), &t))
            decision_list_subjects(a.txn, key_bytes(&herd.xids[i]), &t, &decision, cb, data);
    }
    if (herd.xids != &one)
        free(herd.xids);
    return o.override_at + 1;
}
