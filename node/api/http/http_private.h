/* What the files of the HTTP door share: an exchange and its connection.  Private to
 * http.c, http_console.c, http_judge.c, http_response.c, http_send.c. */
#ifndef NODE_HTTP_PRIVATE_H
#define NODE_HTTP_PRIVATE_H

#include <microhttpd.h>
#include <uv.h>

#include "node/api/http/framing.h"
#include "node/api/http/http.h"
#include "node/api/http/request_http.h"
#include "node/api/http/tls.h"
#include "node/base/address.h"
#include "node/config/config.h"
#include "node/security/clients.h"

#define URI_SMALL_BYTES 256
/* A buffer larger than this is not kept for the next exchange.  Bodies up to this size are not
 * counted and always find room: connections bound their number. */
#define HTTP_KEPT_BYTES_MAX (64u * 1024)

/* Connections for health checks when no others are possible.  One more descriptor serves to refuse. */
#define HTTP_RESERVED_CONNECTIONS 8
#define HTTP_SPARE_FDS            (HTTP_RESERVED_CONNECTIONS + 1)

enum phase {
    PHASE_HEAD,      /* first call of the handler comes next */
    PHASE_BODY,      /* body and its end */
    PHASE_RUNNING,   /* inside request_start() */
    PHASE_SUSPENDED, /* waits for on_done() */
    PHASE_ANSWERED,  /* the response is complete */
};

struct connection;
struct listener;

/* One request and its response. */
struct exchange {
    struct request request;
    struct http *http;
    struct connection *connection;
    struct MHD_Connection *mhd; /* NULL: MHD has let go */
    enum phase phase;
    bool busy;             /* request.c has not let go */
    struct exchange *next; /* free, or to be resumed */
    struct text body;
    struct client *client, *identity; /* whose `body_held` counts: address and name; NULL: nobody's */
    uint64_t body_held;               /* part of http.bodies_held */
    uint64_t dropped;
    bool crowded_out;  /* its body found no room: it is read, dropped and refused */
    bool reads;        /* a GET: its answer may be refused */
    const char *quota; /* the same, because its client is at this limit; NULL: it is not */
    size_t uri_size;
    char *uri; /* as it came, then taken apart; `uri_small` or from malloc */
    char uri_small[URI_SMALL_BYTES];
    const char *path; /* with the query, inside `uri` */
    const char *host; /* of the absolute form; NULL: header Host says it */
};

/* A connection, for the sweep. */
struct connection {
    struct connection *next, *prev;
    const struct listener *listener;
    int fd;
    struct client *client;       /* NULL: not counted */
    struct tls_session *tls;     /* NULL: plain */
    struct principal *shown;     /* whom its certificate proves; NULL: not asked yet */
    char peer[ADDRESS_TEXT_MAX]; /* "ip:port" */
    bool reserved;               /* came when all others were taken: for health checks only */
    uint64_t since_ms;           /* start of what it does now */
    uint64_t limit_ms;           /* how long that may take; 0: for ever */
};

struct listener {
    struct http *http;
    int fd; /* -1: closed */
    struct MHD_Daemon *daemon;
    uv_poll_t poll, accept_poll; /* of MHD's connections, and of `fd` */
    char address[ADDRESS_TEXT_MAX];
    bool loopback;  /* only this machine reaches it */
    bool dtm;       /* --dtm-http: for the clients of DTM */
    uint8_t serves; /* of --http (serves.h); 0: everything */
};

struct http {
    struct node *node;
    struct tls tls;
    struct listener listener[2 * CONFIG_LISTENERS_MAX];
    uint32_t listeners;
    uv_timer_t sweep;
    uv_timer_t again;    /* runs MHD once more, when it waits for a handshake */
    uint64_t steps;      /* calls of on_uri() and on_request() */
    uint32_t still_runs; /* of MHD since something moved, as long as it wants to go on */
    uint32_t handles;    /* of uv, open */
    bool dirty;          /* MHD has something to do */
    struct exchange *spare, *resume, **resume_last;
    struct connection *connections;
    uint32_t reserved_n;   /* of them, for health checks only */
    bool next_is_reserved; /* the one that is being given to MHD */
    int spare_fds[HTTP_SPARE_FDS];
    uint32_t spare_fds_n;
    uint64_t warned_ms;   /* of exhausted descriptors */
    uint64_t bodies_held; /* bytes of large request bodies in memory */
    struct http_metrics metrics;
};

/* From `now_ms` on a connection has `limit_ms` for what it does, 0: for ever.  NULL: none. */
void http_connection_phase(struct connection *c, uint64_t now_ms, uint64_t limit_ms);
/* Resume the suspended exchange at the end of the turn. */
void http_resume(struct exchange *ex);

/* ---- http_accept.c ---- */

/* Begin or resume accepting; nothing happens after http_accept_stop(), which closes the socket. */
void http_accept_start(struct listener *l);
void http_accept_stop(struct listener *l);
/* Hold descriptors that health checks get when there are no others. */
void http_refill_spare_fds(struct http *http);
void http_close_spare_fds(struct http *http);

/* ---- http_judge.c ---- */

/* Refuse by the head alone?  OK, or the error; `*why` may get a sentence, static.  A client at a limit of its
 * own is OK, and has `quota` set: it is answered when the body has come, so that the connection goes on. */
int http_judge(struct exchange *ex, const struct framing_line *line, const char **why);
/* Size of the body, as far as it is known; 0: it is not. */
uint64_t http_announced(const struct exchange *ex);

/* Is there room for `size` bytes as the body of `ex`, or its answer, beside all others?  A single one always
 * fits. */
bool http_fits(const struct exchange *ex, uint64_t size);
/* May its client hold them?  Else `quota` is set. */
bool http_grants(struct exchange *ex, uint64_t size);
/* It does, from now on. */
void http_hold(struct exchange *ex, uint64_t size);
/* Keep the next piece of a body, or drop it and what came before. */
void http_take_piece(struct exchange *ex, const char *data, size_t size);

/* ---- http_send.c ---- */

void http_header_uint(struct MHD_Response *response, const char *name, uint64_t v);
/* The response of request.c.  The body stays ours, and in place until MHD has completed the request. */
enum MHD_Result http_send_answer(struct exchange *ex);
/* Refuse without asking request.c.  `why` NULL: the sentence of the code is enough. */
enum MHD_Result http_send_error(struct exchange *ex, int code, const char *why);
/* The client is at a limit of its own. */
enum MHD_Result http_send_quota(struct exchange *ex);

/* http_response.c: take `file` or `stream` of the exchange's response.  NULL: out of memory;
 * they are closed. */
struct MHD_Response *http_backup_response(struct exchange *ex);
struct MHD_Response *http_feed_response(struct exchange *ex);

/* http_console.c: answer a request for a file of the console, or bring a browser there.  False: it
 * is for something else. */
bool http_console(struct exchange *ex, const char *method, enum MHD_Result *result);

#endif /* NODE_HTTP_PRIVATE_H */
