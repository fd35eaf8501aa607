/* AT mode: branches at a database that commit at once, and whose changes can be taken back.
 *
 * All of it is SQL that lives in the database, so it holds for every client and every writer.
 * This module only carries the texts; who runs them is up to the caller.
 *
 *     once          install, enrol each table
 *     application   begin transaction; begin(xid, branch, token); ...work...; commit
 *                       triggers keep what every changed row was (undo), and hold the row
 *     commit        clear: forget the undo rows, free the rows
 *     rollback      restore: give the rows back as they were, all or none; free them
 *
 * Until then another writer of a held row is refused (SQLSTATE 55P03; MariaDB: error 1205), also
 * one that never heard of assent.  It may try again.
 *
 * In all calls `xid` and `branch` are the two parts of a name that prepared_write() made: the gtrid
 * and the bqual.  Placeholders are $1, $2 or ?, and every argument may be a text.  On MariaDB a CALL
 * gives its rows and then one result without rows, and the connection must accept several statements in one
 * text.  What is said of MariaDB holds for MySQL too.
 *
 * SQLSTATEs of our own, the same on all servers:
 *   ZA001  begin: the branch has committed before, so this is a repetition; run nothing
 *   ZA002  begin: the branch has been rolled back, or barred before it began
 *   ZA003  restore: a row was changed since, or cannot be written back; the message names it, and nothing
 *          is restored
 *   ZA004  it cannot be done; the message says why and what to do
 *   ZA005  check_try: the session has changed rows, and the branch has recorded none */
#ifndef NODE_DATABASES_AT_H
#define NODE_DATABASES_AT_H

#include <stdint.h>

#include "assent/types.h"

struct at_sql {
    /* Run them one after the other on one connection, each in a transaction of its own.  They may run again
     * at any time.  ZA004: a newer version has been installed. */
    const char *const *install;
    uint32_t install_count;
    const char *grant_reads; /* follows the installation (owner_access.h); NULL: nothing is needed */
    /* (): a row, if all of them have run and nobody has changed anything since.  On MariaDB they wait for the
     * open transactions of all enrolled tables, and others wait behind them, so who need not run them should
     * not. */
    const char *installed;
    /* (): a row if a table is enrolled; fails for a missing table if no release was ever installed.  Routines
     * may be missing all the same: mariadb-dump leaves them out by default. */
    const char *present;
    /* (): limits such waits to a second, until the session is reset.  NULL: not needed. */
    const char *short_waits;
    /* (): as `enrol`, for one enrolled table whose triggers are out of date.  No rows: there is none. */
    const char *renew;

    /* (xid, branch, token) in the open transaction, before the work.  With an empty branch `xid` is the
     * whole name, its last part the branch.  A branch is one transaction, and begins once.  After that
     * transaction reset the session, or call `end`, before anybody else uses it.  On MariaDB a session that
     * promises this can set @assent_at_managed to 1, which makes its statements faster. */
    const char *begin, *end;
    /* (text of the branch's statements) before the commit: fails if a rollback would not undo them.  NULL: the
     * commit itself fails then, with ZA004. */
    const char *check_try;

    /* The next two commit by themselves: call them outside a transaction.  They wait at most about
     * 2 s for a lock, and may be repeated. */

    /* ('[["xid", "branch"], ...]'): the decision is commit.  Rows (xid, branch, result):
     *   DONE         cleared, now or before
     *   ROLLED_BACK  it had been restored before
     *   NO_TRACE     it never committed here, and now it cannot any more */
    const char *clear;
    /* (xid, branch): the decision is rollback.  Restores all branches of the transaction in this
     * database.  One row (xid, branch, result):
     *   DONE         restored, now or before; or it never committed, and now it cannot any more
     *   COMMITTED    it had been cleared before
     *   RELEASED     its rows were released instead
     *   UNRECORDED   restored, but it may also have made changes that no trigger has recorded.  PostgreSQL
     *                says DONE instead, unless `assent_at.report_unrecorded` is `on` */
    const char *restore;
    /* (name of a branch): give up the rollback of its transaction, and let go of the rows as they are. */
    const char *release;

    /* (number): committed branches that wait for the decision, the oldest first, at most so many.
     * Rows (name, age in ms, owner, database), as databases_scan() gives for prepared branches. */
    const char *scan;
    /* (name): let go of the rows that a Java service holds (postgresql_seata.sql).  `name` is one of scan's:
     * "seata:XID:BRANCH". */
    const char *free;
    /* (table): rows of one column, statements to run as those of `install`.  ZA004: the table cannot be
     * enrolled, with all reasons.  Enrol an enrolled table again after it was altered. */
    const char *enrol;
    /* (table): likewise, to take it out again.  55P03 or 1205: a transaction still needs it. */
    const char *drop;
    /* (): what is wrong with enrolled tables.  Rows (table, problem); none: nothing. */
    const char *verify;
    /* (schema): its tables as `enrol` takes them, without those of assent, Seata and extensions.  An empty
     * name means the default schema.  It needs no installation. */
    const char *tables;
};

/* The texts for a kind of resource, static.  NULL: the kind is unknown. */
const struct at_sql *at_sql(struct assent_bytes kind);

#endif /* NODE_DATABASES_AT_H */
