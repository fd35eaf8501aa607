/* Messages; message.c has their drawing.  Private to statemachine/. */
#ifndef STATEMACHINE_MESSAGE_H
#define STATEMACHINE_MESSAGE_H

#include "statemachine/transactions/report.h"

/* Take the report of the query.  Saves. */
void message_query_report(struct apply *a, struct assent_bytes xid, struct txn *t, const struct report *r);

#endif /* STATEMACHINE_MESSAGE_H */
