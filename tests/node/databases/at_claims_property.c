/* Property: for generated schemas, triggers and statements, a rollback leaves a dump of all tables identical.
 *
 * ASSENT_AT_SEEDS=FIRST:COUNT runs these seeds and no other test. */
#include "at_claims.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define SEEDS        AT_PG(12u, at_is_mysql() ? 3u : 5u) /* these are slow to create triggers */
#define TABLES_MAX   3
#define TRANSACTIONS 5 /* on each schema */
#define VALUES       6 /* of each column: few, so that statements meet the same rows */

struct generator {
    void *conn;
    unsigned seed, state, tables;
    unsigned type[TABLES_MAX]; /* of column x */
    char script[1 << 16];      /* all that has succeeded, for the report of a failure */
    size_t size;
};

static const struct {
    const char *postgresql, *mariadb, *values[3];
} types[] = {
    {"float8", "double", {"0.1", "1e300", "-2.5"}},
    {"timestamptz", "timestamp(6) null", {"'2026-10-25 02:30:00.5'", "'1999-01-01'", "'2030-06-30 12:00'"}},
    {"json", "json", {"'{\"a\": 1}'", "'[ ]'", "'\"x,y\"'"}},
    {"bytea", "blob", {"''", "'a,`b`='", "'it''s'"}},
    {"numeric", "decimal(20,4)", {"1.0", "1.00", "-7.125"}},
    {"text", "enum('a','b,c','')", {"'a'", "'b,c'", "''"}},
};

static unsigned draw(struct generator *g, size_t n)
{
    return (unsigned)(((size_t)rand_r(&g->state) >> 4) % n);
}
#define PICK(g, ...)                                                                                         \
    ((const char *const[]){__VA_ARGS__}[draw((g), sizeof(const char *const[]){__VA_ARGS__} / sizeof(char *))])

static void record(struct generator *g, const char *sql)
{
    int n = snprintf(g->script + g->size, sizeof g->script - g->size, "%s;\n", sql);
    assert_true(n > 0 && (size_t)n < sizeof g->script - g->size);
    g->size += (size_t)n;
}

static void run(struct generator *g, const char *sql)
{
    record(g, sql);
    at_do(g->conn, sql);
}

static void add_trigger(struct generator *g, const char *name, const char *event, const char *body)
{
    record(g, at_format("-- trigger %s %s: %s", name, event, body));
    at_trigger(g->conn, name, event, body);
}

/* ---- schemas ---- */

/* Names begin on both sides of assent's own, because PostgreSQL fires triggers in their order. */
static void add_triggers(struct generator *g, unsigned t)
{
    for (unsigned i = draw(g, 4); i > 0; i--) {
        const char *event = PICK(g, "insert", "update", "delete");
        const char *row = event[0] == 'd' ? "old" : "new", *timing = PICK(g, "before", "after"), *body;
        const char *name = at_format("%s_%u_%u_%u", PICK(g, "A", "z"), g->seed, t, i);
        unsigned kind = draw(g, 4);
        if (kind == 0 && event[0] != 'd') {
            timing = "before";
            body = AT_SET "new.n = coalesce(new.n, 0) + 1";
        } else if (kind == 1 && t > 0) {
            body = at_format("update t%u set v = v + 1 where a = %s.b", t - 1, row);
            timing = "after";
        } else if (kind == 2) {
            body = at_format("update totals set v = v + 1 + %s.a where id = %s.b %% 2", row, row);
        } else {
            body = at_format("insert into entries (v) values (%s.v)", row);
        }
        add_trigger(g, name, at_format("%s %s on t%u", timing, event, t), body);
    }
}

/* `*parent`: a table before it whose key is (a), or -1. */
static void add_table(struct generator *g, unsigned t, int *parent)
{
    const char *key = PICK(g, "(a)", "(a)", "(a, b)", "(b, a)", "(s)", "(s, a)",
                           AT_PG("(a) deferrable", "(s(1), b)"), AT_PG("(a) include (v)", "(a)"));
    bool single = strcmp(key, "(a)") == 0, partitioned = strcmp(key, "(a, b)") == 0 && draw(g, 2) == 0;
    const char *unique = partitioned ? "" : PICK(g, "", ", unique (u)"), *reference = "";
    if (single && draw(g, 3) == 0)
        *parent = (int)t;
    if (*parent >= 0 && !partitioned && draw(g, 3) > 0)
        reference = at_format(", foreign key (p) references t%d (a) %s", *parent,
                              PICK(g, "", "on delete cascade on update cascade",
                                   "on delete set null on update set null", AT_PG("deferrable", "")));
    if (single)
        *parent = (int)t;
    g->type[t] = draw(g, sizeof types / sizeof *types);
    run(g,
        at_format("create table t%u (a int not null, b int not null, s %s not null, u int, p int, v int, "
                  "n int, x %s%s, primary key %s%s%s)%s",
                  t, AT_PG("citext", "varchar(8)"),
                  AT_PG(types[g->type[t]].postgresql, types[g->type[t]].mariadb),
                  PICK(g, "", "", ", twice int generated always as (v * 2) stored",
                       at_is_postgresql() && !partitioned ? ", serial int generated always as identity" : ""),
                  key, unique, reference,
                  partitioned ? AT_PG(" partition by hash (a)", " partition by hash (a) partitions 2") : ""));
    for (unsigned i = 0; i < 2 && partitioned && at_is_postgresql(); i++)
        run(g, at_format("create table t%u_%u partition of t%u for values with (modulus 2, remainder %u)", t,
                         i, t, i));
    if (!partitioned) /* BEFORE triggers of partitioned tables need PostgreSQL 13 */
        add_triggers(g, t);
}

/* ---- statements ---- */

static const char *draw_number(struct generator *g, bool nullable)
{
    return nullable && draw(g, 3) == 0 ? "null" : at_format("%u", draw(g, VALUES));
}

static const char *draw_text(struct generator *g)
{
    return PICK(g, "'a'", "'A'", "'b'", "'B '", "'ab'", "'c'", "'d,e'", "'F'");
}

static const char *draw_insert(struct generator *g, unsigned t)
{
    const char *cells = at_format("%s", draw_number(g, false));
    cells = at_format("%s, %s", cells, draw_number(g, false));
    cells = at_format("%s, %s", cells, draw_text(g));
    for (int i = 0; i < 3; i++)
        cells = at_format("%s, %s", cells, draw_number(g, true));
    const char *into = at_format("into t%u (a, b, s, u, p, v, x) values (%s, %s)", t, cells,
                                 types[g->type[t]].values[draw(g, 3)]);
    return PICK(g, at_format("insert %s", into), at_format("insert %s", into),
                at_format(AT_PG("insert %s on conflict do nothing", "replace %s"), into),
                at_is_postgresql()
                    ? at_format("insert %s on conflict on constraint t%u_pkey do update set v = 9", into, t)
                    : at_format("insert %s on duplicate key update v = 9", into));
}

static const char *draw_statement(struct generator *g)
{
    unsigned t = draw(g, g->tables), kind = draw(g, 10), n = draw(g, VALUES);
    const char *where = PICK(g, "true", at_format("a = %u", n), at_format("a = %u", n),
                             at_format("b > %u", n), at_format("a %% 2 = %u", n % 2));
    if (kind < 3)
        return draw_insert(g, t);
    if (kind < 5)
        return at_format("delete from t%u where %s", t, kind == 3 ? at_format("a = %u", n) : where);
    const char *number = draw_number(g, true), *text = draw_text(g);
    const char *change =
        PICK(g, "v = v + 1", "v = v", "a = a + 1", "a = a + 7", "a = 5 - a", "b = b + 1", "a = b, b = a",
             "s = upper(s)", at_format("s = %s", text), "u = u + 1", "u = u - 1", "u = null",
             at_format("u = %s", number), at_format("p = %s", number), "p = a", "x = null",
             at_format("x = %s", types[g->type[t]].values[n % 3]), AT_PG("serial = default", "n = 0"));
    return at_format("update t%u set %s where %s", t, change, where);
}

/* Constraints refuse many of them, and some name what their table does not have. */
static void try_statement(struct generator *g, const char *sql)
{
    static const char *const refusals[] = {"23", "42703", "55000"};
    struct at_reply reply = {.rows = 0};
    at_do(g->conn, "savepoint attempt");
    at_db->ask(g->conn, sql, NULL, 0, &reply);
    bool expected = reply.state[0] == '\0';
    if (expected)
        record(g, sql);
    else
        at_do(g->conn, "rollback to savepoint attempt");
    for (size_t i = 0; i < sizeof refusals / sizeof *refusals; i++)
        expected = expected || strncmp(reply.state, refusals[i], strlen(refusals[i])) == 0;
    expected = expected || (!at_is_postgresql() && strstr(reply.error, "would cascade") != NULL);
    if (!expected)
        fail_msg("seed %u: %s: %s %s", g->seed, sql, reply.state, reply.error);
    at_reply_free(&reply);
}

/* ---- the property ---- */

static const char *name_table(const struct generator *g, unsigned i)
{
    return i < g->tables ? at_format("t%u", i) : i == g->tables ? "entries" : "totals";
}

/* Gives a text for free(). */
static char *dump_tables(const struct generator *g)
{
    const char *dump = "";
    for (unsigned i = 0; i < g->tables + 2; i++)
        dump = at_format("%s-- %s\n%s", dump, name_table(g, i),
                         at_do(g->conn, at_format("select * from %s order by %s", name_table(g, i),
                                                  i < g->tables ? "a, b, s" : "id")));
    return strdup(dump);
}

/* False: the transaction had changed nothing. */
static bool check_transaction(struct generator *g, unsigned number)
{
    char xid[40];
    struct at_reply reply = {.rows = 0};
    snprintf(xid, sizeof xid, "assent:property-%u-%u", g->seed, number);
    run(g, "begin");
    for (unsigned i = 0; i < 6 * g->tables; i++)
        try_statement(g, draw_insert(g, i % g->tables));
    run(g, "commit");
    char *before = dump_tables(g);
    size_t size = g->size;
    for (unsigned branch = 1 + draw(g, 2); branch > 0; branch--) {
        run(g, "begin");
        at_call(g->conn, at_db->begin, xid, branch == 1 ? "b" : "c", "1");
        for (unsigned i = 1 + draw(g, 10); i > 0; i--)
            try_statement(g, draw_statement(g));
        run(g, "commit");
    }
    char *changed = dump_tables(g);
    at_db->ask(g->conn, at_texts->restore, (const char *const[]){xid, "b"}, 2, &reply);
    char *after = dump_tables(g);
    bool restored = reply.state[0] == '\0' && strcmp(before, after) == 0,
         differed = strcmp(before, changed) != 0;
    if (!restored)
        printf("%s\nbefore:\n%s\nafter:\n%s\n%s\n", g->script, before, after, reply.error);
    at_reply_free(&reply);
    free(before);
    free(changed);
    free(after);
    if (!restored)
        fail_msg("not restored; to repeat it: ASSENT_AT_SEEDS=%u:1", g->seed);
    g->size = size;
    return differed;
}

/* How many of its transactions had changed something. */
static unsigned check_seed(struct generator *g)
{
    unsigned changed = 0;
    int parent = -1;
    g->tables = 1 + draw(g, TABLES_MAX);
    run(g, "create table entries (id serial primary key, v int)");
    run(g, "create table totals (id int primary key, v int)");
    run(g, "insert into totals values (0, 0), (1, 0)");
    for (unsigned t = 0; t < g->tables; t++)
        add_table(g, t, &parent);
    for (unsigned i = g->tables + 2; i > 0; i--)
        at_enrol(g->conn, name_table(g, i - 1));
    for (unsigned i = 0; i < TRANSACTIONS; i++)
        changed += check_transaction(g, i);
    for (unsigned i = g->tables + 2; i > 0; i--) {
        at_drop(g->conn, name_table(g, i - 1)); /* fails if a row is still held */
        at_do(g->conn, at_format("drop table %s", name_table(g, i - 1)));
    }
    return changed;
}

static void a_rollback_leaves_an_identical_dump(void **state)
{
    static struct generator g;
    const char *asked = getenv("ASSENT_AT_SEEDS");
    unsigned long first = 1, count = SEEDS, changed = 0;
    if (asked != NULL) {
        char *end;
        first = strtoul(asked, &end, 10);
        assert_int_equal(*end, ':');
        count = strtoul(end + 1, NULL, 10);
    }
    at_upgrade(*state);
    if (at_is_postgresql())
        at_do(*state, "create extension if not exists citext");
    for (unsigned i = 0; i < count; i++) {
        unsigned seed = (unsigned)first + i;
        g = (struct generator){.conn = *state, .seed = seed, .state = seed * 2654435761u};
        changed += check_seed(&g);
    }
    print_message("%lu of %lu transactions changed rows\n", changed, count * TRANSACTIONS);
    assert_true(2 * changed > count * TRANSACTIONS);
}

int at_claims_property_run(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_rollback_leaves_an_identical_dump)};
    return at_run("at: generated schemas and statements", tests);
}
