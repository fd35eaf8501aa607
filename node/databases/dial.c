/* Resolves the hosts of a resource and races connections to their addresses. */
#include "node/databases/dial.h"

#include <arpa/inet.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define HOST_ADDRESSES_MAX 8
#define ATTEMPTS_MAX       16

struct attempt {
    struct dial *dial;
    struct conn_server server;
    uint32_t connect_ms;
    struct conn *conn; /* NULL: not started, or closed */
    bool started;
};

struct lookup {
    uv_getaddrinfo_t request;
    struct dial *dial;
    struct conn_server server;
};

struct dial {
    const struct conn_driver *driver;
    struct conn_target target, *original;
    dial_cb cb; /* NULL: answered or closed */
    void (*gone)(void *owner);
    void *owner;
    uv_timer_t stagger;
    uint32_t references; /* the timer, lookups and connections */
    uint32_t lookups, connecting;
    bool dialling; /* the first attempt does not wait for further lookups any more */
    struct attempt attempts[ATTEMPTS_MAX];
    uint32_t count;
    struct attempt *read_only;
    enum conn_class class; /* of `error`; DONE: there is none */
    char error[CONN_ERROR_BYTES_MAX];
};

/* ---- the list of servers ---- */

/* Parse the first server of `*list` and step past its comma; `*list` is NULL after the last one.  A path may
 * contain commas, so only ",/" ends it. */
static bool parse_server(const char **list, struct conn_server *out)
{
    const char *text = *list, *comma = strstr(text, *text == '/' ? ",/" : ",");
    size_t size = comma != NULL ? (size_t)(comma - text) : strlen(text);
    *list = comma != NULL ? comma + 1 : NULL;
    memset(out, 0, sizeof *out);
    if (*text != '/') {
        const char *colon = memrchr(text, ':', size);
        size_t digits = colon != NULL ? size - (size_t)(colon + 1 - text) : 0;
        if (digits == 0 || digits >= sizeof out->port)
            return false;
        memcpy(out->port, colon + 1, digits);
        size -= digits + 1;
        if (size > 2 && text[0] == '[' && text[size - 1] == ']') {
            text++;
            size -= 2;
        }
    }
    if (size == 0 || size >= sizeof out->host)
        return false;
    memcpy(out->host, text, size);
    return true;
}

bool dial_validate(const char *servers)
{
    struct conn_server server;
    while (servers != NULL)
        if (!parse_server(&servers, &server))
            return false;
    return true;
}

/* ---- the result ---- */

static void release(void *data)
{
    struct dial *dial = data;
    if (--dial->references > 0)
        return;
    void (*gone)(void *) = dial->gone;
    void *owner = dial->owner;
    free(dial);
    gone(owner);
}

static void close_attempt(struct attempt *attempt)
{
    if (attempt->conn != NULL)
        attempt->conn->driver->close(attempt->conn);
    attempt->conn = NULL;
}

/* A server's refusal says more than a failure to reach another address. */
static void record_error(struct dial *dial, enum conn_class class, const char *error)
{
    if (dial->class != CONN_DONE && (dial->class != CONN_LOST || class == CONN_LOST))
        return;
    dial->class = class;
    conn_line(dial->error, sizeof dial->error, error);
}

static void finish(struct dial *dial, struct attempt *winner)
{
    const dial_cb cb = dial->cb;
    const struct conn_answer failure = {.class = dial->class, .error = dial->error};
    dial->cb = NULL;
    uv_timer_stop(&dial->stagger);
    for (uint32_t i = 0; i < dial->count; i++)
        if (&dial->attempts[i] != winner)
            close_attempt(&dial->attempts[i]);
    if (winner != NULL)
        dial->original->server = winner->server;
    cb(dial->owner, winner != NULL ? winner->conn : NULL, winner != NULL ? NULL : &failure);
}

/* ---- attempts ---- */

static void advance(struct dial *dial);

static void on_connected(void *data, const struct conn_answer *a)
{
    struct attempt *attempt = data;
    struct dial *dial = attempt->dial;
    dial->connecting--;
    if (a->class == CONN_DONE && !attempt->conn->read_only) {
        finish(dial, attempt);
        return;
    }
    if (a->class != CONN_DONE)
        record_error(dial, a->class, a->error);
    else
        record_error(dial, CONN_LOST, CONN_READ_ONLY_ERROR);
    if (a->class == CONN_DONE && dial->read_only == NULL)
        dial->read_only = attempt;
    else
        close_attempt(attempt);
    advance(dial);
}

/* The server of the previous connection comes first.  NULL: all have been started. */
static struct attempt *next_attempt(struct dial *dial)
{
    const struct conn_server *previous = &dial->original->server;
    struct attempt *next = NULL;
    for (uint32_t i = 0; i < dial->count; i++) {
        struct attempt *a = &dial->attempts[i];
        bool same = strcmp(a->server.host, previous->host) == 0 &&
                    strcmp(a->server.port, previous->port) == 0 &&
                    strcmp(a->server.address, previous->address) == 0;
        if (!a->started && (next == NULL || same))
            next = a;
    }
    return next;
}

static void on_stagger(uv_timer_t *timer)
{
    advance(timer->data);
}

/* Start the next attempt, or finish if nothing is left to wait for. */
static void advance(struct dial *dial)
{
    dial->dialling = true;
    for (struct attempt *a; (a = next_attempt(dial)) != NULL;) {
        a->started = true;
        dial->target.server = a->server;
        dial->target.connect_ms = a->connect_ms;
        a->conn = dial->driver->connect(dial->stagger.loop, &dial->target, on_connected, a, release, dial);
        if (a->conn != NULL) {
            dial->references++;
            dial->connecting++;
            uv_timer_start(&dial->stagger, on_stagger, DIAL_STAGGER_MS, 0);
            return;
        }
        record_error(dial, CONN_AGAIN, "no memory");
    }
    uv_timer_stop(&dial->stagger);
    if (dial->lookups == 0 && dial->connecting == 0) /* a refused login may have been the primary's */
        finish(dial, dial->class == CONN_LOST ? dial->read_only : NULL);
}

static void add_attempt(struct dial *dial, const struct conn_server *server, uint32_t connect_ms)
{
    if (dial->count < ATTEMPTS_MAX)
        dial->attempts[dial->count++] =
            (struct attempt){.dial = dial, .server = *server, .connect_ms = connect_ms};
}

/* ---- names ---- */

/* A driver that must be given the name goes through its addresses itself, so they share the time. */
static void add_addresses(struct dial *dial, struct conn_server *server, const struct addrinfo *found)
{
    const bool by_name = dial->driver->verifies_by_name && strcmp(dial->target.tls, "verify") == 0;
    uint32_t n = 0;
    for (; found != NULL && n < HOST_ADDRESSES_MAX; found = found->ai_next, n++)
        if (!by_name && getnameinfo(found->ai_addr, found->ai_addrlen, server->address,
                                    sizeof server->address, NULL, 0, NI_NUMERICHOST) == 0)
            add_attempt(dial, server, dial->original->connect_ms);
    if (by_name && n > 0)
        add_attempt(dial, server, dial->original->connect_ms / (n > 1 ? n + 1 : 1));
}

static void record_unresolved(struct dial *dial, const char *host, int status)
{
    char error[CONN_ERROR_BYTES_MAX];
    snprintf(error, sizeof error, "%.128s has no address: %s", host,
             uv_strerror(status != 0 ? status : UV_EAI_NODATA));
    record_error(dial, CONN_LOST, error);
}

static void on_resolved(uv_getaddrinfo_t *request, int status, struct addrinfo *found)
{
    struct lookup *lookup = request->data;
    struct dial *dial = lookup->dial;
    dial->lookups--;
    if (dial->cb != NULL) {
        const uint32_t before = dial->count;
        add_addresses(dial, &lookup->server, found);
        if (dial->count == before)
            record_unresolved(dial, lookup->server.host, status);
        if (dial->dialling ? !uv_is_active((uv_handle_t *)&dial->stagger) : dial->lookups == 0)
            advance(dial);
    }
    uv_freeaddrinfo(found);
    free(lookup);
    release(dial);
}

static void add_server(struct dial *dial, struct conn_server *server)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    struct in6_addr ignored;
    bool numeric =
        inet_pton(AF_INET, server->host, &ignored) == 1 || inet_pton(AF_INET6, server->host, &ignored) == 1;
    if (numeric)
        snprintf(server->address, sizeof server->address, "%.*s", INET6_ADDRSTRLEN, server->host);
    if (numeric || server->host[0] == '/') {
        add_attempt(dial, server, dial->target.connect_ms);
        return;
    }
    struct lookup *lookup = malloc(sizeof *lookup);
    int status = UV_ENOMEM;
    if (lookup != NULL) {
        *lookup = (struct lookup){.request.data = lookup, .dial = dial, .server = *server};
        status =
            uv_getaddrinfo(dial->stagger.loop, &lookup->request, on_resolved, server->host, NULL, &hints);
    }
    if (status != 0) {
        free(lookup);
        record_unresolved(dial, server->host, status);
        return;
    }
    dial->lookups++;
    dial->references++;
}

/* ---- start and end ---- */

struct dial *dial_start(uv_loop_t *loop, const struct conn_driver *driver, struct conn_target *target,
                        dial_cb cb, void (*gone)(void *owner), void *owner)
{
    struct dial *dial = malloc(sizeof *dial);
    struct conn_server server;
    if (dial == NULL)
        return NULL;
    *dial = (struct dial){.driver = driver,
                          .target = *target,
                          .original = target,
                          .cb = cb,
                          .gone = gone,
                          .owner = owner,
                          .references = 1};
    uv_timer_init(loop, &dial->stagger);
    dial->stagger.data = dial;
    for (const char *list = target->servers; list != NULL && parse_server(&list, &server);)
        add_server(dial, &server);
    uv_timer_start(&dial->stagger, on_stagger, dial->lookups > 0 ? DIAL_STAGGER_MS : 0, 0);
    return dial;
}

const char *dial_error(const struct dial *dial)
{
    return dial->error;
}

static void on_timer_closed(uv_handle_t *handle)
{
    release(handle->data);
}

void dial_close(struct dial *dial, bool leaving)
{
    dial->cb = NULL;
    for (uint32_t i = 0; i < dial->count; i++) {
        if (dial->attempts[i].conn != NULL)
            dial->attempts[i].conn->leaving = leaving;
        close_attempt(&dial->attempts[i]);
    }
    uv_close((uv_handle_t *)&dial->stagger, on_timer_closed);
}
