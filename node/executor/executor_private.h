/* What the files of the executor share: the pieces of work in memory and the hosts they wait for.
 *
 *   executor.c         which due work is known, who is called when
 *   executor_call.c    one call, until it has its outcome
 *   executor_database.c  the call itself, of a branch that is a database
 *   executor_manager.c   of one at a resource manager of Seata's clients
 *   executor_broker.c    of a message to Kafka or RabbitMQ
 *   executor_restored.c  whether a lost cluster has delivered a message of the backup
 *   executor_form.h    its request, and what the response means
 *   executor_report.c  outcomes on their way into the log
 *   schedule.h         queues, fairness, limits and circuit breakers
 *   participants.c     how hosts have answered, for people */
#ifndef NODE_EXECUTOR_PRIVATE_H
#define NODE_EXECUTOR_PRIVATE_H

#include <assert.h>
#include <stdbool.h>
#include <stdint.h>

#include "common/call/signature.h"
#include "common/codec/commands/all.h"
#include "node/base/json.h"
#include "node/databases/databases.h"
#include <sys/queue.h>

#include "node/executor/executor.h"
#include "node/executor/format/executor_form.h"
#include "node/executor/participants.h"
#include "node/executor/schedule.h"
#include "node/executor/simulate.h"
#include "node/executor/span_ids.h"
#include "node/executor/transport/caller.h"

#define TABLE_SIZE 16384u
/* Pieces of work in memory: under way, waiting for a slot or for their report. */
#define KNOWN_MAX       131072u
#define REPORT_RETRY_MS 20u
static_assert((TABLE_SIZE & (TABLE_SIZE - 1)) == 0, "a mask");

enum call_state { CALL_QUEUED, CALL_CALLING, CALL_GATHERED, CALL_REPORTING, CALL_UNREPORTED };

/* One piece of work in memory. */
struct call {
    struct executor *ex;
    struct call *next;       /* in its bucket */
    struct call *queue_next; /* in its flow's queue; among those `waiting`; of reports: gathered, of one
                                command, unreported */
    struct call *queue_prev; /* in its flow's queue */
    struct flow *flow;       /* while QUEUED or CALLING */
    enum priority priority;  /* while QUEUED */
    struct slot slot;        /* while CALLING */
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
    enum sm_certainty certainty; /* of a SUCCESS, or of a try */
    uint32_t retry_after_ms;     /* what the participant asked for */
    enum reported_work work;     /* of a cancel or a compensation */
    bool urgent;                 /* somebody waits for the report */
    bool ahead;                  /* it was made before its row was there: call_go_on() */
    int64_t due_us;
    int64_t held_us; /* when what waits for the end of this call is due: another row of the branch; or
                      * INT64_MAX */
    char *error;     /* from malloc; NULL: none.  Read it with call_error() */
    char *result;    /* from malloc; the value of struct sm_result */
    uint32_t result_size;
    enum sm_result_kind result_kind;
    struct caller_call *http; /* while CALLING; of a database `database` instead */
    struct databases_request *database;
    struct broker_request *broker;
    struct discovery_call *discovered; /* instead of `http`, for a service URL */
    bool undoes_success;               /* a compensation whose action has succeeded */
    bool delivers_message;             /* a message's step, whose receiver need only accept it */
    bool is_step;                      /* a callback of a declared step */
    bool awaits_consumer;              /* a saga's step at a broker, whose confirmation only accepts it */
    bool keeps_result;                 /* its response is a step result */
    bool prepares;                     /* it is the try of a service for a branch at a database */
    uint32_t ordinal;                  /* of that branch */
    void *manager;                     /* of a resource manager likewise */
    int64_t forgotten_us;              /* as in struct sm_work */
    bool saga;                         /* it is the engine of one of Seata's sagas */
    enum sm_turn turn;                 /* of its answer */
    uint32_t key_size;                 /* of the place in the work index: due, xid, branch */
    uint32_t xid_at, xid_size, branch_at, branch_size;
    uint32_t place_size;        /* where it goes: struct place, behind the key */
    uint8_t business_type_size; /* while CALLING */
    uint8_t business_type[ASSENT_NAME_BYTES_MAX];
    uint8_t key[];
};

struct executor {
    struct executor_config config;
    struct caller *caller;
    struct discovery *discovery;
    LIST_HEAD(, probe) probes;
    uv_timer_t timer;
    bool running, closing, timer_closed, caller_closed;
    bool draining; /* while running: nothing further is called */
    bool dirty;    /* a pass is wanted */
    bool polls;    /* as of the last wake-up: sm_polls() */
    bool in_pass;
    struct sm_work_cursor place; /* of the pass */
    int64_t pass_us;             /* due time of the piece it saw last */
    int64_t pass_from_us;        /* log time when it began */
    bool in_refill, refill_all;  /* the other walk, for queues that have room again; `all`: to the very end */
    struct sm_work_cursor refill_place;
    int64_t refill_us;   /* due time of the piece it saw last */
    int64_t homeless_us; /* due time of the first piece passed over because there were too many flows */
    int64_t next_due_us; /* of the first piece behind it */
    struct call *table[TABLE_SIZE];
    uint32_t known;
    struct caller_call *spare; /* for the next calls, by `data` */
    uint32_t spares;
    struct schedule schedule;
    struct call *waiting; /* calls that only pretend, until their time limit */
    struct call *unreported;
    uint64_t report_again_ms; /* loop time, when there are unreported ones */
    struct call *gathered;    /* reports that wait for company; `gathered_last` is where the next one goes */
    struct call **gathered_last;
    uint32_t gathered_n;
    size_t gathered_bytes;
    bool gathered_urgent, gathered_hasty; /* hasty: an urgent one of a service */
    bool gathered_quick;                  /* one is of a call within SLOW_CALL_US */
    uint64_t gathered_ms;                 /* loop time of the first */
    struct codec_writer report;
    struct executor_metrics metrics;
    struct participants participants;
    struct participants by_namespace; /* named by the namespace, NAMESPACE_MARK and the host */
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

static inline const char *call_error(const struct call *c)
{
    return c->error != NULL ? c->error : "";
}

static inline struct assent_bytes call_branch(const struct call *c)
{
    return (struct assent_bytes){c->key + c->branch_at, c->branch_size};
}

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
/* Start a call that was taken from the flow's queue, or free it if its work is gone.  Returns the size of the
 * payload. */
size_t call_start_queued(struct call *c, struct flow *f);
/* The call of the work's branch for `op`, if it is in memory. */
struct call *call_find(struct executor *ex, const struct sm_work *work, enum sm_op op);
/* Forget a piece of work that is in no queue. */
void call_free(struct call *c);
/* What `http` of a call pointed to; may be NULL. */
void http_free(struct executor *ex, struct caller_call *http);
void http_free_spare(struct executor *ex);
/* The timer goes when the last outcome has come; its callback, on a later turn, frees the executor, so that
 * whoever tells an outcome may go on using it. */
void close_when_idle(struct executor *ex);

/* ---- executor_call.c ---- */

/* Start the call of loaded work; takes a slot. */
void call_start(struct call *c, struct flow *f, const struct sm_work *work);
/* Make the call, which has its slot. */
void call_perform(struct call *c, const struct sm_work *work);
/* The time limit of the call of loaded work. */
uint32_t call_timeout_ms(const struct executor *ex, const struct sm_work *work);
struct call_form_options call_make_form_options(const struct executor *ex, const struct sm_work *work);
uint64_t call_elapsed_us(const struct call *c);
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

/* ---- executor_broker.c: messages to brokers ---- */

/* Publish it.  NULL, or why the call cannot be made, perhaps in `why`. */
const char *broker_call(struct call *c, const struct sm_work *work, uint32_t timeout_ms, char *why,
                        size_t why_size);

/* ---- executor_restored.c ---- */

/* False: the call needs no check.  Otherwise it is performed or ended later. */
bool restored_check_row(struct call *c, const struct sm_work *work);

/* ---- executor_report.c ---- */

/* Gather what came of the call, its outcome and error, for the next command. */
void call_report(struct call *c);
/* Propose what was gathered, if its time has come; all of it, now. */
void reports_turn(struct executor *ex);
void reports_flush(struct executor *ex);
/* Gather again what was not taken. */
void report_again(struct executor *ex);

/* ---- executor_probe.c ---- */

void probe_cancel_all(struct executor *ex);

#endif /* NODE_EXECUTOR_PRIVATE_H */
