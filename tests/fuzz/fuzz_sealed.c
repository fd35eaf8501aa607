/* Sealed texts: whatever follows the mark, it opens only if a key has sealed it; and results that hold them.
 *
 * Input: taken as a text behind the mark, as one to seal, and as an encoded result. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "node/seal/seal_command.h"
#include "text_file.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const struct assent_bytes ns = {(const uint8_t *)"shop", 4};

static struct seal *keys(void)
{
    static struct seal *seal;
    char path[] = "/tmp/assent-fuzz-XXXXXX", err[400];
    if (seal != NULL)
        return seal;
    text_file(path, "1 %0128d\n2 %0128d\n", 1, 2);
    bool good = seal_open(&seal, path, err, sizeof err);
    assert(good);
    unlink(path);
    return seal;
}

static void open_behind_the_mark(const uint8_t *data, size_t size)
{
    const size_t mark = sizeof SEAL_MARK - 1;
    uint8_t *text = malloc(mark + size), *out = malloc(mark + size);
    uint32_t key;
    size_t n = 0;
    assert(text != NULL && out != NULL);
    memcpy(text, SEAL_MARK, mark);
    if (size > 0)
        memcpy(text + mark, data, size);
    enum seal_answer answer =
        seal_untext(keys(), ns, (struct assent_bytes){text, mark + size}, out, &n, &key);
    assert(answer != SEAL_IS_NONE);
    assert(answer != SEAL_OPENED || n <= size); /* a seed may be one */
    free(text);
    free(out);
}

static void seal_and_open(const uint8_t *data, size_t size)
{
    static const uint8_t place[SEAL_PLACE_BYTES];
    uint8_t *text = malloc(seal_room(size)), *out;
    uint32_t key;
    size_t n = 0;
    assert(text != NULL);
    size_t sealed = seal_text(keys(), (struct seal_form){.bound = size % 2 == 0}, ns, place,
                              (struct assent_bytes){data, size}, (char *)text);
    assert(sealed <= seal_room(size));
    out = malloc(sealed);
    assert(out != NULL);
    enum seal_answer answer = seal_untext(keys(), ns, (struct assent_bytes){text, sealed}, out, &n, &key);
    assert(answer == SEAL_OPENED && n == size && key == 2 && (n == 0 || memcmp(out, data, n) == 0));
    free(text);
    free(out);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct codec_writer w;
    open_behind_the_mark(data, size);
    seal_and_open(data, size);
    codec_writer_init(&w);
    uint32_t lacking;
    if (size > 0 && seal_open_value(keys(), ns, (struct assent_bytes){data, size}, &w, &lacking))
        assert(codec_skip(codec_written(&w)) == codec_written(&w).size);
    codec_writer_close(&w);
    return 0;
}
