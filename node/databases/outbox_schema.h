/* The SQL that creates an outbox table, for outbox_table.c.  Users' databases keep these objects, so later
 * releases must work with them as they are. */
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
 * transaction. */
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
    "    if new.ordering_key is not null then\n"                                                             \
    "        insert into %1$s." STAMPS " values (new.position, pg_catalog.nextval(%2$L), 1, new.xid);\n"     \
    "    end if;\n")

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

#define DEFINE_TRIGGERS                                                                                      \
    "create table if not exists " STAMPS                                                                     \
    " (inserted bigint constraint assent_inserted_{table} primary key, "                                     \
    "position bigint, pass int, xid varchar(128) collate \"C\") " POSTGRESQL_OPTIONS                         \
    "comment on table " STAMPS " is " COMMENT "; " DEFINE_STAMP DEFINE_RECHECK DEFINE_RESTAMP                \
    "revoke all on function assent_stamp_{table}, assent_recheck_{table}, assent_restamp_{table} "           \
    "from public; drop trigger if exists assent_outbox_stamp on {table}; "                                   \
    "drop trigger if exists assent_outbox_stamp on " STAMPS "; "                                             \
    "create constraint trigger assent_outbox_stamp after insert on {table} "                                 \
    "deferrable initially deferred for each row execute function assent_stamp_{table}(); "                   \
    "create constraint trigger assent_outbox_stamp after insert or update of pass on " STAMPS " "            \
    "deferrable initially deferred for each row execute function assent_recheck_{table}(); "

/* A restore creates the triggers after it has loaded all tables.  Until then rows may lack their stamps. */
#define POSTGRESQL_LACKS_TRIGGERS                                                                            \
    "(select count(*) < 2 from pg_trigger where tgname = 'assent_outbox_stamp' "                             \
    "and tgrelid in ('{table}'::regclass, to_regclass('" STAMPS "')))"
#define POSTGRESQL_CHECK_TRIGGERS                                                                            \
    "if " POSTGRESQL_LACKS_TRIGGERS " then raise exception '{table} lacks the triggers that order its "      \
    "rows; unless it is being restored, `assentctl outbox claim` creates them'; end if; "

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
