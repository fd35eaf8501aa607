/* Judges an import page before any of it is stored.  Readers of stored rows assert, so a row that they cannot
 * read would stop every replica, and again at each start. */
#include <stdlib.h>

#include "common/codec/values.h"
#include "statemachine/move.h"
#include "statemachine/move/counter_check.h"
#include "statemachine/move/page.h"
#include "statemachine/transactions/branch.h"
#include "statemachine/transactions/business/business.h"
#include "statemachine/transactions/delivery/topic.h"
#include "statemachine/transactions/kind.h"
#include "statemachine/transactions/nest.h"
#include "statemachine/transactions/resting.h"

/* The largest row is a stored response. */
#define ROW_BYTES_MAX (2 * (uint64_t)ASSENT_FRAME_BYTES_MAX)
/* A response begins with its digest and its time. */
#define RESPONSE_AT (2 * sizeof(uint64_t))

struct record {
    enum record_kind kind;
    struct assent_bytes ns, key, value;
    struct business *business; /* receives a RECORD_BUSINESS */
};

static void require_name(struct assent_bytes name, size_t bytes_max)
{
    row_require(name.size > 0 && name.size <= bytes_max && memchr(name.base, 0, name.size) == NULL);
}

static void require_xid(struct assent_bytes xid, struct assent_bytes ns)
{
    struct assent_bytes own;
    require_name(xid, STORED_XID_BYTES_MAX);
    require_name(scoped_name(xid, &own), STORED_XID_BYTES_MAX);
    row_require(bytes_equal(own, ns));
}

static void require_time(int64_t time_us)
{
    row_require((uint64_t)time_us <= PAGE_TIME_MAX);
}

/* Returns their number. */
static uint32_t take_texts(struct assent_bytes row)
{
    uint32_t count = 0;
    for (; row.size > 0; count++)
        (void)row_take_bytes(&row);
    return count;
}

static struct assent_bytes take_key_text(struct assent_bytes *key)
{
    struct assent_bytes text = {NULL, 0};
    const bool is_text = key_take_text(key, &text);
    row_require(is_text);
    return text;
}

static void check_head(const struct record *r)
{
    struct txn t;
    uint8_t encoded[sizeof t.raw - 64]; /* converted times may be longer */
    txn_decode(&t, r->value);
    (void)txn_encode(&t, encoded, sizeof encoded);
    row_require(txn_ended(t.status) || txn_is_resting(&t));
    row_require(t.outcome == TXN_OUTCOME_NONE && t.mode > 0 && t.mode < TXN_MODE_NR);
    txn_check_flags(&t);
    txn_get_kind(&t)->storage->check_head(&t);
    row_require(t.suspended_from < TXN_STATUS_NR && t.order <= TXN_REGISTERED);
    row_require(t.branches <= ASSENT_BRANCHES_MAX && t.children <= NEST_CHILDREN_MAX);
    row_require(t.business_type.size <= ASSENT_NAME_BYTES_MAX &&
                t.business_key.size <= ASSENT_NAME_BYTES_MAX);
    row_require(t.owner.size <= ASSENT_NAME_BYTES_MAX);
    row_require(t.reason.size <= TXN_REASON_BYTES_MAX && t.error.size <= TXN_ERROR_BYTES_MAX);
    const struct assent_bytes indexed[] = {t.business_type, t.business_key, t.owner};
    for (size_t i = 0; i < sizeof indexed / sizeof indexed[0]; i++)
        row_require(indexed[i].size == 0 || memchr(indexed[i].base, 0, indexed[i].size) == NULL);
    if (t.parent.size > 0)
        require_xid(t.parent, r->ns);
    require_time(t.created_us);
    require_time(t.whole_due_us);
    require_time(t.deadline_us);
    require_time(t.decided_us);
    require_time(t.finished_us);
}

static void check_transaction_row(const struct record *r)
{
    struct assent_bytes key = r->key;
    require_xid(take_key_text(&key), r->ns);
    const uint8_t kind = row_take_u8(&key);
    row_require(kind >= TXN_ROW_HEAD && kind < TXN_ROW_NR && (kind == TXN_ROW_CHILD || key.size == 0));
    if (kind == TXN_ROW_HEAD) {
        check_head(r);
    } else if (kind == TXN_ROW_CHILD) {
        require_xid(key, r->ns);
        row_require(r->value.size == 1);
    } else if (kind == TXN_ROW_HEADERS || kind == TXN_ROW_CALLBACK) {
        const uint32_t texts = take_texts(r->value);
        row_require(kind == TXN_ROW_HEADERS ? texts % 2 == 0 : texts >= 3);
    } else if (kind == TXN_ROW_SUBMITTED) {
        row_require(r->value.size == 2 * sizeof(uint32_t));
    } else if (kind == TXN_ROW_SENDER_KEY) {
        row_require(r->value.size <= STEP_KEY_BYTES_MAX);
    }
}

static void check_plan(struct assent_bytes row)
{
    struct branch_plan plan;
    struct assent_bytes sql;
    bool any;
    branch_plan_decode(row, &plan);
    require_name(plan.name, ASSENT_NAME_BYTES_MAX);
    require_time(plan.registered_us);
    row_require(plan.forward + 1 < SM_OP_NR);
    for (int op = SM_OP_CONFIRM; op < SM_OP_NR; op++)
        row_require(plan.url[op].size <= ASSENT_URL_BYTES_MAX);
    const uint32_t header_texts = take_texts(plan.headers);
    row_require(header_texts % 2 == 0);
    (void)take_texts(plan.sources);
    while (sm_work_statement(&plan.statements, &sql, &any))
        continue;
}

static void check_branch_row(const struct record *r)
{
    struct assent_bytes key = r->key, value = r->value;
    struct branch_progress progress;
    require_xid(take_key_text(&key), r->ns);
    const uint8_t kind = row_take_u8(&key);
    row_require(kind >= BRANCH_KEY_PLAN && kind < BRANCH_KEY_NR && key.size > 0);
    if (kind == BRANCH_KEY_PLAN) {
        check_plan(value);
    } else if (kind == BRANCH_KEY_PROGRESS) {
        branch_progress_decode(value, &progress);
        require_time(progress.finished_us);
        require_time(progress.next_due_us);
        require_time(progress.acknowledge_us);
        require_time(progress.history.ran_us);
        row_require(progress.status < BRANCH_STATUS_NR);
        row_require(progress.outcome < TXN_OUTCOME_NR && progress.error.size <= TXN_ERROR_BYTES_MAX);
    } else if (kind == BRANCH_KEY_NAME) {
        row_require(value.size == sizeof(uint32_t));
    } else if (txn_find_row_owner(kind) != NULL) {
        txn_find_row_owner(kind)->check_row(key, value);
    } else if (kind == BRANCH_KEY_EDGES) {
        for (int direction = 0; direction < 2; direction++)
            (void)row_take(&value, sizeof(uint32_t) * (size_t)row_take_u32(&value));
    } else {
        const uint8_t result = row_take_u8(&value);
        const uint32_t texts = take_texts(value);
        row_require(result < SM_RESULT_KIND_NR && texts == 2);
    }
}

static void check_topic(struct assent_bytes row)
{
    const uint8_t format = row_take_u8(&row);
    (void)row_take_u64(&row);
    const uint32_t subscribers = row_take_u32(&row);
    row_require(format == TOPIC_FORMAT && subscribers <= TOPIC_URLS_MAX);
    for (uint32_t i = 0; i < subscribers; i++) {
        require_name(row_take_bytes(&row), ASSENT_URL_BYTES_MAX);
        (void)row_take_bytes(&row);
        require_time((int64_t)row_take_u64(&row));
    }
    row_require(row.size == 0);
}

/* Business types, topics and statistics, whose keys begin with the namespace. */
static void check_listed_row(const struct record *r)
{
    struct assent_bytes key = r->key;
    const struct assent_bytes ns = take_key_text(&key);
    row_require(bytes_equal(ns, r->ns));
    if (r->kind == RECORD_STATISTICS) {
        const uint8_t mode = row_take_u8(&key);
        row_require(mode > 0 && mode < TXN_MODE_NR && key.size <= ASSENT_NAME_BYTES_MAX);
        row_require(r->value.size == 6 * sizeof(uint64_t));
        return;
    }
    require_name(key, ASSENT_NAME_BYTES_MAX);
    if (r->kind == RECORD_TOPIC)
        check_topic(r->value);
    else
        *r->business = business_decode(r->value);
}

static void check_layout(const void *data)
{
    const struct record *r = data;
    struct assent_bytes value = r->value, ns;
    struct store_key prefix;
    row_require(r->key.size < STORE_KEY_MAX);
    if (r->kind == RECORD_REMOVE_TXN) {
        require_xid(r->key, r->ns);
    } else if (r->kind == RECORD_TXN_ROW) {
        check_transaction_row(r);
    } else if (r->kind == RECORD_BRANCH_ROW) {
        check_branch_row(r);
    } else if (r->kind == RECORD_RESPONSE) {
        (void)scoped_name(r->key, &ns);
        (void)row_take_u64(&value);
        require_time((int64_t)row_take_u64(&value));
        row_require(r->key.size > 0 && bytes_equal(ns, r->ns));
    } else if (r->kind == RECORD_LAMPORT) {
        const uint64_t counter = row_take_u64(&value);
        require_name(r->key, STORE_KEY_MAX);
        row_require(counter <= COUNTER_MAX && value.size == 0);
    } else if (r->kind == RECORD_ELSEWHERE) {
        (void)move_make_prefix(&prefix, MOVE_KEY_ELSEWHERE, r->ns);
        row_require(r->key.size > prefix.size && memcmp(r->key.base, prefix.bytes, prefix.size) == 0);
        row_require(value.size == sizeof(uint64_t));
    } else if (r->kind == RECORD_END) {
        const uint64_t token = row_take_u64(&value);
        row_require(token <= COUNTER_MAX && value.size % (2 * sizeof(uint64_t)) == 0);
    } else if (r->kind >= RECORD_SEQUENCE) {
        counter_check_record(r->kind, r->ns, r->key, value);
    } else {
        check_listed_row(r);
    }
}

static bool is_sound_row(enum record_kind kind, struct assent_bytes ns, struct assent_bytes key,
                         struct assent_bytes value)
{
    struct business business = {.mode = TXN_MODE_TCC};
    struct codec_arena arena;
    struct result response;
    if (!row_try(check_layout, &(struct record){kind, ns, key, value, &business}))
        return false;
    if (kind != RECORD_RESPONSE)
        return kind != RECORD_BUSINESS || business_fits_schema(&business);
    (void)row_take(&value, RESPONSE_AT);
    codec_arena_init(&arena);
    const bool is_sound = result_decode(&arena, value, &response);
    codec_arena_close(&arena);
    return is_sound;
}

/* `joined` holds the fragments so far.  NULL: they are unknown. */
static bool is_sound_record(const struct codec_node *record, struct assent_bytes ns, uint64_t level,
                            struct codec_writer *joined)
{
    static const enum codec_kind kinds[] = {CODEC_UINT, CODEC_BIN, CODEC_BIN, CODEC_UINT, CODEC_UINT};
    const uint32_t size = codec_kind(record) == CODEC_LIST ? codec_size(record) : 0;
    if (size != RECORD_VALUE + 1 && size != RECORD_TOTAL + 1)
        return false;
    for (uint32_t i = 0; i < size; i++)
        if (codec_kind(codec_at(record, i)) != kinds[i])
            return false;
    const uint64_t kind = codec_as_uint(codec_at(record, RECORD_KIND));
    const struct assent_bytes key = codec_as_bytes(codec_at(record, RECORD_KEY));
    const struct assent_bytes value = codec_as_bytes(codec_at(record, RECORD_VALUE));
    if (kind == 0 || kind >= (level >= LEVEL_NAMESPACE_CLOCKS ? RECORD_KIND_NR : RECORD_SEQUENCE))
        return false;
    if (size == RECORD_VALUE + 1)
        return is_sound_row((enum record_kind)kind, ns, key, value);
    if (joined == NULL)
        return true;
    const uint64_t offset = codec_as_uint(codec_at(record, RECORD_OFFSET));
    const uint64_t total = codec_as_uint(codec_at(record, RECORD_TOTAL));
    if (offset == 0)
        codec_writer_reset(joined);
    if (offset != codec_written(joined).size || total > ROW_BYTES_MAX || offset + value.size > total)
        return false;
    codec_raw(joined, value);
    if (offset + value.size < total)
        return true;
    const bool is_sound = is_sound_row((enum record_kind)kind, ns, key, codec_written(joined));
    codec_writer_reset(joined);
    return is_sound;
}

bool page_has_layout(const struct codec_node *page)
{
    static const enum codec_kind kinds[] = {CODEC_UINT, CODEC_UINT, CODEC_TEXT, CODEC_TEXT, CODEC_LIST};
    bool has_layout = codec_kind(page) == CODEC_LIST && codec_size(page) == PAGE_RECORDS + 1;
    for (uint32_t i = 0; has_layout && i <= PAGE_RECORDS; i++)
        has_layout = codec_kind(codec_at(page, i)) == kinds[i];
    return has_layout;
}

bool page_is_sound(const struct codec_node *page, struct assent_bytes ns, uint64_t id,
                   const struct assent_bytes *fragments)
{
    const struct codec_node *records = codec_at(page, PAGE_RECORDS);
    const uint64_t level = codec_as_uint(codec_at(page, PAGE_LEVEL));
    struct page_cursor cursor;
    struct codec_writer joined;
    bool is_sound = page_read_cursor(codec_as_bytes(codec_at(page, PAGE_TO)), ns, id, &cursor);
    codec_writer_init(&joined);
    if (fragments != NULL)
        codec_raw(&joined, *fragments);
    for (uint32_t i = 0; is_sound && i < codec_size(records); i++)
        is_sound = is_sound_record(codec_at(records, i), ns, level, fragments != NULL ? &joined : NULL);
    codec_writer_close(&joined);
    return is_sound;
}

int sm_check_import(const struct command *import, const char **why)
{
    const struct assent_bytes ns = import->session.ns;
    const uint64_t id = arg_uint(import, MOVE_IMPORT_ID, 0);
    struct codec_arena arena;
    void *memory = NULL;
    bool is_sound = true;
    codec_arena_init(&arena);
    const struct codec_node *page = page_decode(arg_bytes(import, MOVE_IMPORT_PAGE), ns, id, &arena, &memory);
    /* Apply says what is wrong with a damaged page, or with one of a later release. */
    if (codec_kind(page) == CODEC_LIST)
        is_sound = page_has_layout(page) && (codec_as_uint(codec_at(page, PAGE_LEVEL)) > LEVEL_NEWEST ||
                                             page_is_sound(page, ns, id, NULL));
    codec_arena_close(&arena);
    free(memory);
    if (is_sound)
        return ASSENT_OK;
    *why = PAGE_UNSOUND_MESSAGE;
    return ASSENT_INVALID;
}
