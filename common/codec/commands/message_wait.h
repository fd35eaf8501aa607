/* The fields by which a prepared message waits for a global transaction.  They follow MESSAGE_APPLICATION. */
#ifndef COMMON_CODEC_COMMANDS_MESSAGE_WAIT_H
#define COMMON_CODEC_COMMANDS_MESSAGE_WAIT_H

#include "common/codec/commands/transactions.h"

enum { MESSAGE_WAIT_FOR = MESSAGE_APPLICATION + 1, MESSAGE_WAIT_FOR_BRANCH };

#endif /* COMMON_CODEC_COMMANDS_MESSAGE_WAIT_H */
