/* The statements with which the leader changes the archive.  Each is one transaction and one message, and
 * leaves nothing in the session, so it works behind a pooler.
 *
 * They borrow their arguments until they return, and otherwise behave as databases_run(). */
#ifndef NODE_ARCHIVE_STATEMENTS_H
#define NODE_ARCHIVE_STATEMENTS_H

#include "node/archive/batch.h"
#include "node/databases/databases.h"

/* Create a missing schema if `may_create`, check its owner and version, and replace its functions. */
struct databases_request *archive_install_schema(struct databases *db, const struct sm_archive *archive,
                                                 bool may_create, databases_cb cb, void *data);

/* The answer has one row with these columns. */
enum { ARCHIVE_WRITE_POSITION, ARCHIVE_WRITE_MISSING, ARCHIVE_WRITE_COLUMNS };
struct databases_request *archive_write_batch(struct databases *db, const struct sm_archive *archive,
                                              const struct archive_batch *batch, databases_cb cb, void *data);

/* Drop one week whose retention has ended.  The answer has one cell: its first day, or NULL. */
struct databases_request *archive_drop_week(struct databases *db, const struct sm_archive *archive,
                                            int64_t now_us, databases_cb cb, void *data);

#endif /* NODE_ARCHIVE_STATEMENTS_H */
