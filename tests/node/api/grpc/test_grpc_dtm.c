/* Claims about DTM's clients by gRPC: each kind of transaction goes through every node, calls its
 * participants by gRPC, and its payloads arrive byte for byte, sealed in the log or not. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>
#include <jansson.h>

#include "dtmgimp.pb-c.h"
#include "grpc_client.h"
#include "grpc_participant.h"
#include "node/api/grpc/grpc.h"
#include "node/base/grpc_wire.h"
#include "text_file.h"

#define NODES 3
/* No text, no JSON. */
#define BYTES "\x0a\x02\xff\xfe\x00\x01"

static struct harness h;
static struct grpc_participant p;
static struct grpc_client g[NODES];
static char key_file[] = "/tmp/assent-seal-XXXXXX";

static int start_with(const char *option, const char *value)
{
    const char *const options[] = {"--dtm-grpc", "127.0.0.1:0", "--hold-ms", "300",  "--request-timeout-ms",
                                   "3000",       "--drain-ms",  "200",       option, value,
                                   NULL};
    harness_start(&h, NODES, options);
    grpc_participant_open(&p, &h.loop);
    for (int i = 0; i < NODES; i++)
        grpc_client_open(&g[i], &h, grpc_address_at(h.node[i].grpc, 0));
    return 0;
}

static int start(void **state)
{
    (void)state;
    return start_with(NULL, NULL);
}

static int start_sealed(void **state)
{
    (void)state;
    text_file(key_file, "1 %0128d\n", 7);
    return start_with("--seal-key-file", key_file);
}

static int stop(void **state)
{
    (void)state;
    for (int i = 0; i < NODES; i++)
        grpc_client_close(&g[i]);
    grpc_participant_close(&p);
    harness_settle(&h);
    harness_stop(&h);
    unlink(key_file);
    return 0;
}

/* ---- asking ---- */

static void ask(int node, const char *method, const ProtobufCMessage *message, int status, const char *part)
{
    struct grpc_try t;
    char path[64];
    snprintf(path, sizeof path, "/dtmgimp.Dtm/%s", method);
    grpc_client_ask(&g[node], &t, path, message);
    if (t.status != status || strstr(t.message, part) == NULL)
        fail_msg("%s: %d %s, not %d %s", method, t.status, t.message, status, part);
}

static Dtmgimp__DtmRequest txn(const char *gid, const char *type)
{
    Dtmgimp__DtmRequest request = DTMGIMP__DTM_REQUEST__INIT;
    request.gid = (char *)(uintptr_t)gid;
    request.transtype = (char *)(uintptr_t)type;
    return request;
}

static const char *url(const char *method)
{
    static char texts[4][64];
    static unsigned next;
    char *text = texts[next++ % 4];
    snprintf(text, sizeof texts[0], "127.0.0.1:%u/shop.Stock/%s", p.port, method);
    return text;
}

static json_t *query(const char *gid)
{
    char path[128];
    snprintf(path, sizeof path, "/api/dtmsvr/query?gid=%s", gid);
    struct reply r = http_call(&h, 0, "GET", path, NULL, NULL);
    json_t *root = json_loads(r.body, 0, NULL);
    assert_non_null(root);
    reply_free(&r);
    return root;
}

/* Wait for a status of the transaction; what is shown of it then, the caller's. */
static json_t *becomes(const char *gid, const char *want)
{
    for (int64_t end = real_time_ms() + PATIENCE_MS; real_time_ms() < end;) {
        json_t *root = query(gid);
        const char *status =
            json_string_value(json_object_get(json_object_get(root, "transaction"), "status"));
        if (status != NULL && strcmp(status, want) == 0)
            return root;
        json_decref(root);
        harness_settle(&h);
    }
    fail_msg("%s does not become %s", gid, want);
    return NULL;
}

static void must_become(const char *gid, const char *want)
{
    json_decref(becomes(gid, want));
}

static void expect_bytes(void)
{
    assert_int_equal(p.body_size, GRPC_FRAME_BYTES + sizeof BYTES - 1);
    assert_memory_equal(p.body + GRPC_FRAME_BYTES, BYTES, sizeof BYTES - 1);
}

/* ---- transactions ---- */

static void submit_saga(int node, const char *gid, const char *action, int status, const char *part,
                        bool waits)
{
    Dtmgimp__DtmRequest saga = txn(gid, "saga");
    Dtmgimp__DtmTransOptions options = DTMGIMP__DTM_TRANS_OPTIONS__INIT;
    ProtobufCBinaryData payload = {sizeof BYTES - 1, (uint8_t *)(uintptr_t)BYTES};
    char steps[256];
    snprintf(steps, sizeof steps, "[{\"action\":\"%s\",\"compensate\":\"%s\"}]", url(action), url("Ok"));
    saga.steps = steps;
    saga.n_binpayloads = 1;
    saga.binpayloads = &payload;
    options.waitresult = waits;
    saga.transoptions = &options;
    ask(node, "Submit", &saga.base, status, part);
}

static void sagas_go_through_every_node(void **state)
{
    (void)state;
    for (int i = 0; i < NODES; i++) {
        char gid[32];
        snprintf(gid, sizeof gid, "saga-%d", i);
        submit_saga(i, gid, "Ok", GRPC_OK, "", false);
        json_t *shown = becomes(gid, "succeed");
        const json_t *row = json_array_get(json_object_get(shown, "branches"), 1);
        assert_string_equal(json_string_value(json_object_get(row, "url")), url("Ok"));
        assert_string_equal(json_string_value(json_object_get(row, "bin_data")), "CgL//gAB");
        assert_string_equal(
            json_string_value(json_object_get(json_object_get(shown, "transaction"), "protocol")), "grpc");
        json_decref(shown);
        expect_bytes();
        snprintf(gid, sizeof gid, "back-%d", i);
        submit_saga(i, gid, "Refuse", GRPC_ABORTED, "no stock", true);
        must_become(gid, "failed");
        submit_saga(i, gid, "Refuse", GRPC_ABORTED, "current status 'failed'", false);
    }
}

static void two_phases_go_through_every_node(void **state)
{
    (void)state;
    for (int i = 0; i < NODES; i++) {
        char gid[32];
        snprintf(gid, sizeof gid, "tcc-%d", i);
        Dtmgimp__DtmRequest tcc = txn(gid, "tcc");
        ask(i, "Prepare", &tcc.base, GRPC_OK, "");
        Dtmgimp__DtmBranchRequest branch = DTMGIMP__DTM_BRANCH_REQUEST__INIT;
        Dtmgimp__DtmBranchRequest__DataEntry data[2] = {DTMGIMP__DTM_BRANCH_REQUEST__DATA_ENTRY__INIT,
                                                        DTMGIMP__DTM_BRANCH_REQUEST__DATA_ENTRY__INIT},
                                             *list[2] = {&data[0], &data[1]};
        data[0].key = (char[]){"confirm"};
        data[0].value = (char *)(uintptr_t)url("Ok");
        data[1].key = (char[]){"cancel"};
        data[1].value = (char *)(uintptr_t)url("Ok");
        branch.gid = gid;
        branch.transtype = tcc.transtype;
        branch.branchid = (char[]){"01"};
        branch.n_data = 2;
        branch.data = list;
        branch.busipayload = (ProtobufCBinaryData){sizeof BYTES - 1, (uint8_t *)(uintptr_t)BYTES};
        ask((i + 1) % NODES, "RegisterBranch", &branch.base, GRPC_OK, "");
        ask(i, i == 0 ? "Abort" : "Submit", &tcc.base, GRPC_OK, "");
        must_become(gid, i == 0 ? "failed" : "succeed");
        expect_bytes();
        assert_non_null(strstr(p.headers, i == 0 ? "dtm-op: cancel\n" : "dtm-op: confirm\n"));
    }
}

/* The sender is asked whether it goes when it has not said so in time. */
static void senders_of_messages_are_asked(void **state)
{
    static const struct {
        const char *method, *status;
    } rows[] = {{"Ok", "succeed"}, {"Refuse", "failed"}};
    (void)state;
    for (int i = 0; i < 2; i++) {
        char gid[32], steps[128];
        snprintf(gid, sizeof gid, "msg-%d", i);
        Dtmgimp__DtmRequest msg = txn(gid, "msg");
        Dtmgimp__DtmTransOptions options = DTMGIMP__DTM_TRANS_OPTIONS__INIT;
        ProtobufCBinaryData payload = {0, NULL};
        snprintf(steps, sizeof steps, "[{\"action\":\"%s\"}]", url("Ok"));
        options.timeouttofail = 1;
        msg.transoptions = &options;
        msg.steps = steps;
        msg.n_binpayloads = 1;
        msg.binpayloads = &payload;
        msg.queryprepared = (char *)(uintptr_t)url(rows[i].method);
        ask(i, "Prepare", &msg.base, GRPC_OK, "");
        must_become(gid, rows[i].status);
    }
}

static void workflows_learn_how_far_they_came(void **state)
{
    (void)state;
    Dtmgimp__DtmRequest flow = txn("flow", "workflow");
    struct grpc_try t;
    ask(0, "PrepareWorkflow", &flow.base, GRPC_OK, "");
    Dtmgimp__DtmBranchRequest step = DTMGIMP__DTM_BRANCH_REQUEST__INIT;
    Dtmgimp__DtmBranchRequest__DataEntry data[2] = {DTMGIMP__DTM_BRANCH_REQUEST__DATA_ENTRY__INIT,
                                                    DTMGIMP__DTM_BRANCH_REQUEST__DATA_ENTRY__INIT},
                                         *list[2] = {&data[0], &data[1]};
    data[0].key = (char[]){"op"};
    data[0].value = (char[]){"action"};
    data[1].key = (char[]){"status"};
    data[1].value = (char[]){"succeed"};
    step.gid = flow.gid;
    step.transtype = flow.transtype;
    step.branchid = (char[]){"01"};
    step.n_data = 2;
    step.data = list;
    step.busipayload = (ProtobufCBinaryData){sizeof BYTES - 1, (uint8_t *)(uintptr_t)BYTES};
    ask(1, "RegisterBranch", &step.base, GRPC_OK, "");
    ask(1, "RegisterBranch", &step.base, GRPC_UNKNOWN, "UniqueKeyConflict"); /* by a second worker */
    grpc_client_ask(&g[2], &t, "/dtmgimp.Dtm/PrepareWorkflow", &flow.base);
    assert_int_equal(t.status, GRPC_OK);
    const struct assent_bytes message = grpc_try_message(&t);
    Dtmgimp__DtmProgressesReply *reply =
        dtmgimp__dtm_progresses_reply__unpack(NULL, message.size, message.base);
    assert_non_null(reply);
    assert_string_equal(reply->transaction->status, "prepared");
    assert_int_equal(reply->n_progresses, 1);
    assert_string_equal(reply->progresses[0]->branchid, "01");
    assert_string_equal(reply->progresses[0]->op, "action");
    assert_int_equal(reply->progresses[0]->bindata.len, sizeof BYTES - 1);
    assert_memory_equal(reply->progresses[0]->bindata.data, BYTES, sizeof BYTES - 1);
    dtmgimp__dtm_progresses_reply__free_unpacked(reply, NULL);
    Dtmgimp__DtmRequest__ReqExtraEntry extra = DTMGIMP__DTM_REQUEST__REQ_EXTRA_ENTRY__INIT,
                                       *extras[] = {&extra};
    extra.key = (char[]){"status"};
    extra.value = (char[]){"succeed"};
    flow.n_reqextra = 1;
    flow.reqextra = extras;
    ask(2, "Submit", &flow.base, GRPC_OK, "");
    must_become("flow", "succeed");
}

static void topics_have_subscribers_by_grpc(void **state)
{
    (void)state;
    Dtmgimp__DtmTopicRequest topic = DTMGIMP__DTM_TOPIC_REQUEST__INIT;
    topic.topic = (char[]){"stock"};
    topic.url = (char *)(uintptr_t)url("Ok");
    ask(0, "Subscribe", &topic.base, GRPC_OK, "");
    ask(1, "Subscribe", &topic.base, GRPC_UNKNOWN, "subscribed already");
    Dtmgimp__DtmRequest msg = txn("to-topic", "msg");
    ProtobufCBinaryData payload = {sizeof BYTES - 1, (uint8_t *)(uintptr_t)BYTES};
    msg.steps = (char[]){"[{\"action\":\"topic://stock\"}]"};
    msg.n_binpayloads = 1;
    msg.binpayloads = &payload;
    ask(2, "Submit", &msg.base, GRPC_OK, "");
    must_become("to-topic", "succeed");
    expect_bytes();
    ask(0, "Unsubscribe", &topic.base, GRPC_OK, "");
    ask(1, "DeleteTopic", &topic.base, GRPC_OK, "");
    ask(2, "DeleteTopic", &topic.base, GRPC_UNKNOWN, "");
}

/* A command that takes another thread to decode. */
static void large_payloads_arrive(void **state)
{
    (void)state;
    Dtmgimp__DtmRequest saga = txn("large", "saga");
    uint8_t *bytes = malloc(60000);
    assert_non_null(bytes);
    memset(bytes, 0xee, 60000);
    ProtobufCBinaryData payload = {60000, bytes};
    char steps[128];
    snprintf(steps, sizeof steps, "[{\"action\":\"%s\",\"compensate\":\"\"}]", url("Ok"));
    saga.steps = steps;
    saga.n_binpayloads = 1;
    saga.binpayloads = &payload;
    ask(1, "Submit", &saga.base, GRPC_OK, "");
    must_become("large", "succeed");
    assert_int_equal(p.body_size, GRPC_FRAME_BYTES + 60000);
    assert_memory_equal(p.body + GRPC_FRAME_BYTES, bytes, 60000);
    free(bytes);
}

/* What nobody knows is no "no": a client would take ABORTED for the end of the transaction. */
static void without_a_leader_calls_may_be_made_again(void **state)
{
    (void)state;
    fake_lose();
    submit_saga(1, "held", "Ok", GRPC_UNAVAILABLE, "", false);
    fake_lead(h.node[0].log, 2, true);
    harness_settle(&h);
    submit_saga(1, "held", "Ok", GRPC_OK, "", false);
    must_become("held", "succeed");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(sagas_go_through_every_node),
        cmocka_unit_test(two_phases_go_through_every_node),
        cmocka_unit_test(senders_of_messages_are_asked),
        cmocka_unit_test(workflows_learn_how_far_they_came),
        cmocka_unit_test(topics_have_subscribers_by_grpc),
        cmocka_unit_test(large_payloads_arrive),
        cmocka_unit_test(without_a_leader_calls_may_be_made_again),
    };
    int failed = cmocka_run_group_tests_name("clear", tests, start, stop);
    return failed + cmocka_run_group_tests_name("sealed", tests, start_sealed, stop);
}
