/* Which call starts when: default limits, overload, fairness, and the operator's limits. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "common/codec/bytes.h"
#include "executor_world.h"
#include "node/executor/place.h"
#include "node/executor/window.h"

#define NO_TIMEOUT_MS 600000

/* `n` decided transactions of a namespace, each with one call. */
static void commit_many(struct world *w, const char *ns, int n, uint16_t port, const char *path,
                        const char *more)
{
    char xid[40];
    w->h.session.ns = bytes_of(ns);
    for (int i = 0; i < n; i++) {
        snprintf(xid, sizeof(xid), "t%llu", (unsigned long long)w->h.index);
        world_commit(w, xid, port, path, more);
    }
    w->h.session.ns = bytes_of("");
}

static void wait_until_done(struct world *w)
{
    until(w, sm_next_work_us(w->h.sm) == INT64_MAX && world_metrics(w).reporting == 0);
    world_assert_idle(w);
}

static void set_limit(struct world *w, const char *path, const char *fields)
{
    world_run(w, COMMAND_CALL_LIMIT_PUT, "{'prefix':'HTTP://127.0.0.1:%u%s',%s}", w->p.port, path, fields);
}

/* ---- concurrency and fairness ---- */

static void a_slow_service_gets_hundreds_of_calls_by_default(void **state)
{
    struct world *w = *state;
    world_executor(w, (struct executor_config){.timeout_ms = NO_TIMEOUT_MS});
    commit_many(w, "", 300, w->p.port, "/hold", "");
    until(w, w->p.held == 300);
    participant_release(&w->p);
    wait_until_done(w);
}

/* The slow paths have taken all that they may. */
static void slow_paths_leave_slots_for_a_fast_one(void **state)
{
    struct world *w = *state;
    char path[20];
    world_executor(w, (struct executor_config){.capacity = 64, .timeout_ms = NO_TIMEOUT_MS});
    for (int i = 0; i < 8; i++) {
        snprintf(path, sizeof(path), "/hold/%c", 'a' + i);
        commit_many(w, "", 20, i % 2 != 0 ? w->p.port : w->q.port, path, "");
    }
    until(w, w->p.held + w->q.held >= 56);
    world_commit(w, "fast", w->p.port, "/ok", "");
    until(w, world_stands(w, "fast", "COMMITTED"));
    assert_in_range(world_metrics(w).in_flight, 56, 63);
}

static void large_payloads_count_as_several_calls(void **state)
{
    struct world *w = *state;
    static char args[3 * EXECUTOR_CALL_BYTES + 300];
    world_executor(w, (struct executor_config){.capacity = 8, .timeout_ms = NO_TIMEOUT_MS});
    for (int i = 0; i < 4; i++) {
        snprintf(args, sizeof(args), "{'steps':[{'actionUrl':'http://127.0.0.1:%u/hold','payload':'%0*d'}]}",
                 w->p.port, 3 * EXECUTOR_CALL_BYTES, 0);
        assert_int_equal(sm_run(&w->h, COMMAND_SAGA_SUBMIT, args), ASSENT_OK);
    }
    executor_kick(w->ex);
    until(w, world_metrics(w).in_flight == 2 && world_metrics(w).queued == 2);
}

static void a_configured_limit_is_shared_by_paths(void **state)
{
    struct world *w = *state;
    world_executor(w, (struct executor_config){.per_host_max = 8, .timeout_ms = NO_TIMEOUT_MS});
    executor_stop(w->ex);
    commit_many(w, "", 7, w->p.port, "/hold", "");
    commit_many(w, "", 1, w->p.port, "/ok", "");
    commit_many(w, "", 50, w->p.port, "/hold", "");
    commit_many(w, "", 50, w->p.port, "/ok", "");
    executor_start(w->ex);
    until(w, world_metrics(w).calls == 51 && w->p.held == 8); /* the fast path kept its slot to the end */
    assert_int_equal(w->p.held_max, 8);
}

/* The namespace with four paths gets as many slots as the one with a single path. */
static void namespaces_share_slots_equally(void **state)
{
    static const char *const paths[] = {"/hold/a", "/hold/b", "/hold/c", "/hold/d"};
    struct world *w = *state;
    world_executor(w, (struct executor_config){.timeout_ms = NO_TIMEOUT_MS});
    set_limit(w, "", "'concurrency':1");
    for (size_t i = 0; i < 4; i++)
        commit_many(w, "large", 20, w->p.port, paths[i], "");
    commit_many(w, "small", 20, w->p.port, "/hold/e", "");
    until(w, world_metrics(w).queued == 99);
    set_limit(w, "", "'concurrency':16");
    until(w, w->p.held == 16);
    set_limit(w, "", "'concurrency':100"); /* tells how many calls the small one has: it gets no more */
    set_limit(w, "/hold/e", "'concurrency':1");
    until(w, world_metrics(w).in_flight >= 80 && executor_count_backlog(w->ex) == world_metrics(w).queued);
    assert_int_equal(world_metrics(w).in_flight, 80 + 8);
}

static void started_sagas_finish_before_new_ones_begin(void **state)
{
    struct world *w = *state;
    world_executor(w, (struct executor_config){.per_host_max = 2, .timeout_ms = NO_TIMEOUT_MS});
    for (int i = 0; i < 100; i++)
        world_run(w, COMMAND_SAGA_SUBMIT,
                  "{'xid':'s%d','steps':[{'actionUrl':'http://127.0.0.1:%u/ok'},"
                  "{'actionUrl':'http://127.0.0.1:%u/ok'}]}",
                  i, w->p.port, w->p.port);
    until(w, world_stands(w, "s9", "COMMITTED"));
    assert_true(w->p.requests < 50); /* in order of due time it would be over 100 */
    wait_until_done(w);
}

static void short_timeouts_open_only_their_own_breaker(void **state)
{
    struct world *w = *state;
    world_executor(w, (struct executor_config){
                          .timeout_ms = NO_TIMEOUT_MS, .breaker_failures = 3, .breaker_open_ms = 1000000});
    commit_many(w, "hasty", 5, w->p.port, "/hold", ",'timeoutMs':50");
    until(w, w->failures == 5);
    assert_int_equal(world_metrics(w).hosts_open, 1);
    participant_release(&w->p);
    world_commit(w, "other", w->p.port, "/hold", "");
    until(w, world_stands(w, "other", "COMMITTED"));
    assert_int_equal(world_metrics(w).hosts_open, 1);
}

static void rejections_lower_the_limit(void **state)
{
    struct world *w = *state;
    world_executor(w, (struct executor_config){.timeout_ms = NO_TIMEOUT_MS});
    commit_many(w, "", 200, w->p.port, "/status/429", "");
    commit_many(w, "", 200, w->p.port, "/down", ""); /* the two share it */
    until(w, world_metrics(w).routes_overloaded == 2);
    until(w, world_metrics(w).in_flight == WINDOW_MIN && world_metrics(w).queued > 0);
}

static void the_backlog_includes_work_in_the_store(void **state)
{
    struct world *w = *state;
    world_executor(w, (struct executor_config){.per_host_max = 2,
                                               .timeout_ms = NO_TIMEOUT_MS,
                                               .breaker_failures = 1,
                                               .breaker_open_ms = 1000000});
    commit_many(w, "", 1, w->q.port, "/down", ",'retryBaseMs':1000000,'retryCapMs':1000000"); /* due later */
    until(w, w->failures == 1 && world_metrics(w).reporting == 0);
    assert_int_equal(executor_count_backlog(w->ex), 0);
    commit_many(w, "", 30, w->q.port, "/down", "");
    commit_many(w, "", 10, w->p.port, "/hold", "");
    until(w, w->p.held == 2 && world_metrics(w).queued == 8);
    assert_int_equal(executor_count_backlog(w->ex), 38);
    const uint64_t delay_us = world_metrics(w).delay_sum_us;
    sm_advance(&w->h, 5000);
    participant_release(&w->p);
    until(w, world_metrics(w).calls == 11);
    assert_in_range(world_metrics(w).delay_sum_us - delay_us, 8 * 5000000, 8 * 6000000);
}

/* Each call of the hog hangs on a path of its own. */
static void check_other_namespace_beside_hog(struct world *w, struct executor_config config, uint32_t held)
{
    char path[20];
    config.timeout_ms = NO_TIMEOUT_MS;
    world_executor(w, config);
    for (int i = 0; i < 48; i++) {
        snprintf(path, sizeof(path), "/hold/%c%c", 'a' + i / 8, 'a' + i % 8);
        commit_many(w, "hog", 1, w->p.port, path, "");
    }
    until(w, w->p.held == held);
    world_commit(w, "calm", w->p.port, "/ok", "");
    until(w, world_stands(w, "calm", "COMMITTED"));
    assert_int_equal(w->p.held, held);
    participant_release(&w->p);
    wait_until_done(w);
}

static void a_full_table_of_routes_admits_another_namespace(void **state)
{
    check_other_namespace_beside_hog(*state, (struct executor_config){.hosts_max = 8}, 8);
}

static void one_namespace_leaves_the_last_slot(void **state)
{
    check_other_namespace_beside_hog(*state, (struct executor_config){.capacity = 40}, 39);
}

static void a_pause_holds_queued_calls(void **state)
{
    struct world *w = *state;
    world_executor(w, (struct executor_config){.per_host_max = 1, .timeout_ms = NO_TIMEOUT_MS});
    commit_many(w, "", 3, w->p.port, "/hold", "");
    until(w, w->p.held == 1 && world_metrics(w).queued == 2);
    world_run(w, COMMAND_CALL_PAUSE, "{'prefix':'http://127.0.0.1:%u/hold'}", w->p.port);
    until(w, world_metrics(w).queued == 0);
    participant_release(&w->p);
    world_commit(w, "beside", w->p.port, "/ok", "");
    until(w, world_stands(w, "beside", "COMMITTED"));
    assert_int_equal(w->p.requests, 2);
    world_run(w, COMMAND_CALL_RESUME, "{'prefix':'http://127.0.0.1:%u/hold'}", w->p.port);
    wait_until_done(w);
    assert_int_equal(w->p.requests, 4);
    assert_int_equal(w->failures, 0);
}

/* ---- the operator's limits ---- */

static void a_limit_changes_while_calls_are_in_progress(void **state)
{
    struct world *w = *state;
    world_executor(w, (struct executor_config){.timeout_ms = NO_TIMEOUT_MS});
    commit_many(w, "", 2, w->p.port, "/hold", "");
    until(w, w->p.held == 2);
    set_limit(w, "/hold", "'concurrency':3"); /* the two count */
    commit_many(w, "", 10, w->p.port, "/hold", "");
    commit_many(w, "other", 10, w->p.port, "/hold/b", "");
    world_commit(w, "beside", w->p.port, "/ok", "");
    until(w, world_stands(w, "beside", "COMMITTED") && w->p.held == 3 && world_metrics(w).queued == 19);
    set_limit(w, "", "'concurrency':5"); /* both prefixes apply */
    set_limit(w, "/hold", "'concurrency':10");
    until(w, w->p.held == 5 && world_metrics(w).queued == 17);
    world_run(w, COMMAND_CALL_LIMIT_REMOVE, "{'prefix':'http://127.0.0.1:%u'}", w->p.port);
    until(w, w->p.held == 10 && world_metrics(w).queued == 12);
    executor_stop(w->ex); /* the next leader applies it too */
    executor_start(w->ex);
    until(w, world_metrics(w).in_flight == 10 && world_metrics(w).queued == 12);
    participant_release(&w->p);
    wait_until_done(w);
}

static void a_prefix_without_a_path_names_the_whole_port(void **state)
{
    struct world *w = *state;
    world_executor(w, (struct executor_config){.timeout_ms = NO_TIMEOUT_MS});
    world_run(w, COMMAND_CALL_LIMIT_PUT, "{'prefix':'http://127.0.0.1:%u','concurrency':1}", w->p.port / 10);
    commit_many(w, "", 3, w->p.port, "/hold", "");
    until(w, w->p.held == 3);
}

static void a_rate_limit_spaces_calls(void **state)
{
    struct world *w = *state;
    world_executor(w, (struct executor_config){.timeout_ms = NO_TIMEOUT_MS});
    set_limit(w, "/ok", "'ratePerSecond':50");
    const uint64_t begin_ms = uv_now(&w->loop);
    commit_many(w, "", 21, w->p.port, "/ok", "");
    wait_until_done(w);
    assert_true(uv_now(&w->loop) - begin_ms >= 380);
    assert_int_equal(w->p.requests, 21);
}

static void limits_are_validated_stored_and_audited(void **state)
{
    static const char *const bad[] = {"",           "pay.example",  "http://",    "http:///a", "xa://bank",
                                      "http://a?b", "http://u:p@a", "http://a/*", "http://a b"};
    struct sm_harness *h = &((struct world *)*state)->h;
    char args[100];
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        snprintf(args, sizeof(args), "{'prefix':'%s','concurrency':1}", bad[i]);
        assert_int_equal(sm_run(h, COMMAND_CALL_LIMIT_PUT, args), ASSENT_INVALID);
        assert_non_null(strstr(sm_detail(h), "prefix"));
    }
    assert_int_equal(sm_run(h, COMMAND_CALL_LIMIT_PUT, "{'prefix':'http://a'}"), ASSENT_INVALID);
    assert_int_equal(sm_run(h, COMMAND_CALL_LIMIT_REMOVE, "{'prefix':'http://a'}"), ASSENT_NOT_FOUND);
    assert_int_equal(
        sm_run(h, COMMAND_CALL_LIMIT_PUT, "{'prefix':'grpcs://A/Pay','ratePerSecond':7,'by':'ann'}"),
        ASSENT_OK);
    assert_int_equal(sm_ask(h, QUERY_AUDIT, "{}"), ASSENT_OK);
    assert_string_equal(sm_text(h, "acts.0.subject"), "concurrency 0, ratePerSecond 7: grpcs://a/Pay");
    for (int i = 1; i <= SM_CALL_LIMITS_MAX; i++) {
        snprintf(args, sizeof(args), "{'prefix':'http://a/%d','concurrency':%d}", i, i);
        assert_int_equal(sm_run(h, COMMAND_CALL_LIMIT_PUT, args),
                         i < SM_CALL_LIMITS_MAX ? ASSENT_OK : ASSENT_LIMIT);
    }
    assert_int_equal(sm_run(h, COMMAND_CALL_LIMIT_REMOVE, "{'prefix':'http://a/1'}"), ASSENT_OK);
    sm_reincarnate(h);
    assert_int_equal(sm_ask(h, QUERY_CALL_LIMITS, "{}"), ASSENT_OK);
    assert_int_equal(sm_count(h, "limits"), SM_CALL_LIMITS_MAX - 1);
    assert_string_equal(sm_text(h, "limits.0.prefix"), "grpcs://a/Pay");
    assert_int_equal(sm_uint(h, "limits.1.concurrency"), 10);
}

/* ---- paths and windows by themselves ---- */

static void ids_are_left_out_of_paths(void **state)
{
    static const char *const rows[][2] = {
        {"http://a", ""},
        {"http://a/", "/"},
        {"http://a/v1/orders/17/pay?x=1", "/v1/orders/*/pay"},
        {"http://a/o/6ba7b810-9dad-11d1-80b4-00c04fd430c8//", "/o/*//"},
        {"seata://app/AT/db:3306", "/AT/db:3306"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct place place;
        char pattern[PLACE_PATTERN_BYTES_MAX + 1];
        place_of(bytes_of(rows[i][0]), &place);
        pattern[place_write_pattern(&place, UINT32_MAX, pattern)] = 0;
        assert_string_equal(pattern, rows[i][1]);
    }
}

/* A participant on virtual time under endless demand, for two minutes; the second one counts. */
struct model {
    uint32_t workers, service_ms;
    bool queues;         /* calls beyond the workers wait; else they are shed */
    uint32_t fail_every; /* one call of so many is rejected whatever the load; 0: none */
    uint32_t answered, failed, size;
};

static void run_model(struct model *m)
{
    enum { TIMEOUT_MS = 10000, MINUTE_MS = 60000, RING = 16384 };
    static struct {
        uint32_t start_ms, end_ms;
        uint64_t answers;
    } calls[RING];
    static uint32_t free_ms[RING]; /* of each worker */
    struct window w = {0};
    uint32_t first = 0, last = 0, shed = 0, random = 1;
    uint64_t wake_ms = UINT64_MAX;
    memset(free_ms, 0, sizeof(free_ms));
    window_init(&w);
    for (uint32_t now = 1; now <= 2 * MINUTE_MS; now++) {
        if (now == MINUTE_MS)
            m->answered = m->failed = 0;
        for (; shed > 0; shed--, m->failed++)
            window_count_shed(&w, last - first + shed, now);
        for (; first < last; first++) {
            const uint32_t took_ms = now - calls[first % RING].start_ms;
            if (calls[first % RING].end_ms <= now) {
                window_count_answer(&w, last - first, took_ms * 1000ull, TIMEOUT_MS, now);
                m->answered++;
            } else if (took_ms >= TIMEOUT_MS) {
                window_count_timeout(&w, calls[first % RING].answers);
                m->failed++;
            } else {
                break;
            }
        }
        while (last - first < RING && window_allows(&w, last - first + shed, now, &wake_ms)) {
            uint32_t *worker = &free_ms[last % m->workers];
            window_count_start(&w, now);
            random = random * 1664525 + 1013904223;
            if ((*worker > now && !m->queues) || (m->fail_every != 0 && (random >> 8) % m->fail_every == 0)) {
                shed++;
                continue;
            }
            *worker = (*worker > now ? *worker : now) + m->service_ms;
            calls[last % RING].start_ms = now;
            calls[last % RING].end_ms = *worker;
            calls[last++ % RING].answers = w.answers;
        }
    }
    m->size = w.size;
}

static void the_window_finds_the_capacity(void **state)
{
    static const struct {
        struct model model;
        uint32_t failed_percent_max;
    } rows[] = {
        {{.workers = 20, .service_ms = 200}, 10},
        {{.workers = 5, .service_ms = 20}, 10},
        {{.workers = 2000, .service_ms = 2000}, 10},
        {{.workers = 32, .service_ms = 200, .queues = true}, 0},
        {{.workers = 16, .service_ms = 2, .queues = true}, 0},
        {{.workers = 200, .service_ms = 1000, .queues = true}, 0},
        {{.workers = 100, .service_ms = 200, .fail_every = 10}, 25},
    };
    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct model m = rows[i].model;
        run_model(&m);
        const uint32_t capacity = m.workers * 60000 / m.service_ms;
        if (m.answered < capacity * 9 / 10 || m.failed * 100 > m.answered * rows[i].failed_percent_max)
            fail_msg("row %zu: %u of %u answered, %u failed", i, m.answered, capacity, m.failed);
        assert_true(m.size <= 16 * m.workers);
    }
}

int main(void)
{
#define T(f) cmocka_unit_test_setup_teardown(f, world_setup, world_teardown)
    static const struct CMUnitTest tests[] = {
        T(a_slow_service_gets_hundreds_of_calls_by_default),
        T(slow_paths_leave_slots_for_a_fast_one),
        T(large_payloads_count_as_several_calls),
        T(a_configured_limit_is_shared_by_paths),
        T(namespaces_share_slots_equally),
        T(a_full_table_of_routes_admits_another_namespace),
        T(one_namespace_leaves_the_last_slot),
        T(a_pause_holds_queued_calls),
        T(started_sagas_finish_before_new_ones_begin),
        T(short_timeouts_open_only_their_own_breaker),
        T(rejections_lower_the_limit),
        T(the_backlog_includes_work_in_the_store),
        T(a_limit_changes_while_calls_are_in_progress),
        T(a_prefix_without_a_path_names_the_whole_port),
        T(a_rate_limit_spaces_calls),
        T(limits_are_validated_stored_and_audited),
        cmocka_unit_test(ids_are_left_out_of_paths),
        cmocka_unit_test(the_window_finds_the_capacity),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
