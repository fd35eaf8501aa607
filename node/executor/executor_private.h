/* What the files of the executor share: the pieces of work in memory and the hosts they wait for.
 *
 *   executor.c         which due work is known, who is called when
 *   executor_call.c    one call, until it has its outcome
 *   executor_database.c  the call itself, of a branch that is a database
 *   executor_manager.c   of one at a resource manager of Seata's clients
 *   executor_grpc.c    what is different by gRPC
 *   executor_form.c    its URL, headers and body
 *   answer.c           what the answer says
 *   executor_report.c  outcomes on their way into the log
 *   host.c             queues by host and port, and when one is left alone
 *   host_path.c        paths of a host that are left alone by themselves
 *   participants.c     how hosts have answered, for people */
#ifndef NODE_EXECUTOR_PRIVATE_H
#define NODE_EXECUTOR_PRIVATE_H

#include <assert.h>
#include <stdbool.h>
#include <stdint.h>

#include "common/codec/command.h"
#include "node/databases/databases.h"
#include "node/executor/caller.h"
#include "node/executor/executor.h"
#include "node/executor/participants.h"
#include "node/executor/signature.h"
#include "node/executor/simulate.h"
#include "node/executor/span_ids.h"

#define TABLE_SIZE      16384u
#define HOST_TABLE_SIZE 4096u
/* Pieces of work in memory: under way, waiting for a slot or for their report. */
#define KNOWN_MAX       8192u
#define REPORT_RETRY_MS 20u
static_assert((TABLE_SIZE & (TABLE_SIZE - 1)) == 0 && (HOST_TABLE_SIZE & (HOST_TABLE_SIZE - 1)) == 0,
              "masks");

enum call_state { CALL_QUEUED, CALL_CALLING, CALL_GATHERED, CALL_REPORTING, CALL_UNREPORTED };

enum breaker { BREAKER_CLOSED, BREAKER_OPEN, BREAKER_HALF_OPEN };

enum host_list {
    HOSTS_NOWHERE,
    HOSTS_OPEN,    /* left alone, in the order in which that ends */
    HOSTS_HUNGRY,  /* room, and work that was passed over */
    HOSTS_SEEKING, /* the refilling walk is looking for that work */
    HOSTS_IDLE,    /* nothing to do, but failures to remember; the oldest first */
    HOST_LIST_NR
};

struct host_ends {
    struct host *first, *last;
    uint32_t n;
};

/* One host and port; or one path of it that fails and is therefore judged apart (host_path.c). */
struct host {
    struct host *next;                    /* in its bucket */
    struct host *whole;                   /* of a path: its host; else NULL */
    struct host *paths, *path_next;       /* of a host: its paths; of a path: the next one */
    uint32_t paths_n;                     /* of a host: how many these are */
    uint32_t kin;                         /* of a host: the same and those that were merged, but have calls */
    uint32_t all_calling;                 /* of a host: with those of its paths */
    bool merged;                          /* of a path: another one has taken its place */
    struct host *ready_prev, *ready_next; /* ring of hosts that have both a queue and a free slot */
    bool ready;
    struct call *first, *last; /* queue */
    uint32_t calling, queued;
    enum breaker breaker;
    uint32_t failures;      /* calls in a row without an answer */
    uint64_t open_until_ms; /* loop time, while OPEN */
    int64_t skipped_us;     /* due time of the first piece that was passed over; INT64_MAX: none was */
    enum host_list list;
    struct host *list_prev, *list_next;
    uint32_t name_size;
    char name[]; /* "http://host:port", lower case; behind it the path as written */
};

/* One piece of work in memory. */
struct call {
    struct executor *ex;
    struct call *next;       /* in its bucket */
    struct call *queue_next; /* in its host's queue; among those `waiting`; of reports: gathered, of one
                                command, unreported */
    struct call *queue_prev; /* in its host's queue */
    struct host *host;       /* while QUEUED or CALLING */
    enum call_state state;
    enum sm_op op;
    uint32_t attempt;
    int64_t started_us;  /* monotonic */
    struct span_ids ids; /* while CALLING, if calls are traced */
    enum sm_style style; /* while CALLING, and `jsonrpc` and `grpc` */
    bool jsonrpc, grpc;
    uint8_t fault; /* enum simulate_fault, of this call; `rule` injected it */
    uint32_t rule;
    uint64_t until_ms; /* loop time at which a simulated time limit ends */
    enum sm_outcome outcome;
    enum sm_certainty certainty; /* of a SUCCESS */
    uint32_t retry_after_ms;     /* what the participant asked for */
    bool urgent;                 /* somebody waits for the report */
    bool ahead;                  /* it was made before its row was there: call_go_on() */
    int64_t due_us;
    int64_t held_us; /* when what waits for the end of this call is due: another row of the branch; or
                      * INT64_MAX */
    char error[CALLER_ERROR_BYTES_MAX];
    struct caller_call *http; /* while CALLING; of a database `database` instead */
    struct databases_request *database;
    bool prepares;        /* it is the try of a service for a branch at a database */
    uint32_t ordinal;     /* of that branch */
    void *manager;        /* of a resource manager likewise */
    int64_t forgotten_us; /* as in struct sm_work */
    bool saga;            /* it is the engine of one of Seata's sagas */
    enum sm_turn turn;    /* of its answer */
    uint32_t key_size;    /* of the place in the work index: due, xid, branch */
    uint32_t xid_at, xid_size, branch_at, branch_size;
    uint32_t place_size; /* where it goes: struct place, behind the key */
    uint8_t key[];
};

struct executor {
    struct executor_config config;
    struct caller *caller;
    uv_timer_t timer;
    bool running, closing, timer_closed, caller_closed;
    bool draining; /* while running: nothing further is called */
    bool dirty;    /* a pass is wanted */
    bool polls;    /* as of the last wake-up: sm_polls() */
    bool in_pass;
    struct sm_work_cursor place; /* of the pass */
    int64_t pass_us;             /* due time of the piece it saw last */
    int64_t pass_from_us;        /* log time when it began */
    bool in_refill, refill_all;  /* the other walk, for hosts that have room again; `all`: to the very end */
    struct sm_work_cursor refill_place;
    int64_t refill_us;   /* due time of the piece it saw last */
    int64_t homeless_us; /* due time of the first piece passed over because there were too many hosts */
    int64_t next_due_us; /* of the first piece behind it */
    struct call *table[TABLE_SIZE];
    uint32_t known;
    struct caller_call *spare; /* for the next calls, by `data` */
    uint32_t spares;
    struct host *hosts[HOST_TABLE_SIZE];
    struct host *ready; /* ring: whose turn it is */
    struct host_ends lists[HOST_LIST_NR];
    struct call *waiting; /* calls that only pretend, until their time limit */
    struct call *unreported;
    uint64_t report_again_ms; /* loop time, when there are unreported ones */
    struct call *gathered;    /* reports that wait for company; `gathered_last` is where the next one goes */
    struct call **gathered_last;
    uint32_t gathered_n;
    size_t gathered_bytes;
    bool gathered_urgent, gathered_hasty; /* hasty: an urgent one of a service */
    uint64_t gathered_ms;                 /* loop time of the first */
    struct codec_writer report;
    struct executor_metrics metrics;
    struct participants participants;
    void (*closed)(void *data);
    void *closed_data;
};

static_assert(EXECUTOR_FAULTS == SIMULATE_FAULT_NR, "a count for each fault");

static inline uint32_t hash_bytes(uint32_t h, const void *data, size_t size)
{
    const uint8_t *p = data; /* FNV-1a */
    for (size_t i = 0; i < size; i++)
        h = (h ^ p[i]) * 16777619u;
    return h;
}

static inline struct assent_bytes call_xid(const struct call *c)
{
    return (struct assent_bytes){c->key + c->xid_at, c->xid_size};
}

static inline struct assent_bytes call_branch(const struct call *c)
{
    return (struct assent_bytes){c->key + c->branch_at, c->branch_size};
}

/* Where a call goes: scheme and authority in lower case, then the path as written, without a query.  A
 * resource keeps its name as it is. */
struct place {
    uint32_t size, host_size;
    char text[ASSENT_URL_BYTES_MAX];
};

static inline struct assent_bytes call_place(const struct call *c)
{
    return (struct assent_bytes){c->key + c->key_size, c->place_size};
}

/* ---- executor.c: due work and time ---- */

/* Look again in `ms` milliseconds at the latest. */
void wake_in(struct executor *ex, uint64_t ms);
/* Microseconds since 1970; never behind the log's time. */
int64_t executor_now_us(const struct executor *ex);
int64_t executor_wall_us(const struct executor *ex);
/* Walk again from there, or from the start of a walk under way if that is earlier. */
void pass_again(struct executor *ex, int64_t due_us);
/* The try of a database has succeeded: call the next database at once, while the log learns of the first.
 * False: its turn has to come by the log. */
bool call_go_on(const struct call *done);
/* Forget a piece of work that is in no queue. */
void call_free(struct call *c);
/* What `http` of a call pointed to; may be NULL. */
void http_free(struct executor *ex, struct caller_call *http);
void http_free_spare(struct executor *ex);
/* The timer goes when the last outcome has come; its callback, on a later turn, frees the executor, so that
 * whoever tells an outcome may go on using it. */
void close_when_idle(struct executor *ex);

/* ---- executor_call.c ---- */

/* Start the call of loaded work; takes a slot of its host. */
void call_start(struct call *c, struct host *h, const struct sm_work *work);
/* End the simulated calls whose time limit is over. */
void calls_pretend(struct executor *ex);
/* The answer is there, and judged: report it.  `error` is copied. */
void call_answered(struct call *c, enum sm_outcome outcome, const char *error);
/* Before it: the branch has ended against the decision, or nothing proves how.  Logs `why`. */
void call_set_certainty(struct call *c, enum sm_certainty certainty, const char *why);

/* ---- executor_database.c: calls to branches that are databases ---- */

/* Tries wait there for locks that only confirms and cancels set free: they have slots of their own. */
void database_try_place(struct place *place);
/* Call it.  NULL, or why the call cannot be made. */
const char *database_call(struct call *c, const struct sm_work *work, uint32_t timeout_ms);
/* A service has answered success to its try: the call ends by whether the branch is prepared. */
void database_verify_try(struct call *c);

/* ---- executor_manager.c: calls to resource managers of Seata's clients ---- */

bool manager_url(struct assent_bytes url);
/* Call it.  NULL, or why the call cannot be made. */
const char *manager_call(struct call *c, const struct sm_work *work, uint32_t timeout_ms);

/* ---- executor_form.c: what a call looks like ---- */

/* Large; on the stack while a call starts. */
struct call_form {
    struct caller_request request; /* borrows from here and from the work */
    struct caller_header headers[CALLER_HEADERS_MAX];
    char token[24], attempt[16], grpc_timeout[16], signature[SIGNATURE_BYTES_MAX];
    char incarnation[INCARNATION_DIGITS + 1];
    size_t ids_size;
    char ids[3 * (STORED_XID_BYTES_MAX + ASSENT_NAME_BYTES_MAX)]; /* encoded ones */
    size_t url_size;
    char url[CALLER_URL_BYTES_MAX];
    char *secrets; /* values of headers that were sealed; NULL: none */
    size_t secrets_size;
    char why[80];
    char *body;   /* NULL: the payload is the body */
    bool jsonrpc; /* the answer must be a JSON-RPC one */
};
/* ASSENT_INVALID with a sentence in `why` (static, or the form's): the call cannot be made.  Close it
 * after any outcome. */
int call_form_open(struct call_form *f, const struct executor *ex, const struct sm_work *work,
                   const char **why);
void call_form_close(struct call_form *f);
/* Add a header that is not there yet. */
void call_form_header(struct call_form *f, struct assent_bytes name, struct assent_bytes value);
/* Open `text` if it is sealed; `out` has room for it.  False: a sentence in `why`. */
bool call_unseal(const struct executor *ex, struct assent_bytes ns, struct assent_bytes *text, uint8_t *out,
                 char *why, size_t why_size);

/* ---- executor_grpc.c: calls to methods of services, grpc://HOST:PORT/package.Service/Method ---- */

bool grpc_url(struct assent_bytes url);
/* URL, body and headers of the protocol; as call_form_open(). */
int grpc_form(struct call_form *f, const struct sm_work *work, const char **why);
/* The message in such a body. */
struct assent_bytes grpc_message_of(struct assent_bytes body);
/* What the answer means; `status`: of HTTP.  Unless it is SUCCESS, `error` gets a sentence. */
enum sm_outcome grpc_outcome(const struct call *c, int status, char error[CALLER_ERROR_BYTES_MAX]);

/* ---- executor_report.c ---- */

/* Gather what came of the call, its outcome and error, for the next command. */
void call_report(struct call *c);
/* Propose what was gathered, if its time has come; all of it, now. */
void reports_turn(struct executor *ex);
void reports_flush(struct executor *ex);
/* Gather again what was not taken. */
void report_again(struct executor *ex);

/* ---- host.c: who is called next, hosts taking turns ---- */

void place_of(struct assent_bytes url, struct place *place);
/* The host of a place, made when it is new, or its path that is judged apart.  NULL: there are too many. */
struct host *host_get(struct executor *ex, const struct place *place);
bool hosts_full(const struct executor *ex);
/* After its queue or its calls changed.  Keeps ring and lists right; forgets a host nobody needs, so `h` may
 * be gone. */
void host_update(struct executor *ex, struct host *h);
/* May another piece of its work be in memory?  May another call start? */
bool host_has_room(const struct executor *ex, const struct host *h);
bool host_has_slot(const struct executor *ex, const struct host *h);
/* A piece of its work was passed over, by the walk that refills or by the other one. */
void host_skip(struct executor *ex, struct host *h, int64_t due_us, bool refill);
/* The hungry ones are seeking now: where to begin, INT64_MAX when there are none. */
int64_t hosts_seek(struct executor *ex);
/* The walk is over. */
void hosts_sought(struct executor *ex);
/* Queue `c`, last. */
void host_push(struct executor *ex, struct host *h, struct call *c);
/* Take the first out of the queue; host_update() is the caller's. */
struct call *host_pop(struct executor *ex, struct host *h);
/* Take `c` out of its queue and forget it. */
void host_drop(struct executor *ex, struct call *c);
/* A call takes a slot, or gives it back. */
void host_take_slot(struct host *h);
void host_give_slot(struct host *h);
/* What the end of a call says of its host. */
enum host_answer {
    HOST_ANSWERS,   /* whatever it says */
    HOST_IS_SILENT, /* it took the request, and gave no answer, or 502, 503 or 504: so is what lies behind */
    HOST_IS_GONE    /* it did not even take the request */
};
/* A call came to its end, and is still counted.  May send queues back to the store. */
void host_judge(struct executor *ex, struct call *c, enum host_answer answer);
/* Hosts that were left alone long enough may be tried again. */
void hosts_turn(struct executor *ex);
/* Forget all, without a look at their queues. */
void hosts_clear(struct executor *ex);

/* What host_path.c needs of it.  The entry of a name; NULL: there is none.  Make one; NULL: there are too
 * many. */
struct host *host_named(struct executor *ex, const char *name, size_t size);
struct host *host_new(struct executor *ex, const char *name, size_t size);
/* Out of its queue, not forgotten. */
void queue_remove(struct executor *ex, struct host *h, struct call *c);
/* What waits in memory goes back to being due work in the store. */
void queue_return(struct executor *ex, struct host *h);
void list_move(struct executor *ex, struct host *h, enum host_list to);
void breaker_move(struct executor *ex, struct host *h, enum breaker to);
/* Somebody answered: it is not left alone.  `h` may be gone. */
void host_answered(struct executor *ex, struct host *h);
/* So many calls more had no answer. */
void host_failed(struct executor *ex, struct host *h, uint32_t times);

/* ---- host_path.c ---- */

/* The path of `whole` that covers the place; NULL: none does. */
struct host *path_find(const struct host *whole, struct assent_bytes place);
/* A call to the place was answered; or it was not, and what lies behind the host is to blame. */
void path_answered(struct executor *ex, struct host *whole, struct assent_bytes place);
void path_failed(struct executor *ex, struct host *whole, struct assent_bytes place);
/* The host itself is left alone: its paths are one with it again. */
void paths_join(struct executor *ex, struct host *whole);
/* An entry of a path goes. */
void path_forget(struct host *h);

#endif /* NODE_EXECUTOR_PRIVATE_H */
