/* The same load on two programs that take turns, so that whatever else the machine does meets both:
 * another build of assentd, etcd, or servers of DTM that the user has started. */
#include "assent_bench.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "assent_bench_share.h"

#define COMPARE_CONNECTIONS 32

/* ---- two builds ---- */

/* Microseconds of processor for a transaction, by run. */
struct spent {
    double loop[BENCH_RUNS_MAX], leader[BENCH_RUNS_MAX], all[BENCH_RUNS_MAX];
    uint64_t errors;
};

static void spend(const struct bench_options *o, const char *assentd, const char *op, uint32_t run,
                  struct spent *out)
{
    static struct txn_result t;
    struct bench_options load = *o;
    load.assentd = assentd;
    load.op = op;
    struct bench_cluster *c = bench_cluster_start(&load);
    struct participant *p = participant_start();
    bench_txn(&load, c, p, &t);
    if (o->verbose)
        bench_txn_print(&load, &t);
    participant_stop(p);
    bench_cluster_stop(c);
    out->loop[run] = t.leader_threads.of[0].us;
    out->leader[run] = t.leader_us;
    out->all[run] = t.leader_us + t.followers_us;
    out->errors += t.r.errors;
}

static bool compare_rows(const struct bench_options *o, const char *what, double *than, double *own,
                         uint64_t errors)
{
    char name[64];
    double before = bench_median(than, o->runs), now = bench_median(own, o->runs);
    snprintf(name, sizeof name, "%s, the other build", what);
    bench_plain_row(o, name, before, "us", errors, "");
    snprintf(name, sizeof name, "%s, this build", what);
    bench_plain_row(o, name, now, "us", errors, "");
    snprintf(name, sizeof name, "%s, ratio", what);
    return bench_plain_row(o, name, before > 0 ? now / before : 0, "", errors, "");
}

bool bench_compare(const struct bench_options *o)
{
    static const char *const ops[] = {"saga", "dtm-saga"};
    bool good = true;
    for (size_t i = 0; i < sizeof ops / sizeof ops[0] && !bench_stopped(); i++) {
        struct spent than = {.errors = 0}, own = {.errors = 0};
        char what[32];
        if (o->op != NULL && strcmp(o->op, ops[i]) != 0)
            continue;
        for (uint32_t run = 0; run < o->runs && !bench_stopped(); run++) {
            spend(o, o->than, ops[i], run, &than);
            spend(o, o->assentd, ops[i], run, &own);
        }
        if (bench_stopped())
            return false;
        snprintf(what, sizeof what, "%s, loop", ops[i]);
        good &= compare_rows(o, what, than.loop, own.loop, than.errors + own.errors);
        snprintf(what, sizeof what, "%s, leader", ops[i]);
        good &= compare_rows(o, what, than.leader, own.leader, than.errors + own.errors);
        snprintf(what, sizeof what, "%s, 3 nodes", ops[i]);
        good &= compare_rows(o, what, than.all, own.all, than.errors + own.errors);
    }
    return good;
}

/* ---- peers ---- */

/* Replicated writes: here, then there. */
static bool etcd_rows(const struct bench_options *o, struct bench_cluster *c, uint32_t connections)
{
    static struct bench_result r;
    struct bench_address etcd;
    double ours[2][BENCH_RUNS_MAX] = {{0}}, theirs[2][BENCH_RUNS_MAX] = {{0}};
    uint64_t errors = 0;
    char what[64];
    if (!etcd_start(&etcd)) {
        fprintf(stderr, "etcd did not elect a leader; no comparison\n");
        etcd_stop();
        return false;
    }
    for (uint32_t run = 0; run < 2 * o->runs && !bench_stopped(); run++) {
        bool peer = run % 2 != 0;
        struct bench_options load = *o;
        load.op = peer ? "etcd-put" : "tick";
        load.spread = peer;
        load.endpoints = peer ? etcd.text : c->http_list;
        load.connections = connections;
        bench_http(&load, &r);
        (peer ? theirs : ours)[0][run / 2] = (double)histogram_at(&r.latency, 0.5) / 1e6;
        (peer ? theirs : ours)[1][run / 2] = r.per_second;
        errors += r.errors;
    }
    etcd_stop();
    if (bench_stopped())
        return false;
    for (int i = 0; i < 2; i++) {
        double own = bench_median(ours[i], o->runs), peer = bench_median(theirs[i], o->runs);
        const char *unit = i == 0 ? "ms p50" : "/s";
        snprintf(what, sizeof what, "write, %u connections", connections);
        bench_plain_row(o, what, own, unit, errors, "");
        snprintf(what, sizeof what, "etcd put, %u connections", connections);
        bench_plain_row(o, what, peer, unit, errors, "peer");
        if (connections == 1 && i == 0 && peer > 0)
            return bench_plain_row(o, "the write, of etcd's", own / peer, "", errors, "");
    }
    return true;
}

/* ---- sagas with two calls by DTM's protocol ---- */

void bench_peer_take(const char *text, struct bench_peer *out)
{
    struct bench_address address;
    size_t size = strcspn(text, ",");
    if (size >= sizeof out->address)
        bench_die("'%s' is no host:port,pid,pid...", text);
    snprintf(out->address, sizeof out->address, "%.*s", (int)size, text);
    if (bench_addresses(out->address, &address) != 1)
        bench_die("'%s' is no host:port,pid,pid...", text);
    for (text += size; *text != '\0';) {
        char *end;
        long pid = strtol(text + 1, &end, 10);
        if (end == text + 1 || (*end != ',' && *end != '\0') || out->n == BENCH_PROCESSES_MAX)
            bench_die("--dtm takes host:port and up to %d numbers of processes", BENCH_PROCESSES_MAX);
        if (pid <= 0 || pid > INT32_MAX || kill((pid_t)pid, 0) != 0)
            bench_die("there is no process %ld", pid);
        out->processes[out->n++] = (pid_t)pid;
        text = end;
    }
}

static double peer_used_us(const struct bench_peer *peer)
{
    double us = 0;
    for (uint32_t i = 0; i < peer->n; i++) {
        if (kill(peer->processes[i], 0) != 0)
            bench_die("process %d of the peer at %s has ended", (int)peer->processes[i], peer->address);
        us += bench_used_us(peer->processes[i]);
    }
    return us;
}

/* By run. */
struct sagas {
    double per_second[BENCH_RUNS_MAX], us[BENCH_RUNS_MAX];
    double others; /* the largest share of the machine that other programs had */
    uint64_t errors;
};

/* `peer` NULL: on our own nodes. */
static void run_sagas(const struct bench_options *o, struct bench_cluster *c, const struct bench_peer *peer,
                      struct participant *p, uint32_t run, struct sagas *out)
{
    static struct txn_result t;
    struct bench_options load = *o;
    load.op = "dtm-saga";
    load.connections = COMPARE_CONNECTIONS;
    if (peer == NULL) {
        bench_txn(&load, c, p, &t);
        out->us[run] = t.leader_us + t.followers_us;
        out->others = t.others > out->others ? t.others : out->others;
    } else {
        load.endpoints = peer->address;
        double before = peer_used_us(peer);
        bench_txn(&load, NULL, p, &t);
        out->us[run] = t.finished > 0 ? (peer_used_us(peer) - before) / (double)t.finished : 0;
    }
    out->per_second[run] = t.r.per_second;
    out->errors += t.r.errors;
}

/* The row with the target is the worst run, so it holds for every one of them. */
static bool print_sagas(const struct bench_options *o, const struct bench_peer *peer, struct sagas *own,
                        struct sagas *theirs)
{
    char what[96];
    double worst = 0;
    for (uint32_t run = 0; run < o->runs; run++) {
        double ratio = theirs->per_second[run] > 0 ? own->per_second[run] / theirs->per_second[run] : 0;
        worst = run == 0 || ratio < worst ? ratio : worst;
    }
    snprintf(what, sizeof what, "DTM at %s", peer->address);
    bench_plain_row(o, what, bench_median(theirs->per_second, o->runs), "/s", theirs->errors, "peer");
    if (peer->n > 0)
        bench_plain_row(o, "its processor time for each", bench_median(theirs->us, o->runs), "us",
                        theirs->errors, "peer");
    return bench_plain_row(o, "sagas, of DTM's, in the worst run", worst, "", own->errors + theirs->errors,
                           "");
}

/* Of our nodes, and of each server of DTM; atexit() must find them. */
static struct bench_share shares[1 + BENCH_PEERS_MAX];

static void shares_end(void)
{
    for (size_t i = 0; i < sizeof shares / sizeof shares[0]; i++)
        bench_share_end(&shares[i]);
}

/* The same part of a processor for each coordinator, so that only what it needs for a saga counts. */
static void shares_begin(const struct bench_options *o, const struct bench_cluster *c)
{
    char name[16];
    atexit(shares_end);
    bench_share_begin(&shares[0], "assent", o->share);
    for (int i = 0; i < BENCH_NODES; i++)
        bench_share_take(&shares[0], c->cluster.nodes[i].pid);
    for (uint32_t i = 0; i < o->dtms; i++) {
        snprintf(name, sizeof name, "dtm-%u", i + 1);
        if (o->dtm[i].n == 0)
            bench_die("--share needs the processes of the server at %s: --dtm host:port,pid,pid...",
                      o->dtm[i].address);
        bench_share_begin(&shares[1 + i], name, o->share);
        for (uint32_t k = 0; k < o->dtm[i].n; k++)
            bench_share_take(&shares[1 + i], o->dtm[i].processes[k]);
    }
}

/* Here, then there. */
static bool dtm_rows(const struct bench_options *o, struct bench_cluster *c)
{
    struct sagas own = {.errors = 0}, theirs[BENCH_PEERS_MAX] = {{.errors = 0}};
    struct participant *p = participant_start();
    if (o->share > 0)
        shares_begin(o, c);
    for (uint32_t run = 0; run < o->runs && !bench_stopped(); run++) {
        run_sagas(o, c, NULL, p, run, &own);
        for (uint32_t i = 0; i < o->dtms && !bench_stopped(); i++)
            run_sagas(o, c, &o->dtm[i], p, run, &theirs[i]);
    }
    participant_stop(p);
    if (bench_stopped())
        return false;
    bool good = true;
    for (uint32_t i = 0; i < o->dtms; i++)
        good &= print_sagas(o, &o->dtm[i], &own, &theirs[i]);
    bench_plain_row(o, "saga by DTM's protocol", bench_median(own.per_second, o->runs), "/s", own.errors, "");
    bench_plain_row(o, "processor time for each, 3 nodes", bench_median(own.us, o->runs), "us", own.errors,
                    "");
    return bench_plain_row(o, "share of other programs", own.others, "", 0, "") && good;
}

static bool wanted(const struct bench_options *o, const char *peer)
{
    return o->op == NULL || strcmp(o->op, peer) == 0;
}

/* Nobody there would be a peer that finishes nothing. */
static void expect_peers(const struct bench_options *o)
{
    for (uint32_t i = 0; i < o->dtms; i++) {
        int fd = bench_connect(o->dtm[i].address);
        if (fd < 0)
            bench_die("nobody listens at %s: start a server of DTM there first", o->dtm[i].address);
        close(fd);
    }
}

bool bench_peers(const struct bench_options *o)
{
    bool good = true;
    if (!wanted(o, "etcd") && !wanted(o, "dtm"))
        bench_die("the peers are etcd and dtm, not '%s'", o->op);
    expect_peers(o);
    struct bench_cluster *c = bench_cluster_start(o);
    if (wanted(o, "etcd") && !etcd_installed()) {
        fprintf(stderr, "no etcd here to compare with (Debian: etcd-server)\n");
    } else if (wanted(o, "etcd")) {
        good &= etcd_rows(o, c, 1);
        good &= !bench_stopped() && etcd_rows(o, c, 64);
    }
    if (wanted(o, "dtm") && o->dtms == 0)
        fprintf(stderr, "no server of DTM to compare with: start one, and name it with --dtm host:port\n");
    else if (wanted(o, "dtm"))
        good &= !bench_stopped() && dtm_rows(o, c);
    bench_cluster_stop(c);
    return good;
}
