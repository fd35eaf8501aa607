/* The SQL that creates an outbox table, for outbox_table.c.  Users' databases keep these objects, so later
 * releases must work with them as they are. */
#ifndef NODE_DATABASES_OUTBOX_SCHEMA_H
#define NODE_DATABASES_OUTBOX_SCHEMA_H

/* One row for each table: who drains it, and what a sender needs while the cluster is down. */
#define OWNERS "assent_outboxes"

/* AT mode must not undo a row or report it: the row waits for its `parent` instead. */
#define COMMENT "'assent:no-rollback'"

/* The deferred trigger gives a row with a key its position when the transaction holds all its locks.  It
 * fires twice, because setting `pass` queues it again, behind the transaction's other deferred triggers:
 *
 *   pass = wave       It takes a position.
 *   pass = wave + 1   It takes another one, unless the sequence has stood still since.
 *
 * `wave` is 0 unless SET CONSTRAINTS ALL IMMEDIATE fires the trigger before the commit.  Then the second pass
 * is nested in the first, so it defers itself by name and starts a new wave.  Rows of older waves, which the
 * same statement is about to fire, only join the new one.
 *
 * Rows are found by ctid, which takes no predicate lock in a serializable transaction. */
#define POSTGRESQL_STAMP                                                                                     \
    "create function %1$I.assent_stamp_{table}() returns trigger language plpgsql security definer "         \
    "set search_path = pg_catalog, pg_temp set enable_seqscan = off as $body$\n"                             \
    "declare\n"                                                                                              \
    "    wave int := concat('0', current_setting('assent.outbox_wave', true))::int;\n"                       \
    "begin\n"                                                                                                \
    "    if new.pass = wave and pg_trigger_depth() = 1 then\n"                                               \
    "        update %1$I.{table} set position = default, pass = wave + 1\n"                                  \
    "            where ctid = new.ctid and ordering_key is not null;\n"                                      \
    "    elsif new.pass < wave or pg_trigger_depth() > 1 then\n"                                             \
    "        if new.pass >= wave then\n"                                                                     \
    "            wave := set_config('assent.outbox_wave', (wave + 2)::text, true);\n"                        \
    "            set constraints %1$I.assent_outbox_stamp deferred;\n"                                       \
    "        end if;\n"                                                                                      \
    "        update %1$I.{table} set pass = wave where ctid = new.ctid;\n"                                   \
    "    elsif new.position <> pg_sequence_last_value(%2$L) then\n"                                          \
    "        update %1$I.{table} set position = default where ctid = new.ctid;\n"                            \
    "    end if;\n"                                                                                          \
    "    return null;\n"                                                                                     \
    "end $body$"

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
    "position bigint generated always as identity (sequence name assent_position_{table} cache 1), "         \
    "pass int not null default 0, created_at timestamptz not null default clock_timestamp(), "               \
    "state varchar(9) collate \"C\" not null default 'ready', "                                              \
    "owner varchar(16), error text) "                                                                        \
    "with (autovacuum_vacuum_scale_factor = 0.02, vacuum_truncate = false); "                                \
    "comment on table {table} is " COMMENT "; "                                                              \
    "create index assent_next_{table} on {table} (state, position); "                                        \
    "create index assent_held_{table} on {table} (ordering_key, state, position) "                           \
    "where state in ('held', 'parked', 'waiting'); "                                                         \
    "execute format($function$" POSTGRESQL_STAMP "$function$, current_schema(), "                            \
    "format('%I.assent_position_{table}', current_schema())); "                                              \
    "create constraint trigger assent_outbox_stamp after insert or update of pass on {table} "               \
    "deferrable initially deferred for each row "                                                            \
    "execute function assent_stamp_{table}(); "                                                              \
    "revoke all on function assent_stamp_{table}() from public; end if; end $do$"

/* AUTO_INCREMENT is the sequence.  A library takes the position again just before the commit. */
#define MARIADB_OPTIONS "engine = InnoDB charset = utf8mb4 collate = utf8mb4_bin comment = " COMMENT
#define MARIADB_CREATE                                                                                       \
    "create table if not exists {table} (xid varchar(128) default (uuid()) primary key, "                    \
    "url text not null, ordering_key varchar(128), payload longtext, payload_bytes longblob, "               \
    "headers mediumtext, options mediumtext, step_options mediumtext, parent varchar(128), "                 \
    "parent_branch varchar(128), "                                                                           \
    "position bigint not null auto_increment, created_at datetime(6) not null default (utc_timestamp(6)), "  \
    "state varchar(9) not null default 'ready', owner varchar(16), error text, "                             \
    "key stamp (position), key next_row (state, position), key held_key (state, ordering_key, position)) "   \
    "row_format = dynamic " MARIADB_OPTIONS "; "                                                             \
    "create table if not exists " OWNERS " (namespace varbinary(47) primary key, "                           \
    "table_name varchar(64) not null unique, resource varchar(64) not null, "                                \
    "location varchar(128) not null, xid_prefix varchar(32) not null, cluster varchar(16) not null, "        \
    "restored_us bigint not null, owner varchar(16) not null"                                                \
    ") " MARIADB_OPTIONS

#endif /* NODE_DATABASES_OUTBOX_SCHEMA_H */
