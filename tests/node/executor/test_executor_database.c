/* Branches that are databases: the executor calls them as it calls services, by another road.  The databases
 * are this file's own; they answer when the test says so. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "executor_world.h"
#include "node/databases/outbox_table.h"
#include "node/executor/simulate.h"
#include "node/seal/seal.h"

/* ---- the databases ---- */

struct databases_request {
    struct databases_request *next;
    databases_cb cb;
    void *data;
    char url[64], branch[64], payload[64];
    enum sm_op op;
    uint32_t timeout_ms;
};

struct databases {
    struct databases_request *first; /* under way, the newest first */
    uint32_t waiting, calls, dropped;
} fake;

struct databases_request *databases_call(struct databases *db, const struct sm_work *work,
                                         uint32_t timeout_ms, databases_cb cb, void *data)
{
    struct databases_request *r = calloc(1, sizeof(*r));
    assert_non_null(r);
    assert_ptr_equal(db, &fake);
    *r = (struct databases_request){
        .next = db->first, .cb = cb, .data = data, .op = work->op, .timeout_ms = timeout_ms};
    snprintf(r->url, sizeof(r->url), "%.*s", (int)work->url.size, (const char *)work->url.base);
    snprintf(r->branch, sizeof(r->branch), "%.*s", (int)work->branch.size, (const char *)work->branch.base);
    snprintf(r->payload, sizeof(r->payload), "%.*s", (int)work->payload.size,
             (const char *)work->payload.base);
    db->first = r;
    db->waiting++;
    db->calls++;
    return r;
}

struct databases_request *databases_inspect(struct databases *db, const struct sm_work *work,
                                            uint32_t timeout_ms, databases_cb cb, void *data)
{
    struct databases_request *r = databases_call(db, work, timeout_ms, cb, data);
    r->op = SM_OP_QUERY;
    return r;
}

/* These tests have no outbox table. */
struct databases_request *outbox_table_find_row(struct databases *db, const struct sm_outbox *stored,
                                                struct assent_bytes xid, databases_cb cb, void *data)
{
    (void)db, (void)stored, (void)xid, (void)cb, (void)data;
    abort();
}

static void forget(struct databases_request *r)
{
    struct databases_request **at = &fake.first;
    while (*at != r)
        at = &(*at)->next;
    *at = r->next;
    fake.waiting--;
    free(r);
}

void databases_drop(struct databases_request *r)
{
    fake.dropped++;
    forget(r);
}

/* The newest request under way gets this answer. */
static void answer(struct databases_answer with)
{
    struct databases_request r = *fake.first;
    if (with.error == NULL)
        with.error = "";
    forget(fake.first);
    r.cb(r.data, &with);
}

static struct assent_bytes sealed; /* the payload of each branch, unless it is empty */

/* The state machine wants to know each database.  Here it knows a service http://xa/NAME, and the executor is
 * told xa://NAME. */
static void rewrite_work(struct sm_work *out)
{
    static char url[256];
    if (sealed.size > 0)
        out->payload = sealed;
    if (out->url.size > 10 && memcmp(out->url.base, "http://xa/", 10) == 0) {
        int n = snprintf(url, sizeof(url), "xa://%.*s", (int)out->url.size - 10,
                         (const char *)out->url.base + 10);
        out->url = (struct assent_bytes){(const uint8_t *)url, (size_t)n};
    }
}

__typeof__(sm_work_load) __real_sm_work_load, __wrap_sm_work_load;
void __wrap_sm_work_load(struct sm *sm, struct sm_work_cursor *c, struct sm_work *out)
{
    __real_sm_work_load(sm, c, out);
    rewrite_work(out);
}

__typeof__(sm_work_load_if_small) __real_sm_work_load_if_small, __wrap_sm_work_load_if_small;
bool __wrap_sm_work_load_if_small(struct sm *sm, struct sm_work_cursor *c, size_t bytes_max,
                                  struct sm_work *out)
{
    const bool loaded = __real_sm_work_load_if_small(sm, c, bytes_max, out);
    rewrite_work(out);
    return loaded;
}

static struct executor_failure heuristic; /* the last one; its texts are gone */
static char heuristic_error[300];
static void on_heuristic(void *data, const struct executor_failure *what)
{
    (void)data;
    heuristic = *what;
    snprintf(heuristic_error, sizeof(heuristic_error), "%s", what->error);
}

static void open_with(struct world *w, struct executor_config config)
{
    fake = (struct databases){0};
    config.databases = &fake;
    config.heuristic = on_heuristic;
    world_executor(w, config);
}

static void decide(struct world *w, const char *xid, const char *resource, const char *decision)
{
    world_run(w, COMMAND_TXN_BEGIN,
              "{'xid':'%s','mode':'XA','retryBaseMs':100,'branches':[{'branch':'b','timeoutMs':700,"
              "'confirmUrl':'http://xa/%s','cancelUrl':'http://xa/%s'}]}",
              xid, resource, resource);
    world_run(w, strcmp(decision, "commit") == 0 ? COMMAND_TXN_COMMIT : COMMAND_TXN_ROLLBACK, "{'xid':'%s'}",
              xid);
}

/* ---- tests ---- */

static void a_database_is_called_and_its_answer_reported(void **state)
{
    struct world *w = *state;
    open_with(w, (struct executor_config){0});
    decide(w, "t", "bank-a", "commit");
    decide(w, "u", "bank-a", "rollback");
    until(w, fake.waiting == 2);
    assert_string_equal(fake.first->url, "xa://bank-a");
    assert_string_equal(fake.first->branch, "b");
    assert_int_equal(fake.first->timeout_ms, 700);
    assert_int_equal(fake.first->op + fake.first->next->op, SM_OP_CONFIRM + SM_OP_CANCEL);
    answer((struct databases_answer){.outcome = SM_OUTCOME_SUCCESS});
    answer((struct databases_answer){.outcome = SM_OUTCOME_SUCCESS});
    until(w, world_stands(w, "t", "COMMITTED") && world_stands(w, "u", "ROLLED_BACK"));
    assert_int_equal(w->failures, 0);
    until(w, world_metrics(w).reporting == 0);
    world_assert_idle(w);
}

static void an_error_is_followed_by_another_call(void **state)
{
    struct world *w = *state;
    open_with(w, (struct executor_config){0});
    decide(w, "t", "bank-a", "commit");
    until(w, fake.waiting == 1);
    answer((struct databases_answer){.outcome = SM_OUTCOME_ERROR, .error = "the session is alive"});
    assert_string_equal(w->error, "the session is alive");
    until(w, (w->h.now_us += 1000, executor_kick(w->ex), fake.calls == 2));
    answer((struct databases_answer){.outcome = SM_OUTCOME_FAILURE, .error = "no"}); /* not for a confirm */
    until(w, (w->h.now_us += 1000, executor_kick(w->ex), fake.calls == 3));
    assert_true(world_stands(w, "t", "COMMITTING"));
    answer((struct databases_answer){.outcome = SM_OUTCOME_SUCCESS});
    until(w, world_stands(w, "t", "COMMITTED"));
    assert_int_equal(w->failures, 2);
}

static void a_database_has_its_slots_and_names_keep_their_case(void **state)
{
    struct world *w = *state;
    char xid[20];
    open_with(w, (struct executor_config){.per_host_max = 1});
    for (int i = 0; i < 3; i++) {
        snprintf(xid, sizeof(xid), "t%d", i);
        decide(w, xid, "bank", "commit");
    }
    decide(w, "other", "Bank", "commit");
    until(w, fake.waiting == 2);
    world_turns(w, 20);
    assert_int_equal(fake.waiting, 2);
    while (fake.calls < 4 || fake.waiting > 0) {
        until(w, fake.waiting > 0);
        answer((struct databases_answer){.outcome = SM_OUTCOME_SUCCESS});
    }
    until(w, world_stands(w, "t2", "COMMITTED") && world_stands(w, "other", "COMMITTED"));
}

/* The try waits for a lock that only the confirm sets free. */
static void a_try_holds_up_no_confirm(void **state)
{
    struct world *w = *state;
    open_with(w, (struct executor_config){.per_host_max = 1});
    for (int i = 0; i < 2; i++)
        world_run(
            w, COMMAND_TXN_BEGIN,
            "{'xid':'t%d','mode':'XA','execute':true,'branches':[{'branch':'b','tryUrl':'http://xa/bank',"
            "'confirmUrl':'http://xa/bank','cancelUrl':'http://xa/bank'}]}",
            i);
    until(w, fake.waiting == 1);
    decide(w, "u", "bank", "commit");
    until(w, fake.waiting == 2);
    assert_int_equal(fake.first->op, SM_OP_CONFIRM);
    assert_int_equal(fake.first->next->op, SM_OP_TRY);
    while (fake.calls < 5 || fake.waiting > 0) {
        until(w, fake.waiting > 0);
        answer((struct databases_answer){.outcome = SM_OUTCOME_SUCCESS});
    }
    until(w, world_stands(w, "t0", "COMMITTED") && world_stands(w, "t1", "COMMITTED"));
    until(w, world_metrics(w).reporting == 0);
    world_assert_idle(w);
}

static void a_database_that_is_gone_is_left_alone(void **state)
{
    struct world *w = *state;
    open_with(w, (struct executor_config){.breaker_failures = 2, .breaker_open_ms = 50});
    decide(w, "t", "bank-a", "commit");
    for (int i = 0; i < 2; i++) {
        until(w, (w->h.now_us += 1000, executor_kick(w->ex), fake.waiting == 1));
        answer((struct databases_answer){
            .outcome = SM_OUTCOME_ERROR, .unreachable = true, .error = "connection refused"});
    }
    assert_int_equal(world_metrics(w).hosts_open, 1);
    until(w, (w->h.now_us += 1000, executor_kick(w->ex), fake.waiting == 1));
    assert_int_equal(world_metrics(w).hosts_half_open, 1);
    answer((struct databases_answer){.outcome = SM_OUTCOME_SUCCESS});
    until(w, world_stands(w, "t", "COMMITTED"));
    assert_int_equal(world_metrics(w).breaker_opened, 1);
}

static void another_end_than_decided_is_told_and_counts_as_done(void **state)
{
    struct world *w = *state;
    open_with(w, (struct executor_config){0});
    decide(w, "t", "bank-a", "commit");
    until(w, fake.waiting == 1);
    answer((struct databases_answer){.outcome = SM_OUTCOME_SUCCESS,
                                     .heuristic = DATABASES_ROLLED_BACK_BEFORE,
                                     .error = "somebody rolled it back"});
    assert_string_equal(heuristic.op, "confirm");
    assert_string_equal(heuristic_error, "somebody rolled it back");
    until(w, world_stands(w, "t", "COMMITTED"));
    assert_int_equal(w->failures, 0);
}

static void faults_are_simulated_for_databases_too(void **state)
{
    struct world *w = *state;
    char *rules[] = {(char *)(uintptr_t) "url=xa://bank-a,fault=fail-before,count=1",
                     (char *)(uintptr_t) "url=xa://,mode=XA,fault=fail-after,count=1"};
    char err[200];
    struct executor_config config = {0};
    assert_true(simulate_open(&config.simulate, rules, 2, 1, err, sizeof(err)));
    open_with(w, config);
    decide(w, "t", "bank-a", "commit");
    until(w, w->failures == 1);
    assert_int_equal(fake.calls, 0);
    until(w, (w->h.now_us += 1000, executor_kick(w->ex), fake.waiting == 1));
    answer((struct databases_answer){.outcome = SM_OUTCOME_SUCCESS});
    assert_string_equal(w->error, "simulated: the answer was lost");
    until(w, (w->h.now_us += 1000, executor_kick(w->ex), fake.waiting == 1));
    answer((struct databases_answer){.outcome = SM_OUTCOME_SUCCESS});
    until(w, world_stands(w, "t", "COMMITTED"));
}

static void a_node_that_leads_no_more_drops_its_calls(void **state)
{
    struct world *w = *state;
    open_with(w, (struct executor_config){0});
    decide(w, "t", "bank-a", "commit");
    until(w, fake.waiting == 1);
    executor_stop(w->ex);
    assert_int_equal(fake.dropped, 1);
    assert_int_equal(fake.waiting, 0);
    executor_start(w->ex);
    until(w, fake.waiting == 1);
    answer((struct databases_answer){.outcome = SM_OUTCOME_SUCCESS});
    until(w, world_stands(w, "t", "COMMITTED"));
}

/* Without the key the call fails, names it, and is made again. */
static void a_sealed_payload_is_opened_for_the_database(void **state)
{
    static const uint8_t place[SEAL_PLACE_BYTES];
    struct world *w = *state;
    struct seal *keys[2];
    char path[] = "/tmp/assent-seal-XXXXXX", err[400], text[200];
    int fd = mkstemp(path);
    assert_true(fd >= 0);
    dprintf(fd, "7 %0128d\n", 7);
    assert_true(seal_open(&keys[0], path, err, sizeof(err)));
    assert_int_equal(ftruncate(fd, 0), 0);
    assert_int_equal(lseek(fd, 0, SEEK_SET), 0);
    dprintf(fd, "8 %0128d\n", 8);
    close(fd);
    assert_true(seal_open(&keys[1], path, err, sizeof(err)));
    unlink(path);
    struct assent_bytes plain = {(const uint8_t *)"{\"amount\":30}", 13};
    sealed =
        (struct assent_bytes){(uint8_t *)text, seal_text(keys[1], (struct seal_form){.bound = true},
                                                         (struct assent_bytes){NULL, 0}, place, plain, text)};
    open_with(w, (struct executor_config){.seal = keys[0]});
    decide(w, "t", "bank-a", "commit");
    until(w, w->failures == 1 && world_metrics(w).reporting == 0);
    assert_int_equal(fake.calls, 0);
    assert_string_equal(w->error,
                        "the call cannot be made: key 8, which it is sealed with, is not on this node "
                        "(seal-key-file)");
    executor_close(w->ex, world_closed, w);
    until(w, w->closed);
    w->closed = false;
    w->h.now_us += 1000000;
    open_with(w, (struct executor_config){.seal = keys[1]});
    until(w, fake.waiting == 1);
    assert_string_equal(fake.first->payload, "{\"amount\":30}");
    answer((struct databases_answer){.outcome = SM_OUTCOME_SUCCESS});
    until(w, world_stands(w, "t", "COMMITTED"));
    sealed = (struct assent_bytes){0};
    seal_close(keys[0]);
    seal_close(keys[1]);
}

/* ---- from one database to the next ---- */

static void move(struct world *w, const char *xid)
{
    world_run(w, COMMAND_BUSINESS_EXECUTE, "{'businessType':'move','xid':'%s'}", xid);
}

static void open_two(struct world *w, struct executor_config config)
{
    static const char *const names[] = {"a", "b"};
    open_with(w, config);
    world_run(w, COMMAND_FEATURE_LEVEL, "{'level':7,'draw':258,'cluster':5,'incarnation':1,'wallUs':1}");
    for (int i = 0; i < 2; i++)
        world_run(w, COMMAND_RESOURCE_PUT,
                  "{'resource':'%s','kind':'mariadb','address':'127.0.0.1:1','database':'d','user':'u',"
                  "'by':'ann','reason':'r'}",
                  names[i]);
    world_run(w, COMMAND_BUSINESS_PUT,
              "{'businessType':'move','mode':'XA','branches':["
              "{'branch':'x','resource':'a','statements':[{'sql':'x'}]},"
              "{'branch':'y','resource':'b','statements':[{'sql':'y'}]}]}");
}

static void succeed(void)
{
    answer((struct databases_answer){.outcome = SM_OUTCOME_SUCCESS});
}

static void the_next_database_does_not_wait_for_the_log(void **state)
{
    struct world *w = *state;
    open_two(w, (struct executor_config){.report_lazy_ms = 5});
    move(w, "t");
    until(w, fake.waiting == 1);
    assert_string_equal(fake.first->url, "xa://a");
    succeed();
    assert_int_equal(fake.waiting, 1); /* no turn of the loop has passed */
    assert_string_equal(fake.first->url, "xa://b");
    assert_int_equal(fake.first->op, SM_OP_TRY);
    until(w, world_metrics(w).reporting == 0); /* its row is there now, and it is not called twice */
    world_turns(w, 20);
    assert_int_equal(fake.calls, 2);
    succeed();
    until(w, fake.waiting == 2);
    assert_int_equal(fake.first->op, SM_OP_CONFIRM);
    succeed();
    succeed();
    until(w, world_stands(w, "t", "COMMITTED"));
    until(w, world_metrics(w).reporting == 0);
    assert_int_equal(fake.calls, 4);
    world_assert_idle(w);
}

static void both_tries_may_be_one_report(void **state)
{
    struct world *w = *state;
    open_two(w, (struct executor_config){.report_lazy_ms = 1000});
    move(w, "t");
    until(w, fake.waiting == 1);
    succeed();
    succeed();
    until(w, fake.waiting == 2);
    assert_int_equal(world_metrics(w).report_commands, 1);
    succeed();
    succeed();
    until(w, world_stands(w, "t", "COMMITTED"));
}

static void a_full_database_is_called_when_its_turn_comes(void **state)
{
    struct world *w = *state;
    open_two(w, (struct executor_config){.per_host_max = 1});
    move(w, "t");
    until(w, fake.waiting == 1);
    succeed(); /* t is at b */
    move(w, "u");
    until(w, fake.waiting == 2);
    assert_string_equal(fake.first->url, "xa://a");
    succeed();
    assert_int_equal(fake.waiting, 1);
    until(w, world_metrics(w).reporting == 0);
    while (!world_stands(w, "t", "COMMITTED") || !world_stands(w, "u", "COMMITTED")) {
        until(w, fake.waiting > 0 || world_stands(w, "u", "COMMITTED"));
        if (fake.waiting > 0)
            succeed();
    }
    until(w, world_metrics(w).reporting == 0);
    assert_int_equal(fake.calls, 8);
    world_assert_idle(w);
}

/* Its cancel does not start while the try is under way that the log knows nothing of. */
static void a_rollback_waits_for_a_try_ahead(void **state)
{
    struct world *w = *state;
    open_two(w, (struct executor_config){.report_lazy_ms = 20});
    move(w, "t");
    until(w, fake.waiting == 1);
    succeed();
    world_run(w, COMMAND_TXN_ROLLBACK, "{'xid':'t'}");
    until(w, fake.waiting == 2 || world_metrics(w).reporting == 0);
    world_turns(w, 20);
    for (struct databases_request *r = fake.first; r != NULL; r = r->next)
        assert_true(r->op == SM_OP_TRY || strcmp(r->url, "xa://a") == 0);
    while (!world_stands(w, "t", "ROLLED_BACK")) {
        until(w, fake.waiting > 0 || world_stands(w, "t", "ROLLED_BACK"));
        if (fake.waiting > 0)
            succeed();
    }
    assert_int_equal(fake.calls, 4);
}

static void the_try_of_a_service_counts_only_if_its_branch_is_prepared(void **state)
{
    static const struct {
        struct databases_answer answer;
        const char *stands, *error;
    } rows[] = {
        {{.outcome = SM_OUTCOME_SUCCESS, .evidence = DATABASES_PREPARED}, "COMMITTING", ""},
        {{.outcome = SM_OUTCOME_SUCCESS, .evidence = DATABASES_ABSENT},
         "ROLLING_BACK",
         "the service answered success, but the branch is not prepared"},
        {{.outcome = SM_OUTCOME_ERROR, .error = "down"},
         "RUNNING",
         "cannot verify that the branch is prepared: down"},
    };
    struct world *w = *state;
    open_two(w, (struct executor_config){0});
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        char xid[16];
        snprintf(xid, sizeof(xid), "t%zu", i);
        world_run(w, COMMAND_TXN_BEGIN,
                  "{'xid':'%s','mode':'XA','execute':true,'branches':["
                  "{'branch':'x','resource':'b','tryUrl':'http://127.0.0.1:%u/ok'}]}",
                  xid, w->p.port);
        until(w, fake.waiting == i + 1 && fake.first->op == SM_OP_QUERY);
        assert_string_equal(fake.first->url, "xa://b");
        answer(rows[i].answer);
        until(w, world_metrics(w).reporting == 0 && fake.waiting == (i < 2 ? i + 1 : i));
        assert_true(world_stands(w, xid, rows[i].stands));
        assert_string_equal(w->error, rows[i].error);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_database_is_called_and_its_answer_reported, world_setup,
                                        world_teardown),
        cmocka_unit_test_setup_teardown(a_sealed_payload_is_opened_for_the_database, world_setup,
                                        world_teardown),
        cmocka_unit_test_setup_teardown(an_error_is_followed_by_another_call, world_setup, world_teardown),
        cmocka_unit_test_setup_teardown(a_database_has_its_slots_and_names_keep_their_case, world_setup,
                                        world_teardown),
        cmocka_unit_test_setup_teardown(a_try_holds_up_no_confirm, world_setup, world_teardown),
        cmocka_unit_test_setup_teardown(a_database_that_is_gone_is_left_alone, world_setup, world_teardown),
        cmocka_unit_test_setup_teardown(another_end_than_decided_is_told_and_counts_as_done, world_setup,
                                        world_teardown),
        cmocka_unit_test_setup_teardown(faults_are_simulated_for_databases_too, world_setup, world_teardown),
        cmocka_unit_test_setup_teardown(a_node_that_leads_no_more_drops_its_calls, world_setup,
                                        world_teardown),
        cmocka_unit_test_setup_teardown(the_next_database_does_not_wait_for_the_log, world_setup,
                                        world_teardown),
        cmocka_unit_test_setup_teardown(both_tries_may_be_one_report, world_setup, world_teardown),
        cmocka_unit_test_setup_teardown(a_full_database_is_called_when_its_turn_comes, world_setup,
                                        world_teardown),
        cmocka_unit_test_setup_teardown(a_rollback_waits_for_a_try_ahead, world_setup, world_teardown),
        cmocka_unit_test_setup_teardown(the_try_of_a_service_counts_only_if_its_branch_is_prepared,
                                        world_setup, world_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
