/* The cluster's feature level as replicated state. */
#include <assert.h>

#include "statemachine/restore_state.h"
#include "statemachine/shared/apply_admin.h"
#include "statemachine/shared/sm.h"
#include "statemachine/transactions/doubt.h"
#include "statemachine/transactions/repetition.h"

static const struct assent_bytes key = {(const uint8_t *)"feature_level", sizeof "feature_level" - 1};

uint32_t feature_level_load(struct store_txn *txn)
{
    struct assent_bytes row;
    uint64_t level;
    if (!store_get(txn, STORE_META, key, &row))
        return LEVEL_OLDEST;
    bool whole = key_take_u64(&row, &level);
    assert(whole);
    return (uint32_t)level;
}

bool feature_level_restores(const struct names *names, const struct command *command)
{
    if (command->type != COMMAND_FEATURE_LEVEL || !names_renewed(names, command))
        return false;
    const uint64_t level = arg_uint(command, FEATURE_LEVEL_LEVEL, 0);
    if (names->draw == 0) /* a new cluster, or a backup of the first level */
        return level >= LEVEL_RELEASE_0_6 && arg_uint(command, FEATURE_LEVEL_INCARNATION, 0) > 1;
    return level >= LEVEL_IN_DOUBT;
}

struct assent_bytes sm_load_members(struct sm *sm)
{
    struct assent_bytes row;
    return store_get(sm_read(sm), STORE_META, bytes_of(SM_MEMBERS_KEY), &row) ? row : bytes_of("");
}

/* Raise the level; a lower one, of a leader that did not know better, changes nothing. */
int feature_level(struct apply *a)
{
    struct store_key row = {.size = 0};
    uint32_t level = (uint32_t)arg_uint(a->command, FEATURE_LEVEL_LEVEL, 0);
    const uint32_t before = a->level;
    const bool restored = feature_level_restores(&a->names, a->command);
    if (level > a->level) {
        key_u64(&row, level);
        store_put(a->txn, STORE_META, key, key_bytes(&row));
        a->level = level;
    }
    if (before < LEVEL_EXACT_REPETITIONS && level >= LEVEL_EXACT_REPETITIONS)
        repetition_record_level(a);
    const struct assent_bytes members = arg_bytes(a->command, FEATURE_LEVEL_MEMBERS);
    if (members.size > 0)
        store_put(a->txn, STORE_META, bytes_of(SM_MEMBERS_KEY), members);
    names_take(a);
    if (restored)
        doubt_after_restore(a, before);
    else
        doubt_continue_marking(a);
    codec_map(a->out, 1);
    codec_pair_uint(a->out, "level", a->level);
    return ASSENT_OK;
}
