/* Publishes to Kafka with librdkafka.
 *
 * A link with a transactional id publishes in transactions, which keep out a former leader (kafka_fence.h).
 * Other links hand each record to an idempotent producer at once.  Kafka refuses a batch as a whole, so its
 * records then go to a second producer that sends each one alone. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "node/executor/brokers/kafka_fence.h"

/* With the login, these fit the time limit of a test. */
#define DESCRIBE_MS 1500
#define TEST_MS     3500

struct session {
    struct link *link;
    const struct link_target *target;
    struct producer batching, single; /* opened when they are needed */
};

/* False: the producer cannot be opened, and the request is finished. */
static bool send_request(struct session *s, enum producer_kind kind, struct broker_request *request)
{
    struct producer *p = kind == PRODUCER_SINGLE ? &s->single : &s->batching;
    if (p->kafka == NULL && !producer_open(p, s->link, s->target, kind)) {
        link_finish(request, BROKER_UNREACHABLE, NULL);
        return false;
    }
    producer_send(p, request);
    return true;
}

/* The errors of a broker are positive. */
static bool may_be_another_records_error(int error)
{
    return error > 0 && error != RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART &&
           error != RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED;
}

/* False: the session ends. */
static bool handle_reports(struct session *s, struct producer *p)
{
    if (p->kafka == NULL)
        return true;
    bool usable = producer_poll(p, 0);
    for (struct broker_request *request; usable && (request = producer_take_reported(p)) != NULL;)
        if (p == &s->batching && may_be_another_records_error(request->error) && !link_is_abandoned(request))
            usable = send_request(s, PRODUCER_SINGLE, request);
        else
            producer_finish_request(request);
    return usable;
}

static bool send_waiting(struct session *s)
{
    for (struct broker_request *request; (request = link_take(s->link)) != NULL;)
        if (!send_request(s, PRODUCER_BATCHING, request))
            return false;
    return true;
}

static void serve_unfenced(struct link *link, const struct link_target *target)
{
    struct session s = {.link = link, .target = target};
    for (bool usable = true; usable;)
        usable = send_waiting(&s) && handle_reports(&s, &s.batching) && handle_reports(&s, &s.single) &&
                 link_wait(link, -1);
    producer_close(&s.batching);
    producer_close(&s.single);
}

static void serve_fenced(struct link *link, const struct link_target *target)
{
    struct fence *fence = fence_open(link, target);
    for (bool usable = true; usable;) {
        const enum fence_result result = fence_publish(fence);
        usable =
            result != FENCE_FAILED && (result == FENCE_BUSY ? !link_is_stopping(link) : link_wait(link, -1));
    }
    fence_close(fence);
}

static void serve(struct link *link, const struct link_target *target)
{
    if (target->transactional_id[0] != 0)
        serve_fenced(link, target);
    else
        serve_unfenced(link, target);
}

/* ---- the test ---- */

static void describe_broker(struct producer *p, const struct rd_kafka_metadata_broker *broker,
                            rd_kafka_queue_t *responses)
{
    char id[16], error[128];
    snprintf(id, sizeof(id), "%d", (int)broker->id);
    rd_kafka_ConfigResource_t *resource = rd_kafka_ConfigResource_new(RD_KAFKA_RESOURCE_BROKER, id);
    rd_kafka_AdminOptions_t *options = rd_kafka_AdminOptions_new(p->kafka, RD_KAFKA_ADMIN_OP_DESCRIBECONFIGS);
    (void)rd_kafka_AdminOptions_set_request_timeout(options, DESCRIBE_MS, error, sizeof(error));
    rd_kafka_AdminOptions_set_opaque(options, (void *)(uintptr_t)broker);
    rd_kafka_DescribeConfigs(p->kafka, &resource, 1, options, responses);
    rd_kafka_AdminOptions_destroy(options);
    rd_kafka_ConfigResource_destroy(resource);
}

/* Messages go to the addresses that the brokers advertise, which may differ from the registered ones.  Any
 * response proves such an address, also a refusal.  Returns the number of brokers that gave one. */
static int count_reachable(struct producer *p, const struct rd_kafka_metadata *metadata,
                           char warning[BROKERS_ERROR_BYTES_MAX])
{
    rd_kafka_queue_t *responses = rd_kafka_queue_new(p->kafka);
    int reachable = 0;
    for (int i = 0; i < metadata->broker_cnt; i++)
        describe_broker(p, &metadata->brokers[i], responses);
    for (int i = 0; i < metadata->broker_cnt; i++) {
        rd_kafka_event_t *event = rd_kafka_queue_poll(responses, LINK_PATIENCE_MS);
        if (event == NULL)
            break;
        const struct rd_kafka_metadata_broker *broker = rd_kafka_event_opaque(event);
        if (rd_kafka_event_error(event) >= RD_KAFKA_RESP_ERR_NO_ERROR) /* the library's own are negative */
            reachable++;
        else
            snprintf(warning, BROKERS_ERROR_BYTES_MAX,
                     "broker %d does not respond at %.255s:%d, the address in its advertised.listeners",
                     (int)broker->id, broker->host, broker->port);
        rd_kafka_event_destroy(event);
    }
    rd_kafka_queue_destroy(responses);
    return reachable;
}

static bool test(struct link *link, const struct link_target *target, struct broker_request *request)
{
    const uint64_t deadline_ms = link_now_ms() + TEST_MS;
    const bool fences = target->transactional_id[0] != 0;
    struct producer p;
    char text[64], warning[BROKERS_ERROR_BYTES_MAX] = "";
    if (!producer_open(&p, link, target, fences ? PRODUCER_TRANSACTIONAL : PRODUCER_BATCHING))
        return false;
    const struct rd_kafka_metadata *metadata = producer_fetch_metadata(&p);
    if (metadata != NULL) {
        const bool usable = count_reachable(&p, metadata, warning) > 0 &&
                            (!fences || fence_test(&p, target, deadline_ms, warning));
        snprintf(text, sizeof(text), "Kafka, %d broker%s", metadata->broker_cnt,
                 metadata->broker_cnt == 1 ? "" : "s");
        request->warning = strdup(warning);
        link_finish(request, usable ? BROKER_ACKNOWLEDGED : BROKER_UNREACHABLE,
                    usable               ? text
                    : warning[0] != '\0' ? warning
                                         : "the Kafka cluster lists no broker that responds");
        rd_kafka_metadata_destroy(metadata);
    }
    producer_close(&p);
    return metadata != NULL;
}

const struct broker_driver kafka_driver = {serve, test};
