/* The deterministic state machine: (store, index, command) -> (store', result, due work).
 *
 * No clock, random, environment, network, threads.  Time is the stamp of the entry; it never runs backwards
 * because apply takes max(stamp, last + 1).  An undecodable committed command or a store failure aborts the
 * process: a private error would cost agreement. */
#ifndef STATEMACHINE_STATEMACHINE_H
#define STATEMACHINE_STATEMACHINE_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "assent/types.h"
#include "common/codec/incarnation.h"
#include "common/codec/role.h"

struct sm;

struct sm_config {
    const char *dir;    /* of the store */
    uint64_t map_bytes; /* how much the state should take at most: sm_space(); default 1 TiB */
    /* Part of generated xids, the same on every node; 0: sm_set_cluster_tag() follows. */
    uint64_t cluster_tag;
    uint64_t memory_bytes; /* for the caches and write buffers of the store; default 256 MiB */
};

/* Who is told, once, when the state of this process cannot go on: its disk is full or damaged, or a committed
 * command cannot be read.  The callback does not return; without one the process aborts.  Before sm_open().
 */
void sm_on_broken(void (*callback)(void *data, const char *sentence), void *data);

/* Open.  After an unclean stop sm_applied_index() may be lower than it was. */
int sm_open(struct sm **sm, const struct sm_config *config, char *err, size_t err_size);
/* Why sm_open() began with an empty store although there was one, as a sentence; NULL: it
 * was kept, or there was none.  `*damaged`: the disk changed it. */
const char *sm_rebuild_reason(const struct sm *sm, bool *damaged);
/* The state is restored, so the files that sm_open() could not use may go. */
void sm_remove_predecessor(struct sm *sm);
/* Call every few seconds from the top of the loop: it frees the disk space of expired history. */
void sm_maintain(struct sm *sm);
/* The store's background writes do not keep up.  sm_apply() never waits for them, so do not call it now. */
bool sm_is_behind(struct sm *sm);
/* `clean`: keep the store for the next start. */
void sm_close(struct sm *sm, bool clean);

/* The cluster is known only after sm_open(): set its tag before the first sm_apply(), never another one. */
void sm_set_cluster_tag(struct sm *sm, uint64_t cluster_tag);

uint64_t sm_applied_index(const struct sm *sm);
/* No event up to the applied index has a larger `position`, and every later one has. */
uint64_t sm_event_end(const struct sm *sm);
/* Positions of events from `first` to just below `end` may be those of another cluster: one that was restored
 * into this one, or that ran at its addresses.  Empty until this process has applied the cluster's draw. */
struct sm_event_range {
    uint64_t first, end;
};
struct sm_event_range sm_get_foreign_events(const struct sm *sm);
/* Time of the last applied command, microseconds since 1970. */
int64_t sm_time_us(const struct sm *sm);
/* The same as wall time: what the leader's clock showed. */
int64_t sm_wall_us(const struct sm *sm);
/* The wall time at which the oldest unfinished transaction of any namespace began; 0: there is none. */
int64_t sm_oldest_unfinished_us(struct sm *sm);
/* Did the first release begin this state?  Its limits ran on while all nodes were down,
 * and what was stored under that promise keeps it.  A cluster that begins at a newer feature level
 * has a row of META that says no. */
bool sm_counts_outages(const struct sm *sm);
/* Running digest at the applied index; equal on all replicas at that index. */
uint64_t sm_digest(const struct sm *sm);

/* The feature level that holds at the applied index: level.h. */
uint32_t sm_level(const struct sm *sm);
/* Has this cluster, in this incarnation, got what its names are made of?  Otherwise its first leader gives it
 * that before anything else is proposed (COMMAND_FEATURE_LEVEL). */
bool sm_named(const struct sm *sm, uint64_t cluster_id, uint64_t incarnation);

struct sm_command {
    uint64_t index;
    uint32_t slot;
    int64_t time_us; /* elapsed time: what is due goes by it */
    int64_t wall_us; /* the leader's clock; 0: not known, taken to be the same */
    struct assent_bytes command;
    bool awaited;
    struct assent_bytes result; /* filled when awaited; borrowed until the next sm_apply() */
};
/* Apply in one store transaction; afterwards the applied index is `index`.  Commands at or below it are
 * skipped. */
void sm_apply(struct sm *sm, struct sm_command *commands, uint32_t n, uint64_t index);
/* Should the caller get its thread back after this command?  `ends_entry`: it was the last of its entry. */
typedef bool (*sm_yield_fn)(void *data, bool ends_entry);
/* As sm_apply(), but it stops after any command when the store has enough to write or `should_yield` says so.
 * Returns the number of applied commands; the next call must begin with the rest.  Until then the applied index
 * is that of the last complete entry, queries also see the commands after it, and no snapshot may be taken. */
uint32_t sm_apply_some(struct sm *sm, struct sm_command *commands, uint32_t n, uint64_t index,
                       sm_yield_fn should_yield, void *data);

/* Run a query (bytes of command.h) on the newest state; the encoded result is borrowed until the next call.
 * Bad queries give a result with MALFORMED or INVALID. */
struct assent_bytes sm_query(struct sm *sm, struct assent_bytes query);
/* The same for a caller that has `role` for all namespaces: audit rows that need more are hidden. */
struct assent_bytes sm_query_as(struct sm *sm, struct assent_bytes query, enum role role);

/* Would this command be refused because somebody holds rows that its branch wants to lock?  By the newest
 * state, so that who asks again every few milliseconds costs no entry of the log.  Gives the refusal as an
 * encoded result, borrowed until the next query; empty: propose the command, and see. */
struct command;
struct assent_bytes sm_refusal(struct sm *sm, const struct command *branch);

/* ---- databases that the leader calls itself ---- */

/* A registered database; all borrowed until the next sm_apply(). */
struct sm_resource {
    struct assent_bytes name;
    struct assent_bytes kind; /* "postgresql", "mariadb", "mysql", "kafka", "rabbitmq" or "application" */
    /* "host:port", "[::1]:port", or the path of a unix socket, which begins with "/" */
    struct assent_bytes address;
    struct assent_bytes database; /* of PostgreSQL; of MariaDB the one that statements begin in */
    struct assent_bytes user;
    /* Where each node finds the password: a file, or a variable of its environment; both empty: none. */
    struct assent_bytes password_file, password_variable;
    struct assent_bytes tls; /* "disable", "prefer", "require", "verify" */
    uint32_t pool;           /* connections at a time */
    uint64_t revision;       /* another one after every change */
    /* Of Kafka with a user: the SASL mechanism.  Of RabbitMQ: the virtual host.  Otherwise empty. */
    struct assent_bytes sasl, virtual_host;
    struct assent_bytes fencing; /* of Kafka: "require", "disable", or empty for "prefer" (before 0.6) */
};
bool sm_resource_is_broker(const struct sm_resource *resource);
/* Neither a broker nor an application resource. */
bool sm_resource_is_database(const struct sm_resource *resource);
/* Only applications can reach it; it has no address and no login. */
bool sm_resource_is_application(const struct sm_resource *resource);
/* False: no such resource. */
bool sm_resource(struct sm *sm, struct assent_bytes name, struct sm_resource *out);
/* Does the resource belong to the namespace, or is it shared with it?  True also if there is none. */
bool sm_may_use_resource(struct sm *sm, struct assent_bytes resource, struct assent_bytes ns);
#define SM_FOREIGN_RESOURCE                                                                                  \
    "the resource belongs to another namespace; 'assentctl resource assign' can share it"
/* In order of names: the first one behind `after` (empty: the first).  False: none is left. */
bool sm_resource_next(struct sm *sm, struct assent_bytes after, struct sm_resource *out);
/* A statement of a business type; all borrowed until the callback returns. */
struct sm_statement {
    struct assent_bytes ns, type, branch, sql;
    bool at; /* the type's mode is AT */
};
typedef void (*sm_statement_cb)(void *data, const struct sm_statement *statement);
/* Call `cb` for each statement that business types of any namespace run at the resource. */
void sm_resource_statements(struct sm *sm, struct assent_bytes resource, sm_statement_cb cb, void *data);
/* The encoded list of parameters that a business type declares (codec/parameters.h), borrowed until the next
 * sm_apply(), and their digest.  Empty: it declares none.  `type`: with its namespace. */
struct assent_bytes sm_business_parameters(struct sm *sm, struct assent_bytes type, uint64_t *digest);
/* What names of prepared branches begin with (codec/prepared.h); 0 before the first resource.  It
 * stays the same when the cluster is restored or recovered. */
uint64_t sm_resources_tag(struct sm *sm);

/* ---- who may log in ---- */

/* A role in one namespace, or in all of them. */
struct sm_grant {
    enum role role;
    bool all;
    struct assent_bytes ns; /* empty: the default one */
};
/* All borrowed until the next sm_apply(). */
struct sm_identity {
    struct assent_bytes name;
    struct assent_bytes subject; /* of its certificate; empty: it has none */
    uint32_t grants, tokens;
    struct sm_grant grant[SM_GRANTS_MAX];
    const uint8_t *token[SM_TOKENS_MAX]; /* SHA-256 of each */
    uint64_t revision;                   /* another one after every change */
};
/* Another number after every change of an identity; also after a restore. */
uint64_t sm_identities_version(const struct sm *sm);
/* In order of names: the first one behind `after` (empty: the first).  False: none is left. */
bool sm_identity_next(struct sm *sm, struct assent_bytes after, struct sm_identity *out);

/* May who logged in by that name use the session?  Others guess its number, and would read its replies. */
bool sm_session_open_to(struct sm *sm, uint64_t client, struct assent_bytes name);

/* What is to become of a branch that is found prepared in a database. */
enum sm_fate {
    SM_FATE_OPEN,     /* undecided, or still called: leave it alone */
    SM_FATE_COMMIT,   /* its transaction has ended: finish the branch likewise */
    SM_FATE_ROLLBACK, /* likewise, or the transaction has no such branch */
    SM_FATE_UNKNOWN,  /* no such transaction: nobody has decided to commit it, nor ever will */
    /* No such transaction, but the cluster was restored or recovered: the transaction and its decision may be
     * forgotten, or belong to the cluster that this one is a copy of.  Only people can tell. */
    SM_FATE_LOST,
    SM_FATE_OPERATOR /* its transaction is in doubt, or was stopped */
};
const char *sm_fate_name(enum sm_fate fate); /* "WAIT", "COMMIT", "ROLLBACK" or "OPERATOR" */
/* By the newest state.  `xid` as sm_prepared_xid() gives it; `incarnation` as the prepared id has it.
 * `*status`: of the transaction, static; empty: there is none. */
enum sm_fate sm_fate(struct sm *sm, struct assent_bytes xid, struct incarnation incarnation,
                     struct assent_bytes branch, const char **status);
/* The xid, as stored, of the transaction that a prepared id belongs to: see txn_find_prepared().  Returns its
 * size; `out` takes STORED_XID_BYTES_MAX bytes. */
struct prepared_branch;
uint32_t sm_prepared_xid(struct sm *sm, const struct prepared_branch *id, uint8_t *out);

/* How far back calls and recovery may need the guard rows of registered databases. */
struct sm_horizon {
    int64_t age_us; /* of the oldest transaction that is listed, and at least the retention */
    uint64_t draw;  /* the random number in this cluster's incarnations and generated xids */
    bool lost;      /* a restore or recovery may have lost transactions of any age */
};
struct sm_horizon sm_find_horizon(struct sm *sm);

/* Time of the next timer, INT64_MAX when none: once the leader's clock is past it, it proposes a TICK. */
int64_t sm_next_due_us(const struct sm *sm);

/* ---- due work: calls the leader's executor makes ---- */

/* Numbers are stored and never reused.  TCC, XA and AT try, confirm or cancel; a saga acts and compensates; a
 * message acts only.  QUERY asks the sender of a prepared message what became of its local transaction,
 * CALLBACK makes the application go on with a workflow: both are calls of the transaction as a whole, with
 * the branch name SM_WHOLE. */
enum sm_op {
    SM_OP_CONFIRM = 1,
    SM_OP_CANCEL = 2,
    SM_OP_ACTION = 3,
    SM_OP_COMPENSATE = 4,
    SM_OP_TRY = 5,
    SM_OP_QUERY = 6,
    SM_OP_CALLBACK = 7,
    SM_OP_NR
};
const char *sm_op_name(enum sm_op op); /* "confirm", "cancel", "action", "compensate", "try", ... */
#define SM_WHOLE "00"
/* How a call looks and how its answer is read. */
enum sm_style {
    SM_STYLE_NATIVE = 0, /* POST, Assent-* headers; 2xx is success */
    SM_STYLE_DTM = 1,    /* query parameters, GET without payload; 200 is success */
    SM_STYLE_SEATA = 2   /* as NATIVE; begun by a client of Seata */
};
enum sm_protocol { SM_PROTOCOL_HTTP = 0, SM_PROTOCOL_JSON_RPC = 1 };
/* The result of a call: done; refused for good; accepted and not done yet; nobody knows. */
enum sm_outcome {
    SM_OUTCOME_SUCCESS = 1,
    SM_OUTCOME_FAILURE = 2,
    SM_OUTCOME_ONGOING = 3,
    SM_OUTCOME_ERROR = 4
};
/* With SUCCESS of a confirm or cancel: did the branch end as decided?  Of a try, with any outcome, SM_HEURISTIC
 * means that it has written a table without transactions, and SM_UNVERIFIED that an interrupted one may have.
 * Numbers are stored. */
enum sm_certainty {
    SM_CERTAIN = 0,
    SM_UNVERIFIED = 1, /* it has ended, and nothing proves how */
    SM_HEURISTIC = 2   /* it had ended against the decision */
};
/* With FAILURE: the engine of one of Seata's sagas refuses, because it goes the other way. */
enum sm_turn {
    SM_TURN_NONE = 0,
    SM_TURN_GOES = 1, /* it wants to be asked for that */
    SM_TURN_ENDED = 2 /* it is at the end there */
};

/* What the response to an action or a try was.  Numbers are stored. */
enum sm_result_kind {
    SM_RESULT_UNKNOWN = 0, /* no successful response was recorded */
    SM_RESULT_JSON = 1,
    SM_RESULT_TEXT = 2,   /* the value is a string */
    SM_RESULT_BINARY = 3, /* the value is a string in base64 */
    SM_RESULT_EMPTY = 4,
    SM_RESULT_TOO_LARGE = 5,
    SM_RESULT_KIND_NR
};
const char *sm_result_kind_name(enum sm_result_kind kind); /* "UNKNOWN", "JSON", ... */
struct sm_result {
    struct assent_bytes branch;
    enum sm_result_kind kind;
    struct assent_bytes value; /* JSON text, perhaps a sealed text as a string; empty: there is none */
};

/* What the step of a message says about its key and payload. */
struct sm_content {
    struct assent_bytes key_base64; /* perhaps sealed */
    bool has_key;                   /* `key_base64` is delivered in place of the ordering key */
    bool base64;                    /* the payload is the base64 of the value */
    bool tombstone;                 /* there is no value, not even an empty one */
};

/* One call of one branch operation.  All borrowed until sm_work_end(). */
struct sm_work {
    int64_t due_us;
    struct assent_bytes xid; /* as stored, with its namespace: sm_work_xid() takes it apart */
    struct assent_bytes branch;
    enum sm_op op;
    uint32_t attempt; /* 0 for the first */
    uint64_t token;   /* fencing token: position of the command that authorised the call */
    bool waits;       /* due by time alone while polling is off: not to be called */
    /* filled by sm_work_load() */
    struct incarnation incarnation;
    int64_t created_us; /* of the transaction, by sm_time_us() */
    struct assent_bytes url, payload, traceparent, tracestate, business_type, mode;
    struct assent_bytes ordering_key; /* of a message; empty: none */
    struct sm_content content;        /* likewise */
    struct assent_bytes headers;      /* of the branch; walk with sm_work_header(); empty: none */
    struct assent_bytes txn_headers;  /* of all calls of the transaction; the branch's go first */
    struct assent_bytes signing_key;  /* of a declared step, perhaps encrypted; empty: it is none */
    struct assent_bytes sender_key;   /* of a message or a saga, perhaps encrypted; empty: none */
    uint32_t timeout_ms;              /* 0: the executor's default */
    enum sm_style style;
    enum sm_protocol protocol;
    struct assent_bytes callback_name; /* of a CALLBACK: what DTM puts into `op` */
    /* A run or an undo of a process.  Its payload is an encoded value, in which texts may be encrypted. */
    bool of_process;
    /* Of a branch at a registered database, whose URL is "xa://RESOURCE" or "at://RESOURCE": what its try
     * executes there, whatever the operation; walk with sm_work_statement().  Empty: somebody else tries. */
    struct assent_bytes statements;
    /* Of a branch at a database: the payload is the businessData of an execution; a service does its try. */
    bool business_data, service_tries;
    /* Of a branch at a resource manager of Seata's clients: when a database that does not know the branch
     * (any more) has certainly finished it. */
    int64_t forgotten_us;
    bool late;             /* it is taken back because its time was over */
    bool action_succeeded; /* of a compensation */
    bool only_waited;      /* likewise: its step has no action, so no guard has a row of it */
    /* Of a try that a service makes for a branch at a database: the name to prepare the branch under.
     * Of a branch that the orphan scan finishes: the name that it found.  Else empty. */
    struct assent_bytes prepared_id;
    /* Step results, borrowed until the next sm_work_load().  `keep_result`: report the response. */
    bool keep_result;
    const struct sm_result *result;  /* of the branch itself, to be passed; NULL: none is */
    const struct sm_result *sources; /* of the branches that its `useResults` names */
    uint32_t n_sources;
    /* True: later steps wait for this call's success, so its report goes out at once; false: the report may
     * wait a little and share a command with others. */
    bool urgent;
    bool first;       /* the first attempt of a transaction that has done nothing yet */
    uint32_t ordinal; /* of the branch in its transaction */
};
/* False: a test build has switched automatic polling off; pieces may wait, no timer fires. */
bool sm_polls(const struct sm *sm);
/* A walk over due work in (due, xid, branch) order.  `size` and `key` are the place: the piece
 * that sm_work_next() gave last.  They stay valid after sm_work_end(), so a later walk that
 * starts with them goes on after that piece. */
struct sm_work_cursor {
    uint32_t size; /* 0: from the start */
    uint8_t key[511];
    void *walk; /* private */
};
/* Fill the place: before everything due at or after `due_us`. */
void sm_work_place(struct sm_work_cursor *c, int64_t due_us);
/* Open a walk that begins after c->key; close it with sm_work_end() before the
 * next sm_apply(). */
void sm_work_begin(struct sm *sm, struct sm_work_cursor *c);
/* The next piece due at or before `now_us`, with the fields that name the call (those above the
 * line): one cursor step.  False: there is none; out->due_us is then when the following piece
 * is due, INT64_MAX for none. */
bool sm_work_next(struct sm *sm, struct sm_work_cursor *c, int64_t now_us, struct sm_work *out);
/* The piece exactly at the place, instead of sm_work_next().  False: it is not there any more. */
bool sm_work_at(struct sm *sm, struct sm_work_cursor *c, struct sm_work *out);
/* A piece that is not there yet.  `done`, the try of a database, has just succeeded (its due time, xid and
 * branch count); when the log knows that, the try of this next database is due.  It may be called at once,
 * because a rollback from now on goes there too.  False: there is none, or it has to wait for the log. */
bool sm_work_ahead(struct sm *sm, struct sm_work_cursor *c, const struct sm_work *done, struct sm_work *out);
/* No piece of due work, and loaded already: the confirm of a transaction's branch, counted from 0.  `xid` is
 * as stored.  Of a branch that is not at a database it loads only what scheduling needs.  False:
 * there is no such branch. */
bool sm_work_of_branch(struct sm *sm, struct sm_work_cursor *c, struct assent_bytes xid, uint32_t ordinal,
                       struct sm_work *out);
/* The rest of the piece that one of these functions gave last: two or three reads. */
void sm_work_load(struct sm *sm, struct sm_work_cursor *c, struct sm_work *out);
/* The same, unless the branch takes more than `bytes_max`.  Then it returns false and fills in only what
 * scheduling needs: `url`, `timeout_ms`, `style` and `first`. */
bool sm_work_load_if_small(struct sm *sm, struct sm_work_cursor *c, size_t bytes_max, struct sm_work *out);
void sm_work_end(struct sm *sm, struct sm_work_cursor *c);
/* Is it an undecided transaction that a commit decides?  `xid` is as stored. */
bool sm_awaits_commit(struct sm *sm, struct assent_bytes xid);
/* Begins the reason of the rollback that the leader puts before a commit with an unprepared branch.  The
 * refusal of that commit repeats such a reason. */
#define SM_REASON_UNPREPARED "not prepared: "
/* Ends the refusal of a workflow's step that is recorded already, if this request may have recorded it. */
#define SM_SAME_RESULT " with the same result"
/* The xid as the participant knows it, and its namespace. */
struct assent_bytes sm_work_xid(const struct sm_work *work, struct assent_bytes *ns);
/* Take the first header off `*headers`.  False: none left. */
bool sm_work_header(struct assent_bytes *headers, struct assent_bytes *name, struct assent_bytes *value);
/* Take the first statement off `*statements`.  `any`: it may change no row; otherwise a try in which it
 * changes none (and returns none) is refused.  False: none left. */
bool sm_work_statement(struct assent_bytes *statements, struct assent_bytes *sql, bool *any);
/* Due time of the first piece of work, INT64_MAX when none. */
int64_t sm_next_work_us(const struct sm *sm);
/* Pieces due at or before `now_us`.  A lower bound if both these and the later ones are very many. */
uint64_t sm_work_count_due(struct sm *sm, int64_t now_us);

/* An operator's limit on the calls to URLs with a prefix. */
#define SM_CALL_LIMITS_MAX 256
struct sm_call_limit {
    struct assent_bytes prefix; /* borrowed until the next sm_apply() */
    uint32_t concurrency, rate; /* calls at a time; calls a second; 0: no limit */
};
/* Another number after every change; 0 before the first. */
uint64_t sm_call_limits_revision(struct sm *sm);
/* Ordered by prefix; returns their number. */
uint32_t sm_call_limits(struct sm *sm, struct sm_call_limit out[SM_CALL_LIMITS_MAX]);

/* ---- events: what happened to transactions, in the order of the log ---- */

/* Kinds; numbers are stored nowhere. */
enum sm_event_kind {
    SM_EVENT_STATUS, /* the transaction moved to `status`; its first one is its begin */
    SM_EVENT_BRANCH, /* a branch moved to `status`, or was registered */
    /* A call did not succeed: `outcome`, `detail`.  SUCCESS: a database had ended the branch in another way
     * than decided. */
    SM_EVENT_CALL,
    SM_EVENT_ACT, /* an operator did something: `detail` says what, who and why */
};
/* Borrowed until the callback returns. */
struct sm_event {
    enum sm_event_kind kind;
    /* Names the command, and grows; with `number` the event's id: the same on every node, and in
     * no later cluster on the same addresses. */
    uint64_t position;
    uint32_t number;         /* 0 for the first of its command */
    int64_t time_us;         /* wall time */
    int64_t elapsed_us;      /* for durations: no clock sets it */
    struct assent_bytes xid; /* as stored; scoped_name() of command.h takes it apart */
    struct assent_bytes business_type, branch, detail;
    struct assent_bytes url;         /* of CALL: what was called; empty for the transaction as a whole */
    struct assent_bytes error;       /* of STATUS: of the last failed call; empty when none failed */
    struct assent_bytes traceparent; /* of the last STATUS: as given with the begin */
    int64_t created_us;              /* of STATUS: when it began, on the scale of `elapsed_us` */
    const char *mode, *status, *op;  /* NULL where there is none */
    const char *counted_as;          /* of STATUS: PROCESS, CALL, or else the mode */
    const char *flag;                /* of STATUS: the transaction's outcome; NULL: none */
    enum sm_outcome outcome;
    uint32_t attempts; /* of CALL: calls of this operation so far */
    uint32_t failures; /* of CALL: failed calls of the transaction since one succeeded */
    bool final;        /* of STATUS: nothing follows */
    bool asked;        /* of STATUS: its rollback was the application's wish */
};
/* Told of every event while entries are applied, also those a replay applies again: look at the position.
 * The callback must not call back. */
void sm_on_event(struct sm *sm, void (*callback)(void *data, const struct sm_event *event), void *data);
/* Likewise when a transaction stops waiting for a lock, for any reason.  `xid` is as stored, and borrowed. */
void sm_on_lock_wait_end(struct sm *sm, void (*callback)(void *data, struct assent_bytes xid), void *data);

/* ---- timestamp oracle: grants live in the leader's memory, the window's bound in the log ---- */

uint64_t sm_tso_bound(const struct sm *sm); /* first timestamp NOT covered by the newest window */

/* ---- snapshots ---- */

/* Pin the state (loop thread), dump it (any thread; releases the pin). */
void *sm_pin(struct sm *sm);
int sm_dump(struct sm *sm, void *pin, const char *path, uint64_t *size, uint64_t *digest);
void sm_unpin(struct sm *sm, void *pin);
/* Replace everything by an image; nothing else may run meanwhile. */
int sm_restore(struct sm *sm, const char *path, char *err, size_t err_size);

/* A checkpoint is a snapshot that shares the store's files, for this node only: see store.h.  It is preferred
 * once the state is large and the feature level allows it. */
bool sm_prefers_checkpoint(const struct sm *sm);
/* Hold the state (loop thread), then write it (any thread; `path` NULL cancels).  No sm_pin() in between. */
void sm_hold(struct sm *sm);
int sm_write_checkpoint(struct sm *sm, const char *path);
int sm_restore_checkpoint(struct sm *sm, const char *path, char *err, size_t err_size);

/* Counts for metrics. */
struct sm_metrics {
    uint64_t commands, refusals, replies_repeated, timers_fired;
    uint64_t timestamp_events, clock_conflicts;
    uint64_t store_bytes;
    uint64_t command_count[128]; /* by command type */
};
void sm_metrics(const struct sm *sm, struct sm_metrics *out);
/* Bytes of the files that hold the state. */
uint64_t sm_measure_files(const struct sm *sm);

/* How much the state takes and should take at most.  Nothing here enforces it: replicas must
 * agree on what they apply, so whoever proposes commands looks before. */
struct sm_space {
    uint64_t used, limit;
};
struct sm_space sm_space(const struct sm *sm);

#endif /* STATEMACHINE_STATEMACHINE_H */
