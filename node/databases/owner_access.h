/* The SQL that keeps the backups of a PostgreSQL database working.
 *
 * pg_dump fails at the first table or sequence that its role may not read, and those that the resource's
 * account creates belong to that account.  So the owners of the database and of the schema, who can drop
 * them anyway, get the right to read them.
 *
 * They get SELECT on the outbox, the guard's table, the tables of AT mode and the archive, and USAGE on a
 * schema of the account's own.  The leader restores a missing grant every few minutes, and one of the
 * archive when it begins to write there.  A table assent_branch that a library has created belongs to the
 * service's account, like its other tables. */
#ifndef NODE_DATABASES_OWNER_ACCESS_H
#define NODE_DATABASES_OWNER_ACCESS_H

/* A statement for the relations `c` in the schemas `n` that meet the condition and belong to the account.
 * It writes only what is missing.  A grant fails if another session changes the same row of the catalog;
 * then the next run repeats it.  The role pg_database_owner, which follows a change of the owner, needs
 * version 14. */
#define OWNER_ACCESS_GRANT(condition)                                                                        \
    "do $access$ declare o record; begin for o in "                                                          \
    "select c.oid::regclass as relation, n.oid::regnamespace as schema, n.nspowner, reader, "                \
    "coalesce(case when reader = d.datdba then to_regrole('pg_database_owner') end, reader::regrole) "       \
    "as grantee from pg_class c join pg_namespace n on n.oid = c.relnamespace, pg_database d, "              \
    "unnest(array[d.datdba, n.nspowner]) reader where d.datname = current_database() "                       \
    "and c.relkind in ('r', 'p', 'S') and pg_has_role(c.relowner, 'usage') and (" condition ") loop "        \
    "if not has_table_privilege(o.reader, o.relation, 'select') then "                                       \
    "execute format('grant select on %s to %s', o.relation, o.grantee); end if; "                            \
    "if not has_schema_privilege(o.reader, o.schema, 'usage') and pg_has_role(o.nspowner, 'usage') then "    \
    "execute format('grant usage on schema %s to %s', o.schema, o.grantee); end if; end loop; "              \
    "exception when internal_error or lock_not_available then null; end $access$"

/* For everything with a fixed name: the identity, guard rows, outboxes and AT mode. */
#define OWNER_ACCESS_GRANT_ALL                                                                               \
    OWNER_ACCESS_GRANT(                                                                                      \
        "(n.nspname = 'assent_at' or n.nspname = any (current_schemas(false)) and c.relname ~ "              \
        "'^assent_(branch|database|outboxes|((stamps|position)_assent_)?outbox(_.+)?)$')")

#endif /* NODE_DATABASES_OWNER_ACCESS_H */
