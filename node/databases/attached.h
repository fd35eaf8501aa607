/* Proves that MariaDB's OK to the XA COMMIT of another session's branch has committed it.
 *
 * That OK is for nothing if the preparing session is closing, and InnoDB has not detached the branch yet
 * (common/mariadb_detach.h).  SHOW ENGINE INNODB STATUS lists the prepared transactions that are still
 * attached, though without their XA names.  So before the commit, the leader reads that list repeatedly and
 * keeps those that are in every reading.  The branch is either detached by then, or one of these.  It is none
 * of them if all their sessions are still open after the OK, because an open session keeps its branch.
 *
 * information_schema.innodb_trx cannot replace that list: it is a cache that is not refreshed while somebody
 * reads it ten times a second. */
#ifndef NODE_DATABASES_ATTACHED_H
#define NODE_DATABASES_ATTACHED_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define ATTACHED_MAX          64
#define ATTACHED_READINGS_MAX 10
#define ATTACHED_SQL_BYTES    (256 + ATTACHED_MAX * 22)

/* Zeroed before the first reading. */
struct attached {
    bool is_known; /* a reading was complete, and `entries` are those that may be the branch */
    uint32_t readings, n;
    struct attached_entry {
        uint64_t transaction, session;
    } entries[ATTACHED_MAX];
};

/* Take the text of one more reading.  One that is incomplete changes nothing. */
void attached_add_reading(struct attached *attached, const char *status);
/* Write the query for after the OK.  It gives 1 if the server is MariaDB, and 1 if the sessions are open. */
void attached_write_query(const struct attached *attached, char sql[ATTACHED_SQL_BYTES]);

#endif /* NODE_DATABASES_ATTACHED_H */
