/* The feature level of a cluster: what all its nodes understand, so that two versions can work
 * side by side.
 *
 * The cluster works at one level, which is part of the replicated state (META, "feature_level";
 * absent: 1).  A new cluster begins at the newest one.  Otherwise the leader raises it by a command
 * once every member, voter or not, is connected and supports the next.  It never falls, and nodes
 * that do not support it are refused.
 *
 * A node replays entries of every level, but serves only at LEVEL_PREVIOUS_RELEASE or above: a leader
 * raises a lower level before it proposes anything else, and peers of older releases are refused.
 * So only apply has rules for the lower levels.
 *
 * What holds now:
 *   in a command's or timer's function    apply->level
 *   outside the state machine             sm_level()
 *   before something is proposed          upgrade_check() and upgrade_level() of node/replica/upgrade.h
 *
 * To add a command, put the level into its row (command.h); to add a field at the end of a
 * command, put SINCE(level) among its flags.  A request that needs more than the cluster's level is
 * refused at its door with UPGRADE_PENDING and never reaches the log.  Whatever else older
 * nodes would not understand or would compute differently (a larger limit, a new word, another
 * result) asks `apply->level` first: replicas of both versions must come to the same state. */
#ifndef STATEMACHINE_LEVEL_H
#define STATEMACHINE_LEVEL_H

/* Every level constant is defined here, in ascending order.  Levels 2 to 4 are also tested by number:
 *   2: names that never come back; a second time in each entry; all of a begin counts; CONFLICT for what
 *      is not decided
 *   3: registered databases (resources), and branches that are transactions of theirs
 *   4: tracestate; identities; a registered database that is in use stays; applications may commit
 *      prepared branches themselves */
/* clang-format off */
enum {
    LEVEL_OLDEST = 1,                /* all that the first release understands */
    LEVEL_KEYS_KEPT = 2,             /* no Idempotency-Key is forgotten early */
    LEVEL_REMOVALS_WAIT = 3,         /* removals wait for the timers that must fire on time */
    LEVEL_AUDIT_CHAIN = 4,           /* the audit log is a hash chain */
    LEVEL_SEATA = 5,                 /* row locks, and branches at the resource managers of Seata's clients */
    LEVEL_GRPC = 5,                  /* branches are called by gRPC */
    LEVEL_SAGA_TURNS = 6,            /* Seata's saga engine chooses the direction after the decision */
    LEVEL_FEWER_ROWS = 6,            /* a branch whose name is its position has no name row */
    LEVEL_PROOFS_RECORDED = 7,       /* the audit log names the tokens and certificates of a change */
    LEVEL_TRIES_AHEAD = 7,           /* the leader may try a database before the previous try is logged */
    LEVEL_OUTCOMES = 8,              /* heuristic and unverified outcomes are stored as such */
    LEVEL_IN_DOUBT = 8,              /* a restore puts undecided transactions in doubt; resolve and settle */
    LEVEL_WORKFLOWS_NOT_BACK = 8,    /* an operator cannot roll a workflow back */
    LEVEL_BUSINESS_DATA = 8,         /* types declare parameters; a payload may be businessData */
    LEVEL_SERVER_LISTS = 8,          /* the address of a resource may list several servers */
    LEVEL_UNPREPARED_NAMED = 8,      /* a refused commit names the branch that was not prepared */
    LEVEL_INCARNATIONS = 8,          /* a transaction whose xid may recur has an incarnation */
    LEVEL_LONG_ERRORS = 8,           /* errors and reasons of more than 256 bytes are stored whole */
    LEVEL_EVENT_VECTORS = 8,         /* events have vectors; clocks and objects have a default name */
    LEVEL_MANY_ROWS = 9,             /* row locks are taken and released in parts; a key may hold ";" */
    LEVEL_FAILED_ONCE = 9,           /* the reason of a suspension says "once", not "1 times" */
    LEVEL_DISCOVERY = 9,             /* a gRPC participant may be named by a service URL (service_url.h) */
    LEVEL_APPLICATION_RESOURCES = 9, /* resources of kind "application"; `finished` names a branch */
    LEVEL_ARCHIVE = 10,              /* the archive's queue and outcome rows (statemachine/archive.h) */
    LEVEL_COMPRESSED = 10,           /* snapshots and backups are compressed */
    LEVEL_DOUBTS_SETTLED_FIRST = 11, /* presumeAbort is refused while a transaction is in doubt */
    LEVEL_ACKNOWLEDGE_SHRUNK = 11,   /* a committed, shrunk saga accepts a repeated acknowledgement */
    LEVEL_BINDINGS = 11,             /* resources are bound to their database */
    LEVEL_DOUBT_IN_PARTS = 11,       /* a restore marks transactions as in doubt over several commands */
    LEVEL_OUTCOMES_STAY = 11,        /* an outcome shows on the parents, and outlives the retention */
    LEVEL_TRY_OPTIONS = 11,          /* the statements of a try have options */
    LEVEL_MASKED = 12,               /* a URL with the placeholder of a masked credential is refused */
    LEVEL_KEY_IN_QUERY = 12,         /* a service URL may have its key in the query */
    LEVEL_RESTORES = 12,             /* restores are recorded */
    LEVEL_RETENTION_SHORTENED = 12,  /* the time at which the retention was last shortened is stored */
    LEVEL_USAGE = 12,                /* storage is counted for each namespace; quotas and pauses */
    LEVEL_AT_MERGED = 12,            /* branches in AT mode are merged too */
    LEVEL_CORRECTIONS = 12,          /* a correction is audited with its changes, and skips the back-off */
    LEVEL_ACT_BYTES = 12,            /* a page of a bulk action is bounded by its branches' bytes */
    LEVEL_REPEATS_KEPT = 12,         /* a shrunk transaction keeps enough to answer a repeated request */
    LEVEL_BROKERS = 13,              /* a message's steps may go to brokers */
    LEVEL_CHECKPOINTS = 14,          /* a snapshot may be a checkpoint */
    LEVEL_EVIDENCE = 15,             /* an operator's decision is compared with the databases' evidence */
    LEVEL_CLUSTER_IDENTITY = 15,     /* the cluster has an identity that clients check */
    LEVEL_LATE_OUTCOMES = 15,        /* a rollback may report an outcome, also of a shrunk transaction */
    LEVEL_AMQP_PROPERTIES = 16,      /* a RabbitMQ URL may set message properties */
    LEVEL_OUTBOX_TABLES = 16,        /* outbox tables are registered and read */
    LEVEL_RESTORE_STATE = 16,        /* the state records its members, and what a restore holds */
    LEVEL_RETENTION_FREES = 16,      /* a shorter retention also applies to transactions that ended earlier */
    LEVEL_SKIP_FLAGGED = 16,         /* skipping a branch at a service leaves an outcome, on the branch too */
    LEVEL_SETTLE_CHECKED = 16,       /* `continue` is checked; an unconfirmed settlement leaves an outcome */
    LEVEL_RESTORED_ORDER = 16,       /* a restore records its time for the ordering keys */
    LEVEL_STRICT_FILTERS = 16,       /* a filter must filter something; a page names its first refusals */
    LEVEL_REFUSAL_TOKENS = 16,       /* a refused action is retried with a new token, unlike a delayed copy */
    LEVEL_STEPS = 16,                /* declared steps; prepared branches roll back before children end */
    LEVEL_HOLDS_NOT_STORED = 17,     /* a refusal during a hold is not stored under its Idempotency-Key */
    LEVEL_DENSE_HISTORY = 18,        /* history has fewer keys */
    LEVEL_ORDERED_CONFIRMS = 19,     /* a service's confirms run in the order of their steps */
    LEVEL_ASYNCHRONOUS_SENDS = 20,   /* the message of an action with acknowledgeMs survives a rollback */
    LEVEL_WHOLE_TREES = 20,          /* locks, confirms, retention and settlements consider all descendants */
    LEVEL_BLOCKED_RESTORES = 21,     /* a failing AT restore lets those of the transactions around it begin */
    LEVEL_ACKNOWLEDGED_TOKENS = 21,  /* an action that was acknowledged as refused gets a new token */
    LEVEL_LOST_COMMITS = 21,         /* a Seata AT branch gets its second phase after a failed local commit */
    LEVEL_TRIES_GIVEN_UP = 21,       /* a database's try that was given up counts as unknown */
    LEVEL_ROW_QUOTA = 22,            /* an outbox row competes only with messages for the quota */
    LEVEL_GROWING_MARGINS = 22,      /* the margin of `clock advance` grows with the lost time */
    LEVEL_MOVED_DOUBTS = 22,         /* MOVE_TAG_ARCHIVED; doubts in a namespace that left can be settled */
    LEVEL_LATE_TRIES = 22,           /* skipping the cancel of a running AT try leaves an outcome */
    LEVEL_PREPARED_TREES = 22,       /* a prepared message waits for the same commits as an outbox row */
    LEVEL_CORRECTIONS_FLAGGED = 22,  /* correcting a call that may have taken effect leaves an outcome */
    LEVEL_RENEWED_DEADLINES = 22,    /* a resumed transaction keeps a timeout */
    LEVEL_EXACT_ANCESTORS = 23,      /* deadlock detection looks past nested sagas */
    LEVEL_SHARED_ROWS = 23,          /* a row lock that is shared belongs to no single branch */
    LEVEL_STOPPED_COMMITS = 23,      /* stopping a commit that has a prepared branch leaves an outcome */
    LEVEL_TOPIC_DIGESTS = 23,        /* a message to a topic stores a digest; its branches have only URLs */
    LEVEL_RISEN_OUTCOME_EVENTS = 23, /* a child's outcome emits an event on a parent that has ended */
    LEVEL_UNANSWERED_FLAGGED = 23,   /* the same for a call that got no response */
    LEVEL_REUSED_PARENTS = 23,       /* a reused xid does not become the parent of older children */
    LEVEL_SAME_RESULTS = 23,         /* a workflow step's repeated result is compared with the stored one */
    LEVEL_FORMER_ARCHIVE = 24,       /* a disabled archive's location is kept: its values need their keys */
    LEVEL_NO_TOPICS = 24,            /* a message without a topic is marked, since old ones lack digests */
    LEVEL_ONE_RESULT = 24,           /* a second `end` of a workflow with another result gets EXISTS */
    LEVEL_SKIPPED_EPOCHS = 25,       /* `clock advance` skips the lost epochs of vector clocks */
    LEVEL_LOCKS_FOR_XA = 25,         /* a nested saga keeps its locks for an XA descendant */
    LEVEL_FORGOTTEN = 26,            /* what a restore may have lost stays in doubt */
    LEVEL_DELEGATION = 27,           /* the caller's database may decide a transaction */
    LEVEL_BROKER_STEPS = 28,         /* the steps of a saga may go to brokers */
    LEVEL_RELEASE_0_6 = 29,          /* every change of release 0.6 */
    LEVEL_WAITS_COMPENSATED = 30,    /* an acknowledged success is compensated or flagged in every rollback */
    LEVEL_PUBLISHED_STATES = 30,     /* a compensation's message stays if a later one of its key has left */
    LEVEL_ROWS_NAME_SAGAS = 30,      /* a saga records the outbox row that started it */
    LEVEL_RESTORED_ROWS = 30,        /* a saga that a row starts again after a restore is in doubt */
    LEVEL_IDENTITY_TAGS = 30,        /* the tag of prepared ids comes from the cluster's identity */
    LEVEL_RESTORE_CLOCKS = 30,       /* a wrong wall clock during a restore has no lasting effect */
    LEVEL_ARCHIVED_OUTCOMES = 30,    /* after a restore, all that the archive knows beyond the backup counts */
    LEVEL_REPEATED_TRIES = 30,       /* a repeated try that may have left a lasting write is flagged */
    LEVEL_NO_EMPTY_VALUES = 30,      /* an empty filter value or query URL is refused */
    LEVEL_NAMESPACE_CLOCKS = 30,     /* new sequences, clocks and versions belong to their namespace */
    LEVEL_WAITS_IN_HEADS = 30,       /* a large step stores its acknowledgeMs before its payload */
    LEVEL_ANNOUNCED_QUERIES = 30,    /* a step may store the query of its caller, whose row then decides */
    LEVEL_STEP_HISTORY = 30,         /* a branch records when it ran, why it failed, and what was undone */
    LEVEL_SENDER_KEYS = 30,          /* a message or a saga may have a key that signs its calls */
    LEVEL_PROCESSES = 30,            /* a workflow may be a process, with a journal and signals */
    LEVEL_PREVIEWED_ACTIONS = 30,    /* an operator's action may name the state that its preview showed */
    LEVEL_PREVIOUS_RELEASE = 30,     /* the newest level of the previous release */
    LEVEL_CARRIED_CLAIMS = 31,       /* a registration takes the ids of the requests that have led to it */
    LEVEL_CHECKED_COMMITS = 31,      /* a caller's commit is flagged if it contradicts what is stored */
    LEVEL_EXACT_REPETITIONS = 31,    /* a repetition has the same source or content, and no rollback */
    LEVEL_ROW_INCARNATIONS = 31,     /* a saga that an outbox row starts has an incarnation */
    LEVEL_DEVELOPMENT_AGES = 31,     /* a development node has the usual retention, and takes any xid */
    LEVEL_PATIENT_QUERIES = 31,      /* a caller's query counts at any age, and its URL can be corrected */
    LEVEL_NO_DELAY_PLUGIN = 31,      /* a message to RabbitMQ cannot have a delay in x-delay */
    LEVEL_FORWARD_PROCESSES = 31,    /* a process goes back only for a decision; calls of one step */
    LEVEL_PROCESS_COMMITS = 31,      /* a process can take over steps, commit, restart and await any signal */
    LEVEL_STOPPED_CALLS = 31,        /* a process that is stopped stops its calls */
    LEVEL_SETTLED_PROCESSES = 31,    /* a process in doubt can be committed; one that continues is flagged */
    LEVEL_MARKED_CANCELS = 31,       /* the reason of a cancellation is marked as the application's */
    LEVEL_PROCESS_STORIES = 31,      /* a process keeps its failed attempts, and names for operators */
    LEVEL_NO_PREPARED_OUTBOX = 31,   /* no new prepared message may name its sender's database */
    LEVEL_NEWEST = 31
};
/* clang-format on */

#endif /* STATEMACHINE_LEVEL_H */
