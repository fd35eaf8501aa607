/* The replication barrier.  With synchronous replication a server shows a prepare or a commit while its
 * session still waits for the standby, or after that wait was interrupted.  A failover can lose such a state.
 * Both servers replicate in the order of their log, so once a later write is acknowledged, the standby has
 * everything that was visible before it.
 *
 *     roll back what is open -> is replication synchronous? -- yes --> write, and wait for the response
 *
 * The write leaves no row behind.
 *
 * The leader writes when a retry or a verification finds such a state.  On PostgreSQL that is an empty
 * logical message with the prefix `assent`.  On MariaDB and MySQL it is a row of assent_branch that is
 * inserted and deleted in one transaction; without the privileges for that, such calls fail until they
 * are granted.  The leader notices synchronous replication on its next new connection, within about a
 * minute. */
#include "node/databases/databases_private.h"

#include <string.h>

#include "assent/guard.h"
#include "common/codec/bytes.h"

#define MYSQL_STALLED                                                                                        \
    "select if(exists (select 1 from information_schema.processlist where time >= 5 and "                    \
    "info like 'commit /* assent%'), 'stalled', '') "

/* No row: replication is not synchronous.  "stalled": an earlier barrier still waits.  The server keeps such
 * a session even after its client has gone, so repeated calls would use up max_connections. */
static const char *const probes[DIALECT_NR] = {
    [DIALECT_POSTGRESQL] =
        "select case when exists (select from pg_stat_activity where wait_event = 'SyncRep' "
        "and query like '%pg_logical_emit_message(true, ''assent''%' "
        "and query_start < clock_timestamp() - interval '5 s') then 'stalled' end "
        "where current_setting('synchronous_standby_names') <> ''",
    [DIALECT_MARIADB] = MYSQL_STALLED "from dual where @@log_bin /*M! and @@rpl_semi_sync_master_enabled */",
    /* These variables exist only with their plugins. */
    [DIALECT_MYSQL] = MYSQL_STALLED "from performance_schema.global_variables "
                                    "where variable_value not in ('', 'OFF') and variable_name in "
                                    "('rpl_semi_sync_master_enabled', 'rpl_semi_sync_source_enabled', "
                                    "'group_replication_group_name')",
};

/* A commit waits for the standby only if its transaction has written to the log.  An interrupted wait is
 * reported as a warning (conn_postgresql.c). */
static const char postgresql_write[] = "select set_config('client_min_messages', 'warning', true), "
                                       "pg_logical_emit_message(true, 'assent', ''::text)";
static const char mariadb_write[] =
    "set innodb_lock_wait_timeout = 2; start transaction; "
    "insert into " ASSENT_GUARD_BRANCH_TABLE " (xid, branch, state, token) "
    "values ('', concat(connection_id()), 4, 0); "
    "delete from " ASSENT_GUARD_BRANCH_TABLE " where xid = '' and branch = concat(connection_id()); "
    "commit /* assent */ work";

static void run_text(struct databases_request *r, const char *sql, task_step next)
{
    task_run(r, &(struct conn_statement){.sql = bytes_of(sql), .rows_max = 1}, 1, next);
}

static void finish_barrier(struct databases_request *r, const struct conn_answer *a)
{
    r->replicated = a->class == CONN_DONE;
    r->answer.unproven = !r->replicated;
    r->dirty |= !r->replicated;
    r->barrier.next(r, a);
}

static void on_written(struct databases_request *r, const struct conn_answer *a);

static void write_barrier(struct databases_request *r)
{
    const bool postgresql = r->slot->kind == DIALECT_POSTGRESQL;
    r->dirty |= !postgresql;
    r->barrier.waits = true;
    run_text(r, postgresql ? postgresql_write : mariadb_write, on_written);
}

static void on_table_created(struct databases_request *r, const struct conn_answer *a)
{
    if (a->class == CONN_DONE)
        write_barrier(r);
    else
        finish_barrier(r, a);
}

static void on_written(struct databases_request *r, const struct conn_answer *a)
{
    if (a->class != CONN_NO_TABLE || r->barrier.created_table) {
        finish_barrier(r, a);
        return;
    }
    r->barrier.created_table = true;
    strcpy(r->call.table, ASSENT_GUARD_BRANCH_TABLE);
    task_sql(r, DIALECT_GUARD_CREATE, on_table_created);
}

static void on_probed(struct databases_request *r, const struct conn_answer *a)
{
    static const struct conn_answer stalled = {.class = CONN_AGAIN, .error = BARRIER_STALLED_ERROR};
    if (a->class != CONN_DONE || a->rows->n == 0)
        finish_barrier(r, a);
    else if (strcmp(rows_text(a->rows, 0, 0), "stalled") == 0)
        finish_barrier(r, &stalled);
    else
        write_barrier(r);
}

static void probe_replication(struct databases_request *r, const struct conn_answer *a)
{
    if (a != NULL && a->class != CONN_DONE) {
        r->broken = true;
        finish_barrier(r, a);
    } else {
        run_text(r, probes[r->slot->kind], on_probed);
    }
}

void barrier_await(struct databases_request *r, task_step next)
{
    static const struct conn_answer lost = {.class = CONN_LOST, .error = "the connection is lost"};
    r->barrier.next = next;
    r->answer.unproven = true;
    if (r->broken)
        finish_barrier(r, &lost);
    else if (r->dirty)
        task_reset(r, probe_replication);
    else
        probe_replication(r, NULL);
}

void barrier_fail(struct databases_request *r, const struct conn_answer *a)
{
    task_say(r, "the state of the branch is not known to be replicated: %s", a->error);
    r->answer.unreachable = a->class == CONN_LOST;
    task_end(r, SM_OUTCOME_ERROR);
}
