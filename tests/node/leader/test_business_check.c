/* businessData is checked against the parameters of its business type, in plain text and encrypted. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/codec/bytes.h"
#include "harness.h"
#include "node/leader/checks/business_check.h"

static struct harness h;
static char key_file[] = "/tmp/assent-keys-XXXXXX";

#define TYPE(parameters) "{'mode':'SAGA','steps':[{}],'parameters':[" parameters "]}"
#define AMOUNT(minimum)  TYPE("{'name':'amount','type':'integer','minimum':" minimum "}")
#define EXECUTE          "/api/v1/business/t/execute"

/* With " in place of '; borrowed until the next call. */
static const char *quote(const char *json)
{
    static char text[2048];
    snprintf(text, sizeof text, "%s", json);
    for (char *c = text; (c = strchr(c, '\'')) != NULL;)
        *c = '"';
    return text;
}

/* All requests go to the follower, and in a namespace. */
#define SHOP "X-Assent-Namespace: shop\r\n"

static void put_type(const char *body, int status, const char *part)
{
    reply_expect(http_call(&h, 1, "PUT", "/api/v1/business/t", SHOP, quote(body)), status, part);
}

/* `error` NULL: it is accepted. */
static void execute(const char *data, const char *error)
{
    char body[1024];
    snprintf(body, sizeof body, "{'businessData':%s}", data);
    struct reply r = http_call(&h, 1, "POST", EXECUTE, SHOP, quote(body));
    if (r.status != (error != NULL ? 400 : 200) || (error != NULL && strstr(r.body, error) == NULL))
        fail_msg("%s: %d %s", data, r.status, r.body);
    reply_free(&r);
}

static void values_are_held_against_types_and_bounds(void **state)
{
    (void)state;
    static const char *const rows[][2] = {
        {"{'n':1}", NULL},
        {"{'n':9007199254740992}", NULL},
        {"{'n':9007199254740993}", "businessData.n must be at most 9007199254740992"},
        {"{'n':-9000}", "businessData.n must be at least 1"},
        {"{'n':-0}", "must be at least 1"},
        {"{'n':1.5}", "businessData.n must be an integer"},
        {"{'n':1e2}", "must be an integer"},
        {"{'n':'1'}", "must be an integer"},
        {"{'n':null}", "must be an integer"},
        {"{}", "businessData.n is missing"},
        {"{'n':1,'N':-1}", "does not declare"},
        {"[1]", "must be a JSON object"},
        {"'text'", "must be a JSON object"},
        {"{'n':1,'x':null}", NULL},
        {"{'n':1,'x':-0.500}", NULL},
        {"{'n':1,'x':10}", NULL},
        {"{'n':1,'x':1025e-2}", NULL},
        {"{'n':1,'x':-0.51}", "businessData.x must be at least -0.5"},
        {"{'n':1,'x':-1e1}", "must be at least -0.5"},
        {"{'n':1,'x':10.26}", "must be at most 10.25"},
        {"{'n':1,'x':0.005}", "must have at most 2 decimal places"},
        {"{'n':1,'x':1e-999}", "has too large an exponent"},
        {"{'n':1,'户名':'张三'}", NULL},
        {"{'n':1,'\\u6237\\u540d':'\\u5f20\\ud840\\udc00'}", NULL},
        {"{'n':1,'户名':'张三丰'}", "businessData.户名 must have a length of at most 2"},
        {"{'n':1,'户名':''}", "must have a length of at least 1"},
        {"{'n':1,'a':[[1,2]],'b':false,'o':{}}", NULL},
        {"{'n':1,'a':[1,2]}", "businessData.a must have a length of at most 1"},
        {"{'n':1,'b':0}", "must be a boolean"},
        {"{'n':1,'o':[]}", "must be an object"},
    };
    put_type(
        TYPE("{'name':'n','type':'integer','minimum':1,'maximum':9007199254740992},"
             "{'name':'x','type':'number','minimum':-0.5,'maximum':10.25,'scale':2,'optional':true},"
             "{'name':'户名','type':'string','minLength':1,'maxLength':2,'optional':true},"
             "{'name':'a','type':'array','maxLength':1,'optional':true},"
             "{'name':'b','type':'boolean','optional':true},{'name':'o','type':'object','optional':true}"),
        200, NULL);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        execute(rows[i][0], rows[i][1]);
    reply_expect(http_call(&h, 1, "POST", EXECUTE, SHOP, "{}"), 400, "businessData.n is missing");
    reply_expect(http_call(&h, 1, "GET", "/api/v1/statistics", SHOP, NULL), 200, "\"total\":9,");
    execute("{'n':1,'card-4711':1}", h.node[0].seal != NULL ? "does not declare\"" : "card-4711");
}

/* HTTP refuses these bodies itself, but the native protocol carries any text. */
static void ambiguous_data_is_refused(void **state)
{
    (void)state;
    static const char declared[] = "\x91\x92\xa1n\xa7integer";
    struct codec_arena arena;
    char why[128];
    codec_arena_init(&arena);
    const struct codec_node *parameters = codec_parse(&arena, bytes_of(declared));
    assert_true(business_check_data(parameters, bytes_of(" {\"n\": 1} "), false, why, sizeof why));
    assert_false(
        business_check_data(parameters, bytes_of("{\"n\":1,\"\\u006e\":-1}"), false, why, sizeof why));
    assert_string_equal(why, "businessData.n is given twice");
    assert_false(business_check_data(parameters, bytes_of("{\"n\":1-9}"), false, why, sizeof why));
    assert_string_equal(why, "businessData must be a JSON object");
    codec_arena_close(&arena);
}

static void a_declaration_is_validated_and_shown(void **state)
{
    (void)state;
    static const char *const rows[][2] = {
        {TYPE("{'name':'a','type':'money'}"), "parameters[0]: type must be"},
        {TYPE("{'name':'a'}"), "type"},
        {TYPE("{'name':'a','type':'string','minimum':1}"), "apply to the types integer and number"},
        {TYPE("{'name':'a','type':'number','minimum':'1'}"), "must be numbers without an exponent"},
        {TYPE("{'name':'a','type':'number','maximum':1e3}"), "must be numbers without an exponent"},
        {TYPE("{'name':'a','type':'number','minimum':-1,'maximum':-1.1}"), "minimum is greater than maximum"},
        {TYPE("{'name':'a','type':'integer','scale':2}"), "scale applies"},
        {TYPE("{'name':'a','type':'integer','maxLength':2}"), "apply to the types string and array"},
        {TYPE("{'name':'a','type':'array','minLength':3,'maxLength':2}"), "minLength is greater"},
        {TYPE("{'name':'a','type':'array'},{'name':'a','type':'array'}"),
         "parameters[1]: the name is declared twice"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        put_type(rows[i][0], 400, rows[i][1]);
#define SHOWN                                                                                                \
    "{'name':'a','type':'number','minimum':0.10,'maximum':null,'scale':null,'minLength':null,'maxLength':"   \
    "null,'optional':false}"
    put_type(TYPE("{'name':'a','type':'NUMBER','minimum':0.10}"), 200, NULL);
    reply_expect(http_call(&h, 1, "GET", "/api/v1/business/t", SHOP, NULL), 200,
                 quote("'parameters':[" SHOWN "]"));
    put_type(TYPE(SHOWN), 200, NULL);
    execute("{'a':0.09}", "must be at least 0.10");
    put_type("{'mode':'SAGA','steps':[{}]}", 200, NULL);
    execute("{'a':0.09}", NULL);
}

static void a_repetition_gets_its_answer_after_the_type_has_changed(void **state)
{
    (void)state;
    for (int i = 0; i < 2; i++) {
        put_type(i == 0 ? AMOUNT("1") : AMOUNT("10"), 200, NULL);
        reply_expect(
            http_call(&h, 1, "POST", EXECUTE, SHOP, quote("{'xid':'x','businessData':{'amount':5}}")), 200,
            NULL);
        reply_expect(http_call(&h, 1, "POST", EXECUTE, SHOP "Idempotency-Key: k\r\n",
                               quote("{'businessData':{'amount':5}}")),
                     200, NULL);
    }
    execute("{'amount':5}", "must be at least 10");
}

/* The change is in the log before the execution, but is not applied yet when the leader checks. */
static void a_concurrent_change_of_the_type_counts(void **state)
{
    (void)state;
    static const struct {
        const char *type, *key;
        int status;
    } rows[] = {{AMOUNT("10"), "Idempotency-Key: a\r\n", 400}, {AMOUNT("1"), "Idempotency-Key: b\r\n", 200}};
    for (size_t i = 0; i < 2; i++) {
        struct client admin, user;
        struct reply reply;
        const uint64_t before = fake_proposed(h.node[0].log);
        client_open(&admin, &h, 0, false);
        client_open(&user, &h, 0, false);
        fake_hold(h.node[0].log);
        client_ask(&admin, "PUT", "/api/v1/business/t", NULL, quote(rows[i].type));
        harness_until(&h, fake_proposed(h.node[0].log) > before);
        client_ask(&user, "POST", EXECUTE, rows[i].key, quote("{'businessData':{'amount':5}}"));
        harness_until(&h, fake_proposed(h.node[0].log) > before + 1);
        fake_release(h.node[0].log, 0);
        client_wait(&admin, &reply);
        reply_expect(reply, 200, NULL);
        client_wait(&user, &reply);
        reply_expect(reply, rows[i].status, NULL);
        client_close(&admin);
        client_close(&user);
    }
}

static int start_plain(void **state)
{
    (void)state;
    harness_start(&h, 2, (const char *const[]){"--drain-ms", "0", NULL});
    return 0;
}

static int start_encrypted(void **state)
{
    (void)state;
    const int fd = mkstemp(key_file);
    assert_true(dprintf(fd, "1 %0128d\n", 7) > 0);
    close(fd);
    harness_start(&h, 2, (const char *const[]){"--drain-ms", "0", "--seal-key-file", key_file, NULL});
    return unlink(key_file);
}

static int stop(void **state)
{
    (void)state;
    harness_stop(&h);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(values_are_held_against_types_and_bounds, start_plain, stop),
        cmocka_unit_test_setup_teardown(values_are_held_against_types_and_bounds, start_encrypted, stop),
        cmocka_unit_test_setup_teardown(a_declaration_is_validated_and_shown, start_plain, stop),
        cmocka_unit_test_setup_teardown(a_repetition_gets_its_answer_after_the_type_has_changed, start_plain,
                                        stop),
        cmocka_unit_test_setup_teardown(a_concurrent_change_of_the_type_counts, start_plain, stop),
        cmocka_unit_test(ambiguous_data_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
