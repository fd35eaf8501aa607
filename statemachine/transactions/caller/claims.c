/* Reads, checks and stores the claims that a registration carries. */
#include "statemachine/transactions/caller/claims.h"

int claims_parse(struct apply *a, struct claims *claims)
{
    const struct assent_bytes text = arg_bytes(a->command, TXN_STEP_CLAIMS);
    claims->count = 0;
    for (size_t at = 0; text.size > 0 && at <= text.size;) {
        const uint8_t *first = text.base + at, *comma = memchr(first, ',', text.size - at);
        const size_t size = comma != NULL ? (size_t)(comma - first) : text.size - at;
        const uint8_t *dot = memrchr(first, '.', size);
        const struct assent_bytes id = {first, dot != NULL ? (size_t)(dot - first) : 0};
        if (!text_is_name(id) || id.size + 1 == size || claims->count == CLAIMS_MAX)
            return refuse(a, ASSENT_INVALID, "claims: up to %u of the form ID.TOKEN, separated by commas",
                          CLAIMS_MAX);
        claims->items[claims->count].id = id;
        claims->items[claims->count++].token = (uint32_t)store_hash((struct assent_bytes){first, size}, 0);
        at += size + 1;
    }
    return ASSENT_OK;
}

static int refuse_taken(struct apply *a, struct assent_bytes id)
{
    return refuse(a, ASSENT_BRANCH_EXISTS, "the request %.*s has been taken by another copy or by its caller",
                  (int)id.size, (const char *)id.base);
}

int claims_check(struct apply *a, struct assent_bytes xid, struct assent_bytes branch, struct claims *claims)
{
    bool names_branch = false;
    uint32_t stored, ordinal;
    for (uint32_t i = 0; i < claims->count; i++) {
        const struct assent_bytes id = claims->items[i].id;
        const bool is_stored = branch_find_note(a->txn, xid, BRANCH_NOTE_CLAIM, id, &stored);
        if (is_stored ? stored != claims->items[i].token : branch_find(a->txn, xid, id, &ordinal))
            return refuse_taken(a, id);
        claims->items[i].is_stored = is_stored;
        names_branch = names_branch || bytes_equal(id, branch);
    }
    if (!names_branch && branch_find_note(a->txn, xid, BRANCH_NOTE_CLAIM, branch, &stored))
        return refuse_taken(a, branch);
    return ASSENT_OK;
}

void claims_store(struct apply *a, struct assent_bytes xid, const struct claims *claims)
{
    for (uint32_t i = 0; i < claims->count; i++)
        if (!claims->items[i].is_stored)
            branch_put_note(a->txn, xid, BRANCH_NOTE_CLAIM, claims->items[i].id, claims->items[i].token);
}
