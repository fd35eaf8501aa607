/* Publishes to RabbitMQ with librabbitmq: persistent, mandatory messages with publisher confirms.
 *
 * The broker reports an unknown exchange or a missing permission by closing the channel, which interrupts all
 * that is unconfirmed on it.  Each exchange therefore has its own channel, and so has each message that may
 * be the cause (rabbitmq_suspects.h).  A message that no queue takes is returned, and then confirmed like any
 * other. */
#if __has_include(<rabbitmq-c/amqp.h>) /* since 0.12, which deprecates the old names */
#include <rabbitmq-c/amqp.h>
#include <rabbitmq-c/ssl_socket.h>
#include <rabbitmq-c/tcp_socket.h>
#else
#include <amqp.h>
#include <amqp_ssl_socket.h>
#include <amqp_tcp_socket.h>
#endif
#include <assert.h>
#include <netdb.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/call/url.h"
#include "common/codec/bytes.h"
#include "common/codec/text.h"
#include "node/executor/brokers/rabbitmq_suspects.h"
#include "node/executor/transport/networks.h"

#define CHANNELS    64
#define FRAME_BYTES 131072
#define HEARTBEAT_S 30
#define CONNECT_S   3 /* for each address, so that a call has time for the next one */
#define RESPONSE_S  10
/* Of a header frame: an upper bound for the properties, and the encoding of one header. */
#define PROPERTIES_BYTES 1600
#define HEADER_BYTES     6

struct channel {
    bool open;
    bool has_suspect; /* its latest message is one */
    char exchange[BROKER_NAME_BYTES_MAX + 1];
    uint64_t last_tag;
    struct broker_queue unconfirmed;              /* in the order of their tags */
    char returned_key[BROKER_NAME_BYTES_MAX + 1]; /* of the returned message whose properties come next */
};

struct connection {
    struct link *link;
    const struct link_target *target;
    amqp_connection_state_t amqp;
    char host[256];
    bool verifies, named;  /* of TLS; `named`: the host is a name, not an address */
    const char *untrusted; /* why its certificate was rejected; NULL: it was not */
    bool blocked;          /* by a resource alarm; the error is noted */
    uint64_t unblocked_ms;
    struct channel channels[CHANNELS]; /* channel n is at n - 1 */
    struct suspects suspects;
};

static amqp_bytes_t to_amqp(struct assent_bytes bytes)
{
    return (amqp_bytes_t){bytes.size, (void *)(uintptr_t)bytes.base};
}

static struct assent_bytes from_amqp(amqp_bytes_t bytes)
{
    return (struct assent_bytes){bytes.len > 0 ? bytes.bytes : (const void *)"", bytes.len};
}

static bool check_status(struct connection *c, int status)
{
    if (status != AMQP_STATUS_OK)
        link_note_error(c->link, "the connection to RabbitMQ at %s was lost: %s", c->host,
                        amqp_error_string2(status));
    return status == AMQP_STATUS_OK;
}

static bool check_reply(struct connection *c, const char *what, amqp_rpc_reply_t reply)
{
    struct assent_bytes cause = bytes_of("refused");
    if (reply.reply_type == AMQP_RESPONSE_NORMAL)
        return true;
    if (reply.reply_type == AMQP_RESPONSE_LIBRARY_EXCEPTION)
        cause = bytes_of(amqp_error_string2(reply.library_error));
    else if (reply.reply.id == AMQP_CHANNEL_CLOSE_METHOD)
        cause = from_amqp(((const amqp_channel_close_t *)reply.reply.decoded)->reply_text);
    else if (reply.reply.id == AMQP_CONNECTION_CLOSE_METHOD)
        cause = from_amqp(((const amqp_connection_close_t *)reply.reply.decoded)->reply_text);
    if (!c->blocked)
        link_note_error(c->link, "cannot %s RabbitMQ at %s: %.*s", what, c->host, (int)cause.size,
                        (const char *)cause.base);
    return false;
}

/* ---- connecting ---- */

/* The library is given the address that the allow list has permitted, and would name that to the server. */
static void on_tls_event(const SSL *ssl, int event, int value)
{
    struct connection *c = SSL_CTX_get_app_data(SSL_get_SSL_CTX(ssl));
    const long verdict = SSL_get_verify_result(ssl);
    (void)value;
    if (event == SSL_CB_HANDSHAKE_START)
        (void)SSL_set_tlsext_host_name((SSL *)(uintptr_t)ssl, c->named ? c->host : NULL);
    if (c->verifies && verdict != X509_V_OK)
        c->untrusted = X509_verify_cert_error_string(verdict);
}

static bool configure_tls(struct connection *c, amqp_socket_t *socket)
{
    const struct link_target *t = c->target;
    SSL_CTX *context = amqp_ssl_socket_get_context(socket);
    X509_VERIFY_PARAM *expected = SSL_CTX_get0_param(context);
    c->verifies = strcmp(t->conn.tls, "verify") == 0;
    c->named = X509_VERIFY_PARAM_set1_ip_asc(expected, c->host) != 1;
    SSL_CTX_set_app_data(context, c);
    SSL_CTX_set_info_callback(context, on_tls_event);
    SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION);
    SSL_CTX_set_verify(context, c->verifies ? SSL_VERIFY_PEER : SSL_VERIFY_NONE, NULL);
    amqp_ssl_socket_set_verify_peer(socket, c->verifies);
    amqp_ssl_socket_set_verify_hostname(socket, 0); /* OpenSSL does it, by `expected` */
    const bool trusts = t->conn.ca_file[0] != 0
                            ? amqp_ssl_socket_set_cacert(socket, t->conn.ca_file) == AMQP_STATUS_OK
                            : SSL_CTX_set_default_verify_paths(context) == 1;
    if (trusts && (!c->named || X509_VERIFY_PARAM_set1_host(expected, c->host, 0) == 1) &&
        (t->cert_file == NULL ||
         amqp_ssl_socket_set_key(socket, t->cert_file, t->key_file) == AMQP_STATUS_OK))
        return true;
    link_note_error(c->link,
                    "TLS cannot be set up with tls-ca-file, tls-call-cert-file and tls-call-key-file");
    return false;
}

static bool log_in(struct connection *c)
{
    const struct timeval wait = {.tv_sec = RESPONSE_S};
    amqp_table_entry_t blocked = {amqp_cstring_bytes("connection.blocked"),
                                  {AMQP_FIELD_KIND_BOOLEAN, {.boolean = 1}}};
    amqp_table_entry_t properties[] = {
        {amqp_cstring_bytes("capabilities"), {AMQP_FIELD_KIND_TABLE, {.table = {1, &blocked}}}},
        {amqp_cstring_bytes("connection_name"),
         {AMQP_FIELD_KIND_UTF8, {.bytes = amqp_cstring_bytes("assent")}}},
    };
    char password[LINK_PASSWORD_SIZE];
    (void)amqp_set_handshake_timeout(c->amqp, &wait);
    (void)amqp_set_rpc_timeout(c->amqp, &wait);
    const bool accepted =
        link_read_password(c->link, password) &&
        check_reply(c, "log in to",
                    amqp_login_with_properties(c->amqp, c->target->conn.database, CHANNELS, FRAME_BYTES,
                                               HEARTBEAT_S, &(amqp_table_t){2, properties},
                                               AMQP_SASL_METHOD_PLAIN, c->target->conn.user, password));
    explicit_bzero(password, sizeof(password));
    return accepted;
}

static void disconnect(struct connection *c)
{
    link_set_socket(c->link, -1);
    (void)amqp_destroy_connection(c->amqp);
    c->amqp = NULL;
}

static bool open_socket(struct connection *c, const char *address, int port)
{
    const struct timeval wait = {.tv_sec = CONNECT_S};
    const bool tls = strcmp(c->target->conn.tls, "disable") != 0;
    amqp_socket_t *socket = tls ? amqp_ssl_socket_new(c->amqp) : amqp_tcp_socket_new(c->amqp);
    if (socket == NULL)
        return check_status(c, AMQP_STATUS_NO_MEMORY);
    if (tls && !configure_tls(c, socket))
        return false;
    c->untrusted = NULL;
    const int status = amqp_socket_open_noblock(socket, address, port, &wait);
    if (status == AMQP_STATUS_OK)
        return true;
    link_note_error(c->link, "cannot connect to RabbitMQ at %s:%d: %s%s", c->host, port,
                    c->untrusted != NULL ? "its certificate is not trusted: " : "",
                    c->untrusted != NULL                 ? c->untrusted
                    : status == AMQP_STATUS_SOCKET_ERROR ? "the connection was refused, or there is no route"
                                                         : amqp_error_string2(status));
    return false;
}

static bool connect_address(struct connection *c, const struct addrinfo *address, int port)
{
    char text[BROKERS_ERROR_BYTES_MAX];
    if (!networks_permit(c->target->networks, address->ai_addr, text, sizeof(text))) {
        link_note_error(c->link, "%s", text);
        return false;
    }
    if (getnameinfo(address->ai_addr, address->ai_addrlen, text, sizeof(text), NULL, 0, NI_NUMERICHOST) != 0)
        return check_status(c, AMQP_STATUS_HOSTNAME_RESOLUTION_FAILED);
    c->amqp = amqp_new_connection();
    assert(c->amqp != NULL);
    if (open_socket(c, text, port)) {
        link_set_socket(c->link, amqp_get_sockfd(c->amqp));
        link_discard_on_close(amqp_get_sockfd(c->amqp));
        if (log_in(c))
            return true;
    }
    disconnect(c);
    return false;
}

/* `server` is HOST:PORT or [IPv6]:PORT, as the state machine has stored it. */
static bool connect_server(struct connection *c, char *server)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    struct addrinfo *addresses;
    char *colon = strrchr(server, ':');
    const int brackets = server[0] == '[';
    assert(colon != NULL);
    snprintf(c->host, sizeof(c->host), "%.*s", (int)(colon - server) - 2 * brackets, server + brackets);
    const int status = getaddrinfo(c->host, NULL, &hints, &addresses);
    if (status != 0) {
        link_note_error(c->link, "cannot resolve %s: %s", c->host, gai_strerror(status));
        return false;
    }
    const struct addrinfo *address = addresses;
    while (address != NULL && !connect_address(c, address, (int)strtol(colon + 1, NULL, 10)))
        address = address->ai_next;
    freeaddrinfo(addresses);
    return c->amqp != NULL;
}

/* To the first server of the list that accepts the login.  NULL: the error of the last one is noted. */
static struct connection *open_connection(struct link *link, const struct link_target *target)
{
    struct connection *c = calloc(1, sizeof(*c));
    char servers[sizeof(target->conn.servers)], *rest = servers;
    assert(c != NULL);
    c->link = link;
    c->target = target;
    for (size_t i = 0; i < CHANNELS; i++)
        TAILQ_INIT(&c->channels[i].unconfirmed);
    TAILQ_INIT(&c->suspects.waiting);
    memcpy(servers, target->conn.servers, sizeof(servers));
    while (rest != NULL)
        if (connect_server(c, strsep(&rest, ","))) {
            link_note_error(link, "%s", "");
            return c;
        }
    free(c);
    return NULL;
}

static void fail_requests(struct broker_queue *requests)
{
    for (struct broker_request *request; (request = TAILQ_FIRST(requests)) != NULL;) {
        TAILQ_REMOVE(requests, request, queue);
        link_finish(request, BROKER_UNREACHABLE, NULL);
    }
}

static void close_connection(struct connection *c)
{
    for (size_t i = 0; i < CHANNELS; i++)
        fail_requests(&c->channels[i].unconfirmed);
    fail_requests(&c->suspects.waiting);
    disconnect(c);
    free(c);
}

/* ---- what the broker sends ---- */

static void settle_request(struct broker_request *request, bool acknowledged)
{
    const struct broker_url *url = &request->message.url;
    char text[2 * BROKER_NAME_BYTES_MAX + 128] = "";
    if (request->outcome == BROKER_REFUSED)
        snprintf(text, sizeof(text),
                 "the message is unroutable: no queue is bound to the exchange %s for the routing key '%s'",
                 url->destination[0] != 0 ? url->destination : "amq.default", url->routing_key);
    else if (!acknowledged)
        snprintf(text, sizeof(text), "RabbitMQ rejected the message: a queue is full or unavailable");
    link_finish(request, text[0] != 0 ? BROKER_REFUSED : BROKER_ACKNOWLEDGED, text);
}

static void settle_tags(struct connection *c, struct channel *channel, uint64_t tag, bool multiple,
                        bool acknowledged)
{
    for (struct broker_request *next, *request = TAILQ_FIRST(&channel->unconfirmed);
         request != NULL && request->tag <= tag; request = next) {
        next = TAILQ_NEXT(request, queue);
        if (multiple || request->tag == tag) {
            TAILQ_REMOVE(&channel->unconfirmed, request, queue);
            suspects_clear_route(&c->suspects, &request->message);
            settle_request(request, acknowledged);
        }
    }
}

/* A returned message has no tag.  All that it could be are marked, so none is wrongly taken as delivered. */
static void mark_returned(struct channel *channel, const amqp_basic_properties_t *properties)
{
    const bool has_id = (properties->_flags & AMQP_BASIC_MESSAGE_ID_FLAG) != 0;
    struct broker_request *request;
    TAILQ_FOREACH (request, &channel->unconfirmed, queue)
        if ((!has_id || bytes_equal(request->message.id, from_amqp(properties->message_id))) &&
            strcmp(request->message.url.routing_key, channel->returned_key) == 0)
            request->outcome = BROKER_REFUSED;
}

static bool handle_channel_method(struct connection *c, amqp_channel_t number, const amqp_method_t *method)
{
    struct channel *channel = &c->channels[number - 1];
    if (method->id == AMQP_BASIC_ACK_METHOD) {
        const amqp_basic_ack_t *ack = method->decoded;
        settle_tags(c, channel, ack->delivery_tag, ack->multiple != 0, true);
    } else if (method->id == AMQP_BASIC_NACK_METHOD) {
        const amqp_basic_nack_t *nack = method->decoded;
        settle_tags(c, channel, nack->delivery_tag, nack->multiple != 0, false);
    } else if (method->id == AMQP_BASIC_RETURN_METHOD) {
        const struct assent_bytes key =
            from_amqp(((const amqp_basic_return_t *)method->decoded)->routing_key);
        snprintf(channel->returned_key, sizeof(channel->returned_key), "%.*s", (int)key.size,
                 (const char *)key.base);
    } else if (method->id == AMQP_CHANNEL_CLOSE_METHOD) {
        const struct assent_bytes cause =
            from_amqp(((const amqp_channel_close_t *)method->decoded)->reply_text);
        amqp_channel_close_ok_t confirmation = {0};
        char text[BROKERS_ERROR_BYTES_MAX];
        snprintf(text, sizeof(text), "RabbitMQ closed the channel: %.*s", (int)cause.size,
                 (const char *)cause.base);
        channel->open = false;
        suspects_handle_closure(&c->suspects, &channel->unconfirmed, text);
        return check_status(c,
                            amqp_send_method(c->amqp, number, AMQP_CHANNEL_CLOSE_OK_METHOD, &confirmation));
    }
    return true;
}

static bool handle_connection_method(struct connection *c, const amqp_method_t *method)
{
    if (method->id == AMQP_CONNECTION_CLOSE_METHOD) {
        const struct assent_bytes cause =
            from_amqp(((const amqp_connection_close_t *)method->decoded)->reply_text);
        link_note_error(c->link, "RabbitMQ closed the connection: %.*s", (int)cause.size,
                        (const char *)cause.base);
        return false;
    }
    c->unblocked_ms = link_now_ms();
    c->blocked = method->id == AMQP_CONNECTION_BLOCKED_METHOD;
    const struct assent_bytes cause =
        c->blocked ? from_amqp(((const amqp_connection_blocked_t *)method->decoded)->reason) : bytes_of("");
    link_note_error(c->link, "%s%.*s", c->blocked ? "RabbitMQ blocks publishers: " : "", (int)cause.size,
                    (const char *)cause.base);
    return true;
}

/* Handle what has arrived, without waiting.  The library also sends its heartbeats here. */
static bool read_frames(struct connection *c)
{
    for (bool connected = true; connected;) {
        const struct timeval none = {0};
        amqp_frame_t frame;
        amqp_maybe_release_buffers(c->amqp);
        const int status = amqp_simple_wait_frame_noblock(c->amqp, &frame, &none);
        if (status != AMQP_STATUS_OK)
            return status == AMQP_STATUS_TIMEOUT || check_status(c, status);
        const bool ours = frame.channel >= 1 && frame.channel <= CHANNELS;
        if (frame.frame_type == AMQP_FRAME_METHOD)
            connected = ours ? handle_channel_method(c, frame.channel, &frame.payload.method)
                             : handle_connection_method(c, &frame.payload.method);
        else if (frame.frame_type == AMQP_FRAME_HEADER && ours &&
                 frame.payload.properties.class_id == AMQP_BASIC_CLASS)
            mark_returned(&c->channels[frame.channel - 1], frame.payload.properties.decoded);
    }
    return false;
}

/* ---- publishing ---- */

static int count_channels(const struct connection *c)
{
    return amqp_get_channel_max(c->amqp) < CHANNELS ? amqp_get_channel_max(c->amqp) : CHANNELS;
}

/* The channel of the exchange, else a closed one, else an idle one.  With more exchanges at work than there
 * are channels, they share the first. */
static amqp_channel_t choose_channel(const struct connection *c, const char *exchange)
{
    const int count = count_channels(c);
    int closed = 0, idle = 1;
    for (int number = count; number >= 1; number--) {
        const struct channel *channel = &c->channels[number - 1];
        if (channel->has_suspect && !TAILQ_EMPTY(&channel->unconfirmed))
            continue;
        if (channel->open && strcmp(channel->exchange, exchange) == 0)
            return (amqp_channel_t)number;
        if (!channel->open)
            closed = number;
        else if (TAILQ_EMPTY(&channel->unconfirmed))
            idle = number;
    }
    return (amqp_channel_t)(closed != 0 ? closed : idle);
}

/* For a suspect; 0: all are busy.  It leaves the first channel to the others, unless there is only that. */
static amqp_channel_t find_idle_channel(const struct connection *c)
{
    const int count = count_channels(c);
    for (int number = count; number >= 2; number--)
        if (TAILQ_EMPTY(&c->channels[number - 1].unconfirmed))
            return (amqp_channel_t)number;
    return count < 2 && TAILQ_EMPTY(&c->channels[0].unconfirmed) ? 1 : 0;
}

static bool open_channel(struct connection *c, amqp_channel_t number)
{
    struct channel *channel = &c->channels[number - 1];
    amqp_channel_open(c->amqp, number);
    if (!check_reply(c, "open a channel to", amqp_get_rpc_reply(c->amqp)))
        return false;
    amqp_confirm_select(c->amqp, number);
    channel->open = check_reply(c, "get confirms from", amqp_get_rpc_reply(c->amqp));
    channel->last_tag = 0;
    return channel->open;
}

/* Those that the URL sets.  The state machine has checked them. */
static void add_url_properties(const struct broker_properties *given, amqp_basic_properties_t *properties)
{
    const struct {
        enum broker_property property;
        amqp_flags_t flag;
        amqp_bytes_t *text; /* NULL: the priority */
    } rows[] = {
        {BROKER_PROPERTY_TYPE, AMQP_BASIC_TYPE_FLAG, &properties->type},
        {BROKER_PROPERTY_CORRELATION_ID, AMQP_BASIC_CORRELATION_ID_FLAG, &properties->correlation_id},
        {BROKER_PROPERTY_REPLY_TO, AMQP_BASIC_REPLY_TO_FLAG, &properties->reply_to},
        {BROKER_PROPERTY_EXPIRATION, AMQP_BASIC_EXPIRATION_FLAG, &properties->expiration},
        {BROKER_PROPERTY_PRIORITY, AMQP_BASIC_PRIORITY_FLAG, NULL},
    };
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        const char *value = given->values[rows[i].property];
        if (value[0] == 0)
            continue;
        properties->_flags |= rows[i].flag;
        if (rows[i].text != NULL)
            *rows[i].text = amqp_cstring_bytes(value);
        else
            properties->priority = (uint8_t)strtoul(value, NULL, 10);
    }
}

/* Returns an upper bound of the size of the header frame. */
static size_t fill_properties(const struct broker_message *m, amqp_table_entry_t *entries,
                              amqp_basic_properties_t *properties)
{
    size_t size = PROPERTIES_BYTES;
    *properties = (amqp_basic_properties_t){
        ._flags = AMQP_BASIC_DELIVERY_MODE_FLAG | AMQP_BASIC_HEADERS_FLAG |
                  (m->id.size <= BROKER_NAME_BYTES_MAX ? AMQP_BASIC_MESSAGE_ID_FLAG : 0),
        .delivery_mode = AMQP_DELIVERY_PERSISTENT,
        .message_id = to_amqp(m->id),
        .headers = {(int)m->n_headers, entries},
    };
    for (uint32_t i = 0; i < m->n_headers; i++) {
        const struct caller_header *header = &m->headers[i];
        const uint8_t kind = text_is_utf8(header->value) ? AMQP_FIELD_KIND_UTF8 : AMQP_FIELD_KIND_BYTES;
        entries[i] = (amqp_table_entry_t){to_amqp(header->name), {kind, {.bytes = to_amqp(header->value)}}};
        size += HEADER_BYTES + header->name.size + header->value.size;
        if (header_is(header->name, "Content-Type") && header->value.size <= BROKER_NAME_BYTES_MAX) {
            properties->_flags |= AMQP_BASIC_CONTENT_TYPE_FLAG;
            properties->content_type = to_amqp(header->value);
        }
    }
    return size;
}

static bool publish(struct connection *c, struct broker_request *request, amqp_channel_t number)
{
    const struct broker_message *m = &request->message;
    amqp_table_entry_t entries[CALLER_HEADERS_MAX];
    amqp_basic_properties_t properties;
    struct broker_properties given;
    const char *problem = broker_url_parse_properties(m->url.query, &given);
    for (uint32_t i = 0; i < m->n_headers; i++) /* of a message from an earlier version, or a corrected URL */
        if (broker_is_routing_header(m->headers[i].name))
            problem = BROKER_ROUTING_HEADER_ERROR;
        else if (broker_is_delay_header(m->headers[i].name, m->headers[i].value))
            problem = BROKER_DELAY_HEADER_ERROR;
    if (fill_properties(m, entries, &properties) > (size_t)amqp_get_frame_max(c->amqp))
        problem = "the headers are too large for RabbitMQ's frame_max";
    if (problem != NULL) {
        link_finish(request, BROKER_REFUSED, problem);
        return true;
    }
    add_url_properties(&given, &properties);
    struct channel *channel = &c->channels[number - 1];
    const bool open = channel->open || open_channel(c, number);
    memcpy(channel->exchange, m->url.destination, sizeof(channel->exchange));
    request->tag = ++channel->last_tag;
    request->sent_ms = link_now_ms();
    request->outcome = BROKER_ACKNOWLEDGED; /* unless it is returned */
    TAILQ_INSERT_TAIL(&channel->unconfirmed, request, queue);
    return open && check_status(c, amqp_basic_publish(c->amqp, number, amqp_cstring_bytes(m->url.destination),
                                                      amqp_cstring_bytes(m->url.routing_key), true, 0,
                                                      &properties, to_amqp(m->body)));
}

static bool publish_new(struct connection *c, struct broker_request *request)
{
    if (suspects_include(&c->suspects, &request->message)) {
        TAILQ_INSERT_TAIL(&c->suspects.waiting, request, queue);
        return true;
    }
    const amqp_channel_t number = choose_channel(c, request->message.url.destination);
    c->channels[number - 1].has_suspect = false;
    return publish(c, request, number);
}

static bool publish_suspect(struct connection *c, amqp_channel_t number)
{
    struct broker_request *request = TAILQ_FIRST(&c->suspects.waiting);
    TAILQ_REMOVE(&c->suspects.waiting, request, queue);
    if (link_is_abandoned(request)) {
        link_finish(request, BROKER_TIMED_OUT, "the message has waited too long for a channel");
        return true;
    }
    c->channels[number - 1].has_suspect = true;
    return publish(c, request, number);
}

/* Suspects go last, because each may need a new channel.  False: the session ends. */
static bool publish_or_wait(struct connection *c)
{
    struct broker_request *request = link_take(c->link);
    if (request != NULL)
        return publish_new(c, request);
    const amqp_channel_t idle = TAILQ_EMPTY(&c->suspects.waiting) ? 0 : find_idle_channel(c);
    return idle != 0 ? publish_suspect(c, idle) : link_wait(c->link, amqp_get_sockfd(c->amqp));
}

/* A blocked connection stays, because the broker would still read its messages after their retries. */
static bool check_progress(struct connection *c)
{
    const uint64_t now_ms = link_now_ms();
    if (c->blocked || now_ms - c->unblocked_ms < LINK_PATIENCE_MS)
        return true;
    for (size_t i = 0; i < CHANNELS; i++) {
        const struct broker_request *oldest = TAILQ_FIRST(&c->channels[i].unconfirmed);
        if (oldest == NULL || now_ms - oldest->sent_ms < LINK_PATIENCE_MS)
            continue;
        link_note_error(c->link, "RabbitMQ at %s has not confirmed a message within %d ms", c->host,
                        LINK_PATIENCE_MS);
        return false;
    }
    return true;
}

static void serve(struct link *link, const struct link_target *target)
{
    struct connection *c = open_connection(link, target);
    if (c == NULL)
        return;
    while (read_frames(c) && check_progress(c)) {
        if (c->blocked) /* the error would grow too old to explain a timeout */
            link_refresh_error(link);
        if (!publish_or_wait(c))
            break;
    }
    close_connection(c);
}

static struct assent_bytes find_server_property(struct connection *c, const char *name)
{
    const amqp_table_t *table = amqp_get_server_properties(c->amqp);
    for (int i = 0; i < table->num_entries; i++)
        if (bytes_equal(from_amqp(table->entries[i].key), bytes_of(name)) &&
            table->entries[i].value.kind == AMQP_FIELD_KIND_UTF8)
            return from_amqp(table->entries[i].value.value.bytes);
    return bytes_of("?");
}

static bool test(struct link *link, const struct link_target *target, struct broker_request *request)
{
    struct connection *c = open_connection(link, target);
    char text[128];
    if (c == NULL)
        return false;
    const struct assent_bytes product = find_server_property(c, "product");
    const struct assent_bytes version = find_server_property(c, "version");
    snprintf(text, sizeof(text), "%.*s %.*s", (int)product.size, (const char *)product.base,
             (int)version.size, (const char *)version.base);
    const bool works = open_channel(c, 1);
    if (works) {
        (void)amqp_connection_close(c->amqp, AMQP_REPLY_SUCCESS);
        link_finish(request, BROKER_ACKNOWLEDGED, text);
    }
    close_connection(c);
    return works;
}

const struct broker_driver rabbitmq_driver = {serve, test};
