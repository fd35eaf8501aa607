/* What an address serves: its part of all that a node can be asked for. */
#include "node/config/serves.h"

#include <stdio.h>
#include <string.h>

#include "common/codec/command.h"

uint8_t serves_command(uint32_t type, bool query)
{
    const struct schema *schema = query ? query_schema(type) : command_schema(type);
    return schema->needs.role >= ROLE_OPERATOR ? SERVES_OPERATOR : SERVES_PUBLIC;
}

bool serves_it(uint8_t sets, uint8_t set, char *why, size_t why_size)
{
    static const char *const names[] = {"public", "operator", "metrics", "dtm"};
    if (sets == 0 || set == 0 || (sets & set) != 0)
        return true;
    size_t at = (size_t)snprintf(why, why_size, "this address serves");
    for (int i = 0; i < 4; i++)
        if (sets & 1u << i)
            at += (size_t)snprintf(why + at, why_size - at, " %s", names[i]);
    (void)snprintf(why + at, why_size - at, " only, and this belongs to %s", names[__builtin_ctz(set)]);
    return false;
}

uint32_t serves_first(const struct config_list *list)
{
    for (uint32_t i = 0; i < list->n; i++)
        if (list->serves[i] == 0 || (list->serves[i] & SERVES_PUBLIC) != 0)
            return i;
    return 0;
}
