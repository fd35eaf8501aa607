/* The guard's logic, free of any database: which rows in which order, and what their
 * presence means.
 *
 * The barrier has DTM's rows: key (gid, branch_id, op, barrier_id), and the operation that
 * wrote a row as its reason.  An undo first inserts the row of what it undoes.  If that insert
 * had an effect, there is nothing to undo, and the row bars the forward call from then on.  The
 * guard row is one for each (gid, branch), with its state and the largest fencing token; scope.h
 * says how transactions with the same gid get rows of their own. */
#include "assent/guard.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "client/guard/scope.h"
#include "common/percent.h"
#include "common/planted.h"
#include "common/sql_name.h"

/* ---- the call ---- */

/* Copy an id or word that will be a column and a part of a Redis key. */
static int text_set(char *to, size_t size, const char *text)
{
    if (text == NULL || *text == '\0')
        return ASSENT_INVALID;
    size_t n = strlen(text);
    if (n >= size)
        return ASSENT_TOO_LARGE;
    for (size_t i = 0; i < n; i++)
        if ((unsigned char)text[i] < 0x20 || text[i] == 0x7f)
            return ASSENT_INVALID;
    memcpy(to, text, n + 1);
    return ASSENT_OK;
}

int assent_guard_call_init(struct assent_guard_call *call, const char *trans_type, const char *gid,
                           const char *branch, const char *op)
{
    assert(call != NULL);
    memset(call, 0, sizeof *call);
    int rc = text_set(call->trans_type, sizeof call->trans_type, trans_type);
    if (rc == ASSENT_OK)
        rc = text_set(call->gid, sizeof call->gid, gid);
    if (rc == ASSENT_OK)
        rc = text_set(call->branch, sizeof call->branch, branch);
    if (rc == ASSENT_OK)
        rc = text_set(call->op, sizeof call->op, op);
    return rc;
}

/* Decode one value of a form.  Longer than `to`: ASSENT_TOO_LARGE. */
static int form_decode(char *to, size_t size, const char *from, size_t n)
{
    size_t out;
    const int rc = percent_decode((struct assent_bytes){(const uint8_t *)from, n}, true, to, size - 1, &out);
    to[out] = '\0';
    return strlen(to) < out ? ASSENT_MALFORMED : rc;
}

int assent_guard_call_query(struct assent_guard_call *call, const char *query)
{
    char trans_type[ASSENT_GUARD_WORD_BYTES_MAX + 1] = "", gid[ASSENT_GUARD_ID_BYTES_MAX + 1] = "";
    char branch[ASSENT_GUARD_ID_BYTES_MAX + 1] = "", op[ASSENT_GUARD_WORD_BYTES_MAX + 1] = "";
    const struct {
        const char *name;
        char *to;
        size_t size;
    } fields[] = {{"trans_type", trans_type, sizeof trans_type},
                  {"gid", gid, sizeof gid},
                  {"branch_id", branch, sizeof branch},
                  {"op", op, sizeof op}};
    assert(call != NULL);
    memset(call, 0, sizeof *call);
    if (query == NULL)
        return ASSENT_INVALID;
    for (const char *at = *query == '?' ? query + 1 : query; *at != '\0';) {
        size_t n = strcspn(at, "&"), name = strcspn(at, "=&");
        for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
            if (name == strlen(fields[i].name) && memcmp(at, fields[i].name, name) == 0 && name < n) {
                int rc = form_decode(fields[i].to, fields[i].size, at + name + 1, n - name - 1);
                if (rc != ASSENT_OK)
                    return rc;
            }
        }
        at += n + (at[n] == '&');
    }
    return assent_guard_call_init(call, trans_type, gid, branch, op);
}

/* DTM's name of the mode an operation belongs to: Assent's headers do not carry it. */
static const char *trans_type_of(const char *op)
{
    static const struct {
        const char *op, *trans_type;
    } rows[] = {{"try", "tcc"},     {"confirm", "tcc"},     {"cancel", "tcc"},
                {"action", "saga"}, {"compensate", "saga"}, {"prepare", "xa"},
                {"commit", "xa"},   {"rollback", "xa"},     {"msg", "msg"}};
    for (size_t i = 0; op != NULL && i < sizeof rows / sizeof rows[0]; i++)
        if (strcmp(op, rows[i].op) == 0)
            return rows[i].trans_type;
    return "assent";
}

/* Ids that a header cannot carry as they are come percent-encoded.  A `+` among them is encoded too. */
enum { ID_XID, ID_BRANCH, ID_NAMESPACE, ID_NR };
static int ids_decode(char decoded[ID_NR][ASSENT_GUARD_ID_BYTES_MAX + 1], const char *ids[ID_NR])
{
    for (size_t i = 0; i < ID_NR; i++) {
        if (ids[i] == NULL)
            continue;
        int rc = form_decode(decoded[i], sizeof decoded[i], ids[i], strlen(ids[i]));
        if (rc != ASSENT_OK)
            return rc;
        ids[i] = decoded[i];
    }
    return ASSENT_OK;
}

static int parse_token(const char *text, uint64_t *out)
{
    uint64_t token = 0;
    for (const char *c = text; *c != '\0' || c == text; c++) {
        if (*c < '0' || *c > '9')
            return ASSENT_INVALID;
        uint64_t digit = (uint64_t)(*c - '0');
        if (token > ((uint64_t)INT64_MAX - digit) / 10)
            return ASSENT_TOO_LARGE; /* a signed column holds it */
        token = token * 10 + digit;
    }
    *out = token;
    return ASSENT_OK;
}

int assent_guard_call_identify(struct assent_guard_call *call, const char *text)
{
    struct incarnation incarnation;
    if (text == NULL || *text == '\0')
        return ASSENT_OK;
    if (!incarnation_read(&incarnation, text, strlen(text)))
        return ASSENT_INVALID;
    scope_set(call, incarnation, "");
    return ASSENT_OK;
}

int assent_guard_call_headers(struct assent_guard_call *call,
                              const char *(*get)(void *data, const char *header), void *data)
{
    assert(get != NULL);
    char decoded[ID_NR][ASSENT_GUARD_ID_BYTES_MAX + 1];
    const char *ids[ID_NR] = {get(data, "Assent-Xid"), get(data, "Assent-Branch"),
                              get(data, "Assent-Namespace")};
    const char *encoding = get(data, "Assent-Encoding");
    if (encoding != NULL) {
        int rc = strcmp(encoding, "percent") != 0 ? ASSENT_INVALID : ids_decode(decoded, ids);
        if (rc != ASSENT_OK)
            return rc;
    }
    const char *op = get(data, "Assent-Op"), *token = get(data, "Assent-Token");
    int rc = assent_guard_call_init(call, trans_type_of(op), ids[ID_XID], ids[ID_BRANCH], op);
    if (rc == ASSENT_OK && token != NULL)
        rc = parse_token(token, &call->token);
    if (rc != ASSENT_OK)
        return rc;
    const char *attempt = get(data, "Assent-Attempt"), *action = get(data, "Assent-Action");
    call->action_succeeded = action != NULL && strcmp(action, "SUCCESS") == 0;
    const char *mode = get(data, "Assent-Mode");
    const char *acknowledged = get(data, "Assent-Acknowledged");
    call->only_waited =
        strcmp(call->op, "compensate") == 0 && acknowledged != NULL && strcmp(acknowledged, "true") == 0;
    call->is_message = call->only_waited || (mode != NULL && strcmp(mode, "MESSAGE") == 0);
    uint64_t number;
    if (attempt != NULL && parse_token(attempt, &number) == ASSENT_OK && number <= UINT32_MAX)
        call->attempt = (uint32_t)number;
    /* Without a token it is an application's own call, which may not know all that the coordinator sends. */
    if (call->token != 0)
        scope_set(call, (struct incarnation){0, 0}, ids[ID_NAMESPACE] != NULL ? ids[ID_NAMESPACE] : "");
    return assent_guard_call_identify(call, get(data, "Assent-Incarnation"));
}

bool assent_guard_table_ok(const char *table)
{
    return sql_check_table_name(table);
}

/* ---- answers ---- */

const char *assent_guard_verdict_name(enum assent_guard_verdict verdict)
{
    static const char *const names[] = {
        [ASSENT_GUARD_RUN] = "RUN",           [ASSENT_GUARD_DUPLICATE] = "DUPLICATE",
        [ASSENT_GUARD_EMPTY] = "EMPTY",       [ASSENT_GUARD_LATE] = "LATE",
        [ASSENT_GUARD_STALE] = "STALE",       [ASSENT_GUARD_NO_TRY] = "NO_TRY",
        [ASSENT_GUARD_CONFLICT] = "CONFLICT", [ASSENT_GUARD_REFUSED] = "REFUSED",
        [ASSENT_GUARD_MISSING] = "MISSING",
    };
    bool known = verdict >= ASSENT_GUARD_RUN && verdict <= ASSENT_GUARD_MISSING;
    return known ? names[verdict] : "UNKNOWN";
}

int assent_guard_http(int rc, const struct assent_guard_result *result)
{
    if (rc == ASSENT_INVALID || rc == ASSENT_MALFORMED || rc == ASSENT_TOO_LARGE)
        return 400;
    if (rc == ASSENT_BUSY || rc == ASSENT_UNREACHABLE || rc == ASSENT_UNKNOWN_OUTCOME ||
        rc == ASSENT_NOT_LEADER || rc == ASSENT_NOMEM || rc == ASSENT_NO_SPACE || rc == ASSENT_TIMEOUT)
        return 503;
    if (rc != ASSENT_OK)
        return rc == ASSENT_NOT_FOUND && result->verdict == ASSENT_GUARD_MISSING ? 410 : 500;
    if (result->outcome != 0)
        return result->outcome == ASSENT_GUARD_COMMITTED ? 200
               : result->outcome == ASSENT_GUARD_ABORTED ? 409
                                                         : 425;
    return result->verdict <= ASSENT_GUARD_EMPTY ? 200 : 409;
}

/* ---- the barrier ---- */

const char *assent_guard_origin(const char *op)
{
    if (strcmp(op, "cancel") == 0)
        return "try";
    if (strcmp(op, "compensate") == 0 || strcmp(op, "rollback") == 0)
        return "action";
    return NULL;
}

/* The row was there already.  The operation that wrote it tells whether this call is
 * a repetition. */
static int judge_present(const struct assent_guard_store *store, void *db,
                         const struct assent_guard_barrier *row, enum assent_guard_verdict other,
                         struct assent_guard_result *result)
{
    char reason[ASSENT_GUARD_WORD_BYTES_MAX + 1];
    int rc = store->reason(db, row, reason, result);
    if (rc == ASSENT_OK)
        result->verdict = strcmp(reason, row->reason) == 0 ? ASSENT_GUARD_DUPLICATE : other;
    return rc;
}

/* An XA branch has no compensation of ours: its rollback is the database's, the row only bars a
 * late action. */
static int enter_xa(const struct assent_guard_store *store, void *db, struct assent_guard_barrier *row,
                    struct assent_guard_result *result)
{
    bool inserted = false, undo = strcmp(row->op, "rollback") == 0;
    if (strcmp(row->op, "commit") == 0) {
        result->verdict = ASSENT_GUARD_RUN; /* the database's own commit is the compare-and-set */
        return ASSENT_OK;
    }
    if (undo) {
        row->reason = "rollback";
        row->op = "action";
    }
    int rc = store->insert(db, row, &inserted, result);
    if (rc != ASSENT_OK)
        return rc;
    if (!inserted)
        return judge_present(store, db, row, undo ? ASSENT_GUARD_CONFLICT : ASSENT_GUARD_LATE, result);
    result->verdict = undo ? ASSENT_GUARD_EMPTY : ASSENT_GUARD_RUN;
    return ASSENT_OK;
}

static int enter_plain(const struct assent_guard_store *store, void *db,
                       const struct assent_guard_barrier *row, struct assent_guard_result *result)
{
    bool no_origin = false, first = false;
    const char *origin = assent_guard_origin(row->op);
    int rc = ASSENT_OK;
    if (origin != NULL) {
        struct assent_guard_barrier undone = *row;
        undone.op = origin;
        rc = store->insert(db, &undone, &no_origin, result);
    }
    if (rc == ASSENT_OK)
        rc = store->insert(db, row, &first, result);
    if (rc != ASSENT_OK)
        return rc;
    if (!first)
        return judge_present(store, db, row, ASSENT_GUARD_LATE, result);
    result->verdict = no_origin && !PLANTED(NULL_COMPENSATION) ? ASSENT_GUARD_EMPTY : ASSENT_GUARD_RUN;
    return ASSENT_OK;
}

int assent_guard_enter(const struct assent_guard_store *store, void *db, struct assent_guard_call *call,
                       struct assent_guard_result *result)
{
    memset(result, 0, sizeof *result);
    const char *table = call->table != NULL ? call->table : ASSENT_GUARD_BARRIER_TABLE;
    if (!assent_guard_table_ok(table) || !store->open(db)) {
        snprintf(result->detail, sizeof result->detail, "%s",
                 assent_guard_table_ok(table) ? "no transaction is open" : "bad name of a table");
        return ASSENT_INVALID;
    }
    const char *op = scope_get_barrier_op(call);
    char id[16];
    snprintf(id, sizeof id, "%02u", (unsigned)(call->uses + 1));
    struct assent_guard_barrier row = {.table = table,
                                       .trans_type = call->trans_type,
                                       .gid = call->gid,
                                       .branch = call->branch,
                                       .op = op,
                                       .barrier_id = id,
                                       .reason = op};
    bool xa = strcmp(call->trans_type, "xa") == 0;
    int rc = xa ? enter_xa(store, db, &row, result) : enter_plain(store, db, &row, result);
    if (rc == ASSENT_OK && result->verdict == ASSENT_GUARD_RUN && op != call->op) {
        row.op = row.reason = call->op; /* the only row that earlier releases know */
        result->verdict = 0;
        rc = enter_plain(store, db, &row, result);
    }
    /* An action may enter less often than its compensation, so only the first row must exist. */
    if (rc == ASSENT_OK && result->verdict == ASSENT_GUARD_EMPTY && call->action_succeeded && call->uses == 0)
        rc = scope_report_missing_row(result);
    /* After an error the whole transaction is rolled back: the next attempt counts from
     * the start. */
    call->uses = rc == ASSENT_OK ? call->uses + 1 : 0;
    return rc;
}

/* ---- the guard row ---- */

enum assent_guard_class assent_guard_class_of(const char *op)
{
    static const char *const rows[ASSENT_GUARD_CLASS_NR][3] = {
        {"try", "action", "prepare"}, {"confirm", "commit", "commit"}, {"cancel", "compensate", "rollback"}};
    for (int c = 0; c < ASSENT_GUARD_CLASS_NR; c++) {
        for (int i = 0; i < 3; i++)
            if (strcmp(op, rows[c][i]) == 0)
                return (enum assent_guard_class)c;
    }
    return ASSENT_GUARD_CLASS_NR;
}

/* The verdict on a call when its guard row exists, by the row's state and the call's class. */
static const uint8_t guard_verdicts[][ASSENT_GUARD_CLASS_NR] = {
    /*                         try                   confirm                 cancel */
    [ASSENT_GUARD_TRIED] = {ASSENT_GUARD_DUPLICATE, ASSENT_GUARD_RUN, ASSENT_GUARD_RUN},
    [ASSENT_GUARD_CONFIRMED] = {ASSENT_GUARD_DUPLICATE, ASSENT_GUARD_DUPLICATE, ASSENT_GUARD_CONFLICT},
    [ASSENT_GUARD_CANCELLED] = {ASSENT_GUARD_LATE, ASSENT_GUARD_CONFLICT, ASSENT_GUARD_DUPLICATE},
    [ASSENT_GUARD_TOMBSTONE] = {ASSENT_GUARD_LATE, ASSENT_GUARD_CONFLICT, ASSENT_GUARD_DUPLICATE},
};

enum assent_guard_verdict assent_guard_verdict_of(enum assent_guard_state state,
                                                  enum assent_guard_class class)
{
    state = state == ASSENT_GUARD_RETRIABLE ? ASSENT_GUARD_TOMBSTONE : state;
    assert(state >= ASSENT_GUARD_TRIED && state <= ASSENT_GUARD_TOMBSTONE && class < ASSENT_GUARD_CLASS_NR);
    return (enum assent_guard_verdict)guard_verdicts[state][class];
}

static bool row_ok(const struct assent_guard_row *row, struct assent_guard_result *result)
{
    if ((row->state >= ASSENT_GUARD_TRIED && row->state <= ASSENT_GUARD_TOMBSTONE) ||
        row->state == ASSENT_GUARD_RETRIABLE)
        return true;
    static const char *const works[] = {"try or action", "confirm", "cancel or compensation"};
    const int state = (int)row->state;
    if (state <= -ASSENT_GUARD_TRIED && state >= -ASSENT_GUARD_CANCELLED)
        snprintf(result->detail, sizeof result->detail,
                 "the local transaction was committed or rolled back before the work of the %s had finished; "
                 "repair the data, then the guard row with state %d",
                 works[-state - 1], state);
    else
        snprintf(result->detail, sizeof result->detail, "guard row with unknown state %d", state);
    return false;
}

/* The row is locked: judge the call, move the row. */
static int branch_move(const struct scope_rows *rows, enum assent_guard_class class,
                       struct assent_guard_result *result)
{
    const struct assent_guard_call *call = rows->call;
    const struct assent_guard_row *row = &rows->row;
    if (!row_ok(row, result))
        return ASSENT_CORRUPT;
    if (call->token != 0 && call->token < row->token) {
        result->verdict = ASSENT_GUARD_STALE;
        return ASSENT_OK;
    }
    enum assent_guard_verdict verdict = assent_guard_verdict_of(row->state, class);
    enum assent_guard_state state = row->state;
    if (verdict == ASSENT_GUARD_RUN) {
        state = class == ASSENT_GUARD_CLASS_CONFIRM ? ASSENT_GUARD_CONFIRMED : ASSENT_GUARD_CANCELLED;
    } else if (state == ASSENT_GUARD_RETRIABLE && class == ASSENT_GUARD_CLASS_CANCEL) {
        state = ASSENT_GUARD_TOMBSTONE;
    } else if (state == ASSENT_GUARD_RETRIABLE && class == ASSENT_GUARD_CLASS_TRY &&
               call->token > row->token) {
        verdict = ASSENT_GUARD_RUN;
        state = ASSENT_GUARD_TRIED;
    }
    uint64_t token = call->token > row->token ? call->token : row->token;
    int rc = assent_guard_rows_set(rows, state, token, result);
    if (rc == ASSENT_OK)
        result->verdict = verdict;
    return rc;
}

/* Check the call before the database is asked. */
static int branch_check(const struct assent_guard_call *call, struct assent_guard_result *result)
{
    memset(result, 0, sizeof *result);
    if (call->table != NULL && !assent_guard_table_ok(call->table)) {
        snprintf(result->detail, sizeof result->detail, "bad name of a table");
        return ASSENT_INVALID;
    }
    return call->token > (uint64_t)INT64_MAX ? ASSENT_TOO_LARGE : ASSENT_OK;
}

int assent_guard_rows_enter(struct scope_rows *rows, struct assent_guard_result *result)
{
    const struct assent_guard_call *call = rows->call;
    enum assent_guard_class class = assent_guard_class_of(scope_get_op(call));
    int rc = branch_check(call, result);
    if (rc != ASSENT_OK)
        return rc;
    if (class == ASSENT_GUARD_CLASS_NR || !rows->store->open(rows->db)) {
        snprintf(result->detail, sizeof result->detail, "%s",
                 class == ASSENT_GUARD_CLASS_NR ? "the guard row does not know this operation"
                                                : "no transaction is open");
        return ASSENT_INVALID;
    }
    rc = assent_guard_rows_lock(rows, class, result);
    if (rc != ASSENT_OK)
        return rc;
    if (rows->row.found)
        return branch_move(rows, class, result);
    result->verdict = class == ASSENT_GUARD_CLASS_TRY       ? ASSENT_GUARD_RUN
                      : class == ASSENT_GUARD_CLASS_CONFIRM ? ASSENT_GUARD_NO_TRY
                                                            : ASSENT_GUARD_EMPTY;
    return result->verdict == ASSENT_GUARD_EMPTY && call->action_succeeded ? scope_report_missing_row(result)
                                                                           : ASSENT_OK;
}

int assent_guard_branch(const struct assent_guard_store *store, void *db,
                        const struct assent_guard_call *call, struct assent_guard_result *result)
{
    struct scope_rows rows = {.store = store, .db = db, .call = call};
    return assent_guard_rows_enter(&rows, result);
}

/* ---- outcome and prepared ---- */

/* End the guard's own transaction.  If a lock was not granted in time, the outcome is not
 * decided yet. */
static int own_end(const struct assent_guard_store *store, void *db, int rc,
                   struct assent_guard_result *result)
{
    if (rc == ASSENT_OK)
        rc = store->commit(db, result);
    else
        store->rollback(db);
    if (rc != ASSENT_OK)
        result->outcome = 0;
    if (rc == ASSENT_BUSY) {
        result->outcome = ASSENT_GUARD_UNDECIDED;
        return ASSENT_OK;
    }
    return rc;
}

static int own_begin(const struct assent_guard_store *store, void *db, const struct assent_guard_call *call,
                     uint32_t wait_ms, struct assent_guard_result *result)
{
    const int rc = branch_check(call, result);
    if (rc != ASSENT_OK)
        return rc;
    if (wait_ms == 0 || store->open(db)) {
        snprintf(result->detail, sizeof result->detail, "%s",
                 wait_ms == 0 ? "wait_ms is 0" : "a transaction is open");
        return ASSENT_INVALID;
    }
    return store->begin(db, wait_ms, result);
}

int assent_guard_outcome(const struct assent_guard_store *store, void *db,
                         const struct assent_guard_call *call, uint32_t wait_ms,
                         struct assent_guard_result *result)
{
    int rc = own_begin(store, db, call, wait_ms, result);
    if (rc != ASSENT_OK)
        return rc;
    struct scope_rows rows = {.store = store, .db = db, .call = call};
    rc = assent_guard_rows_lock(&rows, ASSENT_GUARD_CLASS_CANCEL, result);
    const struct assent_guard_row row = rows.row;
    if (rc == ASSENT_OK && row.found && !row_ok(&row, result))
        rc = ASSENT_CORRUPT;
    if (rc == ASSENT_OK && row.found && row.state == ASSENT_GUARD_RETRIABLE)
        rc = assent_guard_rows_set(&rows, ASSENT_GUARD_TOMBSTONE, row.token, result);
    if (rc == ASSENT_OK) {
        bool stands = row.found && (row.state == ASSENT_GUARD_TRIED || row.state == ASSENT_GUARD_CONFIRMED);
        result->outcome = stands ? ASSENT_GUARD_COMMITTED : ASSENT_GUARD_ABORTED;
    }
    return own_end(store, db, rc, result);
}

int assent_guard_prepared(const struct assent_guard_store *store, void *db,
                          const struct assent_guard_call *call, uint32_t wait_ms,
                          struct assent_guard_result *result)
{
    int rc = own_begin(store, db, call, wait_ms, result);
    if (rc != ASSENT_OK)
        return rc;
    const struct assent_guard_barrier row = {.table = call->table != NULL ? call->table
                                                                          : ASSENT_GUARD_BARRIER_TABLE,
                                             .trans_type = call->trans_type,
                                             .gid = call->gid,
                                             .branch = "00",
                                             .op = "msg",
                                             .barrier_id = "01",
                                             .reason = "rollback"};
    char reason[ASSENT_GUARD_WORD_BYTES_MAX + 1] = "rollback";
    bool inserted = false;
    rc = store->insert(db, &row, &inserted, result);
    if (rc == ASSENT_OK && !inserted)
        rc = store->reason(db, &row, reason, result);
    if (rc == ASSENT_OK)
        result->outcome = strcmp(reason, "rollback") == 0 ? ASSENT_GUARD_ABORTED : ASSENT_GUARD_COMMITTED;
    return own_end(store, db, rc, result);
}
