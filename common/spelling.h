/* For suggesting the name that a mistyped one may have meant. */
#ifndef COMMON_SPELLING_H
#define COMMON_SPELLING_H

#include <stddef.h>
#include <string.h>

#define SPELLING_NAME_MAX 64

/* The number of characters to insert, delete or replace to turn `typed` into `known`. */
static inline size_t spelling_measure_distance(const char *typed, const char *known)
{
    size_t row[SPELLING_NAME_MAX + 1], n = strlen(known);
    if (n > SPELLING_NAME_MAX)
        return n;
    for (size_t k = 0; k <= n; k++)
        row[k] = k;
    for (size_t i = 1; *typed != '\0'; typed++, i++) {
        size_t corner = row[0];
        row[0] = i;
        for (size_t k = 1; k <= n; k++) {
            size_t best = corner + (*typed != known[k - 1]);
            corner = row[k];
            best = row[k] + 1 < best ? row[k] + 1 : best;
            row[k] = row[k - 1] + 1 < best ? row[k - 1] + 1 : best;
        }
    }
    return row[n];
}

#endif /* COMMON_SPELLING_H */
