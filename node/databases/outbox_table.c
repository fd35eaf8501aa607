/* Writes the statements on an outbox table from templates, and runs them. */
#include "node/databases/outbox_table.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "node/databases/databases_private.h"
#include "node/databases/outbox_schema.h"
#include "node/databases/owner_access.h"

#define TIMEOUT_MS        10000u
#define LOOKUP_TIMEOUT_MS 3000u /* below what an HTTP request may take */
#define SQL_BYTES_MAX     (4 * (size_t)ASSENT_BODY_BYTES_MAX)
#define ROWS_MAX          10000u
#define NAME_PART_MAX     20
#define MYSQL_LOCK_NOWAIT 3572
#define MYSQL_WRONG_VALUE 1231

/* ---- templates ----
 *
 *     {0} an argument as a literal    {#0} as it is, for numbers that this node has written
 *     {*} all arguments as literals   {pg:TEXT|TEXT} for PostgreSQL, and for the others
 *     {table}, {ns} and the like: see put_name() */

/* The statistics of a queue are always out of date, so the plans are forced.  Without row_security, a
 * policy that would hide rows causes an error. */
#define POSTGRESQL_BEGIN                                                                                     \
    "begin isolation level read committed; set local lock_timeout = 2000; "                                  \
    "set local statement_timeout = 9000; set local enable_seqscan = off; "                                   \
    "set local enable_bitmapscan = off; set local jit = off; set local row_security = off; "

#define OWN_ROW   " where namespace = {ns}"
#define IS_OWNER  "exists (select 1 from " OWNERS OWN_ROW " and owner = {owner})"
#define MAY_CLAIM "(cluster = {cluster} and restored_us <= {restored})"
/* A time in the future would lock out the next restore. */
#define CLAIM_TIME                                                                                           \
    "least({restored}, {pg:(extract(epoch from clock_timestamp()) * 1000000)::bigint|"                       \
    "timestampdiff(microsecond, '1970-01-01', utc_timestamp(6))})"
#define IN_ORDER "{table} o {pg:|force index (next_row) }where state = "
#define SAME_KEY "from {table} p {pg:|force index (held_key) }where p.ordering_key = o.ordering_key and "
#define SIZE(c)  "coalesce(octet_length(" c "), 0)"
#define AGE_MS                                                                                               \
    "{pg:(extract(epoch from clock_timestamp() - created_at) * 1000)::bigint|"                               \
    "timestampdiff(microsecond, created_at, utc_timestamp(6)) div 1000}"
#define CREATED_US                                                                                           \
    "{pg:(extract(epoch from created_at) * 1000000)::bigint|"                                                \
    "timestampdiff(microsecond, '1970-01-01', created_at)}"
#define IS_START   "url in ('" OUTBOX_SAGA_URL "', '" OUTBOX_START_URL "')"
#define LACKS_MARK IS_START " and owner is null"
#define OF_PROCESS "url like '" OUTBOX_PROCESS_PREFIX "%'"
#define PROCESS_ID                                                                                           \
    "case when " OF_PROCESS " then substr(ordering_key, length('" OUTBOX_PROCESS_PREFIX "') + 1) end"
#define OLDEST(state) "coalesce((select " AGE_MS " from " IN_ORDER state " order by position limit 1), 0)"
#define COUNT(state)  "(select count(*) from " IN_ORDER state ")"
/* A stray start must not keep the signals from the process that has its id. */
#define HOLDS_KEY "not (p.url = '" OUTBOX_START_URL "' and left(coalesce(p.error, ''), 7) = 'EXISTS:')"
#define LACKS_START                                                                                          \
    "case when " OF_PROCESS " and " AGE_MS " > 3600000 and not exists (select 1 " SAME_KEY                   \
    "p.state in ('held', 'parked', 'waiting') and p.url = '" OUTBOX_START_URL "') then 1 end"
#define SWEEP(state, after, detail, lacks_start)                                                             \
    "(select state, xid, position, " detail ", parent_branch, " PROCESS_ID ", case when " IS_START           \
    " then 1 end, " lacks_start " from " IN_ORDER state " and position > " after                             \
    " order by position limit {#3})"
/* With a list of states, PostgreSQL may read all held rows of the key first. */
#define HAS_EARLIER(state)                                                                                   \
    "(select '1' " SAME_KEY "p.state = " state " and p.position < o.position and " HOLDS_KEY " limit 1)"
#define LIST(state)                                                                                          \
    "(select xid, position, state, left(url, 2048), ordering_key, coalesce(parent, parent_branch), "         \
    "error, " AGE_MS ", (select count(*) " SAME_KEY "p.state = 'held') from " IN_ORDER state                 \
    " and position > {#0} order by position limit {#1})"
#define COUNTED(statement)                                                                                   \
    "{pg:with changed as (|}" statement "{pg: returning 1) select count(*) from changed|; select "           \
    "row_count()}"
#define CLAIM(name, ignore, conflict, condition)                                                             \
    "insert " ignore " into " OWNERS " (namespace, table_name, resource, location, xid_prefix, "             \
    "cluster, restored_us, owner) select {ns}, " name ", '', '', '', {cluster}, 0, '' "                      \
    "from (select 1) one where not exists (select 1 from {table} where false) " conflict "; "                \
    "update " OWNERS " set resource = {resource}, "                                                          \
    "location = coalesce({0}, location), xid_prefix = {prefix}, owner = {owner}, cluster = {cluster}, "      \
    "restored_us = " CLAIM_TIME OWN_ROW " and ({#1} or " MAY_CLAIM ")" condition "; "                        \
    "select case when owner = {owner} then 1 end, table_name from " OWNERS OWN_ROW
/* A sender that has begun without the cluster holds a shared lock on the row, so a claim that would change
 * nothing must not update it. */
#define MARIADB_CHECK_CLAIM                                                                                  \
    "set @assent_is_claimed = exists (select 1 from " OWNERS OWN_ROW " and resource = {resource} and "       \
    "location = coalesce({0}, location) and xid_prefix = {prefix} and owner = {owner} and "                  \
    "cluster = {cluster}); "
/* It waits for the transactions that have used the table.  So may `condition`, after the first SET. */
#define MARIADB_ALTER_IF(condition, change)                                                                  \
    "set lock_wait_timeout = 2, innodb_lock_wait_timeout = 2; set @assent_change = if(" condition ", "       \
    "'alter table {table} " change "', 'do 0'); "                                                            \
    "prepare assent_change from @assent_change; execute assent_change; "
/* A migration that was generated to drop the table fails at the index `stamp`, after it has dropped these. */
#define MARIADB_RESTORE_INDEX(name, columns)                                                                 \
    MARIADB_ALTER_IF("not exists (select 1 from information_schema.statistics where table_schema = "         \
                     "database() and table_name = '{table}' and index_name = '" name "')",                   \
                     "add key " name " " columns)
#define REQUIRE_HEALTH(more) "do $do$ begin " CHECK_HEALTH more "end $do$; "
/* A rollback leaves its rows in such a table.  MySQL has SIGNAL only in routines, so a wrong value raises the
 * error; see on_finished(). */
#define REQUIRE_TRANSACTIONS                                                                                 \
    "set autocommit = if(exists (select 1 from " MARIADB_TABLES_WITHOUT_TRANSACTIONS                         \
    " and table_name = '{table}'), 'refused', 'ON'); "
#define IS_EMPTY       "not exists (select 1 from {table})"
#define MAY_DRAIN(row) "select 1 from " OWNERS row " and " MAY_CLAIM
/* A namespace could end the quoting of a DO block. */
#define NAMED_ROW " where table_name = " QUALIFIED
/* A signal that has come first waits for the start of its process, so it must not hold that. */
/* clang-format off */
#define PEEK(stamp, bound)                                                                                   \
    "(select xid, " SIZE("url") " + " SIZE("payload") " + " SIZE("payload_bytes") " + " SIZE("headers")      \
    " + " SIZE("options") " + " SIZE("step_options") ", (select 1 " SAME_KEY                                 \
    "p.state in ('held', 'parked', 'waiting') and p.position < o.position "                                  \
    "and o.url <> '" OUTBOX_START_URL "' and " HOLDS_KEY " limit 1), position, "                             \
    "case when " LACKS_MARK " then 1 end" stamp " "                                                          \
    "from " IN_ORDER "'ready'" bound " order by position limit {#0})"
/* clang-format on */
#define MARIADB_STAMP                                                                                        \
    "(select max(s.position) from {table} s force index (held_key) where s.state = 'ready' and "             \
    "s.ordering_key = o.xid and s.position > o.position and s.url = '" OUTBOX_VOID_URL "')"
#define OPEN_STAMPS          " from " STAMPS " where inserted >= {#1}"
#define FIRST_STAMPS(column) " = any (array (select " column OPEN_STAMPS " order by inserted limit 1000))"
#define STAMPED_POSITION                                                                                     \
    "greatest((select s.position from " STAMPS " s where s.inserted = o.position), o.position)"
#define FIRST_ROW "where xid = {0} and concat(state) = 'ready'"
#define FETCH(bytes_and_newline, index)                                                                      \
    "select xid, url, ordering_key, payload, replace(" bytes_and_newline ", ''), "                           \
    "headers, options, step_options, parent, parent_branch, octet_length(payload_bytes), " AGE_MS            \
    ", " CREATED_US ", owner"                                                                                \
    " from {table} " index "where xid in ({*}) and concat(state) = 'ready' and " IS_OWNER " and exists "     \
    "(select 1 from {table} " FIRST_ROW ") order by position + 0"
/* clang-format off */
#define POSTGRESQL_FETCH                                                                                     \
    "set local synchronous_commit = on; update {table} set owner = owner " FIRST_ROW "; "                    \
    FETCH("encode(payload_bytes, 'base64'), chr(10)", "")
/* An update that changes nothing would write nothing. */
#define MARIADB_FETCH                                                                                        \
    "update {table} set error = if(error is null, '', null) " FIRST_ROW "; " REQUIRE_TRANSACTIONS            \
    FETCH("to_base64(payload_bytes), char(10)", "force index (primary) ")
#define MARK_ROWS                                                                                            \
    "update {table} {pg:|force index (primary) }set owner = {mark} "                                         \
    "where xid in ({*}) and concat(state) = 'ready' and " LACKS_MARK " and " IS_OWNER "; "
/* clang-format on */
#define LOOKUP_ROW                                                                                           \
    "select state, error from " OWNERS " a left join {table} o on xid = {0} and url <> '" OUTBOX_VOID_URL    \
    "'" OWN_ROW " and a.owner = {owner}"

/* The second text is for MariaDB and MySQL, where it differs. */
static const char *const templates[OUTBOX_STATEMENT_NR][2] = {
    [OUTBOX_CREATE] = {POSTGRESQL_CREATE "; " OWNER_ACCESS_GRANT_ALL, MARIADB_CREATE},
    [OUTBOX_PROBE] = {"select 1 from {table} where false; select case when cluster = {cluster} then 1 end "
                      "from " OWNERS OWN_ROW " and not " MAY_CLAIM},
    [OUTBOX_SEARCH] = {"select namespace, resource from " OWNERS
                       " where cluster = {cluster} and restored_us < {restored}"},
    [OUTBOX_FOREIGN] = {"select xid from " IN_ORDER "'submitted' and coalesce(owner, '') <> {owner} "
                        "order by position limit {#0}"},
    /* clang-format off */
    [OUTBOX_CLAIM] = {
        "do $do$ begin " LOCK_DEFINITIONS REPAIR_TABLE PROTECT_TABLES "end $do$; " OWNER_ACCESS_GRANT_ALL "; "
        CLAIM(QUALIFIED, "", "on conflict do nothing", ""),
        MARIADB_ALTER_IF(MARIADB_IS_RETIRED, "drop {check} " MARIADB_REFUSAL)
        MARIADB_RESTORE_INDEX("next_row", MARIADB_NEXT_ROW)
        MARIADB_RESTORE_INDEX("held_key", MARIADB_HELD_KEY)
        MARIADB_CHECK_CLAIM CLAIM("'{table}'", "ignore", "", " and @assent_is_claimed = 0")},
    [OUTBOX_RELEASE] = {
        "set local synchronous_commit = on; do $do$ begin " LOCK_DEFINITIONS
        "if exists (" MAY_DRAIN(NAMED_ROW) ") and " IS_EMPTY " then lock table {table} in share mode; "
        "delete from " OWNERS NAMED_ROW " and " MAY_CLAIM " and " IS_EMPTY "; "
        "if found then " DEFINE_REFUSAL UNPROTECT_TABLES "end if; end if; end $do$; "
        MAY_DRAIN(OWN_ROW),
        MARIADB_ALTER_IF("exists (" MAY_DRAIN(OWN_ROW) ") and " IS_EMPTY " and not " MARIADB_IS_RETIRED,
                         "add constraint " MARIADB_REFUSAL " check (url is null)")
        "delete from " OWNERS OWN_ROW " and " MAY_CLAIM " and " MARIADB_IS_RETIRED "; " MAY_DRAIN(OWN_ROW)},
    /* A stamp only raises a position, so the order is final below the first row that still has one. */
    [OUTBOX_PEEK] = {
        "set transaction isolation level repeatable read; set local synchronous_commit = off; "
        REQUIRE_HEALTH(FAIL_IF(LAST_POSITION " < {#2}", "has a sequence that was set back"))
        "update {table} o set position = " STAMPED_POSITION " where xid" FIRST_STAMPS("xid") "; "
        "delete from " STAMPS " where inserted" FIRST_STAMPS("inserted") "; "
        PEEK("", " and position >= {#1} "
                 "and position < coalesce((select min(inserted)" OPEN_STAMPS "), 9223372036854775807)")
        " union all (select '', null, null, inserted, null" OPEN_STAMPS " order by inserted limit 1)",
        PEEK(", " MARIADB_STAMP, "")},
    /* A sender locks the table before it takes a position.  The lateral join reads the locks last. */
    [OUTBOX_SENDERS] = {
        "with last as materialized (select " LAST_POSITION " as taken) select taken, senders, has_earlier "
        "from last, lateral (select string_agg(virtualtransaction, ',') as senders, "
        "bool_or(pid is null or virtualtransaction = any (string_to_array({0}, ','))) as has_earlier "
        "from pg_locks where taken >= 0 and relation = '{table}'::regclass and mode = 'RowExclusiveLock' "
        "and database = (select oid from pg_database where datname = current_database())) locks",
        "select null"},
    [OUTBOX_FETCH] = {POSTGRESQL_FETCH, MARIADB_FETCH},
    [OUTBOX_MARK_AND_FETCH] = {MARK_ROWS POSTGRESQL_FETCH, MARK_ROWS MARIADB_FETCH},
    [OUTBOX_SWEEP] = {
        SWEEP("'submitted'", "{#0}", "owner", "0") " union all "
        SWEEP("'waiting'", "{#1}", "parent", LACKS_START) " union all "
        SWEEP("'held'", "{#2}", "coalesce(" HAS_EARLIER("'parked'") ", " HAS_EARLIER("'waiting'") ")", "0")},
    [OUTBOX_COUNT] = {
        "select " COUNT("'ready'") ", " COUNT("'held'") ", " COUNT("'parked'") ", " COUNT("'waiting'") ", "
        "greatest(" OLDEST("'ready'") ", " OLDEST("'held'") ", " OLDEST("'parked'") ", "
        OLDEST("'waiting'") ")"},
    /* An insert is the only statement that waits for a row that PostgreSQL does not show yet. */
    [OUTBOX_LOOKUP] = {
        "set local lock_timeout = 10; savepoint probe; insert into {table} (xid, url) "
        "values ({0}, '') on conflict do nothing; rollback to probe; " LOOKUP_ROW,
        "select 1 from {table} where xid = {0} {share} nowait; " LOOKUP_ROW},
    [OUTBOX_FIND_ROW] = {LOOKUP_ROW},
    [OUTBOX_FIND_START] = {
        "select state, error from " OWNERS " a left join {table} o {pg:|force index (held_key) }"
        "on state in ('ready', 'held', 'parked', 'waiting') and ordering_key = {0} "
        "and url = '" OUTBOX_START_URL "'" OWN_ROW " and a.owner = {owner} order by position limit 1"},
    [OUTBOX_LIST] = {LIST("'parked'") " union all " LIST("'waiting'") " order by position limit {#1}"},
    [OUTBOX_RETRY_ALL] = {COUNTED("update {table} {pg:|force index (next_row) }"
                                  "set state = 'held', error = null where state = 'parked'")},
    [OUTBOX_CORRECT] = {COUNTED(
        "update {table} set state = 'held', error = null, url = coalesce({1}, url), "
        "ordering_key = nullif(coalesce({2}, ordering_key), ''), payload = coalesce({3}, payload), "
        "payload_bytes = case when coalesce({3}, '') = '' then payload_bytes end, "
        "headers = coalesce({4}, headers), options = coalesce({5}, options), "
        "step_options = coalesce({6}, step_options), parent = nullif(coalesce({7}, parent), ''), "
        "parent_branch = case when coalesce({7}, '-') <> '' then parent_branch end "
        "where xid = {0} and concat(state) = 'parked'")},
    [OUTBOX_SKIP] = {COUNTED("delete from {table} where xid = {0} and (concat(state) = 'parked' or "
                             "(concat(state) = 'waiting' and " OF_PROCESS "))")},
    [OUTBOX_EMPTY] = {
        "set local synchronous_commit = off; delete from {table} where exists (" MAY_DRAIN(OWN_ROW) "); "
        "delete from " STAMPS " s where not exists (select 1 from {table} o where o.xid = s.xid)",
        "delete from {table} where exists (" MAY_DRAIN(OWN_ROW) ")"},
    /* clang-format on */
};

struct writer {
    struct text *out;
    enum dialect_kind kind;
    const struct outbox_table *table;
    const struct assent_bytes *args;
    uint32_t n;
};

static bool is_plain(struct assent_bytes text)
{
    for (size_t i = 0; i < text.size; i++)
        if (text.base[i] < ' ' || text.base[i] > '~' || text.base[i] == '\'' || text.base[i] == '\\')
            return false;
    return true;
}

/* Hexadecimal digits mean the same whatever the session's rules for backslashes are. */
static void put_literal(const struct writer *w, struct assent_bytes text)
{
    if (text.base == NULL) {
        text_cstr(w->out, "null");
    } else if (is_plain(text)) {
        text_char(w->out, '\'');
        text_put(w->out, (const char *)text.base, text.size);
        text_char(w->out, '\'');
    } else {
        text_cstr(w->out, w->kind == DIALECT_POSTGRESQL ? "convert_from(decode('" : "_utf8mb4 x'");
        text_hex(w->out, text.base, text.size);
        text_cstr(w->out, w->kind == DIALECT_POSTGRESQL ? "', 'hex'), 'UTF8')" : "'");
    }
}

static bool is_name(struct assent_bytes name, const char *wanted)
{
    return bytes_equal(name, bytes_of(wanted));
}

static void put_name(const struct writer *w, struct assent_bytes name)
{
    const struct sm_outbox *stored = &w->table->stored;
    const struct {
        const char *name, *value;
    } texts[] = {{"ns", stored->ns},
                 {"resource", stored->resource},
                 {"owner", stored->owner},
                 {"mark", w->table->mark},
                 {"prefix", stored->xid_prefix}};
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++)
        if (is_name(name, texts[i].name)) {
            put_literal(w, bytes_of(texts[i].value));
            return;
        }
    if (is_name(name, "table"))
        text_cstr(w->out, w->table->name);
    else if (is_name(name, "cluster"))
        text_printf(w->out, "'%016" PRIx64 "'", stored->cluster);
    else if (is_name(name, "restored"))
        text_int(w->out, stored->restored_us);
    else if (is_name(name, "share"))
        text_cstr(w->out, w->kind == DIALECT_MYSQL ? "for share" : "lock in share mode");
    else if (is_name(name, "check"))
        text_cstr(w->out, w->kind == DIALECT_MYSQL ? "check" : "constraint");
    else
        assert(0 && "the templates use no other name");
}

/* What stands between braces: from `at` to `end`. */
static void put_placeholder(const struct writer *w, const char *at, const char *end)
{
    if (strncmp(at, "pg:", 3) == 0) {
        const char *bar = strchr(at, '|');
        const bool first = w->kind == DIALECT_POSTGRESQL;
        text_put(w->out, first ? at + 3 : bar + 1, (size_t)(first ? bar - at - 3 : end - bar - 1));
    } else if (*at == '*') {
        for (uint32_t i = 0; i < w->n; i++) {
            text_cstr(w->out, i > 0 ? ", " : "");
            put_literal(w, w->args[i]);
        }
    } else if (*at == '#' || (*at >= '0' && *at <= '9')) {
        const uint32_t i = (uint32_t)(end[-1] - '0');
        assert(i < w->n);
        if (*at == '#')
            text_put(w->out, (const char *)w->args[i].base, w->args[i].size);
        else
            put_literal(w, w->args[i]);
    } else {
        put_name(w, (struct assent_bytes){(const uint8_t *)at, (size_t)(end - at)});
    }
}

static void put_template(const struct writer *w, const char *at)
{
    for (const char *open; (open = strchr(at, '{')) != NULL; at = strchr(open, '}') + 1) {
        text_put(w->out, at, (size_t)(open - at));
        put_placeholder(w, open + 1, strchr(open, '}'));
    }
    text_cstr(w->out, at);
}

/* ---- names ---- */

/* A short namespace of small letters and digits appears as it is.  Any other gets its FNV-1a hash. */
void outbox_table_init(struct outbox_table *table, const struct sm_outbox *stored)
{
    static const char plain[] = "abcdefghijklmnopqrstuvwxyz0123456789";
    char part[NAME_PART_MAX + 1];
    uint32_t hash = 2166136261u;
    table->stored = *stored;
    (void)snprintf(part, sizeof part, "%.*s", NAME_PART_MAX, stored->ns);
    for (char *at = part; *at != 0; at++)
        if (strchr(plain, *at) == NULL)
            *at = '_';
    for (const char *at = stored->ns; *at != 0; at++)
        hash = (hash ^ (uint8_t)*at) * 16777619u;
    if (strspn(part, plain) == strlen(stored->ns))
        (void)snprintf(table->name, sizeof table->name, "assent_outbox%s%s", *part != 0 ? "_" : "", part);
    else
        (void)snprintf(table->name, sizeof table->name, "assent_outbox_%s_%08" PRIx32, part, hash);
}

const char *outbox_state_name(enum outbox_state state)
{
    static const char *const names[OUTBOX_STATE_NR] = {"ready", "held", "parked", "waiting", "submitted", ""};
    return names[state];
}

/* ---- running ---- */

/* Another claim has dropped the constraint or added an index since this one's check.  MariaDB and MySQL 8
 * use different numbers. */
static bool is_altered_meanwhile(unsigned number)
{
    enum { DUPLICATE_INDEX = 1061, CANNOT_DROP = 1091, NO_SUCH_CHECK = 3821 };
    return number == DUPLICATE_INDEX || number == CANNOT_DROP || number == NO_SUCH_CHECK;
}

static void on_finished(struct databases_request *r, const struct conn_answer *a)
{
    if (a->class == CONN_DONE) { /* an error ends the text before its commit */
        task_end_with_rows(r, a->rows);
        return;
    }
    r->dirty = true; /* its transaction may be open */
    r->answer.no_table = a->class == CONN_NO_TABLE;
    r->answer.bad_text = strcmp(a->sqlstate, "22021") == 0 || strcmp(a->sqlstate, "22P05") == 0;
    if (a->class == CONN_AGAIN || a->number == MYSQL_LOCK_NOWAIT || is_altered_meanwhile(a->number)) {
        task_say(r, "%s", a->error);
        task_end(r, SM_OUTCOME_ONGOING);
    } else if (a->number == MYSQL_WRONG_VALUE && strstr(a->error, "'refused'") != NULL) {
        task_say(r,
                 "the table's engine has no transactions: delete the rows of senders that have rolled back, "
                 "and convert it to InnoDB");
        task_end(r, SM_OUTCOME_ERROR);
    } else {
        task_fail(r, a);
    }
}

static void begin_statement(struct databases_request *r, const struct conn_answer *a)
{
    assert(a == NULL);
    if (!r->call.inspects && !bytes_equal(r->call.payload, bytes_of(r->slot->found.identity))) {
        r->answer.is_other_database = true;
        task_say(r, "the resource %s leads to another database than the one that has the outbox",
                 r->pool->name);
        task_end(r, SM_OUTCOME_ERROR);
        return;
    }
    const struct text *sql = &r->script.text;
    const struct conn_statement statement = {.sql = {(const uint8_t *)sql->base, sql->size},
                                             .rows_max = ROWS_MAX};
    r->dirty |= bytes_have_prefix(statement.sql, bytes_of("set ")); /* MARIADB_ALTER_IF */
    task_run(r, &statement, 1, on_finished);
}

/* Make the request, and a writer for its text.  NULL: no memory. */
static struct databases_request *create_request(struct databases *db, const struct outbox_table *table,
                                                uint32_t timeout_ms, databases_cb cb, void *data,
                                                struct writer *w)
{
    struct databases_request *r = task_new(db, bytes_of(table->stored.resource), timeout_ms, cb, data);
    if (r == NULL)
        return NULL;
    r->repeatable = true;
    r->identification = IDENTIFY_VERIFY;
    r->copies = strdup(table->stored.identity);
    r->call.payload = bytes_of(r->copies != NULL ? r->copies : "");
    r->script.text.max = SQL_BYTES_MAX;
    *w = (struct writer){.out = &r->script.text, .table = table};
    w->kind = r->pool != NULL ? r->pool->kind : DIALECT_POSTGRESQL;
    put_template(w, "{pg:" POSTGRESQL_BEGIN "|}");
    return r;
}

static struct databases_request *start_request(struct databases_request *r, const struct writer *w)
{
    put_template(w, "{pg:; commit|}");
    if (r->copies == NULL || w->out->overflow)
        task_refuse(r, SM_OUTCOME_ERROR, "no memory");
    else
        task_start(r, begin_statement);
    return r;
}

struct databases_request *outbox_table_run(struct databases *db, const struct outbox_table *table,
                                           enum outbox_statement statement, const struct assent_bytes *args,
                                           uint32_t n, databases_cb cb, void *data)
{
    const bool for_client = statement == OUTBOX_LOOKUP || statement == OUTBOX_FIND_START;
    struct writer w;
    struct databases_request *r =
        create_request(db, table, for_client ? LOOKUP_TIMEOUT_MS : TIMEOUT_MS, cb, data, &w);
    if (r == NULL)
        return NULL;
    /* These leave connections to the relay and to decisions. */
    r->patient = for_client || statement == OUTBOX_FIND_ROW;
    r->call.inspects = statement == OUTBOX_SEARCH; /* in whichever database the resource leads to */
    w.args = args;
    w.n = n;
    const char *const *texts = templates[statement];
    put_template(&w, w.kind != DIALECT_POSTGRESQL && texts[1] != NULL ? texts[1] : texts[0]);
    return start_request(r, &w);
}

struct databases_request *outbox_table_find_row(struct databases *db, const struct sm_outbox *stored,
                                                struct assent_bytes xid, databases_cb cb, void *data)
{
    struct outbox_table table;
    outbox_table_init(&table, stored);
    return outbox_table_run(db, &table, OUTBOX_FIND_ROW, &xid, 1, cb, data);
}

/* PostgreSQL gets one statement for a run of equal changes. */
static bool can_join(const struct writer *w, const struct outbox_change *a, const struct outbox_change *b)
{
    return w->kind == DIALECT_POSTGRESQL && a->from == b->from && a->to == b->to && a->to != OUTBOX_PARKED &&
           a->removes_mark == b->removes_mark;
}

static void put_changes(struct writer w, const struct outbox_change *changes, uint32_t n,
                        enum outbox_state to)
{
    const struct outbox_change *open = NULL;
    for (const struct outbox_change *c = changes; c < changes + n; c++) {
        if (c->to != to)
            continue;
        char position[24];
        (void)snprintf(position, sizeof position, "%" PRId64, c->position);
        const struct assent_bytes args[] = {
            bytes_of(c->xid), bytes_of(outbox_state_name(c->from)), bytes_of(outbox_state_name(to)),
            to == OUTBOX_PARKED ? bytes_of(c->error) : (struct assent_bytes){NULL, 0}, bytes_of(position)};
        w.args = args;
        w.n = sizeof args / sizeof args[0];
        if (open != NULL && can_join(&w, open, c)) {
            put_template(&w, ", {0}");
            continue;
        }
        put_template(&w, open != NULL ? "); " : "; ");
        put_template(&w, to == OUTBOX_DELETED ? "delete from {table}"
                                              : "update {table} set state = {2}, error = {3}");
        if (to == OUTBOX_SUBMITTED)
            put_template(&w, ", owner = {owner}");
        else if (to != OUTBOX_DELETED && c->removes_mark)
            put_template(&w, ", owner = null");
        if (c->position != 0)
            put_template(&w, ", position = {#4}");
        put_template(&w, " where concat(state) = {1} and xid in ({0}"); /* concat(): no index on the state */
        open = c;
    }
    text_cstr(w.out, open != NULL ? ")" : "");
}

/* If a crash loses these changes, the leader finds the same rows again. */
struct databases_request *outbox_table_change(struct databases *db, const struct outbox_table *table,
                                              const struct outbox_change *changes, uint32_t n,
                                              databases_cb cb, void *data)
{
    struct writer w;
    struct databases_request *r = create_request(db, table, TIMEOUT_MS, cb, data, &w);
    if (r == NULL)
        return NULL;
    put_template(&w, "{pg:set local synchronous_commit = off|start transaction}");
    for (enum outbox_state to = OUTBOX_READY; to < OUTBOX_STATE_NR; to++)
        put_changes(w, changes, n, to);
    put_template(&w, "{pg:|; commit}");
    return start_request(r, &w);
}
