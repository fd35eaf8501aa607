/* Claims about the page Prometheus reads. */
#include <ctype.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "node/api/http/http_metrics.h"
#include "node/capacity.h"
#include "node/metrics.h"
#include "nodes.h"

const struct nodes nodes = {.n = 1};

/* A line is a comment, or name, optional labels and a number; every name was announced by
 * its TYPE. */
static void check_line(const char *page, const char *line)
{
    if (*line == '#' || *line == 0)
        return;
    size_t name = strspn(line, "abcdefghijklmnopqrstuvwxyz0123456789_");
    assert_true(name > 0 && (strncmp(line, "assent_", 7) == 0 || strncmp(line, "process_", 8) == 0));
    const char *value = strrchr(line, ' ');
    assert_non_null(value);
    char *end;
    strtod(value + 1, &end);
    assert_true(*end == 0 && end > value + 1);
    assert_true(line[name] == ' ' || (line[name] == '{' && value[-1] == '}'));
    static const char *const endings[] = {"", "_bucket", "_sum", "_count"};
    bool announced = false;
    for (int i = 0; i < 4; i++) {
        size_t cut = strlen(endings[i]);
        char type[256];
        if (cut > name || strncmp(line + name - cut, endings[i], cut) != 0)
            continue;
        snprintf(type, sizeof type, "# TYPE %.*s ", (int)(name - cut), line);
        announced = announced || strstr(page, type) != NULL;
    }
    if (!announced)
        fail_msg("no TYPE for %s", line);
}

static void the_page_is_well_formed_and_counts(void **state)
{
    (void)state;
    struct reply r = http_call(&h, 0, "POST", "/api/v1/lamport/tick", NULL, "{\"clock\":\"m\"}");
    reply_free(&r);
    r = http_call(&h, 0, "GET", "/api/v1/lamport/current?clock=m", NULL, NULL);
    reply_free(&r);
    r = http_call(&h, 0, "GET", "/nowhere", NULL, NULL);
    reply_free(&r);
    reply_expect(http_call(&h, 0, "POST", "/api/v1/transaction/begin", NULL, "{}"), 200, NULL);
    reply_expect(
        http_call(&h, 0, "POST", "/api/v1/transaction/none/force", NULL, "{\"by\":\"a\",\"reason\":\"r\"}"),
        404, NULL);
    r = http_call(&h, 0, "GET", "/metrics", NULL, NULL);
    assert_int_equal(r.status, 200);
    assert_has(r.head, "text/plain; version=0.0.4");
    static const char *const parts[] = {
        "assent_http_requests_total{method=\"POST\",route=\"/api/v1/lamport/tick\",code=\"200\"} 1\n",
        "assent_http_requests_total{method=\"\",route=\"none\",code=\"404\"} 1\n",
        "assent_http_request_seconds_count{kind=\"query\"} 1\n",
        "assent_apply_command_total{command=\"lamport_tick\"} 1\n",
        "assent_raft_role{role=\"leader\"} 1\n",
        "assent_raft_guard_total{guard=\"G1\"} 0\n",
        "assent_transactions{mode=",
        "assent_transactions_suspended 0\n",
        "assent_transactions_stopped 0\n",
        "assent_transaction_oldest_unfinished_seconds ",
        "assent_freezes_held 0\n",
        "assent_freezes_waiting 0\n",
        "assent_apply_command_total{command=\"txn_act\"} 1\n",
        "assent_log_disk_commit_seconds_bucket{le=\"+Inf\"} 0\n",
        "assent_executor_calls_total 0\n",
        "assent_executor_queued 0\n",
        "assent_executor_queue_seconds_bucket{le=\"+Inf\"} 0\n",
        "assent_executor_hosts{breaker=\"half-open\"} 0\n",
        "assent_simulated_faults_total{fault=\"crash\"} 0\n",
        "assent_rpc_connections 0\n",
        "assent_process_resident_bytes ",
    };
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++)
        assert_has(r.body, parts[i]);
    char *copy = strdup(r.body), *rest = copy;
    for (char *line; (line = strsep(&rest, "\n")) != NULL;)
        check_line(r.body, line);
    free(copy);
    reply_free(&r);
}

/* 0 stands for codes that nobody thought of. */
static void answers_are_counted_by_their_code(void **state)
{
#define HTTP(name, number, http, retry, text) http,
    static const int codes[] = {ASSENT_ERROR_MAP(HTTP) 200, 301, 302, 304, 307, 422, 425, 429};
#undef HTTP
    (void)state;
    for (size_t i = 0; i < sizeof codes / sizeof codes[0]; i++)
        metrics_http(&h.node[0].metrics, NULL, codes[i], 0);
    struct reply r = http_call(&h, 0, "GET", "/metrics", NULL, NULL);
    assert_has(r.body, "route=\"none\",code=\"401\"} ");
    assert_null(strstr(r.body, "code=\"0\""));
    reply_free(&r);
}

static void nothing(uv_timer_t *timer)
{
    (void)timer;
}

/* It takes as long as there is to read from the disk, and nobody waits for it. */
static void the_start_of_a_node_is_no_turn(void **state)
{
    static const struct log silent = {.fd = -1, .level = LOG_ERROR};
    struct turns t;
    uv_loop_t loop;
    uv_timer_t timer;
    (void)state;
    assert_int_equal(uv_loop_init(&loop), 0);
    uv_timer_init(&loop, &timer);
    uv_timer_start(&timer, nothing, 3600000, 0); /* the loop has something to wait for */
    turns_open(&t, &loop, &silent);
    for (uint64_t turns = 0; turns < 3; turns++) {
        uv_run(&loop, UV_RUN_NOWAIT);
        assert_int_equal(t.took.count, turns);
    }
    turns_close(&t);
    uv_close((uv_handle_t *)&timer, NULL);
    uv_run(&loop, UV_RUN_DEFAULT);
    assert_int_equal(uv_loop_close(&loop), 0);
}

static void histograms_are_cumulative(void **state)
{
    (void)state;
    struct raftlog_histogram hist = {.count = 6, .sum_us = 1500000};
    struct text t;
    hist.bucket[0] = 1;
    hist.bucket[2] = 3;
    hist.bucket[RAFTLOG_BUCKETS - 1] = 2;
    text_init(&t, 4096);
    metrics_histogram(&t, "x", "k=\"v\"", &hist);
    text_char(&t, 0);
    assert_has(t.base, "assent_x_bucket{k=\"v\",le=\"0.0001\"} 1\n");
    assert_has(t.base, "assent_x_bucket{k=\"v\",le=\"0.0004\"} 4\n");
    assert_has(t.base, "assent_x_bucket{k=\"v\",le=\"+Inf\"} 6\n");
    assert_has(t.base, "assent_x_sum{k=\"v\"} 1.500000\n");
    text_close(&t);
}

static void calls_are_bounded_by_descriptors_and_memory(void **state)
{
    static const struct {
        uint64_t files, memory_mb, configured;
        uint32_t calls;
        bool warns;
    } rows[] = {
        {1048576, 65536, 0, 16384, false}, {16384, 65536, 0, 10376, false},    {1024, 65536, 0, 256, true},
        {1024, 65536, 200, 256, false},    {16384, 65536, 20000, 10376, true}, {65536, 512, 0, 2048, false},
    };
    (void)state;
    assert_true(capacity_read_limits().memory > 0);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct config config = {
            .http_connections = 4096, .rpc_connections = 1024, .branch_calls = rows[i].configured};
        const struct capacity_limits limits = {(uint32_t)rows[i].files, rows[i].memory_mb << 20};
        char line[LOG_LINE_BYTES_MAX] = "";
        FILE *file = tmpfile();
        assert_non_null(file);
        const struct log logger = {.fd = fileno(file), .level = LOG_WARNING};
        assert_int_equal(capacity_compute(&config, limits, &logger), rows[i].calls);
        rewind(file);
        assert_int_equal(fgets(line, sizeof line, file) && strstr(line, "file_limit_low"), rows[i].warns);
        fclose(file);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_page_is_well_formed_and_counts),
        cmocka_unit_test(answers_are_counted_by_their_code),
        cmocka_unit_test(the_start_of_a_node_is_no_turn),
        cmocka_unit_test(histograms_are_cumulative),
        cmocka_unit_test(calls_are_bounded_by_descriptors_and_memory),
    };
    return cmocka_run_group_tests(tests, nodes_start, nodes_stop);
}
