/* The course of a read from the archive.
 *
 *   archive_reader_query --> waiting --> running --> merged, on the worker if large --> callback
 *
 * A read's deadline counts from its start.  Waiting reads need no timer: they are younger than the
 * running ones, each of which ends by its own deadline.  A cancelled read that runs keeps its place
 * until the database has responded, so that impatient clients cannot pile up statements there. */
#include "node/archive/reader.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/codec/text.h"
#include "node/archive/reader_private.h"
#include "node/replica/context.h"
#include "statemachine/archive.h"

#define RUNNING_MAX 4
#define WAITING_MAX 256
#define TIMEOUT_MS  5000 /* and at most half of a request's time */
/* A read with less time left is not sent. */
#define STATEMENT_MS_MIN 20
#define ROWS_MAX         (ASSENT_PAGE_ROWS_MAX + 3)
#define ROW_COLUMNS      5
/* Escaping makes a document up to six times as large as its record. */
#define RESPONSE_BYTES_MAX ((size_t)32 * 1024 * 1024)
#define LOOP_BYTES_MAX     ((size_t)32 * 1024) /* larger responses are merged on the worker */
#define DETAIL_BYTES_MAX   512

static const struct read_kind *find_kind(uint32_t query)
{
    switch (query) {
    case QUERY_TXN:
        return &read_txn;
    case QUERY_TXN_STATUS:
        return &read_txn_status;
    case QUERY_TXN_TREE:
        return &read_txn_tree;
    case QUERY_TXN_LIST:
        return &read_txn_list;
    case QUERY_AUDIT:
        return &read_audit;
    case QUERY_TIMESTAMP_EVENTS:
        return &read_events;
    case QUERY_TIMESTAMP_COMPARE:
        return &read_event_comparison;
    default:
        assert(query == QUERY_ARCHIVE);
        return &read_keys;
    }
}

/* ---- the end of a read ---- */

static void move_read(struct archive_read *read, struct archive_reads *to)
{
    if (read->list != NULL) {
        TAILQ_REMOVE(&read->list->head, read, link);
        read->list->n--;
    }
    if (to != NULL) {
        TAILQ_INSERT_TAIL(&to->head, read, link);
        to->n++;
    }
    read->list = to;
}

static void deliver_result(struct archive_read *read)
{
    move_read(read, NULL);
    if (read->cb != NULL)
        read->cb(read->data, codec_written(&read->result));
    codec_writer_close(&read->copies);
    codec_writer_close(&read->cells);
    codec_writer_close(&read->record);
    codec_writer_close(&read->result);
    codec_arena_close(&read->query_arena);
    codec_arena_close(&read->local_arena);
    codec_arena_close(&read->record_arena);
    free(read->rows);
    free(read);
}

/* A database's message may name its address, which only operators may read. */
static void write_failure(struct archive_read *read, const char *cause, bool restricted)
{
    char detail[DETAIL_BYTES_MAX], outcome[ASSENT_XID_BYTES_MAX + 96] = "";
    const bool shown = !restricted || read->role >= ROLE_OPERATOR;
    if (read->lookup.shrunk_us != 0 && read->kind == &read_txn) {
        const struct assent_bytes xid = record_get_text(read->local.data, "xid"),
                                  status = record_get_text(read->local.data, "status");
        snprintf(outcome, sizeof outcome, "transaction %.*s is %.*s, but its details are archived and ",
                 (int)xid.size, (const char *)xid.base, (int)status.size, (const char *)status.base);
    }
    const int size = snprintf(detail, sizeof detail, "%sthe archive cannot be read%s%s", outcome,
                              shown ? ": " : "", shown ? cause : "");
    if (size >= (int)sizeof detail) /* not inside a character */
        detail[text_cut(bytes_of(detail), sizeof detail - 8).size] = 0;
    codec_writer_reset(&read->result);
    result_refusal(&read->result, ASSENT_ARCHIVE_UNAVAILABLE, detail);
}

static void fail_read(struct archive_read *read, const char *cause, bool restricted)
{
    struct archive_reader *reader = read->reader;
    if (!reader->failing)
        log_write(&reader->node->logger, LOG_WARNING, "archive_read_failed", "err=%s", cause);
    reader->failing = true;
    write_failure(read, cause, restricted);
    deliver_result(read);
}

/* ---- merging ---- */

/* The archive adds nothing, except that it may have lost what was asked for. */
static void write_local_result(struct archive_read *read)
{
    static const struct record_shape whole = {"", "", 0};
    const struct result *local = &read->local;
    char detail[DETAIL_BYTES_MAX], gap[96] = "";
    codec_writer_reset(&read->result);
    if (local->code == ASSENT_OK) {
        codec_list(&read->result, 3);
        codec_uint(&read->result, ASSENT_OK);
        record_write(&read->result, local->data, &whole, read->missing > 0);
        if (read->missing > 0)
            codec_pair_uint(&read->result, "archiveMissing", read->missing);
        codec_nil(&read->result);
        return;
    }
    if (read->missing > 0)
        snprintf(gap, sizeof gap, "; it may be among the %" PRIu64 " records that the archive has lost",
                 read->missing);
    snprintf(detail, sizeof detail, "%.*s%s", (int)local->detail.size, (const char *)local->detail.base, gap);
    result_refusal(&read->result, local->code, detail);
}

static void merge_rows(struct worker_job *job)
{
    struct archive_read *read = (struct archive_read *)job;
    codec_list(&read->result, 3);
    codec_uint(&read->result, ASSENT_OK);
    const int status = read->kind->write(read, &read->result);
    codec_nil(&read->result);
    if (status == ASSENT_NOT_FOUND)
        write_local_result(read);
    else if (status != ASSENT_OK || codec_skip(codec_written(&read->result)) == 0)
        write_failure(read, "one of its rows is damaged or too large", false);
}

static void dispatch_reads(struct archive_reader *reader);

static void on_merged(struct worker_job *job)
{
    struct archive_read *read = (struct archive_read *)job;
    struct archive_reader *reader = read->reader;
    if (!job->ran)
        result_refusal(&read->result, ASSENT_SHUTDOWN, NULL);
    deliver_result(read);
    dispatch_reads(reader);
}

static int64_t parse_number(struct assent_bytes cell)
{
    return cell.base != NULL ? strtoll((const char *)cell.base, NULL, 10) : 0;
}

/* Copy the rows that follow the state row. */
static void copy_rows(struct archive_read *read, const struct databases_answer *answer)
{
    read->n_rows = answer->rows - 1;
    read->truncated = answer->more;
    read->rows = calloc(answer->rows, sizeof *read->rows);
    if (read->rows == NULL)
        abort();
    for (uint32_t i = 0; i < read->n_rows; i++) {
        const struct assent_bytes *cell = answer->cells + (size_t)(i + 1) * ROW_COLUMNS;
        read->rows[i] = (struct archive_row){.at = {parse_number(cell[0]), (uint32_t)parse_number(cell[1])},
                                             .xid = cell[2],
                                             .document = cell[3],
                                             .last = bytes_equal(cell[4], bytes_of("t"))};
        codec_raw(&read->cells, cell[2]);
        codec_raw(&read->cells, cell[3]);
    }
    codec_byte(&read->cells, 0); /* so that there is a buffer */
    const uint8_t *at = codec_written(&read->cells).base;
    for (uint32_t i = 0; i < read->n_rows; i++) {
        read->rows[i].xid.base = at;
        read->rows[i].document.base = at + read->rows[i].xid.size;
        at += read->rows[i].xid.size + read->rows[i].document.size;
    }
}

static void accept_rows(struct archive_read *read, const struct databases_answer *answer)
{
    struct node *node = read->reader->node;
    read->reader->failing = false;
    read->missing = (uint64_t)parse_number(answer->cells[3]);
    copy_rows(read, answer);
    if (read->kind->consult_state != NULL) {
        if (!node_sm_enter(node)) {
            result_refusal(&read->result, ASSENT_BUSY, "a snapshot is being restored on this node");
            deliver_result(read);
            return;
        }
        read->kind->consult_state(read, node->sm);
        node_sm_leave(node);
    }
    read->job = (struct worker_job){.run = merge_rows, .done = on_merged};
    if (codec_written(&read->cells).size > LOOP_BYTES_MAX && worker_start(&read->reader->worker, &read->job))
        return;
    merge_rows(&read->job);
    deliver_result(read);
}

/* ---- the statement ---- */

static void on_answer(void *data, const struct databases_answer *answer)
{
    struct archive_read *read = data;
    struct archive_reader *reader = read->reader;
    read->request = NULL;
    if (read->cb == NULL) {
        deliver_result(read);
    } else if (answer->no_table && !read->written) { /* the leader is about to create the tables */
        write_local_result(read);
        deliver_result(read);
    } else if (answer->outcome != SM_OUTCOME_SUCCESS) {
        fail_read(read, answer->error, true);
    } else if (answer->rows == 0 || answer->columns != ROW_COLUMNS || (answer->more && answer->rows == 1)) {
        fail_read(read, "one of its rows is too large", false);
    } else if (answer->cells[2].base != NULL) {
        fail_read(read, (const char *)answer->cells[2].base, false);
    } else if ((uint64_t)parse_number(answer->cells[0]) < read->settled) {
        fail_read(read, "the database lacks records that were written to it; it may be a replica or a backup",
                  false);
    } else {
        accept_rows(read, answer);
    }
    dispatch_reads(reader);
}

static void send_statement(struct archive_read *read, uint32_t timeout_ms)
{
    const char *sql = read->kind->prepare(read);
    const struct databases_query query = {.resource = read->resource,
                                          .schema = read->schema,
                                          .sql = bytes_of(sql),
                                          .args = read->args,
                                          .n_args = read->n_args,
                                          .rows_max = ROWS_MAX,
                                          .timeout_ms = timeout_ms,
                                          .bytes_max = RESPONSE_BYTES_MAX};
    move_read(read, &read->reader->running);
    read->request = databases_read(read->reader->node->databases, &query, on_answer, read);
    if (read->request == NULL)
        abort(); /* out of memory */
}

static void dispatch_reads(struct archive_reader *reader)
{
    struct archive_read *read;
    while (!reader->stopped && reader->running.n < RUNNING_MAX &&
           (read = TAILQ_FIRST(&reader->waiting.head)) != NULL) {
        const uint64_t now_ms = uv_now(reader->node->loop);
        /* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): a freed read has left the list */
        if (read->deadline_ms >= now_ms + STATEMENT_MS_MIN)
            send_statement(read, (uint32_t)(read->deadline_ms - now_ms));
        else
            fail_read(read, "earlier reads took all the time", false);
    }
}

void archive_read_start(struct archive_read *read, archive_read_cb cb, void *data)
{
    struct archive_reader *reader = read->reader;
    const uint64_t half_ms = reader->node->config->request_timeout_ms / 2;
    const uint32_t timeout_ms = half_ms < TIMEOUT_MS ? (uint32_t)half_ms : TIMEOUT_MS;
    read->cb = cb;
    read->data = data;
    read->deadline_ms = uv_now(reader->node->loop) + timeout_ms;
    if (reader->running.n < RUNNING_MAX && reader->waiting.n == 0)
        send_statement(read, timeout_ms);
    else
        move_read(read, &reader->waiting);
}

void archive_read_cancel(struct archive_read *read)
{
    read->cb = NULL;
    if (read->list == &read->reader->waiting)
        deliver_result(read);
}

/* ---- the local query ---- */

/* Copies all that it is given. */
static struct archive_read *create_read(struct archive_reader *reader, const struct sm_archive *archive,
                                        struct assent_bytes query, struct assent_bytes local)
{
    struct assent_bytes parts[] = {archive->resource, archive->schema, query, local};
    char why[128];
    struct archive_read *read = calloc(1, sizeof *read);
    if (read == NULL)
        abort();
    codec_writer_init(&read->copies);
    codec_writer_init(&read->cells);
    codec_writer_init(&read->record);
    codec_writer_init(&read->result);
    codec_arena_init(&read->query_arena);
    codec_arena_init(&read->local_arena);
    codec_arena_init(&read->record_arena);
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++)
        codec_raw(&read->copies, parts[i]);
    const uint8_t *at = codec_written(&read->copies).base;
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; at += parts[i++].size)
        parts[i].base = at;
    read->reader = reader;
    read->resource = parts[0];
    read->schema = parts[1];
    read->query_bytes = parts[2];
    const bool decoded = command_decode(&read->query_arena, parts[2], true, true, &read->query, why,
                                        sizeof why) == ASSENT_OK &&
                         result_decode(&read->local_arena, parts[3], &read->local);
    assert(decoded); /* the state machine has just taken one and given the other */
    read->kind = find_kind(read->query.type);
    read->settled = archive->settled;
    read->written = archive->previous_stream != 0;
    read_add_number(read, (int64_t)archive->owner);
    read_add_number(read, (int64_t)archive->previous_stream);
    read->args[read->n_args++] = read->query.session.ns.size > 0 ? read->query.session.ns : bytes_of("");
    return read;
}

struct assent_bytes archive_reader_query(struct archive_reader *reader, struct assent_bytes query,
                                         enum role role, struct archive_read **read)
{
    struct sm *sm = reader->node->sm;
    struct sm_archive archive;
    struct sm_lookup lookup;
    lookup.events = NULL;
    *read = NULL;
    const struct assent_bytes local = sm_query_with_lookup(sm, query, role, &lookup);
    if (!lookup.needed || !sm_archive_load(sm, &archive) || node_is_isolated(reader->node))
        return local;
    if (reader->stopped || reader->waiting.n >= WAITING_MAX) {
        codec_writer_reset(&reader->refusal);
        if (reader->stopped)
            result_refusal(&reader->refusal, ASSENT_SHUTDOWN, NULL);
        else
            result_refusal(&reader->refusal, ASSENT_ARCHIVE_UNAVAILABLE,
                           "the archive cannot be read: too many reads wait for it");
        return codec_written(&reader->refusal);
    }
    *read = create_read(reader, &archive, query, local);
    (*read)->role = role;
    memcpy(&(*read)->lookup, &lookup, offsetof(struct sm_lookup, row) + lookup.rows * sizeof lookup.row[0]);
    return local;
}

/* ---- the reader ---- */

void archive_reader_init(struct archive_reader *reader, struct node *node)
{
    *reader = (struct archive_reader){.node = node};
    TAILQ_INIT(&reader->waiting.head);
    TAILQ_INIT(&reader->running.head);
    codec_writer_init(&reader->refusal);
    worker_init(&reader->worker, node->loop);
}

void archive_reader_stop(struct archive_reader *reader)
{
    struct archive_read *read;
    reader->stopped = true;
    worker_stop(&reader->worker);
    while ((read = TAILQ_FIRST(&reader->waiting.head)) != NULL ||
           (read = TAILQ_FIRST(&reader->running.head)) != NULL) {
        /* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): a freed read has left the list */
        if (read->request != NULL)
            databases_drop(read->request);
        result_refusal(&read->result, ASSENT_SHUTDOWN, NULL);
        deliver_result(read);
    }
}

void archive_reader_close(struct archive_reader *reader)
{
    assert(reader->waiting.n == 0 && reader->running.n == 0);
    codec_writer_close(&reader->refusal);
    worker_close(&reader->worker);
}
