/* Claims about the interface for DTM's clients (docs/migrate/dtm.md): what query shows,
 * and waiting for a result.
 *
 * The nodes run over the fake log.  Nothing is called: the URLs are empty, which counts as done
 * at once, or lead to a port nobody listens on. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "dtm_nodes.h"

const struct nodes nodes = {.n = 3, .options = {DTM_OPTIONS, "--request-timeout-ms", "1500"}};

/* ---- positions of branches ---- */

static void rows_stand_in_dtms_order(void **state)
{
    (void)state;
    json_t *root, *row;
    expect(post(0, "submit",
                "{\"gid\":\"$\",\"trans_type\":\"saga\",\"steps\":[{},{}],\"payloads\":[\"a\",\"\"]}",
                "rows"),
           "submit", 200, NULL);
    expect_statuses("rows", "psps/succeed");
    root = query("rows");
    static const char *const want[][2] = {
        {"01", "compensate"}, {"01", "action"}, {"02", "compensate"}, {"02", "action"}};
    size_t i;
    json_array_foreach(json_object_get(root, "branches"), i, row)
    {
        assert_string_equal(json_string_value(json_object_get(row, "branch_id")), want[i][0]);
        assert_string_equal(json_string_value(json_object_get(row, "op")), want[i][1]);
    }
    assert_string_equal(
        json_string_value(json_object_get(json_array_get(json_object_get(root, "branches"), 0), "bin_data")),
        "YQ==");
    assert_int_equal(json_array_size(json_object_get(json_object_get(root, "transaction"), "steps")), 2);
    json_decref(root);
    expect(post(0, "prepare", BARE("xa"), "rowx"), "prepare", 200, NULL);
    expect(post(0, "registerXaBranch", BRANCH("xa", ""), "rowx"), "register", 200, NULL);
    expect(post(0, "abort", BARE("xa"), "rowx"), "abort", 200, NULL);
    expect_statuses("rowx", "sp/failed");
    root = query("rowx");
    assert_string_equal(
        json_string_value(json_object_get(json_array_get(json_object_get(root, "branches"), 0), "op")),
        "rollback");
    assert_string_equal(
        json_string_value(json_object_get(json_array_get(json_object_get(root, "branches"), 1), "op")),
        "commit");
    json_decref(root);
}

static void query_knows_what_is_not_there(void **state)
{
    (void)state;
    struct reply r = http_call(&h, 1, "GET", DTM "/query?gid=nothing", NULL, NULL);
    assert_string_equal(r.body, "{\"branches\":[],\"transaction\":null}");
    expect(r, "query", 200, NULL);
    expect(http_call(&h, 1, "GET", DTM "/query", NULL, NULL), "no gid", 500, "gid");
    expect(http_call(&h, 1, "GET", DTM "/all?gid=nothing", NULL, NULL), "all", 200, "\"transactions\":null");
}

static void options_and_reasons_are_shown(void **state)
{
    (void)state;
    expect(post(0, "prepare",
                "{\"gid\":\"$\",\"trans_type\":\"tcc\",\"wait_result\":true,\"timeout_to_fail\":7,"
                "\"branch_headers\":{\"K\":\"v\"},\"custom_data\":\"{\\\"a\\\":1}\"}",
                "shown"),
           "prepare", 200, NULL);
    expect(
        post(0, "abort", "{\"gid\":\"$\",\"trans_type\":\"tcc\",\"rollback_reason\":\"no stock\"}", "shown"),
        "abort", 200, NULL);
    json_t *root = query("shown"), *t = json_object_get(root, "transaction");
    assert_string_equal(member(root, "transaction", "rollback_reason"), "no stock");
    assert_string_equal(member(root, "transaction", "custom_data"), "{\"a\":1}");
    assert_string_equal(member(root, "transaction", "protocol"), "http");
    assert_int_equal(json_integer_value(json_object_get(t, "timeout_to_fail")), 7);
    assert_int_equal(json_integer_value(json_object_get(t, "next_cron_interval")), 7); /* the base interval */
    assert_true(json_is_true(json_object_get(t, "wait_result")));
    assert_true(json_is_false(json_object_get(t, "concurrent")));
    assert_string_equal(member(t, "branch_headers", "K"), "v");
    assert_has(member(root, "transaction", "options"), "\"wait_result\":true");
    assert_string_not_equal(member(root, "transaction", "rollback_time"), "");
    json_decref(root);
}

/* Theirs is the nearest word for what is tried, confirmed and cancelled. */
static void an_at_appears_as_a_tcc(void **state)
{
    (void)state;
    expect(http_call(&h, 0, "POST", "/api/v1/transaction/begin", NULL, "{\"xid\":\"at\",\"mode\":\"AT\"}"),
           "begin", 200, "\"mode\":\"AT\"");
    json_t *root = query("at");
    assert_string_equal(member(root, "transaction", "trans_type"), "tcc");
    json_decref(root);
    expect(post(0, "abort", BARE("tcc"), "at"), "abort", 200, "SUCCESS");
}

/* ---- waiting for a result ---- */

static void a_result_is_waited_for(void **state)
{
    (void)state;
    static const struct {
        const char *name, *body;
        int status;
        const char *part;
    } rows[] = {
        {"a saga that succeeds",
         "{\"gid\":\"$\",\"trans_type\":\"saga\",\"wait_result\":true,\"steps\":[{}],\"payloads\":[\"\"]}",
         200, "SUCCESS"},
        {"a saga whose call fails",
         "{\"gid\":\"$\",\"trans_type\":\"saga\",\"wait_result\":true,\"steps\":[{\"action\":\"" NOBODY
         "\"}],\"payloads\":[\"\"]}",
         425, "ONGOING"},
        {"a msg whose call fails",
         "{\"gid\":\"$\",\"trans_type\":\"msg\",\"wait_result\":true,\"steps\":[{\"action\":\"" NOBODY
         "\"}],\"payloads\":[\"\"]}",
         500, "message"},
        {"a msg that waits itself",
         "{\"gid\":\"$\",\"trans_type\":\"msg\",\"wait_result\":true,\"steps\":[{\"action\":\"" NOBODY
         "\"}],\"payloads\":[\"\"],\"custom_data\":\"{\\\"delay\\\":60}\"}",
         425, "ONGOING"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        for (int node = 0; node < 3; node++) {
            char gid[32];
            snprintf(gid, sizeof gid, "w%zu-%d", i, node);
            expect(post(node, "submit", rows[i].body, gid), rows[i].name, rows[i].status, rows[i].part);
        }
    for (int node = 0; node < 3; node++) {
        char gid[32];
        snprintf(gid, sizeof gid, "wt%d", node);
        expect(post(node, "prepare", "{\"gid\":\"$\",\"trans_type\":\"tcc\",\"wait_result\":true}", gid),
               "prepare", 200, NULL);
        expect(post(node, "registerBranch", BRANCH("tcc", NOBODY), gid), "register", 200, NULL);
        /* the flag of the prepare counts for an abort */
        expect(post(node, "abort", BARE("tcc"), gid), "abort", 500, "message");
        expect_statuses(gid, "pp/aborting");
        snprintf(gid, sizeof gid, "wn%d", node);
        expect(post(node, "prepare", BARE("tcc"), gid), "prepare", 200, NULL);
        expect(post(node, "registerBranch", BRANCH("tcc", NOBODY), gid), "register", 200, NULL);
        expect(post(node, "abort", "{\"gid\":\"$\",\"trans_type\":\"tcc\",\"wait_result\":true}", gid),
               "abort", 200, NULL);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(rows_stand_in_dtms_order),      cmocka_unit_test(query_knows_what_is_not_there),
        cmocka_unit_test(options_and_reasons_are_shown), cmocka_unit_test(an_at_appears_as_a_tcc),
        cmocka_unit_test(a_result_is_waited_for),
    };
    return cmocka_run_group_tests(tests, nodes_start, nodes_stop);
}
