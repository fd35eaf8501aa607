/* The estimate of used capacity, its inputs from the kernel, and the namespaces' shares. */
#include <math.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/codec/bytes.h"
#include "common/codec/commands/clocks.h"
#include "common/directory.h"
#include "node/telemetry/utilization.h"
#include "nodes.h"

const struct nodes nodes = {.n = 2};

static void fixed_costs_do_not_count(void **state)
{
    /* One second each.  The percentages are those of the named resource. */
    static const struct {
        const char *claim;
        struct utilization_reading reading;
        enum bottleneck resource;
        long busy, used_min, used_max;
    } rows[] = {
        /* clang-format off */
        {"small batches leave room", {.loop_busy_s = 0.95, .loop_cpu_s = 0.95, .iterations = 25000},
         BOTTLENECK_LOOP, 95, 0, 60},
        {"large ones do not", {.loop_busy_s = 0.95, .loop_cpu_s = 0.95, .iterations = 200},
         BOTTLENECK_LOOP, 95, 90, 95},
        {"waits for the disk count", {.loop_busy_s = 1, .loop_cpu_s = 0.2, .iterations = 50},
         BOTTLENECK_LOOP, 100, 90, 100},
        {"a full machine", {.loop_cpu_s = 0.3, .cpu = {.used_s = 0.57, .spare_s = 0.03}},
         BOTTLENECK_CPU, 95, 95, 95},
        {"a busy neighbour", {.loop_cpu_s = 0.1, .cpu = {.used_s = 0.1, .spare_s = 0.9}},
         BOTTLENECK_CPU, 10, 10, 10},
        {"an idle node on a full machine", {.loop_cpu_s = 0.01, .cpu = {.used_s = 0.01}},
         BOTTLENECK_CPU, 2, 2, 2},
        {"unknown spare time", {.loop_cpu_s = 0.1, .cpu = {.used_s = 0.1, .spare_s = NAN}},
         BOTTLENECK_CPU, 0, 0, 0},
        {"a quota", {.loop_cpu_s = 0.3, .cpu = {.used_s = 0.45, .spare_s = 7, .quota = 0.5}},
         BOTTLENECK_CPU, 90, 90, 90},
        {"a quota used up by small batches",
         {.loop_cpu_s = 0.24, .iterations = 1700, .cpu = {.used_s = 0.3, .spare_s = 7, .quota = 0.3}},
         BOTTLENECK_CPU, 100, 30, 60},
        {"a shared quota",
         {.loop_cpu_s = 0.1, .cpu = {.used_s = 0.1, .quota = 1, .throttled_s = 1, .spare_s = 7}},
         BOTTLENECK_CPU, 100, 100, 100},
        {"http", {.http_busy_s = 0.99}, BOTTLENECK_HTTP, 99, 99, 99},
        {"calls", {.calls_busy_s = 0.9}, BOTTLENECK_CALLS, 90, 90, 90},
        {"small commits", {.log_busy_s = 1, .log_commits = 1000, .log_bytes = 2e6},
         BOTTLENECK_LOG, 100, 0, 5},
        {"large commits", {.log_busy_s = 1.1, .log_commits = 30, .log_bytes = 1e8},
         BOTTLENECK_LOG, 100, 90, 100},
        {"a timely compaction", {.store = {.compactions = 1, .level0_files = 7}},
         BOTTLENECK_STORE, 100, 50, 50},
        {"a late one", {.store = {.compactions = 1, .level0_files = 20}}, BOTTLENECK_STORE, 100, 100, 100},
        {"an idle store", {.store = {.level0_files = 5}}, BOTTLENECK_STORE, 0, 0, 0},
        /* clang-format on */
    };
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct utilization_reading before = {.at_s = -1, .cpu.quota = rows[i].reading.cpu.quota};
        const struct utilization_values v = utilization_compute(&before, &rows[i].reading);
        const long busy = lround(100 * v.busy[rows[i].resource]),
                   used = lround(100 * v.used[rows[i].resource]);
        if (busy != rows[i].busy || used < rows[i].used_min || used > rows[i].used_max)
            fail_msg("%s: busy %ld, used %ld", rows[i].claim, busy, used);
    }
}

static void write_file(const char *root, const char *name, const char *content)
{
    char path[256];
    snprintf(path, sizeof path, "%s/%s", root, name);
    for (char *slash = path; (slash = strchr(slash + 1, '/')) != NULL; *slash = '/') {
        *slash = 0;
        (void)mkdir(path, 0700);
    }
    FILE *f = fopen(path, "w");
    assert_non_null(f);
    fputs(content, f);
    assert_int_equal(fclose(f), 0);
}

static void the_lowest_quota_and_the_own_cpus_are_found(void **state)
{
    char root[] = "/tmp/assent-utilization-XXXXXX", stat[160];
    (void)state;
    assert_non_null(mkdtemp(root));
    struct process_cpu cpu = process_read_cpu(root);
    assert_true(isnan(cpu.spare_s) && cpu.quota == 0 && cpu.used_s > 0);

    snprintf(stat, sizeof stat,
             "cpu  9 9 9 9 9\ncpu%d 1 100 2 300 400 5\ncpu99999 9 9 9 9 9\nintr 9 9 9 9 9\n", sched_getcpu());
    write_file(root, "proc/stat", stat);
    write_file(root, "proc/self/cgroup", "0::/pod/node/leaf\n");
    write_file(root, "sys/fs/cgroup/pod/node/leaf/cpu.max", "max 100000\n");
    write_file(root, "sys/fs/cgroup/pod/node/cpu.max", "200000 100000\n");
    write_file(root, "sys/fs/cgroup/pod/cpu.max", "25000 50000\n");
    write_file(root, "sys/fs/cgroup/pod/cpu.stat", "nr_periods 90\nnr_throttled 40\nthrottled_usec 7\n");
    write_file(root, "sys/fs/cgroup/cpu.max", "400000 100000\n");
    cpu = process_read_cpu(root);
    assert_true(cpu.quota == 0.5 && cpu.throttled_s == 2);
    assert_int_equal(lround(cpu.spare_s * (double)sysconf(_SC_CLK_TCK)),
                     getpriority(PRIO_PROCESS, 0) > 0 ? 700 : 800);

    /* Version 1, in a container that sees its own group at the root. */
    write_file(root, "proc/self/cgroup", "3:cpuset:/\n2:cpu,cpuacct:/docker/1\n0::/pod\n");
    write_file(root, "sys/fs/cgroup/cpu/cpu.cfs_quota_us", "150000\n");
    write_file(root, "sys/fs/cgroup/cpu/cpu.cfs_period_us", "100000\n");
    assert_true(process_read_cpu(root).quota == 1.5);
    write_file(root, "sys/fs/cgroup/cpu/cpu.cfs_quota_us", "-1\n");
    assert_true(process_read_cpu(root).quota == 0);
    (void)directory_remove(root);
}

static void count_ticks(struct namespace_load *load, const char *ns, int ticks)
{
    struct codec_writer w;
    codec_writer_init(&w);
    command_begin(&w, COMMAND_LAMPORT_TICK, &(struct command_session){.ns = bytes_of(ns)}, 0);
    for (int i = 0; i < ticks; i++)
        namespace_load_count(load, codec_written(&w));
    codec_writer_close(&w);
}

static void a_busy_namespace_gets_a_row_in_a_full_table(void **state)
{
    static struct namespace_load load;
    static char page[32768];
    (void)state;
    count_ticks(&load, "*", 1);
    for (int second = 0; second <= NAMESPACE_LOAD_REPLACE_S; second++) {
        count_ticks(&load, "la\"te", second > 0 ? 1000 : 0);
        for (int i = 0; i < 3 * NAMESPACE_LOAD_ROWS_MAX; i++) {
            char name[16];
            snprintf(name, sizeof name, "n%d", i);
            count_ticks(&load, name, 1);
        }
        namespace_load_sample(&load, 1, 0.1);
    }
    namespace_load_write_metrics(&load, &TEXT_IN(page));
    assert_int_equal(load.n, NAMESPACE_LOAD_ROWS_MAX);
    assert_has(page, "assent_namespace_commands_total{txn_namespace=\"la\\\"te\"} 1000\n");
    assert_null(strstr(strstr(page, "\"*\"") + 1, "\"*\""));
}

static void each_node_reports_the_leaders_capacity(void **state)
{
    (void)state;
    for (int i = 0; i < 4; i++)
        reply_expect(http_call(&h, 0, "POST", "/api/v1/transaction/begin",
                               i > 0 ? "X-Assent-Namespace: shop\r\n" : NULL, "{}"),
                     200, NULL);
    harness_until(&h, h.node[0].utilization->namespaces.rows[0].sampled == 3);
    for (int i = 0; i < 2; i++) {
        struct reply r = http_call(&h, i, "GET", "/api/v1/cluster/capacity", NULL, NULL);
        assert_has(r.body, "\"nodeId\":1,\"usedPercent\":");
        assert_has(r.body, "[{\"namespace\":\"shop\",\"commandsPerSecond\":");
        reply_free(&r);
        r = http_call(&h, i, "GET", "/metrics", NULL, NULL);
        assert_has(r.body, "\nassent_namespace_commands_total{txn_namespace=\"shop\"} 3\n");
        assert_has(r.body, "\nassent_utilization_seconds_total{resource=\"store\"} ");
        assert_int_equal(strstr(r.body, "\nassent_capacity_used_ratio ") != NULL, i == 0);
        reply_free(&r);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(fixed_costs_do_not_count),
        cmocka_unit_test(the_lowest_quota_and_the_own_cpus_are_found),
        cmocka_unit_test(a_busy_namespace_gets_a_row_in_a_full_table),
        cmocka_unit_test(each_node_reports_the_leaders_capacity),
    };
    return cmocka_run_group_tests(tests, nodes_start, nodes_stop);
}
