/* A Kafka resource that was stored without `fencing`.  No request can register one any more, so the test
 * passes it to the links itself, and librdkafka's mock cluster refuses the transactions. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>
#include <librdkafka/rdkafka.h>
#include <librdkafka/rdkafka_mock.h>

#include "common/codec/bytes.h"
#include "node/executor/brokers/brokers.h"
#include "patience.h"

static constexpr int16_t INIT_PRODUCER_ID = 22; /* the key of that request in Kafka's protocol */

struct world {
    struct brokers *brokers;
    enum broker_outcome outcome;
    char text[BROKERS_ERROR_BYTES_MAX];
};

static uint64_t get_tag(void *)
{
    return 1;
}

static void confirm_leadership(void *data, uint64_t check)
{
    const struct world *w = data;
    brokers_report_leadership(w->brokers, check, true);
}

static void keep_response(void *data, const struct broker_response *response)
{
    struct world *w = data;
    w->outcome = response->outcome;
    (void)snprintf(w->text, sizeof(w->text), "%s", response->text);
    brokers_close(w->brokers);
}

static void a_message_with_a_key_waits_for_transactions(void **)
{
    char error[256];
    rd_kafka_conf_t *conf = rd_kafka_conf_new();
    rd_kafka_conf_set_log_cb(conf, NULL);
    rd_kafka_t *owner = rd_kafka_new(RD_KAFKA_PRODUCER, conf, error, sizeof(error));
    assert_non_null(owner);
    rd_kafka_mock_cluster_t *kafka = rd_kafka_mock_cluster_new(owner, 1);
    assert_int_equal(rd_kafka_mock_topic_create(kafka, "orders", 1, 1), RD_KAFKA_RESP_ERR_NO_ERROR);
    rd_kafka_mock_push_request_errors(kafka, INIT_PRODUCER_ID, 1,
                                      RD_KAFKA_RESP_ERR_TRANSACTIONAL_ID_AUTHORIZATION_FAILED);

    uv_loop_t loop;
    struct world w = {};
    assert_int_equal(uv_loop_init(&loop), 0);
    w.brokers = brokers_open(&(struct brokers_config){
        .loop = &loop, .data = &w, .get_cluster_tag = get_tag, .check_leadership = confirm_leadership});
    const struct sm_resource resource = {.name = bytes_of("events"),
                                         .kind = bytes_of(BROKER_KIND_KAFKA),
                                         .address = bytes_of(rd_kafka_mock_cluster_bootstraps(kafka)),
                                         .tls = bytes_of("disable")};
    const struct broker_message message = {
        .url.destination = "orders", .has_key = true, .key = bytes_of("k")};
    const char *why = NULL;
    assert_non_null(brokers_publish(w.brokers, &resource, &message, PATIENCE_MS, keep_response, &w, &why));
    (void)uv_run(&loop, UV_RUN_DEFAULT);
    assert_int_equal(uv_loop_close(&loop), 0);
    rd_kafka_mock_cluster_destroy(kafka);
    rd_kafka_destroy(owner);

    assert_int_equal(w.outcome, BROKER_REFUSED);
    assert_non_null(strstr(w.text, "cannot be fenced"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_message_with_a_key_waits_for_transactions)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
