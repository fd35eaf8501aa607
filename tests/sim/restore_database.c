/* Models of the outbox relay and of the archive's SQL, around the real commands and the real queue. */
#include "restore_database.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "statemachine/archive.h"
#include "statemachine/archived_ends.h"
#include "statemachine/move.h"

static bool load_outbox(struct restore_world *w, struct sm_outbox *outbox)
{
    return sm_outbox_load(w->h.sm, bytes_of(""), bytes_of("db"), outbox);
}

void database_register(struct restore_world *w)
{
    struct sm_outbox outbox;
    (void)world_run_command(w, COMMAND_RESOURCE_PUT,
                            "'resource':'db','kind':'postgresql','address':'h:1','database':'d','user':'u'");
    (void)world_run_command(w, COMMAND_OUTBOX_REGISTER, "'resource':'db','identity':'i'");
    if (!load_outbox(w, &outbox))
        abort();
    if (w->database_tag == 0)
        w->database_tag = outbox.cluster;
}

void database_enable_archive(struct restore_world *w)
{
    w->has_archive |= world_run_command(w, COMMAND_ARCHIVE_PUT, "'resource':'db','keepMs':0") == ASSENT_OK;
}

bool database_is_owned(struct restore_world *w)
{
    return w->database_tag == sm_resources_tag(w->h.sm);
}

/* ---- the outbox table ---- */

/* The row gets its mark before it is submitted, and the leader may fail between the two. */
static void submit_row(struct restore_world *w, const struct sm_outbox *outbox, uint32_t txn)
{
    struct outbox_row *row = &w->txns[txn].row;
    char row_fields[64] = "";
    if (sm_level(w->h.sm) >= LEVEL_RESTORED_ROWS) {
        if (row->mark[0] == 0)
            sm_outbox_make_mark(w->h.sm, w->h.now_us, row->mark);
        const bool may_have_run = sm_outbox_may_have_run(w->h.sm, outbox, row->mark, 0, w->h.now_us);
        (void)snprintf(row_fields, sizeof row_fields, ",'rowCreatedUs':%u,'rowMayHaveRun':%s", txn + 1,
                       may_have_run ? "true" : "false");
    }
    if (!w->is_healed && world_draw(w, 6) == 0)
        return;
    const int code = world_run_command(w, COMMAND_SAGA_SUBMIT, "'xid':'t%u','ofRow':'db',%s%s", txn,
                                       row->saga, row_fields);
    row->state = code == ASSENT_OK ? OUTBOX_ROW_SUBMITTED : OUTBOX_ROW_PARKED;
    row->owner = strtoull(outbox->owner, NULL, 16);
}

void database_relay_rows(struct restore_world *w)
{
    struct sm_outbox outbox;
    if (!load_outbox(w, &outbox) || !database_is_owned(w) || sm_is_namespace_held(w->h.sm, bytes_of("")))
        return;
    for (uint32_t txn = 0; txn < w->txn_count; txn++) {
        struct outbox_row *row = &w->txns[txn].row;
        char xid[16];
        (void)snprintf(xid, sizeof xid, "t%u", txn);
        if (row->state == OUTBOX_ROW_SUBMITTED && row->owner != strtoull(outbox.owner, NULL, 16))
            row->state = OUTBOX_ROW_READY; /* the takeover */
        if (row->state == OUTBOX_ROW_READY)
            submit_row(w, &outbox, txn);
        else if (row->state == OUTBOX_ROW_SUBMITTED &&
                 sm_outbox_check_message(w->h.sm, &outbox, bytes_of(xid), INT64_MAX) == SM_MESSAGE_ENDED)
            row->state = OUTBOX_ROW_ABSENT;
    }
}

/* ---- the archive ---- */

static struct assent_bytes get_text(const struct codec_node *map, const char *key)
{
    return codec_as_bytes(codec_get(map, key));
}

static void copy_text(char out[static 16], struct assent_bytes text)
{
    (void)snprintf(out, 16, "%.*s", (int)text.size, text.size > 0 ? (const char *)text.base : "");
}

/* As insert_rows() in node/archive/functions.sql.  A saga that has begun again replaces its first run. */
static void store_record(void *data, const struct sm_record *record)
{
    struct restore_world *w = data;
    struct codec_arena arena;
    if (record->kind != SM_RECORD_TRANSACTION && record->kind != SM_RECORD_BRANCH)
        return;
    struct archived_txn *row = &w->txns[world_parse_number(record->xid)].archived;
    codec_arena_init(&arena);
    const struct codec_node *map = codec_parse(&arena, record->map);
    if (record->kind == SM_RECORD_BRANCH) {
        row->is_uncertain |= get_text(map, "outcome").size > 0;
    } else {
        if (codec_get(map, "status") != NULL)
            copy_text(row->status, get_text(map, "status"));
        copy_text(row->outcome, get_text(map, "outcome"));
        row->is_uncertain |= codec_as_uint(codec_get(map, "nestedCount")) > 0;
        row->created_us = record->created_us;
        row->place = record->place_us;
    }
    codec_arena_close(&arena);
}

static void report_outcomes(struct restore_world *w)
{
    for (uint32_t txn = 0; txn < w->txn_count; txn++) {
        const struct archived_txn *row = &w->txns[txn].archived;
        if (row->outcome[0] != 0)
            (void)world_run_command(w, COMMAND_TXN_ARCHIVED_ENDS,
                                    "'outcomes':[{'xid':'t%u','place':%" PRId64 ",'heuristic':%s}]", txn,
                                    row->place, strcmp(row->outcome, "HEURISTIC") == 0 ? "true" : "false");
    }
}

void database_write_archive(struct restore_world *w)
{
    struct sm_archive archive;
    if (!sm_archive_load(w->h.sm, &archive) || !database_is_owned(w))
        return;
    if (archive.previous_stream != archive.stream && sm_level(w->h.sm) >= LEVEL_ARCHIVED_OUTCOMES)
        report_outcomes(w);
    const uint64_t end = sm_archive_read(w->h.sm, SIZE_MAX, store_record, w);
    (void)world_run_command(w, COMMAND_ARCHIVE_ADVANCE,
                            "'stream':%" PRIu64 ",'first':%" PRIu64 ",'end':%" PRIu64 ",'position':%" PRIu64,
                            archive.stream, archive.written, end, archive.written);
}

bool database_is_archive_current(struct restore_world *w)
{
    struct sm_archive archive;
    return sm_archive_load(w->h.sm, &archive) && !archive.backfilling && archive.written == archive.next;
}

/* The rule of node/archive/decisions.c.  NULL: the row proves no end. */
static const char *find_proven_end(const struct archived_txn *row)
{
    if (row->is_uncertain || row->outcome[0] != 0)
        return NULL;
    return strcmp(row->status, "COMMITTED") == 0     ? "committed"
           : strcmp(row->status, "ROLLED_BACK") == 0 ? "rolledBack"
                                                     : NULL;
}

uint32_t database_read_archived_ends(struct restore_world *w)
{
    static struct sm_restored_page page;
    uint32_t count = 0;
    if (!w->has_archive || !database_is_owned(w))
        return 0;
    page.cursor_size = 0;
    (void)sm_list_restored(w->h.sm, &page);
    for (uint32_t i = 0; i < page.count; i++) {
        const struct archived_txn *row = &w->txns[world_parse_number(bytes_of(page.rows[i].xid))].archived;
        const char *end = find_proven_end(row);
        if (end != NULL && row->created_us == page.rows[i].created_us)
            count += world_run_command(w, COMMAND_TXN_ARCHIVED_ENDS, "'%s':['%s']", end, page.rows[i].xid) ==
                     ASSENT_OK;
    }
    return count;
}
