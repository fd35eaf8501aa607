/* Finds a statement by its text. */
#include "node/databases/names.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static uint32_t hash_of(const char *sql)
{
    uint32_t h = 2166136261u; /* FNV-1a */
    for (; *sql != 0; sql++)
        h = (h ^ (uint8_t)*sql) * 16777619u;
    return h;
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
    names->hash[i] = hash;
    names->state[i] = NAME_NEW;
    names->n++;
    return (int)i;
}

void names_write(int place, char name[NAME_BYTES_MAX])
{
    snprintf(name, NAME_BYTES_MAX, "assent%d", place);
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
