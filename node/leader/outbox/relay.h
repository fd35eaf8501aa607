/* The relay of the transactional outbox: the leader turns the rows of outbox tables into messages.
 *
 *                   .--> submitted -- its message has ended --> deleted
 *     INSERT --> ready --> waiting -- its parent has ended ---> ready
 *                   |----> parked --- an operator ------------> held, or deleted
 *                   '----> held ----- no earlier row of its key is parked or waiting --> ready
 *
 * A lower position can commit later, so the relay reads ready rows from the start (but see floor.c).  A
 * row's xid becomes its message's, so a row that is read again after a failover is a repeated submission.
 * The row stays until its message has ended: a restored cluster submits again what the lost one had not
 * delivered.  No row is deleted before an earlier one of its key, which that cluster would repeat behind
 * it.
 *
 * A saga must not simply be repeated.  So its row gets a mark when it is fetched, and loses it only if it
 * is known not to have started the saga.  A row that is taken back from another owner keeps that owner as its
 * mark.  statemachine/outbox.h says what a mark proves.
 *
 * The rows of a process have its id in their key, and all stay until it has ended.  The one that starts it is
 * marked like a saga's.  The others wait for that start, which may come later or from another table.  The
 * state cannot tell that from a process that has passed its retention, so they are parked after an hour.
 *
 * A start that a quota refuses waits too, so that it holds only the rows of its own key.
 *
 *     relay.c    which tables are drained, and when
 *     round.c    one round on one table
 *     floor.c    below which position no row is ready
 *     batch.c    from ready rows to commands
 *     call.c     the leader calls: create, notify, list, correct, skip
 *     lookup.c   the status of a row that is not a message
 *     unread.c   requests wait for a row that is not a transaction yet
 *     removal.c  the removal of a resource retires its tables
 *     search.c   the tables that a restore has forgotten
 *     testing.c  scans and pauses for a development node
 *
 * All on the loop thread. */
#ifndef NODE_LEADER_OUTBOX_RELAY_H
#define NODE_LEADER_OUTBOX_RELAY_H

#include <sys/queue.h>

#include "node/databases/outbox_table.h"

struct node;

/* Write the command that submits a row, whose `cells` are those of enum outbox_column.  `after` is the
 * xid that must have been submitted first, or empty.  `may_have_run` is that of sm_outbox_may_have_run().  On
 * an error `why` names the cause. */
typedef int (*relay_encode_fn)(struct node *node, const struct sm_outbox *outbox,
                               const struct assent_bytes *cells, struct assent_bytes after, bool may_have_run,
                               struct codec_writer *out, char why[OUTBOX_ERROR_BYTES]);

/* Of all tables, as the leader last counted them. */
struct relay_metrics {
    uint64_t rows[OUTBOX_SUBMITTED]; /* by state */
    uint64_t oldest_ms;
    uint32_t failing; /* tables whose last round has failed */
    uint64_t submitted;
};

/* Rounds over the registered databases of a restored cluster; see search.c. */
struct relay_search {
    struct databases_request *request;
    char resource[RESOURCE_NAME_BYTES_MAX + 1]; /* that was asked last */
    uint64_t due_ms;                            /* loop time of the next round; 0: none */
    uint64_t searched, seen; /* the highest revisions of resources: in a complete round, and in this one */
    bool has_failed;
};

/* Embed it; all fields are private. */
struct relay {
    struct node *node;
    relay_encode_fn encode;
    uv_timer_t timer;
    bool leads, closed, paused;
    uint64_t term;
    LIST_HEAD(, relay_table) tables;
    LIST_HEAD(, relay_job) jobs;
    uint64_t submitted;
    uint32_t removals; /* under way; a claim meanwhile could leave an unregistered table open for rows */
    struct relay_search search;
};

void relay_init(struct relay *relay, struct node *node, relay_encode_fn encode);
/* This node leads and may call databases, or does not any more. */
void relay_set_role(struct relay *relay, bool leads);
/* Ends what is under way.  Call it before the databases close. */
void relay_close(struct relay *relay);
struct relay_metrics relay_get_metrics(const struct relay *relay);

#endif /* NODE_LEADER_OUTBOX_RELAY_H */
