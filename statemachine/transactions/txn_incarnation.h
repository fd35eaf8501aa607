/* Which transactions have an incarnation (common/codec/incarnation.h), and the way from a prepared id
 * to its transaction.  Private to statemachine/.
 *
 *   TXN_INDEX  INCARNATION token cluster  -> xid as stored; of a transaction that has a branch at a
 *                                            database and whose prepared ids leave the xid out */
#ifndef STATEMACHINE_TXN_INCARNATION_H
#define STATEMACHINE_TXN_INCARNATION_H

#include "common/codec/prepared.h"
#include "statemachine/transactions/txn.h"

/* That of the transaction which the command begins.  None below LEVEL_INCARNATIONS, and none for an
 * xid that cannot recur and fits a prepared id. */
struct incarnation txn_choose_incarnation(const struct apply *a, enum txn_mode mode);

/* Is the field `incarnation` of a command absent, or that of the transaction? */
static inline bool txn_match_incarnation(const struct txn *t, struct assent_bytes given)
{
    struct incarnation incarnation;
    return given.size == 0 || (incarnation_read(&incarnation, (const char *)given.base, given.size) &&
                               incarnation_equal(incarnation, t->incarnation));
}

/* The pair "incarnation" of an answer, if the transaction has one. */
static inline uint32_t txn_incarnation_pairs(const struct txn *t)
{
    return t->incarnation.token != 0;
}
void txn_show_incarnation(struct codec_writer *out, const struct txn *t);

/* A branch at a database is added; the transaction is removed. */
void txn_index_incarnation(struct store_txn *store, struct assent_bytes xid, const struct txn *t);
void txn_unindex_incarnation(struct store_txn *store, struct assent_bytes xid, const struct txn *t);
bool txn_is_indexed(struct store_txn *store, struct incarnation incarnation);

/* Can a prepared id with this incarnation belong to the transaction?  One without an incarnation
 * can: a program may have composed it from tag and xid.  The record of an xid that was resolved
 * without an incarnation stands for all. */
static inline bool txn_has_incarnation(const struct txn *t, struct incarnation incarnation)
{
    return incarnation.token == 0 || incarnation_equal(t->incarnation, incarnation) ||
           (t->presumed && t->incarnation.token == 0);
}

/* Write the xid, as stored, of the transaction that a prepared id belongs to, and return its size.  The
 * transaction need not exist.  If the xid has been reused since, or is left out and unknown, the
 * result is "xid/incarnation" or "/incarnation". */
uint32_t txn_find_prepared(struct store_txn *store, const struct prepared_branch *id,
                           uint8_t out[STORED_XID_BYTES_MAX]);

#endif /* STATEMACHINE_TXN_INCARNATION_H */
