/* libassent: transactions, clocks and timestamps of an assent cluster, for C and C++ programs.
 *
 * Two interfaces, one implementation:
 *   blocking      struct assent_client.  Any number of threads may call at once.  A private
 *                 thread runs the event loop; calls of several threads share one connection.
 *   asynchronous  struct assent_async.  Everything happens on your own libuv loop; calls take a
 *                 callback.
 *
 * After fork(), a blocking client returns ASSENT_CLOSED in the child: open another one there.  An
 * asynchronous one opens a session and a connection of its own, after uv_loop_fork().
 *
 * Until the time limit of a call the library by itself
 *   - finds the leader, through redirects, elections and dead nodes, with a capped, jittered
 *     back-off;
 *   - sends a call again when its connection breaks.  Commands carry a session and a sequence
 *     number, so the cluster runs each one once and answers a repetition with the stored reply;
 *   - opens a session with the first command, and a new one after a long pause.
 *
 * What a call returns (assent/error.h):
 *   ASSENT_OK               The call is done.  A command is committed by a majority.
 *   50 and above            The rules refuse it.  assent_error_retry() tells whether a later
 *                           try may succeed.
 *   ASSENT_BUSY, NO_LEADER, UNREACHABLE, NOMEM and others marked ASSENT_RETRY_LATER
 *                           Nothing happened.
 *   ASSENT_FOREIGN          Nothing happened: the endpoints belong to different clusters, or to another
 *                           one than the call does.
 *   ASSENT_TIMEOUT          A query or a timestamp request got no answer in time.
 *   ASSENT_UNKNOWN_OUTCOME  Time or memory ran out while a command was in progress, its reply was
 *                           unreadable, or its repetition was refused: it may or may not have run.
 *                           If you named what you create (xid, event id), ask for it or repeat
 *                           the call.
 *   ASSENT_SESSION_EXPIRED  The cluster has dropped the session, so nobody can tell whether the
 *                           command ran.  The library never repeats such a command by itself.
 *
 * The library does not abort when memory runs out.  libuv does, if it cannot grow its table of
 * descriptors or start the threads that resolve host names.
 *
 * Texts are UTF-8 and NUL-terminated, and the library copies them.  Times are microseconds
 * since 1970 unless a name ends in `_ms`.  An `out` pointer may be NULL if you do not need the
 * value; it is written on ASSENT_OK only.
 *
 *     struct assent_client *client;
 *     struct assent_options options;
 *     assent_options_init(&options);
 *     options.endpoints = "127.0.0.1:7080,127.0.0.1:7081,127.0.0.1:7082";
 *     if (assent_open(&client, &options) == ASSENT_OK) {
 *         uint64_t value;
 *         int rc = assent_clock_lamport_tick(client, "orders", 1, &value);
 *         ...
 *         assent_close(client);
 *     }
 */
#ifndef ASSENT_CLIENT_H
#define ASSENT_CLIENT_H

#ifdef __cplusplus
#include <cassert> /* static_assert is C++'s own */
#endif

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

#include "assent/clock.h"
#include "assent/error.h"
#include "assent/limits.h"
#include "assent/types.h"

struct uv_loop_s; /* libuv's uv_loop_t */

/* ---- options ---- */

/* Most addresses in `endpoints`: the nodes of the largest cluster. */
#define ASSENT_ENDPOINTS_MAX 64
/* Default of `inflight_max`: how many calls of one handle may wait or be unanswered at
 * a time. */
#define ASSENT_INFLIGHT_DEFAULT 4096
/* Largest `inflight_max`.  At most 1024 commands are sent and unanswered at a time; the others
 * wait in the library. */
#define ASSENT_INFLIGHT_MAX (1 << 16)
/* Most bytes that all waiting and unanswered calls of a handle may take together.  A call that
 * would exceed it gets ASSENT_BUSY. */
#define ASSENT_QUEUE_BYTES_MAX (64 << 20)

struct assent_options {
    /* Native addresses of the nodes: "host:port,host:port", IPv6 as "[::1]:port".  Required. */
    const char *endpoints;
    /* The name under which the nodes' logs show this client.  NULL means "libassent". */
    const char *name;
    /* Time limit of a call that names none.  Default 10000. */
    uint32_t timeout_ms;
    /* Time limit of one connection attempt with its handshake.  Default 1000. */
    uint32_t connect_timeout_ms;
    /* If an answer is outstanding and nothing has arrived for this long, the library sends a
     * PING; after the same time again without a word it leaves the node.  Default 1000. */
    uint32_t silence_ms;
    /* First and longest pause between rounds of connection attempts; it doubles from one round
     * to the next.  After the loss of a leader, about a dozen shorter pauses come before the first.
     * Defaults 20 and 1000. */
    uint32_t backoff_min_ms;
    uint32_t backoff_max_ms;
    /* How many calls may wait or be unanswered at a time; one more gets ASSENT_BUSY.
     * 1 to ASSENT_INFLIGHT_MAX, default ASSENT_INFLIGHT_DEFAULT. */
    uint32_t inflight_max;
    /* The cluster drops the session when it was not used for this long.  Default 600000. */
    uint64_t session_ttl_ms;
    /* True: commands are sent without a session, so they do not run exactly once.  A command
     * whose connection breaks returns ASSENT_UNKNOWN_OUTCOME at once.  Default false. */
    bool no_session;

    /* TLS: connect by it, and only to nodes whose certificate holds the host of their address
     * and is signed by an authority in the PEM file `ca_file`.  The nodes need a certificate.
     * NULL and `tls`: the system's authorities.  NULL and not `tls`, the default: plain text. */
    const char *ca_file;
    /* PEM files of the client's own certificate and its key, for nodes that ask for one. */
    const char *cert_file, *key_file;
    /* The token by which the nodes know this client.  Only with TLS. */
    const char *token;
    bool tls;
    /* Whose transactions, freezes, topics and business types the calls mean (docs/operate/namespaces.md,
     * "Namespaces"): 1 to 47 bytes.  NULL or "" means the default namespace. */
    const char *ns;
    /* The only cluster to use, as `assentctl status` shows it (docs/build/shipping.md#cluster-identity).
     * NULL or "", the default: the library learns it from the endpoints. */
    const char *cluster_identity;
    /* Called on the loop's thread when an endpoint belongs to another cluster, or the cluster was restored or
     * replaced.  It must not call the library.  NULL, the default: the message goes to stderr. */
    void (*warn)(void *data, const char *message);
    void *warn_data;
};

/* Later versions may add options at the end of the struct.  The macros without `_sized` tell how large
 * your program knows the struct, so that it works with later libraries.  A binding for another
 * language calls the functions, with the size of its own struct. */

/* Set every field to its default.  `endpoints` becomes NULL and has to be set. */
void assent_options_init_sized(struct assent_options *options, size_t size);
#define assent_options_init(options) assent_options_init_sized(options, sizeof *(options))

/* Set what is in the environment of ASSENT_CA_FILE, ASSENT_CERT_FILE, ASSENT_KEY_FILE and
 * ASSENT_TOKEN, the variables of assentctl; without the first, the others do nothing.  It also
 * reads ASSENT_CLUSTER_IDENTITY.  The texts are the environment's. */
void assent_options_environment_sized(struct assent_options *options, size_t size);
#define assent_options_environment(options) assent_options_environment_sized(options, sizeof *(options))

/* The version of the library, for example "0.1.0".  The text is static. */
const char *assent_version(void);

/* ---- the blocking interface ---- */

struct assent_client;

/* Create a client and start its thread.  The options are copied.  The function does not wait
 * for a connection; the first call does.  It returns ASSENT_INVALID if the endpoints or the files of
 * TLS cannot be read or a number is out of range, and ASSENT_NOMEM if memory or a thread is missing.
 * ASSENT_UNSUPPORTED: an option is set that this library does not know, because it is older than the
 * program. */
int assent_open_sized(struct assent_client **client, const struct assent_options *options, size_t size);
#define assent_open(client, options) assent_open_sized(client, options, sizeof *(options))

/* Close the client and free it.  Calls in progress in other threads return ASSENT_CLOSED or
 * ASSENT_UNKNOWN_OUTCOME.  No thread may begin a new call.  NULL is allowed and
 * does nothing. */
void assent_close(struct assent_client *client);

/* Copy the identity of the cluster that gave the client its latest response.  It is empty before the first
 * one, and until all nodes run version 0.4 or later.  The function does not wait. */
#define ASSENT_CLUSTER_IDENTITY_BYTES 16
void assent_cluster_identity(struct assent_client *client, char identity[ASSENT_CLUSTER_IDENTITY_BYTES + 1]);
/* Copy the digits with which to end an xid that you draw at random.  They prove to a restored cluster that the
 * xid is younger than the restore.  They are empty whenever the identity is. */
#define ASSENT_XID_MARK_BYTES 6
void assent_get_xid_mark(struct assent_client *client, char mark[ASSENT_XID_MARK_BYTES + 1]);
/* The namespace of the client's options; "" for the default one.  It is valid until assent_close(). */
const char *assent_get_namespace(const struct assent_client *client);

/* ---- requests, replies and values: the generic call ---- */

/* A command or query by name, with the fields of the HTTP interface ("clock", "count", ...).
 * For example
 *   commands  session_open  lamport_tick  txn_begin  txn_commit  saga_submit
 *   queries   nodes  lamport  txn  txn_status  txn_list
 * A request may be sent any number of times; each sending is a command of its own. */
struct assent_request;

/* Create a request.  Free it with assent_request_close().  The functions return NULL if there
 * is no command or query of that name, or if memory is missing. */
struct assent_request *assent_request_command(const char *name);
struct assent_request *assent_request_query(const char *name);
/* Free a request.  NULL is allowed and does nothing. */
void assent_request_close(struct assent_request *request);

/* The following functions set one field.  Setting a field again replaces its value; the
 * functions with `pair` and `add` in their names append to it.  They return ASSENT_INVALID if
 * the request has no such field or the field has another type, ASSENT_TOO_LARGE if the value is
 * longer than a command may be, and ASSENT_NOMEM.  The cluster checks everything else. */
int assent_request_uint(struct assent_request *request, const char *field, uint64_t value);
int assent_request_bool(struct assent_request *request, const char *field, bool value);
int assent_request_text(struct assent_request *request, const char *field, const char *value);
/* Set a field to a JSON text.  Participants receive it byte for byte. */
int assent_request_json(struct assent_request *request, const char *field, const char *json);
/* Set a field to a vector of counters.  `v` is borrowed until the function returns. */
int assent_request_vector(struct assent_request *request, const char *field, const struct assent_vector *v);
/* Add one pair to a map of texts, for example to the headers of calls. */
int assent_request_pair(struct assent_request *request, const char *field, const char *key,
                        const char *value);
/* Add one member to a list of numbers or of texts. */
int assent_request_add_uint(struct assent_request *request, const char *field, uint64_t value);
int assent_request_add_text(struct assent_request *request, const char *field, const char *value);
/* Add one object to a list of objects, for example to the branches of txn_begin.  Set the
 * object's fields with the functions above.  It lives as long as `request`; do not close it.
 * The function returns NULL if there is no such field, or if memory is missing. */
struct assent_request *assent_request_add_object(struct assent_request *request, const char *field);
/* Object `i` of such a list, counted from 0, to set further fields of it.  NULL if there is none. */
struct assent_request *assent_request_object_at(struct assent_request *request, const char *field,
                                                uint32_t i);
/* True: any node answers the query from its local state, which may be old; no leader is needed.
 * The default is false: the answer includes everything that was acknowledged before
 * the query. */
void assent_request_stale(struct assent_request *request, bool stale);

/* Send the request in this namespace, whatever the handle's is; "" means the default one, and NULL
 * the handle's again.  ASSENT_INVALID if the name is longer than 47 bytes. */
int assent_request_namespace(struct assent_request *request, const char *ns);

/* One value of a reply.  It is borrowed and lives as long as the reply.  Every function below
 * takes NULL as an absent value. */
struct assent_value;

enum assent_value_kind {
    ASSENT_VALUE_NONE, /* absent or null */
    ASSENT_VALUE_BOOL,
    ASSENT_VALUE_UINT,
    ASSENT_VALUE_INT, /* a negative number */
    ASSENT_VALUE_TEXT,
    ASSENT_VALUE_JSON, /* JSON text as it was given */
    ASSENT_VALUE_LIST,
    ASSENT_VALUE_MAP,
};
enum assent_value_kind assent_value_kind(const struct assent_value *v);
/* The value as a C type.  A value of another kind, or one that does not fit, reads as false
 * or 0. */
bool assent_value_bool(const struct assent_value *v);
uint64_t assent_value_uint(const struct assent_value *v);
int64_t assent_value_int(const struct assent_value *v);
/* The bytes of a TEXT or JSON value, not NUL-terminated.  They are empty for any other kind. */
struct assent_bytes assent_value_bytes(const struct assent_value *v);
/* How many members a list or map has; 0 for any other kind. */
uint32_t assent_value_size(const struct assent_value *v);
/* Member `i` of a list, counted from 0.  NULL if there is none. */
const struct assent_value *assent_value_at(const struct assent_value *list, uint32_t i);
/* The value under `key` in a map.  NULL if there is none. */
const struct assent_value *assent_value_get(const struct assent_value *map, const char *key);
/* Key and value of pair `i` of a map, counted from 0.  They are empty and NULL if there
 * is none. */
struct assent_bytes assent_value_key(const struct assent_value *map, uint32_t i);
const struct assent_value *assent_value_value(const struct assent_value *map, uint32_t i);
/* The value as JSON text, NUL-terminated.  free() it.  NULL if memory is missing. */
char *assent_value_json(const struct assent_value *v);

/* The answer to a request. */
struct assent_reply {
    int code; /* an assent_error */
    /* Raft index and term of the log when the node answered; 0 if no node answered. */
    uint64_t index, term;
    const struct assent_value *data; /* a map, or NULL */
    const char *detail;              /* a sentence for people; never NULL */
    /* Answer to a timestamp request: the smallest timestamp and how many there are.  The others
     * follow without gaps. */
    uint64_t first;
    uint32_t count;
    /* private */
    void *memory;
};

/* Send `request` and wait for the answer.  The function returns reply->code.  `timeout_ms`
 * limits the wait; 0 means the client's own limit.  `reply` is filled whatever the code is, and
 * has to be given to assent_reply_close().  It may be NULL if only the code matters. */
int assent_call(struct assent_client *client, const struct assent_request *request, uint32_t timeout_ms,
                struct assent_reply *reply);
/* Send `request` without waiting for the answer, which nobody will see: for what may also get lost.
 * Takes `request`, whatever the result.  ASSENT_NOMEM, ASSENT_CLOSED. */
int assent_send(struct assent_client *client, struct assent_request *request);
/* Free what a reply holds.  Its values and its `detail` end with it. */
void assent_reply_close(struct assent_reply *reply);

/* ---- timestamps, sequences ---- */

/* Get `count` (1 to ASSENT_COUNT_MAX) consecutive timestamps; `*first` is the smallest.  They
 * are greater than every timestamp handed out anywhere before the call began, because the
 * leader confirms its leadership after the request has arrived.  Waiting requests of all
 * threads share one message.  assent/clock.h takes a timestamp apart. */
int assent_tso_get(struct assent_client *client, uint32_t count, uint64_t *first);

/* Get the next `count` (1 to ASSENT_COUNT_MAX) numbers of a sequence without gaps: `*first` to
 * `*first + count - 1`.  When the library has to send the call again, it gets the
 * same numbers. */
int assent_sequence_next(struct assent_client *client, const char *name, uint32_t count, uint64_t *first);

/* ---- the clock service (docs/modes/clocks.md) ---- */

/* Advance a Lamport clock by `count` (1 to ASSENT_COUNT_MAX).  `*value` is its new value, which
 * is the last of the `count` stamps.  For all calls of Lamport clocks `clock` may be NULL and
 * then means the clock "default".  Source: Lamport 1978. */
int assent_clock_lamport_tick(struct assent_client *client, const char *clock, uint32_t count,
                              uint64_t *value);
/* Take in a stamp that came with a message.  The clock moves to max(clock, received) + 1. */
int assent_clock_lamport_sync(struct assent_client *client, const char *clock, uint64_t received,
                              uint64_t *value);
/* Read a Lamport clock without moving it.  A clock that was never used reads 0. */
int assent_clock_lamport_current(struct assent_client *client, const char *clock, uint64_t *value);

/* A vector of counters with its own memory, and the epoch it belongs to.  Before the first use
 * set it to zero.  A call that fills a stamp first frees what was in it.  Free the last one
 * with assent_stamp_close(). */
struct assent_stamp {
    struct assent_vector vector; /* sorted; its texts live as long as the stamp */
    uint64_t epoch;              /* number of the clock's membership; 0 for versions */
    /* private */
    void *memory;
};
void assent_stamp_close(struct assent_stamp *stamp);

/* A vector clock is a named clock with members (Fidge, Mattern 1988/89).  `node` names the
 * member that calls.  After ASSENT_MEMBER_RETIRED a member has to join again. */

/* Record an event of `node`.  The first call makes it a member. */
int assent_clock_vector_tick(struct assent_client *client, const char *clock, const char *node,
                             struct assent_stamp *out);
/* Record that `node` received a stamp: its vector becomes the pairwise maximum of both, then
 * its own counter grows by 1.  `epoch` is that of the received stamp. */
int assent_clock_vector_sync(struct assent_client *client, const char *clock, const char *node,
                             const struct assent_vector *received, uint64_t epoch, struct assent_stamp *out);
/* Read the largest counter of every member.  ASSENT_NOT_FOUND if there is no such clock. */
int assent_clock_vector_current(struct assent_client *client, const char *clock, struct assent_stamp *out);
/* Compare two stamps of one clock.  They may be of different epochs.  ASSENT_EPOCH_FORGOTTEN if
 * one is older than the oldest epoch that the cluster keeps. */
int assent_clock_vector_compare(struct assent_client *client, const char *clock,
                                const struct assent_vector *a, uint64_t epoch_a,
                                const struct assent_vector *b, uint64_t epoch_b, enum assent_order *order);
/* Make `node` a member without recording an event. */
int assent_clock_vector_join(struct assent_client *client, const char *clock, const char *node,
                             struct assent_stamp *out);
/* Let `node` leave for good.  `*retired` is true when every other member has seen its last
 * event, so that its counter could be dropped.  False means that the cluster still waits for
 * some of them; they catch up by assent_clock_vector_sync()
 * or assent_clock_vector_observe(). */
int assent_clock_vector_retire(struct assent_client *client, const char *clock, const char *node,
                               bool *retired);
/* Record that `node` has seen a stamp, without an event of its own. */
int assent_clock_vector_observe(struct assent_client *client, const char *clock, const char *node,
                                const struct assent_vector *seen, uint64_t epoch, struct assent_stamp *out);

/* Version vectors belong to objects that are written in several places (Parker et al. 1983).  A
 * value replaces those its writer had read; the others stay beside it as siblings.  `context`
 * is the version the writer had read.  `value_json` and `context` may be NULL. */

/* Write a value.  Without `context` the node is taken to know its own writes and what they
 * had read. */
int assent_clock_version_increment(struct assent_client *client, const char *object, const char *node,
                                   const char *value_json, const struct assent_vector *context,
                                   struct assent_stamp *out);
/* Add a write that was made elsewhere by `node`.  `version` includes that write.  Repeating the
 * call changes nothing. */
int assent_clock_version_merge(struct assent_client *client, const char *object,
                               const struct assent_vector *version, const char *node, const char *value_json,
                               struct assent_stamp *out);
/* End a conflict: write one value that replaces the siblings in `context`.  NULL replaces
 * all, and gets CONFLICT if another node has written one. */
int assent_clock_version_resolve(struct assent_client *client, const char *object, const char *node,
                                 const char *value_json, const struct assent_vector *context,
                                 struct assent_stamp *out);
/* Read the version of an object.  The generic query "version" also gives its siblings
 * and values. */
int assent_clock_version_current(struct assent_client *client, const char *object, struct assent_stamp *out);
/* Compare two versions.  ASSENT_BEFORE means that `a` is older, ASSENT_AFTER that it is newer.
 * The function asks the cluster; assent_vector_compare() gives the same answer without one. */
int assent_clock_version_compare(struct assent_client *client, const struct assent_vector *a,
                                 const struct assent_vector *b, enum assent_order *order);

/* An event with a timestamp.  Texts that are NULL are left out. */
struct assent_event {
    /* The name of the event.  Creating an event again with the same content is no error; with
     * other content it is ASSENT_EXISTS.  assent_clock_event_sync() requires a name.  Without
     * one assent_clock_event_create() lets the cluster make it, but cannot tell it to you. */
    const char *event_id;
    /* Where it happened (required), what it is, and which business object it belongs to. */
    const char *node, *type, *business;
    const char *data_json;
    /* For assent_clock_event_sync() only: time and Lamport stamp that the event got at
     * its node. */
    uint64_t time_us;
    uint64_t lamport;
};
/* Create an event.  The cluster gives it a time and a stamp of the Lamport clock "default". */
int assent_clock_event_create(struct assent_client *client, const struct assent_event *event,
                              uint64_t *time_us, uint64_t *lamport);
/* Record an event that another system has stamped.  `*time_us` and `*lamport` are what the
 * cluster gives it in addition. */
int assent_clock_event_sync(struct assent_client *client, const struct assent_event *event, uint64_t *time_us,
                            uint64_t *lamport);
/* Tell which of two events came first.  ASSENT_NOT_FOUND if one of them is not recorded. */
int assent_clock_event_compare(struct assent_client *client, const char *event_id1, const char *event_id2,
                               enum assent_order *order);

/* ---- transactions (docs/modes/http.md#global-transactions) ---- */

/* What every transaction may carry.  Fields that are NULL or 0 are left out. */
struct assent_txn_options {
    /* The transaction's id.  If it is NULL the cluster makes one.  With an id of your own you
     * may repeat the call; other content under the same id is ASSENT_EXISTS. */
    const char *xid;
    /* For assent_txn_begin(): "TCC" (also if NULL), "XA" or "AT". */
    const char *mode;
    const char *business_type; /* for filters and statistics */
    const char *business_key;
    /* The transaction is rolled back if it is not decided within this time.  0 means the
     * default: 60 seconds, and no limit for sagas. */
    uint32_t timeout_ms;
    const char *owner;
    const char *custom_data_json;
};

/* A branch.  The cluster calls `confirm_url` after a commit or `cancel_url` after a rollback,
 * again and again until it answers 2xx. */
struct assent_txn_branch {
    const char *branch; /* its name in the transaction */
    /* A branch at a registered database has "xa://RESOURCE" or "at://RESOURCE" for both. */
    const char *confirm_url, *cancel_url;
    const char *payload_json; /* body of the calls; may be NULL */
    uint32_t timeout_ms;      /* time limit of one call; 0 means 10 seconds */
};

/* Begin a transaction.  Its id is written to `xid`, NUL-terminated.  `options` may be NULL. */
int assent_txn_begin(struct assent_client *client, const struct assent_txn_options *options,
                     char xid[ASSENT_XID_BYTES_MAX + 1]);
/* Register a branch.  Do it before the participant tries its part.  Repeating the call with the
 * same content is no error; with other content it is ASSENT_BRANCH_EXISTS. */
int assent_txn_branch(struct assent_client *client, const char *xid, const struct assent_txn_branch *branch);
/* Decide the transaction.  ASSENT_OK means that the decision is durable and survives any
 * election; the cluster then calls the branches until each has answered.  Repeating a decision
 * is no error; the opposite one returns ASSENT_TXN_DECIDED.  ASSENT_TXN_IN_DOUBT: the cluster was
 * restored, and an operator decides; finish no branch yourself.  `reason` may be NULL. */
int assent_txn_commit(struct assent_client *client, const char *xid);
int assent_txn_rollback(struct assent_client *client, const char *xid, const char *reason);
/* Read the status as text: "ACTIVE", "COMMITTING", "COMMITTED", ...  It is cut if it does not
 * fit into `status_size` bytes with its NUL. */
int assent_txn_status(struct assent_client *client, const char *xid, char *status, size_t status_size);
/* The same, once the transaction has ended ("COMMITTED", "ROLLED_BACK", "STOPPED") or waits for an
 * operator ("SUSPENDED"), or after `wait_ms` with the status it has then.  After a commit it also
 * waits for the nested transactions. */
int assent_txn_wait(struct assent_client *client, const char *xid, uint32_t wait_ms, char *status,
                    size_t status_size);

/* What is to become of a branch that is found prepared (docs/operate/repairs.md#the-recovery-rule). */
enum assent_decision {
    ASSENT_DECISION_WAIT = 0, /* undecided: ask again later */
    ASSENT_DECISION_COMMIT = 1,
    ASSENT_DECISION_ROLLBACK = 2,
    ASSENT_DECISION_OPERATOR = 3 /* in doubt or stopped: leave it prepared, and ask again later */
};
struct assent_resolution {
    enum assent_decision decision;
    bool presumed; /* ROLLBACK only because the cluster did not know the xid */
};
/* Ask the cluster's recovery rule, by xid and branch (NULL: the whole transaction) or by the id
 * under which the branch is prepared.  The call is logged: an unknown xid cannot commit afterwards. */
int assent_txn_resolve(struct assent_client *client, const char *xid, const char *branch,
                       struct assent_resolution *out);
int assent_txn_resolve_prepared(struct assent_client *client, const char *prepared_id,
                                struct assent_resolution *out);

/* ---- sagas and messages (docs/modes/sagas.md, docs/modes/messages.md) ---- */

/* A step.  The cluster calls `action_url` until it answers 2xx (success) or 409 (refused for
 * good), and `compensate_url` when a saga is rolled back.  Fields that are NULL or 0 are
 * left out. */
struct assent_step {
    /* The name of the step.  NULL means its number: "01" for the first. */
    const char *branch;
    const char *action_url, *compensate_url;
    const char *payload_json; /* body of the calls */
    uint32_t timeout_ms;      /* time limit of one call */
    /* For sagas: the participant may answer 202 and report the result later, within this time,
     * by assent_acknowledge().  Without an `action_url` the step only waits for that.  For more
     * than 49 days, set "acknowledgeMs" in a request of assent_saga_request(). */
    uint32_t acknowledge_ms;
    /* After this many failed calls of one operation the step has failed for good. */
    uint32_t retry_limit;
};

struct assent_saga_options {
    bool concurrent; /* true: all steps start at once; false: one after the other */
    /* What a failed step leads to: "compensate" (also if NULL), "retry" or "suspend". */
    const char *on_failure;
    /* How many failed calls of actions, all steps together, are repeated before the saga is
     * rolled back.  0 means no limit. */
    uint32_t retry_limit;
};
/* Submit a whole saga.  ASSENT_OK means that it is durable; the cluster does the rest.  `txn`,
 * `options` and `xid` may be NULL.  If you choose the id (txn->xid) you may repeat the call;
 * other content under the same id is ASSENT_EXISTS. */
int assent_saga_submit(struct assent_client *client, const struct assent_txn_options *txn,
                       const struct assent_saga_options *options, const struct assent_step *steps, uint32_t n,
                       char xid[ASSENT_XID_BYTES_MAX + 1]);

struct assent_message_options {
    bool concurrent; /* true: all deliveries start at once; false: one after the other */
    /* For prepared messages that nobody has submitted within txn->timeout_ms: the cluster asks
     * this URL whether the sender's local transaction has committed.  If it is NULL the message
     * is SUSPENDED then, until it is submitted or rolled back. */
    const char *query_url;
    uint32_t delay_ms; /* the first delivery waits this long */
};
/* A message is delivered to the `action_url` of every step until each has taken it.  The URL
 * "topic://NAME" stands for every subscriber of a topic.  There are two ways to send one:
 *   - prepare it before your local transaction commits, then submit it by its id without steps;
 *   - submit it whole. */
int assent_message_prepare(struct assent_client *client, const struct assent_txn_options *txn,
                           const struct assent_message_options *options, const struct assent_step *steps,
                           uint32_t n, char xid[ASSENT_XID_BYTES_MAX + 1]);
int assent_message_submit(struct assent_client *client, const struct assent_txn_options *txn,
                          const struct assent_message_options *options, const struct assent_step *steps,
                          uint32_t n, char xid[ASSENT_XID_BYTES_MAX + 1]);
/* Cancel a submitted message whose delay has not ended; the call may be repeated.  ASSENT_TXN_DECIDED if its
 * delivery may have begun.  `reason` may be NULL. */
int assent_message_cancel(struct assent_client *client, const char *xid, const char *reason);

/* The requests that assent_txn_begin(), assent_saga_submit(), assent_message_prepare() and
 * assent_message_submit() send, for programs that want more than their structs have room for.  Add
 * any field of the HTTP interface by the functions for requests, send it by assent_call() or
 * assent_async_call(), and read "xid" from the reply:
 *
 *     struct assent_request *r = assent_saga_request(&txn, NULL, steps, 2);
 *     assent_request_text(r, "parent", outer);
 *     assent_request_pair(r, "headers", "Authorization", token);
 *     assent_request_uint(r, "retryBaseMs", 200);
 *     int rc = assent_call(client, r, 0, &reply);
 *
 * Free them with assent_request_close().  NULL if memory is missing. */
struct assent_request *assent_txn_request(const struct assent_txn_options *options);
struct assent_request *assent_saga_request(const struct assent_txn_options *txn,
                                           const struct assent_saga_options *options,
                                           const struct assent_step *steps, uint32_t n);
/* `prepare`: as assent_message_prepare() does, else as assent_message_submit(). */
struct assent_request *assent_message_request(bool prepare, const struct assent_txn_options *txn,
                                              const struct assent_message_options *options,
                                              const struct assent_step *steps, uint32_t n);

/* Subscribe a URL to a topic; the first subscription creates the topic.  ASSENT_EXISTS if the
 * URL is subscribed already.  `remark` is a note for people and may be NULL. */
int assent_topic_subscribe(struct assent_client *client, const char *topic, const char *url,
                           const char *remark);
/* End one subscription, or remove a topic with all of them.  ASSENT_NOT_FOUND if there
 * is none. */
int assent_topic_unsubscribe(struct assent_client *client, const char *topic, const char *url);
int assent_topic_remove(struct assent_client *client, const char *topic);

/* Report the result of a step that was answered with 202.  `error` describes a failure and may
 * be NULL.  Repeating a report is no error; the opposite one returns ASSENT_CONFLICT. */
int assent_acknowledge(struct assent_client *client, const char *xid, const char *branch, bool succeeded,
                       const char *error);
/* Report the failure of the call that had `token` in its header Assent-Token.  It changes nothing if the step has
 * been retried since with a larger token, so prefer it to assent_acknowledge() for a failure. */
int assent_acknowledge_failure(struct assent_client *client, const char *xid, const char *branch,
                               uint64_t token, const char *error);

/* ---- step results (docs/modes/sagas.md#step-results) ----
 *
 * Ask for them in a request of assent_saga_request(), or in the branches of a TCC:
 *
 *     assent_request_bool(assent_request_object_at(r, "steps", 0), "keepResult", true);
 *     assent_request_add_text(assent_request_object_at(r, "steps", 1), "useResults", "charge");
 */

/* Get what the action or try of a branch returned, as NUL-terminated JSON text; free() it.  An empty
 * response is "null".  `*json` is NULL unless the function returns ASSENT_OK.
 *   ASSENT_NOT_FOUND         No response was recorded (yet), or the branch has no keepResult.
 *   ASSENT_TOO_LARGE         The response exceeded 64 KiB and was not stored.
 *   ASSENT_BRANCH_NOT_FOUND  No such branch among those that GET /transaction/{xid} shows. */
int assent_txn_result(struct assent_client *client, const char *xid, const char *branch, char **json);
/* As assent_acknowledge() for a success, with the step's result. */
int assent_acknowledge_result(struct assent_client *client, const char *xid, const char *branch,
                              const char *result_json);

/* ---- workflows ---- */

struct assent_workflow {
    const char *name; /* tells your program which workflow this is; may be NULL */
    /* The cluster calls this URL to have the workflow continued, when it has not ended and no
     * step was recorded for a while. */
    const char *callback_url;
    const char *data_json; /* body of that call */
};
/* Begin a workflow, or continue one that exists.  `reply` may be NULL; otherwise close it.  It
 * holds "status" and the recorded "steps", which the program must not do again.
 * ASSENT_INVALID without a `workflow`. */
int assent_workflow_prepare(struct assent_client *client, const struct assent_txn_options *txn,
                            const struct assent_workflow *workflow, char xid[ASSENT_XID_BYTES_MAX + 1],
                            struct assent_reply *reply);
/* Record the result of a step.  `op` is a word of 1 to 32 characters, for example "action".
 * ASSENT_BRANCH_EXISTS if a result is recorded for (branch, op) already. */
int assent_workflow_step(struct assent_client *client, const char *xid, const char *branch, const char *op,
                         bool succeeded, const char *data_json);
/* End a workflow as committed or as rolled back.  `reason` and `result_json` may be NULL.
 * ASSENT_EXISTS if it has ended that way already, but with another result. */
int assent_workflow_end(struct assent_client *client, const char *xid, bool committed, const char *reason,
                        const char *result_json);

/* ---- the business catalogue, and operators ---- */

/* Begin a transaction as the catalogue describes the business type txn->business_type
 * (docs/modes/business-types.md).  `data_json` is the body of the calls of branches that have none of their
 * own.  If txn->mode ("TCC", "XA", "AT", "SAGA" or "MESSAGE") is not NULL, a type of another mode
 * is refused. */
int assent_business_execute(struct assent_client *client, const struct assent_txn_options *txn,
                            const char *data_json, char xid[ASSENT_XID_BYTES_MAX + 1]);

/* Act on a transaction as an operator.  `act` is one of "retry", "skip", "force", "pause",
 * "resume" and "back".  `branch` names the branch to skip and is NULL for the other acts.  `by`
 * and `reason` say who acts and why; they are required, and recorded. */
int assent_txn_act(struct assent_client *client, const char *xid, const char *act, const char *by,
                   const char *reason, const char *branch);

/* ---- freezes: named resources held by an ACTIVE transaction (docs/modes/locks.md) ---- */

enum assent_freeze_mode {
    ASSENT_FREEZE_SHARED = 1,   /* any number of transactions may hold the resource */
    ASSENT_FREEZE_EXCLUSIVE = 2 /* one transaction holds it alone */
};

/* Freeze a resource for a transaction.  The function returns when the freeze is granted or
 * cannot be.
 *   ASSENT_OK        The transaction holds the resource until it has ended.  `*token` (may be
 *                    NULL) is larger than every token granted before.  Asking again for what it
 *                    holds is OK.
 *   ASSENT_FROZEN    Another transaction still holds it after `wait_ms` (0: do not wait; at
 *                    most an hour).
 *   ASSENT_DEADLOCK  Waiting would close a circle of transactions that wait for each other.
 *                    Roll this one back.
 *   ASSENT_TXN_DECIDED, TXN_NOT_FOUND, LIMIT
 *                    The transaction is not active, does not exist, or holds too much.
 * After an operating error the transaction may be waiting for the resource or hold it:
 * ask again. */
int assent_freeze(struct assent_client *client, const char *xid, const char *resource,
                  enum assent_freeze_mode mode, uint32_t wait_ms, uint64_t *token);
/* Release a resource before the transaction ends.  Releasing one that is not held is
 * no error. */
int assent_unfreeze(struct assent_client *client, const char *xid, const char *resource);

/* ---- the asynchronous interface ---- */

struct assent_async;

/* A callback fires exactly once, never inside the call that it belongs to, on the loop's
 * thread, also when the handle is closed.  `reply` is borrowed until the callback returns. */
typedef void (*assent_async_cb)(void *data, const struct assent_reply *reply);

/* Create a handle on `loop`.  The options are copied.  The handle keeps the loop alive only
 * while calls wait.  Errors are those of assent_open(). */
int assent_async_open_sized(struct assent_async **async, struct uv_loop_s *loop,
                            const struct assent_options *options, size_t size);
#define assent_async_open(async, loop, options)                                                              \
    assent_async_open_sized(async, loop, options, sizeof *(options))

/* Close the handle.  Outstanding calls get ASSENT_CLOSED or ASSENT_UNKNOWN_OUTCOME during the
 * next turns of the loop.  Then `closed` (may be NULL) fires, and the handle is freed.  The
 * loop must run until then. */
void assent_async_close(struct assent_async *async, void (*closed)(void *data), void *data);

/* Send `request`, which is borrowed until the function returns.  `timeout_ms` limits the wait;
 * 0 means the handle's own limit.  If the function returns ASSENT_BUSY, TOO_LARGE, NOMEM or
 * CLOSED, `cb` never fires.  Calls made in one turn of the loop are sent together.  Outstanding
 * calls run in no defined order: a busy node may accept a later one first, and a query may overtake a
 * command.  So make a call that depends on another in its callback. */
int assent_async_call(struct assent_async *async, const struct assent_request *request, uint32_t timeout_ms,
                      assent_async_cb cb, void *data);

/* Get timestamps as assent_tso_get() does.  They are in reply->first and reply->count.
 * ASSENT_INVALID if `count` is not 1 to ASSENT_COUNT_MAX. */
int assent_async_tso(struct assent_async *async, uint32_t count, uint32_t timeout_ms, assent_async_cb cb,
                     void *data);

/* How many calls wait or are unanswered. */
uint32_t assent_async_pending(const struct assent_async *async);

/* Counters since the handle was opened. */
struct assent_stats {
    /* Calls made, calls finished, calls sent again, calls whose time ran out. */
    uint64_t calls, answers, resent, timeouts;
    /* Connections made, connections lost, moves to a leader that a node named, and frames that
     * were not of the protocol. */
    uint64_t connections, connections_lost, redirects, frames_refused;
    uint64_t sessions_opened, sessions_expired;
    /* Timestamp requests: messages sent, and calls that shared them. */
    uint64_t tso_frames, tso_calls;
};
void assent_async_stats(const struct assent_async *async, struct assent_stats *out);
/* The counters of a blocking client.  The function waits for its private thread. */
void assent_stats(struct assent_client *client, struct assent_stats *out);

#ifdef __cplusplus
}
#endif

#endif /* ASSENT_CLIENT_H */
