/* History that moves to PostgreSQL while that database is killed every few seconds.
 *
 *   archive  Sagas run as in saga-order, whose check applies too.  Each one that ended must be in the archive
 *            once, with its branches and the status that clients saw, and the API must read it from there.
 *
 * The cluster keeps no copy of what it has written (keepMs is 0), so a lost write cannot be repaired.
 * "effects" has two more members:
 *
 *   archived  [[xid, status, branches], ...]          the rows; absent if the database does not respond
 *   shown     {xid: [status, branches, archived]}     the responses of the API */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "banks.h"

#define STEPS       2
#define CRASH_NS    UINT64_C(4000000000)  /* the mean time between two crashes */
#define CATCH_UP_NS UINT64_C(60000000000) /* after the last saga has ended */

extern const struct workload workload_saga_order;

struct archive {
    struct run *run;
    struct pool pool;
    struct database *database; /* NULL: PostgreSQL is not installed */
    uint64_t due_ns;           /* of the next "enable" or "crash"; UINT64_MAX while one is under way */
    bool enabled;
    uint32_t actions; /* under the stub's lock */
};

static bool refuse_some_actions(void *user, const struct stub_call *c)
{
    struct archive *a = user;
    return strcmp(c->op, "action") != 0 || ++a->actions % 5 != 0;
}

/* ---- what is left in the end ---- */

/* Waits until the transaction comes from the archive.  NULL: it is unknown, or cannot be read. */
static json_t *read_through_api(struct run *r, uint32_t turn, const char *xid, uint64_t until_ns)
{
    char path[128];
    snprintf(path, sizeof path, "/api/v1/transaction/%s", xid);
    for (;; nap_ms(100)) {
        struct http_answer a;
        json_t *shown = NULL;
        http_ask(r->sut.nodes[turn++ % r->sut.n].base, "GET", path, NULL, NULL, ASK_MS, true, &a);
        const bool archived = json_is_true(json_object_get(a.data, "archived")),
                   last = archived || strcmp(a.error, "TXN_NOT_FOUND") == 0 || run_now_ns(r) > until_ns;
        if (last && a.outcome == HTTP_DONE)
            shown = json_pack("[O,I,b]", json_object_get(a.data, "status"),
                              (json_int_t)json_array_size(json_object_get(a.data, "branches")), archived);
        http_close(&a);
        if (last)
            return shown;
    }
}

/* NULL: the database does not respond, or has no tables. */
static json_t *read_rows(struct database *d)
{
    json_t *texts = json_array(), *rows = NULL;
    void *c = database_acquire(d);
    if (c != NULL && database_run(d, c, texts,
                                  "select coalesce(json_agg(json_build_array(xid, status, (select count(*) "
                                  "from history.branches b where (b.namespace, b.xid) = (t.namespace, t.xid)"
                                  "))), '[]') from history.transactions t") == 0)
        rows = json_loads(json_string_value(json_array_get(texts, 0)), 0, NULL);
    database_release(d, c, false);
    json_decref(texts);
    return rows;
}

static void add_effects(void *user, json_t *value)
{
    struct archive *a = user;
    if (!a->enabled)
        return;
    const uint64_t until_ns = run_now_ns(a->run) + CATCH_UP_NS;
    json_t *shown = json_object();
    for (uint32_t i = 0; i < a->pool.n; i++) { /* Jansson sets no member for NULL */
        const char *xid = a->pool.txns[i].xid;
        json_object_set_new(shown, xid, read_through_api(a->run, i, xid, until_ns));
    }
    json_object_set_new(value, "shown", shown);
    json_object_set_new(value, "archived", read_rows(a->database));
}

/* ---- the run ---- */

static void *open_archive(struct run *r)
{
    char why[256];
    struct archive *a = calloc(1, sizeof *a);
    if (a == NULL)
        abort();
    a->run = r;
    a->database = database_open(DATABASE_POSTGRESQL, DATABASE_SINGLE, why, sizeof why);
    if (a->database == NULL)
        fprintf(stderr, "archive: %s\n", why);
    pool_open(&a->pool, stub_open(r, 60, refuse_some_actions, a));
    a->pool.more = add_effects;
    a->pool.user = a;
    return a;
}

static void close_archive(struct run *r, void *state)
{
    struct archive *a = state;
    (void)r;
    stub_close(a->pool.stub);
    pool_close(&a->pool);
    database_close(a->database);
    free(a);
}

/* Sagas do not wait for "enable", so the first ones reach the archive as existing history. */
static bool choose_operation(struct run *r, uint32_t worker, bool final, struct op *invoke)
{
    struct archive *a = r->state;
    (void)worker;
    if (a->database == NULL)
        return false;
    if (final)
        return pool_final(r, &a->pool, invoke);
    if (run_now_ns(r) >= a->due_ns) {
        a->due_ns = UINT64_MAX;
        snprintf(invoke->f, sizeof invoke->f, "%s", a->enabled ? "crash" : "enable");
        invoke->key = json_string("all");
        invoke->value = json_null();
        return true;
    }
    if (run_random(r, 3) == 0 && pool_recent(r, &a->pool, 100, invoke))
        return true;
    return pool_begin_saga(r, &a->pool, STEPS, invoke);
}

static bool enable_archive(const struct archive *a, const struct sut_node *node, struct op *done)
{
    return banks_ask(node, "PUT", "/api/v1/resource/history",
                     json_pack("{s:s,s:s,s:s,s:s,s:s}", "kind", "postgresql", "address",
                               database_address(a->database), "database", DATABASE_NAME, "user",
                               DATABASE_LOGIN, "tls", "disable"),
                     done) &&
           banks_ask(node, "PUT", "/api/v1/archive",
                     json_pack("{s:s,s:s,s:i}", "resource", "history", "schema", "history", "keepMs", 0),
                     done);
}

static void submit_saga(const struct archive *a, const struct sut_node *node, json_t *xid, struct op *done)
{
    const char *base = stub_base(a->pool.stub);
    json_t *steps = json_array();
    for (int i = 0; i < STEPS; i++)
        json_array_append_new(steps, json_pack("{s:o,s:s+,s:s+,s:i}", "branch", json_sprintf("b%d", i),
                                               "actionUrl", base, "/action", "compensateUrl", base,
                                               "/compensate", "timeoutMs", 400));
    banks_ask(
        node, "POST", "/api/v1/transaction/saga",
        json_pack("{s:O,s:i,s:i,s:o}", "xid", xid, "retryBaseMs", 30, "retryCapMs", 500, "steps", steps),
        done);
}

static void perform_operation(struct run *r, uint32_t worker, const struct sut_node *node,
                              const struct op *invoke, struct op *done)
{
    struct archive *a = r->state;
    bool enabled = true;
    (void)worker;
    if (pool_perform(r, &a->pool, node, invoke, done))
        return;
    if (strcmp(invoke->f, "saga") == 0) {
        submit_saga(a, node, invoke->key, done);
        return;
    }
    if (strcmp(invoke->f, "enable") == 0) {
        enabled = enable_archive(a, node, done);
    } else {
        database_crash(a->database);
        done->type = OP_OK;
    }
    pthread_mutex_lock(&r->lock);
    a->enabled = enabled;
    a->due_ns = enabled ? run_now_ns(r) + CRASH_NS / 2 + run_random(r, CRASH_NS) : 0;
    pthread_mutex_unlock(&r->lock);
}

/* ---- the check ---- */

/* `copy` has the status at `at`, and the number of branches after it. */
static void check_copy(const struct tx *x, const json_t *copy, size_t at, const char *where,
                       struct verdict *v)
{
    const char *seen = x->side == 'C' ? "COMMITTED" : "ROLLED_BACK",
               *status = json_string_value(json_array_get(copy, at));
    const json_int_t branches = json_integer_value(json_array_get(copy, at + 1));
    if (status == NULL)
        verdict_invalid(v, "%s is %s, and is missing from %s", x->xid, seen, where);
    else if (strcmp(status, seen) != 0)
        verdict_invalid(v, "clients saw %s as %s, and %s has %s", x->xid, seen, where, status);
    else if (branches != json_integer_value(x->value))
        verdict_invalid(v, "%s has %lld branches in %s instead of %lld", x->xid, (long long)branches, where,
                        (long long)json_integer_value(x->value));
}

static void check_rows(const struct txs *t, const json_t *rows, struct verdict *v)
{
    json_t *by_xid = json_object();
    for (size_t i = 0; i < json_array_size(rows); i++) {
        json_t *row = json_array_get(rows, i);
        const char *xid = json_string_value(json_array_get(row, 0));
        if (xid == NULL)
            verdict_malformed(v, "a row of the archive has no xid");
        else if (txs_find(t, xid) == NULL)
            verdict_invalid(v, "the archive has %s, which nobody began", xid);
        else if (json_object_get(by_xid, xid) != NULL)
            verdict_invalid(v, "the archive has %s twice", xid);
        else
            json_object_set(by_xid, xid, row);
    }
    for (const struct tx *x = t->list; x < t->list + t->n; x++) {
        if (!x->ended)
            continue;
        const json_t *shown = json_object_get(json_object_get(t->effects, "shown"), x->xid);
        check_copy(x, json_object_get(by_xid, x->xid), 1, "the archive", v);
        check_copy(x, shown, 0, "the API", v);
        if (!json_is_true(json_array_get(shown, 2)))
            verdict_invalid(v, "the API does not read %s from the archive", x->xid);
        v->checked++;
    }
    json_decref(by_xid);
}

static void check_archive(struct run *r, const struct history *h, struct verdict *v)
{
    struct verdict sagas;
    struct txs t;
    verdict_init(v);
    txs_open(&t, h, NULL, v);
    const json_t *rows = json_object_get(t.effects, "archived");
    if (json_is_array(rows))
        check_rows(&t, rows, v);
    else
        verdict_unknown(v, 1, "the rows of the archive are not in the history");
    txs_close(&t);
    verdict_close(v);
    workload_saga_order.check(r, h, &sagas);
    verdict_compose(v, "sagas", &sagas);
}

const struct workload workload_archive = {
    "archive",
    "each finished transaction is in the archive once, as clients saw it, although PostgreSQL is killed",
    choose_operation,
    perform_operation,
    check_archive,
    open_archive,
    close_archive,
    .least = {{NULL, "COMMITTED", ENOUGH}, {NULL, "ROLLED_BACK", FEW}, {"crash", NULL, 1}}};
