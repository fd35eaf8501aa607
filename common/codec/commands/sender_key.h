/* The position of `signingKey` in the commands of messages and sagas. */
#ifndef COMMON_CODEC_COMMANDS_SENDER_KEY_H
#define COMMON_CODEC_COMMANDS_SENDER_KEY_H

#include "common/codec/commands/message_wait.h"
#include "common/codec/commands/outbox_row.h"

enum {
    MESSAGE_PREPARE_SIGNING_KEY = MESSAGE_WAIT_FOR_BRANCH + 1,
    MESSAGE_SUBMIT_SIGNING_KEY = MESSAGE_APPLICATION + 1,
    MESSAGE_SUBMIT_ROW_CREATED_US, /* as OF_ROW_CREATED_US */
    SAGA_SUBMIT_SIGNING_KEY = SAGA_SUBMIT_OF_ROW + OF_ROW_MAY_HAVE_RUN + 1
};

#endif /* COMMON_CODEC_COMMANDS_SENDER_KEY_H */
