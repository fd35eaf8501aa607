/* Faults that a call itself asks for. */
#include "client/demo/fault.h"

#include <stdlib.h>
#include <string.h>

#define HOLD_MS     4000
#define HOLD_MS_MAX 10000

static json_int_t number(const json_t *fault, const char *name, json_int_t otherwise)
{
    const json_t *n = json_object_get(fault, name);
    return json_is_integer(n) && json_integer_value(n) >= 0 ? json_integer_value(n) : otherwise;
}

struct fault fault_of(const json_t *body, const char *op, const char *attempt)
{
    static const char *const kinds[] = {
        [FAULT_REFUSE] = "refuse", [FAULT_LOSE] = "lose", [FAULT_HOLD] = "hold"};
    const json_t *fault = json_object_get(body, "fault");
    const char *struck = json_string_value(json_object_get(fault, "op"));
    const char *kind = json_string_value(json_object_get(fault, "kind"));
    const json_int_t n = attempt != NULL ? strtoll(attempt, NULL, 10) : 0, ms = number(fault, "ms", HOLD_MS);
    if (struck == NULL || kind == NULL || strcmp(struck, op) != 0 || n >= number(fault, "times", 1))
        return (struct fault){FAULT_NONE, 0};
    for (int i = FAULT_REFUSE; i <= FAULT_HOLD; i++)
        if (strcmp(kind, kinds[i]) == 0)
            return (struct fault){(enum fault_kind)i, (unsigned int)(ms < HOLD_MS_MAX ? ms : HOLD_MS_MAX)};
    return (struct fault){FAULT_NONE, 0};
}
