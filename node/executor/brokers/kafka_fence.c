/* The transactional producer of a link: its epoch, its transactions, and the search for a refused record. */
#include "node/executor/brokers/kafka_fence.h"

#include <assert.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

/* Of a blocking call, after which the driver checks whether its link ends. */
#define SLICE_MS 250
/* How long a Kafka that responds may withhold the epoch: longer than the failover of its coordinator. */
#define EPOCH_SLICES (15000 / SLICE_MS)
/* A transaction holds up all keys, for example while one of its partitions has no leader. */
#define TRANSACTION_MS  10000
#define RECORDS_MAX     4096 /* in a transaction */
#define FAILED_STEPS_NR 1024

enum epoch { EPOCH_GRANTED, EPOCH_PENDING, EPOCH_REFUSED };

enum ending {
    ENDING_DONE,
    ENDING_REFUSED, /* the transaction must be aborted */
    ENDING_BROKEN   /* the producer must be closed; the error is noted */
};

struct fence {
    struct link *link;
    const struct link_target *target;
    struct producer producer;
    bool ready; /* the producer has an epoch, and the leadership is confirmed */
    struct broker_queue together, alone;
    /* Steps whose next attempt goes alone, by a hash of their ids.  A collision costs only time. */
    uint32_t failed_steps[FAILED_STEPS_NR];
};

/* ---- the epoch ---- */

/* After EPOCH_PENDING, the next call continues the same request. */
static enum epoch request_epoch(struct producer *p, const struct link_target *target, int timeout_ms,
                                char cause[BROKERS_ERROR_BYTES_MAX])
{
    rd_kafka_error_t *error = rd_kafka_init_transactions(p->kafka, timeout_ms);
    if (error == NULL)
        return EPOCH_GRANTED;
    const rd_kafka_resp_err_t code = rd_kafka_error_code(error);
    const bool pending = rd_kafka_error_is_retriable(error) != 0;
    snprintf(cause, BROKERS_ERROR_BYTES_MAX,
             "a former leader cannot be fenced, because Kafka grants no transactions to %s (%s); %s",
             target->transactional_id, rd_kafka_err2str(code),
             code == RD_KAFKA_RESP_ERR_TRANSACTIONAL_ID_AUTHORIZATION_FAILED
                 ? "allow the user Write on the transactional ids with the prefix assent-"
                 : "check that all partitions are available, and transaction.state.log.replication.factor");
    rd_kafka_error_destroy(error);
    return pending ? EPOCH_PENDING : EPOCH_REFUSED;
}

bool fence_test(struct producer *p, const struct link_target *target, uint64_t deadline_ms,
                char warning[BROKERS_ERROR_BYTES_MAX])
{
    char cause[BROKERS_ERROR_BYTES_MAX];
    const uint64_t now_ms = link_now_ms();
    const int timeout_ms = deadline_ms > now_ms ? (int)MIN(deadline_ms - now_ms, INT_MAX) : 1;
    if (request_epoch(p, target, timeout_ms, cause) == EPOCH_GRANTED)
        return true;
    memcpy(warning, cause, strlen(cause) + 1);
    return false;
}

static void finish_all(struct broker_queue *queue, enum broker_outcome outcome, const char *text)
{
    for (struct broker_request *request; (request = TAILQ_FIRST(queue)) != NULL;) {
        TAILQ_REMOVE(queue, request, queue);
        link_finish(request, outcome, text);
    }
}

/* The executor repeats the requests that the fence has held back. */
static enum fence_result give_up_epoch(struct fence *f, const char *cause)
{
    finish_all(&f->together, BROKER_REFUSED, cause);
    finish_all(&f->alone, BROKER_REFUSED, cause);
    for (struct broker_request *request; (request = link_take(f->link)) != NULL;)
        link_finish(request, BROKER_REFUSED, cause);
    return FENCE_FAILED;
}

/* The first confirmation only keeps a former leader from disturbing its successor. */
static bool connect_producer(struct fence *f)
{
    return producer_open(&f->producer, f->link, f->target, PRODUCER_TRANSACTIONAL) &&
           producer_check_connection(&f->producer) && link_confirm_leadership(f->link);
}

static enum fence_result obtain_epoch(struct fence *f)
{
    char cause[BROKERS_ERROR_BYTES_MAX];
    if (!connect_producer(f))
        return FENCE_FAILED;
    enum epoch epoch = request_epoch(&f->producer, f->target, SLICE_MS, cause);
    for (int slice = 1; epoch == EPOCH_PENDING && slice < EPOCH_SLICES; slice++) {
        if (link_is_stopping(f->link) || !producer_check_connection(&f->producer))
            return FENCE_FAILED;
        link_note_error(f->link, "%s", cause);
        epoch = request_epoch(&f->producer, f->target, SLICE_MS, cause);
    }
    if (epoch != EPOCH_GRANTED)
        return give_up_epoch(f, cause);
    if (!link_confirm_leadership(f->link))
        return FENCE_FAILED;
    link_note_error(f->link, "%s", "");
    f->ready = true;
    return FENCE_BUSY;
}

/* ---- one transaction ---- */

static bool keeps_waiting(struct fence *f, uint64_t deadline_ms, int poll_ms)
{
    if (link_now_ms() >= deadline_ms) {
        link_note_error(f->link, "Kafka has not completed a transaction within %d ms", TRANSACTION_MS);
        return false;
    }
    return !link_is_stopping(f->link) && producer_poll(&f->producer, poll_ms);
}

/* Frees `error`, and leaves its code in `code`. */
static enum ending classify_error(struct fence *f, rd_kafka_error_t *error, int *code)
{
    if (error == NULL)
        return ENDING_DONE;
    const bool refused = rd_kafka_error_txn_requires_abort(error) != 0;
    if (rd_kafka_error_code(error) != RD_KAFKA_RESP_ERR_NO_ERROR)
        *code = rd_kafka_error_code(error);
    if (!refused)
        link_note_error(f->link, "Kafka's transaction has failed: %s", rd_kafka_error_string(error));
    rd_kafka_error_destroy(error);
    return refused ? ENDING_REFUSED : ENDING_BROKEN;
}

static enum ending end_transaction(struct fence *f, bool commits, uint64_t deadline_ms, int *code)
{
    do {
        rd_kafka_error_t *error = commits ? rd_kafka_commit_transaction(f->producer.kafka, SLICE_MS)
                                          : rd_kafka_abort_transaction(f->producer.kafka, SLICE_MS);
        if (error == NULL || rd_kafka_error_is_retriable(error) == 0)
            return classify_error(f, error, code);
        rd_kafka_error_destroy(error);
    } while (keeps_waiting(f, deadline_ms, 0));
    return ENDING_BROKEN;
}

/* FNV-1a; never 0. */
static uint32_t hash_step(const struct broker_request *request)
{
    uint32_t hash = 2166136261u;
    for (const char *c = request->message.step_id; *c != 0; c++)
        hash = (hash ^ (uint8_t)*c) * 16777619u;
    return hash | UINT32_C(1) << 31;
}

static void remember_failure(struct fence *f, const struct broker_request *request)
{
    const uint32_t hash = hash_step(request);
    f->failed_steps[hash % FAILED_STEPS_NR] = hash;
}

static bool has_failed_before(const struct fence *f, const struct broker_request *request)
{
    const uint32_t hash = hash_step(request);
    return f->failed_steps[hash % FAILED_STEPS_NR] == hash;
}

/* Send up to `limit` requests of `queue`, and return their number. */
static uint32_t send_records(struct fence *f, struct broker_queue *queue, uint32_t limit)
{
    uint32_t count = 0;
    for (struct broker_request *request; count < limit && (request = TAILQ_FIRST(queue)) != NULL;) {
        TAILQ_REMOVE(queue, request, queue);
        if (link_is_abandoned(request)) {
            link_finish(request, BROKER_TIMED_OUT, "the message has waited too long for its transaction");
        } else {
            producer_send(&f->producer, request);
            count++;
        }
    }
    return count;
}

static bool has_own_error(const struct broker_request *request)
{
    return request->error != RD_KAFKA_RESP_ERR_NO_ERROR && !producer_has_purged(request);
}

/* After a record that was numbered but perhaps not stored, the library and the partition may disagree about
 * the next sequence number.  Only a new epoch is certain to resolve that. */
static bool keeps_sequence(const struct broker_queue *records)
{
    const struct broker_request *request;
    TAILQ_FOREACH (request, records, queue)
        if (request->error != RD_KAFKA_RESP_ERR_NO_ERROR &&
            request->error != RD_KAFKA_RESP_ERR__UNKNOWN_TOPIC)
            return false;
    return true;
}

/* Of a transaction that is to be aborted.  `code` is its error, for a record that has none of its own. */
static void redistribute_records(struct fence *f, struct broker_queue *records, uint32_t count, int code)
{
    struct broker_request *request;
    bool located = false;
    TAILQ_FOREACH (request, records, queue)
        located = located || has_own_error(request);
    while ((request = TAILQ_FIRST(records)) != NULL) {
        TAILQ_REMOVE(records, request, queue);
        if (count == 1) {
            request->error = located ? request->error : code;
            remember_failure(f, request);
            producer_finish_request(request);
        } else {
            struct broker_queue *queue = has_own_error(request) || !located ? &f->alone : &f->together;
            TAILQ_INSERT_TAIL(queue, request, queue);
        }
    }
}

/* False: the producer must be closed. */
static bool run_transaction(struct fence *f, struct broker_queue *queue, uint32_t limit)
{
    const uint64_t deadline_ms = link_now_ms() + TRANSACTION_MS;
    struct broker_queue records = TAILQ_HEAD_INITIALIZER(records);
    int code = RD_KAFKA_RESP_ERR__STATE;
    if (TAILQ_EMPTY(queue))
        return true;
    if (classify_error(f, rd_kafka_begin_transaction(f->producer.kafka), &code) != ENDING_DONE) {
        finish_all(queue, BROKER_REFUSED, NULL);
        return false;
    }
    const uint32_t count = send_records(f, queue, limit);
    enum ending ending = ENDING_DONE;
    while (ending == ENDING_DONE && f->producer.pending > 0)
        ending = keeps_waiting(f, deadline_ms, SLICE_MS) ? ENDING_DONE : ENDING_BROKEN;
    const bool stalled = link_now_ms() >= deadline_ms;
    producer_purge(&f->producer);
    for (struct broker_request *request; (request = producer_take_reported(&f->producer)) != NULL;) {
        TAILQ_INSERT_TAIL(&records, request, queue);
        if (stalled && producer_has_purged(request))
            remember_failure(f, request);
        if (ending == ENDING_DONE && has_own_error(request))
            ending = ENDING_REFUSED;
    }
    /* If the library has purged a record, it refuses the commit and names the cause. */
    if (ending == ENDING_DONE)
        ending = end_transaction(f, true, deadline_ms, &code);
    if (ending == ENDING_REFUSED) {
        const bool in_sequence = keeps_sequence(&records);
        redistribute_records(f, &records, count, code);
        return end_transaction(f, false, link_now_ms() + TRANSACTION_MS, &code) == ENDING_DONE && in_sequence;
    }
    for (struct broker_request *request;
         ending == ENDING_DONE && (request = TAILQ_FIRST(&records)) != NULL;) {
        TAILQ_REMOVE(&records, request, queue);
        producer_finish_request(request);
    }
    finish_all(&records, BROKER_TIMED_OUT, NULL);
    return ending == ENDING_DONE;
}

/* ---- the interface ---- */

enum fence_result fence_publish(struct fence *f)
{
    if (!f->ready)
        return obtain_epoch(f);
    for (struct broker_request *request; (request = link_take(f->link)) != NULL;) {
        struct broker_queue *queue = has_failed_before(f, request) ? &f->alone : &f->together;
        TAILQ_INSERT_TAIL(queue, request, queue);
    }
    if (!run_transaction(f, &f->together, RECORDS_MAX) || !run_transaction(f, &f->alone, 1) ||
        !producer_poll(&f->producer, 0)) {
        f->ready = false;
        producer_close(&f->producer); /* the next epoch aborts what it leaves open */
        return FENCE_BUSY;
    }
    return TAILQ_EMPTY(&f->together) && TAILQ_EMPTY(&f->alone) ? FENCE_IDLE : FENCE_BUSY;
}

struct fence *fence_open(struct link *link, const struct link_target *target)
{
    struct fence *f = calloc(1, sizeof(*f));
    assert(f != NULL);
    f->link = link;
    f->target = target;
    TAILQ_INIT(&f->together);
    TAILQ_INIT(&f->alone);
    return f;
}

void fence_close(struct fence *f)
{
    finish_all(&f->together, BROKER_UNREACHABLE, NULL);
    finish_all(&f->alone, BROKER_UNREACHABLE, NULL);
    producer_close(&f->producer);
    free(f);
}
