/* The archive of `assent-bench steady`: a private PostgreSQL, what it holds, and lookups in it. */
#include "assent_bench_databases.h"
#include "assent_bench_steady.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define DRAIN_POLLS          3000
#define ORIGINALS_MAX        10000
#define COPIES_PER_STATEMENT 200000
#define LOOKUP_MS_MAX        60000
#define ERRORS_MAX           5
#define LOOKUPS_MAX          2000

static const char *const server_options[] = {"-c", "fsync=on",         "-c", "shared_buffers=1GB",
                                             "-c", "max_wal_size=4GB", NULL};

static struct bank bank; /* atexit() must find it */

void steady_archive_stop(void)
{
    if (bank.pq_server.dir[0] != '\0')
        guard_server_stop(&bank.pq_server);
}

void steady_archive_start(struct bench_cluster *c, uint32_t keep_ms)
{
    char body[512];
    atexit(steady_archive_stop);
    bank_server_start(&bank.pq_server, GUARD_SERVER_POSTGRESQL, server_options);
    snprintf(body, sizeof body,
             "{\"kind\":\"postgresql\",\"address\":\"%s\",\"database\":\"postgres\",\"user\":\"guard\"}",
             bank.pq_server.socket);
    cluster_request(c, "PUT", "/api/v1/resource/history", body);
    snprintf(body, sizeof body,
             "{\"resource\":\"history\",\"keepMs\":%u,\"by\":\"bench\",\"reason\":\"steady\"}", keep_ms);
    cluster_request(c, "PUT", "/api/v1/archive", body);
    steady_archive_drain(c);
}

void steady_archive_crash(void)
{
    guard_server_crash(&bank.pq_server);
}

void steady_archive_restart(void)
{
    guard_server_restart(&bank.pq_server, server_options);
}

double steady_archive_cpu_us(void)
{
    return bench_used_us(bank.pq_server.pid);
}

void steady_archive_drain(struct bench_cluster *c)
{
    for (int i = 0;; i++) {
        const char *status = cluster_request(c, "GET", "/api/v1/archive", "");
        if (strstr(status, "\"backlog\":0,") != NULL && strstr(status, "\"backfilling\":false") != NULL)
            return;
        if (i == DRAIN_POLLS)
            bench_die("the archive does not catch up: %s", status);
        bench_sleep_ms(100);
    }
}

static PGconn *connect_to_archive(void)
{
    PGconn *conn = bank_pq(&bank);
    bank_pq_do(conn, "set search_path = assent_archive; set work_mem = '512MB'; set jit = off");
    return conn;
}

static uint64_t query_number(const char *sql)
{
    PGconn *conn = connect_to_archive();
    const long long number = bank_pq_number(conn, sql);
    PQfinish(conn);
    return (uint64_t)number;
}

/* The full join also finds rows that no saga accounts for. */
uint64_t steady_archive_count_wrong(uint64_t sagas)
{
    char sql[1024];
    snprintf(sql, sizeof sql,
             "select count(*) from (select " STEADY_XID_SQL " collate \"C\" as xid, " STEADY_KEY_SQL " as key"
             " from generate_series(0, %" PRIu64 ") n) s"
             " full join (select xid, count(*) as copies, min(status) as status, min(business_key) as key"
             " from transactions group by xid) t using (xid)"
             " full join (select xid, count(*) as branches from branches group by xid) b using (xid)"
             " where (copies = 1 and branches = 2 and status = 'COMMITTED' and t.key = s.key) is not true",
             sagas - 1);
    return query_number(sql);
}

double steady_archive_bytes(void)
{
    return (double)query_number("select sum(pg_total_relation_size(oid)) from pg_class"
                                " where relkind = 'r' and relnamespace = 'assent_archive'::regnamespace");
}

/* ---- copies ---- */

static const struct {
    const char *name;
    const char *changes; /* of a copy with the number n, as arguments of jsonb_build_object() */
} tables[] = {
    {"transactions", "'xid', " STEADY_XID_SQL ", 'business_key', " STEADY_KEY_SQL
                     ", 'details', (original).details || jsonb_build_object('xid', " STEADY_XID_SQL
                     ", 'businessKey', " STEADY_KEY_SQL ")"},
    {"branches", "'xid', " STEADY_XID_SQL ", 'details', (original).details - 'payload'"},
};
enum { TABLES = sizeof tables / sizeof tables[0] };

static void finish_statement(PGconn *conn)
{
    for (PGresult *r; (r = PQgetResult(conn)) != NULL; PQclear(r))
        if (PQresultStatus(r) != PGRES_COMMAND_OK)
            bench_die("copying rows: %s", PQerrorMessage(conn));
}

/* Both tables are filled at the same time. */
void steady_archive_grow(uint64_t sagas, uint64_t total)
{
    const uint64_t originals = MIN(sagas, ORIGINALS_MAX);
    PGconn *conns[TABLES];
    char sql[1024];
    for (int i = 0; i < TABLES; i++) {
        conns[i] = connect_to_archive();
        snprintf(sql, sizeof sql,
                 "set temp_buffers = '256MB'; create temporary table originals as select n as number, t as "
                 "original"
                 " from generate_series(0, %" PRIu64
                 ") n join %s t on namespace = '' and xid = " STEADY_XID_SQL "; analyze originals",
                 originals - 1, tables[i].name);
        bank_pq_do(conns[i], sql);
    }
    for (uint64_t first = sagas; first < total && !bench_stopped(); first += COPIES_PER_STATEMENT) {
        steady_report_progress("%" PRIu64 " archived; copying rows in SQL", first);
        for (int i = 0; i < TABLES; i++) {
            snprintf(sql, sizeof sql,
                     "insert into %s select copy.* from generate_series(%" PRIu64 ", %" PRIu64 ") n"
                     " join originals on number = n %% %" PRIu64
                     ", jsonb_populate_record(original, jsonb_build_object(%s)) copy",
                     tables[i].name, first, MIN(first + COPIES_PER_STATEMENT, total) - 1, originals,
                     tables[i].changes);
            if (PQsendQuery(conns[i], sql) == 0)
                bench_die("copying rows: %s", PQerrorMessage(conns[i]));
        }
        for (int i = 0; i < TABLES; i++)
            finish_statement(conns[i]);
    }
    /* Otherwise the first lookups wait behind gigabytes of copies on their way to the disk. */
    bank_pq_do(conns[0], "checkpoint");
    for (int i = 0; i < TABLES; i++)
        PQfinish(conns[i]);
}

/* ---- lookups ---- */

void steady_archive_look_up(struct bench_cluster *c, uint64_t total, bool by_key, struct bench_result *out)
{
    static char body[4 * BENCH_PAYLOAD_MAX];
    unsigned short random[3] = {1, 2, by_key};
    const int leader = bench_cluster_leader(c);
    memset(out, 0, sizeof *out);
    while (out->errors < ERRORS_MAX && out->done < MIN(LOOKUPS_MAX, total / 10 + 1) && !bench_stopped()) {
        const struct steady_names names = steady_name_saga((uint64_t)nrand48(random) % total);
        char path[128];
        snprintf(path, sizeof path, by_key ? "/api/v1/transactions?businessKey=%s" : "/api/v1/transaction/%s",
                 by_key ? names.business_key : names.xid);
        const uint64_t start = bench_now();
        int status;
        do { /* waiting for a leader or the archive counts as latency */
            status =
                bench_request(c->nodes[leader].http.text, "GET", path, "", LOOKUP_MS_MAX, body, sizeof body);
        } while ((status == 503 || status == 504) && bench_now() < start + LOOKUP_MS_MAX * 1000000ull);
        histogram_add(&out->latency, bench_now() - start);
        if (status == 200 && strstr(body, names.xid) != NULL &&
            (by_key || strstr(body, "/stock/action") != NULL))
            out->done++;
        else if (out->errors++ == 0)
            steady_report_progress("GET %s: status %d, %.500s", path, status, body);
    }
}
