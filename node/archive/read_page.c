/* Pages of transactions, audit rows and timestamp events, merged from the cluster and the archive.
 *
 * Both sources list in the same order from the same `after`.  Each is complete up to its own
 * `next`, so the merged page ends at the earlier of the two.  A row's place never changes, so
 * paging neither skips nor repeats a row that moves to the archive meanwhile. */
#include <inttypes.h>
#include <stdio.h>

#include "node/archive/reader_private.h"
#include "node/base/json.h"

#define LIMIT_DEFAULT  100
#define PAGE_BYTES_MAX ((size_t)4 * 1024 * 1024)
#define TIME_US_MAX    (INT64_C(1) << 53) /* a timestamptz holds it, and a float8 exactly */

/* ---- merging ---- */

/* What follows the place in `after` and `next`. */
enum token_suffix { SUFFIX_NONE, SUFFIX_NUMBER, SUFFIX_XID };

struct listing {
    const char *name; /* of the list in the result */
    enum token_suffix suffix;
    uint32_t limit_field;
    bool descending;
    void (*write_record)(const struct archive_read *read, struct codec_writer *out,
                         const struct codec_node *record);
};

struct page_key {
    struct sm_row_place at;
    struct assent_bytes xid;
};

static int64_t parse_digits(struct assent_bytes text)
{
    int64_t number = 0;
    for (size_t i = 0; i < text.size; i++)
        if (__builtin_mul_overflow(number, 10, &number) ||
            __builtin_add_overflow(number, text.base[i] - '0', &number))
            return INT64_MAX;
    return number;
}

/* Of a token that the state machine has written or accepted. */
static struct page_key parse_token(struct assent_bytes token, enum token_suffix suffix)
{
    struct page_key key = {.at.place = parse_digits(bytes_take_to(&token, '.'))};
    if (suffix == SUFFIX_NUMBER)
        key.at.number = (uint32_t)parse_digits(token);
    if (suffix == SUFFIX_XID)
        key.xid = token;
    return key;
}

static void write_token(struct codec_writer *out, const struct page_key *key, enum token_suffix suffix)
{
    char text[40 + ASSENT_XID_BYTES_MAX];
    if (suffix == SUFFIX_XID)
        snprintf(text, sizeof text, "%" PRId64 ".%.*s", key->at.place, (int)key->xid.size,
                 (const char *)key->xid.base);
    else if (suffix == SUFFIX_NUMBER)
        snprintf(text, sizeof text, "%" PRId64 ".%" PRIu32, key->at.place, key->at.number);
    else
        snprintf(text, sizeof text, "%" PRId64, key->at.place);
    codec_cstr(out, text);
}

/* Below 0: `a` is listed first. */
static int compare_keys(const struct listing *l, const struct page_key *a, const struct page_key *b)
{
    const size_t common = a->xid.size < b->xid.size ? a->xid.size : b->xid.size;
    int order = (a->at.place > b->at.place) - (a->at.place < b->at.place);
    if (order == 0)
        order = (a->at.number > b->at.number) - (a->at.number < b->at.number);
    if (order == 0 && common > 0)
        order = memcmp(a->xid.base, b->xid.base, common);
    if (order == 0)
        order = (a->xid.size > b->xid.size) - (a->xid.size < b->xid.size);
    return l->descending ? -order : order;
}

static uint32_t read_limit(const struct archive_read *read, uint32_t field)
{
    return (uint32_t)arg_uint(&read->query, field, LIMIT_DEFAULT);
}

static struct page_key make_archived_key(const struct archive_read *read, uint32_t i)
{
    return (struct page_key){read->rows[i].at, read->rows[i].xid};
}

/* The last key up to which both sources are complete.  False: both are complete to the end. */
static bool find_bound(const struct archive_read *read, const struct listing *l, struct page_key *bound)
{
    const struct assent_bytes next = record_get_text(read->local.data, "next");
    const uint32_t n = read->n_rows;
    *bound = parse_token(next, l->suffix);
    if (n == 0 || !(read->truncated || read->rows[n - 1].last || n > read_limit(read, l->limit_field)))
        return next.size > 0;
    const struct page_key last = make_archived_key(read, n - 1);
    if (next.size == 0 || compare_keys(l, &last, bound) < 0)
        *bound = last;
    return true;
}

static int write_page(struct archive_read *read, const struct listing *l, struct codec_writer *out)
{
    const struct codec_node *locals = codec_get(read->local.data, l->name);
    const uint32_t limit = read_limit(read, l->limit_field);
    struct page_key next, previous = {{0, 0}, {NULL, 0}};
    struct codec_writer rows;
    bool more = find_bound(read, l, &next), damaged = false;
    uint32_t i = 0, k = 0, n = 0;
    codec_writer_init(&rows);
    while (!damaged && (i < read->lookup.rows || k < read->n_rows)) {
        const struct codec_node *local = codec_at(locals, i);
        struct page_key key = {.xid = {NULL, 0}};
        if (local != NULL)
            key = (struct page_key){read->lookup.row[i],
                                    l->suffix == SUFFIX_XID ? record_get_text(local, "xid") : key.xid};
        if (k < read->n_rows) {
            const struct page_key archived = make_archived_key(read, k);
            const int order = local != NULL ? compare_keys(l, &archived, &key) : -1;
            if (order == 0 || read->rows[k].document.size == 0) { /* of two copies the cluster's counts */
                k++;
                continue;
            }
            if (order < 0) {
                key = archived;
                local = NULL;
            }
        }
        if (more && compare_keys(l, &key, &next) > 0)
            break;
        if (n == limit || codec_written(&rows).size >= PAGE_BYTES_MAX) {
            more = true;
            next = previous;
            break;
        }
        if (local != NULL) {
            codec_value(&rows, local);
            i++;
        } else {
            const struct codec_node *record = read_parse_record(read, &read->rows[k++]);
            damaged = record == NULL;
            if (!damaged)
                l->write_record(read, &rows, record);
        }
        previous = key;
        n++;
    }
    codec_map(out, 2u + (read->missing > 0) + (read->undone > 0));
    codec_cstr(out, l->name);
    codec_list(out, n);
    codec_raw(out, codec_written(&rows));
    codec_cstr(out, "next");
    if (more)
        write_token(out, &next, l->suffix);
    else
        codec_nil(out);
    if (read->missing > 0)
        codec_pair_uint(out, "archiveMissing", read->missing);
    if (read->undone > 0)
        codec_pair_uint(out, "archiveUndone", read->undone);
    codec_writer_close(&rows);
    return damaged ? ASSENT_CORRUPT : ASSENT_OK;
}

/* ---- transactions ---- */

/* The innermost query has the conditions that an index serves, and reads at most 10,000 rows.  The others are
 * tested on those; the last row is returned even if it fails them, as the place where the page ends. */
#define TXN_LIST_SQL(order, beyond)                                                                          \
    READ_STATE_ROW                                                                                           \
    "(select place, 0, xid, case when hit then " TXN_HEAD_SQL " end, n = 10000 from ("                       \
    "select place, xid, details, row_number() over (order by place " order ", xid " order                    \
    " rows unbounded preceding) as n, "                                                                      \
    "($12::text is null or status = any (string_to_array($12, ','))) "                                       \
    "and ($13::text is null or outcome = any (string_to_array($13, ','))) "                                  \
    "and ($14::text is null or mode = $14) and ($15::text is null or business_type = $15) "                  \
    "and ($21::text is null or $21 = case when details ? 'call' then 'CALL' "                                \
    "when details ? 'sagaSteps' then 'SAGA' when details ? 'process' then 'PROCESS' else mode end) "         \
    "and ($19::text is null or details ->> 'owner' = $19) "                                                  \
    "and ($20::text is null or strpos(lower((details ->> 'reason') collate \"C\"), "                         \
    "lower($20 collate \"C\")) > 0 or strpos(lower((details ->> 'lastError') collate \"C\"), "               \
    "lower($20 collate \"C\")) > 0) "                                                                        \
    "and ($16::text is null or strpos(lower((details ->> 'lastError') collate \"C\"), "                      \
    "lower($16 collate \"C\")) > 0) as hit "                                                                 \
    "from (select * from transactions where namespace = $3 and place between $4::bigint and $5::bigint "     \
    "and ($7::text is null or place <> $6::bigint or xid " beyond " $7) "                                    \
    "and ($8::bigint = 0 or created_at >= timestamptz 'epoch' + $8 * interval '1 microsecond') "             \
    "and ($9::bigint < 0 or created_at < timestamptz 'epoch' + $9 * interval '1 microsecond') "              \
    "and ($10::text is null or business_key = $10) "                                                         \
    "and ($18::text is null or (xid >= $18 and xid < $18 || chr(1114111)) "                                  \
    "or (business_key >= $18 and business_key < $18 || chr(1114111))) "                                      \
    "and ($11::text is null or $10 is not null or $13::text is not null or status = $11) "                   \
    "and ($13 is null or $10 is not null or outcome is not null) "                                           \
    "order by place " order ", xid " order " limit 10000) scanned) tested "                                  \
    "where hit or n = 10000 order by place " order ", xid " order " limit $17::bigint)"

static bool lists_newest_first(const struct archive_read *read)
{
    return !bytes_equal(arg_bytes(&read->query, QUERY_TXN_LIST_ORDER), bytes_of("oldest"));
}

static int64_t read_time(const struct archive_read *read, uint32_t field, int64_t absent)
{
    const uint64_t us = arg_uint(&read->query, field, 0);
    return !arg_present(&read->query, field) ? absent : us < TIME_US_MAX ? (int64_t)us : TIME_US_MAX;
}

static const char *prepare_txn_list(struct archive_read *read)
{
    const struct command *q = &read->query;
    const bool newest = lists_newest_first(read);
    const struct page_key after = parse_token(arg_bytes(q, QUERY_TXN_LIST_AFTER), SUFFIX_XID),
                          next = parse_token(record_get_text(read->local.data, "next"), SUFFIX_XID);
    const struct page_key *low = newest ? &next : &after, *high = newest ? &after : &next;
    const int64_t first = read->lookup.first, last = read->lookup.end - 1;
    const char *status = read->lookup.status;
    read_add_number(read, low->xid.size > 0 && low->at.place > first ? low->at.place : first);
    read_add_number(read, high->xid.size > 0 && high->at.place < last ? high->at.place : last);
    read_add_number(read, after.at.place);
    read_add_text(read, after.xid);
    read_add_number(read, read_time(read, QUERY_TXN_LIST_FROM_US, 0));
    read_add_number(read, read_time(read, QUERY_TXN_LIST_TO_US, -1));
    read_add_text(read, arg_bytes(q, QUERY_TXN_LIST_BUSINESS_KEY));
    read_add_text(read, bytes_of(status == NULL || strcmp(status, "COMMITTED") == 0 ? "" : status));
    read_add_text(read, arg_bytes(q, QUERY_TXN_LIST_STATUS));
    read_add_text(read, arg_bytes(q, QUERY_TXN_LIST_OUTCOME));
    read_add_text(read, arg_bytes(q, QUERY_TXN_LIST_MODE));
    read_add_text(read, arg_bytes(q, QUERY_TXN_LIST_BUSINESS_TYPE));
    read_add_text(read, arg_bytes(q, QUERY_TXN_LIST_ERROR_TEXT));
    read_add_number(read, read_limit(read, QUERY_TXN_LIST_LIMIT) + 1);
    read_add_text(read, arg_bytes(q, QUERY_TXN_LIST_PREFIX));
    read_add_text(read, arg_bytes(q, QUERY_TXN_LIST_OWNER));
    read_add_text(read, arg_bytes(q, QUERY_TXN_LIST_TEXT));
    read_add_text(read, arg_bytes(q, QUERY_TXN_LIST_KIND));
    return newest ? TXN_LIST_SQL("desc", "<") : TXN_LIST_SQL("asc", ">");
}

/* The local query has decided on these.  Their rows may match the filter only because they are out
 * of date. */
static void drop_held_txns(struct archive_read *read, struct sm *sm)
{
    for (uint32_t i = 0; i < read->n_rows; i++)
        if (sm_holds_txn(sm, read->query.session.ns, read->rows[i].xid, read->rows[i].at.place))
            read->rows[i].document.size = 0;
}

static void write_listed_txn(const struct archive_read *read, struct codec_writer *out,
                             const struct codec_node *txn)
{
    static const struct record_shape shape = {TXN_HEAD_NAMES, NULL, LISTED_TEXT_BYTES_MAX};
    (void)read;
    record_write(out, txn, &shape, 1);
    codec_pair_bool(out, "archived", true);
}

static int write_txn_list(struct archive_read *read, struct codec_writer *out)
{
    const struct listing l = {"transactions", SUFFIX_XID, QUERY_TXN_LIST_LIMIT, lists_newest_first(read),
                              write_listed_txn};
    return write_page(read, &l, out);
}

const struct read_kind read_txn_list = {prepare_txn_list, drop_held_txns, write_txn_list};

/* ---- the audit log ---- */

/* Has a restore of the cluster undone the row?  See `lost` in statemachine/lookup.h. */
#define AUDIT_UNDONE_SQL                                                                                     \
    "(exists (select from jsonb_array_elements($8::jsonb) p where (a.details->>'timeUs')::bigint "           \
    "between (p->>0)::bigint + 1 and (p->>1)::bigint - 1) or (a.details->>'timeUs')::bigint > $9::bigint "   \
    "and coalesce(record >= (select forked_at from streams s where s.stream = a.stream), false))"

/* The number of undone rows, if $10 asks for it; then the other rows. */
static const char audit_sql[] = READ_STATE_ROW
    "(select count(*), 0, null, null, false from audit a where $10::boolean and namespace = $3 "
    "and ($4::text is null or xid = $4) and " AUDIT_UNDONE_SQL ") union all "
    "(select position, number, null, details::text, false from audit a "
    "where namespace = $3 and ($4::text is null or xid = $4) "
    "and (position, number) < ($5::bigint, $6::bigint) and not " AUDIT_UNDONE_SQL " "
    "order by position desc, number desc limit $7::bigint)";

static struct assent_bytes format_losses(struct archive_read *read)
{
    struct text out = TEXT_IN(read->losses);
    text_char(&out, '[');
    for (uint32_t i = 0; i < read->lookup.losses; i++)
        text_printf(&out, "%s[%" PRId64 ",%" PRId64 "]", i > 0 ? "," : "", read->lookup.lost[i].from_us,
                    read->lookup.lost[i].to_us);
    text_char(&out, ']');
    return (struct assent_bytes){(const uint8_t *)out.base, out.size};
}

static void take_undone_count(struct archive_read *read, struct sm *sm)
{
    (void)sm;
    if (read->n_rows == 0)
        return;
    read->undone = (uint64_t)read->rows[0].at.place;
    memmove(read->rows, read->rows + 1, --read->n_rows * sizeof read->rows[0]);
}

/* The cluster has the newest rows, and its page is its last one. */
static const char *prepare_audit(struct archive_read *read)
{
    const struct assent_bytes after = arg_bytes(&read->query, QUERY_AUDIT_AFTER);
    const struct sm_row_place before = read->lookup.rows > 0 ? read->lookup.row[read->lookup.rows - 1]
                                       : after.size > 0      ? parse_token(after, SUFFIX_NUMBER).at
                                                             : (struct sm_row_place){INT64_MAX, 0};
    read_add_text(read, scoped_name(arg_bytes(&read->query, QUERY_AUDIT_XID), NULL));
    read_add_number(read, before.place);
    read_add_number(read, before.number);
    read_add_number(read, read_limit(read, QUERY_AUDIT_LIMIT) - read->lookup.rows + 1);
    read_add_text(read, format_losses(read));
    read_add_number(read, read->lookup.forks_from_us);
    read_add_number(read, after.size == 0 && arg_bool(&read->query, QUERY_AUDIT_ARCHIVE_ONLY, false));
    return audit_sql;
}

static void write_act(const struct archive_read *read, struct codec_writer *out, const struct codec_node *act)
{
    static const struct record_shape
        whole = {"timeUs act by reason xid branch subject before after position link previous hash", NULL, 0},
        hidden = {"timeUs act xid branch before after position link previous hash", NULL, 0};
    const bool hides = sm_hides_act(record_get_text(act, "act"), read->role);
    record_write(out, act, hides ? &hidden : &whole, hides ? 5 : 1);
    codec_pair_bool(out, "archived", true);
    if (!hides)
        return;
    codec_pair_bool(out, "hidden", true);
    codec_pair_cstr(out, "by", "");
    codec_pair_cstr(out, "reason", "");
    codec_pair_cstr(out, "subject", "");
}

static int write_audit(struct archive_read *read, struct codec_writer *out)
{
    static const struct listing l = {"acts", SUFFIX_NUMBER, QUERY_AUDIT_LIMIT, true, write_act};
    return write_page(read, &l, out);
}

const struct read_kind read_audit = {prepare_audit, take_undone_count, write_audit};

/* ---- timestamp events ---- */

/* An event may hold a megabyte; the recursion stops reading at the size of a page. */
static const char events_sql[] =
    "with recursive page (n, time_us, document, bytes) as (select 0, $4::bigint - 1, null::text, 0::bigint "
    "union all select n + 1, e.time_us, e.document, bytes + octet_length(e.document) from page, lateral ("
    "select time_us, details::text as document from events where time_us > page.time_us "
    "and time_us < $5::bigint and ($6::text is null or node = $6) and ($7::text is null or type = $7) "
    "and ($8::text is null or business = $8) order by time_us limit 1) e "
    "where n < $9::bigint and bytes < 4194304) " READ_STATE_ROW
    "select time_us, 0, null, document, bytes >= 4194304 from page where n > 0";

static const char *prepare_events(struct archive_read *read)
{
    read_add_number(read, read->lookup.first);
    read_add_number(read, read->lookup.end);
    read_add_text(read, arg_bytes(&read->query, QUERY_TIMESTAMP_EVENTS_NODE));
    read_add_text(read, arg_bytes(&read->query, QUERY_TIMESTAMP_EVENTS_TYPE));
    read_add_text(read, arg_bytes(&read->query, QUERY_TIMESTAMP_EVENTS_BUSINESS));
    read_add_number(read, read_limit(read, QUERY_TIMESTAMP_EVENTS_LIMIT) + 1);
    return events_sql;
}

static void write_event(const struct archive_read *read, struct codec_writer *out,
                        const struct codec_node *event)
{
    static const struct record_shape shape = {
        "eventId node type business data timeUs lamport position synced originTimeUs originLamport createdAt "
        "nodeId lamportTimestamp vectorClock versionVector originVectorClock originVersionVector",
        "archived", 0};
    (void)read;
    record_write(out, event, &shape, 1);
    codec_pair_bool(out, "archived", true);
}

static int write_events(struct archive_read *read, struct codec_writer *out)
{
    static const struct listing l = {"events", SUFFIX_NONE, QUERY_TIMESTAMP_EVENTS_LIMIT, false, write_event};
    return write_page(read, &l, out);
}

const struct read_kind read_events = {.prepare = prepare_events, .write = write_events};
