/* Ordering keys, and messages that a registered database decides. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "sm_harness.h"

#define STEP     "'steps':[{'actionUrl':'http://p/a'}]"
#define OPERATOR "'by':'ann','reason':'r'"
#define OUTBOX   "'resource':'db','databaseIdentity':'id','databaseLocation':'here'," STEP

__attribute__((format(printf, 3, 4))) static int run(struct sm_harness *h, uint32_t type, const char *format,
                                                     ...)
{
    char args[512];
    va_list list;
    va_start(list, format);
    vsnprintf(args, sizeof args, format, list);
    va_end(list);
    return sm_run(h, type, args);
}
#define OK(...) assert_int_equal(run(h, __VA_ARGS__), ASSENT_OK)

static void submit(struct sm_harness *h, const char *xid, const char *key)
{
    OK(COMMAND_MESSAGE_SUBMIT, "{'xid':'%s','orderingKey':'%s'," STEP "}", xid, key);
}

static void prepare(struct sm_harness *h, const char *xid, const char *key)
{
    OK(COMMAND_MESSAGE_PREPARE, "{'xid':'%s','orderingKey':'%s','timeoutMs':0," STEP "}", xid, key);
}

static void act(struct sm_harness *h, const char *xid, const char *action)
{
    OK(COMMAND_TXN_ACT, "{'xid':'%s','act':'%s'," OPERATOR "}", xid, action);
}

/* The xids that have a call planned, in the order of the calls. */
static const char *list_due(struct sm_harness *h)
{
    static char text[512];
    struct sm_work_cursor c = {0};
    struct sm_work w;
    size_t size = 0;
    text[0] = 0;
    sm_work_begin(h->sm, &c);
    while (sm_work_next(h->sm, &c, INT64_MAX - 1, &w)) {
        const struct assent_bytes xid = sm_work_xid(&w, NULL);
        size += (size_t)snprintf(text + size, sizeof text - size, "%s%.*s", size > 0 ? " " : "",
                                 (int)xid.size, (const char *)xid.base);
    }
    sm_work_end(h->sm, &c);
    return text;
}

static void show(struct sm_harness *h, const char *xid)
{
    char args[64];
    snprintf(args, sizeof args, "{'xid':'%s'}", xid);
    assert_int_equal(sm_ask(h, QUERY_TXN, args), ASSENT_OK);
}

static void report(struct sm_harness *h, const char *xid, enum sm_op op, enum sm_outcome outcome)
{
    show(h, xid);
    const unsigned attempt = (unsigned)sm_uint(h, op == SM_OP_QUERY ? "queries" : "branches.0.attempts");
    OK(COMMAND_BRANCH_REPORT,
       "{'xid':'%s','branch':'%s','op':%d,'attempt':%u,'success':false,'outcome':%d%s}", xid,
       op == SM_OP_QUERY ? "00" : "01", op, attempt, outcome,
       outcome == SM_OUTCOME_SUCCESS ? "" : ",'error':'down'");
}

static void deliver(struct sm_harness *h, const char *xid)
{
    report(h, xid, SM_OP_ACTION, SM_OUTCOME_SUCCESS);
}

static uint64_t count_blocked(struct sm_harness *h)
{
    assert_int_equal(sm_ask(h, QUERY_TXN_COUNTS, "{'all':true}"), ASSENT_OK);
    return sm_uint(h, "orderingKeysBlocked");
}

static void assert_no_keys(struct sm_harness *h)
{
    assert_int_equal(count_blocked(h), 0);
    assert_int_equal(sm_ask(h, QUERY_ORDERING_KEYS, "{}"), ASSENT_OK);
    assert_int_equal(sm_count(h, "keys"), 0);
}

static void a_failing_key_holds_up_only_itself(void **state)
{
    struct sm_harness *h = *state;
    submit(h, "z", "k");
    submit(h, "y", "k");
    assert_string_equal(sm_text(h, "waitsFor"), "z");
    submit(h, "x", "k");
    submit(h, "other", "k2");
    assert_string_equal(list_due(h), "z other");
    assert_int_equal(
        run(h, COMMAND_BRANCH_REPORT, "{'xid':'y','branch':'01','op':3,'attempt':0,'success':true}"),
        ASSENT_REPORT_STALE);
    report(h, "z", SM_OP_ACTION, SM_OUTCOME_ERROR);
    deliver(h, "other");
    sm_reincarnate(h);
    assert_int_equal(count_blocked(h), 1);
    assert_int_equal(sm_ask(h, QUERY_ORDERING_KEYS, "{'blocked':true}"), ASSENT_OK);
    assert_int_equal(sm_count(h, "keys"), 1);
    assert_string_equal(sm_text(h, "keys.0.orderingKey"), "k");
    assert_string_equal(sm_text(h, "keys.0.xid"), "z");
    assert_string_equal(sm_text(h, "keys.0.lastError"), "down");
    assert_int_equal(sm_uint(h, "keys.0.messageCount"), 3);
    act(h, "x", "retry");
    assert_string_equal(list_due(h), "z");
    OK(COMMAND_TXN_ACT, "{'xid':'z','act':'skip','branch':'01'," OPERATOR "}");
    assert_int_equal(count_blocked(h), 0);
    assert_string_equal(list_due(h), "y");
    act(h, "y", "force");
    assert_string_equal(list_due(h), "x");
    deliver(h, "x");
    assert_no_keys(h);
}

static void the_executor_gets_the_key(void **state)
{
    struct sm_harness *h = *state;
    struct sm_work_cursor c = {0};
    struct sm_work w;
    submit(h, "a", "order-7");
    sm_work_begin(h->sm, &c);
    assert_true(sm_work_next(h->sm, &c, INT64_MAX - 1, &w));
    sm_work_load(h->sm, &c, &w);
    assert_int_equal(w.ordering_key.size, 7);
    assert_memory_equal(w.ordering_key.base, "order-7", 7);
    sm_work_end(h->sm, &c);
}

static void a_prepared_message_keeps_its_position_until_a_requeue(void **state)
{
    struct sm_harness *h = *state;
    prepare(h, "a", "k");
    prepare(h, "b", "k");
    submit(h, "c", "k");
    OK(COMMAND_MESSAGE_SUBMIT, "{'xid':'b'}");
    assert_string_equal(list_due(h), "");
    OK(COMMAND_MESSAGE_REQUEUE, "{'xid':'a'}");
    OK(COMMAND_MESSAGE_REQUEUE, "{'xid':'b'}"); /* decided: it stays first */
    OK(COMMAND_MESSAGE_SUBMIT, "{'xid':'a'}");
    assert_string_equal(list_due(h), "b");
    deliver(h, "b");
    assert_string_equal(list_due(h), "c");
    deliver(h, "c");
    deliver(h, "a");
    assert_no_keys(h);
    assert_int_equal(run(h, COMMAND_MESSAGE_REQUEUE, "{'xid':'unknown'}"), ASSENT_TXN_NOT_FOUND);
}

static void the_key_is_part_of_the_content_and_of_a_namespace(void **state)
{
    struct sm_harness *h = *state;
    submit(h, "a", "k");
    submit(h, "a", "k");
    assert_int_equal(run(h, COMMAND_MESSAGE_SUBMIT, "{'xid':'a','orderingKey':'l'," STEP "}"), ASSENT_EXISTS);
    assert_int_equal(run(h, COMMAND_MESSAGE_SUBMIT, "{'xid':'a'," STEP "}"), ASSENT_EXISTS);
    assert_int_equal(run(h, COMMAND_MESSAGE_SUBMIT, "{'xid':'a','orderingKey':'k'}"), ASSENT_INVALID);
    h->session.ns = (struct assent_bytes){(const uint8_t *)"shop", 4};
    submit(h, "b", "k");
    submit(h, "c", "k0");
    submit(h, "d", "l");
    assert_string_equal(list_due(h), "a b c d");
    assert_int_equal(sm_ask(h, QUERY_ORDERING_KEYS, "{'limit':1,'after':'k'}"), ASSENT_OK);
    assert_string_equal(sm_text(h, "keys.0.xid"), "c");
    assert_string_equal(sm_text(h, "next"), "k0");
    assert_int_equal(sm_ask(h, QUERY_ORDERING_KEYS, "{'orderingKey':'k'}"), ASSENT_OK);
    assert_int_equal(sm_count(h, "keys"), 1);
    assert_string_equal(sm_text(h, "keys.0.xid"), "b");
}

/* Whatever senders and operators do, exactly the first unfinished message of the model is due, if
 * it can be. */
static void random_operations_agree_with_a_list(void **state)
{
    struct sm_harness *h = *state;
    struct {
        char xid[16];
        bool submitted, paused;
    } queue[8];
    uint32_t n = 0, seed = 1;
    for (uint32_t round = 0; round < 1500; round++) {
        const uint32_t choice = (uint32_t)rand_r(&seed) % 8, i = n > 0 ? (uint32_t)rand_r(&seed) % n : 0;
        uint32_t leaves = UINT32_MAX;
        if (n == 0 || (choice <= 1 && n < 7)) {
            snprintf(queue[n].xid, sizeof queue[n].xid, "m%u", round);
            queue[n].submitted = choice == 0;
            queue[n].paused = false;
            (choice == 0 ? submit : prepare)(h, queue[n++].xid, "k");
        } else if (choice == 2) {
            act(h, queue[i].xid, queue[i].paused ? "resume" : "pause");
            queue[i].paused = !queue[i].paused;
        } else if (choice == 3 && !queue[i].paused) {
            OK(COMMAND_MESSAGE_SUBMIT, "{'xid':'%s'}", queue[i].xid);
            queue[i].submitted = true;
        } else if (choice == 4 && !queue[i].submitted) {
            OK(COMMAND_MESSAGE_REQUEUE, "{'xid':'%s'}", queue[i].xid);
            queue[n++] = queue[i];
            leaves = i;
        } else if (choice == 5) {
            act(h, queue[i].xid, queue[i].submitted ? "force" : "back");
            leaves = i;
        } else if (queue[0].submitted && !queue[0].paused) {
            deliver(h, queue[0].xid);
            leaves = 0;
        }
        if (leaves < n)
            memmove(&queue[leaves], &queue[leaves + 1], (--n - leaves) * sizeof queue[0]);
        assert_string_equal(list_due(h), n > 0 && queue[0].submitted && !queue[0].paused ? queue[0].xid : "");
        assert_int_equal(count_blocked(h), n > 0 && queue[0].paused);
        assert_int_equal(sm_ask(h, QUERY_ORDERING_KEYS, "{}"), ASSENT_OK);
        assert_int_equal(sm_uint(h, "keys.0.messageCount"), n);
    }
}

/* ---- the sender's database ---- */

static int bind_database(struct sm_harness *h, const char *identity, const char *location)
{
    assert_int_equal(sm_ask(h, QUERY_RESOURCES, "{'resource':'db'}"), ASSENT_OK);
    return run(h, COMMAND_RESOURCE_BIND, "{'resource':'db','revision':%llu,'identity':'%s','location':'%s'}",
               (unsigned long long)sm_uint(h, "revision"), identity, location);
}

static void register_database(struct sm_harness *h)
{
    OK(COMMAND_RESOURCE_PUT, "{'resource':'db','kind':'mariadb','address':'/s','user':'u'}");
}

static void a_sender_in_another_database_is_refused(void **state)
{
    struct sm_harness *h = *state;
    assert_int_equal(run(h, COMMAND_MESSAGE_PREPARE, "{" OUTBOX "}"), ASSENT_NOT_FOUND);
    OK(COMMAND_RESOURCE_PUT, "{'resource':'db','kind':'application'}");
    assert_int_equal(run(h, COMMAND_MESSAGE_PREPARE, "{" OUTBOX "}"), ASSENT_INVALID);
    register_database(h);
    assert_int_equal(run(h, COMMAND_MESSAGE_PREPARE, "{" OUTBOX "}"), ASSENT_CONFLICT);
    assert_int_equal(bind_database(h, "other", "here"), ASSENT_OK);
    assert_int_equal(run(h, COMMAND_MESSAGE_PREPARE, "{" OUTBOX "}"), ASSENT_CONFLICT);
    assert_int_equal(bind_database(h, "id", "the original"), ASSENT_OK);
    assert_int_equal(run(h, COMMAND_MESSAGE_PREPARE, "{" OUTBOX "}"), ASSENT_CONFLICT);
    assert_non_null(strstr(sm_detail(h), "another database"));
    assert_int_equal(bind_database(h, "id", "here"), ASSENT_OK);
    assert_int_equal(run(h, COMMAND_MESSAGE_PREPARE, "{'resource':'db'," STEP "}"), ASSENT_INVALID);
    assert_int_equal(run(h, COMMAND_MESSAGE_PREPARE, "{'timeoutMs':0," OUTBOX "}"), ASSENT_INVALID);
    assert_int_equal(run(h, COMMAND_MESSAGE_PREPARE, "{'queryUrl':'http://q'," OUTBOX "}"), ASSENT_INVALID);
    assert_int_equal(run(h, COMMAND_MESSAGE_PREPARE, "{'queryUrl':'xa://db'," STEP "}"), ASSENT_INVALID);
    assert_string_equal(list_due(h), "");
}

static void only_the_database_or_an_operator_decides(void **state)
{
    struct sm_harness *h = *state;
    register_database(h);
    assert_int_equal(bind_database(h, "id", "here"), ASSENT_OK);
    for (int i = 0; i < 2; i++) {
        OK(COMMAND_MESSAGE_PREPARE, "{'xid':'a','orderingKey':'k'," OUTBOX "}");
        assert_memory_equal(sm_text(h, "guardKey"), "a\x1f", 2);
    }
    assert_true(sm_next_work_us(h->sm) > sm_time_us(h->sm));
    OK(COMMAND_MESSAGE_SUBMIT, "{'xid':'a'}");
    assert_string_equal(sm_text(h, "status"), "ACTIVE");
    assert_true(sm_next_work_us(h->sm) == sm_time_us(h->sm));
    assert_int_equal(run(h, COMMAND_TXN_ROLLBACK, "{'xid':'a'}"), ASSENT_CONFLICT);
    for (int i = 0; i < 3; i++) {
        report(h, "a", SM_OP_QUERY, SM_OUTCOME_ONGOING);
        assert_true(sm_next_work_us(h->sm) <= sm_time_us(h->sm) + 1500000);
    }
    sm_reincarnate(h);
    assert_int_equal(count_blocked(h), 1);
    assert_int_equal(bind_database(h, "other", "there"), ASSENT_CONFLICT);
    assert_int_equal(run(h, COMMAND_RESOURCE_REMOVE, "{'resource':'db'}"), ASSENT_CONFLICT);
    OK(COMMAND_MESSAGE_PREPARE, "{'xid':'b','orderingKey':'k'," OUTBOX "}");
    OK(COMMAND_MESSAGE_PREPARE, "{'xid':'c','orderingKey':'k'," OUTBOX "}");
    report(h, "b", SM_OP_QUERY, SM_OUTCOME_SUCCESS);
    OK(COMMAND_TXN_ACT, "{'xid':'c','act':'skip','branch':'00'," OPERATOR "}");
    assert_string_equal(list_due(h), "a");
    report(h, "a", SM_OP_QUERY, SM_OUTCOME_FAILURE);
    show(h, "a");
    assert_string_equal(sm_text(h, "status"), "ROLLED_BACK");
    OK(COMMAND_RESOURCE_REMOVE, "{'resource':'db'}");
    deliver(h, "b");
    deliver(h, "c");
    assert_no_keys(h);
}

static void only_a_stored_message_may_name_its_database(void **state)
{
    struct sm_harness *h = *state;
    register_database(h);
    assert_int_equal(bind_database(h, "id", "here"), ASSENT_OK);
    OK(COMMAND_MESSAGE_PREPARE, "{'xid':'stored'," OUTBOX "}");
    OK(COMMAND_FEATURE_LEVEL, "{'level':%d}", LEVEL_NO_PREPARED_OUTBOX);
    OK(COMMAND_MESSAGE_PREPARE, "{'xid':'stored'," OUTBOX "}");
    assert_int_equal(run(h, COMMAND_MESSAGE_PREPARE, "{'xid':'new'," OUTBOX "}"), ASSENT_INVALID);
    assert_non_null(strstr(sm_detail(h), "outbox table"));
}

static int set_up(void **state)
{
    return sm_harness_setup(state) != 0 ? -1 : sm_run(*state, COMMAND_FEATURE_LEVEL, "{'level':13}");
}

int main(void)
{
#define T(f) cmocka_unit_test_setup_teardown(f, set_up, sm_harness_teardown)
    static const struct CMUnitTest tests[] = {
        T(a_failing_key_holds_up_only_itself),
        T(the_executor_gets_the_key),
        T(a_prepared_message_keeps_its_position_until_a_requeue),
        T(the_key_is_part_of_the_content_and_of_a_namespace),
        T(random_operations_agree_with_a_list),
        T(a_sender_in_another_database_is_refused),
        T(only_the_database_or_an_operator_decides),
        T(only_a_stored_message_may_name_its_database),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
