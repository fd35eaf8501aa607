/* The statements, and the rows that list prepared branches. */
#include "node/databases/dialect.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "assent/guard.h"
#include "common/guard_sql.h"
#include "common/mariadb_detach.h"
#include "node/databases/owner_access.h"

const struct dialect dialects[DIALECT_NR] = {
    [DIALECT_POSTGRESQL] = {"postgresql", &conn_postgresql, "libpq-dev"},
    [DIALECT_MARIADB] = {"mariadb", &conn_mariadb, "libmariadb-dev"},
    [DIALECT_MYSQL] = {"mysql", &conn_mariadb, "libmariadb-dev"},
};

static_assert(ASSENT_GUARD_TRIED == 1 && ASSENT_GUARD_CONFIRMED == 2 && ASSENT_GUARD_TOMBSTONE == 4,
              "as the texts below write them");

#define GUARD_INTO GUARD_SQL_INTO("{table}")
#define GUARD_READ GUARD_SQL_SELECT(GUARD_SQL_PUT_COLUMNS, "{table}", "{xid}", "{branch}")
/* A marker row has a key and a state of its own, because it does not say how the branch has ended. */
#define MARKER      "concat(':', {branch})"
#define MARKER_READ GUARD_SQL_SELECT("state", "{table}", "{xid}", MARKER) " and state = 8"

/* pg_prepared_xact() is what the view pg_prepared_xacts asks; the planner takes 0.2 ms for the joins of the
 * view. */
#define POSTGRESQL_PUT(state, condition)                                                                     \
    GUARD_SQL_INTO("{table} as b")                                                                           \
    "select {xid}, {branch}, " #state ", {token} " condition GUARD_SQL_ON_CONFLICT
#define POSTGRESQL_NOTE(branch, state)                                                                       \
    GUARD_INTO                                                                                               \
    "select {xid}, " branch ", " #state ", {token} "                                                         \
    "where (set_config('synchronous_commit', 'off', true), set_config('lock_timeout', '100', true)) "        \
    "is not null on conflict do nothing"
#define POSTGRESQL_SET "; set local lock_timeout = {wait_ms}; set local statement_timeout = {limit_ms}"
/* For the coordinator's own rows.  A branch runs at the session's level, or at a higher one: {isolation}. */
#define POSTGRESQL_BEGIN "begin isolation level read committed" POSTGRESQL_SET "; " POSTGRESQL_DURABLE
/* The same without a statement for each.  {$...} is a value beside the statement, so that its text is always
 * the same.  A name that is prepared already gives an error (22012). */
#define POSTGRESQL_LIMITS                                                                                    \
    "set_config('lock_timeout', {$wait_ms}, true), set_config('statement_timeout', {$limit_ms}, true)"
#define POSTGRESQL_FIRST                                                                                     \
    "begin{isolation}\n" GUARD_INTO "select {$xid}, {$branch}, "                                             \
    "1 / (not exists (select from pg_prepared_xact() where gid = {$name}))::int, {$token}::text::bigint "    \
    "where (" POSTGRESQL_LIMITS ") is not null"
/* What statements of a user may leave in the session. */
#define POSTGRESQL_CLEAN "{reset}; select pg_advisory_unlock_all()"
/* Not behind a pooler: it would undo the client's encoding and the pooler's own settings, for all clients. */
#define POSTGRESQL_RESET "; set session authorization default; reset all"
#define POSTGRESQL_TABLE GUARD_SQL_POSTGRESQL_CREATE("{table}")
#define POSTGRESQL_SHARE_TABLE OWNER_ACCESS_GRANT("c.oid = to_regclass('{table}')")
#define POSTGRESQL_CREATE                                                                                    \
    "begin; set local lock_timeout = {wait_ms}; select pg_advisory_xact_lock(hashtext('assent "              \
    "guard')); " POSTGRESQL_TABLE "; " POSTGRESQL_SHARE_TABLE "; commit"

/* Administrators may write to a read-only server, which a former primary is.  This gives them an error too,
 * without a round trip; maria_error.c knows it. */
#define MARIADB_WRITABLE                                                                                     \
    "set autocommit = if(concat(@@global.read_only) in ('0', 'OFF'), 'ON', '--read-only')"
#define MARIADB_SET           MARIADB_WRITABLE ", innodb_lock_wait_timeout = {wait_s}; "
#define MARIADB_UPSERT(state) GUARD_SQL_MYSQL_PUT("{table}", "{xid}", "{branch}", #state, "{token}")
/* MySQL has no RETURNING. */
#define MARIADB_PUT(state) MARIADB_UPSERT(state) "; " GUARD_READ " for update"
#define MARIADB_FIRST                                                                                        \
    MARIADB_SET                                                                                              \
    "{isolation}xa start {name}; " GUARD_SQL_INSERT("{table}", "{xid}", "{branch}", "1", "{token}")
#define MARIADB_CREATE(collation) GUARD_SQL_MYSQL_CREATE("{table}", GUARD_SQL_MYSQL_COLUMNS, collation)

/* A branch that an application has prepared may have its state in the plain row
 * (spec/branch-identity.md). */
#define SHARED_READ                                                                                          \
    "select state, token, calls from {table} where branch = {branch} and "                                   \
    "(xid in ({xid}, {scoped}) and state <= 4 "                                                              \
    "or xid in ({adopted}, {joined}) and (token = 0 or token >= {begun}) "                                   \
    "or xid = {plain} and exists "                                                                           \
    "(select 1 from {table} s where s.xid = {scoped} and s.branch = {branch} and s.state = 5)) "             \
    "order by state limit 1"
/* A statement for each key, so that no scan waits for the rows of other branches. */
#define SHARED_WAIT(key)                                                                                     \
    "select 1 from {table} where xid = " key " and branch = {branch} lock in share mode; "
#define SHARED_BAR                                                                                           \
    GUARD_INTO "values ({scoped}, {branch}, 4, {token}), "                                                   \
               "({xid}, {branch}, 4, {token}), ({adopted}, {branch}, 4, 1), ({joined}, {branch}, 4, 1) "
static_assert(ASSENT_GUARD_SHARED == 5 && ASSENT_GUARD_CLAIMED == 1, "as these texts write them");

#define SERVER_POSTGRESQL 0
#define SERVER_MARIADB    1

static const char *const texts[DIALECT_TEXT_NR][2] = {
    [DIALECT_TRY_FIRST] = {POSTGRESQL_FIRST, MARIADB_FIRST},
    [DIALECT_TRY] = {"begin{isolation}" POSTGRESQL_SET "; " POSTGRESQL_PUT(
                         1, "where not exists (select from pg_prepared_xact() where gid = {name}) "),
                     MARIADB_SET "{isolation}xa start {name}; " MARIADB_PUT(1)},
    [DIALECT_PREPARE] = {"prepare transaction {name}" POSTGRESQL_CLEAN, "xa end {name}; xa prepare {name}"},
    /* Nobody would hear what at/postgresql.sql watches for. */
    [DIALECT_AT_BEGIN] = {"begin{isolation}\nselect " POSTGRESQL_LIMITS
                          ", set_config('assent_at.watched', 'never', true)",
                          MARIADB_SET "set @assent_at_managed = 1; {isolation}{start}"},
    [DIALECT_AT_COMMIT] = {POSTGRESQL_DURABLE "; commit; discard temp" POSTGRESQL_CLEAN, "{commit}"},
    [DIALECT_ABANDON] = {"", "xa end {name}; xa rollback {name}; show warnings"},
    [DIALECT_COMMIT] = {"commit prepared {name}", "xa commit {name}"},
    [DIALECT_ROLLBACK] = {"rollback prepared {name}", "xa rollback {name}"},
    [DIALECT_LISTED] = {"select gid from pg_prepared_xact() where gid in ({spellings})", "xa recover"},
    [DIALECT_OBSTACLE] =
        {"select case when database <> current_database() "
         "then format('it is prepared in the database %I, but the resource is %I', database, "
         "current_database()) "
         "else format('it is prepared by the role %I, and the role %I of the resource cannot finish it', "
         "owner, current_user) end from pg_prepared_xacts where gid = {name} and (database <> "
         "current_database() "
         "or owner is distinct from current_user and current_setting('is_superuser') = 'off')",
         ""},
    /* A promoted standby gives the numbers that it has not received to other transactions. */
    [DIALECT_STATUS] = {"select status from pg_xact_status('{transaction}') as status where case status "
                        "when 'committed' then pg_walfile_name(pg_current_wal_lsn()) like '00000001%' "
                        "else true end",
                        ""},
    [DIALECT_CLOSING] = {"", MARIADB_DETACH_PAUSE "; " MARIADB_DETACH_POLL},
    [DIALECT_ENGINE_STATUS] = {"", "show engine innodb status"},
    [DIALECT_GUARD_BAR] = {POSTGRESQL_BEGIN "; " POSTGRESQL_PUT(4, "") "; commit",
                           MARIADB_SET MARIADB_PUT(4)},
    [DIALECT_GUARD_READ] = {GUARD_READ, MARIADB_SET GUARD_READ " lock in share mode"},
    /* PostgreSQL writes it to the disk with the commit that follows.  The branch may hold a row of its own,
     * of which the orphan scan does not know: then the insert times out. */
    [DIALECT_NOTE] = {POSTGRESQL_NOTE("{branch}", 2), MARIADB_SET MARIADB_UPSERT(2)},
    [DIALECT_MARKER] = {POSTGRESQL_NOTE(MARKER, 8),
                        MARIADB_SET GUARD_SQL_MYSQL_PUT("{table}", "{xid}", MARKER, "8", "{token}")},
    [DIALECT_MARKER_READ] = {MARKER_READ, MARIADB_SET MARKER_READ},
    [DIALECT_NOTE_UNDO] = {"delete from {table} where xid = {xid} and branch = {branch} and state = 2",
                           "delete from {table} where xid = {xid} and branch = {branch} and state = 2"},
    [DIALECT_GUARD_CREATE] = {POSTGRESQL_CREATE, MARIADB_CREATE(GUARD_SQL_MARIADB_COLLATION)},
    [DIALECT_GUARD_TABLE] = {POSTGRESQL_TABLE, MARIADB_CREATE(GUARD_SQL_MARIADB_COLLATION)},
    [DIALECT_GUARD_PROBE] = {GUARD_INTO "select '', '', 0, 0 where false",
                             GUARD_INTO "select '', '', 0, 0 from dual where false"},
    [DIALECT_SLOTS] = {"select count(*), current_setting('max_prepared_transactions'), "
                       "count(*) filter (where gid = {name}) from pg_prepared_xact()",
                       ""},
    [DIALECT_PAUSE] = {"select pg_sleep(0.01)", "select sleep(0.01)"},
    [DIALECT_SCAN] = {"select gid, (extract(epoch from clock_timestamp() - prepared) * 1000)::bigint, owner, "
                      "database from pg_prepared_xacts where database = current_database() "
                      "order by prepared limit {rows_max}",
                      "xa recover"},
    [DIALECT_TEST] = {"select version(), current_setting('max_prepared_transactions'), "
                      "pg_is_in_recovery()::int",
                      "xa recover; select version(), 1, @@global.read_only"},
};

/* In place of the texts above, where `struct dialect_shared` is filled. */
static const char *const shared_texts[DIALECT_TEXT_NR][2] = {
    [DIALECT_GUARD_BAR] = {POSTGRESQL_BEGIN "; " SHARED_BAR "on conflict do nothing; " SHARED_READ "; commit",
                           MARIADB_SET SHARED_BAR "on duplicate key update calls = calls + 1; " SHARED_READ},
    [DIALECT_GUARD_READ] = {SHARED_READ, MARIADB_SET SHARED_WAIT("{scoped}") SHARED_WAIT("{adopted}")
                                             SHARED_WAIT("{joined}") SHARED_READ},
};

/* ---- filling ---- */

/* A text that no setting of the session reads in another way. */
static void literal_put(struct text *out, enum dialect_kind kind, struct assent_bytes text)
{
    bool plain = true;
    for (size_t i = 0; i < text.size && plain; i++)
        plain = text.base[i] >= ' ' && text.base[i] < 0x7f && text.base[i] != '\'' && text.base[i] != '\\';
    if (plain) {
        text_printf(out, "'%.*s'", (int)text.size, (const char *)text.base);
        return;
    }
    text_cstr(out, kind == DIALECT_POSTGRESQL ? "convert_from(decode('" : "_utf8mb4 X'");
    text_hex(out, text.base, text.size);
    text_cstr(out, kind == DIALECT_POSTGRESQL ? "', 'hex'), 'UTF8')" : "'");
}

/* Names have no character that needs a quote (prepared.h). */
static void name_put(struct text *out, enum dialect_kind kind, const struct prepared_name *name,
                     enum prepared_spelling spelling)
{
    char base64[PREPARED_LISTED_BYTES_MAX + 1];
    if (spelling == PREPARED_BASE64)
        text_printf(out, "'%.*s'", (int)prepared_write_base64(base64, name), base64);
    else if (kind == DIALECT_POSTGRESQL || spelling == PREPARED_WHOLE)
        text_printf(out, "'%s'", name->gid);
    else
        text_printf(out, "'%.*s','%s',%d", (int)name->gtrid_size, name->gid, prepared_bqual(name),
                    PREPARED_FORMAT_ID);
}

/* All that PostgreSQL may call the branch. */
static void put_spellings(struct text *out, const struct dialect_branch *b)
{
    const struct prepared_name *const names[] = {b->name, b->alias};
    for (size_t i = 0; i < 2 && names[i] != NULL && names[i]->size > 0; i++) {
        text_cstr(out, i > 0 ? ", " : "");
        name_put(out, DIALECT_POSTGRESQL, names[i], PREPARED_AS_GIVEN);
        text_cstr(out, ", ");
        name_put(out, DIALECT_POSTGRESQL, names[i], PREPARED_BASE64);
    }
}

/* Within an XA transaction the server refuses whatever would commit it early. */
static void put_local_transaction(struct text *out, bool start, const struct dialect_branch *b)
{
    if (!b->may_commit) {
        text_cstr(out, start ? "start transaction" : "commit");
        return;
    }
    text_cstr(out, start ? "xa start " : "xa end ");
    name_put(out, DIALECT_MARIADB, b->name, PREPARED_AS_GIVEN);
    if (start)
        return;
    text_cstr(out, "; xa commit ");
    name_put(out, DIALECT_MARIADB, b->name, PREPARED_AS_GIVEN);
    text_cstr(out, " one phase");
}

static void put_isolation(struct text *out, enum dialect_kind kind, const char *level)
{
    if (level != NULL && kind == DIALECT_POSTGRESQL)
        text_printf(out, " isolation level %s", level);
    else if (level != NULL)
        text_printf(out, "set session transaction isolation level %s; ", level);
}

static bool key_is(const char *key, size_t size, const char *name)
{
    return strlen(name) == size && memcmp(key, name, size) == 0;
}

static void key_put(struct text *out, enum dialect_kind kind, const char *key, size_t size,
                    const struct dialect_branch *b)
{
    const struct {
        const char *name;
        uint64_t value;
    } numbers[] = {{"token", b->token},       {"begun", b->shared.begun},
                   {"wait_ms", b->wait_ms},   {"wait_s", b->wait_ms / 1000 + (b->wait_ms % 1000 != 0)},
                   {"limit_ms", b->limit_ms}, {"rows_max", b->rows_max}};
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++)
        if (key_is(key, size, numbers[i].name)) {
            text_uint(out, numbers[i].value);
            return;
        }
    const struct {
        const char *name;
        struct assent_bytes value;
    } literals[] = {{"xid", b->xid},
                    {"branch", b->branch},
                    {"scoped", b->shared.scoped},
                    {"plain", b->shared.plain},
                    {"adopted", b->shared.adopted},
                    {"joined", b->shared.joined}};
    for (size_t i = 0; i < sizeof literals / sizeof literals[0]; i++)
        if (key_is(key, size, literals[i].name)) {
            literal_put(out, kind, literals[i].value);
            return;
        }
    if (key_is(key, size, "start") || key_is(key, size, "commit"))
        put_local_transaction(out, *key == 's', b);
    else if (key_is(key, size, "isolation"))
        put_isolation(out, kind, b->isolation);
    else if (key_is(key, size, "reset"))
        text_cstr(out, b->pooled ? "" : POSTGRESQL_RESET);
    else if (key_is(key, size, "name"))
        name_put(out, kind, b->name, b->spelling);
    else if (key_is(key, size, "spellings"))
        put_spellings(out, b);
    else
        text_cstr(out, key_is(key, size, "table") ? b->table : b->transaction);
}

/* A placeholder of PostgreSQL, and its value beside the statement. */
static void value_put(struct script *out, const char *key, size_t size, const struct dialect_branch *b)
{
    struct text value;
    text_init(&value, 512);
    if (key_is(key, size, "name"))
        text_put(&value, b->name->gid, b->name->size);
    else if (key_is(key, size, "xid"))
        text_put(&value, (const char *)b->xid.base, b->xid.size);
    else if (key_is(key, size, "branch"))
        text_put(&value, (const char *)b->branch.base, b->branch.size);
    else
        key_put(&value, DIALECT_POSTGRESQL, key, size, b);
    text_printf(&out->text, "$%u", script_values(out) + 1);
    bool kept = script_value(out, (struct conn_value){CONN_TEXT, {(const uint8_t *)value.base, value.size}});
    assert(kept); /* a few bytes */
}

/* A part of a text without anything to fill in. */
static void part_put(struct script *out, const char *part, size_t size, const struct conn_statement *like)
{
    for (const char *line; (line = memchr(part, '\n', size)) != NULL;) {
        text_put(&out->text, part, (size_t)(line - part));
        script_add(out, like);
        size -= (size_t)(line + 1 - part);
        part = line + 1;
    }
    text_put(&out->text, part, size);
}

void dialect_write(struct script *out, enum dialect_kind kind, enum dialect_text text,
                   const struct dialect_branch *branch, const struct conn_statement *like)
{
    const int server = kind == DIALECT_POSTGRESQL ? SERVER_POSTGRESQL : SERVER_MARIADB;
    const char *at = texts[text][server];
    if (shared_texts[text][server] != NULL && branch->shared.plain.size > 0)
        at = shared_texts[text][server];
    if ((text == DIALECT_GUARD_CREATE || text == DIALECT_GUARD_TABLE) && kind == DIALECT_MYSQL)
        at = MARIADB_CREATE(GUARD_SQL_MYSQL_COLLATION);
    for (const char *open; (open = strchr(at, '{')) != NULL;) {
        const char *close = strchr(open, '}');
        part_put(out, at, (size_t)(open - at), like);
        if (open[1] == '$')
            value_put(out, open + 2, (size_t)(close - open - 2), branch);
        else
            key_put(&out->text, kind, open + 1, (size_t)(close - open - 1), branch);
        at = close + 1;
    }
    part_put(out, at, strlen(at), like);
    script_add(out, like);
}

/* ---- rows of names ---- */

/* Is this row of XA RECOVER a name in the spelling PREPARED_WHOLE? */
static bool is_whole(struct rows *rows, uint32_t row)
{
    struct prepared_branch id;
    const struct assent_bytes data = rows_cells(rows)[row * rows->columns + 3];
    return strcmp(rows_text(rows, row, 0), "1") == 0 && strcmp(rows_text(rows, row, 2), "0") == 0 &&
           data.size > 0 && memchr(data.base, ':', data.size) != NULL && prepared_read(&id, data);
}

/* XA RECOVER: format, size of the gtrid, size of the bqual, both. */
static size_t listed_mariadb(struct rows *rows, uint32_t row, char *out, size_t size)
{
    const struct assent_bytes data = rows_cells(rows)[row * rows->columns + 3];
    size_t gtrid = strtoul(rows_text(rows, row, 1), NULL, 10);
    size_t bqual = strtoul(rows_text(rows, row, 2), NULL, 10);
    int n = 0;
    if (data.base == NULL || gtrid > data.size || bqual > data.size - gtrid)
        return 0;
    if (strcmp(rows_text(rows, row, 0), "1634956148") == 0 && memchr(data.base, 0, data.size) == NULL) {
        n = snprintf(out, size, "%.*s:%.*s", (int)gtrid, (const char *)data.base, (int)bqual,
                     (const char *)data.base + gtrid);
        return n > 0 && (size_t)n < size ? (size_t)n : 0;
    }
    if (is_whole(rows, row)) {
        n = snprintf(out, size, "%s", (const char *)data.base);
        return (size_t)n < size ? (size_t)n : 0;
    }
    struct text hex; /* as XA COMMIT takes it */
    text_init(&hex, size - 1);
    text_cstr(&hex, "X'");
    text_hex(&hex, data.base, gtrid);
    text_cstr(&hex, "',X'");
    text_hex(&hex, data.base + gtrid, bqual);
    text_printf(&hex, "',%s", rows_text(rows, row, 0));
    if (!hex.overflow)
        n = snprintf(out, size, "%.*s", (int)hex.size, hex.base);
    text_close(&hex);
    return (size_t)n;
}

size_t dialect_listed(enum dialect_kind kind, struct rows *rows, uint32_t row, char *out, size_t size)
{
    if (rows->columns < (kind == DIALECT_POSTGRESQL ? 1 : 4))
        return 0;
    if (kind != DIALECT_POSTGRESQL)
        return listed_mariadb(rows, row, out, size);
    int n = snprintf(out, size, "%s", rows_text(rows, row, 0));
    return n > 0 && (size_t)n < size ? (size_t)n : 0;
}

bool dialect_find(enum dialect_kind kind, struct rows *rows, const struct prepared_name *name,
                  enum prepared_spelling *spelling)
{
    char listed[2 * PREPARED_BYTES_MAX], base64[PREPARED_LISTED_BYTES_MAX + 1];
    if (name->size == 0)
        return false;
    prepared_write_base64(base64, name);
    for (uint32_t i = 0; i < rows->n; i++) {
        if (dialect_listed(kind, rows, i, listed, sizeof listed) == 0)
            continue;
        if (strcmp(listed, name->gid) == 0) {
            *spelling = kind != DIALECT_POSTGRESQL && is_whole(rows, i) ? PREPARED_WHOLE : PREPARED_AS_GIVEN;
            return true;
        }
        if (strcmp(listed, base64) == 0) {
            *spelling = PREPARED_BASE64;
            return true;
        }
    }
    return false;
}
