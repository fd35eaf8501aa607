/* Who gets a connection, when and which: over connections of the test's own, without a server. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdlib.h>
#include <string.h>

#include "assent/error.h"
#include "common/codec/bytes.h"
#include "node/databases/conn.h"
#include "node/databases/databases.h"

/* ---- connections that answer when they are told to ---- */

struct fake {
    struct conn conn;
    uv_timer_t timer; /* for answers that come by themselves */
    struct conn_answer answer;
    struct rows rows;
};

static uv_loop_t loop;
static uint32_t opened, resets;
static bool mute; /* a reset is never answered */
static bool slow; /* a statement is answered by fake_answer() only */
static struct fake *running[8];
static uint32_t n_running;

static void fake_answer(struct fake *f)
{
    conn_cb cb = f->conn.cb;
    f->conn.cb = NULL;
    f->answer = (struct conn_answer){.class = CONN_DONE, .error = "", .rows = &f->rows};
    cb(f->conn.data, &f->answer);
}

static void on_timer(uv_timer_t *timer)
{
    fake_answer(timer->data);
}

static void begin(struct conn *conn, conn_cb cb, void *data, bool answers)
{
    assert_null(conn->cb);
    conn->cb = cb;
    conn->data = data;
    if (answers)
        uv_timer_start(&((struct fake *)conn)->timer, on_timer, 0, 0);
}

static struct conn *fake_connect(uv_loop_t *on, const struct conn_target *target, conn_cb cb, void *data,
                                 void (*gone)(void *owner), void *owner)
{
    struct fake *f = calloc(1, sizeof *f);
    (void)target;
    f->conn = (struct conn){.driver = conn_postgresql, .gone = gone, .owner = owner};
    rows_init(&f->rows);
    uv_timer_init(on, &f->timer);
    f->timer.data = f;
    opened++;
    begin(&f->conn, cb, data, true);
    return &f->conn;
}

static void fake_run(struct conn *conn, const struct conn_statement *list, uint32_t n, conn_cb cb, void *data)
{
    (void)list;
    (void)n;
    if (slow)
        running[n_running++] = (struct fake *)conn;
    begin(conn, cb, data, !slow);
}

static void fake_reset(struct conn *conn, conn_cb cb, void *data)
{
    resets++;
    begin(conn, cb, data, !mute);
}

static bool fake_alive(struct conn *conn)
{
    return conn->cb == NULL;
}

static void on_closed(uv_handle_t *handle)
{
    struct fake *f = handle->data;
    void (*gone)(void *) = f->conn.gone;
    void *owner = f->conn.owner;
    rows_close(&f->rows);
    free(f);
    gone(owner);
}

static void fake_close(struct conn *conn)
{
    conn->cb = NULL;
    uv_close((uv_handle_t *)&((struct fake *)conn)->timer, on_closed);
}

static const struct conn_driver driver = {.connect = fake_connect,
                                          .run = fake_run,
                                          .reset = fake_reset,
                                          .alive = fake_alive,
                                          .backslashes = fake_alive,
                                          .answers = fake_alive,
                                          .close = fake_close};
const struct conn_driver *const conn_postgresql = &driver;
const struct conn_driver *const conn_mariadb = NULL;

/* ---- the wing over them ---- */

static struct databases *db;

static bool find(void *data, struct assent_bytes name, struct sm_resource *out)
{
    (void)data, (void)name;
    *out = (struct sm_resource){.kind = bytes_of("postgresql"),
                                .address = bytes_of("/none"),
                                .database = bytes_of("x"),
                                .user = bytes_of("x"),
                                .pool = 2,
                                .revision = 1};
    return true;
}

static uint64_t tag(void *data)
{
    (void)data;
    return 1;
}

static int open_with(uint32_t idle_ms, uint32_t lifetime_ms)
{
    const struct databases_config config = {.loop = &loop,
                                            .connect_ms = 50,
                                            .idle_ms = idle_ms,
                                            .lifetime_ms = lifetime_ms,
                                            .resource = find,
                                            .tag = tag};
    uv_loop_init(&loop);
    opened = resets = n_running = 0;
    mute = slow = false;
    return databases_open(&db, &config) == ASSENT_OK ? 0 : -1;
}

static int open_wing(void **state)
{
    (void)state;
    return open_with(100, 0);
}

static int open_as_usual(void **state)
{
    (void)state;
    return open_with(0, 0);
}

static int open_short_lived(void **state)
{
    (void)state;
    return open_with(0, 20);
}

static int close_wing(void **state)
{
    (void)state;
    databases_close(db, NULL, NULL);
    uv_run(&loop, UV_RUN_DEFAULT);
    return uv_loop_close(&loop);
}

static void on_answer(void *data, const struct databases_answer *a)
{
    *(enum sm_outcome *)data = a->outcome;
}

static void run(enum sm_outcome *outcome)
{
    const struct assent_bytes sql = bytes_of("x");
    *outcome = 0;
    databases_run(db, bytes_of("bank"), &sql, 1, NULL, 0, 1, 10000, on_answer, outcome);
}

static void wait_for(const enum sm_outcome *outcome)
{
    while (*outcome == 0)
        uv_run(&loop, UV_RUN_ONCE);
    assert_int_equal(*outcome, SM_OUTCOME_SUCCESS);
}

static void a_connection_is_reset_and_used_again(void **state)
{
    (void)state;
    enum sm_outcome outcome;
    for (int i = 0; i < 5; i++) {
        run(&outcome);
        wait_for(&outcome);
    }
    assert_int_equal(opened, 1);
    assert_true(resets >= 4);
}

static void requests_above_the_pool_wait_in_line(void **state)
{
    (void)state;
    enum sm_outcome outcome[4];
    slow = true;
    for (int i = 0; i < 4; i++)
        run(&outcome[i]);
    while (n_running < 2)
        uv_run(&loop, UV_RUN_ONCE);
    for (uint32_t i = 0; i < 4; i++) {
        while (n_running == i)
            uv_run(&loop, UV_RUN_ONCE);
        assert_int_equal(outcome[i], 0);
        fake_answer(running[i]);
        wait_for(&outcome[i]);
    }
    assert_int_equal(opened, 2);
}

/* A server that stopped in the middle of a reset does not hold the pool for ever. */
static void a_reset_without_an_answer_is_given_up(void **state)
{
    (void)state;
    enum sm_outcome outcome;
    mute = true;
    for (int i = 0; i < 5; i++) {
        run(&outcome);
        wait_for(&outcome);
    }
    assert_true(opened >= 4);
}

/* Nor does it hold up the next request, which would rather have waited for that connection. */
static void who_waits_for_a_reset_does_so_for_a_moment(void **state)
{
    (void)state;
    enum sm_outcome outcome;
    mute = true;
    for (int i = 0; i < 2; i++) {
        run(&outcome);
        wait_for(&outcome);
    }
    assert_int_equal(opened, 2);
}

static void a_server_that_falls_silent_loses_all_its_connections(void **state)
{
    (void)state;
    const struct assent_bytes sql = bytes_of("x");
    struct databases_metrics metrics;
    enum sm_outcome outcome[2];
    run(&outcome[0]);
    run(&outcome[1]);
    wait_for(&outcome[0]);
    wait_for(&outcome[1]);
    uv_run(&loop, UV_RUN_NOWAIT); /* their resets are answered */
    databases_metrics(db, &metrics);
    assert_int_equal(metrics.connections, 2);
    slow = true;
    outcome[0] = 0;
    databases_run(db, bytes_of("bank"), &sql, 1, NULL, 0, 1, 20, on_answer, &outcome[0]);
    while (outcome[0] == 0)
        uv_run(&loop, UV_RUN_ONCE);
    databases_metrics(db, &metrics);
    assert_int_equal(metrics.connections, 0);
}

/* Its address may lead to another server by then. */
static void a_connection_in_constant_use_is_replaced(void **state)
{
    (void)state;
    enum sm_outcome outcome;
    const uint64_t from_ms = uv_now(&loop);
    while (opened < 2) {
        assert_true(uv_now(&loop) - from_ms < 30000);
        run(&outcome);
        wait_for(&outcome);
        uv_run(&loop, UV_RUN_NOWAIT); /* its reset is answered */
    }
    assert_true(uv_now(&loop) - from_ms >= 20);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_connection_is_reset_and_used_again, open_wing, close_wing),
        cmocka_unit_test_setup_teardown(requests_above_the_pool_wait_in_line, open_wing, close_wing),
        cmocka_unit_test_setup_teardown(a_reset_without_an_answer_is_given_up, open_wing, close_wing),
        cmocka_unit_test_setup_teardown(who_waits_for_a_reset_does_so_for_a_moment, open_as_usual,
                                        close_wing),
        cmocka_unit_test_setup_teardown(a_connection_in_constant_use_is_replaced, open_short_lived,
                                        close_wing),
        cmocka_unit_test_setup_teardown(a_server_that_falls_silent_loses_all_its_connections, open_as_usual,
                                        close_wing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
