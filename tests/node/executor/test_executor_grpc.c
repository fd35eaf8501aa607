/* Calls to participants by gRPC: what goes over the wire, and what the answers mean. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/call/signature.h"
#include "common/call/url.h"
#include "common/codec/bytes.h"
#include "executor_world.h"
#include "free_port.h"
#include "grpc_participant.h"
#include "node/base/grpc_wire.h"
#include "node/executor/place.h"
#include "node/executor/transport/networks.h"
#include "text_file.h"

static struct grpc_participant p;

static int setup(void **state)
{
    int rv = world_setup(state);
    struct world *w = *state;
    grpc_participant_open(&p, &w->loop);
    world_run(w, COMMAND_FEATURE_LEVEL, "{'level':%d}", LEVEL_GRPC);
    return rv;
}

static int teardown(void **state)
{
    struct world *w = *state;
    struct networks *networks = w->data;
    grpc_participant_close(&p);
    const int rv = world_teardown(state);
    networks_close(networks);
    return rv;
}

static void action(struct world *w, const char *xid, int style, const char *method)
{
    world_run(
        w, COMMAND_SAGA_SUBMIT,
        "{'xid':'%s','style':%d,'retryBaseMs':100,'steps':[{'actionUrl':'grpc://127.0.0.1:%u/shop.Stock/%s',"
        "'compensateUrl':'','payload':{'n':1}}]}",
        xid, style, p.port, method);
}

static void a_call_has_the_payload_and_says_whose_it_is(void **state)
{
    struct world *w = *state;
    world_executor(w, (struct executor_config){0});
    action(w, "t", SM_STYLE_DTM, "Ok");
    until(w, world_stands(w, "t", "COMMITTED"));
    assert_string_equal(p.path, "/shop.Stock/Ok");
    static const char *const headers[] = {":method: POST\n",     "content-type: application/grpc\n",
                                          "te: trailers\n",      "grpc-timeout: 3000m\n",
                                          "dtm-gid: t\n",        "dtm-trans_type: saga\n",
                                          "dtm-branch_id: 01\n", "dtm-op: action\n",
                                          "dtm-dtm: \n",         "assent-xid: t\n"};
    for (size_t i = 0; i < sizeof headers / sizeof headers[0]; i++)
        if (strcasestr(p.headers, headers[i]) == NULL)
            fail_msg("%s is not in\n%s", headers[i], p.headers);
    struct assent_bytes message;
    assert_int_equal(grpc_frame_read((struct assent_bytes){p.body, p.body_size}, &message), GRPC_FRAME_WHOLE);
    assert_int_equal(message.size, 7);
    assert_memory_equal(message.base, "{\"n\":1}", 7);
}

static void the_status_decides(void **state)
{
    static const struct {
        const char *method, *native, *dtm; /* what becomes of the saga */
        const char *error;                 /* NULL: none */
    } rows[] = {
        {"Ok", "COMMITTED", "COMMITTED", NULL},
        {"Refuse", "ROLLED_BACK", "ROLLED_BACK", "gRPC 10 ABORTED: no stock"},
        {"Short", "ROLLED_BACK", "ROLLED_BACK", "gRPC 10 ABORTED: 库存\nat?"},
        {"Old", "RUNNING", "RUNNING", "gRPC 10 ABORTED: ONGOING"},
        {"Fail", "RUNNING", "RUNNING", "gRPC 13 INTERNAL"},
        {"Mute", "RUNNING", "RUNNING", "HTTP 200 without a status of gRPC"},
    };
    struct world *w = *state;
    world_executor(w, (struct executor_config){0});
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        for (int style = SM_STYLE_NATIVE; style <= SM_STYLE_DTM; style++) {
            char xid[40];
            const uint32_t requests = p.requests;
            snprintf(xid, sizeof xid, "%s-%d", rows[i].method, style);
            w->error[0] = 0;
            action(w, xid, style, rows[i].method);
            until(w, p.requests > requests && w->first == NULL && world_metrics(w).in_flight == 0 &&
                         world_metrics(w).reporting == 0);
            const char *want = style == SM_STYLE_DTM ? rows[i].dtm : rows[i].native;
            if (!world_stands(w, xid, want))
                fail_msg("%s is not %s", xid, want);
            if (rows[i].error != NULL)
                assert_string_equal(w->error, rows[i].error);
        }
    }
}

static void a_reply_reaches_the_compensation_as_a_further_field(void **state)
{
    static const char expected[] = "[1]\xfa\x7f\x2b{\"resultKind\":\"BINARY\",\"result\":\"CgNwLTE=\"}";
    struct world *w = *state;
    struct assent_bytes message;
    world_run(w, COMMAND_FEATURE_LEVEL, "{'level':8}");
    world_executor(w, (struct executor_config){0});
    world_run(
        w, COMMAND_SAGA_SUBMIT,
        "{'xid':'t','steps':[{'actionUrl':'grpc://127.0.0.1:%u/a.B/Pay','payload':[1],'keepResult':true,"
        "'compensateUrl':'grpc://127.0.0.1:%u/a.B/Ok'},{'actionUrl':'grpc://127.0.0.1:%u/a.B/Refuse'}]}",
        p.port, p.port, p.port);
    until(w, world_stands(w, "t", "ROLLED_BACK"));
    assert_int_equal(grpc_frame_read((struct assent_bytes){p.body, p.body_size}, &message), GRPC_FRAME_WHOLE);
    assert_int_equal(message.size, sizeof expected - 1);
    assert_memory_equal(message.base, expected, message.size);
}

static void what_goes_on_is_called_again(void **state)
{
    static const char *const methods[] = {"Later", "Once"};
    struct world *w = *state;
    world_executor(w, (struct executor_config){0});
    for (uint32_t i = 0; i < 2; i++) {
        p.tries = 0;
        action(w, methods[i], SM_STYLE_DTM, methods[i]);
        until(w, w->failures == i + 1 && w->first == NULL && world_metrics(w).reporting == 0);
        sm_advance(&w->h, 1000);
        until(w, world_stands(w, methods[i], "COMMITTED"));
    }
    assert_int_equal(p.requests, 4);
}

static void calls_share_the_connections_that_are_there(void **state)
{
    struct world *w = *state;
    world_executor(w, (struct executor_config){0});
    action(w, "first", SM_STYLE_DTM, "Ok");
    until(w, world_stands(w, "first", "COMMITTED"));
    for (int i = 0; i < 20; i++) {
        char xid[16];
        snprintf(xid, sizeof xid, "t%d", i);
        action(w, xid, SM_STYLE_DTM, "Ok");
    }
    until(w, p.requests == 21 && world_stands(w, "t19", "COMMITTED"));
    assert_int_equal(p.connections, 1);
}

static void a_connection_that_ended_is_replaced(void **state)
{
    struct world *w = *state;
    world_executor(w, (struct executor_config){0});
    for (uint32_t i = 0; i < 3; i++) {
        char xid[16];
        snprintf(xid, sizeof xid, "t%u", i);
        action(w, xid, SM_STYLE_DTM, "Ok");
        until(w, world_stands(w, xid, "COMMITTED"));
        assert_int_equal(p.connections, i + 1);
        grpc_participant_drop(&p);
        world_turns(w, 5);
    }
    assert_int_equal(w->failures, 0);
}

/* It stands for an address of IPv6 too, on which nobody listens. */
static void a_name_may_have_several_addresses(void **state)
{
    struct world *w = *state;
    world_executor(w, (struct executor_config){0});
    world_run(w, COMMAND_SAGA_SUBMIT,
              "{'xid':'t','steps':[{'actionUrl':'grpc://localhost:%u/shop.Stock/Ok','compensateUrl':''}]}",
              p.port);
    until(w, world_stands(w, "t", "COMMITTED"));
    assert_int_equal(p.connections, 1);
}

static void a_host_that_refuses_is_an_error(void **state)
{
    struct world *w = *state;
    world_executor(w, (struct executor_config){0});
    world_run(w, COMMAND_SAGA_SUBMIT,
              "{'xid':'t','steps':[{'actionUrl':'grpc://127.0.0.1:1/shop.Stock/Ok','compensateUrl':''}]}");
    until(w, w->failures == 1);
    assert_non_null(strstr(w->error, "127.0.0.1 port 1"));
}

static void forbidden_addresses_are_not_called(void **state)
{
    struct world *w = *state;
    char err[256], deny[] = "127.0.0.0/8", *list[] = {deny};
    struct networks *networks;
    assert_true(networks_open(&networks, NULL, 0, list, 1, err, sizeof err));
    w->data = networks;
    world_executor(w, (struct executor_config){.networks = networks});
    action(w, "t", SM_STYLE_DTM, "Ok");
    until(w, w->failures == 1);
    assert_string_equal(w->error, "calls to 127.0.0.1 are refused by call-deny 127.0.0.0/8");
    assert_int_equal(p.connections, 0);
}

/* Over path and message, as by HTTP over path and body. */
static void calls_are_signed(void **state)
{
    struct world *w = *state;
    char path[] = "/tmp/assent-key-XXXXXX", rule[2][100], *list[2] = {rule[0], rule[1]}, err[256], url[100];
    text_file(path, "0123456789abcdef");
    snprintf(rule[0], sizeof rule[0], "grpc://127.0.0.1:%u/=%s", p.port, path);
    snprintf(rule[1], sizeof rule[1], "http://127.0.0.1:%u/=%s", p.port, path);
    struct signature_keys *keys;
    assert_true(signature_open(&keys, list, 2, err, sizeof err));
    unlink(path);
    world_executor(w, (struct executor_config){.keys = keys});
    action(w, "t", SM_STYLE_NATIVE, "Ok");
    until(w, world_stands(w, "t", "COMMITTED"));
    char *end, expected[SIGNATURE_BYTES_MAX];
    const char *token = strstr(p.headers, "assent-token: ") + 14,
               *value = strstr(p.headers, "assent-signature: t=") + 18;
    const int64_t now_ms = strtoll(value + 2, &end, 10);
    snprintf(url, sizeof url, "http://127.0.0.1:%u/shop.Stock/Ok", p.port);
    const struct signature_call call = {.url = bytes_of(url),
                                        .body = {(const uint8_t *)"{\"n\":1}", 7},
                                        .method = "POST",
                                        .headers = {{(const uint8_t *)"t", 1},
                                                    {0},
                                                    {0},
                                                    {(const uint8_t *)"01", 2},
                                                    {(const uint8_t *)"action", 6},
                                                    {(const uint8_t *)token, strcspn(token, "\n")}}};
    assert_true(signature_make(keys, &call, now_ms, expected));
    assert_memory_equal(value, expected, strlen(expected));
}

/* As hosts of HTTP are: UNAVAILABLE says that nobody is behind it. */
static void a_host_that_is_down_is_left_alone(void **state)
{
    struct world *w = *state;
    world_executor(w, (struct executor_config){.breaker_failures = 3, .breaker_open_ms = 60000});
    for (int i = 0; i < 3; i++) {
        char xid[16];
        snprintf(xid, sizeof xid, "t%d", i);
        action(w, xid, SM_STYLE_DTM, "Down");
    }
    until(w, world_metrics(w).hosts_open == 1);
}

/* The message of workflow.Workflow/Execute has the data as its field 1. */
static void a_workflow_goes_on_by_its_service(void **state)
{
    struct world *w = *state;
    world_executor(w, (struct executor_config){0});
    world_run(
        w, COMMAND_WORKFLOW_PREPARE,
        "{'xid':'w','name':'flow','callbackUrl':'grpc://127.0.0.1:%u/workflow.Workflow/Ok','data':'abc',"
        "'style':1}",
        p.port);
    sm_advance(&w->h, 10000);
    executor_kick(w->ex);
    until(w, p.requests >= 1);
    assert_non_null(strstr(p.headers, "dtm-op: flow\n"));
    assert_int_equal(p.body_size, 5 + 7);
    assert_memory_equal(p.body + 5,
                        "\x0a\x05"
                        "\"abc\"",
                        7);
}

static void only_methods_are_urls_of_grpc(void **state)
{
    static const struct {
        const char *url;
        int code;
    } rows[] = {
        {"grpc://h:1/a.B/C", ASSENT_OK},
        {"grpcs://h:1/a.B/C", ASSENT_OK},
        {"grpc://h:1/a.B", ASSENT_INVALID},
        {"grpc://h:1/a.B/", ASSENT_INVALID},
        {"grpc://h:1/a.B/C/D", ASSENT_INVALID},
        {"grpc:///a.B/C", ASSENT_INVALID},
        {"grpc://h:1/a.B/C?x", ASSENT_INVALID},
        {"grpc://h:1//C", ASSENT_INVALID},
        {"grpc://", ASSENT_INVALID},
        {"h:1/a.B/C", ASSENT_INVALID},
    };
    struct world *w = *state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char args[200];
        snprintf(args, sizeof args,
                 "{'xid':'u%zu','branches':[{'branch':'b','confirmUrl':'%s','cancelUrl':''}]}", i,
                 rows[i].url);
        if (sm_run(&w->h, COMMAND_TXN_BEGIN, args) != rows[i].code)
            fail_msg("%s", rows[i].url);
        if (rows[i].code != ASSENT_OK)
            assert_non_null(strstr(sm_detail(&w->h), "grpc://HOST:PORT/package.Service/Method"));
    }
}

static void service_urls_need_their_level_and_a_method(void **state)
{
    static const struct {
        const char *url;
        bool good;
    } rows[] = {
        {"dns:///h:1/a.B/C", true},
        {"DIRECT:///h:1,[::1]:2/a.B/C", true},
        {"etcd://h:1,g:2/pay.rpc/a.B/C", true},
        {"discov://h:1/shop/pay/a.B/C", true},
        {"discovery:///pay/a.B/C", true},
        {"dns:///h/a.B/C", false},
        {"dns://resolver:53/h:1/a.B/C", false},
        {"direct:///h:1,,g:2/a.B/C", false},
        {"direct:///h:65536/a.B/C", false},
        {"etcd://u:p@h:1/pay/a.B/C", false},
        {"etcd://h:1/a.B/C", false},
        {"etcd://h:1//a.B/C", false},
        {"discovery:///pay/a.B/", false},
        {"discovery:///pay?x/a.B/C", false},
        {"discovery://", false},
        {"etcd:///h:1?key=pay/a.B/C", false}, /* needs LEVEL_KEY_IN_QUERY */
    };
    struct world *w = *state;
    for (int level = LEVEL_DISCOVERY - 1; level <= LEVEL_DISCOVERY; level++) {
        world_run(w, COMMAND_FEATURE_LEVEL, "{'level':%d}", level);
        for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
            char args[200];
            const bool good = rows[i].good && level == LEVEL_DISCOVERY;
            snprintf(args, sizeof args,
                     "{'xid':'u%zu','branches':[{'branch':'b','confirmUrl':'%s','cancelUrl':''}]}", i,
                     rows[i].url);
            if (sm_run(&w->h, COMMAND_TXN_BEGIN, args) != (good ? ASSENT_OK : ASSENT_INVALID))
                fail_msg("%s at level %d", rows[i].url, level);
            if (!good)
                assert_non_null(strstr(sm_detail(&w->h), level == LEVEL_DISCOVERY ? "etcd://" : "grpc://"));
        }
        assert_int_equal(
            sm_run(&w->h, COMMAND_CALL_LIMIT_PUT, "{'prefix':'discovery:///pay','concurrency':1}"),
            level == LEVEL_DISCOVERY ? ASSENT_OK : ASSENT_INVALID);
    }
}

static void a_dead_instance_costs_no_attempt(void **state)
{
    struct world *w = *state;
    world_run(w, COMMAND_FEATURE_LEVEL, "{'level':%d}", LEVEL_DISCOVERY);
    world_executor(w, (struct executor_config){0});
    world_run(w, COMMAND_SAGA_SUBMIT,
              "{'xid':'t','steps':[{'actionUrl':'direct:///127.0.0.1:%u,127.0.0.1:%u/shop.Stock/Ok'}]}",
              (unsigned)free_ports(1), p.port);
    until(w, world_stands(w, "t", "COMMITTED"));
    assert_int_equal(w->failures, 0);
}

/* Circuit breakers go by the host, and participants verify signatures with the path that they see. */
static void a_service_is_a_host_and_its_method_a_path(void **state)
{
    (void)state;
    struct place place;
    const struct assent_bytes url = bytes_of("ETCD://E:1/Pay/a.B/C");
    place_of(url, &place);
    assert_int_equal(place.host_size, strlen("etcd://e:1/Pay"));
    assert_memory_equal(place.text, "etcd://e:1/Pay/a.B/C", place.size);
    char *target = url_target(url);
    assert_string_equal(target, "/a.B/C");
    free(target);
}

/* Older nodes in the cluster answer so, and all must answer alike. */
static void below_their_level_they_are_refused(void **state)
{
    struct world *w = *state;
    static const char begin[] =
        "{'xid':'t','branches':[{'branch':'b','confirmUrl':'grpc://h:1/a.B/C','cancelUrl':''}]}";
    assert_int_equal(sm_run(&w->h, COMMAND_TXN_BEGIN, begin), ASSENT_INVALID);
    assert_string_equal(sm_detail(&w->h), "confirmUrl: http:// or https://, at most 2048 bytes, no spaces");
}

int main(void)
{
#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
    static const struct CMUnitTest tests[] = {
        T(a_call_has_the_payload_and_says_whose_it_is),
        T(the_status_decides),
        T(a_reply_reaches_the_compensation_as_a_further_field),
        T(what_goes_on_is_called_again),
        T(calls_share_the_connections_that_are_there),
        T(a_connection_that_ended_is_replaced),
        T(a_name_may_have_several_addresses),
        T(a_host_that_refuses_is_an_error),
        T(forbidden_addresses_are_not_called),
        T(calls_are_signed),
        T(a_host_that_is_down_is_left_alone),
        T(a_workflow_goes_on_by_its_service),
        T(only_methods_are_urls_of_grpc),
        T(service_urls_need_their_level_and_a_method),
        T(a_dead_instance_costs_no_attempt),
        cmocka_unit_test(a_service_is_a_host_and_its_method_a_path),
        cmocka_unit_test_setup_teardown(below_their_level_they_are_refused, world_setup, world_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
