/* The I/O thread of a caller.
 *
 *   caller.c        the queues between the owner's loop and the thread
 *   caller_route.c  calls wait at their origin for a connection; deadlines, redirects, the proxy
 *   caller_names.c  the addresses of an origin, and when they are looked up again
 *   caller_curl.c   libcurl opens every connection and speaks HTTP/1.1
 *   lean.c          a faster HTTP/1.1 on such a connection, for common calls
 *   caller_http2.c  nghttp2 speaks HTTP/2 on such a connection, for gRPC and for https hosts that offer it
 *
 * Events only record what has happened.  router_run() starts calls, writes frames and closes connections once
 * per loop iteration, so neither library is entered from one of its own callbacks. */
#ifndef NODE_CALLER_PRIVATE_H
#define NODE_CALLER_PRIVATE_H

#include <curl/curl.h>
#include <stdatomic.h>
#include <sys/queue.h>

#include "node/executor/transport/caller.h"
#include "node/executor/transport/caller_response.h"
#include "node/executor/transport/caller_trust.h"
#include "node/executor/transport/lean_request.h"
#include "node/executor/transport/lookup.h"
#include "node/executor/transport/networks.h"

#define ORIGIN_BUCKETS    1024
#define HTTP2_STREAMS_MAX 100u /* calls on one connection; servers should allow as many (RFC 9113, 6.5.2) */

/* A copy of a request in one block.  The URL is percent-encoded and terminated. */
struct request_copy {
    struct caller_request request;
    struct curl_slist lines[]; /* the headers, for libcurl */
};

/* One call.  The thread owns it from the inbox to the outbox, except for `call` and `dropped`. */
struct caller_transfer {
    TAILQ_ENTRY(caller_transfer) queue; /* in a queue of caller.c, `origin->waiting` or `link->transfers` */
    LIST_ENTRY(caller_transfer) active;
    struct caller *caller;
    struct caller_call *call;
    atomic_bool dropped;
    struct request_copy *copy;
    uint64_t start_ms;
    uint64_t linked_ms; /* when it last got a link; 0: never */
    uint32_t redirects, retries;
    bool anonymous; /* a redirect has led to another origin */
    struct router *router;
    uv_timer_t *deadline;  /* NULL: none */
    struct origin *origin; /* where it waits, or NULL */
    struct link *link;     /* where it runs, or NULL */
    struct {               /* of HTTP/2 */
        int32_t id;
        bool sent, ended; /* the request has begun; the response is complete */
        size_t body_sent;
        uint64_t reads; /* of the connection when the stream began */
    } stream;
    struct lean_request lean;
    struct caller_response response;
};
TAILQ_HEAD(transfer_queue, caller_transfer);

enum link_kind { LINK_HTTP1, LINK_LEAN, LINK_HTTP2 };

/* One connection.  libcurl searches a connection cache linearly for each request, so every link has a cache
 * of its own (`share`), and the origin keeps the list of those that are available. */
struct link {
    LIST_ENTRY(link) all;
    TAILQ_ENTRY(link) available, idle, changed;
    bool is_available, is_idle, is_changed;
    struct router *router;
    struct origin *origin;
    enum link_kind kind;
    struct transfer_queue transfers;
    uint32_t load, capacity; /* transfers: now, and at most */
    bool connecting;
    bool retired; /* it takes no more transfers, and is closed after the last one */
    uint64_t expires_ms;
    uint64_t heard_ms; /* when it was connected, or a response last ended */
    CURL *easy;
    CURLSH *share;
    size_t fd;                    /* of HTTP/1.1, when a response last ended */
    struct curl_slist *addresses; /* for libcurl: of the origin, or of the proxy */
    struct curl_slist *tunnel;    /* for libcurl: the address that the proxy is to connect to */
    struct http2 *http2;
    struct lean *lean;
    bool chose_http2; /* the server, by ALPN */
    bool proxied;
    bool refused; /* by our own rules or files; `refusal` says why */
    char refusal[CURL_ERROR_SIZE], error[CURL_ERROR_SIZE];
};
TAILQ_HEAD(link_queue, link);

/* Scheme, host and port, and what else must be equal for calls to share a connection. */
struct origin {
    LIST_ENTRY(origin) bucket;
    TAILQ_ENTRY(origin) changed;
    bool is_changed;
    bool tls, grpc, anonymous, lean;
    bool unusual;        /* lean.c has not understood one of its responses */
    bool requires_http1; /* it offers HTTP/2, but has sent HTTP_1_1_REQUIRED */
    enum { PROTOCOL_UNKNOWN, PROTOCOL_HTTP1, PROTOCOL_HTTP2 } protocol;
    struct transfer_queue waiting;
    struct link_queue available; /* the most recently used first */
    uint32_t n_waiting, n_links, n_connecting;
    uint32_t streams_max; /* as the last HTTP/2 connection announced */
    uint64_t used_ms;
    char *host;                 /* as DNS knows it; an IPv6 address in brackets */
    char *authority;            /* for HTTP/2 */
    char *authorization;        /* from the URL's user and password; NULL: none */
    struct origin_proxy *proxy; /* NULL: it is called directly */
    struct origin_name *name;   /* NULL: it needs no lookup */
    size_t url_size;
    char url[]; /* up to the path */
};
TAILQ_HEAD(origin_queue, origin);

/* What the resolver has said about the host of an origin, or of the proxy. */
struct origin_name {
    struct router *router;
    struct networks_addresses addresses; /* the last good answer */
    struct lookup *lookup;               /* in progress since `started_ms`; NULL: none */
    uint64_t started_ms, expires_ms, impatient_until_ms;
};

/* How an origin is reached when there is a proxy. */
struct origin_proxy {
    struct networks_route route;
    uint32_t failures; /* of connections; selects the address */
};

struct router {
    uv_loop_t loop;
    struct caller_config config; /* owns its strings */
    struct networks *networks;
    struct trust *trust;
    LIST_HEAD(, caller_transfer) active;
    struct transfer_queue finished;
    LIST_HEAD(, origin) origins[ORIGIN_BUCKETS];
    struct origin_queue changed_origins;
    LIST_HEAD(, link) links;
    struct link_queue idle, changed_links;
    uint32_t n_links; /* that are not retired */
    uv_timer_t sweep;
    struct {               /* of caller_names.c */
        char *host, *port; /* NULL: there is no proxy, or it needs no lookup */
        struct origin_name name;
    } proxy;
    struct { /* of caller_curl.c */
        CURLM *multi;
        uv_timer_t timer;
        int epoll; /* libcurl's sockets; the loop watches it through `poll` */
        uv_poll_t poll;
        struct socket_state *sockets; /* by descriptor */
        size_t n_sockets;
    } curl;
};

/* ---- caller.c ---- */

/* From malloc.  NULL: a bad header or URL, or no memory. */
struct request_copy *request_copy_new(const struct caller_request *request);
/* Is it gRPC metadata with a binary value? */
bool request_header_is_binary(const struct caller_request *request, struct assent_bytes name);

/* ---- caller_answer.c ---- */

/* On the owner's loop: fire the callback, which may free the call. */
void answer_deliver(struct caller_call *call, const struct caller_response *response);

/* ---- caller_route.c ---- */

/* Zero `r` first.  False: the system refuses; nothing is left open. */
bool router_open(struct router *r, const struct caller_config *config);
/* End all transfers and close all handles.  router_close() follows when the loop has ended. */
void router_stop(struct router *r);
void router_close(struct router *r);
/* Take a transfer; it ends in `r->finished`. */
void router_add(struct router *r, struct caller_transfer *t);
void router_cancel_dropped(struct router *r);
void router_run(struct router *r);

/* Have router_run() serve its waiting transfers. */
void origin_mark(struct router *r, struct origin *origin);
void origin_fail_waiting(struct origin *origin, bool unreachable, const char *error);

/* The ends of a transfer on a link; each takes it off the link. */
/* The response has ended, or `t->response` accepts no more of it. */
void transfer_complete(struct caller_transfer *t);
/* `unreachable`: see caller_unreachable(). */
void transfer_fail(struct caller_transfer *t, bool unreachable, const char *error);
/* The server has not processed it: use another connection, or fail with `error` after a few attempts. */
void transfer_retry(struct caller_transfer *t, const char *error);
/* Likewise, but it counts as no attempt, because the connection has served other transfers instead. */
void transfer_move(struct caller_transfer *t);

/* Call it after changing `capacity` or `retired`, or when the link has frames to write. */
void link_update(struct link *link);
void link_retire(struct link *link);
/* Retire the origin's available links on which nothing has arrived after `since_ms`. */
void origin_retire_links(struct origin *origin, uint64_t since_ms);
/* The connection is established, TLS included. */
void link_connected(struct link *link);
/* A link without a transfer has ended without a connection. */
void link_failed(struct link *link, bool unreachable, const char *error);

/* ---- caller_names.c ---- */

/* Give the origin a `name` if it needs one.  False: out of memory. */
bool names_open(struct router *r, struct origin *origin);
void names_close(struct origin *origin);
/* May connections be opened now?  Starts a lookup if one is due, and may fail the waiting transfers. */
bool names_check(struct origin *origin);
/* Is a lookup in progress that its connections need? */
bool names_is_resolving(const struct origin *origin);
/* The addresses that it connects to do not work: look them up before the next connection. */
void names_expire(struct origin *origin);
/* For CURLOPT_RESOLVE, of an origin that has addresses.  NULL: out of memory. */
struct curl_slist *names_list_addresses(const struct origin *origin);

/* Likewise for the proxy, whose addresses all origins share. */
bool names_open_proxy(struct router *r);
void names_close_proxy(struct router *r);
bool names_check_proxy(struct origin *origin);
struct curl_slist *names_list_proxy_addresses(const struct router *r);

/* ---- caller_curl.c ---- */

bool sockets_open(struct router *r);
void sockets_stop(struct router *r);
/* Give the link its handles.  All but those of LINK_HTTP1 begin to connect.  NULL, or why not. */
const char *link_open_handles(struct link *link);
void link_close_handles(struct link *link);
/* False: out of memory. */
bool http1_start(struct link *link, struct caller_transfer *t);
void http1_detach(struct link *link);

/* ---- lean.c ---- */

/* Takes `fd` always, unless the link has kept `easy` for TLS.  False: out of memory. */
bool lean_open(struct link *link, int fd);
void lean_close(struct link *link);
/* Send `t->lean`. */
void lean_start(struct link *link, struct caller_transfer *t);
void lean_detach(struct link *link);

/* ---- caller_http2.c ---- */

/* Begin a session on the link's connection.  False: out of memory. */
bool http2_open(struct link *link, int fd);
void http2_close(struct link *link);
/* False: out of memory, or a bad URL. */
bool http2_start(struct link *link, struct caller_transfer *t);
/* Reset the stream if it is still open. */
void http2_detach(struct link *link, struct caller_transfer *t);
/* Has nothing at all arrived on the connection since the transfer began? */
bool http2_is_silent(const struct link *link, const struct caller_transfer *t);
void http2_flush(struct link *link);

#endif /* NODE_CALLER_PRIVATE_H */
