/* Timestamp events: what happened where and when, in an order that says how far it can
 * be trusted.
 *
 * An event created here happens at its place in the log.  An event synced from another node
 * happened there at some time before it arrived, so its place in the log is only the latest it can
 * have been: what orders it against others is the Lamport stamp, the vectors (event_vectors.h) and
 * the wall time it brought along.  timestamp_order() says which reason it used and whether it
 * proves anything.
 *
 * Rows: STORE_EVENTS       id, 0                  position, times, stamps, node, type, business, vectors
 *       STORE_EVENTS       id, 1                  the data, if any
 *       STORE_EVENT_INDEX  by, value, time_us     the id: by time alone, by node, by type, by business
 * Log time is unique and ordered like the log, so it also names the place in a listing. */
#include <inttypes.h>
#include <stdio.h>

#include "statemachine/clocks/event_vectors.h"
#include "statemachine/shared/apply_clocks.h"
#include "statemachine/shared/archive_lookup.h"
#include "statemachine/shared/archive_queue.h"
#include "statemachine/shared/usage.h"
#include "statemachine/store/row.h"

/* Rows of events kept (an event takes one, with data two); beyond, the oldest events go.  Tests
 * build with fewer. */
#ifndef TIMESTAMP_ROWS_MAX
#define TIMESTAMP_ROWS_MAX 2000000
#endif
/* Events that a new one removes at most, when they have piled up during an outage of the archive. */
#define REMOVED_MAX 4
/* Events one listing looks at before it returns what it found so far. */
#define SCAN_MAX 10000
/* A page stops here. */
#define PAGE_BYTES_MAX (4 * 1024 * 1024)

#define ROW_BYTES_MAX (5 * 8 + 1 + 3 * (4 + ASSENT_NAME_BYTES_MAX))

struct event {
    struct assent_bytes id; /* the caller's */
    uint64_t position;
    int64_t time_us;         /* wall time, but later than every earlier event's */
    uint64_t lamport;        /* given here */
    int64_t origin_time_us;  /* of a synced event: what it brought; else wall time as it was */
    uint64_t origin_lamport; /* of a synced event: what it brought, 0: none; else lamport */
    bool synced;
    struct assent_bytes node, type, business;
    struct event_vectors vectors; /* of a loaded event: valid until the store is written */
    uint8_t row[ROW_BYTES_MAX];   /* private: the names borrow from it */
};

enum index_by { BY_TIME = 0, BY_NODE = 1, BY_TYPE = 2, BY_BUSINESS = 3 };

static struct assent_bytes event_key(struct store_key *k, struct assent_bytes id, uint8_t part)
{
    key_init(k);
    key_text(k, id);
    key_u8(k, part);
    return key_bytes(k);
}

static struct assent_bytes index_key(struct store_key *k, enum index_by by, struct assent_bytes value,
                                     int64_t time_us)
{
    key_init(k);
    key_u8(k, (uint8_t)by);
    key_text(k, value);
    key_u64(k, (uint64_t)time_us);
    return key_bytes(k);
}

static bool event_load(struct event *e, struct store_txn *txn, struct assent_bytes id)
{
    struct store_key key;
    struct assent_bytes stored;
    if (!store_get(txn, STORE_EVENTS, event_key(&key, id, 0), &stored))
        return false;
    struct assent_bytes row = {e->row, stored.size < sizeof e->row ? stored.size : sizeof e->row};
    memcpy(e->row, stored.base, row.size);
    e->id = id;
    e->position = row_take_u64(&row);
    e->time_us = (int64_t)row_take_u64(&row);
    e->lamport = row_take_u64(&row);
    e->origin_time_us = (int64_t)row_take_u64(&row);
    e->origin_lamport = row_take_u64(&row);
    e->synced = row_take_u8(&row) != 0;
    e->node = row_take_bytes(&row);
    e->type = row_take_bytes(&row);
    e->business = row_take_bytes(&row);
    row_take(&stored, (size_t)(row.base - e->row));
    e->vectors = event_vectors_decode(stored, e->synced);
    return true;
}

static struct assent_bytes event_data(struct store_txn *txn, struct assent_bytes id)
{
    struct store_key key;
    struct assent_bytes data;
    return store_get(txn, STORE_EVENTS, event_key(&key, id, 1), &data) ? data
                                                                       : (struct assent_bytes){NULL, 0};
}

/* The names an event is listed under. */
static struct assent_bytes index_value(const struct event *e, enum index_by by)
{
    switch (by) {
    case BY_TIME:
        break;
    case BY_NODE:
        return e->node;
    case BY_TYPE:
        return e->type;
    case BY_BUSINESS:
        return e->business;
    }
    return (struct assent_bytes){NULL, 0};
}

static void event_put(const struct event *e, struct store_txn *txn, struct assent_bytes data,
                      struct assent_bytes vectors)
{
    uint8_t bytes[ROW_BYTES_MAX + EVENT_VECTORS_BYTES_MAX];
    struct row_writer row = {bytes, 0, sizeof bytes};
    struct store_key key;
    row_put_u64(&row, e->position);
    row_put_u64(&row, (uint64_t)e->time_us);
    row_put_u64(&row, e->lamport);
    row_put_u64(&row, (uint64_t)e->origin_time_us);
    row_put_u64(&row, e->origin_lamport);
    row_put_u8(&row, e->synced);
    row_put_bytes(&row, e->node);
    row_put_bytes(&row, e->type);
    row_put_bytes(&row, e->business);
    row_put(&row, vectors.base, vectors.size);
    usage_put(txn, STORE_EVENTS, event_key(&key, e->id, 0), row_written(&row));
    if (data.size > 0)
        usage_put(txn, STORE_EVENTS, event_key(&key, e->id, 1), data);
    for (enum index_by by = BY_TIME; by <= BY_BUSINESS; by++)
        if (by == BY_TIME || index_value(e, by).size > 0)
            usage_insert(txn, STORE_EVENT_INDEX, index_key(&key, by, index_value(e, by), e->time_us), e->id);
}

/* Remove the oldest event; false: there is none, or the archive lacks it. */
static bool remove_oldest(struct store_txn *txn)
{
    struct store_cursor cursor;
    struct store_key from, key;
    struct assent_bytes found, value;
    struct event e;
    uint8_t id[ASSENT_NAME_BYTES_MAX], by = 0;
    store_cursor_open(&cursor, txn, STORE_EVENT_INDEX);
    bool any = store_cursor_seek(&cursor, index_key(&from, BY_TIME, (struct assent_bytes){NULL, 0}, 0),
                                 &found, &value);
    any = any && key_take_u8(&found, &by) && by == BY_TIME;
    if (any) {
        assert(value.size <= sizeof id);
        memcpy(id, value.base, value.size);
        bool loaded = event_load(&e, txn, (struct assent_bytes){id, value.size});
        assert(loaded);
    }
    store_cursor_close(&cursor);
    if (!any || archive_needs_position(txn, e.position))
        return false;
    for (enum index_by i = BY_TIME; i <= BY_BUSINESS; i++)
        usage_del(txn, STORE_EVENT_INDEX, index_key(&key, i, index_value(&e, i), e.time_us));
    usage_del(txn, STORE_EVENTS, event_key(&key, e.id, 0));
    usage_del(txn, STORE_EVENTS, event_key(&key, e.id, 1));
    return true;
}

/* ---- replies ---- */

static void write_name(struct codec_writer *out, const char *key, struct assent_bytes v)
{
    if (v.size > 0) {
        codec_pair_text(out, key, v);
    } else {
        codec_cstr(out, key);
        codec_nil(out);
    }
}

static void write_event(struct apply *a, const struct event *e)
{
    const bool vectors = a->level >= LEVEL_EVENT_VECTORS;
    codec_map(a->out, 11u + (vectors ? 5u : 0u) + (vectors && e->synced ? 2u : 0u));
    codec_pair_text(a->out, "eventId", e->id);
    codec_pair_text(a->out, "node", e->node);
    write_name(a->out, "type", e->type);
    write_name(a->out, "business", e->business);
    codec_pair_json(a->out, "data", event_data(a->txn, e->id));
    codec_pair_int(a->out, "timeUs", e->time_us);
    codec_pair_uint(a->out, "lamport", e->lamport);
    codec_pair_uint(a->out, "position", e->position);
    codec_pair_bool(a->out, "synced", e->synced);
    codec_pair_int(a->out, "originTimeUs", e->origin_time_us);
    codec_pair_uint(a->out, "originLamport", e->origin_lamport);
    if (!vectors)
        return;
    char created[WALL_TEXT_BYTES];
    wall_format(e->time_us, created);
    codec_pair_cstr(a->out, "createdAt", created);
    codec_pair_text(a->out, "nodeId", e->node);
    codec_pair_uint(a->out, "lamportTimestamp", e->lamport);
    event_vector_write(a->out, "vectorClock", e->vectors.merged[EVENT_CLOCK]);
    event_vector_write(a->out, "versionVector", e->vectors.merged[EVENT_VERSION]);
    if (e->synced) {
        event_vector_write(a->out, "originVectorClock", e->vectors.origin[EVENT_CLOCK]);
        event_vector_write(a->out, "originVersionVector", e->vectors.origin[EVENT_VERSION]);
    }
}

struct assent_bytes timestamp_find_record(struct assent_bytes key, struct assent_bytes value,
                                          uint64_t position)
{
    struct assent_bytes id;
    const bool found = key_take_text(&key, &id) && row_take_u8(&key) == 0 && row_take_u64(&value) <= position;
    return found ? id : (struct assent_bytes){NULL, 0};
}

bool timestamp_write_record(struct apply *a, struct assent_bytes id, struct sm_record *record)
{
    struct event e;
    if (!event_load(&e, a->txn, id))
        return false;
    record->created_us = e.time_us;
    write_event(a, &e);
    return true;
}

/* ---- commands ---- */

static bool same(struct assent_bytes a, struct assent_bytes b)
{
    return a.size == b.size && (a.size == 0 || memcmp(a.base, b.base, a.size) == 0);
}

/* Leaves `e` as it is when there is no event. */
static void load_newest(struct event *e, struct store_txn *txn)
{
    struct store_cursor cursor;
    struct store_key end;
    struct assent_bytes key, id;
    key_init(&end);
    key_u8(&end, BY_TIME + 1);
    store_cursor_open(&cursor, txn, STORE_EVENT_INDEX);
    if (store_cursor_before(&cursor, key_bytes(&end), &key, &id)) {
        bool loaded = event_load(e, txn, id);
        assert(loaded);
    }
    store_cursor_close(&cursor);
}

/* Make the vectors of `e`, which follows `previous`; they borrow from `out`. */
static int make_vectors(struct apply *a, struct event *e, const struct event_vectors *previous,
                        struct row_writer *out)
{
    if (a->level < LEVEL_EVENT_VECTORS)
        return ASSENT_OK;
    int rc =
        e->synced ? event_vectors_merge(a, previous, out) : event_vectors_tick(a, previous, e->node, out);
    if (rc == ASSENT_OK)
        e->vectors = event_vectors_decode(row_written(out), e->synced);
    return rc;
}

/* An event of this id is stored: the answer is that one, if it has the same content. */
static int repeat_event(struct apply *a, struct event *e, const struct event *there, struct assent_bytes data,
                        struct row_writer *vectors)
{
    bool equal = same(there->node, e->node) && same(there->type, e->type) &&
                 same(there->business, e->business) && there->synced == e->synced &&
                 same(event_data(a->txn, e->id), data);
    if (equal && e->synced) {
        int rc = make_vectors(a, e, &(struct event_vectors){0}, vectors);
        if (rc != ASSENT_OK)
            return rc;
        equal =
            there->origin_lamport == e->origin_lamport &&
            (there->origin_time_us == e->origin_time_us || !arg_present(a->command, TIMESTAMP_SYNC_TIME_US));
        for (int i = 0; i < EVENT_VECTOR_NR; i++)
            equal = equal && same(there->vectors.origin[i], e->vectors.origin[i]);
    }
    if (!equal)
        return refuse(a, ASSENT_EXISTS, "an event of this id exists with other content");
    write_event(a, there);
    return ASSENT_OK;
}

static int create(struct apply *a, struct event *e, struct assent_bytes data)
{
    struct event there, newest = {.time_us = 0};
    uint8_t bytes[EVENT_VECTORS_BYTES_MAX];
    struct row_writer vectors = {bytes, 0, sizeof bytes};
    uint64_t lamport = lamport_default(a);
    if (event_load(&there, a->txn, e->id))
        return repeat_event(a, e, &there, data, &vectors);
    if (!assent_lamport_sync(&lamport, e->synced ? e->origin_lamport : 0) || lamport > COUNTER_MAX)
        return ASSENT_OVERFLOW;
    load_newest(&newest, a->txn);
    int rc = make_vectors(a, e, &newest.vectors, &vectors);
    if (rc != ASSENT_OK)
        return rc;
    enum assent_order order;
    if (event_vector_compare(e->vectors.origin[EVENT_VERSION], newest.vectors.merged[EVENT_VERSION],
                             &order) &&
        order == ASSENT_CONCURRENT)
        apply_count_conflict(a);
    apply_count_timestamp_event(a);
    e->position = a->position;
    e->time_us = a->wall_us > newest.time_us ? a->wall_us : newest.time_us + 1;
    e->lamport = lamport;
    if (!e->synced) {
        e->origin_time_us = a->wall_us;
        e->origin_lamport = lamport;
    }
    lamport_default_set(a, lamport);
    event_put(e, a->txn, data, row_written(&vectors));
    archive_queue_row(a, ARCHIVE_EVENT, e->id);
    for (int i = 0; i < REMOVED_MAX && store_count(a->txn, STORE_EVENTS) > TIMESTAMP_ROWS_MAX; i++)
        if (!remove_oldest(a->txn))
            break;
    write_event(a, e);
    return ASSENT_OK;
}

/* Record the event of a TIMESTAMP_EVENT or TIMESTAMP_SYNC, whose first five fields are the same. */
static int record_event(struct apply *a, struct event e)
{
    static_assert((int)TIMESTAMP_EVENT_DATA == (int)TIMESTAMP_SYNC_DATA, "both commands begin alike");
    const struct command *c = a->command;
    char made[48];
    e.id = arg_bytes(c, TIMESTAMP_EVENT_EVENT_ID);
    e.node = read_clock_name(a, TIMESTAMP_EVENT_NODE);
    e.type = arg_bytes(c, TIMESTAMP_EVENT_TYPE);
    e.business = arg_bytes(c, TIMESTAMP_EVENT_BUSINESS);
    if (e.id.size == 0) { /* the token is unique; somebody may have given its text as an id, though */
        struct store_key key;
        struct assent_bytes there;
        int size = snprintf(made, sizeof made, "ev-%" PRIu64, a->token);
        e.id = (struct assent_bytes){(const uint8_t *)made, (size_t)size};
        for (int i = 1; i < 10 && store_get(a->txn, STORE_EVENTS, event_key(&key, e.id, 0), &there); i++)
            e.id.size = (size_t)snprintf(made, sizeof made, "ev-%" PRIu64 "-%d", a->token, i);
        if (store_get(a->txn, STORE_EVENTS, event_key(&key, e.id, 0), &there))
            return refuse(a, ASSENT_EXISTS, "no id is free at this position; give one");
    }
    return create(a, &e, arg_bytes(c, TIMESTAMP_EVENT_DATA));
}

int timestamp_event(struct apply *a)
{
    return record_event(a, (struct event){.synced = false});
}

int timestamp_sync(struct apply *a)
{
    const struct command *c = a->command;
    return record_event(a, (struct event){.origin_time_us = (int64_t)arg_uint(c, TIMESTAMP_SYNC_TIME_US,
                                                                              (uint64_t)a->wall_us),
                                          .origin_lamport = arg_uint(c, TIMESTAMP_SYNC_LAMPORT, 0),
                                          .synced = true});
}

/* ---- order of two events ---- */

struct verdict {
    enum assent_order order;
    const char *basis;
    bool certain; /* happened-before is proved (or, of CONCURRENT, disproved both ways) */
    const char *why;
};

static enum assent_order order_of(uint64_t a, uint64_t b)
{
    return a < b ? ASSENT_BEFORE : a > b ? ASSENT_AFTER : ASSENT_EQUAL;
}

static struct verdict timestamp_order(const struct event *a, const struct event *b)
{
    const enum assent_order by_position = order_of(a->position, b->position);
    const enum assent_order by_arrival =
        a->time_us == b->time_us ? by_position : order_of((uint64_t)a->time_us, (uint64_t)b->time_us);
    const struct event *later = by_arrival == ASSENT_BEFORE ? b : a;
    /* A restored cluster uses the positions again that followed its backup. */
    const bool is_one_log = by_arrival == by_position;
    if (by_arrival == ASSENT_EQUAL)
        return (struct verdict){ASSENT_EQUAL, "SAME", true, "it is one event"};
    if (!later->synced && !is_one_log)
        return (struct verdict){by_arrival, "TIME", false, "the cluster was restored between them"};
    if (!later->synced) {
        return (struct verdict){by_arrival, "LOG", true,
                                "the later one was created here when the other was in the log already"};
    }
    enum assent_order by_vector;
    if (event_vector_compare(a->vectors.origin[EVENT_CLOCK], b->vectors.origin[EVENT_CLOCK], &by_vector) &&
        by_vector != ASSENT_EQUAL) {
        return (struct verdict){by_vector, "VECTOR", true,
                                by_vector == ASSENT_CONCURRENT
                                    ? "neither vector clock includes the other"
                                    : "the vector clock of the later one includes the other's"};
    }
    bool stamps = a->origin_lamport > 0 && b->origin_lamport > 0;
    enum assent_order by_stamp = order_of(a->origin_lamport, b->origin_lamport);
    if (a->synced && b->synced && same(a->node, b->node)) {
        if (stamps && by_stamp != ASSENT_EQUAL)
            return (struct verdict){by_stamp, "LAMPORT", true, "one node's own stamps order its own events"};
    } else if (stamps && by_stamp == ASSENT_EQUAL) {
        return (struct verdict){ASSENT_CONCURRENT, "LAMPORT", true,
                                "equal Lamport stamps of different nodes: neither can have caused the other"};
    } else if (stamps) {
        return (struct verdict){
            by_stamp, "LAMPORT", false,
            "the one with the larger Lamport stamp cannot have caused the other; they may be concurrent"};
    }
    if (a->origin_time_us != b->origin_time_us) {
        return (struct verdict){order_of((uint64_t)a->origin_time_us, (uint64_t)b->origin_time_us), "TIME",
                                false, "only wall times tell them apart, and the clocks of nodes differ"};
    }
    return (struct verdict){by_arrival, "LOG", false, "only the order of arrival tells them apart"};
}

/* The stamp that the event brought, or else the one that it got here. */
static uint64_t choose_stamp(const struct event *e)
{
    return e->origin_lamport > 0 ? e->origin_lamport : e->lamport;
}

static void write_stamps(struct codec_writer *out, const char *key, const struct event *e)
{
    codec_cstr(out, key);
    codec_map(out, 5);
    codec_pair_text(out, "eventId", e->id);
    codec_pair_text(out, "nodeId", e->node);
    codec_pair_uint(out, "lamportTime", choose_stamp(e));
    event_vector_write(out, "vectorClock", e->vectors.origin[EVENT_CLOCK]);
    event_vector_write(out, "versionVector", e->vectors.origin[EVENT_VERSION]);
}

/* Opens the reply, with space for `more` pairs.  A relation is absent unless both events have its vector. */
static void write_relations(struct codec_writer *out, const struct event *x, const struct event *y,
                            uint32_t more)
{
    enum assent_order by_stamp = order_of(choose_stamp(x), choose_stamp(y)), by_clock = ASSENT_EQUAL,
                      by_version = ASSENT_EQUAL;
    const bool clocks =
        event_vector_compare(x->vectors.origin[EVENT_CLOCK], y->vectors.origin[EVENT_CLOCK], &by_clock);
    const bool versions =
        event_vector_compare(x->vectors.origin[EVENT_VERSION], y->vectors.origin[EVENT_VERSION], &by_version);
    if (by_stamp == ASSENT_EQUAL && !same(x->node, y->node))
        by_stamp = ASSENT_CONCURRENT;
    codec_map(out, more + 3 + clocks + versions);
    codec_pair_cstr(out, "lamportRelation", assent_order_name(by_stamp));
    if (clocks)
        codec_pair_cstr(out, "vectorClockRelation", assent_order_name(by_clock));
    if (versions)
        codec_pair_cstr(out, "versionVectorRelation", assent_version_order_name(by_version));
    codec_pair_bool(out, "hasConflict", (versions ? by_version : by_clock) == ASSENT_CONCURRENT);
    codec_cstr(out, "details");
    codec_map(out, 2);
    write_stamps(out, "event1", x);
    write_stamps(out, "event2", y);
}

/* Take what a comparison needs from an event that the caller has read in the archive.  Its vectors
 * are written to `vectors`.  False: there is none with this id. */
static bool load_archived_event(const struct apply *a, struct event *e, struct assent_bytes id,
                                struct row_writer *vectors)
{
    const struct codec_node *events = a->lookup != NULL ? a->lookup->events : NULL;
    for (uint32_t i = 0; i < codec_size(events); i++) {
        const struct codec_node *shown = codec_at(events, i);
        if (!same(id, codec_as_bytes(codec_get(shown, "eventId"))))
            continue;
        const int64_t origin_us = codec_as_int(codec_get(shown, "originTimeUs"));
        *e = (struct event){.id = id,
                            .node = codec_as_bytes(codec_get(shown, "node")),
                            .position = codec_as_uint(codec_get(shown, "position")),
                            .time_us = codec_as_int(codec_get(shown, "timeUs")),
                            .lamport = codec_as_uint(codec_get(shown, "lamport")),
                            .origin_time_us = origin_us > 0 ? origin_us : 0,
                            .origin_lamport = codec_as_uint(codec_get(shown, "originLamport")) & INT64_MAX,
                            .synced = codec_as_bool(codec_get(shown, "synced"))};
        return event_vectors_read_origin(&e->vectors, shown, e->synced, vectors);
    }
    return false;
}

int query_timestamp_compare(struct apply *a)
{
    struct event x, y;
    uint8_t bytes[EVENT_VECTORS_BYTES_MAX];
    struct row_writer vectors = {bytes, 0, sizeof bytes};
    struct assent_bytes ids[2] = {arg_bytes(a->command, QUERY_TIMESTAMP_COMPARE_EVENT_ID1),
                                  arg_bytes(a->command, QUERY_TIMESTAMP_COMPARE_EVENT_ID2)};
    for (int i = 0; i < 2; i++) {
        struct event *e = i == 0 ? &x : &y;
        if (!event_load(e, a->txn, ids[i]) && !load_archived_event(a, e, ids[i], &vectors)) {
            return refuse(a, ASSENT_NOT_FOUND, "no event has the id %.*s", (int)ids[i].size,
                          (const char *)ids[i].base);
        }
    }
    struct verdict v = timestamp_order(&x, &y);
    write_relations(a->out, &x, &y, 8);
    codec_pair_text(a->out, "eventId1", x.id);
    codec_pair_text(a->out, "eventId2", y.id);
    codec_pair_cstr(a->out, "order", assent_order_name(v.order));
    codec_pair_cstr(a->out, "basis", v.basis);
    codec_pair_bool(a->out, "certain", v.certain);
    codec_pair_cstr(a->out, "why", v.why);
    codec_pair_int(a->out, "timeDifferenceUs", y.origin_time_us - x.origin_time_us);
    codec_pair_int(a->out, "lamportDifference", (int64_t)y.origin_lamport - (int64_t)x.origin_lamport);
    return ASSENT_OK;
}

/* ---- listing ---- */

struct listing {
    struct assent_bytes node, type, business;
    int64_t from_us, to_us; /* from_us <= time < to_us */
    uint64_t limit;
    enum index_by by;
    struct assent_bytes value; /* of the index walked */
};

/* Decimal time of the last event seen, as `next` gave it. */
static bool parse_after(struct assent_bytes text, int64_t *time_us)
{
    *time_us = 0;
    for (size_t i = 0; i < text.size; i++) {
        int64_t digit = text.base[i] - '0';
        if (digit < 0 || digit > 9 || *time_us > (INT64_MAX - digit) / 10)
            return false;
        *time_us = *time_us * 10 + digit;
    }
    return text.size > 0;
}

static int listing_read(struct apply *a, struct listing *l)
{
    const struct command *c = a->command;
    *l = (struct listing){
        .node = arg_bytes(c, QUERY_TIMESTAMP_EVENTS_NODE),
        .type = arg_bytes(c, QUERY_TIMESTAMP_EVENTS_TYPE),
        .business = arg_bytes(c, QUERY_TIMESTAMP_EVENTS_BUSINESS),
        .from_us = (int64_t)arg_uint(c, QUERY_TIMESTAMP_EVENTS_FROM_US, 0),
        .to_us = (int64_t)arg_uint(c, QUERY_TIMESTAMP_EVENTS_TO_US, INT64_MAX),
        .limit = arg_uint(c, QUERY_TIMESTAMP_EVENTS_LIMIT, 100),
    };
    if (l->limit < 1 || l->limit > ASSENT_PAGE_ROWS_MAX)
        return refuse(a, ASSENT_INVALID, "limit is 1..%d", ASSENT_PAGE_ROWS_MAX);
    if (arg_present(c, QUERY_TIMESTAMP_EVENTS_AFTER)) {
        int64_t after;
        if (!parse_after(arg_bytes(c, QUERY_TIMESTAMP_EVENTS_AFTER), &after) || after == INT64_MAX)
            return refuse(a, ASSENT_INVALID, "after must be the `next` of an earlier page");
        l->from_us = after + 1 > l->from_us ? after + 1 : l->from_us;
    }
    /* The narrowest of the lists, by experience. */
    l->by = l->business.size > 0 ? BY_BUSINESS
            : l->node.size > 0   ? BY_NODE
            : l->type.size > 0   ? BY_TYPE
                                 : BY_TIME;
    l->value = l->by == BY_BUSINESS ? l->business : l->by == BY_NODE ? l->node : l->type;
    if (l->by == BY_TIME)
        l->value = (struct assent_bytes){NULL, 0};
    return ASSENT_OK;
}

static bool matches(const struct listing *l, const struct event *e)
{
    return (l->node.size == 0 || same(l->node, e->node)) && (l->type.size == 0 || same(l->type, e->type)) &&
           (l->business.size == 0 || same(l->business, e->business));
}

/* The time in a key of the index that is walked; false: the walk is over. */
static bool listing_time(const struct listing *l, struct assent_bytes key, int64_t *time_us)
{
    uint8_t by;
    uint64_t time;
    struct assent_bytes value;
    if (!key_take_u8(&key, &by) || by != l->by || !key_take_text(&key, &value) || !same(value, l->value) ||
        !key_take_u64(&key, &time))
        return false;
    *time_us = (int64_t)time;
    return *time_us < l->to_us;
}

/* The state has every event from its oldest one on. */
static void request_archived(const struct apply *a, const struct listing *l)
{
    const struct listing all = {.by = BY_TIME, .to_us = INT64_MAX};
    struct store_cursor cursor;
    struct store_key from;
    struct assent_bytes key, value;
    int64_t end_us = INT64_MAX;
    store_cursor_open(&cursor, a->txn, STORE_EVENT_INDEX);
    if (store_cursor_seek(&cursor, index_key(&from, BY_TIME, all.value, 0), &key, &value))
        (void)listing_time(&all, key, &end_us);
    store_cursor_close(&cursor);
    end_us = l->to_us < end_us ? l->to_us : end_us;
    if (l->from_us >= 0 && l->from_us < end_us && lookup_request(a, QUERY_TIMESTAMP_EVENTS_ARCHIVE) != NULL) {
        a->lookup->first = l->from_us;
        a->lookup->end = end_us;
    }
}

int query_timestamp_events(struct apply *a)
{
    struct listing l;
    int rc = listing_read(a, &l);
    if (rc != ASSENT_OK)
        return rc;
    struct assent_bytes ids[ASSENT_PAGE_ROWS_MAX], key, value; /* borrowed: a query writes nothing */
    struct store_cursor cursor;
    struct store_key from;
    struct event e;
    uint32_t n = 0, scanned = 0;
    size_t bytes = 0;
    int64_t time_us = 0, last_us = 0;
    store_cursor_open(&cursor, a->txn, STORE_EVENT_INDEX);
    bool more = store_cursor_seek(&cursor, index_key(&from, l.by, l.value, l.from_us), &key, &value);
    while ((more = more && listing_time(&l, key, &time_us)) && n < l.limit && scanned < SCAN_MAX &&
           bytes < PAGE_BYTES_MAX) {
        bool loaded = event_load(&e, a->txn, value);
        assert(loaded);
        if (matches(&l, &e)) {
            ids[n++] = value;
            lookup_add_row(a, time_us, 0);
            bytes += event_data(a->txn, value).size + 1024;
            for (int i = 0; i < EVENT_VECTOR_NR; i++)
                bytes += e.vectors.merged[i].size + e.vectors.origin[i].size;
        }
        scanned++;
        last_us = time_us;
        more = store_cursor_next(&cursor, &key, &value);
    }
    store_cursor_close(&cursor);
    request_archived(a, &l);
    codec_map(a->out, 2);
    codec_cstr(a->out, "events");
    codec_list(a->out, n);
    for (uint32_t i = 0; i < n; i++) {
        bool loaded = event_load(&e, a->txn, ids[i]);
        assert(loaded);
        write_event(a, &e);
    }
    codec_cstr(a->out, "next"); /* null: this page is the last */
    if (more) {
        char next[24];
        snprintf(next, sizeof next, "%" PRId64, last_us);
        codec_cstr(a->out, next);
    } else {
        codec_nil(a->out);
    }
    return ASSENT_OK;
}
