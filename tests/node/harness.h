/* Nodes over the fake log in one process, and a client whose waiting drives their loop.  They run on
 * the clock of virtual_clock.h. */
#ifndef TESTS_NODE_HARNESS_H
#define TESTS_NODE_HARNESS_H

#include <stdbool.h>
#include <stddef.h>

#include "fake_raftlog.h"
#include "node/node.h"
#include "patience.h"

#define HARNESS_NODES_MAX 3

struct harness {
    uv_loop_t loop;
    struct config config[HARNESS_NODES_MAX];
    struct node node[HARNESS_NODES_MAX];
    int n;
    char dir[HARNESS_NODES_MAX][64];
    uint64_t longest_us; /* processor time of the longest turn of the loop so far */
    bool stepped;        /* set by harness_step() */
};

/* Start `n` nodes; further options of assentd for all of them, ended by NULL.  The first leads
 * term 1. */
void harness_start(struct harness *h, int n, const char *const *options);
void harness_stop(struct harness *h);
/* A barrier: run the loop for 50 ms of virtual time, which passes only once all threads are idle. */
void harness_settle(struct harness *h);
/* Turn the loop once, waiting at most 5 ms of virtual time. */
void harness_step(struct harness *h);
/* Turn it until `condition` holds; a test that waits for too long fails. */
#define harness_until(h, condition) step_until(harness_pause(h), ((h)->stepped = false, (condition)))
/* One step, or 20 ms after a condition that made requests: their traffic keeps time from passing. */
void harness_pause(struct harness *h);

struct client {
    struct harness *h;
    int fd;
    char *in; /* what came */
    size_t size;
    bool closed;
    char asked[128]; /* method and path of the last client_ask() */
};

/* Connect to the HTTP or native port of node `i`. */
void client_open(struct client *c, struct harness *h, int i, bool rpc);
/* Connect to a port of this machine: "127.0.0.1:8080". */
void client_open_at(struct client *c, struct harness *h, const char *address);
void client_close(struct client *c);
void client_send(struct client *c, const void *bytes, size_t size);
/* One request; client_wait() takes its reply. */
void client_ask(struct client *c, const char *method, const char *path, const char *headers,
                const char *body);
/* Turn the loop and read; false when the connection is closed, or after 20 s of virtual time without news. */
bool client_more(struct client *c);
/* Turn the loop so often: does nothing come meanwhile, and is the connection still open? */
bool client_hears_nothing(struct client *c, int turns);

struct reply {
    char asked[128];
    int status;
    char head[2048];
    char *body; /* terminated; from malloc */
};

/* Is a whole HTTP reply there?  Takes it out of the connection. */
bool client_reply(struct client *c, struct reply *reply);
/* Wait for it. */
void client_wait(struct client *c, struct reply *reply);

/* One request over a new connection to node `i` or to an address.  `headers` ends each with CRLF; NULL:
 * none. */
struct reply http_call(struct harness *h, int i, const char *method, const char *path, const char *headers,
                       const char *body);
struct reply http_call_at(struct harness *h, const char *address, const char *method, const char *path,
                          const char *headers, const char *body);
void reply_free(struct reply *reply);
/* Fails the test unless the reply has this status and `part` in its body (NULL: any); frees the reply. */
void reply_expect(struct reply reply, int status, const char *part);

/* The request as bytes, for pipelining; from malloc. */
char *http_text(const char *method, const char *path, const char *headers, const char *body);

#define assert_has(text, part) assert_non_null(strstr((text), (part)))

#endif /* TESTS_NODE_HARNESS_H */
