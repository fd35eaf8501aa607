/* The answers of kinds that have nothing to do or to add; kind.h has the questions.  Private to
 * statemachine/. */
#ifndef STATEMACHINE_KIND_DEFAULTS_H
#define STATEMACHINE_KIND_DEFAULTS_H

#include "statemachine/transactions/kind.h"

extern const struct txn_relatives no_relatives;
extern const struct txn_branches no_branches; /* none that is called */
extern const struct txn_own_call no_own_call;
extern const struct txn_own_state no_own_state;

enum txn_decider kind_find_no_decider(const struct txn *t);
/* Of the kinds that end by commands of their own. */
int kind_refuse_commit(struct apply *a, struct assent_bytes xid, struct txn *t);
int kind_allow_rollback(struct apply *a, struct assent_bytes xid, const struct txn *t);
void kind_end_no_phase(struct apply *a, struct assent_bytes xid, struct txn *t, enum txn_status to);
void kind_turn_never(struct apply *a, struct assent_bytes xid, struct txn *t, enum txn_status to, bool ended);
void kind_change_nothing(struct apply *a, struct assent_bytes xid, struct txn *t);
void kind_follow_nothing(struct apply *a, struct assent_bytes xid, const struct txn *t);
bool kind_resume_nothing(struct apply *a, struct assent_bytes xid, struct txn *t);
enum txn_databases kind_find_no_databases(enum txn_mode mode);
void kind_derive_no_progress(const struct txn *t, const struct branch_plan *plan, uint32_t ordinal,
                             struct branch_progress *p);
bool kind_allow_any_turn(const struct txn *t, uint32_t ordinal, const struct branch_plan *plan);
bool kind_deny(const struct txn *t);
int64_t kind_find_decided_us(const struct txn *t);
struct assent_bytes kind_get_no_ordering_key(const struct txn *t);
struct call_range kind_locate_pending_calls(const struct txn *t);
enum sm_op kind_find_query_op(const struct txn *t);
struct assent_bytes kind_name_whole(const struct txn *t, struct store_key *k);
bool kind_allow_nothing_more(const struct txn *t, enum act act);
int kind_allow_action(struct apply *a, const struct txn *t, enum act act);
int kind_allow_settlement(struct apply *a, const struct txn *t, enum doubt_decision decision);
bool kind_hurry_nothing(struct apply *a, struct assent_bytes xid, struct txn *t, enum hurry_scope scope);
const char *kind_name_mode(const struct txn *t);
const char *kind_find_no_label(const struct txn *t);
uint32_t kind_count_no_pairs(struct store_txn *store, struct assent_bytes xid, const struct txn *t);
void kind_show_nothing(struct apply *a, struct assent_bytes xid, const struct txn *t);
bool kind_describe_no_wait(struct sm *sm, int64_t now_us, struct assent_bytes xid, const struct txn *t,
                           struct sm_wait *wait, struct store_key *name);
void kind_show_no_undo(struct store_txn *store, struct assent_bytes xid, struct codec_writer *out);
bool kind_await_no_signal(struct store_txn *store, struct assent_bytes xid, struct assent_bytes name);
int64_t kind_find_phase_us(struct sm *sm, struct assent_bytes xid, const struct txn *t,
                           struct assent_bytes branch, uint32_t *rows);
enum sm_fate kind_find_no_fate(struct store_txn *store, struct assent_bytes xid, const struct txn *t);
void kind_import_nothing(struct apply *a, struct assent_bytes xid, struct txn *t, struct assent_bytes result);
bool kind_allow_shrinking(const struct apply *a, struct assent_bytes xid, const struct txn *t);
bool kind_keep_no_branches(const struct apply *a, struct assent_bytes xid, const struct txn *t);
void kind_check_nothing(const struct txn *t);
bool kind_need_no_rows(struct store_txn *store, struct assent_bytes xid, const struct txn *t);

#endif /* STATEMACHINE_KIND_DEFAULTS_H */
