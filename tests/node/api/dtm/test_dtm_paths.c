/* Claims about the interface for DTM's clients (docs/migrate/dtm.md): topics, workflows,
 * JSON-RPC and namespaces.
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
#include "free_port.h"

const struct nodes nodes = {.n = 3, .options = {DTM_OPTIONS, "--request-timeout-ms", "1500"}};

/* ---- topics ---- */

static void topics_are_kept_and_expanded(void **state)
{
    (void)state;
    static const struct {
        const char *method, *path;
        int status;
        const char *part;
    } rows[] = {
        {"GET", "/subscribe?topic=&url=http://a/", 500, "topic"},
        {"GET", "/subscribe?topic=t&url=", 500, "url"},
        {"GET", "/subscribe?topic=t", 500, "url"},
        {"GET", "/unsubscribe?topic=t&url=http://a/", 500, "topic"},
        {"DELETE", "/topic/t", 500, "topic"},
        {"GET", "/queryKV?cat=topics&key=t", 200, "{\"kv\":[]}"},
        {"GET", "/subscribe?topic=t&url=http%3A%2F%2F127.0.0.1%3A1%2F1&remark=first", 200, "SUCCESS"},
        {"GET", "/subscribe?topic=t&url=http%3A%2F%2F127.0.0.1%3A1%2F1", 500, "subscribed"},
        {"GET", "/subscribe?topic=t&url=http%3A%2F%2F127.0.0.1%3A1%2F2", 200, "SUCCESS"},
        {"GET", "/queryKV?cat=topics&key=t", 200, "\"version\":2"},
        {"GET", "/queryKV?cat=topics&key=t", 200, "\\\"remark\\\":\\\"first\\\""},
        {"GET", "/queryKV?cat=other", 200, "{\"kv\":[]}"},
        {"GET", "/queryKV", 200, "\"k\":\"t\""},
        {"GET", "/scanKV?cat=topics&limit=1", 200, "\"next_position\":\"\""},
        {"GET", "/unsubscribe?topic=t&url=http://none/", 500, "url"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char url[256];
        snprintf(url, sizeof url, "%s%s", DTM, rows[i].path);
        expect(http_call(&h, (int)i % 3, rows[i].method, url, NULL, NULL), rows[i].path, rows[i].status,
               rows[i].part);
    }
    expect(post(1, "submit",
                "{\"gid\":\"$\",\"trans_type\":\"msg\",\"steps\":[{\"action\":\"topic://"
                "t\"}],\"payloads\":[\"{}\"]}",
                "tm"),
           "submit", 200, NULL);
    json_t *root = query("tm");
    json_t *first = json_array_get(json_object_get(root, "branches"), 0);
    assert_int_equal(json_array_size(json_object_get(root, "branches")), 2);
    assert_string_equal(json_string_value(json_object_get(first, "branch_id")), "01-01");
    json_decref(root);
    expect(http_call(&h, 0, "DELETE", DTM "/topic/t", NULL, NULL), "delete", 200, "SUCCESS");
    expect(post(1, "submit",
                "{\"gid\":\"$\",\"trans_type\":\"msg\",\"steps\":[{\"action\":\"topic://"
                "t\"}],\"payloads\":[\"\"]}",
                "tm2"),
           "submit to a topic that went", 500, "topic not found");
}

/* ---- workflows ---- */

static void workflows_record_their_steps(void **state)
{
    (void)state;
    static const char prepare[] =
        "{\"gid\":\"$\",\"trans_type\":\"workflow\",\"query_prepared\":\"" NOBODY
        "\",\"custom_data\":\"{\\\"name\\\":\\\"wf\\\",\\\"data\\\":\\\"e30=\\\"}\"}";
    static const char branch[] = "{\"gid\":\"$\",\"trans_type\":\"workflow\",\"branch_id\":\"01\",\"op\":"
                                 "\"action\",\"status\":\"succeed\","
                                 "\"data\":\"hello\"}";
    struct reply r = post(1, "prepareWorkflow", prepare, "wf1");
    assert_has(r.body, "\"progresses\":[]");
    expect(r, "prepareWorkflow", 200, "\"status\":\"prepared\"");
    expect(post(0, "registerBranch", branch, "wf1"), "a step", 200, "SUCCESS");
    expect(post(0, "registerBranch", branch, "wf1"), "the step of another worker", 500, "UniqueKeyConflict");
    expect(post(2, "prepareWorkflow", prepare, "wf1"), "again", 200,
           "\"bin_data\":\"aGVsbG8=\",\"branch_id\":\"01\"");
    expect(post(2, "submit",
                "{\"gid\":\"$\",\"trans_type\":\"workflow\",\"req_extra\":{\"status\":\"succeed\",\"result\":"
                "\"b2s=\"}}",
                "wf1"),
           "end", 200, "SUCCESS");
    expect(post(2, "submit",
                "{\"gid\":\"$\",\"trans_type\":\"workflow\",\"req_extra\":{\"status\":\"failed\"}}", "wf1"),
           "end again", 500, NULL);
    expect(post(2, "registerBranch", branch, "wf1"), "a step too late", 500, "COMMITTED");
    expect(post(0, "prepareWorkflow", prepare, "wf1"), "and again", 200, "\"result\":\"b2s=\"");
    expect_statuses("wf1", "s/succeed");
    expect(post(0, "registerBranch", branch, "wf2"), "a step of nothing", 500, "NotFound");

    char failure[1400];
    snprintf(failure, sizeof failure,
             "{\"gid\":\"$\",\"trans_type\":\"workflow\",\"req_extra\":{\"status\":\"failed\",\"rollback_"
             "reason\":\"sold out%01100d\"}}",
             0);
    expect(post(0, "prepareWorkflow", prepare, "wf3"), "one that fails", 200, NULL);
    expect(post(0, "submit", failure, "wf3"), "a long reason", 200, "SUCCESS");
    expect(post(0, "prepareWorkflow", prepare, "wf3"), "its replay", 200, "sold out000");
    expect(post(0, "registerBranch", branch, "wf3"), "a step that is to be compensated", 409, "FAILURE");

    expect(post(0, "submit", "{\"gid\":\"$\",\"trans_type\":\"saga\"}", "wf4"), "a saga", 200, "SUCCESS");
    expect(post(0, "prepareWorkflow", prepare, "wf4"), "the gid of a saga", 500, "another transaction");
    r = post(0, "prepareWorkflow",
             "{\"gid\":\"$\",\"trans_type\":\"workflow\",\"custom_data\":\"{\\\"name\\\":\\\"refund\\\"}\"}",
             "wf1");
    assert_null(strchr(r.body, '{'));
    expect(r, "the gid of another workflow", 500, "another transaction");
}

/* ---- JSON-RPC ---- */

static void json_rpc_is_the_same_in_an_envelope(void **state)
{
    (void)state;
    static const struct {
        const char *body;
        int status;
        const char *part;
    } rows[] = {
        {"{\"jsonrpc\":\"2.0\",\"id\":\"a\",\"method\":\"newGid\"}", 200, "\"id\":\"a\""},
        {"{\"jsonrpc\":\"2.0\",\"id\":7,\"method\":\"newGid\"}", 200, "\"id\":7"}, /* harmless */
        {"{", 400, "-32700"},
        {"[]", 400, "-32700"},
        {"{\"jsonrpc\":\"2.0\",\"id\":{},\"method\":\"newGid\"}", 400, "-32700"},
        {"{\"jsonrpc\":\"1.0\",\"id\":\"a\",\"method\":\"newGid\"}", 200, "-32600"},
        {"{\"jsonrpc\":\"2.0\",\"id\":\"\",\"method\":\"newGid\"}", 200, "-32600"},
        {"{\"jsonrpc\":\"2.0\",\"method\":\"newGid\"}", 200, "-32600"},
        {"{\"jsonrpc\":\"2.0\",\"id\":\"a\",\"method\":\"forceStop\"}", 200, "-32601"},
        {"{\"jsonrpc\":\"2.0\",\"id\":\"a\"}", 200, "-32601"},
        {"{\"jsonrpc\":\"2.0\",\"id\":\"a\",\"method\":\"submit\",\"params\":{}}", 200, "-32603"},
        {"{\"jsonrpc\":\"2.0\",\"id\":\"a\",\"method\":\"submit\"}", 200, "-32603"},
        {"{\"jsonrpc\":\"2.0\",\"id\":\"a\",\"method\":\"registerBranch\",\"params\":{\"gid\":\"none\","
         "\"trans_type\":\"tcc\",\"branch_id\":\"01\"}}",
         200, "-32901"},
        {"{\"jsonrpc\":\"2.0\",\"id\":\"a\",\"method\":\"prepare\",\"params\":{\"gid\":\"rpc1\","
         "\"trans_type\":\"tcc\"}}",
         200, "{\"error\":null,\"id\":\"a\",\"jsonrpc\":\"2.0\",\"result\":null}"},
        {"{\"jsonrpc\":\"2.0\",\"id\":\"a\",\"method\":\"registerBranch\",\"params\":{\"gid\":\"rpc1\","
         "\"trans_type\":\"tcc\",\"branch_id\":\"01\",\"confirm\":\"\",\"cancel\":\"\"}}",
         200, "\"error\":null"},
        {"{\"jsonrpc\":\"2.0\",\"id\":\"a\",\"method\":\"submit\",\"params\":{\"gid\":\"rpc1\","
         "\"trans_type\":\"tcc\"}}",
         200, "\"error\":null"},
        {"{\"jsonrpc\":\"2.0\",\"id\":\"a\",\"method\":\"abort\",\"params\":{\"gid\":\"rpc1\","
         "\"trans_type\":\"tcc\"}}",
         200, "-32901"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct reply r = http_call(&h, (int)i % 3, "POST", "/api/json-rpc", NULL, rows[i].body);
        if (r.status != rows[i].status || strstr(r.body, rows[i].part) == NULL)
            fail_msg("%s: %d %s", rows[i].body, r.status, r.body);
        json_t *root = json_loads(r.body, 0, NULL);
        assert_true(json_object_get(root, "error") != NULL && json_object_get(root, "result") != NULL);
        json_decref(root);
        reply_free(&r);
    }
    expect_statuses("rpc1", "ps/succeed");
}

/* ---- the rest of the paths ---- */

static void small_paths_answer(void **state)
{
    (void)state;
    struct reply r = http_call(&h, 2, "GET", DTM "/newGid", NULL, NULL), s;
    s = http_call(&h, 2, "GET", DTM "/newGid", NULL, NULL);
    assert_has(r.body, "\"dtm_result\":\"SUCCESS\"");
    assert_has(r.head, "Content-Type: application/json; charset=utf-8");
    assert_string_not_equal(r.body, s.body);
    reply_free(&r);
    reply_free(&s);
    expect(http_call(&h, 0, "GET", DTM "/version", NULL, NULL), "version", 200, "\"version\":\"v1.");
    static const char *const any[] = {"GET", "POST", "PUT", "DELETE", "PATCH"};
    for (size_t i = 0; i < sizeof any / sizeof any[0]; i++)
        expect(http_call(&h, 0, any[i], "/api/ping", NULL, NULL), any[i], 200, "{\"msg\":\"pong\"}");
    r = http_call(&h, 0, "GET", DTM "/query/?gid=a", NULL, NULL);
    assert_int_equal(r.status, 301);
    assert_has(r.head, "Location: " DTM "/query?gid=a");
    reply_free(&r);
    r = http_call(&h, 0, "POST", DTM "/submit/", NULL, "{}");
    assert_int_equal(r.status, 307);
    assert_has(r.head, "Location: " DTM "/submit\r\n");
    reply_free(&r);
    r = http_call(&h, 0, "GET", DTM "/submit", NULL, NULL);
    assert_int_equal(r.status, 404);
    assert_string_equal(r.body, "404 page not found");
    assert_has(r.head, "text/plain");
    reply_free(&r);
}

/* ---- namespaces, listeners, bodies in pieces ---- */

static void namespaces_do_not_meet(void **state)
{
    (void)state;
    static const char here[] = "X-Assent-Namespace: here\r\n";
    const char *saga =
        "{\"gid\":\"ns1\",\"trans_type\":\"saga\",\"wait_result\":true,\"steps\":[{}],\"payloads\":[\"\"]}";
    expect(http_call(&h, 1, "POST", DTM "/submit", here, saga), "in the namespace", 200, "SUCCESS");
    expect(http_call(&h, 1, "GET", DTM "/query?gid=ns1", NULL, NULL), "outside", 200, "\"transaction\":null");
    expect(http_call(&h, 1, "GET", DTM "/query?gid=ns1", here, NULL), "inside", 200, "\"gid\":\"ns1\"");
    expect(http_call(&h, 1, "POST", DTM "/submit", NULL, saga), "the same gid outside", 200, "SUCCESS");
    char wide[96] = "X-Assent-Namespace: ";
    memset(wide + strlen(wide), 'n', 48);
    snprintf(wide + strlen(wide), sizeof wide - strlen(wide), "%s", "\r\n");
    expect(http_call(&h, 1, "POST", DTM "/submit", wide, saga), "a long namespace", 500, "47");
}

static void bodies_come_in_pieces(void **state)
{
    (void)state;
    struct client c;
    struct reply r;
    static const char text[] =
        "POST " DTM "/prepare HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n"
        "10\r\n{\"gid\":\"pieces\",\r\n13\r\n\"trans_type\":\"tcc\"}\r\n0\r\n\r\n";
    client_open(&c, &h, 2, false);
    client_send(&c, text, strlen(text));
    client_wait(&c, &r);
    expect(r, "chunked", 200, "SUCCESS");
    client_close(&c);
}

/* Workflow data is bytes: what is no text goes through, too. */
static void workflow_data_is_any_bytes(void **state)
{
    (void)state;
    expect(post(0, "prepareWorkflow",
                "{\"gid\":\"$\",\"trans_type\":\"workflow\",\"query_prepared\":\"" NOBODY
                "\",\"custom_data\":\"{\\\"name\\\":\\\"w\\\",\\\"data\\\":\\\"/wCA\\\"}\"}",
                "bytes"),
           "prepareWorkflow", 200, "\"status\":\"prepared\"");
    expect(http_call(&h, 0, "GET", "/api/v1/transaction/bytes", NULL, NULL), "natively", 200, "\"ff0080\"");
}

/* A node of its own: a further address, and a namespace for those who cannot name one. */
static void the_door_may_have_an_address_and_a_namespace(void **state)
{
    (void)state;
    char address[32];
    unsigned port = free_port();
    snprintf(address, sizeof address, "127.0.0.1:%u", port);
    const char *const options[] = {"--dtm-http", address, "--dtm-namespace", "shop", "--drain-ms",
                                   "200",        NULL};
    harness_start(&h, 1, options);
    struct client c;
    struct reply r;
    client_open_at(&c, &h, address);
    client_ask(&c, "POST", DTM "/prepare", NULL, "{\"gid\":\"there\",\"trans_type\":\"tcc\"}");
    client_wait(&c, &r);
    expect(r, "prepare", 200, "SUCCESS");
    client_ask(&c, "POST", DTM "/submit", NULL, "{\"gid\":\"there\",\"trans_type\":\"tcc\"}");
    client_wait(&c, &r);
    expect(r, "submit", 200, "SUCCESS");
    client_ask(&c, "GET", "/api/v1/transaction/there", NULL, NULL); /* it is for DTM's clients alone */
    client_wait(&c, &r);
    expect(r, "a native path", 404, "--dtm-http");
    client_close(&c);
    expect(http_call(&h, 0, "GET", "/api/v1/transaction/there", NULL, NULL), "outside", 404, NULL);
    expect(http_call(&h, 0, "GET", "/api/v1/transaction/there", "X-Assent-Namespace: shop\r\n", NULL),
           "inside", 200, "COMMITTED");
    harness_stop(&h);
}

int main(void)
{
    const struct CMUnitTest alone[] = {cmocka_unit_test(the_door_may_have_an_address_and_a_namespace)};
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(topics_are_kept_and_expanded),
        cmocka_unit_test(workflows_record_their_steps),
        cmocka_unit_test(json_rpc_is_the_same_in_an_envelope),
        cmocka_unit_test(small_paths_answer),
        cmocka_unit_test(namespaces_do_not_meet),
        cmocka_unit_test(bodies_come_in_pieces),
        cmocka_unit_test(workflow_data_is_any_bytes),
    };
    int failed = cmocka_run_group_tests(tests, nodes_start, nodes_stop);
    return failed + cmocka_run_group_tests(alone, NULL, NULL);
}
