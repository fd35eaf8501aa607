/* Brokers in the state machine: their registration, and what may name them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "common/codec/broker_url.h"
#include "common/codec/bytes.h"
#include "txn_case.h"

#define KAFKA(more)   "{'resource':'k','kind':'kafka','address':'a,b:1'" more "}"
#define RABBIT(more)  "{'resource':'r','kind':'rabbitmq','address':'a','user':'u'" more "}"
#define MARIADB(more) "{'resource':'k','kind':'mariadb','address':'a','user':'u'" more "}"
#define MESSAGE(url)  "{'xid':'t','steps':[{'actionUrl':'" url "'}]}"

static void expect_refusal(struct sm_harness *h, uint32_t type, const char *args, int code, const char *cause)
{
    if (sm_run(h, type, args) != code || strstr(sm_detail(h), cause) == NULL)
        fail_msg("%s: %s", args, sm_detail(h));
}

static void register_both(struct sm_harness *h)
{
    ok(h, COMMAND_FEATURE_LEVEL, "{'level':13}");
    ok(h, COMMAND_RESOURCE_PUT, KAFKA(""));
    ok(h, COMMAND_RESOURCE_PUT, RABBIT(""));
}

static void urls_are_parsed(void **state)
{
    static const char *const valid[][3] = {
        {"kafka://k/outbox.event_order-1", "outbox.event_order-1", ""},
        {"rabbitmq://r/orders", "orders", ""},
        {"rabbitmq://r/amq.default/queue", "", "queue"},
        {"rabbitmq://r/a%2Fb/x/y%20%3f", "a/b", "x/y ?"},
    };
    static const char *const invalid[] = {
        "kafka://",           "kafka://k",          "kafka://k/",       "kafka://k/a/b",
        "kafka://k/a?b",      "kafka://h:9092/t",   "kafka:///t",       "rabbitmq://r//key",
        "rabbitmq://r/e/%",   "rabbitmq://r/e/%4",  "rabbitmq://r/%00", "rabbitmq://r/e/%ff",
        "rabbitmq://r/e/a#b", "rabbitmq://r/e/a b", "amqp://r/e/k",
    };
    struct broker_url url;
    char text[512];
    (void)state;
    for (size_t i = 0; i < sizeof(valid) / sizeof(valid[0]); i++) {
        assert_true(broker_url_parse(bytes_of(valid[i][0]), &url));
        assert_string_equal(url.destination, valid[i][1]);
        assert_string_equal(url.routing_key, valid[i][2]);
    }
    for (size_t i = 0; i < sizeof(invalid) / sizeof(invalid[0]); i++)
        if (broker_url_parse(bytes_of(invalid[i]), &url))
            fail_msg("%s", invalid[i]);
    for (int extra = 0; extra < 2; extra++) {
        snprintf(text, sizeof(text), "rabbitmq://r/e/%0*d", BROKER_NAME_BYTES_MAX + extra, 0);
        assert_int_equal(broker_url_parse(bytes_of(text), &url), !extra);
        snprintf(text, sizeof(text), "kafka://k/%0*d", 249 + extra, 0);
        assert_int_equal(broker_url_parse(bytes_of(text), &url), !extra);
    }
}

static void brokers_need_their_level(void **state)
{
    struct sm_harness *h = *state;
    ok(h, COMMAND_FEATURE_LEVEL, "{'level':12}");
    expect_refusal(h, COMMAND_RESOURCE_PUT, RABBIT(""), ASSENT_INVALID, "mysql; or application");
    expect_refusal(h, COMMAND_MESSAGE_SUBMIT, MESSAGE("kafka://k/t"), ASSENT_INVALID, "actionUrl: http://");
    expect_refusal(h, COMMAND_TOPIC_SUBSCRIBE, "{'topic':'x','url':'kafka://k/t'}", ASSENT_INVALID,
                   "url: http://");
    expect_refusal(h, COMMAND_CALL_LIMIT_PUT, "{'prefix':'kafka://k','concurrency':1}", ASSENT_INVALID,
                   "prefix");
    register_both(h);
    ok(h, COMMAND_CALL_LIMIT_PUT, "{'prefix':'kafka://k','concurrency':1}");
    expect_refusal(h, COMMAND_CALL_LIMIT_PUT, "{'prefix':'kafka://','concurrency':1}", ASSENT_INVALID,
                   "prefix");
}

static void a_registration_is_completed_and_checked(void **state)
{
    static const char *const refused[][2] = {
        {KAFKA(",'tls':'prefer'"), "tls:"},
        {KAFKA(",'pool':2"), "a broker has neither"},
        {RABBIT(",'database':'d'"), "a broker has neither"},
        {KAFKA(",'user':'u'"), "both a user and a password"},
        {KAFKA(",'passwordVariable':'P'"), "both a user and a password"},
        {KAFKA(",'sasl':'plain'"), "both a user and a password"},
        {KAFKA(",'user':'u','passwordVariable':'P','sasl':'gssapi'"), "sasl: plain"},
        {KAFKA(",'virtualHost':'v'"), "only for kind rabbitmq"},
        {MARIADB(",'sasl':'plain'"), "only for kind kafka"},
        {"{'resource':'k','kind':'kafka','address':'/run/socket'}", "address:"},
    };
    struct sm_harness *h = *state;
    register_both(h);
    for (size_t i = 0; i < sizeof(refused) / sizeof(refused[0]); i++)
        expect_refusal(h, COMMAND_RESOURCE_PUT, refused[i][0], ASSENT_INVALID, refused[i][1]);
    ok(h, COMMAND_RESOURCE_PUT, KAFKA(",'user':'u','passwordVariable':'P'"));
    sm_reincarnate(h);
    assert_int_equal(sm_ask(h, QUERY_RESOURCES, "{}"), ASSENT_OK);
    assert_string_equal(sm_text(h, "resources.0.address"), "a:9092,b:1");
    assert_string_equal(sm_text(h, "resources.0.tls"), "verify");
    assert_string_equal(sm_text(h, "resources.0.sasl"), "plain");
    assert_string_equal(sm_text(h, "resources.1.address"), "a:5671");
    assert_string_equal(sm_text(h, "resources.1.virtualHost"), "/");
}

static void only_messages_go_to_a_registered_broker(void **state)
{
    struct sm_harness *h = *state;
    register_both(h);
    expect_refusal(h, COMMAND_MESSAGE_SUBMIT, MESSAGE("kafka://none/t"), ASSENT_NOT_FOUND, "resource: none");
    expect_refusal(h, COMMAND_MESSAGE_PREPARE, MESSAGE("kafka://r/t"), ASSENT_INVALID, "of kind rabbitmq");
    expect_refusal(h, COMMAND_MESSAGE_SUBMIT, MESSAGE("kafka://k"), ASSENT_INVALID, "kafka://RESOURCE/TOPIC");
    expect_refusal(h, COMMAND_TOPIC_SUBSCRIBE, "{'topic':'x','url':'kafka://none/t'}", ASSENT_NOT_FOUND,
                   "none");
    expect_refusal(h, COMMAND_SAGA_SUBMIT, MESSAGE("kafka://k/t"), ASSENT_INVALID,
                   "only a step of a message");
    expect_refusal(h, COMMAND_MESSAGE_PREPARE,
                   "{'queryUrl':'kafka://k/t','steps':[{'actionUrl':'http://a'}]}", ASSENT_INVALID,
                   "only a step of a message");
    expect_refusal(h, COMMAND_TXN_BEGIN, "{'mode':'XA','branches':[{'branch':'b','resource':'k'}]}",
                   ASSENT_INVALID, "k is a broker");
    ok(h, COMMAND_MESSAGE_SUBMIT, MESSAGE("kafka://k/t"));
    assert_string_equal(due(h), "01:action");
    expect_refusal(h, COMMAND_TXN_CORRECT,
                   "{'xid':'t','branch':'01','by':'me','reason':'r','url':'kafka://r/t'}", ASSENT_INVALID,
                   "of kind rabbitmq");
    ok(h, COMMAND_TXN_CORRECT, "{'xid':'t','branch':'01','by':'me','reason':'r','url':'rabbitmq://r/e/k'}");
    assert_int_equal(sm_ask(h, QUERY_TXN_LIST, "{'resource':'r'}"), ASSENT_OK);
    assert_int_equal(sm_count(h, "transactions"), 1);
    assert_int_equal(sm_ask(h, QUERY_TXN_LIST, "{'resource':'k'}"), ASSENT_OK);
    assert_int_equal(sm_count(h, "transactions"), 0);
}

static void a_broker_in_use_stays(void **state)
{
    struct sm_harness *h = *state;
    register_both(h);
    ok(h, COMMAND_MESSAGE_SUBMIT, MESSAGE("kafka://k/t"));
    ok(h, COMMAND_TOPIC_SUBSCRIBE, "{'topic':'x','url':'kafka://k/t'}");
    ok(h, COMMAND_BUSINESS_PUT,
       "{'businessType':'b','mode':'MESSAGE','steps':[{'actionUrl':'kafka://k/t'}]}");
    ok(h, COMMAND_RESOURCE_REMOVE, "{'resource':'r'}");
    ok(h, COMMAND_RESOURCE_PUT, "{'resource':'k','kind':'kafka','address':'elsewhere'}");
    expect_refusal(h, COMMAND_RESOURCE_PUT, MARIADB(""), ASSENT_CONFLICT, "the topic x publishes");
    ok(h, COMMAND_TOPIC_REMOVE, "{'topic':'x'}");
    expect_refusal(h, COMMAND_RESOURCE_REMOVE, "{'resource':'k'}", ASSENT_CONFLICT, "the business type b");
    ok(h, COMMAND_BUSINESS_REMOVE, "{'businessType':'b'}");
    expect_refusal(h, COMMAND_RESOURCE_REMOVE, "{'resource':'k'}", ASSENT_CONFLICT, "the transaction t");
    report(h, "01", ACTION, SUCCESS);
    ok(h, COMMAND_RESOURCE_REMOVE, "{'resource':'k'}");
    ok(h, COMMAND_MESSAGE_SUBMIT, MESSAGE("kafka://k/t")); /* a repeated request still gets its response */
}

static void rabbitmq_takes_properties_and_no_routing_headers(void **state)
{
    static const char *const rows[][2] = {
        {MESSAGE("rabbitmq://r/e/k?user_id=a"), "the query takes"},
        {MESSAGE("rabbitmq://r/e/k?type=a&type=b"), "each once"},
        {MESSAGE("rabbitmq://r/e/k?type="), "1 to 255 bytes"},
        {MESSAGE("rabbitmq://r/e/k?priority=256"), "0 to 255"},
        {MESSAGE("rabbitmq://r/e/k?expiration=-1"), "milliseconds"},
        {MESSAGE("rabbitmq://r/e/k?expiration=99999999999999999999999"), "milliseconds"},
        {MESSAGE("rabbitmq://r/e/k?reply_to=amq.rabbitmq.reply-to"), "direct replies"},
        {MESSAGE("rabbitmq://r/e/k?"), "ROUTING_KEY"},
        {MESSAGE("kafka://k/t?type=a"), "ROUTING_KEY"},
        {"{'headers':{'CC':'a'},'steps':[{'actionUrl':'rabbitmq://r/e'}]}", "CC and BCC"},
        {"{'steps':[{'actionUrl':'topic://x','headers':{'BCC':'a'}}]}", "CC and BCC"},
    };
    struct sm_harness *h = *state;
    register_both(h);
    ok(h, COMMAND_TOPIC_SUBSCRIBE, "{'topic':'x','url':'rabbitmq://r/e'}");
    expect_refusal(h, COMMAND_MESSAGE_SUBMIT, MESSAGE("rabbitmq://r/e?type=a"), ASSENT_INVALID,
                   "ROUTING_KEY");
    ok(h, COMMAND_MESSAGE_SUBMIT, "{'headers':{'CC':'a'},'steps':[{'actionUrl':'rabbitmq://r/e'}]}");
    ok(h, COMMAND_FEATURE_LEVEL, "{'level':16}");
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++)
        expect_refusal(h, COMMAND_MESSAGE_SUBMIT, rows[i][0], ASSENT_INVALID, rows[i][1]);
    ok(h, COMMAND_MESSAGE_SUBMIT, MESSAGE("rabbitmq://r/e?type=a%26b&priority=255&expiration=0"));
    ok(h, COMMAND_MESSAGE_SUBMIT, "{'headers':{'CC':'a'},'steps':[{'actionUrl':'kafka://k/t'}]}");
}

#define KEYED(step) "{'xid':'t','orderingKey':'o','steps':[{'actionUrl':'kafka://k/t'," step "}]}"

static void a_step_keeps_its_bytes(void **state)
{
    static const char *const rows[][2] = {
        {KEYED("'payload':1,'payloadBase64':'AA=='"), "only one of them"},
        {KEYED("'payload':1,'tombstone':true"), "only one of them"},
        {KEYED("'payloadBase64':'','tombstone':true"), "only one of them"},
        {"{'steps':[{'actionUrl':'kafka://k/t','keyBase64':''}]}", "needs one"},
        {"{'steps':[{'actionUrl':'kafka://k/t','tombstone':true}]}", "needs one"},
    };
    struct sm_harness *h = *state;
    register_both(h);
    ok(h, COMMAND_FEATURE_LEVEL, "{'level':16}");
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++)
        expect_refusal(h, COMMAND_MESSAGE_SUBMIT, rows[i][0], ASSENT_INVALID, rows[i][1]);
    expect_refusal(h, COMMAND_SAGA_SUBMIT, "{'steps':[{'actionUrl':'http://a','payloadBase64':''}]}",
                   ASSENT_INVALID, "only in the steps of a message");
    for (int repetition = 0; repetition < 2; repetition++)
        ok(h, COMMAND_MESSAGE_SUBMIT, KEYED("'keyBase64':'AQ==','tombstone':true"));
    assert_int_equal(sm_run(h, COMMAND_MESSAGE_SUBMIT, KEYED("'keyBase64':'Ag==','tombstone':true")),
                     ASSENT_EXISTS);
    assert_int_equal(sm_run(h, COMMAND_MESSAGE_SUBMIT, KEYED("'keyBase64':'AQ=='")), ASSENT_EXISTS);
    expect_refusal(h, COMMAND_TXN_CORRECT,
                   "{'xid':'t','branch':'01','by':'me','reason':'r','payload':1,'payloadBase64':''}",
                   ASSENT_INVALID, "in place of payload");
    ok(h, COMMAND_TXN_CORRECT, "{'xid':'t','branch':'01','by':'me','reason':'r','payloadBase64':'/w=='}");
    assert_int_equal(sm_ask(h, QUERY_TXN, "{'xid':'t'}"), ASSENT_OK);
    assert_string_equal(sm_text(h, "branches.0.payloadBase64"), "/w==");
    assert_string_equal(sm_text(h, "branches.0.keyBase64"), "AQ==");
}

static void fencing_is_a_setting_of_kafka(void **state)
{
    struct sm_harness *h = *state;
    ok(h, COMMAND_FEATURE_LEVEL, "{'level':16}");
    expect_refusal(h, COMMAND_RESOURCE_PUT, RABBIT(",'fencing':'require'"), ASSENT_INVALID,
                   "only for kind kafka");
    expect_refusal(h, COMMAND_RESOURCE_PUT, KAFKA(",'fencing':'yes'"), ASSENT_INVALID, "prefer, require");
    ok(h, COMMAND_RESOURCE_PUT, KAFKA(",'fencing':'require'"));
    assert_int_equal(sm_ask(h, QUERY_RESOURCES, "{'resource':'k'}"), ASSENT_OK);
    assert_string_equal(sm_text(h, "fencing"), "require");
    ok(h, COMMAND_RESOURCE_PUT, KAFKA(",'fencing':'prefer'"));
    ok(h, COMMAND_FEATURE_LEVEL, "{'level':29,'draw':258,'cluster':5,'incarnation':1,'wallUs':1}");
    assert_int_equal(sm_ask(h, QUERY_RESOURCES, "{'resource':'k'}"), ASSENT_OK);
    assert_string_equal(sm_text(h, "fencing"), "");
    expect_refusal(h, COMMAND_RESOURCE_PUT, KAFKA(",'fencing':'prefer'"), ASSENT_INVALID,
                   "require, or disable");
    ok(h, COMMAND_RESOURCE_PUT, KAFKA(""));
    assert_int_equal(sm_ask(h, QUERY_RESOURCES, "{'resource':'k'}"), ASSENT_OK);
    assert_string_equal(sm_text(h, "fencing"), "require");
}

static void a_delay_for_rabbitmqs_plugin_is_refused(void **state)
{
#define DELAYED(url, ms) "{'steps':[{'actionUrl':'" url "','headers':{'x-delay':'" ms "'}}]}"
    struct sm_harness *h = *state;
    register_both(h);
    ok(h, COMMAND_FEATURE_LEVEL, "{'level':30,'draw':258,'cluster':5,'incarnation':1,'wallUs':1}");
    ok(h, COMMAND_MESSAGE_SUBMIT, DELAYED("rabbitmq://r/e", "500"));
    ok(h, COMMAND_FEATURE_LEVEL, "{'level':31,'draw':258,'cluster':5,'incarnation':1,'wallUs':1}");
    expect_refusal(h, COMMAND_MESSAGE_SUBMIT, DELAYED("rabbitmq://r/e", "500"), ASSENT_INVALID, "delayMs");
    expect_refusal(h, COMMAND_MESSAGE_SUBMIT, DELAYED("rabbitmq://r/e", "-x"), ASSENT_INVALID, "delayMs");
    ok(h, COMMAND_MESSAGE_SUBMIT, DELAYED("rabbitmq://r/e", "0"));
    ok(h, COMMAND_MESSAGE_SUBMIT, DELAYED("rabbitmq://r/e", "-500"));
    ok(h, COMMAND_MESSAGE_SUBMIT, DELAYED("kafka://k/t", "500"));
}

int main(void)
{
#define CASE(name) cmocka_unit_test_setup_teardown(name, sm_harness_setup, sm_harness_teardown)
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(urls_are_parsed),
        CASE(brokers_need_their_level),
        CASE(a_delay_for_rabbitmqs_plugin_is_refused),
        CASE(a_registration_is_completed_and_checked),
        CASE(only_messages_go_to_a_registered_broker),
        CASE(a_broker_in_use_stays),
        CASE(rabbitmq_takes_properties_and_no_routing_headers),
        CASE(a_step_keeps_its_bytes),
        CASE(fencing_is_a_setting_of_kafka),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
