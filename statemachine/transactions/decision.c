/* Which evidence an operator's decision depends on, and what follows from it. */
#include "statemachine/transactions/decision.h"

#include <stdio.h>
#include <stdlib.h>

#include "statemachine/resources/resource.h"
#include "statemachine/transactions/database.h"
#include "statemachine/transactions/kind.h"
#include "statemachine/transactions/nest.h"

#define REFUSAL_DETAIL_BYTES_MAX 170 /* so that the whole refusal fits */

static bool is_decided(const struct txn *t)
{
    return txn_stands(t) == TXN_COMMITTING || txn_stands(t) == TXN_ROLLING_BACK || txn_ended(t->status);
}

static bool is_decided_by_sender(const struct txn *t)
{
    return txn_find_decider(t) == DECIDER_SENDER;
}

static bool awaits_sender(const struct txn *t)
{
    return (is_decided_by_sender(t) && !is_decided(t)) || txn_awaits_caller(t);
}

/* Skipping the query of a message commits it.  A message that continues is decided by its sender, and a
 * workflow repeats its lost steps. */
static enum decision_kind find_kind(const struct txn *t, const struct decision *d)
{
    if (d->kind == DECIDES_SKIP && awaits_sender(t) && bytes_equal(d->branch, bytes_of(SM_WHOLE)))
        return DECIDES_COMMIT;
    if (d->kind == DECIDES_CONTINUE && !txn_can_nest(t))
        return DECIDES_NOTHING;
    return d->kind;
}

/* ---- what is needed ---- */

/* No branch commits before the log has the decision, so an undecided transaction has something to show only
 * if a restore may have lost that decision. */
static bool needs_evidence(struct store_txn *store, struct assent_bytes xid, const struct txn *t,
                           const struct decision *d)
{
    const enum decision_kind kind = find_kind(t, d);
    const bool has_databases = txn_find_databases(t->mode) != DATABASES_NONE;
    struct branch_plan plan;
    uint32_t ordinal;
    if (kind == DECIDES_NOTHING || txn_awaits_caller(t))
        return false;
    if (kind == DECIDES_SKIP)
        return branch_load_head(store, xid, d->branch, &ordinal, &plan) && database_has(&plan);
    if (is_decided(t))
        return kind == DECIDES_STOP && has_databases;
    return is_decided_by_sender(t) || (t->restored && (has_databases || t->children > 0));
}

static bool has_open_databases(const struct txn *t)
{
    return txn_find_databases(t->mode) != DATABASES_NONE && !is_decided(t);
}

static void list_nested(struct store_txn *store, struct assent_bytes xid, const struct txn *t, bool around,
                        sm_subject_cb cb, void *data)
{
    uint32_t n;
    struct store_key *children = nest_list_children(store, xid, t, &n);
    for (uint32_t i = 0; i < n; i++) {
        const struct sm_subject subject = {
            .xid = key_bytes(&children[i]), .nested = true, .around = around, .restored = true};
        struct txn child;
        if (!txn_load(store, subject.xid, &child) || child.status == TXN_STOPPED)
            continue;
        if (has_open_databases(&child))
            cb(data, &subject);
        list_nested(store, subject.xid, &child, around, cb, data);
    }
    free(children);
}

/* The lost cluster may have got its vote, and have committed the outermost transaction. */
static void list_around(struct store_txn *store, struct assent_bytes own, const struct txn *t,
                        sm_subject_cb cb, void *data)
{
    struct txn top;
    const struct store_key xid = nest_find_top(store, own, t);
    if (!nest_inside(store, t) || !txn_load(store, key_bytes(&xid), &top))
        return;
    if (has_open_databases(&top))
        cb(data,
           &(struct sm_subject){.xid = key_bytes(&xid), .nested = true, .around = true, .restored = true});
    list_nested(store, key_bytes(&xid), &top, true, cb, data);
}

void decision_list_subjects(struct store_txn *store, struct assent_bytes xid, const struct txn *t,
                            const struct decision *d, sm_subject_cb cb, void *data)
{
    if (!needs_evidence(store, xid, t, d))
        return;
    const bool one_branch = find_kind(t, d) == DECIDES_SKIP;
    struct sm_subject subject = {.xid = xid, .restored = t->restored && !one_branch};
    if (one_branch)
        subject.branch = d->branch;
    cb(data, &subject);
    if (!subject.restored || is_decided(t))
        return;
    list_nested(store, xid, t, false, cb, data);
    if (find_kind(t, d) == DECIDES_ROLLBACK)
        list_around(store, xid, t, cb, data);
}

static const struct codec_node *find_evidence(const struct decision *d, struct assent_bytes xid)
{
    for (uint32_t i = 0; i < codec_size(d->evidence); i++) {
        const struct codec_node *entry = codec_at(d->evidence, i);
        if (bytes_equal(codec_as_bytes(codec_at(entry, EVIDENCE_XID)), scoped_name(xid, NULL)))
            return entry;
    }
    return NULL;
}

bool decision_lacks_evidence(struct store_txn *store, struct assent_bytes xid, const struct txn *t,
                             const struct decision *d)
{
    return codec_kind(d->evidence) == CODEC_LIST && needs_evidence(store, xid, t, d) &&
           find_evidence(d, xid) == NULL;
}

/* ---- what follows ---- */

/* A skipped cancel leaves no tombstone, so an AT try that is still running can commit afterwards. */
static enum txn_outcome compare_skip(const struct apply *a, const struct txn *t, uint64_t found)
{
    const uint64_t late = txn_find_databases(t->mode) == DATABASES_UNDO_LOG && a->level >= LEVEL_LATE_TRIES
                              ? SM_FOUND_ABSENT
                              : 0;
    const enum txn_status stands = txn_stands(t);
    const uint64_t against = stands == TXN_ROLLING_BACK ? SM_FOUND_COMMITTED
                             : stands == TXN_COMMITTING ? SM_FOUND_ROLLED_BACK
                                                        : SM_FOUND_ROLLED_BACK | SM_FOUND_ABSENT;
    const uint64_t unproven = stands == TXN_ROLLING_BACK ? SM_FOUND_PREPARED | late
                              : stands == TXN_COMMITTING ? SM_FOUND_PREPARED | SM_FOUND_ABSENT
                                                         : 0;
    if ((found & against) != 0)
        return TXN_OUTCOME_HEURISTIC;
    return (found & (unproven | SM_FOUND_UNREADABLE)) != 0 ? TXN_OUTCOME_UNVERIFIED : TXN_OUTCOME_NONE;
}

static bool is_followed(enum decision_kind kind, uint64_t found)
{
    return (kind == DECIDES_COMMIT && (found & SM_FOUND_COMMITTED) != 0) ||
           (kind == DECIDES_ROLLBACK && (found & SM_FOUND_ROLLED_BACK) != 0);
}

/* One branch that has followed a decision proves it, whatever the unreadable ones show. */
static enum txn_outcome compare_evidence(const struct apply *a, const struct txn *t, enum decision_kind kind,
                                         uint64_t found)
{
    const bool committed = (found & SM_FOUND_COMMITTED) != 0,
               rolled_back = (found & SM_FOUND_ROLLED_BACK) != 0;
    if (kind == DECIDES_SKIP)
        return compare_skip(a, t, found);
    /* A registered branch that is not prepared may still run, and the commit checks it. */
    if (kind == DECIDES_CONTINUE && (committed || (found & SM_FOUND_LOST_ROLLBACK) != 0))
        return TXN_OUTCOME_HEURISTIC;
    if ((kind == DECIDES_COMMIT && rolled_back) || (kind == DECIDES_ROLLBACK && committed) ||
        (kind == DECIDES_STOP && committed && (is_decided_by_sender(t) || (found & SM_FOUND_PREPARED) != 0)))
        return TXN_OUTCOME_HEURISTIC;
    /* Once the transaction is deleted, the orphan scan rolls such a branch back. */
    if (kind == DECIDES_STOP && txn_stands(t) == TXN_COMMITTING && (found & SM_FOUND_PREPARED) != 0 &&
        a->level >= LEVEL_STOPPED_COMMITS)
        return TXN_OUTCOME_UNVERIFIED;
    return (found & SM_FOUND_UNREADABLE) != 0 && !is_followed(kind, found) ? TXN_OUTCOME_UNVERIFIED
                                                                           : TXN_OUTCOME_NONE;
}

static void raise_flag(struct decision_flag *flag, enum txn_outcome outcome, const char *why,
                       struct assent_bytes detail)
{
    if (outcome <= flag->outcome)
        return;
    flag->outcome = outcome;
    snprintf(flag->error, sizeof flag->error, "%s%.*s", why, (int)detail.size,
             detail.size > 0 ? (const char *)detail.base : "");
}

/* IN_DOUBT has hidden the outcomes of skipped branches. */
static void inherit_branch_outcomes(struct store_txn *store, struct assent_bytes xid, const struct txn *t,
                                    struct decision_flag *flag)
{
    struct branch_plan plan;
    struct branch_progress progress;
    for (uint32_t i = 0; i < t->branches && branch_plan_load_head(store, xid, i, &plan); i++) {
        branch_progress_load(store, xid, i, t, &plan, &progress);
        raise_flag(flag, progress.outcome, "the outcome is that of the branch ", plan.name);
    }
}

/* ---- below LEVEL_RELEASE_0_6 ----
 *
 * Old logs replay with these rules for when a settlement is flagged.  unverified.h has replaced them. */

static bool has_services(struct store_txn *store, struct assent_bytes xid, const struct txn *t)
{
    struct branch_plan plan;
    for (uint32_t i = 0; i < t->branches && branch_plan_load_head(store, xid, i, &plan); i++)
        if (!database_has(&plan))
            return true;
    return false;
}

/* The lost cluster may have called its services differently, or have registered further ones. */
static bool may_have_services(struct store_txn *store, struct assent_bytes xid, const struct txn *t,
                              uint64_t found)
{
    return !is_decided_by_sender(t) && (has_services(store, xid, t) ||
                                        (t->branches == 0 && t->children == 0 && found == 0 && !t->presumed));
}

/* Only a branch that has followed a decision proves it.  Prepared ones do not, because the backup may lack a
 * further branch, and an absent one may have ended in either way.  A command without evidence in a cluster
 * with databases is the leader's own, and applies the decision that the archive has. */
static bool is_proven(const struct apply *a, const struct decision *d, enum decision_kind kind,
                      uint64_t found)
{
    if (codec_kind(d->evidence) != CODEC_LIST && resources_tag(a->txn) != 0)
        return true;
    return (found & SM_FOUND_ABSENT) == 0 && is_followed(kind, found);
}

/* ---- the check ---- */

/* IN_DOUBT has hidden the outcomes that rose from its descendants meanwhile.  With `decides`, which
 * only old logs set, their services count like its own. */
static void inherit_outcomes(struct apply *a, struct assent_bytes xid, const struct txn *t, bool decides,
                             struct decision_flag *flag)
{
    uint32_t n;
    struct store_key *children = nest_list_children(a->txn, xid, t, &n);
    for (uint32_t i = 0; i < n; i++) {
        const struct assent_bytes child_xid = key_bytes(&children[i]), name = scoped_name(child_xid, NULL);
        struct txn child;
        if (!txn_load(a->txn, child_xid, &child))
            continue;
        if (child.outcome != TXN_OUTCOME_IN_DOUBT)
            raise_flag(flag, child.outcome, "the outcome is that of the nested transaction ", name);
        if (a->level < LEVEL_WHOLE_TREES || child.status == TXN_STOPPED)
            continue;
        const bool follows =
            decides && txn_stands(&child) != TXN_ROLLING_BACK && child.status != TXN_ROLLED_BACK;
        if (follows && has_services(a->txn, child_xid, &child))
            raise_flag(flag, TXN_OUTCOME_UNVERIFIED,
                       "it was settled after a restore, and services cannot be asked: those of ", name);
        inherit_outcomes(a, child_xid, &child, follows, flag);
    }
    free(children);
}

bool decision_passes_over_row(const struct apply *a, const struct txn *t, const struct decision *d)
{
    const bool asks = d->kind == DECIDES_ROLLBACK && !d->override && a->level >= LEVEL_ANNOUNCED_QUERIES;
    return txn_awaits_caller(t) && d->kind != DECIDES_NOTHING && !asks;
}

int decision_check(struct apply *a, struct assent_bytes xid, const struct txn *t, const struct decision *d,
                   struct decision_flag *flag)
{
    *flag = (struct decision_flag){.outcome = TXN_OUTCOME_NONE};
    if (a->level < LEVEL_EVIDENCE)
        return ASSENT_OK;
    if (decision_lacks_evidence(a->txn, xid, t, d))
        return refuse(a, ASSENT_CONFLICT,
                      "the transaction has changed while its evidence was read: try again");
    const struct codec_node *entry = needs_evidence(a->txn, xid, t, d) ? find_evidence(d, xid) : NULL;
    const struct assent_bytes detail = codec_as_bytes(codec_at(entry, EVIDENCE_DETAIL));
    const uint64_t found = codec_as_uint(codec_at(entry, EVIDENCE_FOUND));
    const enum decision_kind kind = find_kind(t, d);
    const enum txn_outcome outcome = compare_evidence(a, t, kind, found);
    flag->overridden = outcome == TXN_OUTCOME_HEURISTIC;
    if (flag->overridden && !d->override) {
        const struct assent_bytes shown = text_cut(detail, REFUSAL_DETAIL_BYTES_MAX);
        return refuse(a, ASSENT_CONFLICT,
                      "this contradicts the evidence: %.*s. An override would leave a heuristic outcome",
                      (int)shown.size, shown.size > 0 ? (const char *)shown.base : "");
    }
    raise_flag(flag, outcome,
               flag->overridden ? "an operator has overridden the evidence: "
                                : "the evidence did not confirm an operator's action: ",
               detail);
    const bool is_replayed = a->level < LEVEL_RELEASE_0_6;
    const bool settles =
        t->outcome == TXN_OUTCOME_IN_DOUBT && kind != DECIDES_NOTHING && kind != DECIDES_STOP;
    if (is_replayed && a->level >= LEVEL_SETTLE_CHECKED && t->presumed && entry != NULL)
        raise_flag(flag, TXN_OUTCOME_UNVERIFIED, "the backup lacks the list of its branches", bytes_of(""));
    if (is_replayed && a->level >= LEVEL_SETTLE_CHECKED && settles &&
        may_have_services(a->txn, xid, t, found))
        raise_flag(flag, TXN_OUTCOME_UNVERIFIED,
                   "it was settled after a restore, and services cannot be asked", bytes_of(""));
    if (a->level >= LEVEL_SKIP_FLAGGED && kind == DECIDES_SKIP && entry == NULL)
        raise_flag(flag, TXN_OUTCOME_UNVERIFIED, "an operator has skipped the branch ", d->branch);
    if (txn_find_decider(t) == DECIDER_CALLER_COMMITTED && kind == DECIDES_STOP)
        raise_flag(flag, TXN_OUTCOME_HEURISTIC, "the caller's local transaction has committed", bytes_of(""));
    if (decision_passes_over_row(a, t, d))
        raise_flag(flag, TXN_OUTCOME_UNVERIFIED, "an operator has decided without the caller's row",
                   bytes_of(""));
    if (d->kind == DECIDES_STOP && nest_inside(a->txn, t)) {
        const bool voted = txn_stands(t) == TXN_PREPARING || txn_stands(t) == TXN_COMMITTING;
        raise_flag(flag, voted ? TXN_OUTCOME_HEURISTIC : TXN_OUTCOME_UNVERIFIED,
                   "an operator has stopped it inside the transaction ", scoped_name(t->parent, NULL));
    }
    if (t->outcome == TXN_OUTCOME_IN_DOUBT)
        inherit_outcomes(a, xid, t, is_replayed && settles, flag);
    if (t->outcome == TXN_OUTCOME_IN_DOUBT && a->level >= LEVEL_SKIP_FLAGGED)
        inherit_branch_outcomes(a->txn, xid, t, flag);
    if (is_replayed && a->level >= LEVEL_FORGOTTEN && settles && !is_proven(a, d, kind, found))
        raise_flag(flag, TXN_OUTCOME_UNVERIFIED,
                   detail.size > 0 ? "it was in doubt, and the evidence does not prove the decision: "
                                   : "it was in doubt, and no evidence proves the decision",
                   detail);
    return ASSENT_OK;
}
