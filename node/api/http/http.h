/* The HTTP server: libmicrohttpd on the node's loop, or on a pool of threads (`http-threads`).
 *
 * On each thread, each listener is a daemon whose epoll descriptor lies under one uv_poll_t.  What became
 * ready is gathered, and MHD_run() is called once per turn, after the finished requests of the turn
 * have been resumed.  All functions here are for the node's loop. */
#ifndef NODE_HTTP_H
#define NODE_HTTP_H

#include <stddef.h>
#include <stdint.h>

struct http;
struct node;

struct http_metrics {
    uint64_t connections; /* open now */
    uint64_t accepted, requests, slow_closed;
    uint64_t malformed;            /* heads that not everybody reads alike (framing.h) */
    uint64_t refused;              /* closed without an answer: http-connections were open */
    uint32_t exchanges;            /* under way now */
    uint64_t crowded_out;          /* requests refused because all connections or http-body-mb were taken */
    uint64_t bodies_bytes;         /* large request bodies in memory now */
    int64_t certificate_expires_s; /* since 1970; 0: plain HTTP */
};

/* Bind every --http.  Nothing is served before http_serve(). */
int http_open(struct http **http, struct node *node, char *err, size_t err_size);
/* Address of the first listener that serves applications, with its real port. */
const char *http_address(const struct http *http);
/* Of listener `i`, those of --http first, then those of --dtm-http; NULL: there are fewer. */
const char *http_address_at(const struct http *http, uint32_t i);
int http_serve(struct http *http, char *err, size_t err_size);

/* End of the turn. */
void http_turn(struct http *http);

/* Accept no more connections; those that are open go on. */
void http_quiesce(struct http *http);
/* Requests under way. */
uint32_t http_busy(const struct http *http);
/* Resume what is left, send what can be sent, close all.  Every request must have
 * been answered. */
void http_close(struct http *http);

void http_metrics(const struct http *http, struct http_metrics *out);
/* A clock that advances, from one call to the next, by the busy time of the pool's busiest thread. */
uint64_t http_read_busy_ns(struct http *http);
/* The default size of the pool; 0: the node's loop serves the connections. */
uint32_t http_choose_threads(double cores);

#endif /* NODE_HTTP_H */
