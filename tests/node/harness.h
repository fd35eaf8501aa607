/* Nodes over the fake log in one process, and a client whose waiting drives their loop. */
#ifndef TESTS_NODE_HARNESS_H
#define TESTS_NODE_HARNESS_H

#include <stdbool.h>
#include <stddef.h>

#include "fake_raftlog.h"
#include "node/node.h"

#define HARNESS_NODES_MAX   3
#define HARNESS_PATIENCE_NS 30000000000ull

struct harness {
    uv_loop_t loop;
    struct config config[HARNESS_NODES_MAX];
    struct node node[HARNESS_NODES_MAX];
    int n;
    char dir[HARNESS_NODES_MAX][64];
    uint64_t longest_us; /* processor time of the longest turn of the loop so far */
};

/* Start `n` nodes; further options of assentd for all of them, ended by NULL.  The first leads
 * term 1. */
void harness_start(struct harness *h, int n, const char *const *options);
void harness_stop(struct harness *h);
/* Turn the loop until nothing moves for a moment. */
void harness_settle(struct harness *h);
/* Turn the loop once, waiting at most a few milliseconds. */
void harness_step(struct harness *h);
/* Turn it until `condition` holds; a test that waits for too long fails. */
#define harness_until(h, condition)                                                                          \
    do {                                                                                                     \
        for (const uint64_t from_ = uv_hrtime(); !(condition); harness_step(h))                              \
            if (uv_hrtime() - from_ > HARNESS_PATIENCE_NS)                                                   \
                fail_msg("waited in vain: %s", #condition);                                                  \
    } while (0)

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
/* Turn the loop and read; false when `ms` of loop time passed without news. */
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
