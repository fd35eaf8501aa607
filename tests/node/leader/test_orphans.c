/* Branches that are prepared in a database and that nobody comes for: whom the leader finishes, and how, whom
 * it leaves alone, and what people see of it.  The database is this file's own. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/codec/bytes.h"
#include "node/databases/at_upgrade.h"
#include "node/databases/databases.h"
#include "node/databases/outbox.h"
#include "node/databases/outbox_table.h"
#include "node/databases/prune.h"
#include "node/leader/orphans.h"
#include "node/leader/resources/pruning.h"
#include "node/node_app.h"
#include "node/telemetry/alert.h"
#include "nodes.h"
#include "participant.h"
#include "virtual_clock.h"

#define ROWS_MAX 8

/* ---- the database ---- */

/* One request at a time for each of those who ask: it ends on the next turn. */
struct databases_request {
    uv_timer_t timer;
    databases_cb cb;
    void *data;
    enum { SCAN, SCAN_ALL, SCAN_AT, UPGRADE, TEST, CALL, INSPECT, PRUNE } kind;
    char name[200]; /* of CALL: what is finished */
    const char *how;
};

struct databases {
    uv_loop_t *loop;
};

static struct {
    char rows[ROWS_MAX][200]; /* what is prepared; empty: nothing */
    char finished[400];       /* "commit NAME, rollback NAME, free NAME, " */
    char waiting[200];        /* a branch in AT mode that waits; empty: none */
    bool without_at;          /* AT mode is not installed */
    const char *error;        /* of every call; NULL: none */
    const char *heuristic;    /* how a branch had ended before; NULL: as decided */
    uint32_t calls, scans, scans_at, upgrades;
    uint32_t prunings, continued_prunings;
} db;

static char tag[20];

static const char *const age = "1500.25", *const owner = "assent", *const database = "bank";

static void on_freed(uv_handle_t *handle)
{
    free(handle->data);
}

static void scan(struct databases_answer *answer, struct assent_bytes cells[ROWS_MAX * 4])
{
    db.scans++;
    answer->columns = 4;
    answer->cells = cells;
    for (int i = 0; i < ROWS_MAX; i++) {
        if (db.rows[i][0] == 0)
            continue;
        struct assent_bytes *row = &cells[4 * answer->rows++];
        row[0] = bytes_of(db.rows[i]);
        row[1] = bytes_of(age);
        row[2] = bytes_of(owner);
        row[3] = bytes_of(database);
    }
}

static void append_modes(struct databases_answer *answer, struct assent_bytes cells[ROWS_MAX * 5])
{
    for (size_t i = answer->rows; i-- > 0;) {
        memmove(cells + 5 * i, cells + 4 * i, 4 * sizeof *cells);
        cells[5 * i + 4] = bytes_of("XA");
    }
    answer->columns = 5;
}

static void scan_at(struct databases_answer *answer, struct assent_bytes cells[ROWS_MAX * 4])
{
    db.scans_at++;
    if (db.without_at) {
        answer->outcome = SM_OUTCOME_ERROR;
        answer->error = "there is no function assent_at.scan";
        return;
    }
    answer->columns = 4;
    answer->cells = cells;
    answer->rows = db.waiting[0] != 0;
    cells[0] = bytes_of(db.waiting);
    cells[1] = bytes_of(age);
}

static void finish(struct databases_request *r, struct databases_answer *answer)
{
    size_t size = strlen(db.finished);
    db.calls++;
    if (db.error != NULL) {
        answer->outcome = SM_OUTCOME_ERROR;
        answer->error = db.error;
        return;
    }
    if (db.heuristic != NULL) {
        answer->heuristic = DATABASES_ROLLED_BACK_BEFORE;
        answer->error = db.heuristic;
    }
    snprintf(db.finished + size, sizeof db.finished - size, "%s %s, ", r->how, r->name);
    for (int i = 0; i < ROWS_MAX; i++)
        if (strcmp(db.rows[i], r->name) == 0)
            db.rows[i][0] = 0;
    if (strcmp(db.waiting, r->name) == 0)
        db.waiting[0] = 0;
}

static void on_answer(uv_timer_t *timer)
{
    struct databases_request *r = timer->data;
    struct assent_bytes cells[ROWS_MAX * 5] = {{NULL, 0}}, version = bytes_of("PostgreSQL 15.0");
    struct databases_answer answer = {.outcome = SM_OUTCOME_SUCCESS, .error = ""};
    if (r->kind == SCAN) {
        scan(&answer, cells);
    } else if (r->kind == SCAN_ALL) {
        scan(&answer, cells);
        append_modes(&answer, cells);
    } else if (r->kind == SCAN_AT) {
        scan_at(&answer, cells);
    } else if (r->kind == UPGRADE) {
        db.upgrades++;
    } else if (r->kind == PRUNE) { /* every table takes two requests */
        answer.rows = 1;
        answer.columns = PRUNE_COLUMNS;
        answer.cells = cells;
        cells[PRUNE_CURSOR] = bytes_of(++db.prunings % 2 == 1 ? "g.61.62" : "");
    } else if (r->kind == INSPECT) {
        answer.evidence = DATABASES_PREPARED;
    } else if (r->kind == CALL) {
        finish(r, &answer);
    } else if (db.error != NULL) {
        answer = (struct databases_answer){.outcome = SM_OUTCOME_FAILURE, .error = db.error};
    } else {
        answer.rows = answer.columns = 1;
        answer.cells = &version;
    }
    uv_close((uv_handle_t *)timer, on_freed);
    r->cb(r->data, &answer);
}

static struct databases_request *request(struct databases *dbs, int kind, databases_cb cb, void *data)
{
    struct databases_request *r = calloc(1, sizeof *r);
    assert_non_null(r);
    r->kind = kind;
    r->cb = cb;
    r->data = data;
    uv_timer_init(dbs->loop, &r->timer);
    r->timer.data = r;
    uv_timer_start(&r->timer, on_answer, 0, 0);
    return r;
}

int databases_open(struct databases **out, const struct databases_config *config)
{
    *out = calloc(1, sizeof **out);
    assert_non_null(*out);
    (*out)->loop = config->loop;
    return ASSENT_OK;
}

void databases_close(struct databases *dbs, void (*cb)(void *data), void *data)
{
    free(dbs);
    if (cb != NULL)
        cb(data);
}

void databases_set_role(struct databases *, bool, int64_t)
{
}

struct databases_request *databases_call(struct databases *dbs, const struct sm_work *work,
                                         uint32_t timeout_ms, databases_cb cb, void *data)
{
    struct databases_request *r = request(dbs, CALL, cb, data);
    assert_true(timeout_ms > 0);
    bool at = work->url.size == 11 && memcmp(work->url.base, "at://bank-a", 11) == 0;
    assert_true(at || (work->url.size == 11 && memcmp(work->url.base, "xa://bank-a", 11) == 0));
    struct assent_bytes ns, xid = sm_work_xid(work, &ns), id = work->prepared_id;
    struct prepared_name name;
    if (id.size == 0) { /* the executor calls */
        assert_true(prepared_write(&name, strtoull(tag, NULL, 16), ns, xid, work->incarnation, work->branch));
        id = bytes_of(name.gid);
    }
    snprintf(r->name, sizeof r->name, "%.*s", (int)id.size, (const char *)id.base);
    r->how = work->op == SM_OP_CONFIRM ? "commit" : "rollback";
    assert_true(at == (strcmp(r->name, db.waiting) == 0));
    return r;
}

struct databases_request *databases_inspect(struct databases *dbs, const struct sm_work *work,
                                            uint32_t timeout_ms, databases_cb cb, void *data)
{
    assert_true(database_url(work->url) && timeout_ms > 0);
    return request(dbs, INSPECT, cb, data);
}

/* This database is never replaced. */
struct databases_request *databases_check_commit(struct databases *dbs, const struct sm_work *work,
                                                 uint32_t timeout_ms, databases_cb cb, void *data)
{
    (void)dbs, (void)work, (void)timeout_ms, (void)cb, (void)data;
    abort();
}

/* No application finishes a branch here. */
bool databases_needs_marker(const struct sm_work *work)
{
    (void)work;
    abort();
}

struct databases_request *databases_mark(struct databases *dbs, const struct sm_work *work,
                                         uint32_t timeout_ms, databases_cb cb, void *data)
{
    (void)dbs, (void)work, (void)timeout_ms, (void)cb, (void)data;
    abort();
}

struct databases_request *databases_run(struct databases *dbs, struct assent_bytes resource,
                                        const struct assent_bytes *statements, uint32_t n,
                                        const struct assent_bytes *args, uint32_t n_args, uint32_t rows_max,
                                        uint32_t timeout_ms, databases_cb cb, void *data)
{
    assert_true(resource.size == 6 && n == 1 && n_args == 1 && rows_max > 0 && timeout_ms > 0);
    assert_true(statements[0].size > 0);
    if (args == NULL)
        abort();             /* each statement here has a value */
    if (args[0].size == 4) { /* "1000" */
        assert_true(rows_max >= ROWS_MAX);
        return request(dbs, SCAN_AT, cb, data);
    }
    struct databases_request *r = request(dbs, CALL, cb, data);
    snprintf(r->name, sizeof r->name, "%.*s", (int)args[0].size, (const char *)args[0].base);
    r->how = "free";
    return r;
}

/* Only the archive reads, and these nodes have none. */
struct databases_request *databases_read(struct databases *dbs, const struct databases_query *query,
                                         databases_cb cb, void *data)
{
    (void)dbs, (void)query, (void)cb, (void)data;
    abort();
}

struct databases_request *databases_scan(struct databases *dbs, struct assent_bytes resource,
                                         uint32_t rows_max, uint32_t timeout_ms, databases_cb cb, void *data)
{
    assert_true(resource.size == 6 && rows_max >= ROWS_MAX && timeout_ms > 0);
    return request(dbs, SCAN, cb, data);
}

struct databases_request *databases_scan_all(struct databases *dbs, struct assent_bytes resource,
                                             uint32_t rows_max, uint32_t timeout_ms, databases_cb cb,
                                             void *data)
{
    assert_true(resource.size == 6 && rows_max >= ROWS_MAX && timeout_ms > 0);
    return request(dbs, SCAN_ALL, cb, data);
}

struct databases_request *databases_test(struct databases *dbs, struct assent_bytes resource,
                                         uint32_t timeout_ms, databases_cb cb, void *data)
{
    assert_true(resource.size == 6 && timeout_ms > 0);
    return request(dbs, TEST, cb, data);
}

struct databases_request *at_upgrade_resource(struct databases *dbs, struct assent_bytes resource,
                                              uint32_t timeout_ms, databases_cb cb, void *data)
{
    assert_true(resource.size == 6 && timeout_ms > 0);
    return request(dbs, UPGRADE, cb, data);
}

/* These tests send no request to prune. */
bool prune_is_cursor(struct assent_bytes text)
{
    (void)text;
    abort();
}

struct databases_request *prune_resource(struct databases *dbs, struct assent_bytes resource,
                                         const struct prune_order *order, uint32_t timeout_ms,
                                         databases_cb cb, void *data)
{
    assert_true(resource.size == 6 && timeout_ms > 0 && !order->exclusive);
    assert_int_equal(order->age_s, 30 * 24 * 3600);
    db.continued_prunings += bytes_equal(order->after, bytes_of("g.61.62"));
    return request(dbs, PRUNE, cb, data);
}

struct databases_request *outbox_identify(struct databases *, struct assent_bytes, uint32_t, databases_cb,
                                          void *)
{
    abort();
}

struct databases_request *outbox_table_run(struct databases *dbs, const struct outbox_table *table,
                                           enum outbox_statement statement, const struct assent_bytes *args,
                                           uint32_t n, databases_cb cb, void *data)
{
    (void)dbs, (void)table, (void)statement, (void)args, (void)n, (void)cb, (void)data;
    abort();
}

struct databases_request *outbox_table_change(struct databases *dbs, const struct outbox_table *table,
                                              const struct outbox_change *changes, uint32_t n,
                                              databases_cb cb, void *data)
{
    (void)dbs, (void)table, (void)changes, (void)n, (void)cb, (void)data;
    abort();
}

void outbox_table_init(struct outbox_table *table, const struct sm_outbox *stored)
{
    (void)table, (void)stored;
    abort();
}

struct databases_request *outbox_table_find_row(struct databases *d, const struct sm_outbox *stored,
                                                struct assent_bytes xid, databases_cb cb, void *data)
{
    (void)d, (void)stored, (void)xid, (void)cb, (void)data;
    abort();
}

const char *outbox_state_name(enum outbox_state state)
{
    (void)state;
    return "";
}

bool databases_lacks_connection(const struct databases_request *r)
{
    (void)r;
    return false;
}

void databases_drop(struct databases_request *r)
{
    uv_close((uv_handle_t *)&r->timer, on_freed);
}

void databases_close_unused(struct databases *dbs)
{
    (void)dbs;
}

void databases_metrics(const struct databases *dbs, struct databases_metrics *out)
{
    (void)dbs;
    *out = (struct databases_metrics){.calls = db.calls};
}

/* ---- the nodes ---- */

static struct participant hook;

const struct nodes nodes = {
    .n = 2, .options = {"--orphan-after-ms", "400", "--drain-ms", "0"}, .participants = {&hook}};

static char hook_url[64];

static char *ask(const char *method, const char *path, const char *body, int status)
{
    struct reply r = http_call(&h, 0, method, path, NULL, body);
    if (r.status != status)
        fail_msg("%s: %d %s", path, r.status, r.body);
    return r.body;
}

static void must(const char *method, const char *path, const char *body)
{
    reply_expect(http_call(&h, 0, method, path, NULL, body), 200, NULL);
}

static int start_node(void **state, bool without_at)
{
    memset(&db, 0, sizeof db);
    db.without_at = without_at; /* before the first scan */
    nodes_start(state);
    snprintf(hook_url, sizeof hook_url, "http://127.0.0.1:%u/ok", hook.port);
    must("PUT", "/api/v1/resource/bank-a",
         "{\"kind\":\"postgresql\",\"address\":\"h\",\"database\":\"bank\",\"user\":\"assent\"}");
    char *list = ask("GET", "/api/v1/resources", NULL, 200), *at = strstr(list, "\"tag\":\"");
    assert_non_null(at);
    snprintf(tag, sizeof tag, "%.12s", at + 7);
    free(list);
    return 0;
}

static int start(void **state)
{
    return start_node(state, false);
}

static int start_without_at(void **state)
{
    return start_node(state, true);
}

static void prepare(int i, const char *of, const char *xid_and_branch)
{
    snprintf(db.rows[i], sizeof db.rows[i], "assent:%s:%s", of, xid_and_branch);
}

/* Turn the loop until the database was looked into so often again. */
static void rounds(uint32_t n)
{
    uint32_t end = db.scans + n;
    harness_until(&h, db.scans >= end);
}

static void until_finished(const char *what)
{
    harness_until(&h, strstr(db.finished, what) != NULL);
}

/* ---- tests ---- */

static void what_no_transaction_knows_is_rolled_back_in_time(void **state)
{
    (void)state;
    char expected[100];
    prepare(0, tag, "ghost:b%3Ac");
    prepare(1, tag, "shop@ghost:b");
    uint64_t from_ms = uv_now(&h.loop);
    rounds(2);
    assert_int_equal(h.node[0].orphans->metrics.orphans, 2);
    assert_true(h.node[0].orphans->metrics.oldest_ms >= 1500);
    snprintf(expected, sizeof expected, "rollback assent:%s:ghost:b%%3Ac, ", tag);
    until_finished(expected);
    assert_true(uv_now(&h.loop) - from_ms >= 400);
    snprintf(expected, sizeof expected, "rollback assent:%s:shop@ghost:b, ", tag);
    until_finished(expected);
    rounds(2);
    assert_int_equal(db.calls, 2);
    assert_int_equal(h.node[0].orphans->metrics.rolled_back, 2);
    assert_int_equal(h.node[0].orphans->metrics.prepared, 0);
}

static void a_branch_follows_its_transaction_when_that_has_ended(void **state)
{
    (void)state;
    char expected[100];
    static const char begin[] = "{\"xid\":\"%s\",\"branches\":[{\"branch\":\"b\",\"confirmUrl\":\"\","
                                "\"cancelUrl\":\"\"}]}";
    for (int i = 0; i < 2; i++) {
        char body[200];
        snprintf(body, sizeof body, begin, i == 0 ? "t" : "u");
        must("POST", "/api/v1/transaction/begin", body);
    }
    prepare(0, tag, "t:b");
    prepare(1, tag, "u:b");
    prepare(2, tag, "t:late"); /* no branch of it */
    rounds(12);                /* more than `orphan-after-ms` */
    assert_int_equal(db.calls, 0);
    must("POST", "/api/v1/transaction/commit", "{\"xid\":\"t\"}");
    must("POST", "/api/v1/transaction/rollback", "{\"xid\":\"u\"}");
    snprintf(expected, sizeof expected, "commit assent:%s:t:b, ", tag);
    until_finished(expected);
    snprintf(expected, sizeof expected, "rollback assent:%s:u:b, ", tag);
    until_finished(expected);
    snprintf(expected, sizeof expected, "rollback assent:%s:t:late, ", tag);
    until_finished(expected);
}

static void an_id_in_base64_is_ours_too(void **state)
{
    (void)state;
    struct prepared_name name;
    char base64[PREPARED_LISTED_BYTES_MAX + 1];
    assert_true(prepared_write(&name, strtoull(tag, NULL, 16), bytes_of(""), bytes_of(""),
                               (struct incarnation){1, 1}, bytes_of("b")));
    assert_true(prepared_write_base64(base64, &name) < sizeof db.rows[0]);
    memcpy(db.rows[0], base64, strlen(base64) + 1);
    until_finished(base64);
    assert_memory_equal(db.finished, "rollback ", 9);
}

static void what_belongs_to_others_is_left_alone(void **state)
{
    (void)state;
    prepare(0, "0123456789ab", "t:b");
    snprintf(db.rows[1], sizeof db.rows[1], "%s", "somebody's own");
    rounds(12);
    assert_int_equal(db.calls, 0);
    assert_int_equal(h.node[0].orphans->metrics.prepared, 0);
}

static void branches_in_at_mode_are_given_back_too(void **state)
{
    (void)state;
    char expected[100];
    snprintf(db.waiting, sizeof db.waiting, "assent:%s:ghost:b", tag);
    snprintf(expected, sizeof expected, "rollback assent:%s:ghost:b, ", tag);
    until_finished(expected);
}

/* The service clears its log itself, unless it dies first; and nobody else can take its rows back. */
static void rows_of_a_java_service_are_free_after_the_commit(void **state)
{
    (void)state;
    static const char *const held[] = {"seata:10.0.0.5:8091:7:17", "seata:10.0.0.5:8091:8:17",
                                       "seata:10.9.9.9:8091:7:17", "seata:", "seata:17"};
    static const char begin[] = "{\"xid\":\"10.0.0.5:8091:%d\",\"branches\":[{\"branch\":\"17\","
                                "\"confirmUrl\":\"\",\"cancelUrl\":\"\"}]}";
    for (int i = 7; i < 9; i++) {
        char body[200];
        snprintf(body, sizeof body, begin, i);
        must("POST", "/api/v1/transaction/begin", body);
    }
    snprintf(db.waiting, sizeof db.waiting, "%s", held[0]);
    rounds(12); /* undecided */
    assert_int_equal(db.calls, 0);
    must("POST", "/api/v1/transaction/commit", "{\"xid\":\"10.0.0.5:8091:7\"}");
    must("POST", "/api/v1/transaction/rollback", "{\"xid\":\"10.0.0.5:8091:8\"}");
    until_finished("free seata:10.0.0.5:8091:7:17, ");
    for (size_t i = 1; i < sizeof held / sizeof held[0];
         i++) { /* rolled back, of another coordinator, none */
        snprintf(db.waiting, sizeof db.waiting, "%s", held[i]);
        rounds(12);
        assert_int_equal(db.calls, 1);
    }
}

/* Whoever would clear them may never come back.  Between services they are free since the decision. */
static void rows_of_a_java_service_are_free_although_nobody_confirms(void **state)
{
    (void)state;
    must("POST", "/api/v1/transaction/begin",
         "{\"xid\":\"10.0.0.5:8091:9\",\"branches\":[{\"branch\":\"17\","
         "\"confirmUrl\":\"http://127.0.0.1:1/x\",\"cancelUrl\":\"\"}]}");
    must("POST", "/api/v1/transaction/commit", "{\"xid\":\"10.0.0.5:8091:9\"}");
    snprintf(db.waiting, sizeof db.waiting, "seata:10.0.0.5:8091:9:17");
    until_finished("free seata:10.0.0.5:8091:9:17, ");
}

static void a_database_without_at_mode_is_seldom_asked_for_it(void **state)
{
    (void)state;
    rounds(12);
    assert_int_equal(db.scans_at, 1);
    assert_int_equal(db.upgrades, 1);
    assert_int_equal(h.node[0].orphans->metrics.failures, 0);
}

static void who_does_not_lead_finishes_nothing(void **state)
{
    (void)state;
    prepare(0, tag, "ghost:b");
    rounds(2);
    fake_lose();
    harness_settle(&h);
    uint32_t scans = db.scans;
    for (int i = 0; i < 200; i++)
        harness_step(&h);
    assert_int_equal(db.calls, 0);
    assert_int_equal(db.scans, scans);
    fake_lead(h.node[1].log, 2, true); /* the next one counts anew */
    uint64_t from_ms = uv_now(&h.loop);
    until_finished("rollback");
    assert_true(uv_now(&h.loop) - from_ms >= 400);
    assert_int_equal(h.node[1].orphans->metrics.rolled_back, 1);
}

static struct alerts *open_alerts(void)
{
    struct alerts *al = h.node[0].alerts;
    alerts_close(al);
    harness_settle(&h);
    free(h.config[0].alert_url);
    h.config[0].alert_url = strdup(hook_url);
    const struct caller_config caller = node_app_caller(&h.node[0]);
    assert_int_equal(alerts_open(al, &h.node[0], &caller), ASSENT_OK);
    return al;
}

static void a_branch_that_had_ended_otherwise_is_an_alert(void **state)
{
    (void)state;
    struct alerts *al = open_alerts();
    db.heuristic = "somebody rolled it back";
    must("POST", "/api/v1/transaction/begin",
         "{\"xid\":\"t\",\"mode\":\"XA\",\"branches\":[{\"branch\":\"b\",\"resource\":\"bank-a\"}]}");
    must("POST", "/api/v1/transaction/commit", "{\"xid\":\"t\"}");
    harness_until(&h, al->sent > 0);
    assert_has(hook.last, "\"branch\":\"xa://bank-a\",\"error\":\"somebody rolled it back\"");
    assert_has(hook.last, "\"alert\":\"heuristic\"");
    assert_has(db.finished, "commit");
}

static void what_stays_for_long_is_an_alert(void **state)
{
    (void)state;
    struct alerts *al = open_alerts();
    must("POST", "/api/v1/transaction/begin", "{\"xid\":\"slow\",\"timeoutMs\":0}");
    prepare(0, tag, "slow:b");
    harness_until(&h, al->sent > 0);
    assert_has(hook.last,
               "{\"gid\":\"slow\",\"status\":\"aborting\",\"branch\":\"xa://bank-a\",\"error\":\"");
    assert_has(hook.last, "\"alert\":\"orphan\",\"eventId\":\"\"");
    rounds(3);
    assert_int_equal(al->sent, 1); /* and once is enough */
}

static void people_see_what_is_prepared_and_what_comes(void **state)
{
    (void)state;
    char expected[300];
    must("POST", "/api/v1/transaction/begin", "{\"xid\":\"t\"}");
    prepare(0, tag, "t:b");
    prepare(1, tag, "shop@ghost:b");
    snprintf(db.rows[2], sizeof db.rows[2], "%s", "mine");
    for (int i = 0; i < 2; i++) { /* the second one asks the leader */
        struct reply r = http_call(&h, i, "GET", "/api/v1/resource/bank-a/prepared", NULL, NULL);
        assert_int_equal(r.status, 200);
        snprintf(expected, sizeof expected,
                 "{\"preparedId\":\"assent:%s:t:b\",\"mode\":\"XA\",\"ageMs\":1500,\"owner\":\"assent\","
                 "\"database\":\"bank\","
                 "\"namespace\":\"\",\"xid\":\"t\",\"branch\":\"b\",\"status\":\"ACTIVE\",\"next\":\"WAIT\"}",
                 tag);
        assert_has(r.body, expected);
        assert_has(r.body, "\"namespace\":\"shop\",\"xid\":\"ghost\",\"branch\":\"b\",\"status\":\"\","
                           "\"next\":\"ROLLBACK\"}");
        assert_has(r.body, "{\"preparedId\":\"mine\",\"mode\":\"XA\",\"ageMs\":1500,\"owner\":\"assent\","
                           "\"database\":\"bank\"}");
        assert_has(r.body, "\"more\":false");
        reply_free(&r);
    }
    must("POST", "/api/v1/transaction/t/force", "{\"by\":\"ann\",\"reason\":\"r\"}");
    char *body = ask("GET", "/api/v1/resource/bank-a/prepared", NULL, 200);
    assert_has(body, "\"status\":\"STOPPED\",\"next\":\"OPERATOR\"}");
    free(body);
    free(ask("GET", "/api/v1/resource/nobody/prepared", NULL, 404));
}

static void a_test_says_the_version_or_what_to_set(void **state)
{
    (void)state;
    char *body = ask("POST", "/api/v1/resource/bank-a/test", "{}", 200);
    assert_has(body, "\"resource\":\"bank-a\",\"node\":1,\"version\":\"PostgreSQL 15.0\",\"tookUs\":");
    free(body);
    body = ask("POST", "/api/v1/resource/bank-a/test", "{\"node\":2}", 200); /* it may lead next */
    assert_has(body, "\"node\":2,\"version\":");
    free(body);
    body = ask("POST", "/api/v1/resource/bank-a/test", "{\"node\":9}", 409);
    assert_has(body, "there is no connection to node 9");
    free(body);
    db.error = "set max_prepared_transactions";
    body = ask("POST", "/api/v1/resource/bank-a/test", "{}", 409);
    assert_has(body, "set max_prepared_transactions");
    free(body);
}

static void guard_rows_are_pruned_every_day(void **state)
{
    (void)state;
    rounds(2);
    assert_int_equal(db.prunings, 0);
    virtual_clock_advance_us(PRUNING_FIRST_MS * UINT64_C(1000));
    harness_until(&h, db.prunings == 2);
    assert_int_equal(db.continued_prunings, 1);
    virtual_clock_advance_us(3600 * UINT64_C(1000000));
    rounds(2);
    assert_int_equal(db.prunings, 2);
    virtual_clock_advance_us(PRUNING_ROUND_MS * UINT64_C(1000));
    harness_until(&h, db.prunings == 3);
}

int main(void)
{
#define T(f) cmocka_unit_test_setup_teardown(f, start, nodes_stop)
    const struct CMUnitTest tests[] = {
        T(what_no_transaction_knows_is_rolled_back_in_time),
        T(a_branch_follows_its_transaction_when_that_has_ended),
        T(what_belongs_to_others_is_left_alone),
        T(an_id_in_base64_is_ours_too),
        T(branches_in_at_mode_are_given_back_too),
        T(rows_of_a_java_service_are_free_after_the_commit),
        T(rows_of_a_java_service_are_free_although_nobody_confirms),
        cmocka_unit_test_setup_teardown(a_database_without_at_mode_is_seldom_asked_for_it, start_without_at,
                                        nodes_stop),
        T(who_does_not_lead_finishes_nothing),
        T(a_branch_that_had_ended_otherwise_is_an_alert),
        T(what_stays_for_long_is_an_alert),
        T(people_see_what_is_prepared_and_what_comes),
        T(guard_rows_are_pruned_every_day),
        T(a_test_says_the_version_or_what_to_set),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
