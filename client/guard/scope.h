/* Guard rows of transactions that have the same xid.  spec/branch-identity.md has their format.
 *
 * The plain row has the key (xid, branch).  A call that knows its transaction's scope also has a scoped
 * row, whose key no other transaction has.  The first transaction of an xid keeps its state in the plain
 * row, where calls without a scope and earlier releases of this library find it, and claims that row.  Any
 * other keeps its state in the scoped row.
 *
 * The guards of C, Java and Python share tables, so all take these steps in a call with a scope.  Its first
 * state is TRIED for a try, TOMBSTONE for a cancel or a query of the outcome, and UNBOUND for a confirm.
 *
 * 1. Insert the scoped row as SHARED with the call's token, or lock it.  If it exists with a state of 1 to 4
 *    or 7, that is the branch's state, and step 5 follows.
 * 2. Insert the plain row with the first state and token 1, or lock it.  A confirm only locks it.
 * 3. The branch shares the plain row if step 2 inserted it, if step 1 found SHARED, or if scope_may_adopt()
 *    allows it.  Then make the scoped row SHARED and give the plain row token 1; a larger token of the plain
 *    row moves to the scoped row.
 * 4. Otherwise give the scoped row the first state.
 * 5. If the branch had no state before this call, the verdict is RUN for a try, EMPTY for a cancel and NO_TRY
 *    for a confirm.  Otherwise it is that of assent_guard_verdict_of().  Store the new state where the old
 *    one was, and the largest token in the scoped row.  In place of EMPTY, a compensation whose action has
 *    succeeded gets MISSING and is rolled back. */
#ifndef GUARD_SCOPE_H
#define GUARD_SCOPE_H

#include "assent/guard.h"
#include "client/guard/warning.h"
#include "common/codec/incarnation.h"

_Static_assert(sizeof((struct assent_guard_call *)0)->scope == INCARNATION_SCOPE_BYTES, "a scope fits");

/* Whether the call delivers a message.  The branch 00 is its sender. */
static inline bool scope_is_message(const struct assent_guard_call *call)
{
    return call->is_message || (strcmp(call->trans_type, "msg") == 0 && strcmp(call->branch, "00") != 0);
}

/* The compensation of a step that only waits is the first call of its branch, so it is guarded like the
 * delivery of a message. */
static inline const char *scope_get_op(const struct assent_guard_call *call)
{
    return call->only_waited ? "action" : call->op;
}

static inline void scope_check_refusal(const struct assent_guard_call *call)
{
    static atomic_flag has_warned[ASSENT_GUARD_CLASS_NR];
    const enum assent_guard_class class = assent_guard_class_of(call->op);
    if (class != ASSENT_GUARD_CLASS_NR && (class != ASSENT_GUARD_CLASS_TRY || scope_is_message(call)))
        warning_print_once(&has_warned[class], call->gid, call->branch,
                           "the work has refused a call that must succeed, so the coordinator repeats it and "
                           "the transaction waits: refuse only in a saga's action or a try");
}

/* An error, so that the caller rolls back.  A tombstone would let a repetition of the call succeed. */
static inline int scope_report_missing_row(struct assent_guard_result *result)
{
    result->verdict = ASSENT_GUARD_MISSING;
    (void)snprintf(result->detail, sizeof result->detail,
                   "the action has succeeded, but the guard has no record of it: guard the action in the "
                   "same table, and keep its row until the transaction has ended");
    return ASSENT_NOT_FOUND;
}

static inline struct assent_bytes scope_xid(const struct assent_guard_call *call)
{
    return (struct assent_bytes){(const uint8_t *)call->gid, strlen(call->gid)};
}

static inline void scope_set(struct assent_guard_call *call, struct incarnation incarnation, const char *ns)
{
    incarnation_write_scope(call->scope, incarnation, (struct assent_bytes){(const uint8_t *)ns, strlen(ns)},
                            scope_xid(call));
}

/* The token of the transaction's begin; 0: unknown. */
static inline uint64_t scope_begun(const struct assent_guard_call *call)
{
    struct incarnation incarnation;
    incarnation_read(&incarnation, call->scope, strlen(call->scope));
    return incarnation.token;
}

/* Make `gid` the key of the scoped row, if the call has a scope. */
static inline void scope_rename(struct assent_guard_call *call)
{
    char key[INCARNATION_KEY_BYTES];
    _Static_assert(sizeof key == sizeof call->gid, "a key is as wide as its column");
    if (call->scope[0] == '\0')
        return;
    incarnation_write_key(key, scope_xid(call), call->scope);
    memcpy(call->gid, key, strlen(key) + 1);
}

/* Can this transaction have written the plain row, by a call without a scope or an earlier release? */
static inline bool scope_may_adopt(const struct assent_guard_call *call, enum assent_guard_class class,
                                   const struct assent_guard_row *plain)
{
    if (plain->token == 0) /* of an application's own try, which the coordinator does not repeat */
        return class != ASSENT_GUARD_CLASS_TRY || call->token == 0 || plain->state == ASSENT_GUARD_TOMBSTONE;
    return plain->token != ASSENT_GUARD_CLAIMED && plain->token >= scope_begun(call);
}

/* The operation under which a rollback or a message's query looks for this call in the barrier. */
static inline const char *scope_get_barrier_op(const struct assent_guard_call *call)
{
    if (call->only_waited || strcmp(call->op, "prepare") == 0)
        return "action";
    const bool sends = strcmp(call->trans_type, "msg") == 0 && strcmp(call->branch, "00") == 0;
    return sends && strcmp(call->op, "action") == 0 ? "msg" : call->op;
}

/* The rows of one call.  The caller sets the first three members and zeroes the others. */
struct scope_rows {
    const struct assent_guard_store *store;
    void *db;
    const struct assent_guard_call *call;
    struct assent_guard_row row;  /* state and largest token, wherever they are kept */
    struct assent_guard_call own; /* private from here on: the call with the key of its own row */
    bool shared;                  /* the state is in the plain row */
};

/* Lock the rows and fill `row`.  If the branch has no state yet, `row.found` is false; then a try has
 * written TRIED, a cancel TOMBSTONE and a confirm no state. */
__attribute__((visibility("hidden"))) int assent_guard_rows_lock(struct scope_rows *rows,
                                                                 enum assent_guard_class class,
                                                                 struct assent_guard_result *result);
/* What assent_guard_branch() does, for callers that need the rows afterwards. */
__attribute__((visibility("hidden"))) int assent_guard_rows_enter(struct scope_rows *rows,
                                                                  struct assent_guard_result *result);
/* Store what differs from `row`. */
__attribute__((visibility("hidden"))) int assent_guard_rows_set(const struct scope_rows *rows,
                                                                enum assent_guard_state state, uint64_t token,
                                                                struct assent_guard_result *result);

#endif /* GUARD_SCOPE_H */
