/* `assent-bench capacity` calibrates the leader's figure of used capacity against the saturated rate, and
 * `assent-bench scale-out` compares two clusters with one. */
#include "assent_bench_share.h"
#include "assent_bench_steady.h"

#include <math.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define ALERT_RATIO        0.8
#define SATURATING_CLIENTS 512
#define QUOTA_PERIOD_US    100000 /* as in Kubernetes and systemd */

static const char *const resources[] = {"loop", "cpu", "calls", "log", "store", "http"};
#define RESOURCES (sizeof resources / sizeof resources[0])

static struct bench_share shares[BENCH_NODES];

static void remove_shares(void)
{
    for (int i = 0; i < BENCH_NODES; i++)
        bench_share_end(&shares[i]);
}

/* ---- one load ---- */

struct reading {
    double at_s, done, busy_s[RESOURCES], used_s[RESOURCES];
};

struct step {
    double rate, busy, used; /* the last two of the fullest resource */
    const char *bottleneck;
};

static struct reading read_leader(const char *address, const struct steady_load *load)
{
    const char *page = bench_fetch_metrics(address);
    struct reading r = {.at_s = (double)bench_now() / 1e9, .done = (double)load->acknowledged};
    for (size_t i = 0; i < RESOURCES; i++) {
        char name[80];
        snprintf(name, sizeof name, "assent_busy_seconds_total{resource=\"%s\"}", resources[i]);
        r.busy_s[i] = bench_find_metric(page, name);
        snprintf(name, sizeof name, "assent_utilization_seconds_total{resource=\"%s\"}", resources[i]);
        r.used_s[i] = bench_find_metric(page, name);
    }
    return r;
}

static struct step compare_readings(const struct reading *before, const struct reading *after)
{
    const double passed_s = after->at_s - before->at_s;
    struct step step = {.rate = (after->done - before->done) / passed_s, .used = -1};
    for (size_t i = 0; i < RESOURCES; i++) {
        const double used = (after->used_s[i] - before->used_s[i]) / passed_s;
        if (used > step.used)
            step = (struct step){step.rate, (after->busy_s[i] - before->busy_s[i]) / passed_s, used,
                                 resources[i]};
    }
    return step;
}

/* Offer each of `n` clusters its load at the same time, and return the sum of their rates and the figure of
 * the last one.  `rate` 0: saturate them. */
static struct step run_step(const struct bench_options *o, struct steady_load_options *options, int n,
                            double rate)
{
    struct steady_load *loads[BENCH_CLUSTERS_MAX];
    struct reading before[BENCH_CLUSTERS_MAX];
    struct step step = {0};
    for (int i = 0; i < n; i++) {
        options[i].rate = (uint32_t)rate;
        options[i].clients = rate > 0 ? 0 : SATURATING_CLIENTS;
        loads[i] = steady_load_start(&options[i]);
    }
    bench_sleep_ms((uint32_t)(1000 * o->warmup_seconds));
    for (int i = 0; i < n; i++)
        before[i] = read_leader(options[i].address, loads[i]);
    bench_sleep_ms((uint32_t)(1000 * o->seconds));
    for (int i = 0; i < n; i++) {
        const struct reading after = read_leader(options[i].address, loads[i]);
        const double others = step.rate;
        step = compare_readings(&before[i], &after);
        step.rate += others;
    }
    for (int i = 0; i < n; i++)
        loads[i]->stop = true;
    for (int i = 0; i < n; i++) {
        while (steady_load_is_running(loads[i]))
            bench_sleep_ms(10);
        options[i].first += loads[i]->acknowledged;
        steady_load_free(loads[i]);
    }
    return step;
}

static struct steady_load_options describe_load(const struct bench_options *o, struct bench_cluster *c,
                                                const struct participant *p, bool ticks)
{
    return (struct steady_load_options){.address = c->nodes[bench_cluster_leader(c)].http.text,
                                        .participant = p->address,
                                        .count = UINT32_MAX,
                                        .payload_bytes = o->payload_bytes,
                                        .keys = !ticks,
                                        .ticks = ticks};
}

/* ---- the calibration ---- */

/* The saturated rate is measured before and after each step, because it drifts with the machine's speed and
 * the size of the state. */
static bool sweep_rates(const struct bench_options *o, struct steady_load_options *load)
{
    static const double offered[] = {0.6, 0.75, 0.9};
    enum { STEPS = sizeof offered / sizeof offered[0] };
    double firing = NAN, last_share = 0, last_used = 0;
    (void)run_step(o, load, 1, 0); /* an empty state is faster than any other */
    struct step full = run_step(o, load, 1, 0);
    for (int i = 0; i <= STEPS; i++) {
        const double before = full.rate;
        const struct step s = i < STEPS ? run_step(o, load, 1, fmax(1, offered[i] * before)) : full;
        if (i < STEPS)
            full = run_step(o, load, 1, 0);
        const double saturated = (before + full.rate) / 2, share = s.rate / saturated;
        printf("  %6.0f/s, %3.0f %% of %6.0f/s: capacity used %3.0f %% (%s, busy %.0f %%)\n", s.rate,
               100 * share, saturated, 100 * s.used, s.bottleneck, 100 * s.busy);
        if (isnan(firing) && s.used >= ALERT_RATIO)
            firing = last_share + (share - last_share) * (ALERT_RATIO - last_used) / (s.used - last_used);
        last_share = share;
        last_used = s.used;
    }
    const bool met = firing >= 0.65 && firing <= 0.9;
    printf("  the alert fires at %.0f %% of the saturated rate; within 65 to 90 %%: %s\n", 100 * firing,
           met ? "yes" : "NO");
    return met;
}

/* Threads and processes that start later inherit the set. */
static void set_cpus(pid_t thread, const cpu_set_t *cpus)
{
    if (sched_setaffinity(thread, sizeof *cpus, cpus) != 0)
        bench_die("the part `core` needs two CPUs");
}

static bool calibrate(const struct bench_options *o, const char *part, bool ticks)
{
    const bool own_core = strcmp(part, "core") == 0;
    struct bench_options options = *o;
    cpu_set_t all, first, rest;
    (void)sched_getaffinity(0, sizeof all, &all);
    CPU_ZERO(&first);
    for (size_t i = 0; CPU_COUNT(&first) == 0; i++)
        if (CPU_ISSET(i, &all))
            CPU_SET(i, &first);
    CPU_XOR(&rest, &all, &first);
    if (own_core)
        set_cpus(0, &rest);
    /* Two followers and the load would fill one other CPU before the leader's loop fills its own. */
    options.single_node = own_core && !ticks && CPU_COUNT(&rest) < 3;
    struct bench_cluster *c = bench_cluster_start(&options);
    struct participant *p = participant_start();
    if (own_core)
        set_cpus(c->cluster.nodes[bench_cluster_leader(c)].pid, &first);
    for (uint32_t i = 0; i < c->cluster.n && strcmp(part, "quota") == 0; i++) {
        shares[i].period_us = QUOTA_PERIOD_US;
        bench_share_begin(&shares[i], (char[]){(char)('1' + i), 0}, o->share > 0 ? o->share : 0.3);
        bench_share_take(&shares[i], c->cluster.nodes[i].pid);
    }
    printf("%s, %s, %s\n", part, ticks ? "ticks" : "sagas", options.single_node ? "one node" : "three nodes");
    struct steady_load_options load = describe_load(o, c, p, ticks);
    const bool met = sweep_rates(o, &load);
    participant_stop(p);
    bench_cluster_stop(c);
    remove_shares();
    set_cpus(0, &all);
    return met;
}

bool bench_capacity(const struct bench_options *o)
{
    char parts[64], *rest = parts;
    bool met = true;
    if (o->op != NULL && strcmp(o->op, "saga") != 0 && strcmp(o->op, "tick") != 0)
        bench_die("--op takes saga or tick, not '%s'", o->op);
    snprintf(parts, sizeof parts, "%s", o->parts != NULL ? o->parts : "shared,quota,core");
    atexit(remove_shares);
    bench_print_machine();
    for (const char *part; (part = strsep(&rest, ",")) != NULL;) {
        if (strcmp(part, "shared") != 0 && strcmp(part, "quota") != 0 && strcmp(part, "core") != 0)
            bench_die("--part takes shared, quota and core, not '%s'", part);
        for (int ticks = 0; ticks < 2; ticks++)
            if (o->op == NULL || strcmp(o->op, ticks ? "tick" : "saga") == 0)
                met = calibrate(o, part, ticks) && met;
    }
    return met;
}

/* ---- two clusters ---- */

bool bench_scale_out(const struct bench_options *o)
{
    struct bench_cluster *clusters[2];
    struct steady_load_options loads[2];
    double one[BENCH_RUNS_MAX], two[BENCH_RUNS_MAX], ratios[BENCH_RUNS_MAX];
    struct participant *p = participant_start();
    atexit(remove_shares);
    for (int i = 0; i < 2; i++) {
        clusters[i] = bench_cluster_start(o);
        shares[i].period_us = QUOTA_PERIOD_US;
        bench_share_begin(&shares[i], i == 0 ? "a" : "b", o->share > 0 ? o->share : 0.5);
        for (int k = 0; k < BENCH_NODES; k++)
            bench_share_take(&shares[i], clusters[i]->cluster.nodes[k].pid);
        loads[i] = describe_load(o, clusters[i], p, false);
    }
    bench_head(o, "sagas on the first cluster, on both, and on the second");
    for (uint32_t run = 0; run < o->runs; run++) {
        const double first = run_step(o, &loads[0], 1, 0).rate;
        two[run] = run_step(o, loads, 2, 0).rate;
        one[run] = (first + run_step(o, &loads[1], 1, 0).rate) / 2;
        ratios[run] = two[run] / one[run];
    }
    participant_stop(p);
    for (int i = 0; i < 2; i++)
        bench_cluster_stop(clusters[i]);
    bench_plain_row(o, "one cluster", bench_median(one, o->runs), "/s", 0, "");
    bench_plain_row(o, "two clusters", bench_median(two, o->runs), "/s", 0, "");
    return bench_plain_row(o, "two clusters against one", bench_median(ratios, o->runs), "times", 0, "");
}
