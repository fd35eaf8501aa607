/* What each client takes of a node: requests a second, connections, bytes under way.
 *
 * A client is an address: one of IPv4, or the 64 bits of IPv6 that one site has.  Those of
 * client-exempt are not counted, which are loopback addresses unless others are named: behind a proxy
 * all clients have its address.  Whoever has logged in is counted by name too, with limits of its own
 * and requests in progress in place of connections.  Limits of 0 are none; without any nobody is counted.
 *
 * Kept are the clients that have connections or requests, or hold bytes, and of the others those whose
 * requests of the last second still count, CLIENTS_IDLE_MAX at most.  All on the loop thread. */
#ifndef NODE_CLIENTS_H
#define NODE_CLIENTS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>

#include "node/config/config.h"

#define CLIENTS_IDLE_MAX 4096

struct client;
struct clients;

struct clients_metrics {
    uint64_t connections_refused, requests_refused, bodies_refused; /* of addresses */
    uint64_t names_refused;                                         /* requests */
    uint32_t known;                                                 /* now */
};

/* Borrows `config` until clients_close().  INVALID: `err` says what is wrong with client-exempt. */
int clients_open(struct clients **out, const struct config *config, char *err, size_t err_size);
/* No client has a connection or holds anything any more; NULL is none. */
void clients_close(struct clients *cs);

/* May another connection come from there?  Counts a refusal. */
bool clients_admit(struct clients *cs, const struct sockaddr *from);
/* It has come.  NULL: nothing about it is counted; each of the calls below takes that. */
struct client *clients_enter(struct clients *cs, const struct sockaddr *from);
/* It has ended; what it holds is let go of by clients_hold(). */
void clients_leave(struct clients *cs, struct client *c, uint64_t now_ms);

/* A request of `name` begins: NULL, and `*out` is its client until clients_leave(), or NULL when names are
 * not counted.  Else a sentence that says which limit it is at; static. */
const char *clients_begin(struct clients *cs, const char *name, uint64_t now_ms, struct client **out);

/* The client of `name` until clients_leave(), without counting a request; NULL when names are not counted. */
struct client *clients_enter_name(struct clients *cs, const char *name);

/* May it make a request now?  Counts the request, or a refusal. */
bool clients_ask(struct clients *cs, struct client *c, uint64_t now_ms);
/* May `size` bytes take the place of the `had` that it holds for something?  Counts a refusal. */
bool clients_fit(struct clients *cs, const struct client *c, uint64_t had, uint64_t size);
/* They do.  Without a connection `c` is good for as long as it holds something. */
void clients_hold(struct clients *cs, struct client *c, uint64_t had, uint64_t size, uint64_t now_ms);

void clients_metrics(const struct clients *cs, struct clients_metrics *out);

/* For the log: who is at a limit. */
struct clients_news {
    uint64_t count;                         /* refusals since the news before */
    char client[ASSENT_NAME_BYTES_MAX + 1]; /* of the last one: its address, or the name of the login */
    const char *option;                     /* the limit */
};
/* False: nothing was refused since the last news, or these are less than ten seconds old. */
bool clients_news(struct clients *cs, uint64_t now_ms, struct clients_news *out);

#endif /* NODE_CLIENTS_H */
