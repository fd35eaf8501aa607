/* libcurl on the I/O thread: it opens every connection, and carries the HTTP/1.1 calls that lean.c does not.
 *
 * The happy path: libcurl asks to watch a socket (on_socket) and to be woken (on_timeout) -> uv tells about
 * both (the sockets are an epoll set of their own, which costs less than a uv_poll_t each) ->
 * curl_multi_socket_action -> a finished message.  A refused connection is a message with
 * another result.
 *
 * The addresses of hosts and of the proxy come from caller_names.c.  If libcurl starts a lookup itself,
 * CURLOPT_QUICK_EXIT keeps it from waiting for that thread when the call ends first.
 *
 * Each connection begins in on_open(), with the address that was found: there the rules of networks.h hold,
 * whatever name or redirect led to it.
 *
 * libcurl's own HTTP/2 is not used.  It does not read idle connections, and version 7.88 loses responses that
 * follow a GOAWAY or overtake their request. */
#include <arpa/inet.h>
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <openssl/ssl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/curl_pem.h"
#include "common/descriptors.h"
#include "node/executor/transport/caller_private.h"

#define PLAIN_BUFFER_BYTES 4096L  /* of each call in flight; responses are short */
#define TLS_BUFFER_BYTES   16384L /* a whole record; also the smallest upload buffer */
#define POLL_EVENTS        64     /* sockets served per loop iteration */
#define CONNECT_TIMEOUT_MS 3000L

struct socket_state {
    bool wanted;       /* libcurl waits for it */
    struct link *link; /* of HTTP/1.1, that keeps it between calls; may be NULL */
};

/* NULL: out of memory. */
static struct socket_state *find_socket(struct router *r, size_t fd)
{
    if (fd >= r->curl.n_sockets) {
        const size_t n = 2 * fd + 256;
        struct socket_state *larger = realloc(r->curl.sockets, n * sizeof(*larger));
        if (larger == NULL)
            return NULL;
        memset(larger + r->curl.n_sockets, 0, (n - r->curl.n_sockets) * sizeof(*larger));
        r->curl.sockets = larger;
        r->curl.n_sockets = n;
    }
    return &r->curl.sockets[fd];
}

static void forget_socket(struct link *l)
{
    struct router *r = l->router;
    if (l->fd < r->curl.n_sockets && r->curl.sockets[l->fd].link == l)
        r->curl.sockets[l->fd].link = NULL;
}

/* A link ends with its connection, so that the next one is opened at the pace of caller_route.c. */
static void watch_idle_socket(struct link *l)
{
    curl_socket_t fd = CURL_SOCKET_BAD;
    long connects = 0;
    curl_easy_getinfo(l->easy, CURLINFO_NUM_CONNECTS, &connects);
    if (connects == 0 && !l->origin->tls) /* a plain connection is cheap to replace */
        return;
    curl_easy_getinfo(l->easy, CURLINFO_ACTIVESOCKET, &fd);
    forget_socket(l);
    struct socket_state *state = fd != CURL_SOCKET_BAD ? find_socket(l->router, (size_t)fd) : NULL;
    if (state == NULL) {
        link_retire(l);
        return;
    }
    l->fd = (size_t)fd;
    state->link = l;
    struct epoll_event event = {.events = EPOLLIN, .data.fd = fd};
    if (connects > 0) /* libcurl has not asked for it if it never had to wait */
        epoll_ctl(l->router->curl.epoll, EPOLL_CTL_ADD, fd, &event);
}

/* ---- results ---- */

/* Results that say nothing of the host. */
static bool is_of_request(CURLcode result)
{
    return result == CURLE_URL_MALFORMAT || result == CURLE_UNSUPPORTED_PROTOCOL ||
           result == CURLE_OUT_OF_MEMORY;
}

static void begin_http2(struct link *l)
{
    struct origin *o = l->origin;
    curl_socket_t fd = CURL_SOCKET_BAD;
    if (!o->grpc)
        o->protocol = l->chose_http2 && !o->requires_http1 ? PROTOCOL_HTTP2 : PROTOCOL_HTTP1;
    curl_easy_getinfo(l->easy, CURLINFO_ACTIVESOCKET, &fd);
    if (o->protocol == PROTOCOL_HTTP1)
        link_retire(l);
    else if (fd != CURL_SOCKET_BAD && http2_open(l, fd))
        link_connected(l);
    else
        link_failed(l, false, "an HTTP/2 session cannot be started");
}

static int duplicate_socket(int fd)
{
#ifdef __SANITIZE_THREAD__
    /* It does not see libuv close a descriptor, and only socket() makes it forget the number's last user. */
    return dup3(fd, socket(AF_UNIX, SOCK_STREAM, 0), O_CLOEXEC);
#else
    const int copy = fcntl(fd, F_DUPFD_CLOEXEC, 0);
    if (copy < 0 || descriptors_admit_outbound(copy))
        return copy;
    close(copy);
    return -1;
#endif
}

/* Without TLS the link keeps only the socket: libcurl's handles take ten times its memory. */
static void begin_lean(struct link *l)
{
    curl_socket_t fd = CURL_SOCKET_BAD;
    curl_easy_getinfo(l->easy, CURLINFO_ACTIVESOCKET, &fd);
    const int own = l->origin->tls ? fd : duplicate_socket(fd);
    epoll_ctl(l->router->curl.epoll, EPOLL_CTL_DEL, fd, NULL); /* closing would not, since `own` is open */
    if (!l->origin->tls)
        link_close_handles(l);
    if (own >= 0 && lean_open(l, own))
        link_connected(l);
    else
        link_failed(l, false, "this node is out of memory or has too many open files");
}

static void end_request(struct link *l, CURLcode result)
{
    struct caller_transfer *t = TAILQ_FIRST(&l->transfers);
    struct origin *o = l->origin;
    if (result == CURLE_OK && t == NULL) {
        if (l->kind == LINK_LEAN)
            begin_lean(l);
        else
            begin_http2(l);
        return;
    }
    if (t != NULL && (result == CURLE_OK || response_is_closed(&t->response))) {
        watch_idle_socket(l);
        transfer_complete(t);
        return;
    }
    const bool refused =
        l->refused && (result == CURLE_COULDNT_CONNECT || result == CURLE_SSL_CACERT_BADFILE);
    const bool unreachable = !refused && !is_of_request(result);
    const char *error = refused ? l->refusal : l->error[0] != 0 ? l->error : curl_easy_strerror(result);
    if (l->connecting && unreachable)
        names_expire(o);
    if (l->connecting && l->proxied)
        o->proxy->failures++;
    if (l->connecting && (l->kind == LINK_HTTP1 || l->kind == LINK_LEAN) && o->tls)
        o->protocol = PROTOCOL_UNKNOWN; /* the server may have changed its protocols */
    if (t != NULL)
        transfer_fail(t, unreachable, error);
    else
        link_failed(l, unreachable, error);
}

static void read_messages(struct router *r)
{
    CURLMsg *message;
    int left;
    while ((message = curl_multi_info_read(r->curl.multi, &left)) != NULL) {
        char *link = NULL;
        if (message->msg != CURLMSG_DONE)
            continue;
        curl_easy_getinfo(message->easy_handle, CURLINFO_PRIVATE, &link);
        end_request((struct link *)(void *)link, message->data.result);
    }
}

/* ---- libcurl asks, uv answers ---- */

static void on_poll(uv_poll_t *poll, int status, int events)
{
    struct router *r = poll->data;
    struct epoll_event ready[POLL_EVENTS];
    int running, n = epoll_wait(r->curl.epoll, ready, POLL_EVENTS, 0); /* more: the loop comes back */
    (void)status, (void)events;
    for (int i = 0; i < n; i++) {
        int fd = ready[i].data.fd;
        uint32_t broken = ready[i].events & (EPOLLERR | EPOLLHUP);
        const struct socket_state state = r->curl.sockets[fd];
        if (!state.wanted && ready[i].events == EPOLLOUT) { /* libcurl's last wish is out of date */
            struct epoll_event event = {.events = EPOLLIN, .data.fd = fd};
            epoll_ctl(r->curl.epoll, EPOLL_CTL_MOD, fd, &event);
            continue;
        }
        if (!state.wanted) { /* an idle connection that its host closes, or one that is nghttp2's now */
            epoll_ctl(r->curl.epoll, EPOLL_CTL_DEL, fd, NULL);
            if (state.link != NULL && state.link->load == 0)
                link_retire(state.link);
            continue;
        }
        int flags = (ready[i].events & EPOLLIN || broken ? CURL_CSELECT_IN : 0) |
                    (ready[i].events & EPOLLOUT || broken ? CURL_CSELECT_OUT : 0);
        curl_multi_socket_action(r->curl.multi, fd, flags, &running);
    }
    read_messages(r);
}

static void on_timer(uv_timer_t *timer)
{
    struct router *r = timer->data;
    int running;
    curl_multi_socket_action(r->curl.multi, CURL_SOCKET_TIMEOUT, 0, &running);
    read_messages(r);
}

static int on_timeout(CURLM *multi, long ms, void *data)
{
    struct router *r = data;
    (void)multi;
    if (ms < 0)
        uv_timer_stop(&r->curl.timer);
    else
        uv_timer_start(&r->curl.timer, on_timer, (uint64_t)ms, 0);
    return 0;
}

/* Between two calls a kept connection stays in the set, unwanted; a descriptor that was closed has left it by
 * itself, so one that comes back may be another one, and is added again.
 *
 * An error returned from here would end every transfer.  One whose socket cannot be watched times out. */
static int on_socket(CURL *easy, curl_socket_t socket, int what, void *data, void *socket_data)
{
    struct router *r = data;
    struct socket_state *state = find_socket(r, (size_t)socket);
    (void)easy, (void)socket_data;
    if (state == NULL)
        return 0;
    state->wanted = what != CURL_POLL_REMOVE;
    if (what == CURL_POLL_REMOVE)
        return 0;
    struct epoll_event event = {.events = (what & CURL_POLL_IN ? EPOLLIN : 0u) |
                                          (what & CURL_POLL_OUT ? EPOLLOUT : 0u),
                                .data.fd = socket};
    if (epoll_ctl(r->curl.epoll, EPOLL_CTL_MOD, socket, &event) != 0)
        epoll_ctl(r->curl.epoll, EPOLL_CTL_ADD, socket, &event);
    return 0;
}

bool sockets_open(struct router *r)
{
    r->curl.multi = curl_multi_init();
    r->curl.epoll = epoll_create1(EPOLL_CLOEXEC);
    if (r->curl.multi == NULL || r->curl.epoll < 0 ||
        uv_poll_init(&r->loop, &r->curl.poll, r->curl.epoll) != 0) {
        curl_multi_cleanup(r->curl.multi);
        if (r->curl.epoll >= 0)
            close(r->curl.epoll);
        return false;
    }
    curl_multi_setopt(r->curl.multi, CURLMOPT_SOCKETFUNCTION, on_socket);
    curl_multi_setopt(r->curl.multi, CURLMOPT_SOCKETDATA, r);
    curl_multi_setopt(r->curl.multi, CURLMOPT_TIMERFUNCTION, on_timeout);
    curl_multi_setopt(r->curl.multi, CURLMOPT_TIMERDATA, r);
    curl_multi_setopt(r->curl.multi, CURLMOPT_MAXCONNECTS, 2L); /* of each link's cache, which holds one */
    uv_timer_init(&r->loop, &r->curl.timer);
    r->curl.timer.data = r->curl.poll.data = r;
    const int rv = uv_poll_start(&r->curl.poll, UV_READABLE, on_poll);
    assert(rv == 0);
    return true;
}

void sockets_stop(struct router *r)
{
    curl_multi_cleanup(r->curl.multi);
    uv_close((uv_handle_t *)&r->curl.timer, NULL);
    uv_close((uv_handle_t *)&r->curl.poll, NULL);
    close(r->curl.epoll);
    free(r->curl.sockets);
}

/* ---- connections ---- */

/* A socket for a connection to this address; libcurl tries the next address of the name when there is none,
 * and fails the transfer with CURLE_COULDNT_CONNECT when that was the last. */
static curl_socket_t on_open(void *data, curlsocktype purpose, struct curl_sockaddr *address)
{
    struct link *l = data;
    (void)purpose;              /* there is only CURLSOCKTYPE_IPCXN */
    l->refused = !l->proxied && /* the operator has chosen the proxy; the route holds the target's verdict */
                 !networks_permit(l->router->networks, &address->addr, l->refusal, sizeof(l->refusal));
    if (l->refused)
        return CURL_SOCKET_BAD;
    const int fd = socket(address->family, address->socktype | SOCK_CLOEXEC, address->protocol);
    /* Neither is the host's fault. */
    l->refused = fd < 0 ? errno == EMFILE || errno == ENFILE : !descriptors_admit_outbound(fd);
    if (!l->refused)
        return fd;
    if (fd >= 0)
        close(fd);
    snprintf(l->refusal, sizeof(l->refusal), "this node has too many open files");
    return CURL_SOCKET_BAD;
}

static void on_tls_state(const SSL *ssl, int where, int value)
{
    SSL_CTX *ctx = SSL_get_SSL_CTX(ssl);
    const unsigned char *name = NULL;
    unsigned size = 0;
    (void)value;
    if (!(where & SSL_CB_HANDSHAKE_DONE))
        return;
    struct link *l = SSL_CTX_get_app_data(ctx);
    SSL_get0_alpn_selected(ssl, &name, &size);
    l->chose_http2 = size == 2 && memcmp(name, "h2", 2) == 0;
    SSL_CTX_set_info_callback(ctx, NULL); /* libcurl may shut TLS down after the link is gone */
}

/* Each connection has a context of its own. */
static CURLcode on_tls(CURL *easy, void *ssl_ctx, void *data)
{
    static const unsigned char protocols[] = "\x02h2\x08http/1.1";
    struct link *l = data;
    struct router *r = l->router;
    (void)easy;
    l->refused = !r->config.insecure && !trust_apply(r->trust, ssl_ctx);
    if (l->refused) {
        snprintf(l->refusal, sizeof(l->refusal), "no CA certificate can be read from %.200s",
                 trust_file(r->trust));
        return CURLE_SSL_CACERT_BADFILE;
    }
    if (l->kind != LINK_HTTP2)
        return CURLE_OK;
    const unsigned size = l->origin->grpc ? 1u + protocols[0] : sizeof(protocols) - 1;
    if (SSL_CTX_set_alpn_protos(ssl_ctx, protocols, size) != 0 || SSL_CTX_set_app_data(ssl_ctx, l) != 1)
        return CURLE_OUT_OF_MEMORY;
    SSL_CTX_set_info_callback(ssl_ctx, on_tls_state);
    return CURLE_OK;
}

static void set_tls_options(struct link *l)
{
    const struct caller_config *config = &l->router->config;
    curl_easy_setopt(l->easy, CURLOPT_CAINFO, NULL);
    curl_easy_setopt(l->easy, CURLOPT_CAPATH, NULL);
    curl_easy_setopt(l->easy, CURLOPT_SSL_CTX_FUNCTION, on_tls);
    curl_easy_setopt(l->easy, CURLOPT_SSL_CTX_DATA, l);
    /* A resumed session would outlive a change of the CAs or of our certificate. */
    curl_easy_setopt(l->easy, CURLOPT_SSL_SESSIONID_CACHE, 0L);
    if (l->kind == LINK_HTTP2) /* or libcurl would speak the protocol itself */
        curl_easy_setopt(l->easy, CURLOPT_SSL_ENABLE_ALPN, 0L);
    if (config->insecure) {
        curl_easy_setopt(l->easy, CURLOPT_SSL_VERIFYPEER, 0L);
        curl_easy_setopt(l->easy, CURLOPT_SSL_VERIFYHOST, 0L);
    }
    if (!l->origin->anonymous) {
        pem_set_curl_option(l->easy, CURLOPT_SSLCERT, config->cert_file);
        pem_set_curl_option(l->easy, CURLOPT_SSLKEY, config->key_file);
    }
}

/* The environment's proxy variables never count.  False: out of memory. */
static bool set_proxy_options(struct link *l)
{
    const struct origin_proxy *proxy = l->origin->proxy;
    l->proxied = proxy != NULL && proxy->route.way != NETWORKS_DIRECT;
    curl_easy_setopt(l->easy, CURLOPT_NOPROXY, "");
    if (curl_easy_setopt(l->easy, CURLOPT_PROXY, l->proxied ? networks_proxy(l->router->networks) : "") !=
        CURLE_OK)
        return false;
    if (!l->proxied)
        return true;
    const bool by_address = proxy->route.way == NETWORKS_PROXY_BY_ADDRESS;
    curl_easy_setopt(l->easy, CURLOPT_SUPPRESS_CONNECT_HEADERS, 1L);
    curl_easy_setopt(l->easy, CURLOPT_HTTPPROXYTUNNEL, by_address || l->kind == LINK_HTTP2 ? 1L : 0L);
    if (!by_address)
        return true;
    const struct networks_addresses *addresses = &proxy->route.addresses;
    const union networks_address *address = &addresses->item[proxy->failures % addresses->n];
    char ip[INET6_ADDRSTRLEN] = "", rule[INET6_ADDRSTRLEN + 8];
    uv_ip_name(&address->any, ip, sizeof(ip));
    snprintf(rule, sizeof(rule), address->any.sa_family == AF_INET6 ? "::[%s]:" : "::%s:", ip);
    l->tunnel = curl_slist_append(NULL, rule);
    curl_easy_setopt(l->easy, CURLOPT_CONNECT_TO, l->tunnel);
    return l->tunnel != NULL;
}

/* The link gets a name cache of its own, which holds only these.  False: out of memory. */
static bool set_addresses(struct link *l)
{
    const struct origin_name *name = l->proxied ? &l->router->proxy.name : l->origin->name;
    if (name == NULL || name->addresses.n == 0)
        return true;
    l->addresses = l->proxied ? names_list_proxy_addresses(l->router) : names_list_addresses(l->origin);
    curl_easy_setopt(l->easy, CURLOPT_RESOLVE, l->addresses);
    return l->addresses != NULL &&
           curl_share_setopt(l->share, CURLSHOPT_SHARE, CURL_LOCK_DATA_DNS) == CURLSHE_OK;
}

/* ---- HTTP/1.1 ---- */

static int on_connected(void *data, char *address, char *local_address, int port, int local_port)
{
    struct link *l = data;
    (void)address, (void)local_address, (void)port, (void)local_port;
    TAILQ_FIRST(&l->transfers)->response.sent = true;
    if (l->connecting)
        link_connected(l);
    return CURL_PREREQFUNC_OK;
}

static size_t on_head(char *line, size_t one, size_t size, void *data)
{
    struct link *l = data;
    struct caller_response *response = &TAILQ_FIRST(&l->transfers)->response;
    const char *colon = memchr(line, ':', size);
    (void)one;
    if (!response_count_head(response, size))
        return 0; /* libcurl would keep them all */
    if (response->status < 200 && size > 5 && strncasecmp(line, "HTTP/", 5) == 0) {
        long status = 0;
        curl_easy_getinfo(l->easy, CURLINFO_RESPONSE_CODE, &status);
        response_begin(response, (int)status);
    } else if (line[0] == '\r' || line[0] == '\n') {
        response->head_ended = true;
    } else if (colon != NULL) {
        const size_t name_size = (size_t)(colon - line);
        response_add_header(response, (struct assent_bytes){(const uint8_t *)line, name_size},
                            (struct assent_bytes){(const uint8_t *)colon + 1, size - name_size - 1});
    }
    return size;
}

static size_t on_body(char *bytes, size_t one, size_t size, void *data)
{
    struct link *l = data;
    (void)one;
    return response_add_body(&TAILQ_FIRST(&l->transfers)->response, bytes, size) ? size : 0;
}

static void set_http1_options(struct link *l)
{
    curl_easy_setopt(l->easy, CURLOPT_ACCEPT_ENCODING, "gzip");
    curl_easy_setopt(l->easy, CURLOPT_HTTP_CONTENT_DECODING, 0L); /* see decoder.h */
    curl_easy_setopt(l->easy, CURLOPT_PREREQFUNCTION, on_connected);
    curl_easy_setopt(l->easy, CURLOPT_PREREQDATA, l);
    curl_easy_setopt(l->easy, CURLOPT_HEADERFUNCTION, on_head);
    curl_easy_setopt(l->easy, CURLOPT_HEADERDATA, l);
    curl_easy_setopt(l->easy, CURLOPT_WRITEFUNCTION, on_body);
    curl_easy_setopt(l->easy, CURLOPT_WRITEDATA, l);
}

bool http1_start(struct link *l, struct caller_transfer *t)
{
    const struct caller_request *request = &t->copy->request;
    l->error[0] = 0;
    l->refused = false;
    curl_easy_setopt(l->easy, CURLOPT_HTTPHEADER, &t->copy->lines[0]);
    curl_easy_setopt(l->easy, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)request->body.size);
    curl_easy_setopt(l->easy, CURLOPT_POSTFIELDS, (const char *)request->body.base); /* makes it a POST */
    curl_easy_setopt(l->easy, CURLOPT_CUSTOMREQUEST, request->get ? NULL : request->method);
    if (request->get)
        curl_easy_setopt(l->easy, CURLOPT_HTTPGET, 1L);
    return curl_easy_setopt(l->easy, CURLOPT_URL, (const char *)request->url.base) == CURLE_OK &&
           curl_multi_add_handle(l->router->curl.multi, l->easy) == CURLM_OK;
}

void http1_detach(struct link *l)
{
    curl_multi_remove_handle(l->router->curl.multi, l->easy);
}

/* ---- the handles of a link ---- */

const char *link_open_handles(struct link *l)
{
    const bool tls = l->origin->tls;
    const char *backend = tls ? curl_version_info(CURLVERSION_NOW)->ssl_version : NULL;
    if (tls && (backend == NULL || strncmp(backend, "OpenSSL/", 8) != 0))
        return "TLS calls need a libcurl that is built with OpenSSL";
    l->easy = curl_easy_init();
    l->share = curl_share_init();
    if (l->easy == NULL || l->share == NULL ||
        curl_share_setopt(l->share, CURLSHOPT_SHARE, CURL_LOCK_DATA_CONNECT) != CURLSHE_OK ||
        !set_proxy_options(l) || !set_addresses(l))
        return "out of memory";
    curl_easy_setopt(l->easy, CURLOPT_SHARE, l->share);
    curl_easy_setopt(l->easy, CURLOPT_PRIVATE, (char *)l);
    curl_easy_setopt(l->easy, CURLOPT_ERRORBUFFER, l->error);
    curl_easy_setopt(l->easy, CURLOPT_PROTOCOLS_STR, "http,https");
    curl_easy_setopt(l->easy, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
    curl_easy_setopt(l->easy, CURLOPT_USERAGENT, "assent");
    curl_easy_setopt(l->easy, CURLOPT_OPENSOCKETFUNCTION, on_open);
    curl_easy_setopt(l->easy, CURLOPT_OPENSOCKETDATA, l);
    curl_easy_setopt(l->easy, CURLOPT_CONNECTTIMEOUT_MS, CONNECT_TIMEOUT_MS);
    curl_easy_setopt(l->easy, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt(l->easy, CURLOPT_QUICK_EXIT, 1L);
    curl_easy_setopt(l->easy, CURLOPT_BUFFERSIZE, tls ? TLS_BUFFER_BYTES : PLAIN_BUFFER_BYTES);
    curl_easy_setopt(l->easy, CURLOPT_UPLOAD_BUFFERSIZE, TLS_BUFFER_BYTES);
    if (tls)
        set_tls_options(l);
    if (l->kind == LINK_HTTP1) {
        set_http1_options(l);
        return NULL;
    }
    curl_easy_setopt(l->easy, CURLOPT_CONNECT_ONLY, 1L);
    if (curl_easy_setopt(l->easy, CURLOPT_URL, &l->origin->url[0]) != CURLE_OK ||
        curl_multi_add_handle(l->router->curl.multi, l->easy) != CURLM_OK)
        return "out of memory";
    return NULL;
}

void link_close_handles(struct link *l)
{
    forget_socket(l);
    if (l->easy != NULL)
        curl_multi_remove_handle(l->router->curl.multi, l->easy);
    curl_easy_cleanup(l->easy);
    curl_share_cleanup(l->share);
    curl_slist_free_all(l->addresses);
    curl_slist_free_all(l->tunnel);
    l->easy = NULL;
    l->share = NULL;
    l->addresses = l->tunnel = NULL;
}
