/* `events --amqp`: publish what happens to transactions to a broker (AMQP 0-9-1, RabbitMQ).
 *
 * At least once, and in order: messages leave in the order of their ids over one channel, and the broker
 * confirms each.  The id up to which all are confirmed is kept in a file.  When the broker goes away, or the
 * command starts again, it goes on after that id, so the messages that were under way may come twice; they
 * have the same message id then. */
#if __has_include(<rabbitmq-c/amqp.h>) /* since 0.12, which deprecates the old names */
#include <rabbitmq-c/amqp.h>
#include <rabbitmq-c/ssl_socket.h>
#include <rabbitmq-c/tcp_socket.h>
#else
#include <amqp.h>
#include <amqp_ssl_socket.h>
#include <amqp_tcp_socket.h>
#endif
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/ctl/follow.h"
#include "common/system_ca.h"

#define CHANNEL     1
#define WINDOW      256 /* messages that wait for their confirmation */
#define FRAME_BYTES 131072
#define HEARTBEAT_S 30
#define WAIT_S      10 /* for a connection, and for confirmations */
#define PAUSE_MS    500

struct sent {
    char id[EVENT_ID_BYTES];
    bool confirmed;
};

struct broker {
    const struct broker_options *options;
    const struct follow *follow;
    amqp_connection_state_t conn;
    bool failed;
    char why[256];
    struct sent sent[WINDOW];  /* message n at n % WINDOW */
    uint64_t first, end;       /* numbers of the first one that waits, and of the next one */
    char done[EVENT_ID_BYTES]; /* all up to it are confirmed */
    char kept[EVENT_ID_BYTES]; /* what the file says */
};

static volatile sig_atomic_t stopping;

static void on_stop(int signal)
{
    (void)signal;
    stopping = 1;
}

static bool fail(struct broker *b, const char *what, const char *why)
{
    if (!b->failed)
        (void)snprintf(b->why, sizeof b->why, "%s: %s", what, why);
    b->failed = true;
    return false;
}

/* What a call that waits for an answer came to. */
static bool answered(struct broker *b, const char *what, amqp_rpc_reply_t reply)
{
    char text[200];
    if (reply.reply_type == AMQP_RESPONSE_NORMAL)
        return true;
    if (reply.reply_type == AMQP_RESPONSE_LIBRARY_EXCEPTION)
        return fail(b, what, amqp_error_string2(reply.library_error));
    amqp_bytes_t said = {0};
    if (reply.reply_type == AMQP_RESPONSE_SERVER_EXCEPTION && reply.reply.id == AMQP_CHANNEL_CLOSE_METHOD)
        said = ((amqp_channel_close_t *)reply.reply.decoded)->reply_text;
    else if (reply.reply_type == AMQP_RESPONSE_SERVER_EXCEPTION &&
             reply.reply.id == AMQP_CONNECTION_CLOSE_METHOD)
        said = ((amqp_connection_close_t *)reply.reply.decoded)->reply_text;
    (void)snprintf(text, sizeof text, "%.*s", (int)said.len, said.len > 0 ? (const char *)said.bytes : "");
    return fail(b, what, text[0] != '\0' ? text : "refused");
}

/* ---- the position ---- */

/* False: the file exists and cannot be read. */
static bool position_read(const char *path, char id[EVENT_ID_BYTES])
{
    FILE *in = fopen(path, "r");
    if (in == NULL)
        return errno == ENOENT;
    if (fgets(id, EVENT_ID_BYTES, in) != NULL)
        id[strcspn(id, "\r\n")] = '\0';
    const bool is_read = ferror(in) == 0;
    (void)fclose(in);
    return is_read;
}

/* The stream also has ids without an event, at its start and with its heartbeats. */
static void advance_position(struct broker *b)
{
    if (b->first == b->end && !b->failed)
        (void)snprintf(b->done, sizeof b->done, "%s", b->follow->last);
}

/* Replaces the file as a whole, so that a crash leaves the old or the new one. */
static bool position_write(struct broker *b)
{
    char next[PATH_MAX];
    const char *path = b->options->position;
    if (strcmp(b->done, b->kept) == 0)
        return true;
    (void)snprintf(next, sizeof next, "%s.new", path);
    FILE *out = fopen(next, "w");
    bool ok = out != NULL && fprintf(out, "%s\n", b->done) > 0 && fflush(out) == 0 && fsync(fileno(out)) == 0;
    ok = out != NULL && fclose(out) == 0 && ok && rename(next, path) == 0;
    if (!ok)
        return fail(b, path, strerror(errno));
    (void)snprintf(b->kept, sizeof b->kept, "%s", b->done);
    return true;
}

/* ---- the connection ---- */

static void broker_close(struct broker *b)
{
    if (b->conn != NULL && !b->failed)
        (void)amqp_connection_close(b->conn, AMQP_REPLY_SUCCESS);
    if (b->conn != NULL)
        (void)amqp_destroy_connection(b->conn); /* what is under way comes again */
    b->conn = NULL;
    b->first = b->end = 0;
}

static amqp_socket_t *socket_of(struct broker *b, bool tls)
{
    const char *ca_file = b->options->ca_file != NULL ? b->options->ca_file : system_ca_find_file();
    amqp_socket_t *s = tls ? amqp_ssl_socket_new(b->conn) : amqp_tcp_socket_new(b->conn);
    if (s == NULL || !tls)
        return s;
    amqp_ssl_socket_set_verify_peer(s, 1);
    amqp_ssl_socket_set_verify_hostname(s, 1);
    if (amqp_ssl_socket_set_cacert(s, ca_file) == AMQP_STATUS_OK)
        return s;
    (void)fail(b, ca_file, "no CA certificates");
    return NULL;
}

static bool broker_open(struct broker *b)
{
    struct amqp_connection_info info;
    const struct timeval wait = {.tv_sec = WAIT_S};
    char *url = strdup(b->options->url); /* its parts are cut out of it */
    b->failed = false;
    b->conn = amqp_new_connection();
    if (url == NULL || b->conn == NULL)
        abort();
    amqp_default_connection_info(&info);
    int status = amqp_parse_url(url, &info); /* main() has looked at it */
    amqp_socket_t *s = status == AMQP_STATUS_OK ? socket_of(b, info.ssl != 0) : NULL;
    if (s != NULL)
        status = amqp_socket_open_noblock(s, info.host, info.port, &wait);
    bool ok = s != NULL && status == AMQP_STATUS_OK;
    if (!ok)
        (void)fail(b, "cannot connect", amqp_error_string2(status));
    if (ok) {
        const char *vhost =
            info.vhost[0] != '\0' ? info.vhost : "/"; /* "amqp://host/" means that to people */
        (void)amqp_set_handshake_timeout(b->conn, &wait);
        (void)amqp_set_rpc_timeout(b->conn, &wait);
        ok = answered(b, "login",
                      amqp_login(b->conn, vhost, 0, FRAME_BYTES, HEARTBEAT_S, AMQP_SASL_METHOD_PLAIN,
                                 info.user, info.password));
    }
    free(url);
    if (!ok)
        return false;
    amqp_channel_open(b->conn, CHANNEL);
    if (!answered(b, "channel", amqp_get_rpc_reply(b->conn)))
        return false;
    amqp_exchange_declare(b->conn, CHANNEL, amqp_cstring_bytes(b->options->exchange),
                          amqp_cstring_bytes("topic"), 0, 1, 0, 0, amqp_empty_table);
    if (!answered(b, "exchange", amqp_get_rpc_reply(b->conn)))
        return false;
    amqp_confirm_select(b->conn, CHANNEL);
    return answered(b, "confirmations", amqp_get_rpc_reply(b->conn));
}

/* ---- confirmations ---- */

/* Message `tag`, or all up to it; tags begin at 1. */
static void confirmed(struct broker *b, uint64_t tag, bool all)
{
    for (uint64_t n = all ? b->first : tag - 1; n < tag && n < b->end; n++)
        b->sent[n % WINDOW].confirmed = true;
    for (; b->first < b->end && b->sent[b->first % WINDOW].confirmed; b->first++)
        if (b->sent[b->first % WINDOW].id[0] != '\0')
            (void)snprintf(b->done, sizeof b->done, "%s", b->sent[b->first % WINDOW].id);
}

/* Take what the broker says; wait for something for `wait_s`. */
static bool listen_to(struct broker *b, long wait_s)
{
    amqp_frame_t frame;
    for (;;) {
        const struct timeval wait = {.tv_sec = wait_s};
        int status = amqp_simple_wait_frame_noblock(b->conn, &frame, &wait);
        if (status == AMQP_STATUS_TIMEOUT)
            return true;
        if (status != AMQP_STATUS_OK)
            return fail(b, "the broker is gone", amqp_error_string2(status));
        if (frame.frame_type != AMQP_FRAME_METHOD)
            continue;
        if (frame.payload.method.id != AMQP_BASIC_ACK_METHOD)
            return fail(b, "the broker", "took a message back, or closed the channel");
        const amqp_basic_ack_t *ack = frame.payload.method.decoded;
        confirmed(b, ack->delivery_tag, ack->multiple != 0);
        wait_s = 0;
    }
}

/* Until no more than `n` wait. */
static bool wait_until(struct broker *b, uint64_t n)
{
    while (!b->failed && b->end - b->first > n) {
        uint64_t before = b->first;
        if (listen_to(b, WAIT_S) && b->first == before)
            return fail(b, "the broker", "confirms nothing");
    }
    return !b->failed;
}

/* ---- events ---- */

static const char *text_of(const json_t *object, const char *key)
{
    const char *text = json_string_value(json_object_get(object, key));
    return text != NULL && text[0] != '\0' ? text : "-";
}

/* "transaction.COMMITTED.order": what happened, to what, and the business type, which may have dots of its
 * own. */
static void routing_key(const char *type, const char *text, char out[256])
{
    json_t *object = json_loads(text, JSON_ALLOW_NUL, NULL);
    const char *state = text_of(object, "status");
    if (strcmp(type, "call") == 0)
        state = text_of(object, "outcome");
    (void)snprintf(out, 256, "%s.%s.%s", type, state, text_of(object, "businessType"));
    json_decref(object);
}

static bool publish(void *data, const char *type, const char *id, const char *object)
{
    struct broker *b = data;
    char key[256];
    if (!wait_until(b, WINDOW - 1))
        return false;
    advance_position(b);
    routing_key(type, object, key);
    amqp_basic_properties_t properties = {
        ._flags = AMQP_BASIC_CONTENT_TYPE_FLAG | AMQP_BASIC_DELIVERY_MODE_FLAG | AMQP_BASIC_MESSAGE_ID_FLAG |
                  AMQP_BASIC_TYPE_FLAG | AMQP_BASIC_APP_ID_FLAG,
        .content_type = amqp_cstring_bytes("application/json"),
        .delivery_mode = AMQP_DELIVERY_PERSISTENT,
        .message_id = amqp_cstring_bytes(id),
        .type = amqp_cstring_bytes(type),
        .app_id = amqp_cstring_bytes("assent"),
    };
    int status = amqp_basic_publish(b->conn, CHANNEL, amqp_cstring_bytes(b->options->exchange),
                                    amqp_cstring_bytes(key), 0, 0, &properties, amqp_cstring_bytes(object));
    if (status != AMQP_STATUS_OK)
        return fail(b, "the broker is gone", amqp_error_string2(status));
    struct sent *sent = &b->sent[b->end++ % WINDOW];
    sent->confirmed = false;
    (void)snprintf(sent->id, sizeof sent->id, "%s", id);
    return listen_to(b, 0);
}

static bool turn(void *data)
{
    struct broker *b = data;
    advance_position(b);
    return !stopping && listen_to(b, 0) && position_write(b);
}

enum exit_code broker_main(struct follow *f, const struct broker_options *options)
{
    static struct broker b; /* `f` keeps a pointer to it */
    struct amqp_connection_info info;
    enum exit_code code = EXIT_DONE;
    char *url = strdup(options->url);
    amqp_default_connection_info(&info);
    int status = url != NULL ? amqp_parse_url(url, &info) : AMQP_STATUS_NO_MEMORY;
    free(url);
    if (status != AMQP_STATUS_OK) {
        show_error("events: --amqp takes amqp://USER:PASSWORD@HOST:5672/VHOST, or amqps://");
        return EXIT_USAGE;
    }
    b.options = options;
    b.follow = f;
    if (!position_read(options->position, f->last)) {
        show_error("%s: %s", options->position, strerror(errno));
        return EXIT_REFUSED;
    }
    (void)snprintf(b.done, sizeof b.done, "%s", f->last);
    (void)snprintf(b.kept, sizeof b.kept, "%s", f->last);
    (void)signal(SIGINT, on_stop);
    (void)signal(SIGTERM, on_stop);
    f->data = &b;
    f->take = publish;
    f->turn = turn;
    for (int64_t until = ctl_now_ms() + f->ctl->timeout_ms; code == EXIT_DONE && !stopping;) {
        if (broker_open(&b)) {
            (void)snprintf(f->last, sizeof f->last, "%s", b.done);
            code = follow_events(f);
            (void)wait_until(&b, 0);
            until = ctl_now_ms() + f->ctl->timeout_ms;
        }
        (void)position_write(&b);
        broker_close(&b);
        if (!b.failed || stopping)
            continue;
        show_error("%s", b.why);
        if (ctl_now_ms() >= until)
            code = EXIT_UNREACHABLE;
        ctl_pause(PAUSE_MS);
    }
    if (b.done[0] != '\0')
        show_error("all events up to %s are published", b.done);
    return code;
}
