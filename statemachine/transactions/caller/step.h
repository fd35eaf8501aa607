/* Declared steps: the saga steps and TCC tries that the libraries register for annotated methods.  Private to
 * statemachine/.
 *
 * A step may run in any transaction of a tree, but it is stored as a branch of the outermost one, its owner.
 * The owner's ordinals therefore give the order of execution across all services, and a rollback cancels the
 * steps one at a time against that order (phase_two.c).
 *
 * A commit confirms them in that order if two of them belong to one service, because its confirms may change
 * the same rows.  Otherwise no service waits for another.
 *
 * The owner and each transaction between it and the step have the flag `steps`.  Such a nested transaction
 * cannot undo its steps alone, so its rollback rolls its parent back (nest.c).
 *
 * The calls of a step are signed with a key of its own, which no query shows. */
#ifndef STATEMACHINE_STEP_H
#define STATEMACHINE_STEP_H

#include "statemachine/transactions/branch.h"

bool step_can_own(const struct txn *t);
/* ASSENT_OK for an empty URL too. */
int step_check_url(struct apply *a, const char *field, struct assent_bytes url);
/* Its name, its URLs and its signing key. */
int step_check_plan(struct apply *a, const struct branch_plan *plan);

#endif /* STATEMACHINE_STEP_H */
