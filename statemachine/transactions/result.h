/* Step results: the response to a branch's action or try, stored on request (`keepResult`) and passed
 * to its own later calls and to the branches that name it (`useResults`).  Private to statemachine/.
 *
 *   BRANCHES  xid 0 RESULT ordinal   kind, name of the branch, value
 *
 * The value is JSON text, or a sealed text as a JSON string; nothing here looks into it.  The first
 * successful response counts, even if it is reported after the transaction has turned back: its
 * compensation needs it most in that case. */
#ifndef STATEMACHINE_RESULT_H
#define STATEMACHINE_RESULT_H

#include "statemachine/transactions/branch.h"

/* ---- what a command asks for ---- */

/* Read `keepResult` at position `at` of `args`, and `useResults` after it.  `p` has its URLs. */
int result_parse_options(struct apply *a, const struct codec_node *args, uint32_t at, struct branch_plan *p);
/* Why branch `from` may not have succeeded when branch `to` is called; NULL: it has. */
typedef const char *(*result_race_fn)(const struct apply *a, const struct txn *t, uint32_t from, uint32_t to);
/* That answer where the calls follow the order of the branches. */
const char *result_check_order(uint32_t from, uint32_t to);
/* Does every branch use only results that are stored before it is called?  The names are distinct. */
int result_check_sources(struct apply *a, const struct txn *t, const struct branch_plan *plans, uint32_t n,
                         result_race_fn find_race);
/* The same for a branch that is registered alone. */
int result_check_registered(struct apply *a, struct assent_bytes xid, const struct branch_plan *p);

/* `useResults` in the plan's row: its size (0: none), writing it, and comparing it with a command's. */
size_t result_sources_size(const struct branch_plan *p);
void result_put_sources(struct row_writer *w, const struct branch_plan *p);
bool result_sources_same(struct assent_bytes stored, const struct codec_node *list);

/* ---- the rows ---- */

/* Borrows from the store.  Without a row the kind is SM_RESULT_UNKNOWN. */
struct sm_result result_load(struct store_txn *store, struct assent_bytes xid, uint32_t ordinal);
bool result_exists(struct store_txn *store, struct assent_bytes xid, uint32_t ordinal);
void result_put(struct store_txn *store, struct assent_bytes xid, uint32_t ordinal,
                const struct sm_result *r);
/* Store a result unless the branch has one or did not ask for it.  True: stored. */
bool result_offer(struct apply *a, struct assent_bytes xid, const struct sm_result *r);
/* Was the branch's result too large to be stored, although another branch names it? */
bool result_is_missing(const struct apply *a, struct assent_bytes xid, const struct txn *t, uint32_t ordinal);
/* The results that the branch names.  Returns their number. */
uint32_t result_load_sources(struct store_txn *store, struct assent_bytes xid, const struct branch_plan *p,
                             struct sm_result out[RESULT_SOURCES_MAX]);

/* ---- responses ---- */

/* The pairs of a transaction's status, and those of one branch; none unless results were asked for. */
uint32_t result_status_pairs(const struct txn *t);
void result_show_status(struct apply *a, struct assent_bytes xid, const struct txn *t);
uint32_t result_branch_pairs(struct store_txn *store, struct assent_bytes xid, uint32_t ordinal,
                             const struct branch_plan *p);
void result_show_branch(struct apply *a, struct assent_bytes xid, uint32_t ordinal,
                        const struct branch_plan *p);

#endif /* STATEMACHINE_RESULT_H */
