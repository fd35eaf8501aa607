/* What a client of DTM asks nodes over the fake log. */
#ifndef TESTS_DTM_NODES_H
#define TESTS_DTM_NODES_H

#include <jansson.h>

#include "nodes.h"

#define DTM "/api/dtmsvr"
/* A URL whose calls fail at once. */
#define NOBODY "http://127.0.0.1:1/x"
/* A branch that is never done, or one that is done at once. */
#define SAGA(url)                                                                                            \
    "{\"gid\":\"$\",\"trans_type\":\"saga\",\"steps\":[{\"action\":\"" url "\",\"compensate\":\"\"}],"       \
    "\"payloads\":[\"{}\"]}"
#define MSG(url)                                                                                             \
    "{\"gid\":\"$\",\"trans_type\":\"msg\",\"steps\":[{\"action\":\"" url "\"}],\"payloads\":[\"{}\"],"      \
    "\"query_prepared\":\"" NOBODY "\"}"
#define BARE(type) "{\"gid\":\"$\",\"trans_type\":\"" type "\"}"
#define BRANCH(type, url)                                                                                    \
    "{\"gid\":\"$\",\"trans_type\":\"" type "\",\"branch_id\":\"01\",\"confirm\":\"" url                     \
    "\",\"cancel\":\"" url "\",\"url\":\"" url "\",\"data\":\"{}\"}"

/* For `nodes`. */
#define DTM_OPTIONS "--hold-ms", "300", "--branch-breaker-failures", "0", "--drain-ms", "200"
/* The port of the participant that the test has started. */
extern uint16_t branch_port;
/* `body` with every $ replaced by `gid` and every @ by the URL of the participant; from malloc. */
char *with_gid(const char *body, const char *gid);
/* POST a body to a path for DTM's clients at a node. */
struct reply post(int node, const char *path, const char *body, const char *gid);
/* Frees the reply.  `part` of its body; NULL: any.  Errors never say FAILURE or ONGOING. */
void expect(struct reply r, const char *what, int status, const char *part);
/* What is known of a transaction; the caller gives it back. */
json_t *query(const char *gid);
/* root.a.b as a text; "" without one. */
const char *member(const json_t *root, const char *a, const char *b);
/* Write the first letter of each branch's status, by position, then a slash and the
 * transaction's status. */
void statuses(const char *gid, char out[128]);
void expect_statuses(const char *gid, const char *want);
/* Turn the loop until they are those. */
void await_statuses(const char *gid, const char *want);

#endif /* TESTS_DTM_NODES_H */
