/* Snapshot bytes per log byte with many stored transactions. The ratio is a property of each node, so a
 * single one is measured. It is restored from the small sagas of bench_state, which is much faster than
 * submitting them, and takes a snapshot. Whole sagas then write the log until it takes the next one by
 * itself. */
#include "assent_bench_steady.h"

#include <fcntl.h>
#include <glob.h>
#include <libgen.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#define POLL_MS        100
#define POLLS_MAX      36000
#define PAYLOAD_DIGITS "128" /* so that 3 million sagas do not compress to less than 256 MiB */
#define SAGAS_MAX      1000000000

static const char *fetch_leader_metrics(struct bench_cluster *c)
{
    const int leader = bench_cluster_leader(c, 30000);
    if (leader < 0)
        bench_die(bench_stopped() ? "interrupted" : "there is no leader");
    return bench_fetch_metrics(c->nodes[leader].http.text);
}

double steady_take_snapshot(struct bench_cluster *c)
{
    char body[64];
    snprintf(body, sizeof body, "{\"atLeast\":%.0f}",
             bench_find_metric(fetch_leader_metrics(c), "assent_raft_applied_index"));
    cluster_request(c, "POST", "/api/v1/cluster/snapshot", body);
    return bench_find_metric(fetch_leader_metrics(c), "assent_raft_snapshot_bytes");
}

static void run_program(const char *const *argv)
{
    int status = 1;
    const pid_t pid = fork();
    if (pid == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        dup2(open("/dev/null", O_WRONLY), STDOUT_FILENO);
        execv(argv[0], (char *const *)argv);
        perror(argv[0]);
        _exit(127);
    }
    while (pid > 0 && waitpid(pid, &status, WNOHANG) == 0) {
        if (bench_stopped())
            kill(pid, SIGKILL);
        bench_sleep_ms(20);
    }
    if (status != 0)
        bench_die("%s has failed", argv[0]);
}

static void restore_node(const struct bench_options *o, const struct bench_cluster *c, const char *assentd)
{
    char self[PATH_MAX] = "", path[PATH_MAX + 32], sagas[16], members[80];
    glob_t snapshot;
    if (readlink("/proc/self/exe", self, sizeof self - 1) < 0)
        bench_die("/proc/self/exe cannot be read");
    snprintf(path, sizeof path, "%s/bench_state", dirname(self));
    snprintf(sagas, sizeof sagas, "%u", o->transactions);
    steady_report_progress("generating %s small sagas", sagas);
    run_program((const char *[]){path, c->cluster.dir, sagas, "0", "1", PAYLOAD_DIGITS, NULL});
    snprintf(path, sizeof path, "%s/*.snap", c->cluster.dir);
    if (glob(path, 0, NULL, &snapshot) != 0)
        bench_die("bench_state has left no snapshot");
    snprintf(path, sizeof path, "%s", c->cluster.nodes[0].dir);
    snprintf(members, sizeof members, "1=%s", c->nodes[0].raft.text);
    steady_report_progress("restoring a single node from them");
    run_program((const char *[]){assentd, "restore", snapshot.gl_pathv[0], "--id", "1", "--data", path,
                                 "--cluster", members, NULL});
    globfree(&snapshot);
}

struct poll {
    double index, log_bytes, stored, snapshot_index, snapshot_bytes;
};

static struct poll poll_node(struct bench_cluster *c)
{
    const char *page = fetch_leader_metrics(c);
    return (struct poll){.index = bench_find_metric(page, "assent_raft_stored_index"),
                         .log_bytes = bench_find_metric(page, "assent_log_bytes_appended_total"),
                         .stored = bench_find_metric(page, STEADY_STORED_METRIC),
                         .snapshot_index = bench_find_metric(page, "assent_raft_snapshot_index"),
                         .snapshot_bytes = bench_find_metric(page, "assent_raft_snapshot_bytes")};
}

/* The log grows while a snapshot is written, so its size at the snapshot's index is interpolated between
 * the two polls around that index. */
static void await_snapshot(struct bench_cluster *c, const struct steady_load_options *options,
                           struct steady_snapshot *out)
{
    static struct poll polls[POLLS_MAX];
    struct poll *last = polls;
    *last = poll_node(c);
    struct steady_load *load = steady_load_start(options);
    do {
        if (++last == polls + POLLS_MAX || !steady_load_is_running(load))
            bench_die("the node takes no snapshot");
        bench_sleep_ms(POLL_MS);
        *last = poll_node(c);
    } while (last->snapshot_index <= polls[0].index);
    load->stop = true;
    const struct poll *after = polls + 1;
    while (after < last && after->index < last->snapshot_index)
        after++;
    const struct poll *before = after - 1;
    const double part = (last->snapshot_index - before->index) / (after->index - before->index);
    *out = (struct steady_snapshot){
        .stored = before->stored + part * (after->stored - before->stored),
        .bytes = last->snapshot_bytes,
        .log_bytes = before->log_bytes + part * (after->log_bytes - before->log_bytes) - polls[0].log_bytes};
    while (steady_load_is_running(load))
        bench_sleep_ms(POLL_MS);
    steady_load_free(load);
}

void steady_measure_snapshot(const struct bench_options *o, uint32_t stored, struct steady_snapshot *out)
{
    static struct bench_options restored; /* the cluster refers to it until the exit */
    restored = *o;
    restored.transactions = stored;
    restored.restore = restore_node;
    struct bench_cluster *c = bench_cluster_start(&restored);
    steady_report_progress("its snapshot has %.0f MB; adding whole sagas until the next one",
                           steady_take_snapshot(c) / 1e6);
    const struct steady_load_options load = {
        .address = c->nodes[0].http.text, .count = SAGAS_MAX, .payload_bytes = o->payload_bytes};
    await_snapshot(c, &load, out);
    bench_cluster_stop(c);
}
