/* The outbox tables that the leader drains (node/leader/outbox/relay.h).  A namespace has at most one in each
 * registered database.  The state holds only their registration; a row becomes an ordinary message.
 *
 *   META  "outbox/" namespace 0 resource  -> the identity of the database, the token of the registration */
#ifndef STATEMACHINE_OUTBOX_TABLES_H
#define STATEMACHINE_OUTBOX_TABLES_H

#include "statemachine/binding.h"

struct command;

#define SM_OUTBOXES_MAX 1024u

/* A library's xid is the prefix, 8 hexadecimal digits of its Unix time, and 12 random characters. */
#define SM_OUTBOX_PREFIX_BYTES 12
#define SM_OUTBOX_XID_BYTES    32

struct sm_outbox {
    char ns[NAMESPACE_BYTES_MAX + 1], resource[RESOURCE_NAME_BYTES_MAX + 1];
    char identity[BINDING_TEXT_BYTES_MAX + 1];
    /* A cluster may drain a table that names its tag and no later restore than its own. */
    uint64_t cluster;
    int64_t restored_us; /* wall time; 0: never */
    /* Names this registration in this cluster.  A restore changes it. */
    char owner[16 + 1];
    /* It changes with `owner` and with the retention.  So if the state lacks a recent xid with this prefix,
     * no message has had that xid. */
    char xid_prefix[SM_OUTBOX_PREFIX_BYTES + 1];
};

bool sm_outbox_load(struct sm *sm, struct assent_bytes ns, struct assent_bytes resource,
                    struct sm_outbox *out);
/* Replace `*outbox` by the next one, in the order of namespace and resource.  A zeroed one is the start.
 * Those of a namespace that has left are omitted. */
bool sm_outbox_next(struct sm *sm, struct sm_outbox *outbox);
/* The same within the namespace of `*outbox`.  One that has only its namespace is the start. */
bool sm_outbox_next_of(struct sm *sm, struct sm_outbox *outbox);
/* Find the outbox of a namespace in the database of a resource, also under another resource's name.  `found`
 * has the identity and the location of that database. */
bool sm_outbox_find(struct sm *sm, struct assent_bytes ns, struct assent_bytes resource,
                    const struct sm_binding *found, struct sm_outbox *out);
/* Complete an outbox that is not registered and has only its names.  Its `owner` stays empty. */
void sm_outbox_plan(struct sm *sm, const char *identity, struct sm_outbox *outbox);

/* ENDED_LATER: after `time_us`, which is by sm_time_us(). */
enum sm_outbox_message { SM_MESSAGE_ABSENT, SM_MESSAGE_OPEN, SM_MESSAGE_ENDED, SM_MESSAGE_ENDED_LATER };
enum sm_outbox_message sm_outbox_check_message(struct sm *sm, const struct sm_outbox *outbox,
                                               struct assent_bytes xid, int64_t time_us);
/* Must a row that signals or cancels this process wait?  It must until the process has started, and while
 * that is in doubt. */
bool sm_outbox_awaits_process(struct sm *sm, const struct sm_outbox *outbox, struct assent_bytes id);
/* Was the message with this stored xid made of a row with a key, before the latest restore?  Then the lost
 * cluster may have delivered it and the later rows of its key. */
bool sm_outbox_find_restored(struct sm *sm, struct assent_bytes xid, struct sm_outbox *out);

/* Does a move let its namespace begin transactions here? */
bool sm_outbox_is_open(struct sm *sm, const struct sm_outbox *outbox, int64_t now_us);

/* Before a row starts a saga or a process, the leader commits a mark in its column `owner`.  So a row without
 * one has never run, whatever the cluster has forgotten.  A mark names the cluster since its latest restore,
 * and the elapsed time `now_us`. */
#define SM_OUTBOX_MARK_BYTES 16
void sm_outbox_make_mark(struct sm *sm, int64_t now_us, char out[SM_OUTBOX_MARK_BYTES + 1]);
/* May a row with this mark and age have started a transaction that the state lacks?  It may if the mark is
 * another cluster's, predates a restore, or is nearly as old as the retention.  The `owner` that a submitted
 * row had before a takeover counts as another cluster's mark. */
bool sm_outbox_may_have_run(struct sm *sm, const struct sm_outbox *outbox, const char *mark, int64_t age_ms,
                            int64_t now_us);

/* The global transaction in whose `branch` a row was written.  LOST: it is unknown, or an operator has
 * stopped it.  One that cannot roll back counts as COMMITTED, and so does one whose branch waits for an
 * acknowledgement, which may depend on the message.  It is OPEN until its whole tree has committed.
 *
 * If `xid` is NULL, `branch` is the xid of the XA transaction that has committed the row, or empty.  Only
 * that wait applies then, because a commit in one phase is unknown to the cluster.
 *
 * `last` saves walking a tree for each of its rows.  Zero it whenever the state may have changed. */
/* In a row's `parent_branch`, before the step's branch: the row may leave once its parent, the call of a
 * process, has committed.  A compensation's row has its own prefix before this one. */
#define SM_CALL_PREFIX "!call:"

enum sm_outbox_parent { SM_PARENT_OPEN, SM_PARENT_COMMITTED, SM_PARENT_ROLLED_BACK, SM_PARENT_LOST };
struct sm_outbox_tree {
    uint64_t hash;
    bool is_committing;
};
enum sm_outbox_parent sm_outbox_check_parent(struct sm *sm, const struct sm_outbox *outbox,
                                             struct assent_bytes xid, struct assent_bytes branch,
                                             struct sm_outbox_tree *last);

/* Has this xid begun so long after a row of this age that the row's parent was an earlier transaction? */
bool sm_outbox_is_parent_replaced(struct sm *sm, const struct sm_outbox *outbox, struct assent_bytes xid,
                                  int64_t age_ms);

/* As sm_outbox_next(), among the outboxes that this COMMAND_RESOURCE_REMOVE would unregister. */
bool sm_outbox_next_removed(struct sm *sm, const struct command *command, struct sm_outbox *outbox);

/* ---- the status of a row that is not a message ---- */

enum sm_outbox_row { SM_ROW_ABSENT, SM_ROW_PENDING, SM_ROW_PARKED };

/* Does the query ask for an xid that the state lacks, and that a library has drawn for an outbox? */
bool sm_outbox_find_queried(struct sm *sm, struct assent_bytes query, struct sm_outbox *out,
                            char xid[SM_OUTBOX_XID_BYTES + 1]);
/* The result of such a query, borrowed as by sm_query().  `row` must have been read before the state was
 * confirmed to be current.  Empty: the state has the message by now, or may have forgotten it. */
struct assent_bytes sm_outbox_describe_row(struct sm *sm, struct assent_bytes query, enum sm_outbox_row row,
                                           const char *error, int64_t wall_us);

#endif /* STATEMACHINE_OUTBOX_TABLES_H */
