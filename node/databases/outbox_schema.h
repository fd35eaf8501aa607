/* The SQL that creates an outbox table, for outbox_table.c.  Users' databases keep these objects, so later
 * releases must work with them as they are.
 *
 * A generated migration that drops the table fails before it loses a row: on PostgreSQL at the view
 * assent_do_not_drop_assent_outbox, and on MariaDB and MySQL with error 1075, after its earlier
 * statements have taken effect. */
#ifndef NODE_DATABASES_OUTBOX_SCHEMA_H
#define NODE_DATABASES_OUTBOX_SCHEMA_H

/* One row for each table: who drains it, and what a sender needs while the cluster is down. */
#define OWNERS "assent_outboxes"

/* AT mode must not undo a row or report it: the row waits for its `parent` instead. */
#define COMMENT "'assent:no-rollback'"

/* ---- PostgreSQL ----
 *
 * A row with a key gets its final position when the transaction holds all its locks.  Updating the row would
 * make the commit much slower, so a deferred trigger records that position in the narrow table STAMPS, under
 * the position that the INSERT has taken.  The leader moves it into the row (OUTBOX_PEEK).
 *
 * That insert queues the stamp's own trigger, behind the transaction's other deferred triggers:
 *
 *   pass = wave       It takes a position, and queues itself again.
 *   pass = wave + 1   It takes another one, unless the sequence has stood still since.  A stamp begins here.
 *
 * `wave` is 0 unless SET CONSTRAINTS ALL IMMEDIATE fires the triggers before the commit.  Then the stamp's is
 * nested in another, so it defers both by their name and starts a new wave.  Stamps of older waves only join
 * the new one.
 *
 * Setting a search path would slow every commit too, so the two trigger functions qualify each name instead,
 * also those of operators.  Stamps are found by ctid, which takes no predicate lock in a serializable
 * transaction.
 *
 * The triggers also fire under session_replication_role = replica.  A row that a restore or a replication
 * copies has its position already, and its stamp is copied too, so the triggers leave both alone. */
#define STAMPS "assent_stamps_{table}"

#define POSTGRESQL_SCHEMA "(select relnamespace::regnamespace from pg_class where oid = '{table}'::regclass)"
/* In `text`, %1$s is the table's schema and %2$L its sequence. */
#define DEFINE_FUNCTION(text)                                                                                \
    "execute format($function$create or replace function %1$s." text "$function$, " POSTGRESQL_SCHEMA        \
    ", pg_get_serial_sequence('{table}', 'position')); "
#define DEFINE_TRIGGER_FUNCTION(name, statement)                                                             \
    DEFINE_FUNCTION(name "() returns trigger language plpgsql security definer as $body$ begin\n" statement  \
                         "    return null;\nend $body$")

/* clang-format off */
#define DEFINE_STAMP DEFINE_TRIGGER_FUNCTION("assent_stamp_{table}",                                         \
    "    if new.ordering_key is null\n"                                                                      \
    "        or new.created_at operator(pg_catalog.<) pg_catalog.transaction_timestamp() then\n"             \
    "        return null;\n"                                                                                 \
    "    elsif pg_catalog.current_setting('session_replication_role')\n"                                     \
    "        operator(pg_catalog.=) 'replica' then\n"                                                        \
    "        perform from pg_catalog.pg_stat_subscription\n"                                                 \
    "            where pid operator(pg_catalog.=) pg_catalog.pg_backend_pid();\n"                            \
    "        if found then return null; end if;\n"                                                           \
    "    end if;\n"                                                                                          \
    "    insert into %1$s." STAMPS " values (new.position, pg_catalog.nextval(%2$L), 1, new.xid);\n")

#define DEFINE_RECHECK DEFINE_TRIGGER_FUNCTION("assent_recheck_{table}",                                     \
    "    if new.position operator(pg_catalog.<>) pg_catalog.pg_sequence_last_value(%2$L)\n"                  \
    "        or pg_catalog.pg_trigger_depth() operator(pg_catalog.>) 1\n"                                    \
    "        or pg_catalog.current_setting('assent.outbox_wave', true) operator(pg_catalog.<>) '' then\n"    \
    "        perform %1$s.assent_restamp_{table}(new.ctid, new.pass);\n"                                     \
    "    end if;\n")

#define DEFINE_RESTAMP DEFINE_FUNCTION(                                                                      \
    "assent_restamp_{table}(stamp tid, its_pass int) returns void language plpgsql "                         \
    "set search_path = pg_catalog, pg_temp set enable_seqscan = off as $body$\n"                             \
    "declare\n"                                                                                              \
    "    wave int := concat('0', current_setting('assent.outbox_wave', true))::int;\n"                       \
    "begin\n"                                                                                                \
    "    if its_pass < wave or pg_trigger_depth() > 1 then\n"                                                \
    "        if its_pass >= wave then\n"                                                                     \
    "            wave := set_config('assent.outbox_wave', (wave + 2)::text, true);\n"                        \
    "            set constraints %1$s.assent_outbox_stamp deferred;\n"                                       \
    "        end if;\n"                                                                                      \
    "        update %1$s." STAMPS " set pass = wave where ctid = stamp;\n"                                   \
    "    elsif its_pass = wave then\n"                                                                       \
    "        update %1$s." STAMPS " set position = nextval(%2$L), pass = wave + 1 where ctid = stamp;\n"     \
    "    else\n"                                                                                             \
    "        update %1$s." STAMPS " set position = nextval(%2$L) where ctid = stamp;\n"                      \
    "    end if;\n"                                                                                          \
    "end $body$")

/* A retired table has this in place of DEFINE_STAMP.  Replacing a function needs no lock on the table, which
 * a sender may hold while it asks for the table again. */
#define DEFINE_REFUSAL DEFINE_TRIGGER_FUNCTION("assent_stamp_{table}",                                       \
    "    raise exception 'the outbox table {table} is retired, so its rows would not be delivered'\n"        \
    "        using errcode = 'check_violation', hint = 'Run assentctl outbox create to use it again.';\n")
/* clang-format on */

#define POSTGRESQL_IS_RETIRED                                                                                \
    "exists (select 1 from pg_trigger join pg_proc p on p.oid = tgfoid "                                     \
    "where tgrelid = '{table}'::regclass and tgname = 'assent_outbox_stamp' and prosrc ~ 'raise exception')"

/* clang-format off */
#define DEFINE_FUNCTIONS                                                                                     \
    DEFINE_STAMP DEFINE_RECHECK DEFINE_RESTAMP                                                               \
    "revoke all on function assent_stamp_{table}, assent_recheck_{table}, assent_restamp_{table} "           \
    "from public; "

#define DEFINE_TRIGGERS                                                                                      \
    "if to_regclass('" STAMPS "') is null then "                                                             \
    "create table " STAMPS " (inserted bigint constraint assent_inserted_{table} primary key, "              \
    "position bigint, pass int, xid varchar(128) collate \"C\") " POSTGRESQL_OPTIONS                         \
    "comment on table " STAMPS " is " COMMENT "; end if; " DEFINE_FUNCTIONS                                  \
    "drop trigger if exists assent_outbox_stamp on {table}; "                                                \
    "drop trigger if exists assent_outbox_stamp on " STAMPS "; "                                             \
    "create constraint trigger assent_outbox_stamp after insert on {table} "                                 \
    "deferrable initially deferred for each row execute function assent_stamp_{table}(); "                   \
    "create constraint trigger assent_outbox_stamp after insert or update of pass on " STAMPS " "            \
    "deferrable initially deferred for each row when (pg_trigger_depth() > 0) "                              \
    "execute function assent_recheck_{table}(); "                                                            \
    "alter table {table} enable always trigger assent_outbox_stamp; "                                        \
    "alter table " STAMPS " enable always trigger assent_outbox_stamp; "

/* ---- the health of a table on PostgreSQL ----
 *
 * The leader checks it whenever it reads rows for their order, and every claim repairs it.  What may be a
 * restore under way is repaired only if the claim is forced ({#1}). */

#define QUALIFIED                                                                                            \
    "(select format('%I.%I', nspname, relname) from pg_class c join pg_namespace n on n.oid = relnamespace " \
    "where c.oid = '{table}'::regclass)"

/* Those of version 0.4 are 'O', and do not fire in the role replica. */
#define HAS_TRIGGERS(enabled)                                                                                \
    "(select count(*) = 2 from pg_trigger where tgname = 'assent_outbox_stamp' and " enabled                 \
    " and tgrelid in ('{table}'::regclass, to_regclass('" STAMPS "')))"

/* The functions have the former schema in their text. */
#define RENAMED_ROW " where table_name ~ '[.]{table}$' and table_name <> " QUALIFIED
#define IS_RENAMED  "exists (select 1 from " OWNERS RENAMED_ROW ")"

/* NULL if the account may not read the sequence. */
#define LAST_POSITION                                                                                        \
    "(select case when has_sequence_privilege(name, 'select, usage') "                                       \
    "then coalesce(pg_sequence_last_value(name), 0) end "                                                    \
    "from pg_get_serial_sequence('{table}', 'position') name)"
/* They have come from elsewhere, because PostgreSQL does not replicate sequences. */
#define ROWS_AHEAD                                                                                           \
    " from {table} where state in ('ready', 'held', 'parked', 'waiting', 'submitted') "                      \
    "and position > " LAST_POSITION

#define FAIL_IF(condition, problem)                                                                          \
    "if " condition " then raise exception '{table} " problem                                                \
    "; unless it is being restored, `assentctl outbox claim` repairs that'; end if; "
#define CHECK_HEALTH                                                                                         \
    FAIL_IF("not " HAS_TRIGGERS("(tgenabled = 'A' or tgenabled = 'O' and "                                   \
                                "current_setting('session_replication_role') <> 'replica')"),                \
            "lacks the triggers that order its rows")                                                        \
    FAIL_IF(IS_RENAMED, "has triggers for another schema")                                                   \
    FAIL_IF("exists (select 1" ROWS_AHEAD ")", "has rows that are ahead of its sequence")

/* This locks the senders out, so working triggers are replaced only if that hardly waits. */
#define REPAIR_TRIGGERS                                                                                      \
    "if not " HAS_TRIGGERS("tgenabled = 'A'") " and ({#1} or " HAS_TRIGGERS("tgenabled <> 'D'") ") then "    \
    "begin if not {#1} then set local lock_timeout = 100; end if; "                                          \
    DEFINE_TRIGGERS "set local lock_timeout = 2000; "                                                        \
    "exception when lock_not_available or deadlock_detected or insufficient_privilege then null; end; "      \
    "end if; "

#define REPAIR_FUNCTIONS                                                                                     \
    "if " POSTGRESQL_IS_RETIRED " or " IS_RENAMED " then " DEFINE_FUNCTIONS                                  \
    "update " OWNERS " set table_name = " QUALIFIED RENAMED_ROW "; end if; "

/* The rows that senders have inserted since go behind the copied ones.  That cannot wait for an operator,
 * because the sequence would catch up and hide the fault. */
#define REPAIR_SEQUENCE                                                                                      \
    "declare copied timestamptz := (select max(created_at)" ROWS_AHEAD "); top bigint; begin "               \
    "if copied is not null and ({#1} or exists (select 1 from {table} where created_at > copied)) then "     \
    "lock table {table} in share row exclusive mode; "                                                       \
    "top := greatest((select max(position) from {table}), (select max(position) from " STAMPS ")); "         \
    "update " STAMPS " set inserted = inserted + top, position = position + top "                            \
    "where xid in (select xid from {table} where created_at > copied); "                                     \
    "update {table} set position = position + top where created_at > copied; "                               \
    "perform setval(pg_get_serial_sequence('{table}', 'position'), top + " LAST_POSITION "); end if; end; "

#define REPAIR_TABLE REPAIR_TRIGGERS REPAIR_FUNCTIONS REPAIR_SEQUENCE CHECK_HEALTH
/* clang-format on */

/* Two transactions that replace the same function fail with "tuple concurrently updated". */
#define LOCK_DEFINITIONS "perform pg_advisory_xact_lock(hashtext('assent {table}')); "

/* While the table is in service, this view makes DROP TABLE fail.  Tools that generate migrations ignore
 * views.  The table works without it. */
#define PROTECTION "assent_do_not_drop_{table}"
#define PROTECT_TABLES                                                                                       \
    "begin if to_regclass('" PROTECTION "') is null then "                                                   \
    "execute format('create view %s." PROTECTION " as select 1 as unused "                                   \
    "from {table}, " STAMPS ", " OWNERS " where false', " POSTGRESQL_SCHEMA "); end if; "                    \
    "exception when insufficient_privilege or duplicate_table or duplicate_object or unique_violation "      \
    "then null; end; "
#define UNPROTECT_TABLES                                                                                     \
    "begin drop view if exists " PROTECTION "; exception when insufficient_privilege then null; end; "

#define POSTGRESQL_OPTIONS "with (autovacuum_vacuum_scale_factor = 0.02, vacuum_truncate = false); "
#define POSTGRESQL_CREATE                                                                                    \
    "select pg_advisory_xact_lock(hashtext('assent guard')); do $do$ begin "                                 \
    "if to_regclass('" OWNERS "') is null then "                                                             \
    "create table " OWNERS " (namespace varchar(47) primary key, table_name varchar(192) not null unique, "  \
    "resource varchar(64) not null, location varchar(128) not null, "                                        \
    "xid_prefix varchar(32) not null, cluster varchar(16) not null, restored_us bigint not null, "           \
    "owner varchar(16) not null); "                                                                          \
    "comment on table " OWNERS " is " COMMENT "; grant select on " OWNERS " to public; end if; "             \
    "if to_regclass('{table}') is null then "                                                                \
    "create table {table} (xid varchar(128) collate \"C\" "                                                  \
    "default replace(gen_random_uuid()::text, '-', '') constraint assent_key_{table} primary key, "          \
    "url text not null, ordering_key varchar(128) collate \"C\", payload text, payload_bytes bytea, "        \
    "headers text, options text, step_options text, parent varchar(128), "                                   \
    "parent_branch varchar(128), "                                                                           \
    "position bigint generated by default as identity (sequence name assent_position_{table} cache 1), "     \
    "created_at timestamptz not null default clock_timestamp(), "                                            \
    "state varchar(9) collate \"C\" not null default 'ready', "                                              \
    "owner varchar(16), error text) " POSTGRESQL_OPTIONS "comment on table {table} is " COMMENT "; "         \
    "create index assent_next_{table} on {table} (state, position); "                                        \
    "create index assent_held_{table} on {table} (ordering_key, state, position) "                           \
    "where state in ('held', 'parked', 'waiting'); "                                                         \
    "drop table if exists " STAMPS "; " DEFINE_TRIGGERS "end if; end $do$"

/* ---- MariaDB and MySQL ---- */

/* A retired table has this check, which no row passes. */
#define MARIADB_REFUSAL "{table}_is_retired"
#define MARIADB_IS_RETIRED                                                                                   \
    "exists (select 1 from information_schema.table_constraints where table_schema = database() "            \
    "and table_name = '{table}' and constraint_name = '" MARIADB_REFUSAL "')"

#define MARIADB_NEXT_ROW "(state, position)"
#define MARIADB_HELD_KEY "(state, ordering_key, position)"

/* AUTO_INCREMENT is the sequence.  A library takes the position again just before the commit. */
#define MARIADB_OPTIONS "engine = InnoDB charset = utf8mb4 collate = utf8mb4_bin comment = " COMMENT
#define MARIADB_CREATE                                                                                       \
    "create table if not exists {table} (xid varchar(128) default (uuid()) primary key, "                    \
    "url text not null, ordering_key varchar(128), payload longtext, payload_bytes longblob, "               \
    "headers mediumtext, options mediumtext, step_options mediumtext, parent varchar(128), "                 \
    "parent_branch varchar(128), "                                                                           \
    "position bigint not null auto_increment, created_at datetime(6) not null default (utc_timestamp(6)), "  \
    "state varchar(9) not null default 'ready', owner varchar(16), error text, "                             \
    "key stamp (position), key next_row " MARIADB_NEXT_ROW ", key held_key " MARIADB_HELD_KEY ") "           \
    "row_format = dynamic " MARIADB_OPTIONS "; "                                                             \
    "create table if not exists " OWNERS " (namespace varbinary(47) primary key, "                           \
    "table_name varchar(64) not null unique, resource varchar(64) not null, "                                \
    "location varchar(128) not null, xid_prefix varchar(32) not null, cluster varchar(16) not null, "        \
    "restored_us bigint not null, owner varchar(16) not null"                                                \
    ") " MARIADB_OPTIONS

#endif /* NODE_DATABASES_OUTBOX_SCHEMA_H */
