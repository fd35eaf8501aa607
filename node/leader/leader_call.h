/* One thing only the leader does: a command of the log, timestamps, a change of the cluster,
 * a look into a database or at the calls that are made.
 * Used for requests of this node and for those other nodes forward.
 *
 * Changes of the cluster and snapshots asked for go on record when they succeeded, with fields
 * `by` and `reason`.  A transfer is recorded before it is begun, because afterwards this node
 * cannot. */
#ifndef NODE_LEADER_CALL_H
#define NODE_LEADER_CALL_H

#include "common/codec/command.h"
#include "common/codec/role.h"
#include "node/leader/checks/proposal.h"
#include "node/leader/reads/read_gate.h"
#include "node/leader/reads/tso_service.h"
#include "node/leader/resources/resource_call.h"
#include "raftlog/raftlog.h"

struct node;
struct leader_call;
struct principal;

/* What only the leader does and the log does not hold.  The numbers travel between nodes: never
 * reused, and below SPECIAL_LIMIT (routes.h goes on there).  Each has a row in leader_call.c. */
enum special {
    SPECIAL_TSO = 1,
    SPECIAL_MEMBER_ADD = 2,
    SPECIAL_MEMBER_PROMOTE = 3,
    SPECIAL_MEMBER_DEMOTE = 4,
    SPECIAL_MEMBER_REMOVE = 5,
    SPECIAL_TRANSFER = 6,
    SPECIAL_SNAPSHOT = 7,
    SPECIAL_RESOURCE_TEST = 8,
    SPECIAL_RESOURCE_PREPARED = 9,
    SPECIAL_AT_ENROL = 10,
    SPECIAL_AT_DROP = 11,
    SPECIAL_AT_VERIFY = 12,
    SPECIAL_PARTICIPANTS = 13,
    SPECIAL_MANAGER = 14,        /* any node, for the leader: manager_call.h */
    SPECIAL_MANAGER_ANSWER = 15, /* any node, for any other */
    SPECIAL_EVIDENCE = 16,
    SPECIAL_BACKUP_AUDIT = 17, /* a backup is downloaded */
    SPECIAL_OWN_SNAPSHOT = 19, /* a node's own snapshot; argument: the entry that it must hold */
    SPECIAL_FAULTS = 20,       /* a node's rules for simulated faults */
    SPECIAL_FAULTS_PUT = 21,
    SPECIAL_AT_TABLES = 24,
    SPECIAL_AT_RELEASE = 28,
    SPECIAL_RESOURCE_PRUNE = 29, /* 30 was in use */
    SPECIAL_OUTBOX_CREATE = 40, /* these nine are in the order of enum outbox_call */
    SPECIAL_OUTBOX_CLAIM = 41,
    SPECIAL_OUTBOX_REMOVE = 42,
    SPECIAL_OUTBOX_NOTIFY = 43,
    SPECIAL_OUTBOX_LIST = 44,
    SPECIAL_OUTBOX_ROWS = 45,
    SPECIAL_OUTBOX_CORRECT = 46,
    SPECIAL_OUTBOX_SKIP = 47,
    SPECIAL_OUTBOX_OWN_LIST = 48,
    SPECIAL_WAITS = 50,
    SPECIAL_CAPACITY = 59,
    SPECIAL_PREFLIGHT = 60,
    SPECIAL_PRUNE_AGE = 70,
    SPECIAL_PROBE = 71,
    SPECIAL_OWN_PARTICIPANTS = 72,
    SPECIAL_DEV_IDLE = 80,
    SPECIAL_DEV_SKIP = 81,
    SPECIAL_DEV_MESSAGES = 82,
    SPECIAL_DEV_RESET = 83,
};

#define SPECIAL_LIMIT 1000

enum leader_call_flag {
    LEADER_CALL_REPEATABLE = 1 << 0, /* it may be sent again after an unknown outcome */
    LEADER_CALL_ANY_NODE = 1 << 1,   /* followers perform it too; a field `node` lets the client choose */
    LEADER_CALL_SCOPED = 1 << 2,     /* the request's namespace follows all its fields */
    LEADER_CALL_TERM_BOUND = 1 << 3, /* like a command, it is not awaited from a deposed leader */
};

/* The description of one leader call. */
struct leader_call_type {
    /* Returns as leader_call_start() does.  NULL: this version has no such call. */
    int (*start)(struct leader_call *call, const struct codec_node *args);
    struct need needs;          /* ROLE_UNSET: only nodes may ask */
    const struct field *fields; /* its arguments, in order; NULL: clients send none */
    uint32_t flags;             /* of enum leader_call_flag */
    const char *audit;          /* its action in the audit log, which needs a field `by`; NULL: none */
    enum raftlog_change change; /* of a change of the cluster */
};

/* status 0: `result` is an encoded result (command.h), borrowed until return; else an operating
 * error with a sentence in `detail` or NULL.  index and term of the call are set on 0. */
typedef void (*leader_call_cb)(struct leader_call *call, int status, struct assent_bytes result,
                               const char *detail);

/* Embed it; it must outlive `cb`. */
struct leader_call {
    void *data;
    uint64_t index, term;
    const char *why; /* a sentence about what leader_call_start() returned; use it at once; NULL: none */
    /* private */
    struct node *node;
    leader_call_cb cb;
    uint32_t special;
    uint64_t member;
    uint64_t at_least; /* SNAPSHOT: see raftlog_take */
    char address[128];
    struct call_bytes {
        uint8_t *base;
        size_t size;
    } record, answer; /* a command for the audit log, not proposed yet; what is told when it is logged */
    union {
        struct proposal proposal;
        struct raftlog_propose propose;
        struct tso_wait tso;
        struct raftlog_member member;
        struct raftlog_read read;
        struct read_wait gate;
        struct raftlog_take take;
        struct resource_call resource;
    } wait;
};

/* The row of a call.  Never NULL: 0 and unknown numbers have an empty one. */
const struct leader_call_type *leader_call_get_type(uint32_t special);
/* The node that the arguments choose to perform it; 0: the leader. */
uint64_t leader_call_find_member(uint32_t special, const struct codec_node *args);
/* What somebody must hold to ask for it. */
struct need leader_call_needs(uint32_t special);
/* Check that against the encoded arguments, which may end with a namespace.  As principal_may(). */
int leader_call_authorize(const struct principal *p, uint32_t special, struct assent_bytes bytes, char *why,
                          size_t why_size);

/* principal_sees_data() for the result of a call with these arguments.  Any thread. */
bool leader_call_shows_data(const struct principal *p, uint32_t special, struct assent_bytes bytes);

/* `special` 0: `bytes` is a command; else a number of enum special and `bytes` the list of its
 * arguments.  Copies.  Non-zero, with `cb` never called: NOT_LEADER and NO_LEADER (hold and
 * retry), or another error. */
int leader_call_start(struct leader_call *call, struct node *node, uint32_t special,
                      struct assent_bytes bytes, leader_call_cb cb);

#endif /* NODE_LEADER_CALL_H */
