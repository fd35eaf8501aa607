/* The query for archived outcomes, and the command that reports them. */
#include "node/archive/outcomes.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/codec/bytes.h"
#include "common/codec/commands/transactions.h"
#include "common/codec/text.h"

static constexpr uint32_t PAGE_ROWS = 50;
static constexpr uint32_t TIMEOUT_MS = 15000;
static constexpr size_t PAGE_BYTES_MAX = (size_t)1024 * 1024;

enum { COLUMN_NAMESPACE, COLUMN_XID, COLUMN_PLACE, COLUMN_OUTCOME, COLUMN_ERROR };

/* The backup already has what the stream $4 has written below the record $5. */
static const char sql[] =
    "select namespace, xid, place, outcome, left(coalesce(details->>'lastError', ''), $7::integer) "
    "from transactions where outcome is not null and outcome in ('UNVERIFIED', 'HEURISTIC') "
    "and (namespace, place, xid) > ($1::text, $2::bigint, $3::text) and place >= 0 "
    "and not (stream = $4::bigint and record < $5::bigint) "
    "order by namespace, place, xid limit $6::integer";

struct databases_request *archive_read_outcomes(struct databases *db, const struct sm_archive *archive,
                                                const struct archive_outcome_cursor *cursor, databases_cb cb,
                                                void *data)
{
    char place[24], stream[24], written[24], rows[24], error_size[24];
    (void)snprintf(place, sizeof place, "%" PRIu64, cursor->place);
    (void)snprintf(stream, sizeof stream, "%" PRIu64, archive->previous_stream);
    (void)snprintf(written, sizeof written, "%" PRIu64, archive->written);
    (void)snprintf(rows, sizeof rows, "%" PRIu32, PAGE_ROWS);
    (void)snprintf(error_size, sizeof error_size, "%d", CALL_ERROR_BYTES_MAX);
    const struct assent_bytes args[] = {bytes_of(cursor->ns), bytes_of(place),   bytes_of(cursor->xid),
                                        bytes_of(stream),     bytes_of(written), bytes_of(rows),
                                        bytes_of(error_size)};
    const struct databases_query query = {.resource = archive->resource,
                                          .schema = archive->schema,
                                          .sql = bytes_of(sql),
                                          .args = args,
                                          .n_args = sizeof args / sizeof args[0],
                                          .rows_max = PAGE_ROWS,
                                          .timeout_ms = TIMEOUT_MS,
                                          .bytes_max = PAGE_BYTES_MAX};
    return databases_read(db, &query, cb, data);
}

/* Anybody may have changed the table, and a command beyond its limits would stop the cluster. */
static void copy_cell(char *out, size_t size, struct assent_bytes cell)
{
    const struct assent_bytes text = text_is_utf8(cell) ? text_cut(cell, size - 1) : bytes_of("");
    (void)snprintf(out, size, "%.*s", (int)text.size, (const char *)text.base);
}

static void encode_outcome(struct codec_writer *command, const struct assent_bytes *row,
                           struct archive_outcome_cursor *cursor)
{
    char error[CALL_ERROR_BYTES_MAX + 1];
    copy_cell(cursor->ns, sizeof cursor->ns, row[COLUMN_NAMESPACE]);
    copy_cell(cursor->xid, sizeof cursor->xid, row[COLUMN_XID]);
    copy_cell(error, sizeof error, row[COLUMN_ERROR]);
    cursor->place = strtoull((const char *)row[COLUMN_PLACE].base, NULL, 10); /* cells end with a NUL */
    codec_list(command, ARCHIVED_OUTCOME_ERROR + 1);
    codec_cstr(command, cursor->ns);
    codec_cstr(command, cursor->xid);
    codec_uint(command, cursor->place);
    codec_bool(command, bytes_equal(row[COLUMN_OUTCOME], bytes_of("HEURISTIC")));
    codec_cstr(command, error);
}

void archive_encode_outcomes(struct codec_writer *command, const struct databases_answer *page,
                             struct archive_outcome_cursor *cursor)
{
    static const struct command_session session = {.kind = SESSION_NONE};
    struct command_fields fields = {.w = command, .n = TXN_ARCHIVED_ENDS_OUTCOMES + 1};
    command_begin(command, COMMAND_TXN_ARCHIVED_ENDS, &session, fields.n);
    command_field(&fields, TXN_ARCHIVED_ENDS_OUTCOMES);
    codec_list(command, page->rows);
    for (size_t i = 0; i < page->rows; i++)
        encode_outcome(command, &page->cells[i * page->columns], cursor);
    cursor->is_at_end = page->rows < PAGE_ROWS && !page->more;
}
