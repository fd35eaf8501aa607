/* What the steps of a move share with its pages.  Private to statemachine/move/. */
#ifndef STATEMACHINE_MOVE_STEPS_H
#define STATEMACHINE_MOVE_STEPS_H

#include "statemachine/move/gate.h"

/* The response of all commands of a move.  ASSENT_OK. */
int move_respond(struct apply *a, const struct move *m);
/* The refusal CONFLICT, for a request that does not fit the move or its status. */
int move_refuse_request(struct apply *a, const struct move *m);
/* Remove up to `*budget` rows with this prefix, and subtract their number.  False: some may be left. */
bool move_remove_rows(struct store_txn *store, enum store_table table, struct assent_bytes prefix,
                      uint32_t *budget);
/* What a lost target may have issued of each of the namespace's own counters; 0: no target was lost. */
uint64_t move_load_margin(struct store_txn *store, struct assent_bytes ns);
/* Remove the cursor of an import, and what it has left incomplete (import.c). */
void move_reset_import(struct apply *a);

#endif /* STATEMACHINE_MOVE_STEPS_H */
