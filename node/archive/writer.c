/* The leader's loop that copies queued records to the archive. */
#include "node/archive/writer.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "common/codec/text.h"
#include "node/archive/statements.h"
#include "node/replica/context.h"
#include "node/telemetry/alert.h"

#define TICK_MS 200u
/* Between empty batches: while records wait to be settled or a gap to be acknowledged, and otherwise.
 * start_stream() in functions.sql takes three missed probes for the end of a cluster. */
#define SETTLE_MS 1000u
#define PROBE_MS  10000u
/* The pause after a failure doubles from TICK_MS up to this. */
#define RETRY_MS_MAX    2000u
#define RETENTION_MS    60000u
#define ERROR_BYTES_MAX 512

static void run_step(struct archive_writer *w);
static void on_tick(uv_timer_t *timer);

static uint64_t get_now_ms(const struct archive_writer *w)
{
    return uv_now(w->node->loop);
}

static void make_target(struct archive_target *target, const struct sm_archive *archive)
{
    *target = (struct archive_target){.stream = 0};
    if (archive->stream == 0)
        return;
    snprintf(target->resource, sizeof target->resource, "%.*s", (int)archive->resource.size,
             (const char *)archive->resource.base);
    snprintf(target->schema, sizeof target->schema, "%.*s", (int)archive->schema.size,
             (const char *)archive->schema.base);
    target->stream = archive->stream;
    target->retention_days = archive->retention_days;
}

static void drop_request(struct archive_writer *w)
{
    if (w->request != NULL)
        databases_drop(w->request);
    w->request = NULL;
}

/* False: there is no archive, or this node may not write it now.  A leader restores no snapshot, so the texts
 * of `archive` stay valid until the next command is applied. */
static bool load_archive(struct archive_writer *w, struct sm_archive *archive)
{
    struct node *node = w->node;
    *archive = (struct sm_archive){.stream = 0};
    if (!w->leads || node->role != RAFTLOG_LEADER || !node->ready || !node_sm_enter(node))
        return false;
    const bool enabled = sm_archive_load(node->sm, archive);
    node_sm_leave(node);
    return enabled;
}

static bool is_same_target(const struct archive_writer *w, const struct sm_archive *archive)
{
    const struct archive_target *target = &w->target;
    return archive->stream == target->stream && archive->retention_days == target->retention_days &&
           bytes_equal(archive->resource, bytes_of(target->resource)) &&
           bytes_equal(archive->schema, bytes_of(target->schema));
}

/* A statement has ended.  False: its answer is about an archive that is not configured any more. */
static bool end_request(struct archive_writer *w, struct sm_archive *archive)
{
    w->request = NULL;
    return load_archive(w, archive) && is_same_target(w, archive);
}

static void send_alert(struct archive_writer *w, const char *alert, const char *text)
{
    const struct sm_event event = {.kind = SM_EVENT_CALL,
                                   .time_us = node_now_us(),
                                   .branch = bytes_of(w->target.resource),
                                   .detail = bytes_of(text),
                                   .failures = w->failed_in_row,
                                   .outcome = SM_OUTCOME_ERROR};
    alerts_tell(w->node->alerts, &event, alert);
}

/* ---- reports ---- */

/* Whether it took effect shows in the state, from which the next step starts. */
static void on_reported(struct raftlog_propose *report, int status, struct assent_bytes result)
{
    struct archive_writer *w = report->data;
    (void)result;
    w->reporting = false;
    if (status != ASSENT_OK) /* it may have been a page of outcomes */
        w->outcomes = (struct archive_outcome_cursor){};
    if (status == ASSENT_OK && w->urgent && w->leads)
        uv_timer_start(&w->timer, on_tick, 0, TICK_MS);
}

static struct command_fields begin_report(struct codec_writer *command, uint32_t fields)
{
    static const struct command_session session = {.kind = SESSION_NONE};
    codec_writer_init(command);
    command_begin(command, COMMAND_ARCHIVE_ADVANCE, &session, fields);
    return (struct command_fields){.w = command, .n = fields};
}

/* Closes `command`. */
static void propose_report(struct archive_writer *w, struct codec_writer *command)
{
    w->report = (struct raftlog_propose){.data = w};
    w->reporting =
        raftlog_propose(w->node->log, &w->report, codec_written(command), on_reported) == ASSENT_OK;
    codec_writer_close(command);
    if (!w->reporting)
        w->outcomes = (struct archive_outcome_cursor){};
}

static void report_failure(struct archive_writer *w, const struct sm_archive *archive, const char *why)
{
    char error[ERROR_BYTES_MAX]; /* a server may answer in another encoding before the login */
    text_clean(error, sizeof error, bytes_of(*why != 0 ? why : "the database gave no reason"));
    const uint32_t pause_ms = w->failed_in_row < 4 ? TICK_MS << w->failed_in_row : RETRY_MS_MAX;
    w->failures++;
    w->failed_in_row++;
    w->installed = w->urgent = false;
    w->retry_due_ms = get_now_ms(w) + pause_ms;
    if (w->failed_in_row == w->node->config->alert_after)
        send_alert(w, "archive_failing", error);
    if (!bytes_equal(archive->error, bytes_of(error)))
        log_write(&w->node->logger, LOG_WARNING, "archive_failed", "resource=%s schema=%s err=%s",
                  w->target.resource, w->target.schema, error);
    else if (archive->written == archive->next)
        return; /* with a backlog it is reported again: `lagMs` goes by the time of the last command */
    struct codec_writer command;
    struct command_fields fields = begin_report(&command, ARCHIVE_ADVANCE_ERROR + 1);
    command_field_text(&fields, ARCHIVE_ADVANCE_ERROR, bytes_of(error));
    propose_report(w, &command);
}

/* `why` is empty after a success.  Only a change is reported. */
static void report_retention(struct archive_writer *w, const struct sm_archive *archive, const char *why)
{
    char error[ERROR_BYTES_MAX];
    struct codec_writer command;
    text_clean(error, sizeof error, bytes_of(why));
    if (bytes_equal(archive->retention_error, bytes_of(error)))
        return;
    struct command_fields fields = begin_report(&command, ARCHIVE_ADVANCE_RETENTION_ERROR + 1);
    command_field(&fields, ARCHIVE_ADVANCE_RETENTION_ERROR);
    codec_cstr(&command, error);
    propose_report(w, &command);
}

/* A database that stays away must not keep every transaction from shrinking. */
#define HOLD_MS_MAX 3600000u

/* A settled transaction loses its branches, which the check after a failover reads. */
static bool holds_records(struct archive_writer *w)
{
    if (!w->node->expects_failover_check)
        w->hold_ends_ms = 0;
    else if (w->hold_ends_ms == 0)
        w->hold_ends_ms = get_now_ms(w) + HOLD_MS_MAX;
    return get_now_ms(w) < w->hold_ends_ms;
}

static void report_batch(struct archive_writer *w, uint64_t position, uint64_t missing)
{
    struct codec_writer command;
    const bool holds = holds_records(w);
    struct command_fields fields =
        begin_report(&command, holds ? ARCHIVE_ADVANCE_HOLD + 1 : ARCHIVE_ADVANCE_MISSING + 1);
    command_field_uint(&fields, ARCHIVE_ADVANCE_STREAM, w->target.stream);
    command_field_uint(&fields, ARCHIVE_ADVANCE_FIRST, w->batch.first);
    command_field_uint(&fields, ARCHIVE_ADVANCE_END, w->batch.end);
    command_field_uint(&fields, ARCHIVE_ADVANCE_POSITION, position);
    command_field_uint(&fields, ARCHIVE_ADVANCE_MISSING, missing);
    if (holds)
        command_field_bool(&fields, ARCHIVE_ADVANCE_HOLD, true);
    propose_report(w, &command);
}

/* ---- answers of the database ---- */

static void log_changes(struct archive_writer *w, const struct sm_archive *archive, uint64_t position,
                        uint64_t missing)
{
    const struct log *logger = &w->node->logger;
    const char *resource = w->target.resource;
    if (archive->error.size > 0)
        log_write(logger, LOG_INFO, "archive_resumed", "resource=%s backlog=%" PRIu64, resource,
                  archive->next - archive->written);
    if (position < archive->written && archive->written > archive->settled)
        log_write(logger, LOG_WARNING, "archive_rewound", "resource=%s position=%" PRIu64 " written=%" PRIu64,
                  resource, position, archive->written);
    if (missing > archive->missing) {
        char text[64];
        snprintf(text, sizeof text, "the archive has lost %" PRIu64 " records", missing - archive->missing);
        log_write(logger, LOG_ERROR, "archive_gap", "resource=%s schema=%s missing=%" PRIu64, resource,
                  w->target.schema, missing);
        send_alert(w, "archive_gap", text);
    }
}

/* Cells end with a NUL. */
static bool read_number(struct assent_bytes cell, uint64_t *number)
{
    char *end = NULL;
    const long long value = cell.size > 0 ? strtoll((const char *)cell.base, &end, 10) : -1;
    *number = (uint64_t)value;
    return value >= 0 && *end == 0;
}

static void on_written(void *data, const struct databases_answer *answer)
{
    struct archive_writer *w = data;
    struct sm_archive archive;
    uint64_t position, missing;
    if (!end_request(w, &archive))
        return;
    if (answer->outcome != SM_OUTCOME_SUCCESS) {
        report_failure(w, &archive, answer->error);
        return;
    }
    if (answer->rows != 1 || answer->columns != ARCHIVE_WRITE_COLUMNS ||
        !read_number(answer->cells[ARCHIVE_WRITE_POSITION], &position) ||
        !read_number(answer->cells[ARCHIVE_WRITE_MISSING], &missing)) {
        report_failure(w, &archive, "the table streams or gaps holds an invalid record number");
        return;
    }
    const uint64_t first = w->batch.first, end = w->batch.end;
    const bool rewound = position < first && first > archive.settled;
    w->failed_in_row = 0;
    w->contact_ms = get_now_ms(w);
    w->records += rewound ? 0 : end - first;
    w->urgent |= rewound;
    log_changes(w, &archive, position, missing);
    if (end > archive.settled || position < first || missing != archive.missing || archive.error.size > 0 ||
        archive.backfilling || archive.previous_stream != archive.stream)
        report_batch(w, position, missing);
}

static void on_installed(void *data, const struct databases_answer *answer)
{
    struct archive_writer *w = data;
    struct sm_archive archive;
    if (!end_request(w, &archive))
        return;
    if (answer->outcome != SM_OUTCOME_SUCCESS) {
        report_failure(w, &archive, answer->error);
        return;
    }
    w->installed = w->urgent = true;
    w->moved = false;
    if (w->failed_in_row == 0)
        w->retention_due_ms = 0;
    run_step(w);
}

static void on_outcomes_read(void *data, const struct databases_answer *answer)
{
    struct archive_writer *w = data;
    struct sm_archive archive;
    struct codec_writer command;
    if (!end_request(w, &archive))
        return;
    if (answer->outcome != SM_OUTCOME_SUCCESS) {
        report_failure(w, &archive, answer->error);
        return;
    }
    codec_writer_init(&command);
    archive_encode_outcomes(&command, answer, &w->outcomes);
    propose_report(w, &command);
}

static void on_week_dropped(void *data, const struct databases_answer *answer)
{
    struct archive_writer *w = data;
    struct sm_archive archive;
    if (!end_request(w, &archive))
        return;
    if (answer->outcome != SM_OUTCOME_SUCCESS && w->installed) {
        log_write(&w->node->logger, LOG_WARNING, "archive_retention_failed", "resource=%s err=%s",
                  w->target.resource, answer->error);
    } else if (answer->rows == 1 && answer->cells[0].base != NULL) {
        log_write(&w->node->logger, LOG_INFO, "archive_week_dropped", "resource=%s week=%s",
                  w->target.resource, (const char *)answer->cells[0].base);
        w->weeks_dropped++;
        w->retention_due_ms = get_now_ms(w) + SETTLE_MS; /* batches go between the weeks */
    }
    if (answer->outcome == SM_OUTCOME_SUCCESS || w->installed)
        report_retention(w, &archive, answer->error);
    run_step(w);
}

/* ---- the loop ---- */

static void write_batch(struct archive_writer *w, const struct sm_archive *archive)
{
    if (!node_sm_enter(w->node))
        return;
    const bool filled = archive_batch_fill(&w->batch, w->node->sm, archive->written);
    node_sm_leave(w->node);
    w->urgent = w->batch.end < archive->next || archive->backfilling;
    if (filled)
        w->request = archive_write_batch(w->node->databases, archive, &w->batch, on_written, w);
    archive_batch_trim(&w->batch);
    if (w->request == NULL)
        report_failure(w, archive, "the leader could not encode the batch");
}

/* The stream is new after a restore, and if the backup is older than the archive, after enabling that
 * again. */
static bool are_outcomes_due(const struct archive_writer *w, const struct sm_archive *archive)
{
    struct sm *sm = w->node->sm;
    return !w->outcomes.is_at_end && archive->previous_stream != archive->stream &&
           (archive->previous_stream != 0 || sm_find_horizon(sm).lost);
}

static bool is_batch_due(const struct archive_writer *w, const struct sm_archive *archive)
{
    const bool idle = archive->settled == archive->written && archive->missing == 0;
    return w->urgent || archive->written < archive->next || archive->backfilling ||
           get_now_ms(w) - w->contact_ms >= (idle ? PROBE_MS : SETTLE_MS);
}

static void reset_target(struct archive_writer *w, const struct sm_archive *archive)
{
    const struct archive_target old = w->target;
    drop_request(w);
    make_target(&w->target, archive);
    w->moved = old.stream != 0 && archive->stream != 0 &&
               (w->moved || strcmp(old.resource, w->target.resource) != 0 ||
                strcmp(old.schema, w->target.schema) != 0);
    w->installed = w->urgent = false;
    w->outcomes = (struct archive_outcome_cursor){};
    w->failed_in_row = 0;
    w->retry_due_ms = 0;
    w->retention_due_ms = get_now_ms(w) + RETENTION_MS;
}

static void run_step(struct archive_writer *w)
{
    struct databases *db = w->node->databases;
    struct sm_archive archive;
    const bool enabled = load_archive(w, &archive);
    const uint64_t now_ms = get_now_ms(w);
    if (!is_same_target(w, &archive))
        reset_target(w, &archive);
    if (!enabled || w->request != NULL || w->reporting || now_ms < w->retry_due_ms)
        return;
    /* Retention also runs while writes fail: it may free the space that they lack. */
    if (archive.retention_days > 0 && now_ms >= w->retention_due_ms) {
        w->retention_due_ms = now_ms + RETENTION_MS;
        w->request = archive_drop_week(db, &archive, node_now_us(), on_week_dropped, w);
    } else if (!w->installed) {
        const bool may_create = archive.previous_stream == 0 || w->moved;
        w->request = archive_install_schema(db, &archive, may_create, on_installed, w);
    } else if (are_outcomes_due(w, &archive)) {
        w->request = archive_read_outcomes(db, &archive, &w->outcomes, on_outcomes_read, w);
    } else if (is_batch_due(w, &archive)) {
        write_batch(w, &archive);
    }
}

static void on_tick(uv_timer_t *timer)
{
    run_step(timer->data);
}

void archive_writer_init(struct archive_writer *w, struct node *node)
{
    *w = (struct archive_writer){.node = node};
    archive_batch_init(&w->batch);
    uv_timer_init(node->loop, &w->timer);
    w->timer.data = w;
}

void archive_writer_set_role(struct archive_writer *w, bool leads)
{
    w->leads = leads;
    reset_target(w, &(struct sm_archive){.stream = 0}); /* another leader may have moved the cursor */
    if (leads)
        uv_timer_start(&w->timer, on_tick, 0, TICK_MS);
    else
        uv_timer_stop(&w->timer);
}

void archive_writer_close(struct archive_writer *w)
{
    archive_writer_set_role(w, false);
    archive_batch_close(&w->batch);
    uv_close((uv_handle_t *)&w->timer, NULL);
}

bool archive_read_health(struct node *node, struct archive_health *out)
{
    struct sm_archive archive;
    if (node->log == NULL || !node_sm_enter(node))
        return false;
    const bool enabled = sm_archive_load(node->sm, &archive);
    node_sm_leave(node);
    const int64_t lag_us = archive.oldest_us != 0 ? node_elapsed_us(node) - archive.oldest_us : 0;
    *out = (struct archive_health){.enabled = enabled,
                                   .failing = archive.error.size > 0,
                                   .backlog = archive.next - archive.written,
                                   .missing = archive.missing,
                                   .lag_ms = lag_us > 0 ? (uint64_t)lag_us / 1000 : 0};
    return true;
}
