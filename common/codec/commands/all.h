/* The commands and queries of all subjects. */
#ifndef CODEC_COMMANDS_ALL_H
#define CODEC_COMMANDS_ALL_H

#include "common/codec/commands/admin.h"
#include "common/codec/commands/clocks.h"
#include "common/codec/commands/move.h"
#include "common/codec/commands/transactions.h"

#define ALL_COMMANDS(X) ADMIN_COMMANDS(X) CLOCK_COMMANDS(X) MOVE_COMMANDS(X) TRANSACTION_COMMANDS(X)
#define ALL_QUERIES(X)  ADMIN_QUERIES(X) CLOCK_QUERIES(X) MOVE_QUERIES(X) TRANSACTION_QUERIES(X)

#endif /* CODEC_COMMANDS_ALL_H */
