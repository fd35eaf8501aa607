/* One archived transaction: with its branches, its status alone, or the tree of those nested in it. */
#include <assert.h>

#include "node/archive/reader_private.h"

/* As in the state machine's results. */
#define BRANCHES_BYTES_MAX ((size_t)3 * 1024 * 1024)
#define RESULTS_BYTES_MAX  ((size_t)1024 * 1024)

/* The transaction $4 at the place $5, or the newest with that xid.  "+ 0" keeps the planner on the key. */
#define TOP_SQL                                                                                              \
    "with recursive top as (select * from transactions where namespace = $3::text and xid = $4::text "       \
    "and ($5::bigint = 0 or place + 0 = $5) order by created_at desc limit 1), "

/* The transaction, then its branches; with $6, those with a result.  The recursion stops reading at
 * a size. */
static const char txn_sql[] =
    TOP_SQL "shown (n, ordinal, document, bytes) as (select 0, -1, null::text, 0::bigint from top union all "
            "select n + 1, b.ordinal, b.document, bytes + octet_length(b.document) from shown, lateral ("
            "select ordinal, details::text as document from branches where namespace = $3 and xid = $4 "
            "and created_at = (select created_at from top) and ordinal > shown.ordinal "
            "and (not $6::boolean or details ? 'resultKind') order by ordinal limit 1) b "
            "where n < 1000 and bytes < 8388608) " READ_STATE_ROW
            "select place, 0, xid, details::text, false from top union all "
            "select 0, ordinal, null, document, false from shown where n > 0";

/* The outermost transaction around it, then the tree in the order in which it is shown, with each depth.  The
 * places tell a relative from an earlier or later transaction with its xid. */
static const char tree_sql[] = TOP_SQL
    "above (xid, parent, place, depth) as (select xid, parent, place, 0 from top union all "
    "select p.*, depth + 1 from above, lateral (select xid, parent, place from transactions "
    "where namespace = $3 and xid = above.parent and place + 0 <= above.place "
    "order by created_at desc limit 1) p where depth < 16), "
    "below (xid, place, path, details) as (select xid, place, array[xid], details from top union all "
    "select c.xid, c.place, path || c.xid, c.details from below, lateral (select xid, place, details "
    "from transactions where namespace = $3 and parent = below.xid and place + 0 >= below.place offset 0) c "
    "where cardinality(path) <= 16) " READ_STATE_ROW
    "(select place, 0, xid, null, false from above order by depth desc limit 1) union all "
    "(select place, cardinality(path) - 1, xid, " TXN_HEAD_SQL ", false from below order by path limit 1000)";

static void add_top(struct archive_read *read)
{
    read_add_text(read, scoped_name(arg_bytes(&read->query, QUERY_TXN_XID), NULL));
    read_add_number(read, read->lookup.shrunk_us);
}

/* ---- with its branches ---- */

static const char *prepare_txn(struct archive_read *read)
{
    static_assert((int)QUERY_TXN_XID == (int)QUERY_TXN_STATUS_XID, "both queries begin alike");
    add_top(read);
    read_add_text(read, bytes_of(read->query.type == QUERY_TXN_STATUS ? "true" : "false"));
    return txn_sql;
}

/* Returns how many fit, or -1 for a damaged row. */
static int write_branches(struct archive_read *read, struct codec_writer *out)
{
    static const struct record_shape shape = {
        "branch status outcome actionUrl compensateUrl confirmUrl cancelUrl resource preparedId statements "
        "action acknowledgeUs payload payloadBase64 keyBase64 tombstone "
        "timeoutMs retryBaseMs retryCapMs retryFactor retryJitter retryLimit "
        "attempts lastError nextDueUs registeredUs finishedUs ranUs failure undo skipped story headers "
        "resultKind result useResults",
        "", 0};
    int n = 0;
    for (uint32_t i = 1; i < read->n_rows; i++, n++) {
        const size_t before = codec_written(out).size;
        const struct codec_node *branch = read_parse_record(read, &read->rows[i]);
        if (branch == NULL)
            return -1;
        record_write(out, branch, &shape, 0);
        if (n > 0 && codec_written(out).size > BRANCHES_BYTES_MAX) {
            codec_truncate(out, before);
            break;
        }
    }
    return n;
}

static int write_txn(struct archive_read *read, struct codec_writer *out)
{
    static const struct record_shape shape = {
        TXN_HEAD_NAMES
        " incarnation parent nestedCount nestedOpen traceparent customData concurrent onFailure "
        "retryLimit delayMs queryUrl nextQueryUs queries name callbackUrl data nextCallbackUs "
        "orderingKey callbacks result steps suspendedFrom timeline",
        "branches branchesOmitted archived", 0};
    struct codec_writer branches;
    if (read->n_rows == 0)
        return ASSENT_NOT_FOUND;
    codec_writer_init(&branches);
    const int shown = write_branches(read, &branches);
    const struct codec_node *txn = shown >= 0 ? read_parse_record(read, &read->rows[0]) : NULL;
    if (txn != NULL) {
        const uint64_t all = codec_get(txn, "steps") != NULL ? 0 : record_get_uint(txn, "branchCount");
        record_write(out, txn, &shape, 3);
        codec_pair_bool(out, "archived", true);
        codec_pair_uint(out, "branchesOmitted", all > (uint64_t)shown ? all - (uint64_t)shown : 0);
        codec_cstr(out, "branches");
        codec_list(out, (uint32_t)shown);
        codec_raw(out, codec_written(&branches));
    }
    codec_writer_close(&branches);
    return txn != NULL ? ASSENT_OK : ASSENT_CORRUPT;
}

const struct read_kind read_txn = {.prepare = prepare_txn, .write = write_txn};

/* ---- its status ---- */

/* The pairs `results` and `resultsOmitted`.  False: a row is damaged. */
static bool write_results(struct archive_read *read, struct codec_writer *out)
{
    struct codec_writer pairs;
    uint32_t shown = 0, omitted = 0, i = 1;
    codec_writer_init(&pairs);
    for (const struct codec_node *branch;
         i < read->n_rows && (branch = read_parse_record(read, &read->rows[i])) != NULL; i++) {
        const struct assent_bytes kind = record_get_text(branch, "resultKind");
        const size_t before = codec_written(&pairs).size;
        if (bytes_equal(kind, bytes_of("UNKNOWN")) || codec_get(branch, "result") == NULL)
            continue;
        codec_text(&pairs, record_get_text(branch, "branch"));
        codec_value(&pairs, codec_get(branch, "result"));
        const bool fits =
            !bytes_equal(kind, bytes_of("TOO_LARGE")) && codec_written(&pairs).size <= RESULTS_BYTES_MAX;
        if (!fits)
            codec_truncate(&pairs, before);
        shown += fits;
        omitted += !fits;
    }
    codec_cstr(out, "results");
    codec_map(out, shown);
    codec_raw(out, codec_written(&pairs));
    codec_pair_uint(out, "resultsOmitted", omitted);
    codec_writer_close(&pairs);
    return i == read->n_rows;
}

static int write_status(struct archive_read *read, struct codec_writer *out)
{
    static const struct record_shape shape = {"xid status stands mode branchCount pendingCount nestedCount "
                                              "reason createdUs deadlineUs decidedUs finishedUs incarnation",
                                              NULL, 0};
    if (read->n_rows == 0)
        return ASSENT_NOT_FOUND;
    const struct codec_node *txn = read_parse_record(read, &read->rows[0]);
    if (txn == NULL)
        return ASSENT_CORRUPT;
    const struct assent_bytes outcome = record_get_text(txn, "outcome");
    const bool results = read->n_rows > 1;
    record_write(out, txn, &shape, 2u + (outcome.size > 0) + (results ? 2 : 0));
    codec_pair_text(out, "was", record_get_text(txn, "status"));
    codec_pair_bool(out, "archived", true);
    if (outcome.size > 0)
        codec_pair_text(out, "outcome", outcome);
    return !results || write_results(read, out) ? ASSENT_OK : ASSENT_CORRUPT;
}

const struct read_kind read_txn_status = {.prepare = prepare_txn, .write = write_status};

/* ---- its tree ---- */

static const char *prepare_tree(struct archive_read *read)
{
    add_top(read);
    return tree_sql;
}

static int write_tree(struct archive_read *read, struct codec_writer *out)
{
    static const struct record_shape shape = {"xid parent status mode businessType businessKey reason "
                                              "branchCount pendingCount nestedCount createdUs finishedUs",
                                              NULL, LISTED_TEXT_BYTES_MAX};
    if (read->n_rows < 2)
        return ASSENT_NOT_FOUND;
    const uint32_t shown = read->n_rows - 1;
    uint64_t all = 0;
    codec_map(out, 5);
    codec_pair_text(out, "xid", read->rows[1].xid);
    codec_pair_text(out, "root", read->rows[0].xid);
    codec_pair_bool(out, "archived", true);
    codec_cstr(out, "nodes");
    codec_list(out, shown);
    for (uint32_t i = 1; i < read->n_rows; i++) {
        const struct codec_node *txn = read_parse_record(read, &read->rows[i]);
        if (txn == NULL)
            return ASSENT_CORRUPT;
        if (i == 1)
            all = record_get_uint(txn, "nestedCount") + 1;
        record_write(out, txn, &shape, 1);
        codec_pair_uint(out, "depth", read->rows[i].at.number);
    }
    codec_pair_uint(out, "omitted", all > shown ? all - shown : 0);
    return ASSENT_OK;
}

const struct read_kind read_txn_tree = {.prepare = prepare_tree, .write = write_tree};
