/* Which traces a distributed tracing system knows again (W3C Trace Context, 3.2). */
#include "common/codec/trace.h"

#include <stddef.h>
#include <string.h>

#include "common/codec/commands/transactions.h"

#define TRACE_BYTES 55 /* of version 00, and of what all later ones begin with */

/* `size` digits; `zeros`: they may all be 0. */
static bool is_part(const uint8_t *at, size_t size, bool zeros)
{
    bool any = zeros;
    for (size_t i = 0; i < size; i++) {
        if (!((at[i] >= '0' && at[i] <= '9') || (at[i] >= 'a' && at[i] <= 'f')))
            return false;
        any = any || at[i] != '0';
    }
    return any;
}

bool trace_parent_valid(struct assent_bytes text)
{
    const uint8_t *at = text.base;
    if (text.size < TRACE_BYTES || text.size > TRACE_PARENT_BYTES_MAX || at[2] != '-' || at[35] != '-' ||
        at[52] != '-')
        return false;
    if (!is_part(at, 2, true) || !is_part(at + 3, 32, false) || !is_part(at + 36, 16, false) ||
        !is_part(at + 53, 2, true) || memcmp(at, "ff", 2) == 0)
        return false;
    if (text.size == TRACE_BYTES)
        return true;
    for (size_t i = TRACE_BYTES; i < text.size; i++)
        if (at[i] <= ' ' || at[i] >= 0x7f)
            return false;
    return memcmp(at, "00", 2) != 0 && at[TRACE_BYTES] == '-';
}

bool trace_state_valid(struct assent_bytes text)
{
    for (size_t i = 0; i < text.size; i++)
        if (text.base[i] < ' ' || text.base[i] >= 0x7f)
            return false;
    return text.size > 0 && text.size <= TRACESTATE_BYTES_MAX;
}
