/* Notices writes that PostgreSQL has committed after the program's own ROLLBACK.
 *
 * The server keeps no record of them, and a read-only session would reach other clients of a pooler.  So a
 * libpq event procedure follows the command tags of the connection's results, which costs no statement.
 * It cannot be unregistered, so a library that includes this file must stay loaded. */
#ifndef GUARD_LATE_WRITES_H
#define GUARD_LATE_WRITES_H

#include <libpq-events.h>
#include <libpq-fe.h>

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "client/guard/warning.h"

/* Bits.  A function that writes has the tag SELECT, like any query. */
enum { LATE_WRITES_WRITE = 1, LATE_WRITES_QUERY = 2 };

struct late_writes {
    bool has_savepoint;  /* ROLLBACK TO SAVEPOINT has the tag ROLLBACK too */
    bool may_autocommit; /* no BEGIN has followed the last COMMIT or ROLLBACK */
    unsigned run;        /* the kinds of statements since then */
    unsigned committed;  /* those that have been committed for certain */
};

static inline unsigned late_writes_classify_result(PGresult *answer)
{
    static const char *const tags[] = {"INSERT", "UPDATE",   "DELETE", "MERGE",
                                       "COPY",   "TRUNCATE", "CALL",   "DO"};
    for (size_t i = 0; i < sizeof tags / sizeof tags[0]; i++)
        if (strncmp(PQcmdStatus(answer), tags[i], strlen(tags[i])) == 0)
            return strcmp(PQcmdTuples(answer), "0") != 0 ? LATE_WRITES_WRITE : 0;
    return strncmp(PQcmdStatus(answer), "SELECT", strlen("SELECT")) == 0 ? LATE_WRITES_QUERY : 0;
}

static inline void late_writes_record_result(struct late_writes *seen, PGresult *answer)
{
    const char *tag = PQcmdStatus(answer);
    if (strcmp(tag, "SAVEPOINT") == 0) {
        seen->has_savepoint = true;
    } else if (strcmp(tag, "BEGIN") == 0 || strcmp(tag, "START TRANSACTION") == 0) {
        seen->may_autocommit = false;
    } else if (strcmp(tag, "COMMIT") == 0 || strcmp(tag, "ROLLBACK") == 0) {
        seen->committed |= tag[0] == 'C' ? seen->run : 0;
        seen->run = 0;
        seen->may_autocommit = true;
    } else {
        const unsigned kind = late_writes_classify_result(answer);
        seen->committed |= seen->may_autocommit && !seen->has_savepoint ? kind : 0;
        seen->run |= kind;
    }
}

static inline int late_writes_handle_event(PGEventId id, void *info, void *data)
{
    struct late_writes *seen = data;
    if (id == PGEVT_RESULTCREATE)
        late_writes_record_result(seen, ((PGEventResultCreate *)info)->result);
    else if (id == PGEVT_CONNRESET)
        *seen = (struct late_writes){.may_autocommit = true, .committed = seen->committed};
    else if (id == PGEVT_CONNDESTROY)
        free(seen);
    return 1;
}

/* Call it before the program's statements.  False: out of memory. */
static inline bool late_writes_watch_connection(PGconn *conn)
{
    struct late_writes *seen = PQinstanceData(conn, late_writes_handle_event);
    if (seen == NULL) {
        seen = malloc(sizeof *seen);
        if (seen == NULL || PQregisterEventProc(conn, late_writes_handle_event, "assent", seen) == 0) {
            free(seen);
            return false;
        }
        (void)PQsetInstanceData(conn, late_writes_handle_event, seen); /* fails only without the procedure */
    }
    *seen = (struct late_writes){.committed = 0};
    return true;
}

/* The kinds of statements that have been committed.  Call it before the library's own rollback.  It discards
 * the results that the program has left unread. */
static inline unsigned late_writes_get_committed(PGconn *conn)
{
    if (PQtransactionStatus(conn) == PQTRANS_ACTIVE)
        PQclear(PQexec(conn, ""));
    const struct late_writes *seen = PQinstanceData(conn, late_writes_handle_event);
    if (seen == NULL)
        return 0;
    return seen->committed |
           (seen->may_autocommit && PQtransactionStatus(conn) == PQTRANS_IDLE ? seen->run : 0);
}

static inline void late_writes_warn_of_query(const char *xid, const char *branch)
{
    static atomic_flag has_warned = ATOMIC_FLAG_INIT;
    warning_print_once(&has_warned, xid, branch,
                       "the program has ended the transaction by itself and then run a query; if that has "
                       "called a function that writes, the write has stayed");
}

#endif /* GUARD_LATE_WRITES_H */
