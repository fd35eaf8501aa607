/* Which due call starts next.  Private to the executor.
 *
 *   host     scheme, host and port                 circuit breaker; a fixed limit, if one is configured
 *   route    a path of it, with ids left out       circuit breaker; an adaptive limit (window.h)
 *   flow     a namespace's calls to a route        two queues: of started transactions, and of new ones
 *
 * Routes of a host that shed calls may be one service, so they also share a second window.  Within it started
 * transactions go first.
 *
 * Calls whose time limit is shorter than the default (branch-timeout-ms) have routes of their own for each
 * namespace, so that their timeouts affect nobody else.
 *
 *   host.c        finds, creates and forgets these objects; circuit breakers
 *   schedule.c    queues, and the choice among the flows
 *   call_limit.c  the operator's limits for URL prefixes
 *   pause.c       the operator's pauses
 *   waits.c       which of these holds a call back, for operators
 *
 * Decisions depend only on the order of events and on the loop's time, so the simulator can replay them. */
#ifndef NODE_SCHEDULE_H
#define NODE_SCHEDULE_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

#include "common/codec/commands/all.h"
#include "node/executor/executor.h"
#include "node/executor/place.h"
#include "node/executor/window.h"

#define ENTRY_TABLE_SIZE 4096u
#define SLOW_CALL_US     100000u

struct call;
struct pause;

/* First member of everything in the scheduler's hash table. */
struct entry {
    struct entry *next; /* in its bucket */
    struct entry *owner;
    struct assent_bytes key; /* unique for the owner */
    uint32_t hash;
    uint32_t users; /* entries that it owns; of a tenant: its flows */
};

enum breaker_state { BREAKER_CLOSED, BREAKER_HALF_OPEN, BREAKER_OPEN };

struct breaker {
    uint32_t failures; /* calls in a row without an answer */
    uint64_t until_ms; /* open before that loop time, half-open after it; 0: closed */
    uint32_t xid_size; /* of the transaction whose call failed last, as stored */
    uint8_t xid[STORED_XID_BYTES_MAX];
};

struct host {
    struct entry entry; /* "http://host:port" */
    TAILQ_ENTRY(host) link;
    TAILQ_HEAD(, route) routes;
    uint32_t routes_n;
    struct breaker breaker;
    uint32_t calling, queued;
    uint32_t calls_max; /* 0: the windows of its routes decide */
    bool has_reserve;   /* above `calls_max`, for other namespaces: common/share.h */
    struct {            /* of its routes that shed calls */
        struct window window;
        uint32_t routes, calling;
        uint64_t alive_until_ms; /* one of them has answered lately */
    } shedding;
};

struct route {
    struct entry entry; /* owned by its host; idle without users */
    TAILQ_ENTRY(route) link, idle_link;
    uint64_t idle_since_ms;
    struct breaker breaker;
    struct window window;
    uint32_t calling;
    uint32_t slow_calls;   /* its part of the schedule's */
    uint32_t calm;         /* answers since it shed a call */
    bool shed_last, sheds; /* its last call; it shares its host's second window */
    bool impatient;        /* for calls with a short time limit */
};

/* A namespace, as a whole or at one host. */
struct tenant {
    struct entry entry;
    uint32_t calling;
};

enum priority { PRIORITY_STARTED, PRIORITY_NEW, PRIORITY_NR };

/* Due work beyond a queue's share of memory stays in the store, and a walk fetches it later. */
struct queue {
    struct call *first, *last;
    uint32_t n;
    int64_t skipped_us; /* due time of the first piece left in the store; INT64_MAX: none */
    bool seeking;       /* the refilling walk is looking for that work */
};

enum flow_list {
    FLOWS_ACTIVE,   /* has work waiting, or has changed */
    FLOWS_SLEEPING, /* behind an open breaker */
    FLOWS_CALLING,  /* has only calls in progress */
    FLOW_LIST_NR
};

struct flow {
    struct entry entry; /* owned by its route */
    struct route *route;
    struct host *host;
    struct tenant *tenant, *host_tenant;
    struct call_limit *limit; /* of the longest matching prefix, while calls are queued; may be NULL */
    struct queue queues[PRIORITY_NR];
    uint32_t calling;
    uint64_t turn; /* `starts` at its last call */
    enum flow_list list;
    TAILQ_ENTRY(flow) link;
    struct flow *ready_next;
};

struct call_limit {
    struct call_limit *outer; /* of the next shorter prefix, which applies too */
    uint32_t calls_max, calling;
    uint64_t interval_ns, next_ns; /* between starts, 0: any rate; loop time of the next one */
    bool whole_host;               /* the prefix has no path */
    uint32_t size;
    char prefix[CALL_LIMIT_PREFIX_BYTES_MAX];
};

/* What a call in progress holds, and what its end is compared with. */
struct slot {
    struct call_limit *limit;
    uint32_t weight; /* its part of `load` */
    uint32_t timeout_ms;
    uint64_t answers; /* of the window when it started */
};

struct schedule {
    struct entry *entries[ENTRY_TABLE_SIZE];
    TAILQ_HEAD(, host) hosts;
    TAILQ_HEAD(, route) idle; /* oldest first */
    TAILQ_HEAD(, flow) flows[FLOW_LIST_NR];
    uint32_t routes_n, idle_n, flows_n;
    uint32_t seeking;          /* queues */
    uint32_t load;             /* calls in progress, by weight */
    uint32_t slow_calls;       /* in progress on routes that take longer than SLOW_CALL_US */
    uint64_t sleep_until_ms;   /* of the first sleeping flow */
    uint64_t starts;           /* of calls, so far */
    struct call_limit *limits; /* longest prefix first */
    uint32_t limits_n;
    uint64_t limits_revision;
    struct pause *pauses;
    uint32_t pauses_n;
    uint64_t pauses_revision;
    int64_t paused_us; /* due time of the first piece of work that a pause has held back; INT64_MAX: none */
};

/* ---- host.c ---- */

/* The flow of loaded work, created if it is new.  NULL: there are too many. */
struct flow *flow_get(struct executor *ex, const struct place *place, const struct sm_work *work);
/* Free a flow that has no work and is in no list. */
void flow_free(struct executor *ex, struct flow *f);
bool flows_full(const struct executor *ex);
/* The worse state of the breakers of its host and its route. */
enum breaker_state flow_breaker(const struct executor *ex, const struct flow *f);

/* What the end of a call says about its destination. */
enum host_answer {
    HOST_ANSWERS,   /* whatever it says */
    HOST_IS_BUSY,   /* it answers 429 or RESOURCE_EXHAUSTED */
    HOST_IS_SILENT, /* it took the request and gave no answer, or a gateway's 502, 503 or 504 */
    HOST_IS_GONE    /* it did not even take the request */
};
/* Update breakers and window at the end of a call that still holds its slot. */
void host_judge(struct executor *ex, struct call *c, enum host_answer answer);
/* Fill in the numbers of hosts. */
void hosts_count(const struct executor *ex, struct executor_metrics *out);
/* Fill in breakers, calls in progress and queued calls of the host `out->name`. */
void host_describe(struct executor *ex, struct executor_participant *out);
/* Is the breaker of the work's host or path open or half-open?  Then `name` is that host or path. */
bool host_find_open_breaker(struct executor *ex, const struct sm_work *work, struct place *name);
void hosts_forget_idle(struct executor *ex);

/* ---- schedule.c ---- */

void schedule_init(struct schedule *s);
/* Forget everything; the calls are gone already. */
void schedule_clear(struct executor *ex);
/* Have the next round examine the flow.  Only a round frees flows. */
void flow_activate(struct executor *ex, struct flow *f);
/* May this piece of work be in memory?  If not, it is noted for a later walk. */
bool flow_admit(struct executor *ex, struct flow *f, const struct sm_work *work, bool refill);
/* Can a call start at once without overtaking another? */
bool flow_is_free(struct executor *ex, struct flow *f);
void flow_push(struct executor *ex, struct flow *f, struct call *c, const struct sm_work *work);
/* Take a call out of its queue and free it. */
void flow_drop(struct executor *ex, struct call *c);
/* Free the queued calls; a later walk finds them in the store again. */
void flow_return_calls(struct executor *ex, struct flow *f);
void flow_take_slot(struct executor *ex, struct flow *f, struct call *c, const struct sm_work *work);
void flow_release_slot(struct executor *ex, struct call *c);

/* Queues that have room for skipped work begin to seek it.  Returns where to walk from; INT64_MAX: none. */
int64_t schedule_begin_refill(struct executor *ex);
void schedule_end_refill(struct executor *ex);
/* One round: start queued calls by call_start_queued().  True: more is to be done at once. */
bool schedule_start_calls(struct executor *ex);

/* ---- call_limit.c ---- */

/* Load the limits from the state if they have changed. */
void call_limits_refresh(struct executor *ex);
/* The limit with the longest prefix of the place; NULL: none. */
struct call_limit *call_limit_find(const struct schedule *s, struct assent_bytes place);
/* As window_allows(), for a limit and those around it; `limit` may be NULL. */
bool call_limit_allows(const struct call_limit *limit, uint64_t now_ms, uint64_t *wake_ms);
/* The limit, or one around it, that holds calls back now; NULL: none does. */
const struct call_limit *call_limit_find_reached(const struct call_limit *limit, uint64_t now_ms);
void call_limit_take(struct call_limit *limit, uint64_t now_ms);
void call_limit_release(struct call_limit *limit);

/* ---- pause.c ---- */

/* Load the pauses from the state if they have changed. */
void pauses_refresh(struct executor *ex);
/* Is the namespace of this loaded work closed, as after a restore? */
bool pauses_is_closed(const struct executor *ex, const struct sm_work *work);
/* Does a pause apply to this loaded work?  Then `found` is its prefix or business type. */
bool pauses_find(const struct executor *ex, const struct place *place, const struct sm_work *work,
                 struct assent_bytes *found);
/* Must this loaded work wait?  It is found again after the next change of the pauses. */
bool pauses_hold(struct executor *ex, const struct place *place, const struct sm_work *work);

#endif /* NODE_SCHEDULE_H */
