/* HTTP calls on the loop.  The common ones go the short way of lean.c; this is libcurl's.
 *
 * The happy path: start -> libcurl asks to watch a socket (on_socket) and to be woken (on_timeout) -> uv
 * tells about both (the sockets are a set of their own, which costs a call less than a uv_poll_t each) ->
 * curl_multi_socket_action -> a finished message -> the callback.  Failures arrive on the same road: a
 * bad name, a refused connection or a passed time limit is a message with another result.
 *
 * Name look-ups run in libcurl's threads.  By default libcurl waits for such a thread when its call ends
 * first, which with a resolver that does not answer would hold the loop for seconds; CURLOPT_QUICK_EXIT lets
 * the thread go, and it frees what it has when the resolver gives up.
 *
 * Calls by gRPC have a caller of their own inside, whose connections all speak HTTP/2.  In clear
 * text libcurl begins that only when it is told so, and version 7.88 (Debian 12) fails to use a
 * connection again if it is told so then.  So it is not told at first: when on_open() shows that
 * there is no connection yet, the call begins once more with a new one.
 *
 * Redirects are followed here, one transfer for each, because libcurl would keep credentials it does not
 * know for such.  Each connection of libcurl's begins in on_open(), with the address that was found:
 * there the rules of networks.h hold, whatever name or redirect led to it. */
#include "node/executor/caller.h"

#include <assert.h>
#include <curl/curl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "assent/error.h"
#include "assent/limits.h"
#include "node/executor/caller_private.h"
#include "node/executor/lean.h"
#include "node/executor/networks.h"
#include "node/executor/redirect.h"

#define EASY_POOL          64    /* idle handles kept for the next call */
#define RECEIVE_BYTES      4096L /* of each call under way; answers are short */
#define CONNECTIONS_KEPT   512L  /* idle connections kept alive, all hosts together */
#define POLL_EVENTS        64    /* sockets served per look */
#define CONNECT_TIMEOUT_MS 3000L
#define CA_KEPT_S          5L /* seconds for which a file of authorities is not read again */
#define REDIRECTS_SAME_MAX 5u
#define REDIRECTS_ANY_MAX  10u

/* What libcurl borrows, and what a redirect asks for again; one block. */
struct asked {
    struct caller_request request;
    struct caller_header headers[CALLER_HEADERS_MAX];
    struct curl_slist lines[CALLER_HEADERS_MAX + 1];
    char text[];
};

struct caller {
    uv_loop_t *loop;
    struct lean *lean;    /* NULL: all calls are libcurl's */
    struct caller *http2; /* makes the calls by gRPC; NULL: there was none yet */
    CURLM *multi;
    uv_timer_t timer;
    int epoll; /* libcurl's sockets; the loop watches it through `poll` */
    uv_poll_t poll;
    bool *wanted; /* by descriptor: libcurl waits for it */
    size_t wanted_n;
    uint32_t handles; /* uv handles not closed yet */
    CURL *pool[EASY_POOL];
    uint32_t pooled;
    char *ca_file; /* NULL: the system's */
    char *cert_file, *key_file;
    const struct networks *networks;
    long connection_s;
    bool insecure;
    void (*closed)(void *data);
    void *closed_data;
};

/* ---- libcurl asks, uv answers ---- */

static void request_free(struct caller_call *call)
{
    free(call->request);
    call->request = NULL;
}

static void call_end(struct caller_call *call)
{
    struct caller *c = call->caller;
    CURL *easy = call->easy;
    call->easy = NULL;
    curl_multi_remove_handle(c->multi, easy);
    if (c->pooled < EASY_POOL) /* not reset: set_options() sets what differs */
        c->pool[c->pooled++] = easy;
    else
        curl_easy_cleanup(easy);
    request_free(call);
}

/* Results that say nothing of the host. */
static bool is_of_request(CURLcode result)
{
    return result == CURLE_URL_MALFORMAT || result == CURLE_UNSUPPORTED_PROTOCOL ||
           result == CURLE_OUT_OF_MEMORY;
}

static uint32_t redirects_max(const struct caller_call *call)
{
    return call->redirects == CALLER_REDIRECTS_ANY ? REDIRECTS_ANY_MAX : REDIRECTS_SAME_MAX;
}

/* Where the answer leads, if we follow it; from malloc.  NULL: it is the answer. */
static char *led_to(const struct caller_call *call, long status)
{
    char *location = NULL;
    bool any = call->redirects == CALLER_REDIRECTS_ANY;
    if (any ? status / 100 == 3 : status == 307 || status == 308)
        curl_easy_getinfo(call->easy, CURLINFO_REDIRECT_URL, &location);
    return location != NULL ? strdup(location) : NULL;
}

/* Ask again, also where the answer sent us, within what is left of the time. */
static void go_on(struct caller_call *call, struct asked *asked, const struct caller_past *past)
{
    uint64_t now_ms = uv_hrtime() / 1000000;
    if (asked->request.timeout_ms > 0)
        asked->request.timeout_ms = call->end_ms > now_ms ? (uint32_t)(call->end_ms - now_ms) : 1;
    call->message[0] = 0;
    int rv = caller_transfer(call, &asked->request, past);
    if (rv != ASSENT_OK)
        caller_finish(call, 0, call->message[0] != 0 ? call->message : "out of memory", true);
}

/* The short way may take further calls to a host that was just connected to. */
static void learn(struct caller *c, CURL *easy)
{
    long connects = 0;
    char *url = NULL, *address = NULL;
    curl_easy_getinfo(easy, CURLINFO_NUM_CONNECTS, &connects);
    curl_easy_getinfo(easy, CURLINFO_EFFECTIVE_URL, &url);
    curl_easy_getinfo(easy, CURLINFO_PRIMARY_IP, &address);
    if (connects > 0 && url != NULL && address != NULL)
        lean_learn(c->lean, url, address);
}

/* libcurl repeats a request whose kept connection had been closed, but version 8 does not for HTTP/2. */
static bool used_dead_connection(CURL *easy, CURLcode result, long status)
{
    long connects = 1;
    curl_easy_getinfo(easy, CURLINFO_NUM_CONNECTS, &connects);
    return result == CURLE_HTTP2 && status == 0 && connects == 0;
}

static void call_done(struct caller_call *call, CURLcode result)
{
    long status = 0;
    long sent = 0;
    curl_easy_getinfo(call->easy, CURLINFO_RESPONSE_CODE, &status);
    curl_easy_getinfo(call->easy, CURLINFO_REQUEST_SIZE, &sent);
    call->sent = call->sent || sent > 0;
    curl_off_t after_s = 0;
    curl_easy_getinfo(call->easy, CURLINFO_RETRY_AFTER, &after_s);
    call->retry_after_s = after_s > 0 ? (uint64_t)after_s : 0;               /* a date may have passed */
    bool cut = result == CURLE_WRITE_ERROR && call->total > CALLER_BODY_MAX; /* by us: the status had come */
    call->unconnected = result == CURLE_COULDNT_CONNECT && call->unconnected;
    bool refused = result == CURLE_COULDNT_CONNECT && call->refused;
    if (call->caller->lean != NULL && result == CURLE_OK)
        learn(call->caller, call->easy);
    if (refused)
        snprintf(call->message, sizeof(call->message), "%s", call->rule);
    else if (result != CURLE_OK && call->message[0] == 0)
        snprintf(call->message, sizeof(call->message), "%s", curl_easy_strerror(result));
    char *location = result == CURLE_OK ? led_to(call, status) : NULL;
    struct asked *asked = call->request;
    const bool reconnect = call->unconnected || used_dead_connection(call->easy, result, status);
    call->request = NULL;
    call_end(call);
    if (reconnect)
        go_on(call, asked, &(struct caller_past){.fresh = true});
    else if (location != NULL)
        go_on(call, asked, &(struct caller_past){.redirect = (int)status, .location = location});
    else
        caller_finish(call, (int)status, result == CURLE_OK || cut ? NULL : call->message,
                      refused || is_of_request(result));
    free(location);
    free(asked);
}

static void read_messages(struct caller *c)
{
    CURLMsg *message;
    int left;
    while ((message = curl_multi_info_read(c->multi, &left)) != NULL) {
        if (message->msg != CURLMSG_DONE)
            continue;
        char *call = NULL;
        CURLcode result = message->data.result;
        curl_easy_getinfo(message->easy_handle, CURLINFO_PRIVATE, &call);
        call_done((struct caller_call *)(void *)call, result);
    }
}

static void on_poll(uv_poll_t *poll, int status, int events)
{
    struct caller *c = poll->data;
    struct epoll_event ready[POLL_EVENTS];
    int running, n = epoll_wait(c->epoll, ready, POLL_EVENTS, 0); /* more than these: the loop comes back */
    (void)status, (void)events;
    for (int i = 0; i < n; i++) {
        int fd = ready[i].data.fd;
        uint32_t broken = ready[i].events & (EPOLLERR | EPOLLHUP);
        if (!c->wanted[fd]) { /* an idle connection that its host closes: libcurl finds out when it looks */
            epoll_ctl(c->epoll, EPOLL_CTL_DEL, fd, NULL);
            continue;
        }
        int flags = (ready[i].events & EPOLLIN || broken ? CURL_CSELECT_IN : 0) |
                    (ready[i].events & EPOLLOUT || broken ? CURL_CSELECT_OUT : 0);
        curl_multi_socket_action(c->multi, fd, flags, &running);
    }
    read_messages(c);
}

static void on_timer(uv_timer_t *timer)
{
    struct caller *c = timer->data;
    int running;
    curl_multi_socket_action(c->multi, CURL_SOCKET_TIMEOUT, 0, &running);
    read_messages(c);
}

static int on_timeout(CURLM *multi, long ms, void *data)
{
    struct caller *c = data;
    (void)multi;
    if (c->closed != NULL)
        return 0;
    if (ms < 0)
        uv_timer_stop(&c->timer);
    else
        uv_timer_start(&c->timer, on_timer, (uint64_t)ms, 0);
    return 0;
}

static void handle_closed(struct caller *c)
{
    assert(c->handles > 0);
    if (--c->handles > 0)
        return;
    void (*cb)(void *) = c->closed;
    void *data = c->closed_data;
    free(c->wanted);
    free(c);
    cb(data);
}

static bool wanted_grow(struct caller *c, size_t fd)
{
    size_t n = c->wanted_n > 0 ? c->wanted_n : 256;
    while (n <= fd)
        n *= 2;
    bool *larger = realloc(c->wanted, n * sizeof(*larger));
    if (larger == NULL)
        return false;
    memset(larger + c->wanted_n, 0, (n - c->wanted_n) * sizeof(*larger));
    c->wanted = larger;
    c->wanted_n = n;
    return true;
}

/* Between two calls a kept connection stays in the set, unwanted; a descriptor that was closed has left it by
 * itself, so one that comes back may be another one, and is added again. */
static int on_socket(CURL *easy, curl_socket_t socket, int what, void *data, void *socket_data)
{
    struct caller *c = data;
    size_t fd = (size_t)socket;
    (void)easy, (void)socket_data;
    if (fd >= c->wanted_n && !wanted_grow(c, fd))
        return -1;
    c->wanted[fd] = what != CURL_POLL_REMOVE;
    if (what == CURL_POLL_REMOVE)
        return 0;
    struct epoll_event event = {.events = (what & CURL_POLL_IN ? EPOLLIN : 0u) |
                                          (what & CURL_POLL_OUT ? EPOLLOUT : 0u),
                                .data.fd = socket};
    if (epoll_ctl(c->epoll, EPOLL_CTL_MOD, socket, &event) == 0)
        return 0;
    return epoll_ctl(c->epoll, EPOLL_CTL_ADD, socket, &event) == 0 ? 0 : -1;
}

/* A socket for a connection to this address; libcurl tries the next address of the name when there is none,
 * and fails the transfer with CURLE_COULDNT_CONNECT when that was the last. */
static curl_socket_t on_open(void *user, curlsocktype purpose, struct curl_sockaddr *address)
{
    struct caller_call *call = user;
    (void)purpose; /* there is only CURLSOCKTYPE_IPCXN */
    if (call->unconnected)
        return CURL_SOCKET_BAD;
    call->refused = !networks_permit(call->caller->networks, &address->addr, call->rule, sizeof(call->rule));
    if (call->refused)
        return CURL_SOCKET_BAD;
    return socket(address->family, address->socktype | SOCK_CLOEXEC, address->protocol);
}

static void on_timer_closed(uv_handle_t *handle)
{
    handle_closed(handle->data);
}

static void on_part_closed(void *data)
{
    handle_closed(data);
}

static void on_poll_closed(uv_handle_t *handle)
{
    struct caller *c = handle->data;
    close(c->epoll);
    handle_closed(c);
}

/* ---- open, close ---- */

static bool copy_text(char **to, const char *text)
{
    *to = text != NULL ? strdup(text) : NULL;
    return text == NULL || *to != NULL;
}

static void texts_free(struct caller *c)
{
    free(c->ca_file);
    free(c->cert_file);
    free(c->key_file);
    c->ca_file = c->cert_file = c->key_file = NULL;
}

int caller_open(struct caller **out, uv_loop_t *loop, const struct caller_config *config)
{
    if (curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK)
        return ASSENT_NOMEM;
    struct caller *c = calloc(1, sizeof(*c));
    if (c == NULL)
        goto err_after_global;
    c->loop = loop;
    c->insecure = config->insecure;
    c->connection_s = config->connection_s > 0 ? (long)config->connection_s : CALLER_CONNECTION_S;
    c->networks = config->networks;
    if (!copy_text(&c->ca_file, config->ca_file) || !copy_text(&c->cert_file, config->cert_file) ||
        !copy_text(&c->key_file, config->key_file))
        goto err_after_copy;
    c->multi = curl_multi_init();
    if (c->multi == NULL)
        goto err_after_copy;
    c->epoll = epoll_create1(EPOLL_CLOEXEC);
    if (c->epoll < 0)
        goto err_after_multi;
    if (!config->libcurl && lean_open(&c->lean, loop, (uint32_t)c->connection_s, c->networks) != ASSENT_OK)
        goto err_after_epoll;
    curl_multi_setopt(c->multi, CURLMOPT_SOCKETFUNCTION, on_socket);
    curl_multi_setopt(c->multi, CURLMOPT_SOCKETDATA, c);
    curl_multi_setopt(c->multi, CURLMOPT_TIMERFUNCTION, on_timeout);
    curl_multi_setopt(c->multi, CURLMOPT_TIMERDATA, c);
    curl_multi_setopt(c->multi, CURLMOPT_MAXCONNECTS, CONNECTIONS_KEPT);
    int rv = uv_timer_init(loop, &c->timer);
    assert(rv == 0);
    rv = uv_poll_init(loop, &c->poll, c->epoll);
    assert(rv == 0);
    rv = uv_poll_start(&c->poll, UV_READABLE, on_poll);
    assert(rv == 0);
    c->timer.data = c->poll.data = c;
    c->handles = c->lean != NULL ? 3 : 2;
    *out = c;
    return ASSENT_OK;

err_after_epoll:
    close(c->epoll);
err_after_multi:
    curl_multi_cleanup(c->multi);
err_after_copy:
    texts_free(c);
    free(c);
err_after_global:
    curl_global_cleanup();
    return ASSENT_NOMEM;
}

void caller_close(struct caller *c, void (*cb)(void *data), void *data)
{
    assert(c->closed == NULL);
    c->closed = cb;
    c->closed_data = data;
    uv_timer_stop(&c->timer);
    if (c->lean != NULL)
        lean_close(c->lean, on_part_closed, c);
    if (c->http2 != NULL)
        caller_close(c->http2, on_part_closed, c);
    for (uint32_t i = 0; i < c->pooled; i++)
        curl_easy_cleanup(c->pool[i]);
    c->pooled = 0;
    curl_multi_cleanup(c->multi); /* closes idle connections; on_socket() may hear of it */
    curl_global_cleanup();
    texts_free(c);
    uv_close((uv_handle_t *)&c->timer, on_timer_closed);
    uv_close((uv_handle_t *)&c->poll, on_poll_closed);
}

/* ---- a call ---- */

static size_t on_head(char *line, size_t size, size_t n, void *user)
{
    struct caller_call *call = user;
    size_t bytes = size * n;
    if (bytes > CALLER_HEAD_MAX - call->head) {
        call->head = CALLER_HEAD_MAX + 1;
        return 0; /* libcurl would keep them all */
    }
    call->head += (uint32_t)bytes;
    caller_line(call, line, bytes);
    return bytes;
}

static size_t on_body(char *data, size_t size, size_t n, void *user)
{
    return caller_piece(user, data, size * n) ? size * n : 0;
}

static bool printable(struct assent_bytes text)
{
    for (size_t i = 0; i < text.size; i++)
        if ((text.base[i] < ' ' && text.base[i] != '\t') || text.base[i] == 0x7f)
            return false;
    return true;
}

static bool header_ok(const struct caller_header *h)
{
    return h->name.size > 0 && printable(h->name) && printable(h->value);
}

static char *put(char *at, struct assent_bytes text)
{
    if (text.size > 0)
        memcpy(at, text.base, text.size);
    return at + text.size;
}

/* "Name: value"; an empty value needs a semicolon, or libcurl takes it for a wish to leave the header out. */
static char *put_header(char *at, const struct caller_header *h, struct caller_header *copy)
{
    copy->name = (struct assent_bytes){(const uint8_t *)at, h->name.size};
    at = put(at, h->name);
    *at++ = h->value.size > 0 ? ':' : ';';
    if (h->value.size > 0)
        *at++ = ' ';
    copy->value = (struct assent_bytes){(const uint8_t *)at, h->value.size};
    at = put(at, h->value);
    *at++ = 0;
    return at;
}

/* NULL: a bad header or URL, or no memory. */
static struct asked *asked_copy(const struct caller_request *request)
{
    static char expect[] = "Expect:"; /* no 100-continue: one round trip */
    const struct assent_bytes url = request->url;
    size_t size = url.size + request->body.size + 2;
    if (request->n_headers > CALLER_HEADERS_MAX || url.size >= REDIRECT_URL_ROOM ||
        memchr(url.base, 0, url.size) != NULL)
        return NULL;
    for (uint32_t i = 0; i < request->n_headers; i++) {
        if (!header_ok(&request->headers[i]))
            return NULL;
        size += request->headers[i].name.size + request->headers[i].value.size + 3;
    }
    struct asked *a = malloc(sizeof(*a) + size);
    if (a == NULL)
        return NULL;
    char *at = a->text;
    a->request = *request;
    a->request.headers = a->headers;
    a->request.url.base = (const uint8_t *)at;
    at = put(at, url);
    *at++ = 0;
    a->lines[0] = (struct curl_slist){.data = expect};
    for (uint32_t i = 0; i < request->n_headers; i++) {
        a->lines[i].next = &a->lines[i + 1];
        a->lines[i + 1] = (struct curl_slist){.data = at};
        at = put_header(at, &request->headers[i], &a->headers[i]);
    }
    a->request.body.base = (const uint8_t *)at;
    *put(at, request->body) = 0;
    return a;
}

/* A handle with the options that are the same for every call. */
static CURL *easy_make(struct caller *c)
{
    CURL *easy = curl_easy_init();
    if (easy == NULL)
        return NULL;
    curl_easy_setopt(easy, CURLOPT_PROTOCOLS_STR, "http,https");
    curl_easy_setopt(easy, CURLOPT_REDIR_PROTOCOLS_STR, "http,https");
    curl_easy_setopt(easy, CURLOPT_PROXY,
                     ""); /* participants are called directly, whatever the environment says */
    curl_easy_setopt(easy, CURLOPT_USERAGENT, "assent");
    curl_easy_setopt(easy, CURLOPT_ACCEPT_ENCODING, "gzip");
    curl_easy_setopt(easy, CURLOPT_HEADERFUNCTION, on_head);
    curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, on_body);
    curl_easy_setopt(easy, CURLOPT_OPENSOCKETFUNCTION, on_open);
    curl_easy_setopt(easy, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt(easy, CURLOPT_QUICK_EXIT, 1L);
    curl_easy_setopt(easy, CURLOPT_BUFFERSIZE, RECEIVE_BYTES);
    curl_easy_setopt(easy, CURLOPT_MAXLIFETIME_CONN, c->connection_s);
    if (c->ca_file != NULL) {
        curl_easy_setopt(easy, CURLOPT_CAINFO, c->ca_file);
        curl_easy_setopt(easy, CURLOPT_CAPATH, NULL); /* libcurl would trust the system's folder too */
        curl_easy_setopt(easy, CURLOPT_CA_CACHE_TIMEOUT, CA_KEPT_S); /* not for its 24 hours */
    }
    if (c->insecure) {
        curl_easy_setopt(easy, CURLOPT_SSL_VERIFYPEER, 0L);
        curl_easy_setopt(easy, CURLOPT_SSL_VERIFYHOST, 0L);
    }
    return easy;
}

static CURL *easy_take(struct caller *c)
{
    return c->pooled > 0 ? c->pool[--c->pooled] : easy_make(c);
}

/* Every option that differs between calls: a pooled handle remembers those of its last one. */
static void set_options(struct caller_call *call, const struct asked *asked, const struct caller_past *past)
{
    CURL *easy = call->easy;
    const struct caller *c = call->caller;
    const struct caller_request *request = &asked->request;
    curl_easy_setopt(easy, CURLOPT_PRIVATE, (char *)call);
    curl_easy_setopt(easy, CURLOPT_URL, (const char *)request->url.base);
    curl_easy_setopt(easy, CURLOPT_HTTPHEADER, asked->lines);
    curl_easy_setopt(easy, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)request->body.size);
    curl_easy_setopt(easy, CURLOPT_POSTFIELDS, (const char *)request->body.base); /* makes it a POST */
    if (request->get)
        curl_easy_setopt(easy, CURLOPT_HTTPGET, 1L);
    curl_easy_setopt(easy, CURLOPT_HEADERDATA, call);
    curl_easy_setopt(easy, CURLOPT_WRITEDATA, call);
    curl_easy_setopt(easy, CURLOPT_OPENSOCKETDATA, call);
    curl_easy_setopt(easy, CURLOPT_ERRORBUFFER, call->message);
    /* many calls share a connection of HTTP/2, so the others wait until the first one has it */
    const bool plain = request->grpc && memcmp(request->url.base, "http://", 7) == 0;
    call->unconnected = plain && !past->fresh;
    curl_easy_setopt(easy, CURLOPT_HTTP_VERSION,
                     plain && past->fresh ? (long)CURL_HTTP_VERSION_2_PRIOR_KNOWLEDGE
                                          : (long)CURL_HTTP_VERSION_2TLS);
    curl_easy_setopt(easy, CURLOPT_PIPEWAIT, request->grpc ? 1L : 0L);
    curl_easy_setopt(easy, CURLOPT_FRESH_CONNECT, past->fresh ? 1L : 0L);
    curl_easy_setopt(easy, CURLOPT_TIMEOUT_MS, (long)request->timeout_ms);
    curl_easy_setopt(easy, CURLOPT_CONNECTTIMEOUT_MS,
                     request->timeout_ms < CONNECT_TIMEOUT_MS ? (long)request->timeout_ms
                                                              : CONNECT_TIMEOUT_MS);
    if (c->cert_file != NULL) { /* libcurl uses no connection again that was opened with another one */
        curl_easy_setopt(easy, CURLOPT_SSLCERT, call->elsewhere ? NULL : c->cert_file);
        curl_easy_setopt(easy, CURLOPT_SSLKEY, call->elsewhere ? NULL : c->key_file);
    }
}

/* ---- start, drop ---- */

/* Change `request` to what the answer asks for.  False: there were too many, or it is no URL. */
static bool redirect(struct caller_call *call, struct redirect *r, struct caller_request *request,
                     const struct caller_past *past)
{
    if (call->redirected == redirects_max(call)) {
        snprintf(call->message, sizeof(call->message), "Maximum (%u) redirects followed", call->redirected);
        return false;
    }
    call->redirected++;
    if (!redirect_follow(r, request, past->redirect, past->location)) {
        snprintf(call->message, sizeof(call->message), "%s", r->why);
        return false;
    }
    call->elsewhere = call->elsewhere || r->elsewhere;
    return true;
}

int caller_transfer(struct caller_call *call, const struct caller_request *request,
                    const struct caller_past *past)
{
    struct caller *c = call->caller;
    struct caller_request next = *request;
    struct redirect r;
    call->kept = call->seam_size = 0; /* of what the short way could not read, or of a redirect */
    call->total = 0;
    call->grpc_status = -1;
    call->grpc_message[0] = 0;
    call->refused = false;
    call->end_ms = uv_hrtime() / 1000000 + request->timeout_ms;
    memset(call->has, 0, sizeof(call->has));
    if (past->redirect == 0)
        call->head = 0;
    else if (!redirect(call, &r, &next, past))
        return ASSENT_INVALID;
    struct asked *asked = asked_copy(&next);
    if (asked == NULL)
        return ASSENT_INVALID;
    call->easy = easy_take(c);
    if (call->easy == NULL) {
        free(asked);
        return ASSENT_NOMEM;
    }
    call->request = asked;
    set_options(call, asked, past);
    CURLMcode rv = curl_multi_add_handle(c->multi, call->easy);
    if (rv == CURLM_OK)
        return ASSENT_OK;
    curl_easy_cleanup(call->easy);
    call->easy = NULL;
    request_free(call);
    return ASSENT_NOMEM;
}

/* The caller inside that speaks HTTP/2; NULL: out of memory. */
static struct caller *http2_of(struct caller *c)
{
    const struct caller_config config = {.ca_file = c->ca_file,
                                         .cert_file = c->cert_file,
                                         .key_file = c->key_file,
                                         .networks = c->networks,
                                         .insecure = c->insecure,
                                         .libcurl = true,
                                         .connection_s = (uint32_t)c->connection_s};
    if (c->http2 == NULL && caller_open(&c->http2, c->loop, &config) == ASSENT_OK)
        c->handles++;
    return c->http2;
}

int caller_start(struct caller *c, struct caller_call *call, const struct caller_request *request,
                 caller_cb cb)
{
    assert(c->closed == NULL);
    if (request->grpc && (c = http2_of(c)) == NULL)
        return ASSENT_NOMEM;
    *call = (struct caller_call){.data = call->data,
                                 .cb = cb,
                                 .caller = c,
                                 .redirects = request->redirects,
                                 .keep_max = request->keep_max};
    if (c->lean != NULL && lean_start(c->lean, call, request))
        return ASSENT_OK;
    return caller_transfer(call, request, &(struct caller_past){0});
}

void caller_drop(struct caller_call *call)
{
    if (call->lean != NULL)
        lean_drop(call);
    else if (call->easy != NULL)
        call_end(call);
    else
        return;
    free(call->whole);
    call->whole = NULL;
}
