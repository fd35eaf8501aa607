/* What leaves the cluster and must never come back: made xids, fencing tokens, ids of sessions
 * and events.  Private to statemachine/.
 *
 * Positions in the log begin anew when a cluster is built again on the same addresses, and
 * partly when it is restored or recovered.  Participants that keep what they have seen would
 * then take a new transaction for an old one.  So the first leader of each such cluster draws a
 * random number, which stands in every made xid, and tells its wall clock.  Tokens follow the
 * time of the commands from there on: they are above all earlier ones, of this cluster and of
 * those before it.
 *
 * The clock of a restored cluster may be wrong.  Its tokens therefore begin NAMES_LEAD_US ahead of
 * that clock.  They then grow at half speed until the clock has caught up, so that neither the
 * lead nor an error of the clock stays.
 *
 * Below feature level 2 names are made of positions alone. */
#ifndef STATEMACHINE_NAMES_H
#define STATEMACHINE_NAMES_H

#include <stdbool.h>
#include <stdint.h>

struct apply;
struct command;
struct store_txn;

/* More than a clock is behind if it has the wrong time zone. */
#define NAMES_LEAD_US (INT64_C(24) * 3600 * 1000000)

/* One row of META ("names"). */
struct names {
    uint64_t draw; /* 0: none, names are made of positions */
    uint64_t cluster, incarnation;
    uint64_t ahead_us; /* what a token is above the command's time */
};

struct names names_load(struct store_txn *txn);
/* Does this FEATURE_LEVEL bring a draw that names_take() will take? */
bool names_renewed(const struct names *n, const struct command *c);
/* The command brings a new draw, unless the cluster has one already. */
void names_take(struct apply *a);
/* Call it after the first command of a restored cluster.  `backup_us` is the time of the command before. */
void names_note_restore(struct apply *a, int64_t backup_us, const struct names *before);
/* Before each command of a restored cluster, move its tokens towards the wall clock.  `previous_us` is the
 * time of the command before. */
void names_follow_clock(struct apply *a, int64_t previous_us);
/* Was the cluster ever restored or recovered, since feature level 3?  Then the state may lack what was
 * decided before, and the cluster it is a copy of may still run. */
bool names_lost(struct store_txn *txn);
/* An operator clears that once every branch of the lost cluster has ended. */
void names_set_lost(struct store_txn *txn, bool lost);
/* A number above those of all earlier commands. */
uint64_t names_token(const struct names *n, uint64_t position, int64_t now_us);
/* From the next command on, tokens exceed this one, which another cluster has issued. */
void names_raise_tokens(struct apply *a, uint64_t token);
/* The cluster identity (statemachine/lineage.h). */
uint64_t names_load_identity(struct store_txn *txn);

#endif /* STATEMACHINE_NAMES_H */
