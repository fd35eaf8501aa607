/* Queries that read through to the archive, on any node.
 *
 * A query runs on the local state first.  If its result may be incomplete, one statement reads the
 * archive and both results are merged.  Records only move from the cluster to the archive, so this
 * order misses none.  The merged result is encoded like one of the state machine, with sealed
 * values still sealed.
 *
 * If the archive fails, is too slow, or lacks records that have left the cluster, the result is the error
 * ARCHIVE_UNAVAILABLE.  While the archive has a gap, a 404 mentions it.  Authorization and paging are those
 * of the query.  A node uses up to four connections of the resource for reads.  Loop thread only. */
#ifndef NODE_ARCHIVE_READER_H
#define NODE_ARCHIVE_READER_H

#include <stdbool.h>
#include <sys/queue.h>

#include "assent/types.h"
#include "common/codec/codec.h"
#include "common/codec/role.h"
#include "node/base/worker.h"

struct archive_read;
struct node;

struct archive_reads {
    TAILQ_HEAD(, archive_read) head; /* oldest first */
    uint32_t n;
};

/* Embed it; all fields are private. */
struct archive_reader {
    struct node *node;
    struct archive_reads waiting, running;
    bool stopped, failing;
    struct codec_writer refusal; /* of a query that gets no read */
    struct worker worker;        /* merges large results */
};

void archive_reader_init(struct archive_reader *reader, struct node *node);
/* End all reads with SHUTDOWN, and refuse further ones.  Call it before the databases close. */
void archive_reader_stop(struct archive_reader *reader);
void archive_reader_close(struct archive_reader *reader);

/* Run an authorized query on the local state, between node_sm_enter() and node_sm_leave().  `role`
 * is the caller's for all namespaces.  If `*read` is NULL afterwards, the returned result is
 * complete, and borrowed as by sm_query().  Otherwise leave the state machine and pass `*read` to
 * archive_read_start(). */
struct assent_bytes archive_reader_query(struct archive_reader *reader, struct assent_bytes query,
                                         enum role role, struct archive_read **read);

/* `result` is borrowed until return; the read is gone afterwards. */
typedef void (*archive_read_cb)(void *data, struct assent_bytes result);
/* Takes `read`.  `cb` fires once, later, unless the read is cancelled. */
void archive_read_start(struct archive_read *read, archive_read_cb cb, void *data);
void archive_read_cancel(struct archive_read *read);

#endif /* NODE_ARCHIVE_READER_H */
