/* Finds a statement by its text. */
#include "node/databases/names.h"

#include <nettle/base16.h>
#include <nettle/sha2.h>
#include <stdlib.h>
#include <string.h>

static uint32_t hash_of(const char *sql)
{
    uint32_t h = 2166136261u; /* FNV-1a */
    for (; *sql != 0; sql++)
        h = (h ^ (uint8_t)*sql) * 16777619u;
    return h;
}

static void write_name(char name[NAME_BYTES_MAX], const char *sql)
{
    static const char prefix[] = "assent_";
    uint8_t digest[(NAME_BYTES_MAX - sizeof prefix) / 2];
    struct sha256_ctx sha;
    sha256_init(&sha);
    sha256_update(&sha, strlen(sql), (const uint8_t *)sql);
    sha256_digest(&sha, sizeof digest, digest);
    memcpy(name, prefix, sizeof prefix);
    base16_encode_update(name + sizeof prefix - 1, sizeof digest, digest);
    name[NAME_BYTES_MAX - 1] = 0;
}

/* The server evaluates these when it parses the statement. */
static bool has_time_literal(const char *sql)
{
    static const char *const words[] = {"'now'", "'today", "'tomorrow", "'yesterday"};
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++)
        if (strcasestr(sql, words[i]) != NULL)
            return true;
    return false;
}

int names_place(struct names *names, const char *sql)
{
    uint32_t hash = hash_of(sql), i = 0;
    while (i < names->n && (names->hash[i] != hash || strcmp(names->sql[i], sql) != 0))
        i++;
    if (i < names->n)
        return (int)i;
    if (i == NAMES_MAX || (names->sql[i] = strdup(sql)) == NULL)
        return -1;
    write_name(names->name[i], sql);
    names->hash[i] = hash;
    names->state[i] = has_time_literal(sql) ? NAME_UNUSED : NAME_NEW;
    names->parsing[i] = 0;
    names->n++;
    return (int)i;
}

void names_settle(struct names *names)
{
    for (uint32_t i = 0; i < names->n; i++)
        if (names->state[i] == NAME_SENT)
            names->state[i] = NAME_NEW;
}

void names_forget(struct names *names)
{
    while (names->n > 0)
        free(names->sql[--names->n]);
}
