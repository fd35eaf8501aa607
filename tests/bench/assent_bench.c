/* assent-bench: figures of a running cluster, or of one it starts itself.
 *
 * It works on loopback only, because elsewhere a load generator is a weapon. */
#include "assent_bench.h"

#include <errno.h>
#include <getopt.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

static volatile sig_atomic_t stopped;
static pid_t self; /* of the bench, not of what it forks */

static void on_signal(int signal)
{
    stopped = signal;
}

bool bench_stopped(void)
{
    return stopped != 0;
}

uint64_t bench_now(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * 1000000000u + (uint64_t)t.tv_nsec;
}

void bench_sleep_ms(uint32_t ms)
{
    for (uint32_t left = ms; left > 0 && !bench_stopped();) {
        uint32_t step = left < 50 ? left : 50;
        nanosleep(&(struct timespec){.tv_nsec = (long)step * 1000000}, NULL);
        left -= step;
    }
}

void bench_die(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    fputs("assent-bench: ", stderr);
    vfprintf(stderr, format, args);
    fputs("\n", stderr);
    va_end(args);
    if (getpid() != self)
        _exit(1);
    exit(1); /* atexit() stops clusters */
}

/* ---- histogram ---- */

void histogram_add(struct histogram *h, uint64_t ns)
{
    uint32_t exponent =
        ns < (1u << HISTOGRAM_SUB_BITS) ? 0 : 63 - (uint32_t)__builtin_clzll(ns) - HISTOGRAM_SUB_BITS + 1;
    uint64_t sub = exponent == 0 ? ns : (ns >> (exponent - 1)) & ((1u << HISTOGRAM_SUB_BITS) - 1);
    h->buckets[((uint64_t)exponent << HISTOGRAM_SUB_BITS) | sub]++;
    h->n++;
    h->max = ns > h->max ? ns : h->max;
}

/* Largest value that falls into a bucket. */
static uint64_t bucket_top(uint64_t i)
{
    uint64_t exponent = i >> HISTOGRAM_SUB_BITS, sub = i & ((1u << HISTOGRAM_SUB_BITS) - 1);
    if (exponent == 0)
        return sub;
    return (((1ull << HISTOGRAM_SUB_BITS) | sub) << (exponent - 1)) + (1ull << (exponent - 1)) - 1;
}

uint64_t histogram_at(const struct histogram *h, double q)
{
    uint64_t want = (uint64_t)(q * (double)h->n + 0.999999), seen = 0;
    for (uint64_t i = 0; i < sizeof h->buckets / sizeof h->buckets[0]; i++) {
        seen += h->buckets[i];
        if (seen >= want && seen > 0)
            return bucket_top(i) < h->max ? bucket_top(i) : h->max;
    }
    return h->max;
}

void bench_print(const struct bench_options *o, const char *what, const struct bench_result *r)
{
    const struct histogram *h = &r->latency;
    double us[] = {(double)histogram_at(h, 0.5) / 1e3, (double)histogram_at(h, 0.99) / 1e3,
                   (double)histogram_at(h, 0.999) / 1e3, (double)h->max / 1e3};
    if (o->json) {
        printf("{\"bench\":\"%s\",\"perSecond\":%.0f,\"done\":%llu,\"units\":%llu,\"errors\":%llu,"
               "\"seconds\":%.3f,"
               "\"p50Us\":%.1f,\"p99Us\":%.1f,\"p999Us\":%.1f,\"maxUs\":%.1f}\n",
               what, r->per_second, (unsigned long long)r->done, (unsigned long long)r->units,
               (unsigned long long)r->errors, r->seconds, us[0], us[1], us[2], us[3]);
        return;
    }
    printf("%-28s %11.0f/s  p50 %8.3f ms  p99 %8.3f ms  p99.9 %8.3f ms  max %8.3f ms  errors %llu\n", what,
           r->per_second, us[0] / 1e3, us[1] / 1e3, us[2] / 1e3, us[3] / 1e3, (unsigned long long)r->errors);
}

/* ---- command line ---- */

static const char usage[] =
    "usage: assent-bench http|native|tso|txn|idle|databases|participants|brokers|compare|peers|steady|"
    "capacity|scale-out [options]\n"
    "  http      HTTP/1.1 keep-alive load on --endpoints (HTTP addresses)\n"
    "  native    pipelined commands on --endpoints (native addresses)\n"
    "  tso       strict timestamps through libassent on --endpoints (native addresses)\n"
    "  txn       whole transactions of --op against a participant\n"
    "  idle      start a cluster, resident memory of its nodes after --duration of silence\n"
    "  databases     transfers between a private PostgreSQL and MariaDB, beside their own two-phase "
    "commits;\n"
    "                what a dead application leaves; AT mode.  32 connections\n"
    "  participants  sagas against slow, HTTPS, gRPC and overloaded participants; --than adds a baseline\n"
    "  brokers   messages to the Kafka at --kafka, topic bench, beside HTTP; or a backlog of --transactions\n"
    "  compare   CPU time of a saga beside that of another build, --than; 32 connections\n"
    "  peers     writes beside etcd's, and sagas beside those of DTM servers that run at --dtm\n"
    "  steady    a constant rate of sagas with an archive in a private PostgreSQL\n"
    "  capacity  the leader's figure of used capacity at several shares of the saturated rate\n"
    "  scale-out sagas on two clusters beside one, each cluster limited to --share (0.5) of a CPU\n"
    "http, native, tso and txn start a cluster of their own when --endpoints is not given; for txn this is\n"
    "the leader alone.\n"
    "  --endpoints LIST   host:port,host:port (loopback only); the leader is found among them\n"
    "  --spread           use all endpoints, not the leader's alone (http)\n"
    "  --connections N    default 64 (native: 1)\n"
    "  --pipeline N       unanswered commands in all (native), waiting callers (tso); default 1024\n"
    "  --op NAME          http: tick current sync sequence vector tso begin livez; native: tick current;\n"
    "                     txn: saga saga-concurrent saga-empty message message-prepared tcc xa dtm-saga\n"
    "                     databases: only pq my both bare type type-at library orphans at; default all\n"
    "                     participants: only http https grpc backlog connections shedding instant\n"
    "                     compare: only saga or dtm-saga; peers: only etcd or dtm; default both\n"
    "                     capacity: only saga or tick; default both\n"
    "  --count N          timestamps per call (tso); default 1\n"
    "  --duration S       seconds measured, default 5; steady: 1800\n"
    "  --warmup S         seconds before that, default 1\n"
    "  --transactions N   txn: end after so many\n"
    "                     steady: stored for history, archived for lookups; 3000000\n"
    "  --part LIST        steady: some of load,cpu,lookups (the default), and state,history,events\n"
    "                     capacity: some of shared (no limits), quota (--share, 0.3, for each node) and\n"
    "                     core (the leader's loop has a CPU of its own); default all\n"
    "  --rate N           steady: sagas per second; default 1200\n"
    "  --payload BYTES    steady: of each of the two steps; default 1024\n"
    "  --retention S      steady: of finished transactions; default 60\n"
    "  --share S          databases: each of both servers gets so much of one CPU, as if it had a\n"
    "                     machine of its own; peers: so do our nodes together, and each server of DTM with\n"
    "                     its store (0.05 to 1; needs control groups); default: no limit\n"
    "  --runs N           default 3\n"
    "  --assentd PATH     program of local clusters; default: that of this build\n"
    "  --tls              a local cluster with TLS on all links (http, native, txn)\n"
    "  --login            behind --tls: the nodes ask for a login, and each request has one\n"
    "  --than PATH        the assentd to compare with (compare, participants, steady's history)\n"
    "  --dtm ADDRESS,PID,...  host:port of its HTTP interface, on loopback, and the processes whose\n"
    "                     CPU time counts: the server's, its store's; up to 4 times\n"
    "  --kafka ADDRESS    brokers: host:port, on loopback; tests/bench/kafka.py starts one\n"
    "  --keep             keep the directory of a local cluster\n"
    "  --json             one JSON object per line\n";

enum {
    OPT_ENDPOINTS = 256,
    OPT_SPREAD,
    OPT_CONNECTIONS,
    OPT_PIPELINE,
    OPT_OP,
    OPT_COUNT,
    OPT_DURATION,
    OPT_WARMUP,
    OPT_TRANSACTIONS,
    OPT_PART,
    OPT_RATE,
    OPT_PAYLOAD,
    OPT_RETENTION,
    OPT_SHARE,
    OPT_RUNS,
    OPT_ASSENTD,
    OPT_TLS,
    OPT_LOGIN,
    OPT_THAN,
    OPT_DTM,
    OPT_KAFKA,
    OPT_KEEP,
    OPT_JSON,
    OPT_VERBOSE,
    OPT_HELP
};

static const struct option options[] = {
    {"endpoints", required_argument, NULL, OPT_ENDPOINTS},
    {"spread", no_argument, NULL, OPT_SPREAD},
    {"connections", required_argument, NULL, OPT_CONNECTIONS},
    {"pipeline", required_argument, NULL, OPT_PIPELINE},
    {"op", required_argument, NULL, OPT_OP},
    {"count", required_argument, NULL, OPT_COUNT},
    {"duration", required_argument, NULL, OPT_DURATION},
    {"warmup", required_argument, NULL, OPT_WARMUP},
    {"transactions", required_argument, NULL, OPT_TRANSACTIONS},
    {"part", required_argument, NULL, OPT_PART},
    {"rate", required_argument, NULL, OPT_RATE},
    {"payload", required_argument, NULL, OPT_PAYLOAD},
    {"retention", required_argument, NULL, OPT_RETENTION},
    {"share", required_argument, NULL, OPT_SHARE},
    {"runs", required_argument, NULL, OPT_RUNS},
    {"assentd", required_argument, NULL, OPT_ASSENTD},
    {"tls", no_argument, NULL, OPT_TLS},
    {"login", no_argument, NULL, OPT_LOGIN},
    {"than", required_argument, NULL, OPT_THAN},
    {"dtm", required_argument, NULL, OPT_DTM},
    {"kafka", required_argument, NULL, OPT_KAFKA},
    {"keep", no_argument, NULL, OPT_KEEP},
    {"json", no_argument, NULL, OPT_JSON},
    {"verbose", no_argument, NULL, OPT_VERBOSE},
    {"help", no_argument, NULL, OPT_HELP},
    {NULL, 0, NULL, 0},
};

static double number(const char *name, const char *text, double min, double max)
{
    char *end;
    errno = 0;
    double v = strtod(text, &end);
    if (errno != 0 || end == text || *end != '\0' || !(v >= min && v <= max))
        bench_die("--%s takes a number from %g to %g", name, min, max);
    return v;
}

static void parse(struct bench_options *o, int argc, char **argv)
{
    static struct bench_peer dtm[BENCH_PEERS_MAX];
    int opt;
    o->dtm = dtm;
    while ((opt = getopt_long(argc, argv, "", options, NULL)) >= 0) {
        switch (opt) {
        case OPT_ENDPOINTS:
            o->endpoints = optarg;
            break;
        case OPT_SPREAD:
            o->spread = true;
            break;
        case OPT_CONNECTIONS:
            o->connections = (uint32_t)number("connections", optarg, 1, BENCH_CONNECTIONS_MAX);
            break;
        case OPT_PIPELINE:
            o->pipeline = (uint32_t)number("pipeline", optarg, 1, BENCH_PIPELINE_MAX);
            break;
        case OPT_OP:
            o->op = optarg;
            break;
        case OPT_COUNT:
            o->count = (uint32_t)number("count", optarg, 1, 1 << 18);
            break;
        case OPT_DURATION:
            o->seconds = number("duration", optarg, 0.1, BENCH_SECONDS_MAX);
            break;
        case OPT_WARMUP:
            o->warmup_seconds = number("warmup", optarg, 0, BENCH_SECONDS_MAX);
            break;
        case OPT_TRANSACTIONS:
            o->transactions = (uint32_t)number("transactions", optarg, 1, 1e8);
            break;
        case OPT_PART:
            o->parts = optarg;
            break;
        case OPT_RATE:
            o->rate = (uint32_t)number("rate", optarg, 10, 100000);
            break;
        case OPT_PAYLOAD:
            o->payload_bytes = (uint32_t)number("payload", optarg, 0, BENCH_PAYLOAD_MAX);
            break;
        case OPT_RETENTION:
            o->retention_seconds = (uint32_t)number("retention", optarg, 60, BENCH_SECONDS_MAX);
            break;
        case OPT_SHARE:
            o->share = number("share", optarg, 0.05, 1);
            break;
        case OPT_RUNS:
            o->runs = (uint32_t)number("runs", optarg, 1, BENCH_RUNS_MAX);
            break;
        case OPT_ASSENTD:
            o->assentd = optarg;
            break;
        case OPT_TLS:
            bench_tls_begin();
            break;
        case OPT_LOGIN:
            bench_login_begin();
            break;
        case OPT_THAN:
            o->than = optarg;
            break;
        case OPT_DTM:
            if (o->dtms == BENCH_PEERS_MAX)
                bench_die("--dtm can be given %d times", BENCH_PEERS_MAX);
            bench_peer_take(optarg, &dtm[o->dtms++]);
            break;
        case OPT_KAFKA:
            o->kafka = optarg;
            break;
        case OPT_KEEP:
            o->keep = true;
            break;
        case OPT_JSON:
            o->json = true;
            break;
        case OPT_VERBOSE:
            o->verbose = true;
            break;
        case OPT_HELP:
            fputs(usage, stdout);
            exit(0);
        default:
            fputs(usage, stderr);
            exit(2);
        }
    }
}

/* Run a load, on a cluster of our own when none was named. */
static void run_load(struct bench_options *o, const char *what, bool native,
                     void (*load)(const struct bench_options *, struct bench_result *))
{
    static struct bench_result r;
    struct bench_cluster *c = NULL;
    if (o->endpoints == NULL) {
        c = bench_cluster_start(o);
        o->endpoints = native ? c->native_list : c->http_list;
    }
    load(o, &r);
    char name[64];
    snprintf(name, sizeof name, "%s %s", what, o->op != NULL ? o->op : "");
    bench_print(o, name, &r);
    bench_cluster_stop(c);
}

static int run_txn(struct bench_options *o)
{
    static struct txn_result t;
    o->op = o->op != NULL ? o->op : "saga";
    struct bench_cluster *c = o->endpoints == NULL ? bench_cluster_start(o) : NULL;
    struct participant *p = participant_start();
    bench_txn(o, c, p, &t);
    bench_txn_print(o, &t);
    participant_stop(p);
    bench_cluster_stop(c);
    double entries, commands;
    bench_txn_limits(o->op, &entries, &commands);
    bool shared = o->connections < 64 || (t.entries <= entries && t.commands <= commands);
    return t.r.errors == 0 && shared ? 0 : 1;
}

/* The largest resident memory of the nodes after `o->seconds` without any request. */
static int run_idle(const struct bench_options *o)
{
    uint64_t resident = 0, anonymous = 0;
    struct bench_cluster *c = bench_cluster_start(o);
    bench_sleep_ms((uint32_t)(o->seconds * 1000));
    for (int i = 0; i < BENCH_NODES; i++) {
        uint64_t own, all = cluster_resident(c, i, &own);
        if (all > resident) {
            resident = all;
            anonymous = own;
        }
    }
    printf(o->json ? "{\"bench\":\"idle\",\"residentBytes\":%llu,\"anonymousBytes\":%llu}\n"
                   : "idle: %llu bytes resident in the largest node, %llu of them not mapped from files\n",
           (unsigned long long)resident, (unsigned long long)anonymous);
    bench_cluster_stop(c);
    return 0;
}

int main(int argc, char **argv)
{
    struct bench_options o = {.pipeline = 1024,
                              .count = 1,
                              .runs = 3,
                              .warmup_seconds = 1,
                              .rate = 1200,
                              .payload_bytes = 1024,
                              .retention_seconds = 60};
    const char *command = argc > 1 ? argv[1] : "--help";
    bool native = strcmp(command, "native") == 0, databases = strcmp(command, "databases") == 0;
    self = getpid();
    o.seconds = strcmp(command, "steady") == 0 ? 1800 : 5;
    o.connections = native ? 1 : databases || strcmp(command, "compare") == 0 ? 32 : 64;
    parse(&o, argc - (command[0] != '-'), argv + (command[0] != '-'));
    struct sigaction action = {.sa_handler = on_signal};
    sigaction(SIGINT, &action, NULL);
    sigaction(SIGTERM, &action, NULL);
    signal(SIGPIPE, SIG_IGN);
    setvbuf(stdout, NULL, _IOLBF, 0);
    int rc = 0;
    if (strcmp(command, "http") == 0 || native) {
        o.op = o.op != NULL ? o.op : "tick";
        run_load(&o, command, native, native ? bench_native : bench_http);
    } else if (strcmp(command, "tso") == 0) {
        run_load(&o, command, true, bench_tso);
    } else if (strcmp(command, "txn") == 0) {
        rc = run_txn(&o);
    } else if (strcmp(command, "idle") == 0) {
        rc = run_idle(&o);
    } else if (databases) {
        bench_head(&o, "transfers between a PostgreSQL and a MariaDB");
        rc = bench_databases(&o) ? 0 : 1;
    } else if (strcmp(command, "participants") == 0) {
        rc = bench_participants(&o) ? 0 : 1;
    } else if (strcmp(command, "brokers") == 0) {
        rc = bench_brokers(&o) ? 0 : 1;
    } else if (strcmp(command, "compare") == 0) {
        if (o.than == NULL)
            bench_die("name the other build's assentd with --than");
        bench_head(&o, "sagas with two calls, by turns");
        rc = bench_compare(&o) ? 0 : 1;
    } else if (strcmp(command, "peers") == 0) {
        bench_head(&o, "by turns; sagas by 32 clients");
        rc = bench_peers(&o) ? 0 : 1;
    } else if (strcmp(command, "steady") == 0) {
        rc = bench_steady(&o) ? 0 : 1;
    } else if (strcmp(command, "capacity") == 0) {
        rc = bench_capacity(&o) ? 0 : 1;
    } else if (strcmp(command, "scale-out") == 0) {
        rc = bench_scale_out(&o) ? 0 : 1;
    } else {
        fputs(usage, stderr);
        rc = 2;
    }
    return bench_stopped() ? 130 : rc;
}
