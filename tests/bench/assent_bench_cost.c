/* What a load cost the cluster: readings before and after it, divided by its transactions. */
#include "assent_bench.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static void take_machine(struct bench_cost *c)
{
    unsigned long long t[8] = {0}; /* user nice system idle iowait irq softirq steal */
    double tick_us = 1e6 / (double)sysconf(_SC_CLK_TCK);
    FILE *f = fopen("/proc/stat", "r");
    if (f != NULL) {
        if (fscanf(f, "cpu %llu %llu %llu %llu %llu %llu %llu %llu", &t[0], &t[1], &t[2], &t[3], &t[4], &t[5],
                   &t[6], &t[7]) != 8)
            memset(t, 0, sizeof t);
        fclose(f);
    }
    c->busy_us = (double)(t[0] + t[1] + t[2] + t[5] + t[6] + t[7]) * tick_us;
    c->all_us = c->busy_us + (double)(t[3] + t[4]) * tick_us;
}

/* Processor time of a process, user and system; 0: there is none.  `family`: and that of its ended
 * children. */
static double time_us(pid_t pid, bool family)
{
    char path[64], text[1024] = "";
    unsigned long long own[2] = {0}, ended[2] = {0}; /* user, system */
    snprintf(path, sizeof path, "/proc/%d/stat", (int)pid);
    FILE *f = pid > 0 ? fopen(path, "r") : NULL;
    if (f != NULL) {
        if (fgets(text, sizeof text, f) != NULL) {
            const char *after = strrchr(text, ')');
            (void)(after != NULL &&
                   sscanf(after, ") %*c %*d %*d %*d %*d %*d %*u %*u %*u %*u %*u %llu %llu %llu %llu", &own[0],
                          &own[1], &ended[0], &ended[1]) == 4);
        }
        fclose(f);
    }
    return (double)(own[0] + own[1] + (family ? ended[0] + ended[1] : 0)) * 1e6 /
           (double)sysconf(_SC_CLK_TCK);
}

static double used_us(pid_t pid)
{
    return time_us(pid, false);
}

/* The same of a server's child, which has one thread.  There may be many, and used_us() rounds each to a
 * hundredth of a second. */
static double used_by_child_us(pid_t pid)
{
    char path[64];
    unsigned long long ns = 0;
    snprintf(path, sizeof path, "/proc/%d/schedstat", (int)pid);
    FILE *f = fopen(path, "r");
    bool known = f != NULL && fscanf(f, "%llu", &ns) == 1;
    if (f != NULL)
        fclose(f);
    return known ? (double)ns / 1e3 : used_us(pid);
}

double bench_used_us(pid_t pid)
{
    char path[64];
    int child;
    double us = time_us(pid, true);
    snprintf(path, sizeof path, "/proc/%d/task/%d/children", (int)pid, (int)pid);
    FILE *f = fopen(path, "r");
    while (f != NULL && fscanf(f, "%d", &child) == 1)
        us += used_by_child_us(child);
    if (f != NULL)
        fclose(f);
    return us;
}

double bench_find_metric(const char *page, const char *name)
{
    char line[128];
    snprintf(line, sizeof line, "\n%s ", name);
    const char *at = strstr(page, line);
    return at != NULL ? strtod(at + strlen(line), NULL) : 0;
}

const char *bench_fetch_metrics(const char *address)
{
    static char page[256 * 1024];
    if (bench_request(address, "GET", "/metrics", "", 10000, page, sizeof page) != 200)
        bench_die("the leader gives no metrics");
    return page;
}

double bench_read_metric(const char *address, const char *name)
{
    return bench_find_metric(bench_fetch_metrics(address), name);
}

void bench_cost_now(struct bench_cluster *c, int leader, const char *mode, pid_t participant,
                    struct bench_cost *out)
{
    char committed[128];
    *out = (struct bench_cost){.load_us = used_us(getpid()), .participant_us = used_us(participant)};
    for (int i = 0; i < BENCH_NODES; i++)
        *(i == leader ? &out->leader_us : &out->followers_us) += used_us(c->cluster.nodes[i].pid);
    bench_read_threads(c->cluster.nodes[leader].pid, &out->leader_threads);
    const char *page = bench_fetch_metrics(c->nodes[leader].http.text);
    snprintf(committed, sizeof committed, "assent_transactions{mode=\"%s\",status=\"COMMITTED\"}", mode);
    take_machine(out);
    out->index = bench_find_metric(page, "assent_raft_last_index");
    out->commands = bench_find_metric(page, "assent_apply_commands_total");
    out->committed = bench_find_metric(page, committed);
}

void bench_cost_share(const struct bench_cost *a, const struct bench_cost *b, uint64_t transactions,
                      struct txn_result *out)
{
    double n = transactions > 0 ? (double)transactions : 1;
    out->entries = (b->index - a->index) / n;
    out->commands = (b->commands - a->commands) / n;
    out->leader_us = (b->leader_us - a->leader_us) / n;
    bench_divide_threads(&a->leader_threads, &b->leader_threads, n, &out->leader_threads);
    out->followers_us = (b->followers_us - a->followers_us) / n;
    out->participant_us = (b->participant_us - a->participant_us) / n;
    out->load_us = (b->load_us - a->load_us) / n;
    double ours_us = (out->leader_us + out->followers_us + out->participant_us + out->load_us) * n;
    double others_us = b->busy_us - a->busy_us - ours_us;
    out->others = b->all_us > a->all_us && others_us > 0 ? others_us / (b->all_us - a->all_us) : 0;
}
