/* What differs between PostgreSQL and MariaDB in the statements for branches: one table of
 * texts. */
#ifndef NODE_DIALECT_H
#define NODE_DIALECT_H

#include <stdbool.h>
#include <stdint.h>

#include "common/codec/prepared.h"
#include "node/databases/conn.h"
#include "node/databases/script.h"

enum dialect_kind { DIALECT_POSTGRESQL, DIALECT_MARIADB, DIALECT_MYSQL, DIALECT_NR };

struct dialect {
    const char *name;                        /* as resources call it */
    const struct conn_driver *const *driver; /* points to NULL when its library was missing */
    const char *package;                     /* Debian's, with that library */
};
extern const struct dialect dialects[DIALECT_NR];

/* For a FROM clause; more conditions may follow. */
#define MARIADB_TABLES_WITHOUT_TRANSACTIONS                                                                  \
    "information_schema.tables where table_schema = database() and "                                         \
    "engine in ('MyISAM', 'Aria', 'MEMORY', 'CSV', 'ARCHIVE', 'MRG_MyISAM')"

/* Makes the open transaction wait for the disk when it commits.  It returns no rows. */
#define POSTGRESQL_DURABLE                                                                                   \
    "select where (case current_setting('synchronous_commit') when 'off' "                                   \
    "then set_config('synchronous_commit', 'on', true) end) = ''"

/* Statements about one branch; several with ';' between them go out as one. */
enum dialect_text {
    /* Begin the branch with its guard row, as TRY does, if it is the first time: else an error.  Lines are
     * statements that may go out one after the other, with others behind them. */
    DIALECT_TRY_FIRST,
    /* Begin the branch, and write its guard row inside it.  One row: state, token, calls.
     * None: PostgreSQL has it prepared already. */
    DIALECT_TRY,
    DIALECT_PREPARE,
    DIALECT_AT_BEGIN,  /* a transaction that is not prepared; lines as above */
    DIALECT_AT_COMMIT, /* MariaDB: one row, for the next AT_BEGIN on any connection */
    DIALECT_ABANDON,   /* MariaDB: roll back the open XA transaction of a try; rows of its warnings */
    DIALECT_COMMIT,
    DIALECT_ROLLBACK,
    DIALECT_LISTED,   /* rows for dialect_listed() */
    DIALECT_OBSTACLE, /* PostgreSQL: a row if this session cannot finish the prepared branch, with the reason */
    /* PostgreSQL: the status of the recorded transaction.  No row: the number may be of another one. */
    DIALECT_STATUS,
    DIALECT_CLOSING,       /* MariaDB: one pause and poll of common/mariadb_detach.h */
    DIALECT_ENGINE_STATUS, /* MariaDB: fails without the PROCESS privilege; one row, see attached.h */
    DIALECT_GUARD_BAR,     /* a tombstone, unless there is a row; committed; one row: state, token, calls */
    DIALECT_GUARD_READ,    /* at most one row: state, token, calls.  MariaDB: CONN_AGAIN while it is locked */
    DIALECT_NOTE,          /* a guard row of the coordinator: from here on the branch commits; committed */
    DIALECT_NOTE_UNDO,     /* it did not */
    DIALECT_MARKER,        /* a row that says that the branch has been prepared here; committed */
    DIALECT_MARKER_READ,   /* at most one row */
    DIALECT_GUARD_CREATE,
    DIALECT_GUARD_TABLE, /* the same for people: only what makes the table */
    DIALECT_GUARD_PROBE, /* changes nothing, and fails if no row could be written */
    DIALECT_SLOTS, /* PostgreSQL: one row: prepared transactions, their limit, 1 if the branch is among them */
    DIALECT_PAUSE, /* 10 ms */
    DIALECT_SCAN,  /* rows for dialect_listed() */
    DIALECT_TEST,  /* one row: version, what must not be "0", what must be "0" */
    DIALECT_TEXT_NR
};

/* Keys under which an application's guard may keep a branch (spec/branch-identity.md).
 * `plain` empty: there is
 * only the coordinator's own row. */
struct dialect_shared {
    struct assent_bytes scoped, plain;
    struct assent_bytes adopted, joined; /* rows that count unless claimed or older: plain, or `ns@xid` */
    uint64_t begun;                      /* older rows have smaller tokens */
};

/* What the texts are filled with. */
struct dialect_branch {
    const struct prepared_name *name, *alias; /* `alias`: LISTED looks for it too; may be NULL or empty */
    enum prepared_spelling spelling;          /* of `name` */
    struct dialect_shared shared;
    struct assent_bytes xid, branch; /* key of the guard row */
    uint64_t token;
    const char *table;       /* of guard rows; a name that sql_check_table_name() takes */
    const char *transaction; /* digits: PostgreSQL's number of the branch's transaction */
    const char *isolation;   /* of a try, in SQL; NULL: the session's default */
    uint32_t wait_ms;        /* for a lock */
    uint32_t limit_ms;       /* of a statement, where the server has such a limit */
    uint32_t rows_max;       /* of a scan */
    bool may_commit;         /* MariaDB: a statement of the try could end a transaction */
    bool pooled;             /* as in struct conn */
};
/* Write a text to the script, each of its lines a statement like `like`. */
void dialect_write(struct script *out, enum dialect_kind kind, enum dialect_text text,
                   const struct dialect_branch *branch, const struct conn_statement *like);

/* The name of the prepared branch in a row of LISTED or SCAN.  One that no assent gave is
 * written for people to read.  The size; 0: it does not fit. */
size_t dialect_listed(enum dialect_kind kind, struct rows *rows, uint32_t row, char *out, size_t size);
/* Do these rows of LISTED or SCAN hold the name?  Then sets `spelling`. */
bool dialect_find(enum dialect_kind kind, struct rows *rows, const struct prepared_name *name,
                  enum prepared_spelling *spelling);

#endif /* NODE_DIALECT_H */
