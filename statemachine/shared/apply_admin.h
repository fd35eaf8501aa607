/* The functions behind the administrative commands and queries.  Private to statemachine/. */
#ifndef STATEMACHINE_APPLY_ADMIN_H
#define STATEMACHINE_APPLY_ADMIN_H

#include "common/codec/commands/admin.h"
#include "statemachine/shared/apply.h"

ADMIN_COMMANDS(DECLARE_APPLY_FUNCTION)
ADMIN_QUERIES(DECLARE_QUERY_FUNCTION)

/* Will this command put transactions in doubt (transactions/doubt.h)?  Then no timer may fire before it. */
bool feature_level_restores(const struct names *names, const struct command *command);
/* Of the newest state of `txn`. */
uint32_t feature_level_load(struct store_txn *txn);
/* Make the executor read the pauses again, and go back for the work that it has passed over. */
void pauses_renew_revision(struct apply *a);

#endif /* STATEMACHINE_APPLY_ADMIN_H */
