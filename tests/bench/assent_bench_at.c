/* What a branch in AT mode adds to a transaction that updates one row.  One client; the kinds of
 * transactions take turns, so that all meet the same machine. */
#include "assent_bench_databases.h"

#include <stdlib.h>
#include <string.h>

#include "node/databases/at/at.h"

#define ROWS 500 /* updates of each kind; a row is held until the end, so each is updated once */

enum kind { PLAIN, BESIDE, AT, JOINED, KINDS };

/* What differs between the servers. */
struct server {
    const char *kind, *begin, *rest; /* `begin`, name of the branch, `rest` */
    const char *end;                 /* after the commit; NULL: nothing */
    const char *joined, *commit;     /* begins a transaction and the branch; ends both */
    void *(*open)(const struct bank *b);
    void (*run)(void *conn, const char *sql);
    /* The first column of all rows; the caller frees list and texts.  NULL ends it. */
    char **(*texts)(void *conn, const char *sql);
    void (*close)(void *conn);
};

/* ---- the servers ---- */

static void *pq_open(const struct bank *b)
{
    return bank_pq(b);
}

static void pq_run(void *conn, const char *sql)
{
    bank_pq_do(conn, sql);
}

static char **pq_texts(void *conn, const char *sql)
{
    PGresult *r = PQexec(conn, sql);
    if (PQresultStatus(r) != PGRES_TUPLES_OK)
        bench_die("%.200s: %s", sql, PQerrorMessage(conn));
    char **texts = calloc((size_t)PQntuples(r) + 1, sizeof *texts);
    for (int i = 0; i < PQntuples(r); i++)
        texts[i] = strdup(PQgetvalue(r, i, 0));
    PQclear(r);
    return texts;
}

static void pq_close(void *conn)
{
    PQfinish(conn);
}

static void *my_open(const struct bank *b)
{
    MYSQL *conn = bank_my(b);
    if (mysql_set_server_option(conn, MYSQL_OPTION_MULTI_STATEMENTS_ON) != 0) /* as in a plan of enrolment */
        bench_die("%s", mysql_error(conn));
    return conn;
}

static void my_run(void *conn, const char *sql)
{
    bank_my_do(conn, sql);
}

static char **my_texts(void *conn, const char *sql)
{
    if (mysql_query(conn, sql) != 0)
        bench_die("%.200s: %s", sql, mysql_error(conn));
    MYSQL_RES *r = mysql_store_result(conn);
    char **texts = calloc((size_t)mysql_num_rows(r) + 1, sizeof *texts);
    MYSQL_ROW row;
    for (size_t i = 0; (row = mysql_fetch_row(r)) != NULL; i++)
        texts[i] = strdup(row[0]);
    mysql_free_result(r);
    while (mysql_next_result(conn) == 0)
        mysql_free_result(mysql_store_result(conn));
    return texts;
}

static void my_close(void *conn)
{
    mysql_close(conn);
}

static const struct server postgresql = {"postgresql",
                                         "select assent_at.begin('",
                                         "')",
                                         NULL,
                                         "begin; select assent_at.begin('",
                                         "commit",
                                         pq_open,
                                         pq_run,
                                         pq_texts,
                                         pq_close};
static const struct server mariadb = {"mariadb",
                                      "call assent_at_enter('",
                                      "', null, null)",
                                      "call assent_at_end()",
                                      "call assent_at_start('",
                                      "call assent_at_commit()",
                                      my_open,
                                      my_run,
                                      my_texts,
                                      my_close};

/* ---- preparation ---- */

/* Fill in the one placeholder of a call. */
static char *call(const char *sql, const char *value)
{
    size_t before = strcspn(sql, "$?"), hole = sql[before] == '$' ? 2 : 1,
           size = strlen(sql) + strlen(value) + 3;
    char *text = malloc(size);
    snprintf(text, size, "%.*s'%s'%s", (int)before, sql, value, sql + before + hole);
    return text;
}

static void table_make(void *conn, const struct server *s, const char *name)
{
    char text[160];
    snprintf(text, sizeof text, "create table %s (id integer primary key, quantity integer)", name);
    s->run(conn, text);
    snprintf(text, sizeof text, "insert into %s values (0, 1000)", name);
    s->run(conn, text);
    for (int n = 1; n < 3 * ROWS; n *= 2) {
        snprintf(text, sizeof text, "insert into %s select id + %d, 1000 from %s", name, n, name);
        s->run(conn, text);
    }
}

static void enrol(void *conn, const struct server *s, const struct at_sql *sql)
{
    for (uint32_t i = 0; i < sql->install_count; i++)
        s->run(conn, sql->install[i]);
    char *ask = call(sql->enrol, "stock");
    char **plan = s->texts(conn, ask);
    for (char **text = plan; *text != NULL; text++) {
        s->run(conn, *text);
        free(*text);
    }
    free(plan);
    free(ask);
}

/* ---- measuring ---- */

/* Update one row in a transaction of its own; the time it took. */
static uint64_t update(void *conn, const struct server *s, enum kind kind, int i, const char *xid)
{
    static const int first[KINDS] = {[BESIDE] = ROWS, [JOINED] = 2 * ROWS};
    char begin[160], text[160];
    snprintf(begin, sizeof begin, "%s%s:%c%s", kind == JOINED ? s->joined : s->begin, xid,
             kind == JOINED ? 'j' : 'b', s->rest);
    snprintf(text, sizeof text, "update %s set quantity = quantity - 1 where id = %d",
             kind == PLAIN ? "stock_plain" : "stock", first[kind] + i);
    uint64_t start = bench_now();
    if (kind != JOINED)
        s->run(conn, "begin");
    if (kind >= AT)
        s->run(conn, begin);
    s->run(conn, text);
    s->run(conn, kind == JOINED ? s->commit : "commit");
    if (kind == AT && s->end != NULL)
        s->run(conn, s->end);
    return bench_now() - start;
}

/* As the leader does after the decision; many branches at once. */
static void clear(void *conn, const struct server *s, const struct at_sql *sql, const char *pairs)
{
    char *ask = call(sql->clear, pairs), **texts = s->texts(conn, ask);
    for (char **text = texts; *text != NULL; text++)
        free(*text);
    free(texts);
    free(ask);
}

static void measure(void *conn, const struct server *s, const struct at_sql *sql, struct at_result *out)
{
    static struct histogram times[KINDS];
    char *pairs = malloc(ROWS * 128 + 3), xid[48];
    size_t size = (size_t)sprintf(pairs, "[");
    memset(times, 0, sizeof times);
    for (int i = 0; i < ROWS && !bench_stopped(); i++) {
        snprintf(xid, sizeof xid, "assent:00000000be0c:%016llx", (unsigned long long)bench_now());
        size += (size_t)sprintf(pairs + size, "%s[\"%s\",\"b\"],[\"%s\",\"j\"]", i > 0 ? "," : "", xid, xid);
        for (int k = 0; k < KINDS; k++) /* nobody is always first */
            histogram_add(&times[(i + k) % KINDS], update(conn, s, (i + k) % KINDS, i, xid));
    }
    memcpy(pairs + size, "]", 2);
    clear(conn, s, sql, pairs);
    free(pairs);
    *out = (struct at_result){.plain = (double)histogram_at(&times[PLAIN], 0.5) / 1e3,
                              .beside = (double)histogram_at(&times[BESIDE], 0.5) / 1e3,
                              .at = (double)histogram_at(&times[AT], 0.5) / 1e3,
                              .joined = (double)histogram_at(&times[JOINED], 0.5) / 1e3};
}

void bench_at(struct bank *b, enum guard_server_kind kind, uint32_t runs, struct at_result *out)
{
    const struct server *s = kind == GUARD_SERVER_POSTGRESQL ? &postgresql : &mariadb;
    const struct at_sql *sql = at_sql((struct assent_bytes){(const uint8_t *)s->kind, strlen(s->kind)});
    void *conn = s->open(b);
    table_make(conn, s, "stock_plain");
    table_make(conn, s, "stock");
    enrol(conn, s, sql);
    measure(conn, s, sql, out); /* warm-up */
    for (uint32_t i = 0; i < runs && !bench_stopped(); i++)
        measure(conn, s, sql, &out[i]);
    s->close(conn);
}
