/* Messages with ordering keys: to Kafka, fenced or not, beside HTTP; and a backlog that drains.
 *
 * Clients submit without waiting for delivery.  A rate counts the time from the first request until the last
 * message is COMMITTED, so deliveries that fall behind lower it. */
#include "assent_bench.h"

#include <stdio.h>
#include <string.h>

#define KEYS        1000
#define TARGET      "kafka://events/bench"
#define UNFENCED    "kafka://unfenced/bench"
#define SAMPLE_MS   20
#define PATIENCE_NS (120 * 1000000000ull) /* without any delivery */
#define MESSAGES    "assent_transactions{mode=\"MESSAGE\","
#define COMMITTING  MESSAGES "status=\"COMMITTING\"}"

static void register_kafka(struct bench_cluster *c, const char *name, const char *address,
                           const char *fencing)
{
    char path[64], body[192];
    snprintf(path, sizeof path, "/api/v1/resource/%s", name);
    snprintf(body, sizeof body,
             "{\"kind\":\"kafka\",\"address\":\"%s\",\"tls\":\"disable\",\"fencing\":\"%s\"}", address,
             fencing);
    cluster_request(c, "POST", path, body);
}

/* The leader's resident memory that is not mapped from files. */
static double measure_memory_mb(struct bench_cluster *c, int leader)
{
    uint64_t anonymous;
    cluster_resident(c, leader, &anonymous);
    return (double)anonymous / 1e6;
}

/* Returns the leader's largest memory meanwhile. */
static double await_drained(struct bench_cluster *c)
{
    const int leader = bench_cluster_leader(c);
    double peak_mb = 0, before = -1;
    for (uint64_t moved = bench_now(); !bench_stopped();) {
        const char *page = bench_fetch_metrics(c->nodes[leader].http.text);
        if (strstr(page, MESSAGES) == NULL) /* a status that no message has is left out */
            bench_die("the leader's metrics count no messages");
        const double left = bench_find_metric(page, COMMITTING);
        const double mb = measure_memory_mb(c, leader);
        peak_mb = mb > peak_mb ? mb : peak_mb;
        if (left == 0)
            break;
        if (left != before)
            moved = bench_now();
        else if (bench_now() - moved > PATIENCE_NS)
            bench_die("%.0f messages are not delivered", left);
        before = left;
        bench_sleep_ms(left > 20000 ? 10 * SAMPLE_MS : SAMPLE_MS);
    }
    return peak_mb;
}

/* For `o->seconds`, or until `count` are accepted.  `target` NULL: to the participant. */
static void submit_messages(const struct bench_options *o, struct bench_cluster *c, struct participant *p,
                            const char *target, uint32_t count, struct txn_result *out)
{
    struct bench_options load = *o;
    load.op = "message-keyed";
    load.target = target;
    load.types = KEYS;
    load.transactions = count;
    load.warmup_seconds = 0;
    load.seconds = count > 0 ? BENCH_SECONDS_MAX : o->seconds;
    bench_txn(&load, c, p, out);
}

static double measure_rate(const struct bench_options *o, struct bench_cluster *c, struct participant *p,
                           const char *target, uint64_t *errors)
{
    static struct txn_result sent;
    const uint64_t start = bench_now();
    submit_messages(o, c, p, target, 0, &sent);
    await_drained(c);
    *errors += sent.r.errors;
    const double rate = (double)sent.finished * 1e9 / (double)(bench_now() - start);
    if (o->verbose)
        fprintf(stderr, "%s: %.0f/s; the leader used %.0f us each\n", target != NULL ? target : "HTTP", rate,
                sent.leader_us);
    return rate;
}

static bool compare_rates(const struct bench_options *o, struct bench_cluster *c, struct participant *p)
{
    double http[BENCH_RUNS_MAX], kafka[BENCH_RUNS_MAX], unfenced[BENCH_RUNS_MAX], share[BENCH_RUNS_MAX];
    uint64_t errors = 0;
    struct bench_options warmup = *o;
    warmup.seconds = o->warmup_seconds;
    register_kafka(c, "events", o->kafka, "require");
    register_kafka(c, "unfenced", o->kafka, "disable");
    measure_rate(&warmup, c, p, TARGET, &errors);
    for (uint32_t i = 0; i < o->runs; i++) {
        http[i] = measure_rate(o, c, p, NULL, &errors);
        kafka[i] = measure_rate(o, c, p, TARGET, &errors);
        unfenced[i] = measure_rate(o, c, p, UNFENCED, &errors);
        share[i] = http[i] > 0 ? 100 * kafka[i] / http[i] : 0;
    }
    bench_plain_row(o, "messages over HTTP", bench_median(http, o->runs), "/s", errors, "");
    bench_plain_row(o, "messages to Kafka, unfenced", bench_median(unfenced, o->runs), "/s", errors, "");
    bench_plain_row(o, "messages to Kafka", bench_median(kafka, o->runs), "/s", errors, "");
    return bench_plain_row(o, "  of the rate of HTTP", bench_median(share, o->runs), "%", errors, "");
}

/* The backlog grows while the resource names a port where nothing listens. */
static bool drain_backlog(const struct bench_options *o, struct bench_cluster *c, struct participant *p)
{
    static struct txn_result first, rest;
    struct bench_address closed;
    bench_free_addresses(&closed, 1);
    register_kafka(c, "events", closed.text, "require");
    submit_messages(o, c, p, TARGET, o->transactions / 4 + 1, &first);
    bench_plain_row(o, "leader, a quarter of the backlog", measure_memory_mb(c, bench_cluster_leader(c)),
                    "MB", 0, "");
    submit_messages(o, c, p, TARGET, o->transactions - o->transactions / 4, &rest);
    const uint64_t errors = first.r.errors + rest.r.errors, start = bench_now();
    const double count = (double)(first.finished + rest.finished);
    bench_plain_row(o, "backlog", count, "", errors, "");
    bench_plain_row(o, "leader, the whole backlog", measure_memory_mb(c, bench_cluster_leader(c)), "MB", 0,
                    "");
    register_kafka(c, "events", o->kafka, "require");
    bench_plain_row(o, "leader, at most while it drains", await_drained(c), "MB", 0, "");
    bench_plain_row(o, "it drains at", count * 1e9 / (double)(bench_now() - start), "/s", 0, "");
    return errors == 0;
}

bool bench_brokers(const struct bench_options *o)
{
    struct bench_address addresses[BENCH_ENDPOINTS_MAX];
    if (o->kafka == NULL || bench_addresses(o->kafka, addresses) != 1)
        bench_die("name one Kafka broker with --kafka; tests/bench/kafka.py starts one");
    bench_head(o, "messages with 1,000 ordering keys, by turns");
    struct bench_cluster *c = bench_cluster_start(o);
    struct participant *p = participant_start();
    const bool met = o->transactions > 0 ? drain_backlog(o, c, p) : compare_rates(o, c, p);
    participant_stop(p);
    bench_cluster_stop(c);
    return met;
}
