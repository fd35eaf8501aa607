/* Compares a command with the request that it may repeat, without changing the state. */
#include "statemachine/repeat.h"

#include <endian.h>
#include <string.h>

#include "common/codec/commands/process.h"
#include "statemachine/shared/session.h"
#include "statemachine/shared/sm_private.h"
#include "statemachine/transactions/business/business.h"
#include "statemachine/transactions/txn_begin.h"

/* The prefix is this byte, which no command begins with, and the original in big-endian order. */
#define PREFIX_MARK  0x80
#define PREFIX_BYTES (1 + sizeof(uint64_t))
static_assert(PREFIX_MARK != CODEC_FORMAT, "a prefix differs from the start of a command");

void repeat_write_prefix(struct codec_writer *w, uint64_t original)
{
    original = htobe64(original);
    codec_byte(w, PREFIX_MARK);
    codec_raw(w, (struct assent_bytes){(const uint8_t *)&original, sizeof original});
}

uint64_t repeat_take_prefix(struct assent_bytes *command)
{
    uint64_t original;
    if (command->size < PREFIX_BYTES || command->base[0] != PREFIX_MARK)
        return 0;
    memcpy(&original, command->base + 1, sizeof original);
    *command = (struct assent_bytes){command->base + PREFIX_BYTES, command->size - PREFIX_BYTES};
    return be64toh(original);
}

static bool differs_from_transaction(struct apply *a, struct repeat_original *original)
{
    static bool (*const comparisons[COMMAND_NR])(struct apply *, struct assent_bytes, const struct txn *) = {
        [COMMAND_TXN_BEGIN] = txn_begin_differs,
        [COMMAND_TXN_BRANCH] = txn_branch_differs,
        [COMMAND_SAGA_SUBMIT] = saga_submit_differs,
        [COMMAND_BRANCH_ACKNOWLEDGE] = acknowledgement_differs,
        [COMMAND_MESSAGE_PREPARE] = message_differs,
        [COMMAND_MESSAGE_SUBMIT] = message_differs,
        [COMMAND_WORKFLOW_PREPARE] = workflow_prepare_differs,
        [COMMAND_WORKFLOW_END] = workflow_end_differs,
        [COMMAND_PROCESS_START] = process_start_differs,
    };
    static_assert((int)TXN_BRANCH_XID == (int)TXN_BEGIN_XID && (int)WORKFLOW_END_XID == (int)TXN_BEGIN_XID &&
                      (int)ACKNOWLEDGE_XID == (int)TXN_BEGIN_XID &&
                      (int)PROCESS_START_XID == (int)TXN_BEGIN_XID,
                  "the xid has one position in these commands");
    const struct assent_bytes xid = arg_bytes(a->command, TXN_BEGIN_XID);
    struct txn there;
    if (comparisons[a->command->type] == NULL || xid.size == 0 || !txn_load(a->txn, xid, &there))
        return false;
    original->id = (uint64_t)there.created_us;
    return comparisons[a->command->type](a, xid, &there);
}

static bool differs_from_execution(struct apply *a, struct assent_bytes expansion,
                                   struct repeat_original *original)
{
    struct codec_arena arena;
    struct command inner;
    struct apply expanded = *a;
    expanded.command = &inner;
    expanded.catalogue = true;
    expanded.business_data = arg_bytes(a->command, BUSINESS_EXECUTE_DATA);
    codec_arena_init(&arena);
    const bool differs = command_decode_committed(&arena, expansion, &inner, NULL, 0) != ASSENT_OK ||
                         differs_from_transaction(&expanded, original);
    codec_arena_close(&arena);
    return differs;
}

bool sm_differs_from_original(struct sm *sm, struct assent_bytes bytes, struct assent_bytes expansion,
                              struct repeat_original *original)
{
    struct command command;
    struct apply a;
    bool differs;
    *original = (struct repeat_original){0, false};
    if (command_decode_committed(&sm->query_arena, bytes, &command, NULL, 0) != ASSENT_OK)
        return true;
    sm_begin_query(sm, &a);
    a.command = &command;
    const uint32_t mark = store_mark_values(a.txn);
    original->keyed = session_compare_key(&a, &original->id, &differs);
    if (!original->keyed)
        differs = expansion.size > 0 ? differs_from_execution(&a, expansion, original)
                                     : differs_from_transaction(&a, original);
    store_release_values(a.txn, mark);
    return differs;
}

void sm_expand_execution(struct sm *sm, struct assent_bytes bytes, struct codec_writer *out)
{
    struct command command;
    struct apply a;
    if (command_type(bytes) != COMMAND_BUSINESS_EXECUTE ||
        command_decode_committed(&sm->query_arena, bytes, &command, NULL, 0) != ASSENT_OK ||
        !arg_present(&command, BUSINESS_EXECUTE_XID))
        return;
    sm_begin_query(sm, &a);
    a.command = &command;
    const uint32_t mark = store_mark_values(a.txn);
    business_expand(&a, out);
    store_release_values(a.txn, mark);
}
