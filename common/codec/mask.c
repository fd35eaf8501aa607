/* Finds credentials in texts, and masks them in results. */
#include "common/codec/mask.h"

#include <stdlib.h>
#include <string.h>

#include "common/codec/bytes.h"

#define PLACEHOLDER_BYTES 3
#define COUNT(array)      (sizeof(array) / sizeof((array)[0]))

/* ---- finding ---- */

/* The secret at positions [from, to) of a text. */
struct secret {
    size_t from, to;
};

/* `lower` is in lower case; the text may be in either. */
static bool matches_at(struct assent_bytes text, size_t at, const char *lower)
{
    for (; *lower != 0; lower++, at++) {
        const uint8_t b = at < text.size ? text.base[at] : 0;
        if ((b >= 'A' && b <= 'Z' ? b - 'A' + 'a' : b) != *lower)
            return false;
    }
    return true;
}

static bool matches_before(struct assent_bytes text, size_t end, const char *lower)
{
    return end >= strlen(lower) && matches_at(text, end - strlen(lower), lower);
}

static bool is_one_of(uint8_t b, const char *set)
{
    return b != 0 && strchr(set, b) != NULL;
}

/* After "://": the password before the last @ of the authority, or a user without one, which is a token. */
static bool find_in_authority(struct assent_bytes word, size_t at, struct secret *s)
{
    size_t password = 0;
    s->to = 0;
    for (size_t i = at; i < word.size && !is_one_of(word.base[i], "/?#\""); i++) {
        if (word.base[i] == ':' && password == 0)
            password = i + 1;
        if (word.base[i] == '@')
            *s = (struct secret){password != 0 ? password : at, i};
    }
    return s->to != 0;
}

/* The last @ that a network follows, as in USER:PASSWORD@tcp(HOST)/DATABASE.  0: there is none. */
static size_t find_network(struct assent_bytes word)
{
    static const char *const networks[] = {"@tcp(", "@tcp4(", "@tcp6(", "@unix(", "@("};
    size_t found = 0;
    bool in_url = false;
    for (size_t i = 0; i < word.size; i++) {
        in_url = in_url || (matches_at(word, i, "://") && !matches_before(word, i, "seata"));
        if (!in_url && matches_at(word, i, "@/") && !matches_at(word, i, "@//")) /* the default network */
            found = i;
        for (size_t k = 0; word.base[i] == '@' && k < COUNT(networks); k++)
            if (matches_at(word, i, networks[k]))
                found = i;
    }
    return found;
}

/* Before the = at `at`: is it the name of a secret parameter? */
static bool names_secret(struct assent_bytes word, size_t at)
{
    static const char *const endings[] = {"password",  "passwd",    "pwd",      "secret",
                                          "token",     "apikey",    "api_key",  "api-key",
                                          "accesskey", "secretkey", "signature"};
    bool named = false;
    for (size_t i = 0; i < COUNT(endings) && !named; i++)
        named = matches_before(word, at, endings[i]);
    while (named && at > 0 && !is_one_of(word.base[at - 1], "?&;=") && !matches_before(word, at, "%3f"))
        at--;
    return named && at > 0 && word.base[at - 1] != '=';
}

static size_t find_value_end(struct assent_bytes word, size_t at)
{
    while (at < word.size && !is_one_of(word.base[at], "&;\"") && !matches_at(word, at, "^^^") &&
           !matches_at(word, at, "?client="))
        at++;
    return at;
}

/* The first secret from `at` on, in a text without white space.  `network` is find_network()'s. */
static bool find_in_word(struct assent_bytes word, size_t at, size_t network, struct secret *s)
{
    bool oracle = false;
    for (size_t i = at; i < word.size; i++) {
        const uint8_t b = word.base[i];
        if (b == ':' && matches_at(word, i, "://")) {
            if (!matches_before(word, i, "seata") && find_in_authority(word, i + 3, s))
                return true;
        } else if (b == ':' && i < network) {
            *s = (struct secret){i + 1, network};
            return true;
        } else if (b == ':') {
            oracle = oracle || matches_before(word, i, "jdbc:oracle");
        } else if (b == '@') {
            oracle = false;
        } else if (b == '/' && oracle) {
            const uint8_t *end = memrchr(word.base + i, '@', word.size - i);
            *s = (struct secret){i + 1, end != NULL ? (size_t)(end - word.base) : 0};
            if (end != NULL)
                return true;
            oracle = false;
        } else if (b == '=' && names_secret(word, i)) {
            *s = (struct secret){i + 1, find_value_end(word, i + 1)};
            return true;
        }
    }
    return false;
}

/* A position in a text.  Nothing before the current word is read again. */
struct scan {
    struct assent_bytes text;
    size_t start, end;  /* of the current word */
    size_t at, network; /* within it */
};

static bool may_have_secret(struct assent_bytes text)
{
    return text.size > 0 &&
           (memchr(text.base, '@', text.size) != NULL || memchr(text.base, '=', text.size) != NULL);
}

static bool find_next(struct scan *scan, struct secret *s)
{
    for (;;) {
        const struct assent_bytes word = {scan->text.base + scan->start, scan->end - scan->start};
        if (find_in_word(word, scan->at, scan->network, s)) {
            scan->at = s->to;
            *s = (struct secret){scan->start + s->from, scan->start + s->to};
            return true;
        }
        if (scan->end == scan->text.size)
            return false;
        scan->start = scan->end + (scan->text.base[scan->end] <= ' ');
        for (scan->end = scan->start; scan->end < scan->text.size && scan->text.base[scan->end] > ' ';)
            scan->end++;
        scan->at = 0;
        scan->network =
            find_network((struct assent_bytes){scan->text.base + scan->start, scan->end - scan->start});
    }
}

/* Is there a secret that consists of at most the placeholder's asterisks, or one that does not? */
static bool find_kind(struct assent_bytes text, bool masked)
{
    struct scan scan = {.text = text};
    struct secret s;
    if (!may_have_secret(text))
        return false;
    while (find_next(&scan, &s)) {
        const size_t size = s.to - s.from;
        if (size > 0 && masked == (size <= PLACEHOLDER_BYTES && memcmp(text.base + s.from, "***", size) == 0))
            return true;
    }
    return false;
}

bool mask_finds_secret(struct assent_bytes text)
{
    return find_kind(text, false);
}

bool mask_finds_placeholder(struct assent_bytes text)
{
    return find_kind(text, true);
}

struct assent_bytes mask_credentials(struct assent_bytes text, void *out)
{
    struct scan scan = {.text = text};
    struct secret s;
    uint8_t *copy = out;
    size_t size = 0, done = 0;
    if (!mask_finds_secret(text)) {
        if (text.size > 0)
            memmove(out, text.base, text.size);
        return (struct assent_bytes){out, text.size};
    }
    uint8_t *original = malloc(text.size); /* the scan looks back, and `out` may be the text */
    if (original == NULL)
        abort();
    scan.text.base = memcpy(original, text.base, text.size);
    while (find_next(&scan, &s)) {
        const size_t stars = s.to - s.from < PLACEHOLDER_BYTES ? s.to - s.from : PLACEHOLDER_BYTES;
        memcpy(copy + size, original + done, s.from - done);
        size += s.from - done;
        memset(copy + size, '*', stars);
        size += stars;
        done = s.to;
    }
    memcpy(copy + size, original + done, text.size - done);
    free(original);
    return (struct assent_bytes){out, size + text.size - done};
}

/* ---- results ---- */

/* Does a result show an address under this key, or a message that may quote one? */
static bool is_masked_key(struct assent_bytes key)
{
    static const char *const endings[] = {"url", "error", "reason", "subject", "resource", "why"};
    for (size_t i = 0; i < COUNT(endings); i++)
        if (matches_before(key, key.size, endings[i]))
            return true;
    return false;
}

static void mask_text(struct codec_arena *arena, const struct codec_node *node)
{
    const struct assent_bytes text = codec_as_bytes(node);
    if (!mask_finds_secret(text))
        return;
    void *copy = malloc(text.size);
    if (copy == NULL)
        abort();
    codec_replace(arena, node, CODEC_TEXT, mask_credentials(text, copy));
    free(copy);
}

/* codec_parse() bounds the depth. */
void mask_tree(struct codec_arena *arena, const struct codec_node *tree)
{
    const bool map = codec_kind(tree) == CODEC_MAP;
    for (uint32_t i = 0; i < codec_size(tree); i++) {
        const struct codec_node *value = map ? codec_value_at(tree, i) : codec_at(tree, i);
        const struct assent_bytes key = map ? codec_as_bytes(codec_key_at(tree, i)) : bytes_of("");
        if (codec_kind(value) == CODEC_TEXT && may_have_secret(codec_as_bytes(value)) && is_masked_key(key))
            mask_text(arena, value);
        else if (codec_size(value) > 0 && !bytes_equal(key, bytes_of("headers")) &&
                 !bytes_equal(key, bytes_of("results")))
            mask_tree(arena, value);
    }
}

bool mask_result(struct assent_bytes result, struct codec_writer *out)
{
    enum { RESULT_DETAIL = 2 };
    struct codec_arena arena;
    if (!may_have_secret(result))
        return false;
    codec_arena_init(&arena);
    const struct codec_node *tree = codec_parse(&arena, result);
    const bool parsed = codec_kind(tree) == CODEC_LIST;
    if (parsed) {
        mask_tree(&arena, tree);
        if (codec_kind(codec_at(tree, RESULT_DETAIL)) == CODEC_TEXT)
            mask_text(&arena, codec_at(tree, RESULT_DETAIL));
        codec_value(out, tree);
    }
    codec_arena_close(&arena);
    return parsed;
}
