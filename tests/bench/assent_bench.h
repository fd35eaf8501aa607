/* What the parts of assent-bench share: options, histogram, results, a local cluster.  Nothing
 * here is shipped. */
#ifndef TESTS_ASSENT_BENCH_H
#define TESTS_ASSENT_BENCH_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "cluster.h"

#define BENCH_ENDPOINTS_MAX   16
#define BENCH_CONNECTIONS_MAX 4096
#define BENCH_PIPELINE_MAX    65536
#define BENCH_SECONDS_MAX     86400
#define BENCH_PAYLOAD_MAX     8192
#define BENCH_RUNS_MAX        25
#define BENCH_NODES           3
#define BENCH_CLUSTERS_MAX    2
#define BENCH_PEERS_MAX       4
#define BENCH_PROCESSES_MAX   8

/* A server that the user has started, and the processes whose processor time is the price of
 * its work. */
struct bench_peer {
    char address[64]; /* host:port */
    pid_t processes[BENCH_PROCESSES_MAX];
    uint32_t n;
};

struct bench_cluster;

struct bench_options {
    const char *endpoints;        /* "127.0.0.1:8080,..."; loopback only */
    const char *op;               /* of http and native */
    const char *assentd;          /* program of local clusters */
    const char *than;             /* of compare: the other one */
    const char *ca_file;          /* that local clusters trust in calls to participants; may be NULL */
    const struct bench_peer *dtm; /* of peers: `dtms` running servers of DTM */
    uint32_t dtms;
    const char *kafka;  /* of brokers: host:port */
    const char *target; /* of the op message-keyed: the URL of its step; NULL: the participant */
    uint32_t connections, pipeline, count, runs;
    uint32_t transactions; /* of txn: end after so many, 0: by time */
    uint32_t types;        /* of txn: how many different values stand in for GID; 0: a new one each time */
    const char *parts;     /* of steady: a list with commas; NULL: all */
    uint32_t rate, payload_bytes, retention_seconds; /* of steady */
    double seconds, warmup_seconds;
    double share; /* of databases and peers: of a processor, for each server; 0: no limit */
    bool json;
    bool spread; /* use the endpoints as they are, do not look for the leader */
    bool keep;   /* keep the directory of a local cluster */
    bool verbose;
    bool single_node; /* a local cluster has one node */
};

/* Set by SIGINT and SIGTERM; every loop looks at it. */
bool bench_stopped(void);
/* Monotonic nanoseconds. */
uint64_t bench_now(void);
/* Sleep, or return early when stopped. */
void bench_sleep_ms(uint32_t ms);
/* Print to stderr and exit by the ordinary way, so that what was started is stopped. */
void bench_die(const char *format, ...) __attribute__((format(printf, 1, 2), noreturn));

/* ---- latencies ---- */

/* Log-linear buckets, 64 to a power of two, so within 1.6 % of the value. */

#define HISTOGRAM_SUB_BITS 6
struct histogram {
    uint64_t n, max;
    uint64_t buckets[(64 - HISTOGRAM_SUB_BITS + 1) << HISTOGRAM_SUB_BITS];
};
void histogram_add(struct histogram *h, uint64_t ns);
/* The value that a share `q` (0..1] of all lies at or below; 0 when empty. */
uint64_t histogram_at(const struct histogram *h, double q);

/* ---- a measurement ---- */

struct bench_result {
    uint64_t done;   /* operations answered with success while measuring */
    uint64_t units;  /* what `per_second` counts: operations, or timestamps */
    uint64_t errors; /* answers that are no success, and lost connections */
    double seconds, per_second;
    struct histogram latency;
};
void bench_print(const struct bench_options *o, const char *what, const struct bench_result *r);

void bench_http(const struct bench_options *o, struct bench_result *r);
void bench_native(const struct bench_options *o, struct bench_result *r);
void bench_tso(const struct bench_options *o, struct bench_result *r);

/* ---- addresses ---- */

struct bench_address {
    char text[64]; /* host:port */
};
/* Take a list apart; dies unless every host is 127.0.0.0/8, ::1 or localhost. */
uint32_t bench_addresses(const char *list, struct bench_address *out);
/* Choose `n` free ports on loopback. */
void bench_free_addresses(struct bench_address *out, int n);
/* Let the local cluster and all connections to it speak TLS. */
void bench_tls_begin(void);
bool bench_has_tls(void);
/* After that: let the nodes ask for a login, and all connections have one. */
void bench_login_begin(void);
/* The header that logs in, with its line's end; "": there are no logins. */
const char *bench_login_header(void);
/* The token alone; "": there is none. */
const char *bench_login_token(void);
/* Append what a node needs for both, or --insecure; how many flags. */
uint32_t bench_tls_flags(const char **flags);
/* After connect(): the handshake, if there is one. */
bool bench_tls_connect(int fd);
/* As send() and recv(). */
ssize_t bench_send(int fd, const void *bytes, size_t size);
ssize_t bench_recv(int fd, void *bytes, size_t size);
/* Connect, blocking, TCP_NODELAY; -1: refused. */
int bench_connect(const char *address);
/* One HTTP request on a connection of its own.  The status, 0: no answer within the time; the
 * body's start, terminated, goes to `body`. */
int bench_request(const char *address, const char *method, const char *path, const char *content,
                  uint32_t timeout_ms, char *body, size_t body_size);
/* The HTTP address of the leader among the endpoints, waiting up to `wait_ms`; false: there
 * is none. */
bool bench_leader(const struct bench_address *endpoints, uint32_t n, uint32_t wait_ms, uint64_t *id,
                  struct bench_address *out);

/* ---- a cluster of our own ---- */

struct bench_cluster {
    struct cluster cluster;
    struct {
        struct bench_address http, native;
    } nodes[BENCH_NODES];
    char http_list[256], native_list[256];
};
/* Start and wait until all three answer and agree on a leader; dies when they do not within
 * 30 s. */
struct bench_cluster *bench_cluster_start(const struct bench_options *o);
void bench_cluster_stop(struct bench_cluster *c);
/* Place of the leader in `nodes`; dies if there is none. */
int bench_cluster_leader(struct bench_cluster *c);
/* Send a request to the leader and repeat it while the cluster cannot serve it yet; dies unless it succeeds.
 * The response is valid until the next call. */
const char *cluster_request(struct bench_cluster *c, const char *method, const char *path,
                            const char *content);
/* The first number of that name in a JSON text; 0: there is none. */
uint64_t bench_json_number(const char *text, const char *name);
/* Wait until the node is ready (leader known, log near the leader's). */
bool cluster_wait_ready(struct bench_cluster *c, int node, uint32_t wait_ms);
/* Resident memory of a node in bytes, all and without mapped files. */
uint64_t cluster_resident(const struct bench_cluster *c, int node, uint64_t *anonymous);

/* ---- the participant ---- */

/* A process of its own that serves HTTP, HTTPS and gRPC.  The first segment of the path selects its
 * behaviour, and with any other it responds at once with an empty 200:
 *
 *   bench.Steady    responds after PARTICIPANT_STEADY_MS
 *   bench.Slow      after 2 to 5 s
 *   bench.Limited   as bench.Steady for PARTICIPANT_LIMITED_CALLS at a time; 503 to the others */

#define PARTICIPANT_STEADY_MS     200
#define PARTICIPANT_LIMITED_CALLS 20

enum participant_protocol { PARTICIPANT_HTTP, PARTICIPANT_HTTPS, PARTICIPANT_GRPC, PARTICIPANT_PROTOCOL_NR };

/* In memory that both processes share. */
struct participant {
    pid_t pid;
    char urls[PARTICIPANT_PROTOCOL_NR][80]; /* "https://127.0.0.1:port" */
    const char *address;                    /* host:port of HTTP */
    _Atomic uint64_t answered, shed, connections;
    _Atomic uint64_t pending, pending_max; /* calls that wait for their answer */
};

/* The authority of its certificate. */
const char *participant_ca_file(void);
struct participant *participant_start(void);
void participant_stop(struct participant *p);

/* ---- transactions: from the first request to the answer that says COMMITTED ---- */

#define BENCH_THREADS_MAX 128

/* CPU time by thread.  The first is the main thread, which runs the node's loop. */
struct bench_threads {
    uint32_t n;
    struct bench_thread {
        pid_t id;
        char name[16];
        double us;
    } of[BENCH_THREADS_MAX];
};
void bench_read_threads(pid_t pid, struct bench_threads *out);
/* The time of each thread for one transaction between two readings. */
void bench_divide_threads(const struct bench_threads *before, const struct bench_threads *after,
                          double transactions, struct bench_threads *out);
/* With the rate that the busiest thread allows, or the cores if they are fuller. */
void bench_print_threads(const struct bench_options *o, const struct bench_threads *threads);

struct txn_result {
    struct bench_result r;
    uint64_t finished; /* warm-up included */
    /* Per finished transaction of the whole load, warm-up included: growth of the log's index,
     * commands applied, questions for the status, and processor time of the leader, the two
     * followers, the participant and the load itself. */
    double entries, commands, questions;
    double leader_us, followers_us, participant_us, load_us;
    struct bench_threads leader_threads;
    double others; /* share of the machine that was busy with something else: 0.1 spoils a figure */
};

/* Readings of the counters behind these costs. */
struct bench_cost {
    double index, commands, committed; /* of the leader; `committed`: transactions of one mode */
    double leader_us, followers_us, participant_us, load_us;
    struct bench_threads leader_threads;
    double busy_us, all_us; /* of the machine: processors at work, processors there are */
};
/* `participant`: a process that belongs to the load; 0: none. */
void bench_cost_now(struct bench_cluster *c, int leader, const char *mode, pid_t participant,
                    struct bench_cost *out);
/* The value of a line of a node's metrics; 0: there is none. */
double bench_read_metric(const char *address, const char *name);
/* The same in two steps, for several values of one moment.  The page is valid until the next call. */
const char *bench_fetch_metrics(const char *address);
double bench_find_metric(const char *page, const char *name);
/* Processor time of a process and its children. */
double bench_used_us(pid_t pid);
/* Fill the costs of each of `transactions` between two readings, but for `questions`. */
void bench_cost_share(const struct bench_cost *before, const struct bench_cost *after, uint64_t transactions,
                      struct txn_result *out);

/* `o->op` of `o->connections` clients, each one transaction at a time.  A transaction that is
 * counted in `r` was seen COMMITTED; the coordinator's own counts are compared with
 * that afterwards. */
void bench_txn(const struct bench_options *o, struct bench_cluster *c, struct participant *p,
               struct txn_result *out); /* `c` NULL: a peer at o->endpoints, whose costs are not known */
void bench_txn_print(const struct bench_options *o, const struct txn_result *t);
/* Entries and commands that a transaction of this kind may cost at most when 64 clients
 * share them. */
void bench_txn_limits(const char *op, double *entries, double *commands);

/* ---- the peer ---- */

/* Three etcd members on free loopback ports, when the program is installed. */

bool etcd_installed(void);
/* Start them and wait for a leader; false: there was none in time. */
bool etcd_start(struct bench_address *leader);
void etcd_stop(void);

/* ---- the table of figures ---- */

void bench_print_machine(void);
/* What is measured, how often, and the names of the columns.  `how`: of the load. */
void bench_head(const struct bench_options *o, const char *how);
/* One figure.  False: there were errors. */
bool bench_plain_row(const struct bench_options *o, const char *what, double measured, const char *unit,
                     uint64_t errors, const char *note);
/* Sorts the values. */
double bench_median(double *values, uint32_t n);

/* What a saga with two calls costs this build and o->than; false: there were errors. */
bool bench_compare(const struct bench_options *o);
/* Take "host:port,pid,pid..." apart; dies unless it is on loopback and the processes exist. */
void bench_peer_take(const char *text, struct bench_peer *out);
/* The same writes and sagas here, on etcd and on servers of DTM; false: there were errors. */
bool bench_peers(const struct bench_options *o);
/* Participants that take time, use TLS or gRPC, or are overloaded; false: likewise. */
bool bench_participants(const struct bench_options *o);
/* Messages to Kafka beside HTTP; with `o->transactions`, a backlog of so many.  False: likewise. */
bool bench_brokers(const struct bench_options *o);
/* Transfers between databases, which it starts itself.  True also if they are not installed; a sentence
 * says so. */
bool bench_databases(const struct bench_options *o);
/* A constant load with an archive in PostgreSQL, and what grows with history; false: there were errors. */
bool bench_steady(const struct bench_options *o);
/* The leader's figure of used capacity at several shares of the saturated rate; false: likewise. */
bool bench_capacity(const struct bench_options *o);
/* Two clusters beside one, each with the same share of a CPU; false: likewise. */
bool bench_scale_out(const struct bench_options *o);

#endif /* TESTS_ASSENT_BENCH_H */
