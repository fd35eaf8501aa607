/* Reads back the outcomes that a lost cluster has archived after the backup, one page at a time
 * (statemachine/transactions/unverified.h). */
#ifndef NODE_ARCHIVE_OUTCOMES_H
#define NODE_ARCHIVE_OUTCOMES_H

#include "common/codec/command.h"
#include "node/databases/databases.h"
#include "statemachine/archive.h"

/* All zero before the first page. */
struct archive_outcome_cursor {
    bool is_at_end;
    /* private: the last row */
    char ns[NAMESPACE_BYTES_MAX + 1], xid[ASSENT_XID_BYTES_MAX + 1];
    uint64_t place;
};

/* Request the page after `cursor`, as databases_read() does. */
[[nodiscard]] struct databases_request *archive_read_outcomes(struct databases *db,
                                                              const struct sm_archive *archive,
                                                              const struct archive_outcome_cursor *cursor,
                                                              databases_cb cb, void *data);
/* Write the page to `command` as a COMMAND_TXN_ARCHIVED_ENDS, and move the cursor past it. */
void archive_encode_outcomes(struct codec_writer *command, const struct databases_answer *page,
                             struct archive_outcome_cursor *cursor);

#endif /* NODE_ARCHIVE_OUTCOMES_H */
