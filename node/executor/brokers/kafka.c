/* Publishes to Kafka with librdkafka: an idempotent producer whose records all in-sync replicas acknowledge.
 *
 * librdkafka reconnects by itself, for ever and without a word to the messages that wait.  So when no broker
 * is left, the producer is destroyed and its messages fail with the cause.  The next one reads the password
 * and the certificates again. */
#include <errno.h>
#include <librdkafka/rdkafka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "node/executor/brokers/link.h"
#include "node/executor/transport/networks.h"

/* How long librdkafka gets to try the other addresses of a name once all brokers count as down. */
#define RECONNECT_MS 2000
#define LOGIN_MS     3000 /* these two fit the time limit of a test */
#define DESCRIBE_MS  1500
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

struct producer {
    struct link *link;
    const struct link_target *target;
    rd_kafka_t *kafka;
    bool all_down, fatal;
    bool explained; /* an error is noted */
};

/* ---- callbacks of the library ---- */

/* On the library's threads, for every broker that the cluster advertises. */
static int on_connect(int fd, const struct sockaddr *address, int size, const char *name, void *data)
{
    const struct producer *p = data;
    char why[BROKERS_ERROR_BYTES_MAX];
    if (networks_permit(p->target->networks, address, why, sizeof(why)))
        return connect(fd, address, (socklen_t)size) == 0 || errno == EINPROGRESS ? 0 : errno;
    link_note_error(p->link, "%s: %s", name, why);
    return ECANCELED;
}

static void on_error(rd_kafka_t *kafka, int error, const char *reason, void *data)
{
    struct producer *p = data;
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

static void fail_request(struct broker_request *request, rd_kafka_resp_err_t error)
{
    const char *topic = request->message.url.destination;
    char text[BROKERS_ERROR_BYTES_MAX];
    if (error == RD_KAFKA_RESP_ERR__PURGE_QUEUE || error == RD_KAFKA_RESP_ERR__PURGE_INFLIGHT ||
        error == RD_KAFKA_RESP_ERR__FATAL) {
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

static void on_delivery(rd_kafka_t *kafka, const rd_kafka_message_t *message, void *data)
{
    (void)kafka;
    (void)data;
    if (message->err == RD_KAFKA_RESP_ERR_NO_ERROR)
        link_finish(message->_private, BROKER_ACKNOWLEDGED, "");
    else
        fail_request(message->_private, message->err);
}

/* ---- the producer ---- */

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

static bool configure(struct producer *p, rd_kafka_conf_t *conf)
{
    static const char *const protocols[2][2] = {{"plaintext", "ssl"}, {"sasl_plaintext", "sasl_ssl"}};
    const bool tls = strcmp(p->target->conn.tls, "disable") != 0, login = p->target->conn.user[0] != 0;
    rd_kafka_conf_set_opaque(conf, p);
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

static bool open_producer(struct producer *p)
{
    char error[BROKERS_ERROR_BYTES_MAX];
    rd_kafka_conf_t *conf = rd_kafka_conf_new();
    if (configure(p, conf)) {
        p->kafka = rd_kafka_new(RD_KAFKA_PRODUCER, conf, error, sizeof(error));
        if (p->kafka != NULL)
            return true;
        link_note_error(p->link, "librdkafka: %s", error);
    }
    rd_kafka_conf_destroy(conf);
    return false;
}

static void run_callbacks(struct producer *p)
{
    while (rd_kafka_poll(p->kafka, 0) > 0)
        continue;
}

/* Every message gets its delivery report first. */
static void close_producer(struct producer *p)
{
    while (rd_kafka_outq_len(p->kafka) > 0) {
        (void)rd_kafka_purge(p->kafka, RD_KAFKA_PURGE_F_QUEUE | RD_KAFKA_PURGE_F_INFLIGHT);
        (void)rd_kafka_poll(p->kafka, 100);
    }
    rd_kafka_destroy(p->kafka);
}

/* The list of brokers, for rd_kafka_metadata_destroy().  NULL: none responds, and the error is noted. */
static const struct rd_kafka_metadata *fetch_metadata(struct producer *p, int timeout_ms)
{
    const struct rd_kafka_metadata *metadata = NULL;
    const rd_kafka_resp_err_t error = rd_kafka_metadata(p->kafka, 0, NULL, &metadata, timeout_ms);
    run_callbacks(p);
    if (error == RD_KAFKA_RESP_ERR_NO_ERROR)
        return metadata;
    if (!p->explained)
        link_note_error(p->link, "no Kafka broker responds at %s: %s", p->target->conn.servers,
                        rd_kafka_err2str(error));
    return NULL;
}

static bool is_usable(struct producer *p)
{
    if (p->fatal || !p->all_down)
        return !p->fatal;
    const struct rd_kafka_metadata *metadata = fetch_metadata(p, RECONNECT_MS);
    if (metadata == NULL)
        return false;
    rd_kafka_metadata_destroy(metadata);
    p->all_down = false;
    return true;
}

/* The library borrows the body until the delivery report. */
static void produce(struct producer *p, struct broker_request *request)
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
    rd_kafka_error_t *error = rd_kafka_produceva(p->kafka, parts, sizeof(parts) / sizeof(parts[0]));
    if (error == NULL)
        return;
    rd_kafka_headers_destroy(headers);
    fail_request(request, rd_kafka_error_code(error));
    rd_kafka_error_destroy(error);
}

static void serve(struct link *link, const struct link_target *target)
{
    static const uint64_t one = 1;
    struct producer p = {.link = link, .target = target};
    if (!open_producer(&p))
        return;
    rd_kafka_queue_t *events = rd_kafka_queue_get_main(p.kafka);
    rd_kafka_queue_io_event_enable(events, target->wake_fd, &one, sizeof(one));
    do {
        for (struct broker_request *request; (request = link_take(link)) != NULL;)
            produce(&p, request);
        run_callbacks(&p);
    } while (is_usable(&p) && link_wait(link, -1));
    rd_kafka_queue_io_event_enable(events, -1, NULL, 0);
    rd_kafka_queue_destroy(events);
    close_producer(&p);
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
    struct producer p = {.link = link, .target = target};
    char text[64], warning[BROKERS_ERROR_BYTES_MAX] = "";
    if (!open_producer(&p))
        return false;
    const struct rd_kafka_metadata *metadata = fetch_metadata(&p, LOGIN_MS);
    if (metadata != NULL) {
        const bool usable = count_reachable(&p, metadata, warning) > 0;
        snprintf(text, sizeof(text), "Kafka, %d broker%s", metadata->broker_cnt,
                 metadata->broker_cnt == 1 ? "" : "s");
        request->warning = strdup(warning);
        link_finish(request, usable ? BROKER_ACKNOWLEDGED : BROKER_UNREACHABLE,
                    usable               ? text
                    : warning[0] != '\0' ? warning
                                         : "the Kafka cluster lists no broker that responds");
        rd_kafka_metadata_destroy(metadata);
    }
    close_producer(&p);
    return metadata != NULL;
}

const struct broker_driver kafka_driver = {serve, test};
