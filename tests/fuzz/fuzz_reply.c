/* Fuzzer of what assentctl makes of a node's answer: for people and as JSON, whatever the bytes
 * are.
 *
 * Nothing that is shown may steer a terminal, and JSON must stay JSON. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/ctl/ctl.h"
#include "common/codec/text.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* What is printed on standard output; free() it. */
static char *capture(struct piece v, bool json, size_t *size)
{
    char *text = NULL;
    FILE *screen = stdout;
    stdout = open_memstream(&text, size);
    assert(stdout != NULL);
    if (json)
        show_piece_json(v, true);
    else
        show_piece(v, *v.at == '{' ? "xid status" : NULL);
    (void)fclose(stdout);
    stdout = screen;
    return text;
}

static void check_harmless(const char *text, size_t size)
{
    for (size_t i = 0; i < size; i++) {
        unsigned char c = (unsigned char)text[i], next = i + 1 < size ? (unsigned char)text[i + 1] : 0;
        assert((c >= 0x20 && c != 0x7f) || c == '\n');
        assert(c != 0xc2 || next >= 0xa0); /* C1 */
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static bool ready;
    if (!ready)
        show_init();
    ready = true;
    char *copy = malloc(size > 0 ? size : 1); /* of this size, so that reading further is found */
    assert(copy != NULL);
    memcpy(copy, data, size);
    struct piece v = piece_of(copy, size);
    if (v.size > 0) {
        size_t shown, written;
        char *text = capture(v, false, &shown), *json = capture(v, true, &written);
        check_harmless(text, shown);
        check_harmless(json, written);
        if (text_is_json((struct assent_bytes){data, size}))
            assert(text_is_json((struct assent_bytes){(uint8_t *)json, written}));
        free(text);
        free(json);
    }
    free(copy);
    return 0;
}
