/* Keys from their file, and single sealed texts. */
#include "node/seal/seal.h"

#include <assert.h>
#include <errno.h>
#include <nettle/base16.h>
#include <nettle/base64.h>
#include <nettle/siv-cmac.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/secret_file.h"

#define MARK_SIZE (sizeof(SEAL_MARK) - 1)
#define HEAD_MAX  (MARK_SIZE + sizeof("4294967295n:")) /* all before the base64 */
#define OVERHEAD  (SEAL_PLACE_BYTES + SIV_DIGEST_SIZE)

static_assert(SEAL_KEY_BYTES == SIV_CMAC_AES256_KEY_SIZE, "a key of SIV");

struct key {
    uint32_t number;
    struct siv_cmac_aes256_ctx siv;
};

/* One reading of the file; never changed. */
struct keys {
    struct keys *older; /* others may use them still */
    uint32_t n;
    const struct key *newest;
    struct key key[SEAL_KEYS_MAX];
};

struct seal {
    _Atomic(struct keys *) keys;
    char path[];
};

/* ---- the file ---- */

static const struct key *key_find(const struct keys *keys, uint32_t number)
{
    for (uint32_t i = 0; i < keys->n; i++)
        if (keys->key[i].number == number)
            return &keys->key[i];
    return NULL;
}

/* "<number> <hex>"; NULL, or what is wrong with it. */
static const char *line_read(struct keys *keys, char *line)
{
    char *end;
    uint8_t bytes[BASE16_DECODE_LENGTH(2 * SEAL_KEY_BYTES) + 1];
    struct base16_decode_ctx hex;
    size_t size = 0;
    if (line[0] < '1' || line[0] > '9')
        return "a line is the number of a key, 1 or more, and its 128 hex digits";
    errno = 0;
    unsigned long long number = strtoull(line, &end, 10);
    end += strspn(end, " \t");
    size_t digits = strspn(end, "0123456789abcdefABCDEF");
    if (errno != 0 || number > UINT32_MAX || digits != 2 * SEAL_KEY_BYTES ||
        end[digits + strspn(end + digits, " \t\r")] != 0)
        return "a line is the number of a key, 1 or more, and its 128 hex digits";
    if (key_find(keys, (uint32_t)number) != NULL)
        return "the number of a key is given twice";
    if (keys->n == SEAL_KEYS_MAX)
        return "there are more than 64 keys";
    base16_decode_init(&hex);
    int good = base16_decode_update(&hex, &size, bytes, 2 * SEAL_KEY_BYTES, end);
    assert(good && size == SEAL_KEY_BYTES);
    struct key *key = &keys->key[keys->n++];
    key->number = (uint32_t)number;
    siv_cmac_aes256_set_key(&key->siv, bytes);
    explicit_bzero(bytes, sizeof(bytes));
    return NULL;
}

static void keys_free(struct keys *keys)
{
    while (keys != NULL) {
        struct keys *older = keys->older;
        explicit_bzero(keys, sizeof(*keys));
        free(keys);
        keys = older;
    }
}

static const char *lines_read(struct keys *keys, char *text)
{
    const char *why = NULL;
    for (char *line; why == NULL && (line = secret_file_take_line(&text)) != NULL;)
        if (line[strspn(line, " \t\r")] != 0 && line[0] != '#')
            why = line_read(keys, line);
    if (why == NULL && keys->n == 0)
        why = "there is no key in it; 'assentctl key new' makes one";
    return why;
}

static struct keys *keys_read(const char *path, char *err, size_t err_size)
{
    struct secret_file file;
    struct keys *keys = calloc(1, sizeof(*keys));
    assert(keys != NULL);
    const char *why = secret_file_read(&file, path, SEAL_FILE_MAX, SECRET_FILE_ANY);
    if (why == NULL)
        why = lines_read(keys, file.text);
    secret_file_close(&file);
    if (why != NULL) {
        snprintf(err, err_size, "--seal-key-file %.200s: %s", path, why);
        keys_free(keys);
        return NULL;
    }
    keys->newest = &keys->key[0];
    for (uint32_t i = 1; i < keys->n; i++)
        if (keys->key[i].number > keys->newest->number)
            keys->newest = &keys->key[i];
    return keys;
}

bool seal_open(struct seal **out, const char *path, char *err, size_t err_size)
{
    *out = NULL;
    struct keys *keys = keys_read(path, err, err_size);
    if (keys == NULL)
        return false;
    const size_t path_size = strlen(path) + 1;
    struct seal *seal = calloc(1, sizeof(*seal) + path_size);
    assert(seal != NULL);
    memcpy(seal->path, path, path_size);
    atomic_init(&seal->keys, keys);
    *out = seal;
    return true;
}

/* 0: none. */
static uint32_t find_changed_key(const struct keys *loaded, const struct keys *keys)
{
    for (const struct key *key = keys->key; key < keys->key + keys->n; key++) {
        const struct key *before = key_find(loaded, key->number);
        if (before != NULL && memcmp(&before->siv, &key->siv, sizeof key->siv) != 0)
            return key->number;
    }
    return 0;
}

bool seal_reload(struct seal *seal, bool may_replace, char *err, size_t err_size)
{
    struct keys *keys = keys_read(seal->path, err, err_size);
    if (keys == NULL)
        return false;
    const uint32_t changed = may_replace ? 0 : find_changed_key(atomic_load(&seal->keys), keys);
    if (changed != 0) {
        snprintf(err, err_size,
                 "--seal-key-file %.200s: key %u has changed, and its values could not be decrypted: put the "
                 "former file back before the node restarts",
                 seal->path, changed);
        keys_free(keys);
        return false;
    }
    keys->older = atomic_load(&seal->keys);
    atomic_store(&seal->keys, keys);
    return true;
}

void seal_close(struct seal *seal)
{
    if (seal == NULL)
        return;
    keys_free(atomic_load(&seal->keys));
    free(seal);
}

uint32_t seal_keys(const struct seal *seal, uint32_t *newest)
{
    const struct keys *keys = atomic_load(&seal->keys);
    *newest = keys->newest->number;
    return keys->n;
}

uint32_t seal_key_before(const struct seal *seal, uint32_t number)
{
    const struct keys *keys = atomic_load(&seal->keys);
    uint32_t before = 0;
    for (uint32_t i = 0; i < keys->n; i++)
        if (keys->key[i].number < number && keys->key[i].number > before)
            before = keys->key[i].number;
    return before;
}

/* ---- one text ---- */

size_t seal_room(size_t size)
{
    return HEAD_MAX + BASE64_ENCODE_RAW_LENGTH(size + OVERHEAD);
}

/* The associated data: the head, which ends at its last colon, and the namespace if the text is bound. */
struct associated {
    size_t size;
    uint8_t bytes[HEAD_MAX + NAMESPACE_BYTES_MAX];
};

static struct associated make_associated(const void *head, size_t head_size, bool bound,
                                         struct assent_bytes ns)
{
    struct associated data = {.size = head_size + (bound ? ns.size : 0)};
    assert(head_size <= HEAD_MAX && ns.size <= NAMESPACE_BYTES_MAX);
    memcpy(data.bytes, head, head_size);
    if (data.size > head_size)
        memcpy(data.bytes + head_size, ns.base, ns.size);
    return data;
}

size_t seal_text(const struct seal *seal, struct seal_form form, struct assent_bytes ns,
                 const uint8_t place[SEAL_PLACE_BYTES], struct assent_bytes text, char *out)
{
    const struct keys *keys = atomic_load(&seal->keys);
    const struct key *key = form.key != 0 ? key_find(keys, form.key) : NULL;
    key = key != NULL ? key : keys->newest;
    size_t size = text.size + OVERHEAD;
    size_t head =
        (size_t)snprintf(out, HEAD_MAX, SEAL_MARK "%u%s:", key->number, form.bound ? SEALED_BOUND : "");
    const struct associated data = make_associated(out, head, form.bound, ns);
    uint8_t small[512], *sealed = size <= sizeof(small) ? small : malloc(size);
    assert(sealed != NULL);
    memcpy(sealed, place, SEAL_PLACE_BYTES);
    siv_cmac_aes256_encrypt_message(&key->siv, SEAL_PLACE_BYTES, place, data.size, data.bytes,
                                    size - SEAL_PLACE_BYTES, sealed + SEAL_PLACE_BYTES, text.base);
    base64_encode_raw(out + head, size, sealed);
    if (sealed != small)
        free(sealed);
    return head + BASE64_ENCODE_RAW_LENGTH(size);
}

/* Size of all before the base64, which `*key` ends; 0: it is something else. */
static size_t head_read(struct assent_bytes text, uint32_t *key, bool *bound)
{
    uint64_t number = 0;
    size_t at = MARK_SIZE;
    while (at < text.size && at < HEAD_MAX - 2 && text.base[at] >= '0' && text.base[at] <= '9')
        number = number * 10 + (uint64_t)(text.base[at++] - '0');
    *bound = at < text.size && text.base[at] == SEALED_BOUND[0];
    at += *bound;
    if (at == text.size || text.base[at] != ':' || number == 0 || number > UINT32_MAX ||
        text.base[MARK_SIZE] == '0')
        return 0;
    *key = (uint32_t)number;
    return at + 1;
}

void seal_read_place(struct assent_bytes text, uint8_t place[SEAL_PLACE_BYTES])
{
    enum { ENCODED = BASE64_ENCODE_RAW_LENGTH(SEAL_PLACE_BYTES) };
    uint8_t decoded[BASE64_DECODE_LENGTH(ENCODED)];
    struct base64_decode_ctx ctx;
    uint32_t key;
    bool bound;
    size_t size = 0;
    if (text.size < MARK_SIZE || memcmp(text.base, SEAL_MARK, MARK_SIZE) != 0)
        return;
    const size_t head = head_read(text, &key, &bound);
    base64_decode_init(&ctx);
    if (head > 0 && text.size - head >= ENCODED &&
        base64_decode_update(&ctx, &size, decoded, ENCODED, (const char *)text.base + head) &&
        size >= SEAL_PLACE_BYTES)
        memcpy(place, decoded, SEAL_PLACE_BYTES);
}

enum seal_answer seal_untext(const struct seal *seal, struct assent_bytes ns, struct assent_bytes text,
                             uint8_t *out, size_t *out_size, uint32_t *number)
{
    if (text.size < MARK_SIZE || memcmp(text.base, SEAL_MARK, MARK_SIZE) != 0)
        return SEAL_IS_NONE;
    *number = 0;
    bool bound;
    size_t head = head_read(text, number, &bound), size = 0;
    if (head == 0)
        return SEAL_BROKEN;
    const struct key *key = seal != NULL ? key_find(atomic_load(&seal->keys), *number) : NULL;
    if (key == NULL)
        return SEAL_NO_KEY;
    struct base64_decode_ctx ctx;
    uint8_t small[512], *sealed = text.size <= sizeof(small) ? small : malloc(text.size);
    assert(sealed != NULL);
    base64_decode_init(&ctx);
    bool good = base64_decode_update(&ctx, &size, sealed, text.size - head, (const char *)text.base + head) &&
                base64_decode_final(&ctx) && size >= OVERHEAD;
    if (good) {
        const struct associated data = make_associated(text.base, head, bound, ns);
        *out_size = size - OVERHEAD;
        good = siv_cmac_aes256_decrypt_message(&key->siv, SEAL_PLACE_BYTES, sealed, data.size, data.bytes,
                                               *out_size, out, sealed + SEAL_PLACE_BYTES);
    }
    if (sealed != small)
        free(sealed);
    return good ? SEAL_OPENED : SEAL_BROKEN;
}
