/* businessData from a client: whatever passes the check gives a statement an amount within its bounds. */
#include <assert.h>
#include <stdlib.h>

#include "common/codec/bytes.h"
#include "common/codec/parameters.h"
#include "common/codec/text.h"
#include "node/databases/payload.h"
#include "node/leader/checks/business_check.h"

static void declare(struct codec_writer *w, const char *name, const char *type)
{
    codec_list(w, PARAMETER_FIELD_NR);
    codec_cstr(w, name);
    codec_cstr(w, type);
    for (int i = PARAMETER_MINIMUM; i < PARAMETER_OPTIONAL; i++)
        codec_nil(w);
    codec_bool(w, true);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct assent_bytes input = {data, size};
    char why[256] = "", error[CONN_ERROR_BYTES_MAX];
    struct codec_writer w;
    struct codec_arena arena;
    struct conn_value amount;
    codec_writer_init(&w);
    codec_arena_init(&arena);
    codec_list(&w, 3);
    codec_list(&w, PARAMETER_MAXIMUM + 1);
    codec_cstr(&w, "amount");
    codec_cstr(&w, "number");
    codec_json(&w, bytes_of("0.5"));
    codec_json(&w, bytes_of("1000"));
    declare(&w, "to", "string");
    declare(&w, "tags", "array");
    const bool valid =
        business_check_data(codec_parse(&arena, codec_written(&w)), input, false, why, sizeof why);
    const bool found = payload_value(input, bytes_of("amount"), &amount, error);
    assert(valid == (why[0] == 0));
    assert(text_is_utf8(bytes_of(why)));
    if (valid) {
        assert(found && amount.type == CONN_NUMBER);
        const double value = strtod((const char *)amount.text.base, NULL);
        assert(value >= 0.5 && value <= 1000);
    }
    if (found)
        payload_free(&amount);
    codec_arena_close(&arena);
    codec_writer_close(&w);
    return 0;
}
