/* Reads the sender's key from the commands that have one. */
#include "statemachine/transactions/sender_key.h"

#include "common/codec/commands/sender_key.h"

struct assent_bytes sender_key_get_argument(const struct apply *a)
{
    switch (a->command->type) {
    case COMMAND_MESSAGE_PREPARE:
        return arg_bytes(a->command, MESSAGE_PREPARE_SIGNING_KEY);
    case COMMAND_MESSAGE_SUBMIT:
        return arg_bytes(a->command, MESSAGE_SUBMIT_SIGNING_KEY);
    case COMMAND_SAGA_SUBMIT:
        return arg_bytes(a->command, SAGA_SUBMIT_SIGNING_KEY);
    default:
        return (struct assent_bytes){NULL, 0};
    }
}

int sender_key_parse(struct apply *a, struct txn *t)
{
    const size_t size = sender_key_get_argument(a).size;
    t->has_sender_key = size > 0;
    if (size > 0 && size < STEP_KEY_BYTES_MIN)
        return refuse(a, ASSENT_INVALID, "signingKey: it needs at least %d bytes", STEP_KEY_BYTES_MIN);
    return ASSENT_OK;
}
