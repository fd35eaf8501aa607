/* Performs the calls that applied commands have planned: reads due work from the state machine, calls the
 * branches over HTTP, or their databases (databases.h), and proposes what came of it.
 *
 * Runs on the leader only.  Nothing it knows is needed by its successor: a new leader reads the same work and
 * goes on at once.  So a call may happen twice (never twice at a time by one leader), which is why each
 * carries what a participant needs to recognise it:
 *
 *   Assent-Xid, Assent-Branch   the branch; "00" of a call of the transaction as a whole
 *   Assent-Namespace            of the xid, when it is not the default one
 *   Assent-Encoding             "percent" when these three are percent-encoded, as some ids need it
 *   Assent-Incarnation          tells transactions of the same xid apart, if this one has an incarnation
 *   Assent-Op                   "confirm", "cancel", "action", "compensate", "try", "query" or "callback"
 *   Assent-Token                fencing token in decimal; larger for later decisions: refuse older ones
 *   Assent-Attempt              0 for the first call
 *   Assent-Mode                 the transaction's, unless the call goes to a broker
 *   Assent-Action               "SUCCESS" in a compensation whose action has succeeded
 *   Assent-Acknowledged         "true" in the compensation of a step that has no action
 *   traceparent                 as given with the begin, or the span of this call (span_ids.h)
 *
 * followed by the branch's own headers and those of the transaction; the body is the payload.  Transactions
 * of DTM's style are called as DTM calls (executor_form.c), those headers included.
 * docs/modes/participants.md
 * says what an answer means.
 *
 * The way back of a branch (compensate, cancel) never starts while this leader's call of its way forward
 * (action, try) is under way: it ends first, at its time limit at the latest.  So does a try before its
 * confirm, should an operator have passed over it.
 *
 * All on the loop thread. */
#ifndef NODE_EXECUTOR_H
#define NODE_EXECUTOR_H

#include <stdbool.h>
#include <stdint.h>
#include <uv.h>

#include "node/executor/brokers/brokers.h"
#include "node/executor/discovery/discovery_config.h"
#include "statemachine/waits.h"

struct databases;
struct executor;
struct networks;
struct seal;
struct signature_keys;
struct simulate;
struct span_ids;

/* A fault that was injected into a call (simulate.h), for the log; borrowed. */
struct executor_fault {
    struct assent_bytes xid, branch;
    const char *op, *fault;
    uint32_t rule; /* 0 for the first */
    bool crash;    /* the process must end now; if the callback returns, the call counts as failed */
};

/* A call that did not succeed, for the log; borrowed. */
struct executor_failure {
    struct assent_bytes xid, branch;
    const char *op, *error;
    uint32_t attempt;
    bool ongoing; /* it only has to be made again: the participant is at work */
};

/* What a resource manager answered; `status` and `branch_status` as in managers.h.  `error` is borrowed, or
 * NULL. */
typedef void (*executor_manager_cb)(void *call, int status, uint8_t branch_status, const char *error);

/* A call that has ended, for tracing systems; borrowed. */
struct executor_called {
    struct assent_bytes xid, branch;
    struct assent_bytes
        place; /* where it went: "http://host:port/path" in lower case but for the path, without a
                                * query */
    const char *op, *error;
    uint32_t attempt;
    enum sm_outcome outcome;
    int64_t started_us, took_us; /* since 1970; how long */
    const struct span_ids *ids;
};

#define EXECUTOR_CAPACITY 16384u
/* Memory that is assumed for a call in progress.  One with a larger payload counts as several. */
#define EXECUTOR_CALL_BYTES 65536u

struct executor_config {
    uv_loop_t *loop;
    struct sm *sm;
    uint32_t
        in_flight_max;     /* calls at a time; 0: up to `capacity`, of which a part is kept for small flows */
    uint32_t per_host_max; /* calls at a time to one host and port; 0: adaptive for each path (window.h) */
    /* 0: the default */
    uint32_t capacity;   /* calls that memory and descriptors allow, EXECUTOR_CAPACITY */
    uint32_t hosts_max;  /* routes (schedule.h) at a time, 16,384; others wait until one is forgotten */
    uint32_t timeout_ms; /* of a call whose branch names none, 10,000; of DTM's style 3,000 always */
    uint32_t manager_timeout_ms; /* the least of that for a resource manager of Seata's clients */
    /* After so many calls of a host in a row without an answer (or with 502, 503 or 504) it is left alone for
     * so long, and then tried with one call.  Its due work waits meanwhile, without an attempt and without a
     * place in memory.  0 failures: no host is ever left alone; 0 ms: 5,000. */
    uint32_t breaker_failures, breaker_open_ms;
    const char *ca_file; /* PEM, of https branches, in place of the system's; NULL: the system's */
    const char *cert_file, *key_file; /* PEM, shown to https branches that ask; NULL: nothing */
    const struct networks *networks;  /* where calls may go; borrowed as `databases`; may be NULL */
    bool verify_nobody;               /* take any certificate of https branches */
    const struct seal *seal; /* opens payloads and headers; borrowed likewise; NULL: there are no keys */
    struct discovery_config discovery;
    /* Taken always; NULL: none. */
    struct signature_keys *keys; /* calls below their prefixes are signed */
    struct simulate *simulate;
    /* Calls branches whose URLs begin with xa:// or at://.  Borrowed until the executor is gone; NULL: such
     * calls fail, and are made again. */
    struct databases *databases;
    /* Delivers messages to kafka:// and rabbitmq:// URLs; likewise.  The functions are brokers_publish() and
     * brokers_drop(), given here so that the executor links without the client libraries. */
    struct brokers *brokers;
    struct broker_request *(*publish)(struct brokers *brokers, const struct sm_resource *resource,
                                      const struct broker_message *message, uint32_t timeout_ms,
                                      brokers_cb cb, void *data, const char **why);
    void (*drop_publication)(struct broker_request *request);

    /* A report nobody waits for may wait so long, while other calls are under way or due, to share a command
     * with theirs; 0: it never waits. */
    uint32_t report_lazy_ms;

    void *data; /* of the callbacks */
    /* Propose `command` (BRANCH_REPORTS, borrowed until return).  Zero: executor_reported(ticket) follows
     * exactly once, later, also when leadership is lost or the log is closed.  Non-zero (ASSENT_BUSY, ...):
     * it never follows, and the executor tries again. */
    int (*propose)(void *data, struct assent_bytes command, void *ticket);
    /* Have a resource manager of Seata's clients finish a branch, whose URL begins with seata://.  What is
     * needed of `work` is copied.  `cb` fires exactly once, later, unless the request that is given is
     * dropped before.  NULL: it cannot be asked for.  Both may be missing: such calls fail, and are made
     * again. */
    void *(*manager_call)(void *data, const struct sm_work *work, uint32_t timeout_ms, executor_manager_cb cb,
                          void *call);
    void (*manager_drop)(void *data, void *request);
    /* Optional: a call did not succeed. */
    void (*failed)(void *data, const struct executor_failure *failure);
    /* Optional: a database had ended the branch in another way than decided, or nobody can tell how; `error`
     * says it.  The call counts as done. */
    void (*heuristic)(void *data, const struct executor_failure *what);
    /* Optional: a call has ended whose span somebody wants to see (span_ids.h).  With it participants are
     * told of the call's span as the parent of theirs, else of what came with the begin. */
    void (*called)(void *data, const struct executor_called *call);
    /* Optional: any call has ended.  `xid` is as stored; the texts are borrowed. */
    void (*count_call)(void *data, struct assent_bytes xid, struct assent_bytes business_type,
                       struct assent_bytes host, enum sm_outcome outcome, int64_t took_us);
    /* Of a development node: the first attempt of a message, or of a saga's step at a broker, begins.  With
     * it, a broker that is not registered accepts everything. */
    void (*sending)(void *data, const struct sm_work *work);
    /* Optional: the value of the header Assent-Caller, which every HTTP and gRPC call carries. */
    const char *(*get_mark)(void *data);
    uint32_t span_sample; /* percent of the transactions that came without a traceparent */
    /* Required with `simulate`: a fault was injected. */
    void (*simulated)(void *data, const struct executor_fault *fault);
    /* Optional: the time on the scale of due times, microseconds; the wall clock if absent. */
    int64_t (*now_us)(void *data);
    /* Optional: microseconds since 1970, for participants to see; `now_us` if absent. */
    int64_t (*wall_us)(void *data);
};

/* Copies `config`.  ASSENT_NOMEM. */
int executor_open(struct executor **ex, const struct executor_config *config);
/* Stops; `cb` fires later, when no report waits for its outcome and no handle is left; then the executor is
 * gone. */
void executor_close(struct executor *ex, void (*cb)(void *data), void *data);

/* This node leads, and has applied everything earlier leaders committed. */
void executor_start(struct executor *ex);
/* Before a stop: make no further calls.  Those under way go on, and what comes of them is reported. */
void executor_drain(struct executor *ex);
/* Is no call under way, and none unreported? */
bool executor_drained(const struct executor *ex);
/* It does not lead any more: calls under way are cut off, nothing further is reported. */
void executor_stop(struct executor *ex);
/* Something was applied: there may be new work.  Cheap; call it after each batch. */
void executor_kick(struct executor *ex);
/* The outcome of a proposal: ASSENT_OK or a refusal when it was applied, an operating error otherwise.
 * `counted`: of ASSENT_OK, how many of its reports the answer says were no refusals. */
void executor_reported(struct executor *ex, void *ticket, int code, uint64_t counted);

/* The rules for simulated faults that it was opened with; the caller may replace them. */
struct simulate *executor_get_simulation(struct executor *ex);
const struct signature_keys *executor_get_signing_keys(const struct executor *ex); /* NULL: none */

/* `service` is what the library at that URL calls itself, unless there is an `error`.  Both are borrowed. */
typedef void (*executor_probe_cb)(void *data, struct assent_bytes service, const char *error);
/* Call the path of probes below a service's URL.  Zero: `cb` fires once, at the latest in executor_close().
 * INVALID: it is no such URL. */
int executor_probe_service(struct executor *ex, struct assent_bytes base, executor_probe_cb cb, void *data);

/* Latency of calls: bucket i counts those of at most 2^i milliseconds, the last one all others; not
 * cumulative. */
#define EXECUTOR_BUCKETS 16
#define EXECUTOR_FAULTS  7 /* SIMULATE_FAULT_NR */
struct executor_metrics {
    uint64_t calls, failures;             /* finished calls; of these, without success or progress */
    uint64_t refusals;                    /* of the failures: the participant said no */
    uint64_t reports_retried;             /* reports that had to be proposed again */
    uint64_t report_commands;             /* commands that carried reports */
    uint32_t in_flight, queued;           /* calls under way; due calls that wait in memory */
    uint32_t reporting;                   /* finished calls whose report is not applied yet */
    uint32_t hosts;                       /* hosts with any of these, or with something to remember */
    uint32_t hosts_open;                  /* of these, left alone by the breaker */
    uint32_t hosts_half_open;             /* and tried with one call */
    uint32_t paths_open, paths_half_open; /* of these two, breakers of single paths */
    uint64_t breaker_opened;              /* times a host was left alone */
    uint32_t routes_overloaded;           /* whose limit is lowered by overload */
    uint64_t simulated[EXECUTOR_FAULTS];  /* injected faults by enum simulate_fault */
    uint64_t latency[EXECUTOR_BUCKETS + 1];
    uint64_t latency_sum_us;
    uint64_t delay[EXECUTOR_BUCKETS + 1]; /* from the due time to the start */
    uint64_t delay_sum_us;
};
void executor_metrics(const struct executor *ex, struct executor_metrics *out);
/* busy_time_read_ns() of the thread that performs the calls. */
uint64_t executor_read_busy_ns(const struct executor *ex);
/* Due calls that have not started, in memory or in the store; 0 while this node does not lead. */
uint64_t executor_count_backlog(const struct executor *ex);

/* As sm_find_waits(), with the reason and the target of each call. */
void executor_find_waits(struct executor *ex, struct assent_bytes xid, uint32_t *budget, sm_wait_cb cb,
                         void *data);

#define EXECUTOR_OPEN_PATHS_MAX 16
/* How a host that takes part stands.  A breaker that no transaction waits for counts as closed. */
struct executor_participant {
    struct assent_bytes name; /* "http://host:port", "xa://resource"; borrowed */
    const char *breaker;      /* "CLOSED", "OPEN": left alone for a while, "HALF_OPEN": tried with one call */
    uint64_t calls, failures; /* since this node leads; without a success, a refusal or progress */
    uint64_t failures_in_row;
    uint64_t recent_us, longest_us, idle_ms;
    uint32_t in_flight, queued;
    uint32_t open_paths_n;
    struct assent_bytes open_paths[EXECUTOR_OPEN_PATHS_MAX]; /* whose own breaker is not closed; borrowed */
};
/* Tell of up to 256 of them, in no order; none while this node does not lead.  With `ns`, only the
 * calls for that namespace are counted. */
void executor_participants(struct executor *ex, const struct assent_bytes *ns,
                           void (*tell)(void *data, const struct executor_participant *participant),
                           void *data);

#endif /* NODE_EXECUTOR_H */
