/* Fuzzer of the reader of plain JSON: what it takes, jansson takes too, as the same values in the same
 * order. */
#include <assert.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "node/base/json_plain.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const size_t flags[] = {0, JSON_REJECT_DUPLICATES, JSON_ALLOW_NUL, JSON_DECODE_INT_AS_REAL};
    const char *text = (const char *)data;
    for (size_t i = 0; i < sizeof flags / sizeof flags[0]; i++) {
        json_t *plain = json_plain_load(text, size, flags[i]);
        if (plain == NULL)
            continue;
        json_t *whole = json_loadb(text, size, flags[i], NULL);
        assert(whole != NULL);
        char *here = json_dumps(plain, 0), *there = json_dumps(whole, 0);
        assert(here != NULL && there != NULL && strcmp(here, there) == 0);
        free(here);
        free(there);
        json_decref(whole);
        json_decref(plain);
    }
    return 0;
}
