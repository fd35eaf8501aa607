/* The fields of a command by which an outbox row starts a transaction, such as those from
 * SAGA_SUBMIT_OF_ROW on.  statemachine/transactions/delivery/outbox_start.h has their rules. */
#ifndef COMMON_CODEC_COMMANDS_OUTBOX_ROW_H
#define COMMON_CODEC_COMMANDS_OUTBOX_ROW_H

enum {
    OF_ROW_RESOURCE,
    OF_ROW_CREATED_US,  /* its column `created_at`, which tells it from other rows with its xid */
    OF_ROW_MAY_HAVE_RUN /* it may have started the transaction before, in a run that the state lacks */
};

#endif /* COMMON_CODEC_COMMANDS_OUTBOX_ROW_H */
