/* The figures of transactions between databases.  What is compared takes turns in each run, so that
 * ratios hold also when other programs use the machine. */
#include "assent_bench_databases.h"

#include <stdlib.h>
#include <string.h>

#define CLIENTS 32

static const struct {
    const char *name, *what;
} transfers[TRANSFER_NR] = {
    [TRANSFER_PQ] = {"pq", "PostgreSQL alone, PREPARE, COMMIT"},
    [TRANSFER_MY] = {"my", "MariaDB alone, XA"},
    [TRANSFER_BOTH] = {"both", "both at the same time, the slower"},
    [TRANSFER_BARE] = {"bare", "from one to the other, no decision"},
    [TRANSFER_TYPE] = {"type", "the same, a business type"},
    [TRANSFER_AT] = {"type-at", "the same in mode AT"},
    [TRANSFER_LIBRARY] = {"library", "the same, libassent-xa"},
};

/* ---- start and end ---- */

static struct bank bank; /* atexit() must find it */

static void bank_stop(void)
{
    if (bank.pq_server.dir[0] != '\0')
        guard_server_stop(&bank.pq_server);
    if (bank.my_server.dir[0] != '\0')
        guard_server_stop(&bank.my_server);
    bench_share_end(&bank.pq_share);
    bench_share_end(&bank.my_share);
}

static bool answers(struct guard_server *s)
{
    char text[256];
    if (s->kind == GUARD_SERVER_POSTGRESQL) {
        snprintf(text, sizeof text, "host=%s user=guard dbname=postgres", s->socket);
        PGconn *conn = PQconnectdb(text);
        bool good = PQstatus(conn) == CONNECTION_OK;
        PQfinish(conn);
        return good;
    }
    MYSQL *conn = mysql_init(NULL);
    bool good = mysql_real_connect(conn, NULL, "root", "", NULL, 0, s->socket, 0) != NULL;
    if (good)
        bank_my_do(conn, "create database if not exists bank");
    mysql_close(conn);
    return good;
}

void bank_server_start(struct guard_server *s, enum guard_server_kind kind, const char *const *options)
{
    guard_server_start(s, kind);
    while (!answers(s))
        guard_server_wait(s);
    guard_server_crash(s);
    guard_server_restart(s, options);
    while (!answers(s))
        guard_server_wait(s);
}

/* `share`: of a processor, for each; 0: as much as they get. */
static void servers_start(double share)
{
    static const char *const pq[] = {"-c", "fsync=on",
                                     "-c", "max_prepared_transactions=200",
                                     "-c", "max_connections=200",
                                     "-c", "shared_buffers=128MB",
                                     NULL};
    static const char *const my[] = {"--innodb-flush-log-at-trx-commit=1", "--innodb-buffer-pool-size=128M",
                                     "--max-connections=300", NULL};
    atexit(bank_stop);
    if (share > 0) { /* first: it may not work here */
        bench_share_begin(&bank.pq_share, "postgresql", share);
        bench_share_begin(&bank.my_share, "mariadb", share);
    }
    bank_server_start(&bank.pq_server, GUARD_SERVER_POSTGRESQL, pq);
    bank_server_start(&bank.my_server, GUARD_SERVER_MARIADB, my);
    if (share > 0) {
        bench_share_take(&bank.pq_share, bank.pq_server.pid);
        bench_share_take(&bank.my_share, bank.my_server.pid);
    }
}

static void do_both(PGconn *pg, MYSQL *my, const char *sql)
{
    bank_pq_do(pg, sql);
    bank_my_do(my, sql);
}

static void accounts_make(void)
{
    PGconn *pg = bank_pq(&bank);
    MYSQL *my = bank_my(&bank);
    do_both(pg, my, "create table account (id integer primary key, balance bigint)");
    do_both(pg, my, "create table account_at (id integer primary key, balance bigint)");
    for (int i = 0; i < 2 * BANK_CLIENTS_MAX; i++) {
        char sql[96];
        snprintf(sql, sizeof sql, "insert into account values (%d, 1000000000)", i);
        do_both(pg, my, sql);
    }
    do_both(pg, my, "insert into account_at select * from account");
    PQfinish(pg);
    mysql_close(my);
}

static void type_put(const char *name, const char *mode, const char *table)
{
    char path[96], body[1024];
    snprintf(path, sizeof path, "/api/v1/business/%s", name);
    snprintf(
        body, sizeof body,
        "{\"mode\":\"%s\",\"branches\":[{\"branch\":\"debit\",\"resource\":\"bank-a\",\"statements\":[{"
        "\"sql\":\"update %s set balance = balance - :amount where id = :from and balance >= :amount\"}]},"
        "{\"branch\":\"credit\",\"resource\":\"bank-b\",\"statements\":[{"
        "\"sql\":\"update %s set balance = balance + :amount where id = :to\"}]}]}",
        mode, table, table);
    cluster_request(bank.cluster, "PUT", path, body);
}

static void cluster_prepare(const struct bench_options *o)
{
    char body[512];
    bank.cluster = bench_cluster_start(o);
    bank.leader = bench_cluster_leader(bank.cluster);
    snprintf(body, sizeof body,
             "{\"kind\":\"postgresql\",\"address\":\"%s\",\"database\":\"postgres\",\"user\":\"guard\","
             "\"pool\":64}",
             bank.pq_server.socket);
    cluster_request(bank.cluster, "PUT", "/api/v1/resource/bank-a", body);
    snprintf(body, sizeof body,
             "{\"kind\":\"mariadb\",\"address\":\"%s\",\"database\":\"bank\",\"user\":\"root\",\"pool\":64}",
             bank.my_server.socket);
    cluster_request(bank.cluster, "PUT", "/api/v1/resource/bank-b", body);
    cluster_request(bank.cluster, "POST", "/api/v1/resource/bank-a/at/enrol", "{\"table\":\"account_at\"}");
    cluster_request(bank.cluster, "POST", "/api/v1/resource/bank-b/at/enrol", "{\"table\":\"account_at\"}");
    type_put("transfer", "XA", "account");
    type_put("transfer-at", "AT", "account_at");
}

/* ---- transfers ---- */

static struct transfer_result results[TRANSFER_NR][BENCH_RUNS_MAX];

/* Whatever was counted, no money may be lost or made. */
static uint64_t money_missing(void)
{
    char sql[96];
    PGconn *pg = bank_pq(&bank);
    MYSQL *my = bank_my(&bank);
    long long missing = 4000000000ll * BANK_CLIENTS_MAX;
    for (int at = 0; at < 2; at++) {
        snprintf(sql, sizeof sql, "select sum(balance) from %s where id < %d", at ? "account_at" : "account",
                 BANK_CLIENTS_MAX);
        missing -= bank_pq_number(pg, sql) + bank_my_number(my, sql);
    }
    PQfinish(pg);
    mysql_close(my);
    if (missing != 0)
        fprintf(stderr, "assent-bench: %lld of the money of both databases are missing\n", missing);
    return missing != 0;
}

/* Databases with a part of a processor each do not get in each other's way: both at the same time tell
 * nothing new. */
static bool wanted(const struct bench_options *o, enum transfer what)
{
    if (what == TRANSFER_BOTH && o->share > 0)
        return false;
    return o->op == NULL || strcmp(o->op, transfers[what].name) == 0;
}

static void transfers_run(const struct bench_options *o)
{
    for (uint32_t run = 0; run < o->runs; run++)
        for (int what = 0; what < TRANSFER_NR && !bench_stopped(); what++)
            if (wanted(o, what)) {
                struct bench_options load = *o;
                load.op = transfers[what].name;
                bench_transfers(&load, &bank, what, &results[what][run]);
                if (o->verbose)
                    bench_txn_print(&load, &results[what][run].t);
            }
}

enum cost { PER_SECOND, ENTRIES, COMMANDS, LEADER_US, FOLLOWERS_US, PQ_US, MY_US, IDLE, COSTS };

static double cost_of(const struct transfer_result *r, enum cost cost)
{
    const struct txn_result *t = &r->t;
    const double values[COSTS] = {
        [PER_SECOND] = t->r.per_second,
        [ENTRIES] = t->entries,
        [COMMANDS] = t->commands,
        [LEADER_US] = t->leader_us,
        [FOLLOWERS_US] = t->followers_us,
        [PQ_US] = r->pq_us,
        [MY_US] = r->my_us,
        [IDLE] = 100 * r->idle,
    };
    return values[cost];
}

/* The median of all runs. */
static double value_of(const struct bench_options *o, enum transfer what, enum cost cost)
{
    double values[BENCH_RUNS_MAX];
    for (uint32_t i = 0; i < o->runs; i++)
        values[i] = cost_of(&results[what][i], cost);
    return bench_median(values, o->runs);
}

/* The median of the ratios within each run.  `beside`: of what the slower database does while the other
 * one works as well, as it does in a transfer; else of what it does alone. */
static double share_of(const struct bench_options *o, enum transfer what, bool beside)
{
    double values[BENCH_RUNS_MAX];
    for (uint32_t i = 0; i < o->runs; i++) {
        double pq = cost_of(&results[TRANSFER_PQ][i], PER_SECOND);
        double my = cost_of(&results[TRANSFER_MY][i], PER_SECOND);
        double both = cost_of(&results[TRANSFER_BOTH][i], PER_SECOND);
        values[i] = cost_of(&results[what][i], PER_SECOND) / (beside ? both : pq < my ? pq : my);
    }
    return bench_median(values, o->runs);
}

static uint64_t errors_of(const struct bench_options *o, enum transfer what)
{
    uint64_t errors = 0;
    for (uint32_t i = 0; i < o->runs; i++)
        errors += results[what][i].t.r.errors;
    return errors;
}

static bool shares_print(const struct bench_options *o, enum transfer what, uint64_t errors)
{
    static const char alone[] = "  of the slower database alone";
    bool good = bench_plain_row(o, alone, share_of(o, what, false), "", errors, "");
    if (what != TRANSFER_AT && wanted(o, TRANSFER_BOTH))
        good &= bench_plain_row(o, "  of the slower one while both work", share_of(o, what, true), "", errors,
                                "");
    return good;
}

static bool transfers_print(const struct bench_options *o)
{
    static const struct {
        enum cost cost;
        const char *what, *unit;
        bool ours; /* only where assent takes part */
    } costs[] = {{ENTRIES, "  log entries each", "", true},
                 {COMMANDS, "  commands each", "", true},
                 {LEADER_US, "  processor time of the leader", "us", true},
                 {FOLLOWERS_US, "  of both followers", "us", true},
                 {PQ_US, "  processor time of PostgreSQL", "us", false},
                 {MY_US, "  processor time of MariaDB", "us", false},
                 {IDLE, "  of all processors, idle", "%", false}};
    uint64_t missing = money_missing();
    bool good = missing == 0;
    for (int what = 0; what < TRANSFER_NR; what++) {
        if (!wanted(o, what))
            continue;
        bench_plain_row(o, transfers[what].what, value_of(o, what, PER_SECOND), "/s", errors_of(o, what), "");
        const bool ours = what >= TRANSFER_TYPE;
        if (ours && o->op == NULL)
            good &= shares_print(o, what, errors_of(o, what) + missing);
        for (size_t i = 0; i < sizeof costs / sizeof costs[0]; i++)
            if (ours || !costs[i].ours)
                bench_plain_row(o, costs[i].what, value_of(o, what, costs[i].cost), costs[i].unit, 0, "");
    }
    return good;
}

/* ---- the others ---- */

static void orphans_run(const struct bench_options *o)
{
    double undecided[BENCH_RUNS_MAX], decided[BENCH_RUNS_MAX];
    for (uint32_t i = 0; i < o->runs; i++) {
        undecided[i] = bench_orphaned(&bank, false);
        decided[i] = bench_orphaned(&bank, true);
    }
    bench_plain_row(o, "application dies prepared, limit 1 s", bench_median(undecided, o->runs), "ms", 0, "");
    bench_plain_row(o, "application dies after its commit", bench_median(decided, o->runs), "ms", 0, "");
}

static bool at_run(const struct bench_options *o, enum guard_server_kind kind, const char *what)
{
    struct at_result r[BENCH_RUNS_MAX];
    double plain[BENCH_RUNS_MAX], beside[BENCH_RUNS_MAX], ratio[BENCH_RUNS_MAX], joined[BENCH_RUNS_MAX];
    char text[64];
    bench_at(&bank, kind, o->runs, r);
    for (uint32_t i = 0; i < o->runs; i++) {
        plain[i] = r[i].plain;
        beside[i] = r[i].beside / r[i].plain;
        ratio[i] = r[i].at / r[i].plain;
        joined[i] = r[i].joined / r[i].plain;
    }
    snprintf(text, sizeof text, "%s, update of a row", what);
    bench_plain_row(o, text, bench_median(plain, o->runs), "us p50", 0, "");
    bench_plain_row(o, "  the table is enrolled, times", bench_median(beside, o->runs), "", 0, "");
    bool good = bench_plain_row(o, "  in AT mode, times", bench_median(ratio, o->runs), "", 0, "");
    return bench_plain_row(o, "  the same in as many messages, times", bench_median(joined, o->runs), "", 0,
                           "") &&
           good;
}

bool bench_databases(const struct bench_options *o)
{
    struct bench_options load = *o;
    bool good = true;
    if (!guard_server_installed(GUARD_SERVER_POSTGRESQL) || !guard_server_installed(GUARD_SERVER_MARIADB)) {
        fprintf(stderr, "no figures of databases without PostgreSQL and MariaDB here (Debian: postgresql, "
                        "mariadb-server-core)\n");
        return true;
    }
    load.connections = o->connections < BANK_CLIENTS_MAX ? o->connections : CLIENTS;
    servers_start(o->share);
    accounts_make();
    cluster_prepare(o);
    transfers_run(&load);
    if (!bench_stopped())
        good &= transfers_print(&load);
    const bool others = o->op == NULL && o->share == 0; /* these are about time, not about a limit */
    if (!bench_stopped() && (others || (o->op != NULL && strcmp(o->op, "orphans") == 0)))
        orphans_run(&load);
    if (!bench_stopped() && (others || (o->op != NULL && strcmp(o->op, "at") == 0))) {
        good &= at_run(&load, GUARD_SERVER_POSTGRESQL, "PostgreSQL");
        good &= at_run(&load, GUARD_SERVER_MARIADB, "MariaDB");
    }
    bench_cluster_stop(bank.cluster);
    bank_stop();
    return good;
}
