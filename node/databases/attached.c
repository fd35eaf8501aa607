/* Reads the prepared transactions out of InnoDB's status. */
#include "node/databases/attached.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define ENTRY    "\n---TRANSACTION "
#define PREPARED ", ACTIVE (PREPARED)"
#define DETACHED " recovered trx"
#define SESSION  " thread id "

static const char *find_before(const char *from, const char *end, const char *wanted)
{
    return memmem(from, (size_t)(end - from), wanted, strlen(wanted));
}

static bool has_transaction(const struct attached *attached, uint64_t transaction)
{
    for (uint32_t i = 0; i < attached->n; i++)
        if (attached->entries[i].transaction == transaction)
            return true;
    return false;
}

/* A transaction without a session's line is just being detached, and gets the id 0, which no session has. */
void attached_add_reading(struct attached *attached, const char *status)
{
    struct attached kept = {.is_known = true, .readings = ++attached->readings};
    const char *at = strstr(status, "\nLIST OF TRANSACTIONS FOR EACH SESSION");
    if (at == NULL || strstr(status, "... truncated...") != NULL ||
        strstr(at, "END OF INNODB MONITOR OUTPUT") == NULL)
        return;
    for (at = strstr(at, ENTRY); at != NULL;) {
        const char *line = at + strlen(ENTRY), *line_end = strchrnul(line, '\n');
        const uint64_t transaction = strtoull(line, NULL, 10);
        at = strstr(line, ENTRY);
        if (find_before(line, line_end, PREPARED) == NULL || find_before(line, line_end, DETACHED) != NULL ||
            (attached->is_known && !has_transaction(attached, transaction)))
            continue;
        if (kept.n == ATTACHED_MAX)
            return;
        const char *session = find_before(line, at != NULL ? at : strchr(line, 0), SESSION);
        kept.entries[kept.n++] = (struct attached_entry){
            transaction, session != NULL ? strtoull(session + strlen(SESSION), NULL, 10) : 0};
    }
    *attached = kept;
}

void attached_write_query(const struct attached *attached, char sql[ATTACHED_SQL_BYTES])
{
    size_t size = (size_t)snprintf(sql, ATTACHED_SQL_BYTES,
                                   "select version() like '%%MariaDB%%', count(*) = %u from "
                                   "information_schema.processlist where command in ('Sleep', 'Query', "
                                   "'Execute') and id in (null",
                                   attached->n);
    for (uint32_t i = 0; i < attached->n; i++)
        size += (size_t)snprintf(sql + size, ATTACHED_SQL_BYTES - size, ",%" PRIu64,
                                 attached->entries[i].session);
    (void)snprintf(sql + size, ATTACHED_SQL_BYTES - size, ")");
}
