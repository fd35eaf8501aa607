/* The leader's loop that copies queued records to the archive (statemachine/archive.h).
 *
 *     install the schema -> write a batch -> propose COMMAND_ARCHIVE_ADVANCE -> write the next batch ...
 *
 * A restored cluster reads the outcomes of the lost one before its first batch, which may overwrite them.
 *
 * One step runs at a time.  A batch may be empty: it then only verifies that the archive still has what was
 * written.  After a failure the loop reports the error, waits, and begins with the installation again.  Once
 * a minute it drops the weeks whose retention has ended.
 *
 * The cursor is replicated and a batch is idempotent, so nothing here has to survive a change of leader.  All
 * on the loop thread. */
#ifndef NODE_ARCHIVE_WRITER_H
#define NODE_ARCHIVE_WRITER_H

#include <uv.h>

#include "node/archive/batch.h"
#include "node/archive/outcomes.h"
#include "node/databases/databases.h"
#include "raftlog/raftlog.h"

struct node;

/* The configuration for which a step was started. */
struct archive_target {
    char resource[RESOURCE_NAME_BYTES_MAX + 1], schema[ARCHIVE_SCHEMA_BYTES_MAX + 1];
    uint64_t stream, retention_days;
};

struct archive_writer {
    uint64_t records, failures, weeks_dropped; /* since the start of this node */
    /* private */
    struct node *node;
    uv_timer_t timer;
    bool leads;
    struct archive_target target;
    struct archive_batch batch;
    struct archive_outcome_cursor outcomes;
    struct databases_request *request; /* NULL: no statement runs */
    struct raftlog_propose report;
    bool reporting; /* the log has `report` */
    bool installed;
    bool moved;             /* an operator has named another resource or schema, which may be empty */
    bool urgent;            /* the next batch follows at once */
    uint32_t failed_in_row; /* steps */
    uint64_t contact_ms;    /* loop time of the last successful batch */
    uint64_t hold_ends_ms;  /* loop time; 0: no check after a failover is expected */
    uint64_t retry_due_ms, retention_due_ms;
};

void archive_writer_init(struct archive_writer *w, struct node *node);
/* This node leads and is ready, or does not any more. */
void archive_writer_set_role(struct archive_writer *w, bool leads);
/* Ends what is under way, before the databases are closed. */
void archive_writer_close(struct archive_writer *w);

/* A longer lag is worth a warning. */
#define ARCHIVE_BEHIND_MS 60000u

/* The archive as this node's replica shows it; all zero without one. */
struct archive_health {
    bool enabled, failing;
    uint64_t backlog, missing, lag_ms;
};
/* False: a snapshot is being restored. */
bool archive_read_health(struct node *node, struct archive_health *out);

#endif /* NODE_ARCHIVE_WRITER_H */
