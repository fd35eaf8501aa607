/* An idempotent producer whose records all in-sync replicas acknowledge.
 *
 * librdkafka reconnects by itself, for ever and without a word to the messages that wait.  So when no broker
 * is left, the producer is closed and its messages fail with the cause. */
#include "node/executor/brokers/kafka_producer.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "node/executor/transport/networks.h"

/* For the login, and for the other addresses of a name once all brokers count as down. */
#define CONNECT_MS 3000
/* Earlier versions repeat their nonce, which Kafka 4 takes for a wrong password. */
#define SCRAM_FIXED_VERSION 0x02060100

#define STRING(number) #number
#define DECIMAL(macro) STRING(macro)

static const char *const settings[][2] = {
    {"client.id", "assent"},
    {"enable.idempotence", "true"},
    {"acks", "all"},
    {"allow.auto.create.topics", "false"},
    {"topic.metadata.propagation.max.ms", "0"}, /* an unknown topic is an error at once */
    {"partitioner", "murmur2_random"},          /* as the Java client, and therefore Debezium */
    {"message.timeout.ms", DECIMAL(LINK_PATIENCE_MS)},
    {"message.max.bytes", "4000000"}, /* above any message, so that the topic's limit decides */
    {"batch.size", "65536"},          /* a broker refuses a batch as a whole, so large messages go alone */
    {"linger.ms", "2"},
    {"socket.nagle.disable", "true"},
    {"reconnect.backoff.max.ms", "1000"},
};

/* ---- callbacks of the library ---- */

/* Their argument.  It outlives the producer if the library cannot stop its threads. */
struct producer_handle {
    struct producer *_Atomic producer; /* NULL: abandoned */
};

static struct producer *get_producer(void *handle)
{
    return ((struct producer_handle *)handle)->producer;
}

/* On the library's threads, for every broker that the cluster advertises. */
static int on_connect(int fd, const struct sockaddr *address, int size, const char *name, void *data)
{
    const struct producer *p = get_producer(data);
    char why[BROKERS_ERROR_BYTES_MAX];
    if (p == NULL)
        return ECANCELED;
    link_discard_on_close(fd);
    if (networks_permit(p->target->networks, address, why, sizeof(why)))
        return connect(fd, address, (socklen_t)size) == 0 || errno == EINPROGRESS ? 0 : errno;
    link_note_error(p->link, "%s: %s", name, why);
    return ECANCELED;
}

static void on_error(rd_kafka_t *kafka, int error, const char *reason, void *data)
{
    struct producer *p = get_producer(data);
    (void)kafka;
    p->all_down = p->all_down || error == RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN;
    p->fatal = p->fatal || error == RD_KAFKA_RESP_ERR__FATAL;
    if (error == RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN)
        return;
    p->explained = true;
    if (error == RD_KAFKA_RESP_ERR__AUTHENTICATION && strstr(p->target->sasl, "scram") != NULL &&
        rd_kafka_version() < SCRAM_FIXED_VERSION)
        link_note_error(p->link, "%s; for SCRAM, Kafka 4 needs librdkafka 2.6.1, and this node has %s",
                        reason, rd_kafka_version_str());
    else if (strstr(reason, strerror(ECANCELED)) == NULL) /* on_connect() has said more */
        link_note_error(p->link, "%s", reason);
}

static void report_request(struct producer *p, struct broker_request *request, rd_kafka_resp_err_t error)
{
    request->error = error;
    p->pending--;
    TAILQ_INSERT_TAIL(&p->reported, request, queue);
}

static void on_delivery(rd_kafka_t *kafka, const rd_kafka_message_t *message, void *data)
{
    (void)kafka;
    report_request(get_producer(data), message->_private, message->err);
}

/* ---- settings ---- */

/* NULL and "" keep the default. */
static bool set_option(struct producer *p, rd_kafka_conf_t *conf, const char *name, const char *value)
{
    char error[BROKERS_ERROR_BYTES_MAX];
    if (value == NULL || value[0] == 0 ||
        rd_kafka_conf_set(conf, name, value, error, sizeof(error)) == RD_KAFKA_CONF_OK)
        return true;
    link_note_error(p->link, "librdkafka: %s", error);
    return false;
}

static bool set_tls(struct producer *p, rd_kafka_conf_t *conf)
{
    const bool verifies = strcmp(p->target->conn.tls, "verify") == 0;
    return set_option(p, conf, "enable.ssl.certificate.verification", verifies ? "true" : "false") &&
           set_option(p, conf, "ssl.endpoint.identification.algorithm", verifies ? "https" : "none") &&
           set_option(p, conf, "ssl.ca.location", p->target->conn.ca_file) &&
           set_option(p, conf, "ssl.certificate.location", p->target->cert_file) &&
           set_option(p, conf, "ssl.key.location", p->target->key_file);
}

static bool set_login(struct producer *p, rd_kafka_conf_t *conf)
{
    const char *sasl = p->target->sasl;
    const char *mechanism = strcmp(sasl, "scram-sha-256") == 0   ? "SCRAM-SHA-256"
                            : strcmp(sasl, "scram-sha-512") == 0 ? "SCRAM-SHA-512"
                                                                 : "PLAIN";
    char password[LINK_PASSWORD_SIZE];
    const bool set = link_read_password(p->link, password) &&
                     set_option(p, conf, "sasl.mechanism", mechanism) &&
                     set_option(p, conf, "sasl.username", p->target->conn.user) &&
                     set_option(p, conf, "sasl.password", password);
    explicit_bzero(password, sizeof(password));
    return set;
}

static bool set_kind(struct producer *p, rd_kafka_conf_t *conf, enum producer_kind kind)
{
    if (kind == PRODUCER_SINGLE)
        return set_option(p, conf, "batch.num.messages", "1") && set_option(p, conf, "max.in.flight", "1");
    return kind != PRODUCER_TRANSACTIONAL ||
           (set_option(p, conf, "transactional.id", p->target->transactional_id) &&
            set_option(p, conf, "transaction.timeout.ms", DECIMAL(LINK_PATIENCE_MS)) &&
            set_option(p, conf, "retry.backoff.ms", "20"));
}

static bool configure(struct producer *p, rd_kafka_conf_t *conf)
{
    static const char *const protocols[2][2] = {{"plaintext", "ssl"}, {"sasl_plaintext", "sasl_ssl"}};
    const bool tls = strcmp(p->target->conn.tls, "disable") != 0, login = p->target->conn.user[0] != 0;
    rd_kafka_conf_set_opaque(conf, p->handle);
    rd_kafka_conf_set_log_cb(conf, NULL);
    rd_kafka_conf_set_error_cb(conf, on_error);
    rd_kafka_conf_set_dr_msg_cb(conf, on_delivery);
    rd_kafka_conf_set_connect_cb(conf, on_connect);
    for (size_t i = 0; i < sizeof(settings) / sizeof(settings[0]); i++)
        if (!set_option(p, conf, settings[i][0], settings[i][1]))
            return false;
    return set_option(p, conf, "bootstrap.servers", p->target->conn.servers) &&
           set_option(p, conf, "security.protocol", protocols[login][tls]) && (!tls || set_tls(p, conf)) &&
           (!login || set_login(p, conf));
}

/* ---- the producer ---- */

bool producer_open(struct producer *p, struct link *link, const struct link_target *target,
                   enum producer_kind kind)
{
    static const uint64_t one = 1;
    char error[BROKERS_ERROR_BYTES_MAX];
    rd_kafka_conf_t *conf = rd_kafka_conf_new();
    *p = (struct producer){.link = link, .target = target, .handle = malloc(sizeof *p->handle)};
    if (p->handle == NULL)
        abort();
    p->handle->producer = p;
    TAILQ_INIT(&p->reported);
    const bool configured = configure(p, conf) && set_kind(p, conf, kind);
    p->kafka = configured ? rd_kafka_new(RD_KAFKA_PRODUCER, conf, error, sizeof(error)) : NULL;
    if (p->kafka == NULL) {
        /* The start has timed out, as after a jump of the clock.  Its threads go on, and use the settings. */
        const bool abandoned = configured && errno == EDEADLK;
        if (configured)
            link_note_error(link, "librdkafka: %s", error);
        p->handle->producer = NULL;
        if (!abandoned) {
            rd_kafka_conf_destroy(conf);
            free(p->handle);
        }
        return false;
    }
    p->events = rd_kafka_queue_get_main(p->kafka);
    rd_kafka_queue_io_event_enable(p->events, target->wake_fd, &one, sizeof(one));
    return true;
}

void producer_close(struct producer *p)
{
    if (p->kafka == NULL)
        return;
    rd_kafka_queue_io_event_enable(p->events, -1, NULL, 0);
    rd_kafka_queue_destroy(p->events);
    producer_purge(p);
    for (struct broker_request *request; (request = producer_take_reported(p)) != NULL;)
        producer_finish_request(request);
    rd_kafka_destroy(p->kafka);
    free(p->handle);
    p->kafka = NULL;
}

void producer_purge(struct producer *p)
{
    while (p->pending > 0) {
        (void)rd_kafka_purge(p->kafka, RD_KAFKA_PURGE_F_QUEUE | RD_KAFKA_PURGE_F_INFLIGHT);
        (void)rd_kafka_poll(p->kafka, 100);
    }
}

static void run_callbacks(struct producer *p, int timeout_ms)
{
    while (rd_kafka_poll(p->kafka, timeout_ms) > 0)
        timeout_ms = 0;
}

const struct rd_kafka_metadata *producer_fetch_metadata(struct producer *p)
{
    const struct rd_kafka_metadata *metadata = NULL;
    const rd_kafka_resp_err_t error = rd_kafka_metadata(p->kafka, 0, NULL, &metadata, CONNECT_MS);
    run_callbacks(p, 0);
    if (error == RD_KAFKA_RESP_ERR_NO_ERROR)
        return metadata;
    if (!p->explained)
        link_note_error(p->link, "no Kafka broker responds at %s: %s", p->target->conn.servers,
                        rd_kafka_err2str(error));
    return NULL;
}

bool producer_check_connection(struct producer *p)
{
    const uint64_t deadline_ms = link_now_ms() + LINK_PATIENCE_MS;
    const struct rd_kafka_metadata *metadata;
    while ((metadata = producer_fetch_metadata(p)) == NULL) /* a login may be slow without failing */
        if (p->all_down || p->fatal || link_is_stopping(p->link) || link_now_ms() >= deadline_ms)
            return false;
    rd_kafka_metadata_destroy(metadata);
    p->all_down = false;
    return true;
}

bool producer_poll(struct producer *p, int timeout_ms)
{
    run_callbacks(p, timeout_ms);
    return !p->fatal && (!p->all_down || producer_check_connection(p));
}

/* ---- records ---- */

/* The library borrows the body until the delivery report. */
void producer_send(struct producer *p, struct broker_request *request)
{
    const struct broker_message *m = &request->message;
    rd_kafka_headers_t *headers = rd_kafka_headers_new(m->n_headers);
    for (uint32_t i = 0; i < m->n_headers; i++)
        (void)rd_kafka_header_add(headers, (const char *)m->headers[i].name.base,
                                  (ssize_t)m->headers[i].name.size, m->headers[i].value.base,
                                  (ssize_t)m->headers[i].value.size);
    const rd_kafka_vu_t parts[] = {
        {RD_KAFKA_VTYPE_TOPIC, {.cstr = m->url.destination}},
        {RD_KAFKA_VTYPE_KEY, {.mem = {m->has_key ? (void *)(uintptr_t)m->key.base : NULL, m->key.size}}},
        {RD_KAFKA_VTYPE_VALUE,
         {.mem = {m->tombstone ? NULL : (void *)(uintptr_t)m->body.base, m->body.size}}},
        {RD_KAFKA_VTYPE_HEADERS, {.headers = headers}},
        {RD_KAFKA_VTYPE_OPAQUE, {.ptr = request}},
    };
    p->pending++;
    rd_kafka_error_t *error = rd_kafka_produceva(p->kafka, parts, sizeof(parts) / sizeof(parts[0]));
    if (error == NULL)
        return;
    rd_kafka_headers_destroy(headers);
    report_request(p, request, rd_kafka_error_code(error));
    rd_kafka_error_destroy(error);
}

struct broker_request *producer_take_reported(struct producer *p)
{
    struct broker_request *request = TAILQ_FIRST(&p->reported);
    if (request != NULL)
        TAILQ_REMOVE(&p->reported, request, queue);
    return request;
}

bool producer_has_purged(const struct broker_request *request)
{
    const int error = request->error;
    return error == RD_KAFKA_RESP_ERR__PURGE_QUEUE || error == RD_KAFKA_RESP_ERR__PURGE_INFLIGHT ||
           error == RD_KAFKA_RESP_ERR__FATAL || error == RD_KAFKA_RESP_ERR__STATE;
}

void producer_finish_request(struct broker_request *request)
{
    const rd_kafka_resp_err_t error = request->error;
    const char *topic = request->message.url.destination;
    char text[BROKERS_ERROR_BYTES_MAX];
    if (error == RD_KAFKA_RESP_ERR_NO_ERROR) {
        link_finish(request, BROKER_ACKNOWLEDGED, "");
        return;
    }
    if (producer_has_purged(request)) {
        link_finish(request, BROKER_UNREACHABLE, NULL);
        return;
    }
    if (error == RD_KAFKA_RESP_ERR__UNKNOWN_TOPIC || error == RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART)
        snprintf(text, sizeof(text), "the topic %s does not exist in Kafka", topic);
    else if (error == RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE)
        snprintf(text, sizeof(text),
                 "the message is too large for max.message.bytes of the topic %s (its payload has %zu bytes)",
                 topic, request->message.body.size);
    else
        snprintf(text, sizeof(text), "topic %s: %s", topic, rd_kafka_err2str(error));
    link_finish(request, error == RD_KAFKA_RESP_ERR__MSG_TIMED_OUT ? BROKER_TIMED_OUT : BROKER_REFUSED, text);
}
