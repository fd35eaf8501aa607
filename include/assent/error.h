/* Every error code of assent: name, wire number, HTTP status, retry rule and sentence.
 *
 * There are two kinds of errors:
 *   operating errors  1 to 49: something failed on the way, for example a connection or a disk.
 *   refusals          50 and above: the rules do not allow the command.  A refusal is part of
 *                     the replicated result, so every node gives the same one. */
#ifndef ASSENT_ERROR_H
#define ASSENT_ERROR_H

/* What a caller may do after an error. */
enum assent_retry {
    ASSENT_RETRY_NEVER, /* the same request would get the same answer */
    ASSENT_RETRY_LATER, /* nothing happened; try again later, at this node or another */
    /* The request may have been carried out.  Repeat it with the same session sequence
     * or Idempotency-Key. */
    ASSENT_RETRY_SAME_ID,
};

/* X(name, wire number, HTTP status, retry rule, sentence).  Numbers are never reused. */
#define ASSENT_ERROR_MAP(X)                                                                                  \
    X(OK, 0, 200, NEVER, "done")                                                                             \
    /* operating errors: 1-49 */                                                                             \
    X(NOT_LEADER, 1, 503, LATER, "this node is not the leader")                                              \
    X(UNKNOWN_OUTCOME, 2, 504, SAME_ID,                                                                      \
      "the leader changed or the request timed out; the command may still commit")                           \
    X(NO_LEADER, 3, 503, LATER, "no leader is known; an election may be in progress")                        \
    X(BUSY, 4, 503, LATER, "too much work is queued")                                                        \
    X(NOMEM, 5, 503, LATER, "out of memory")                                                                 \
    X(TIMEOUT, 6, 504, SAME_ID, "the request timed out")                                                     \
    X(SHUTDOWN, 7, 503, LATER, "the node is shutting down")                                                  \
    X(UNREACHABLE, 8, 503, LATER, "no endpoint could be reached")                                            \
    X(PROTOCOL, 9, 502, NEVER, "the peer does not speak this protocol or version")                           \
    X(MALFORMED, 10, 400, NEVER, "the request could not be decoded")                                         \
    X(INVALID, 11, 400, NEVER, "a field is missing, unknown, of the wrong type or out of range")             \
    X(TOO_LARGE, 12, 413, NEVER, "the request is larger than the limit")                                     \
    X(NO_ROUTE, 13, 404, NEVER, "no such path")                                                              \
    X(METHOD, 14, 405, NEVER, "method not allowed for this path")                                            \
    X(IO, 15, 500, LATER, "input/output error")                                                              \
    X(CORRUPT, 16, 500, NEVER, "stored data does not match its checksum")                                    \
    X(FOREIGN, 17, 403, NEVER, "the peer or the data belongs to another cluster or node")                    \
    X(CLOSED, 18, 503, NEVER, "the handle has been closed")                                                  \
    X(CHANGE_PENDING, 19, 409, LATER, "another membership change is in progress")                            \
    X(NOT_MEMBER, 20, 404, NEVER, "no such cluster member")                                                  \
    X(NO_SPACE, 21, 507, LATER, "no space is left on disk or in the state")                                  \
    X(UNSUPPORTED, 22, 501, NEVER, "not available on this node or build")                                    \
    X(STOPPED, 23, 503, LATER, "the replicated log has stopped on this node")                                \
    X(UPGRADE_PENDING, 24, 501, NEVER,                                                                       \
      "an older version runs in the cluster; this works after all nodes are upgraded")                       \
    X(FORBIDDEN, 25, 403, NEVER, "permission denied")                                                        \
    X(UNAUTHENTICATED, 26, 401, NEVER, "missing or invalid credentials")                                     \
    X(ARCHIVE_UNAVAILABLE, 27, 503, LATER, "the archive cannot be read")                                     \
    /* refusals by the state machine: 50 and above */                                                        \
    X(NOT_FOUND, 50, 404, NEVER, "no such object")                                                           \
    X(EXISTS, 51, 409, NEVER, "it already exists with different content")                                    \
    X(SESSION_EXPIRED, 52, 410, NEVER, "the session has expired; whether the command ran is not known")      \
    X(KEY_REUSED, 53, 422, NEVER, "the Idempotency-Key was used for another request")                        \
    X(TXN_DECIDED, 54, 409, NEVER, "the transaction has already been decided")                               \
    X(TXN_NOT_FOUND, 55, 404, NEVER, "no such transaction")                                                  \
    X(BRANCH_NOT_FOUND, 56, 404, NEVER, "no such branch")                                                    \
    X(BRANCH_EXISTS, 57, 409, NEVER, "the branch already exists with different content")                     \
    X(REPORT_STALE, 58, 409, NEVER, "the reported call is no longer pending")                                \
    X(MEMBER_RETIRED, 59, 409, NEVER, "the member has been retired from this clock domain")                  \
    X(EPOCH_FORGOTTEN, 60, 410, NEVER, "the timestamp predates the oldest retained epoch")                   \
    X(OVERFLOW, 61, 409, NEVER, "the counter would overflow")                                                \
    X(LIMIT, 62, 409, NEVER, "a limit of the object has been reached")                                       \
    X(WINDOW_PASSED, 63, 409, LATER, "a newer timestamp window has been opened")                             \
    X(NODE_UNKNOWN, 64, 404, NEVER, "the node has not been registered")                                      \
    X(CONFLICT, 65, 409, NEVER, "the object is in a state that does not allow this")                         \
    X(FROZEN, 66, 409, LATER, "another transaction has locked the resource")                                 \
    X(DEADLOCK, 67, 409, NEVER, "deadlock: waiting would create a cycle of waiting transactions")            \
    X(TXN_IN_DOUBT, 68, 409, NEVER, "the decision may have been lost in a restore; an operator settles it")  \
    X(QUOTA_EXCEEDED, 69, 429, LATER, "the namespace has reached one of its quotas")                         \
    X(NAMESPACE_CLOSED, 70, 503, LATER, "the namespace takes no new work during a move or after a restore")  \
    X(NAMESPACE_MOVED, 71, 410, NEVER, "the namespace has been moved to another cluster")

enum assent_error {
#define ASSENT_ERROR_ENUM(name, number, http, retry, sentence) ASSENT_##name = number,
    ASSENT_ERROR_MAP(ASSENT_ERROR_ENUM)
#undef ASSENT_ERROR_ENUM
};

/* The name of a code as in JSON, for example "TXN_DECIDED"; "UNKNOWN_CODE" for a number that is
 * not in the table.  The text is static. */
const char *assent_error_name(int code);

/* A sentence for people that describes the code.  The text is static. */
const char *assent_error_sentence(int code);

/* The HTTP status that goes with a code; 500 for a number that is not in the table. */
int assent_error_http(int code);

/* What a caller may do after this code. */
enum assent_retry assent_error_retry(int code);

/* The code of that name, or -1 if there is none. */
int assent_error_by_name(const char *name);

#endif /* ASSENT_ERROR_H */
