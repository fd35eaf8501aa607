/* The record of what operators did: written with the act itself, in the order of the log, read
 * newest first. */
#include "statemachine/shared/audit.h"

#include <stdio.h>

#include "common/codec/chain.h"
#include "common/codec/mask.h"
#include "statemachine/shared/apply_admin.h"
#include "statemachine/shared/archive_lookup.h"
#include "statemachine/shared/archive_queue.h"
#include "statemachine/shared/settings.h"
#include "statemachine/shared/timer.h"
#include "statemachine/shared/usage.h"

#define LIST_LIMIT_DEFAULT 100u
/* Rows were written without subjects first, then without a place in the chain. */
#define ROW_FORMAT_OLD     1
#define ROW_FORMAT_LOOSE   2
#define ROW_FORMAT_CHAINED 3
#define AT_BYTES           12
#define ACT_BYTES_MAX      32
/* An expired row that the archive lacks is checked again after so long. */
#define ARCHIVE_WAIT_US 60000000

/* Numbers are stored and never reused; archive_queue.h has more. */
enum audit_key_kind { AUDIT_KEY_ROW = 1, AUDIT_KEY_NS = 2, AUDIT_KEY_TXN = 3, AUDIT_KEY_HEAD = 4 };

/* The place of a row in the order of the log. */
struct at {
    uint64_t position;
    uint32_t number;
};

struct row {
    int64_t time_us;
    enum txn_status before, after;
    struct assent_bytes ns, xid, by, act, branch, reason, subject; /* borrowed from the store */
    /* of a row that is no link of the chain all zero */
    uint64_t link;
    int64_t wall_us; /* as it was shown first */
    struct chain_hash previous, hash;
};

static void key_at(struct store_key *k, struct at at)
{
    key_u64(k, at.position);
    for (int shift = 24; shift >= 0; shift -= 8)
        key_u8(k, (uint8_t)(at.number >> shift));
}

static struct at take_at(struct assent_bytes key)
{
    struct at at;
    assert(key.size == AT_BYTES);
    at.position = row_take_u64(&key);
    at.number = row_take_u32(&key);
    return at;
}

static struct store_key row_key(struct at at)
{
    struct store_key k;
    key_init(&k);
    key_u8(&k, AUDIT_KEY_ROW);
    key_at(&k, at);
    return k;
}

/* What the rows of a namespace or a transaction begin with. */
static struct store_key index_prefix(enum audit_key_kind kind, struct assent_bytes name)
{
    struct store_key k;
    key_init(&k);
    key_u8(&k, (uint8_t)kind);
    key_text(&k, name);
    return k;
}

static int64_t kept_us(struct store_txn *store)
{
    return (int64_t)settings_load(store).audit_retention_ms * 1000;
}

/* ---- writing */

static const char *status_or_none(enum txn_status status)
{
    return status == 0 ? "" : txn_status_name(status);
}

/* Make the row the next link of its namespace's chain.  Writes nothing: the row may borrow from the store. */
static void link_next(const struct apply *a, struct row *r)
{
    struct store_key key = index_prefix(AUDIT_KEY_HEAD, r->ns);
    struct assent_bytes head;
    if (store_get(a->txn, STORE_AUDIT, key_bytes(&key), &head)) {
        r->link = row_take_u64(&head);
        memcpy(r->previous.bytes, row_take(&head, CHAIN_HASH_BYTES).base, CHAIN_HASH_BYTES);
    }
    r->link++;
    r->wall_us = wall_of(a->wall, r->time_us);
    const struct chain_row link = {
        .previous = r->previous,
        .link = r->link,
        .position = a->position,
        .time_us = r->wall_us,
        .ns = r->ns,
        .act = r->act,
        .by = r->by,
        .reason = r->reason,
        .xid = scoped_name(r->xid, NULL),
        .branch = r->branch,
        .subject = r->subject,
        .before = bytes_of(status_or_none(r->before)),
        .after = bytes_of(status_or_none(r->after)),
    };
    r->hash = chain_hash(&link);
}

static void head_put(struct apply *a, const struct row *r)
{
    struct store_key key = index_prefix(AUDIT_KEY_HEAD, r->ns);
    uint8_t room[8 + CHAIN_HASH_BYTES];
    struct row_writer w = {room, 0, sizeof(room)};
    row_put_u64(&w, r->link);
    row_put(&w, r->hash.bytes, CHAIN_HASH_BYTES);
    store_put(a->txn, STORE_AUDIT, key_bytes(&key), row_written(&w));
}

static void row_put_all(struct row_writer *w, const struct row *r)
{
    row_put_u8(w, r->link > 0 ? ROW_FORMAT_CHAINED : ROW_FORMAT_LOOSE);
    row_put_u64(w, (uint64_t)r->time_us);
    row_put_u8(w, (uint8_t)r->before);
    row_put_u8(w, (uint8_t)r->after);
    row_put_bytes(w, r->ns);
    row_put_bytes(w, r->xid);
    row_put_bytes(w, r->by);
    row_put_bytes(w, r->act);
    row_put_bytes(w, r->branch);
    row_put_bytes(w, r->reason);
    row_put_bytes(w, r->subject);
    if (r->link == 0)
        return;
    row_put_u64(w, r->link);
    row_put_u64(w, (uint64_t)r->wall_us);
    row_put(w, r->previous.bytes, CHAIN_HASH_BYTES);
    row_put(w, r->hash.bytes, CHAIN_HASH_BYTES);
}

/* Is there any row?  The heads of chains stay for ever. */
static bool is_empty(struct store_txn *store)
{
    struct assent_bytes key, value;
    return !store_first(store, STORE_AUDIT, &key, &value) || key.base[0] != AUDIT_KEY_ROW;
}

void audit_put(struct apply *a, const struct audit *e)
{
    static const struct assent_bytes nothing = {NULL, 0};
    struct at at = {a->position, a->audits++};
    struct row r = {.time_us = a->now_us,
                    .before = e->before,
                    .after = e->after,
                    .ns = a->command != NULL ? a->command->session.ns : nothing,
                    .xid = e->xid,
                    .by = e->by,
                    .act = e->act,
                    .branch = e->branch,
                    .reason = e->reason,
                    .subject = text_cut(e->subject, AUDIT_SUBJECT_BYTES_MAX)};
    uint8_t room[128 + 2 * CHAIN_HASH_BYTES + NAMESPACE_BYTES_MAX + STORED_XID_BYTES_MAX +
                 2 * ASSENT_NAME_BYTES_MAX + ACT_BYTES_MAX + AUDIT_REASON_BYTES_MAX +
                 AUDIT_SUBJECT_BYTES_MAX];
    struct row_writer w = {room, 0, sizeof(room)};
    assert(e->act.size <= ACT_BYTES_MAX && e->reason.size <= AUDIT_REASON_BYTES_MAX);
    if (e->xid.size > 0)
        scoped_name(e->xid, &r.ns);
    uint8_t reason[AUDIT_REASON_BYTES_MAX], subject[AUDIT_SUBJECT_BYTES_MAX];
    if (a->level >= LEVEL_MASKED) {
        r.reason = mask_credentials(r.reason, reason);
        r.subject = mask_credentials(r.subject, subject);
    }
    if (a->level >= LEVEL_AUDIT_CHAIN)
        link_next(a, &r);
    row_put_all(&w, &r);
    if (is_empty(a->txn)) /* the oldest row's time is the timer's */
        timer_set_removal(a, a->now_us + kept_us(a->txn), TIMER_AUDIT, nothing);
    if (r.link > 0)
        head_put(a, &r);
    struct store_key k = row_key(at);
    usage_put(a->txn, STORE_AUDIT, key_bytes(&k), row_written(&w));
    archive_queue_row(a, ARCHIVE_AUDIT, key_bytes(&k));
    if (r.xid.size > 0) {
        k = index_prefix(AUDIT_KEY_TXN, r.xid);
        key_at(&k, at);
        store_put(a->txn, STORE_AUDIT, key_bytes(&k), nothing);
    }
    k = index_prefix(AUDIT_KEY_NS, r.ns);
    key_at(&k, at);
    store_put(a->txn, STORE_AUDIT, key_bytes(&k), nothing);
}

void audit_act(struct apply *a, const char *act, struct assent_bytes xid, struct assent_bytes subject,
               uint32_t by)
{
    struct audit entry = {.by = arg_bytes(a->command, by),
                          .act = bytes_of(act),
                          .reason = arg_bytes(a->command, by + 1),
                          .xid = xid,
                          .subject = subject};
    audit_put(a, &entry);
}

/* Put on record what was already done to the cluster. */
int audit(struct apply *a)
{
    const struct command *c = a->command;
    struct audit entry = {.by = arg_bytes(c, AUDIT_BY),
                          .act = arg_bytes(c, AUDIT_ACT),
                          .reason = arg_bytes(c, AUDIT_REASON),
                          .subject = arg_bytes(c, AUDIT_SUBJECT)};
    audit_put(a, &entry);
    codec_map(a->out, 0);
    return ASSENT_OK;
}

static struct row row_decode(struct assent_bytes value)
{
    struct row r = {.link = 0};
    uint8_t format = row_take_u8(&value);
    assert(format >= ROW_FORMAT_OLD && format <= ROW_FORMAT_CHAINED);
    r.time_us = (int64_t)row_take_u64(&value);
    r.before = (enum txn_status)row_take_u8(&value);
    r.after = (enum txn_status)row_take_u8(&value);
    r.ns = row_take_bytes(&value);
    r.xid = row_take_bytes(&value);
    r.by = row_take_bytes(&value);
    r.act = row_take_bytes(&value);
    r.branch = row_take_bytes(&value);
    r.reason = row_take_bytes(&value);
    if (format >= ROW_FORMAT_LOOSE)
        r.subject = row_take_bytes(&value);
    if (format >= ROW_FORMAT_CHAINED) {
        r.link = row_take_u64(&value);
        r.wall_us = (int64_t)row_take_u64(&value);
        memcpy(r.previous.bytes, row_take(&value, CHAIN_HASH_BYTES).base, CHAIN_HASH_BYTES);
        memcpy(r.hash.bytes, row_take(&value, CHAIN_HASH_BYTES).base, CHAIN_HASH_BYTES);
    }
    assert(value.size == 0);
    return r;
}

/* The oldest row, if there is one. */
static bool oldest(struct store_txn *store, struct at *at, struct row *r)
{
    struct assent_bytes key, value;
    if (!store_first(store, STORE_AUDIT, &key, &value) || key.base[0] != AUDIT_KEY_ROW)
        return false;
    *at = take_at((struct assent_bytes){key.base + 1, key.size - 1});
    *r = row_decode(value);
    return true;
}

static void row_remove(struct apply *a, struct at at, const struct row *r)
{
    struct store_key row = row_key(at), by_ns = index_prefix(AUDIT_KEY_NS, r->ns);
    struct store_key by_txn = index_prefix(AUDIT_KEY_TXN, r->xid); /* `r` is gone with the first delete */
    bool of_txn = r->xid.size > 0;
    key_at(&by_ns, at);
    key_at(&by_txn, at);
    usage_del(a->txn, STORE_AUDIT, key_bytes(&row));
    store_del(a->txn, STORE_AUDIT, key_bytes(&by_ns));
    if (of_txn)
        store_del(a->txn, STORE_AUDIT, key_bytes(&by_txn));
}

/* The oldest rows have had their time. */
void audit_expire(struct apply *a, struct assent_bytes id)
{
    static const struct assent_bytes nothing = {NULL, 0};
    struct at at;
    struct row r;
    (void)id;
    const bool wait = a->level >= LEVEL_REMOVALS_WAIT;
    for (uint32_t i = 0; oldest(a->txn, &at, &r); i++) {
        int64_t due_us = r.time_us + kept_us(a->txn);
        if (due_us <= a->now_us && archive_needs_position(a->txn, at.position))
            due_us = a->now_us + ARCHIVE_WAIT_US;
        if (due_us > a->now_us || i == (wait ? AUDIT_REMOVE_ROWS : AUDIT_REMOVE_ROWS_OLD)) {
            timer_set_removal(a, wait || due_us > a->now_us ? due_us : a->now_us + 1000, TIMER_AUDIT,
                              nothing);
            return;
        }
        row_remove(a, at, &r);
    }
}

void audit_look(struct apply *a)
{
    static const struct assent_bytes nothing = {NULL, 0};
    timer_set_removal(a, a->now_us + 1, TIMER_AUDIT, nothing);
}

/* ---- reading: index rows from the newest to the oldest */

struct walk {
    struct store_txn *store;
    struct store_cursor cursor;
    struct store_key prefix, end;
    bool started;
};

/* `before` (may be NULL): only rows older than it. */
static void walk_open(struct walk *w, struct store_txn *store, enum audit_key_kind kind,
                      struct assent_bytes name, const struct at *before)
{
    w->store = store;
    w->started = false;
    w->prefix = w->end = index_prefix(kind, name);
    key_at(&w->end, before != NULL ? *before : (struct at){UINT64_MAX, UINT32_MAX});
    store_cursor_open_prefix(&w->cursor, store, STORE_AUDIT, key_bytes(&w->prefix));
}

static bool walk_next(struct walk *w, struct at *at, struct row *r)
{
    struct assent_bytes key, value;
    bool there = w->started ? store_cursor_prev(&w->cursor, &key, &value)
                            : store_cursor_before(&w->cursor, key_bytes(&w->end), &key, &value);
    w->started = true;
    if (!there || key.size != w->prefix.size + AT_BYTES)
        return false;
    *at = take_at((struct assent_bytes){key.base + w->prefix.size, AT_BYTES});
    struct store_key k = row_key(*at);
    there = store_get(w->store, STORE_AUDIT, key_bytes(&k), &value);
    assert(there);
    *r = row_decode(value);
    return true;
}

static void pair_hash(struct codec_writer *out, const char *key, const struct row *r,
                      const struct chain_hash *hash)
{
    char text[CHAIN_TEXT_BYTES];
    chain_text(hash, text);
    codec_pair_text(out, key, (struct assent_bytes){(const uint8_t *)text, r->link > 0 ? sizeof text : 0});
}

static bool number_read(struct assent_bytes *text, uint64_t *number)
{
    size_t digits = 0;
    *number = 0;
    while (text->size > 0 && text->base[0] >= '0' && text->base[0] <= '9') {
        if (++digits > 19)
            return false; /* of 64 bits any 19 digits can be held */
        *number = *number * 10 + (uint64_t)(row_take_u8(text) - '0');
    }
    return digits > 0;
}

/* "position.number", as pages name a row. */
static bool at_read(struct assent_bytes text, struct at *at)
{
    uint64_t number;
    if (!number_read(&text, &at->position) || text.size == 0 || text.base[0] != '.')
        return false;
    row_take(&text, 1);
    if (!number_read(&text, &number) || text.size > 0 || number > UINT32_MAX)
        return false;
    at->number = (uint32_t)number;
    return true;
}

/* The role for all namespaces that reading the object of an act requires; its row tells as much. */
static enum role find_reader_role(struct assent_bytes act)
{
    static const struct {
        const char *act;
        enum role role;
    } rows[] = {
        {"identity_put", ROLE_ADMIN},       {"identity_remove", ROLE_ADMIN},
        {"token_remove", ROLE_ADMIN},       {"resource_put", ROLE_OPERATOR},
        {"resource_remove", ROLE_OPERATOR}, {"at_enrol", ROLE_OPERATOR},
        {"at_drop", ROLE_OPERATOR},         {"at_release", ROLE_OPERATOR},
        {"resource_prune", ROLE_OPERATOR},  {"resource_assign", ROLE_OPERATOR},
        {"clock_advance", ROLE_VIEWER},     {"outbox_claim", ROLE_VIEWER},
        {"outbox_remove", ROLE_VIEWER},     {"outbox_correct", ROLE_VIEWER},
        {"outbox_skip", ROLE_VIEWER},
    };
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++)
        if (bytes_equal(act, bytes_of(rows[i].act)))
            return rows[i].role;
    return ROLE_UNSET;
}

bool sm_hides_act(struct assent_bytes act, enum role role)
{
    return role < find_reader_role(act);
}

static int64_t find_wall_time(const struct apply *a, const struct row *r)
{
    return r->link > 0 ? r->wall_us : wall_of(a->wall, r->time_us);
}

static void write_row(const struct apply *a, struct codec_writer *out, struct at at, struct row r)
{
    const bool hidden = sm_hides_act(r.act, a->reader);
    if (hidden) /* the row stays, so that the chain has no gap */
        r.by = r.reason = r.subject = bytes_of("");
    codec_map(out, hidden ? 14 : 13);
    if (hidden)
        codec_pair_bool(out, "hidden", true);
    codec_pair_int(out, "timeUs", find_wall_time(a, &r));
    codec_pair_text(out, "act", r.act);
    codec_pair_text(out, "by", r.by);
    codec_pair_text(out, "reason", r.reason);
    codec_pair_text(out, "xid", scoped_name(r.xid, NULL));
    codec_pair_text(out, "branch", r.branch);
    codec_pair_text(out, "subject", r.subject);
    codec_pair_cstr(out, "before", status_or_none(r.before));
    codec_pair_cstr(out, "after", status_or_none(r.after));
    codec_pair_uint(out, "position", at.position);
    codec_pair_uint(out, "link", r.link);
    pair_hash(out, "previous", &r, &r.previous);
    pair_hash(out, "hash", &r, &r.hash);
}

struct assent_bytes audit_find_record(struct assent_bytes key, uint64_t position)
{
    struct assent_bytes at = key;
    return row_take_u8(&at) == AUDIT_KEY_ROW && take_at(at).position <= position
               ? key
               : (struct assent_bytes){NULL, 0};
}

bool audit_write_record(struct apply *a, struct assent_bytes id, struct sm_record *record)
{
    struct assent_bytes value;
    if (!store_get(a->txn, STORE_AUDIT, id, &value))
        return false;
    const struct at at = take_at((struct assent_bytes){id.base + 1, id.size - 1});
    const struct row r = row_decode(value);
    record->ns = r.ns;
    record->created_us = find_wall_time(a, &r);
    record->ordinal = at.number;
    write_row(a, a->out, at, r);
    return true;
}

/* A page of the record, the newest first: of a transaction, or of the namespace. */
int query_audit(struct apply *a)
{
    const struct command *c = a->command;
    struct assent_bytes xid = arg_bytes(c, QUERY_AUDIT_XID), after = arg_bytes(c, QUERY_AUDIT_AFTER);
    uint64_t limit = arg_uint(c, QUERY_AUDIT_LIMIT, LIST_LIMIT_DEFAULT);
    struct at before, at = {0, 0};
    struct codec_writer rows;
    struct walk w;
    struct row r;
    uint32_t n = 0;
    if (limit == 0 || limit > ASSENT_PAGE_ROWS_MAX)
        return refuse(a, ASSENT_INVALID, "limit: 1 to %d", ASSENT_PAGE_ROWS_MAX);
    if (after.size > 0 && !at_read(after, &before))
        return refuse(a, ASSENT_INVALID, "after: what `next` of the page before says");
    codec_writer_init(&rows);
    walk_open(&w, a->txn, xid.size > 0 ? AUDIT_KEY_TXN : AUDIT_KEY_NS, xid.size > 0 ? xid : c->session.ns,
              after.size > 0 ? &before : NULL);
    struct at next;
    bool more = false;
    const bool archive_only = arg_bool(c, QUERY_AUDIT_ARCHIVE_ONLY, false);
    while (!archive_only && walk_next(&w, &next, &r)) {
        more = n == limit;
        if (more)
            break;
        at = next;
        n++;
        write_row(a, &rows, at, r);
        lookup_add_row(a, (int64_t)at.position, at.number);
    }
    store_cursor_close(&w.cursor);
    if (archive_only ? lookup_has_whole_audit(a->txn) : !more) /* the state has the newest rows */
        (void)lookup_request(a, QUERY_AUDIT_ARCHIVE);
    char text[40];
    snprintf(text, sizeof(text), "%llu.%u", (unsigned long long)at.position, (unsigned)at.number);
    const struct assent_bytes last = bytes_of(text);
    codec_map(a->out, 2);
    codec_pair_page(a->out, "acts", n, &rows, more ? &last : NULL);
    return ASSENT_OK;
}

/* ---- of one transaction */

static void happened(const struct apply *a, struct codec_writer *out, const struct row *r)
{
    codec_map(out, 8);
    wall_pair(a->wall, out, "timeUs", r->time_us);
    codec_pair_text(out, "event", r->act);
    codec_pair_text(out, "by", r->by);
    codec_pair_text(out, "branch", r->branch);
    codec_pair_text(out, "subject", r->subject);
    codec_pair_cstr(out, "before", status_or_none(r->before));
    codec_pair_cstr(out, "after", status_or_none(r->after));
    codec_pair_text(out, "reason", r->reason);
}

/* Write a milestone in the shape of an act, so that one table holds both. */
static void milestone(const struct apply *a, struct codec_writer *out, const char *event, int64_t time_us)
{
    struct row r = {.time_us = time_us, .act = bytes_of(event)};
    happened(a, out, &r);
}

/* The store answers this search from memory, unlike one for the rows of a transaction. */
static bool has_rows_since(struct store_txn *store, int64_t time_us)
{
    static const uint8_t prefix = AUDIT_KEY_ROW;
    struct store_cursor cursor;
    struct assent_bytes key, value;
    store_cursor_open_prefix(&cursor, store, STORE_AUDIT, (struct assent_bytes){&prefix, 1});
    const bool found = store_cursor_last(&cursor, &key, &value) && row_decode(value).time_us >= time_us;
    store_cursor_close(&cursor);
    return found;
}

void audit_timeline(struct apply *a, struct assent_bytes xid, int64_t created_us, int64_t decided_us,
                    int64_t finished_us)
{
    struct at at, ats[AUDIT_TIMELINE_ROWS];
    struct row r;
    struct walk w;
    uint32_t n = 0;
    const bool may_have_rows = has_rows_since(a->txn, created_us);
    walk_open(&w, a->txn, AUDIT_KEY_TXN, xid, NULL);
    while (may_have_rows && n < AUDIT_TIMELINE_ROWS && walk_next(&w, &at, &r) && r.time_us >= created_us)
        ats[n++] = at; /* older ones are of an earlier transaction with the same xid */
    store_cursor_close(&w.cursor);
    const struct {
        const char *event;
        int64_t time_us;
    } head[] = {{"created", created_us}, {"decided", decided_us}, {"finished", finished_us}};
    uint32_t heads = 1u + (decided_us != 0) + (finished_us != 0), i = 0;
    codec_cstr(a->out, "timeline");
    codec_list(a->out, heads + n);
    for (uint32_t k = 0; k <= 3; k++) {
        int64_t until = k < 3 ? head[k].time_us : INT64_MAX;
        if (k < 3 && until == 0)
            continue;
        for (; i < n; i++) {
            struct store_key key = row_key(ats[n - 1 - i]);
            struct assent_bytes value;
            bool there = store_get(a->txn, STORE_AUDIT, key_bytes(&key), &value);
            assert(there);
            r = row_decode(value);
            if (r.time_us > until)
                break;
            happened(a, a->out, &r);
        }
        if (k < 3)
            milestone(a, a->out, head[k].event, until);
    }
    assert(i == n);
}
