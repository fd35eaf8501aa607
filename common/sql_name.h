/* Names that are written into SQL text without quoting. */
#ifndef COMMON_SQL_NAME_H
#define COMMON_SQL_NAME_H

#include <stdbool.h>
#include <string.h>

#include "assent/guard.h"

/* True for `table` or `schema.table`: ASCII letters, digits and underscores, no part beginning with
 * a digit. */
static inline bool sql_check_table_name(const char *table)
{
    size_t n = strlen(table), dots = 0;
    for (size_t i = 0; i < n; i++) {
        bool letter =
            (table[i] >= 'a' && table[i] <= 'z') || (table[i] >= 'A' && table[i] <= 'Z') || table[i] == '_';
        bool first = i == 0 || table[i - 1] == '.';
        if (table[i] == '.' && !first)
            dots++;
        else if (!letter && (first || table[i] < '0' || table[i] > '9'))
            return false;
    }
    return n > 0 && n <= ASSENT_GUARD_TABLE_MAX && dots <= 1 && table[n - 1] != '.';
}

#endif /* COMMON_SQL_NAME_H */
