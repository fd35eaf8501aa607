/* Transfers between two real databases, PostgreSQL and MariaDB.
 *
 *   xa    A client registers its branches, does its work in each database and prepares it, and
 *         commits.  Some clients vanish after the first or the second prepare.
 *   xfer  The cluster knows the databases and does all of it: a client sends one call.  Some
 *         transfers are for more than there is, and must be refused.
 *   at    The same in mode AT: each database commits at once, and gives its rows back if the
 *         transfer is rolled back.  Beside it clients that never heard of assent write to the same
 *         accounts.  No change of theirs may be lost.
 *
 * The databases are struck down too.  banks.h says how it is judged.  Between the two commits a
 * reader may see one half: only the end is judged. */
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "banks.h"

#define LIFE_MS  2500
#define CALL_MS  15000 /* of a transfer by the cluster, before its decision */
#define TOO_MUCH 1000000
#define CLEAN_S  10

struct xfer {
    struct banks banks;
    struct stub *stub;
    bool by_cluster; /* xfer, at */
};
_Static_assert(offsetof(struct xfer, banks) == 0, "banks_check() finds its state");

/* A branch is named after its database. */
static unsigned serve(void *user, const struct stub_call *c)
{
    struct xfer *x = user;
    bool confirm = strcmp(c->op, "confirm") == 0;
    for (int i = 0; i < BANKS; i++)
        if (strcmp(c->branch, bank_names[i]) == 0)
            return database_finish(x->banks.databases[i], c->xid, confirm) == DATABASE_DONE ? 200 : 500;
    return 404;
}

static bool business(void *user, const struct stub_call *c)
{
    (void)user;
    (void)c;
    return false;
}

static struct xfer *open_state(struct run *r, bool by_cluster, bool at)
{
    struct xfer *x = calloc(1, sizeof *x);
    if (x == NULL)
        abort();
    x->by_cluster = by_cluster;
    x->banks.at = at;
    x->banks.at_table = "marker";
    x->stub = stub_open(r, 30, business, x);
    stub_serves(x->stub, serve);
    banks_open(r, &x->banks, x->stub, CLEAN_S);
    return x;
}

static void *xa_open(struct run *r)
{
    return open_state(r, false, false);
}

static void *xfer_open(struct run *r)
{
    return open_state(r, true, false);
}

static void *at_open(struct run *r)
{
    return open_state(r, true, true);
}

static void xfer_close(struct run *r, void *state)
{
    struct xfer *x = state;
    (void)r;
    stub_close(x->stub);
    banks_close(&x->banks);
    free(x);
}

static bool xfer_next(struct run *r, uint32_t worker, bool final, struct op *invoke)
{
    struct xfer *x = r->state;
    struct banks *b = &x->banks;
    (void)worker;
    if (b->missing[0] != 0)
        return false;
    if (final)
        return pool_final(r, &b->pool, invoke);
    if (banks_next(r, b, x->by_cluster, invoke))
        return true;
    if (x->by_cluster && !b->registered)
        return false;
    if (b->at && run_random(r, 4) == 0) {
        snprintf(invoke->f, sizeof invoke->f, "write");
        invoke->key = json_string("all");
        invoke->value = banks_aside(r, b);
        return true;
    }
    if (run_random(r, 4) == 0 && pool_old(r, &b->pool, invoke))
        return true;
    const char *xid = pool_new(r, &b->pool);
    if (xid == NULL)
        return false;
    json_int_t amount = 1 + (json_int_t)run_random(r, 30);
    uint64_t way = run_random(r, 20);
    if (x->by_cluster && way <= 3)
        amount = TOO_MUCH;
    snprintf(invoke->f, sizeof invoke->f, "%s",
             way > 1 || x->by_cluster ? "transfer"
             : way == 1               ? "vanish"
                                      : "vanish-half");
    invoke->key = json_string(xid);
    invoke->value = banks_transfer(r, amount);
    return true;
}

static json_t *branch(const struct xfer *x, const char *name)
{
    char confirm[96], cancel[96];
    snprintf(confirm, sizeof confirm, "%s/confirm", stub_base(x->stub));
    snprintf(cancel, sizeof cancel, "%s/cancel", stub_base(x->stub));
    return json_pack("{s:s,s:s,s:s}", "branch", name, "confirmUrl", confirm, "cancelUrl", cancel);
}

/* PostgreSQL gives, MariaDB takes; a negative amount goes the other way. */
static bool work(struct xfer *x, const struct op *invoke)
{
    const char *xid = json_string_value(invoke->key);
    int64_t amount = json_integer_value(json_array_get(invoke->value, 2));
    for (int i = 0; i < BANKS; i++) {
        int account = (int)json_integer_value(json_array_get(invoke->value, (size_t)i));
        if (database_prepare(x->banks.databases[i], xid, xid, account, i == 0 ? -amount : amount, NULL) !=
            DATABASE_DONE)
            return false;
        if (strcmp(invoke->f, "vanish-half") == 0)
            return true;
    }
    return true;
}

/* ---- the cluster does the work ---- */

/* A marker and a changed balance, as database_prepare() writes them. */
static json_t *sql_branch(int bank, const char *sign, const char *account)
{
    char change[128];
    snprintf(change, sizeof change,
             "update account set balance = balance %s :amount where id = :%s and balance %s :amount >= 0",
             sign, account, sign);
    return json_pack("{s:s,s:s,s:[{s:s},{s:s}]}", "branch", bank_names[bank], "resource",
                     bank_resources[bank], "statements", "sql", "insert into marker values (:xid, 1)", "sql",
                     change);
}

static void teach(struct run *r, struct xfer *x, const struct sut_node *node, struct op *done)
{
    if (banks_register(&x->banks, node, done))
        banks_ask(node, "PUT", "/api/v1/business/transfer",
                  json_pack("{s:s,s:i,s:i,s:i,s:[o,o]}", "mode", x->banks.at ? "AT" : "XA", "timeoutMs",
                            CALL_MS, "retryBaseMs", 50, "retryCapMs", 500, "branches",
                            sql_branch(0, "-", "from"), sql_branch(1, "+", "to")),
                  done);
    banks_registered(r, &x->banks, done);
}

static void execute(const struct xfer *x, const struct sut_node *node, const struct op *invoke,
                    struct op *done)
{
    struct http_answer a;
    json_t *body =
        json_pack("{s:O,s:s,s:{s:O,s:O,s:O,s:O}}", "xid", invoke->key, "businessType", "transfer",
                  "businessData", "xid", invoke->key, "from", json_array_get(invoke->value, 0), "to",
                  json_array_get(invoke->value, 1), "amount", json_array_get(invoke->value, 2));
    http_ask(node->base, "POST", x->banks.at ? "/api/v1/transaction/at" : "/api/v1/xa-jta/xa/execute", NULL,
             body, ASK_MS, false, &a);
    json_decref(body);
    op_ended(&a, done);
    if (done->type == OP_OK)
        done->value = json_incref(json_object_get(a.data, "status"));
    http_close(&a);
}

/* Somebody who knows nothing of assent. */
static void write_aside(struct xfer *x, const struct op *invoke, struct op *done)
{
    int value[4];
    for (size_t i = 0; i < 4; i++)
        value[i] = (int)json_integer_value(json_array_get(invoke->value, i));
    const char *name = json_string_value(json_array_get(invoke->value, 4));
    enum database_answer answer =
        database_write(x->banks.databases[value[0]], name, value[1], value[2], value[3]);
    done->type = answer == DATABASE_DONE ? OP_OK : answer == DATABASE_REFUSED ? OP_FAIL : OP_INFO;
    if (answer != DATABASE_DONE)
        snprintf(done->error, sizeof done->error, "%s", answer == DATABASE_REFUSED ? "refused" : "no answer");
}

static void xfer_perform(struct run *r, uint32_t worker, const struct sut_node *node, const struct op *invoke,
                         struct op *done)
{
    struct xfer *x = r->state;
    struct http_answer a;
    (void)worker;
    if (pool_perform(r, &x->banks.pool, node, invoke, done) || banks_perform(r, &x->banks, invoke, done))
        return;
    if (strcmp(invoke->f, "register") == 0) {
        teach(r, x, node, done);
        return;
    }
    if (strcmp(invoke->f, "write") == 0) {
        write_aside(x, invoke, done);
        return;
    }
    if (x->by_cluster) {
        execute(x, node, invoke, done);
        return;
    }
    json_t *body = json_pack("{s:O,s:s,s:i,s:i,s:i,s:[o,o]}", "xid", invoke->key, "mode", "XA", "timeoutMs",
                             LIFE_MS, "retryBaseMs", 50, "retryCapMs", 500, "branches",
                             branch(x, bank_names[0]), branch(x, bank_names[1]));
    http_ask(node->base, "POST", "/api/v1/transaction/begin", NULL, body, ASK_MS, false, &a);
    json_decref(body);
    op_ended(&a, done);
    if (done->type == OP_OK)
        done->value = json_incref(json_object_get(a.data, "status"));
    http_close(&a);
    if (done->type != OP_OK)
        return;
    bool prepared = work(x, invoke);
    if (prepared && strncmp(invoke->f, "vanish", 6) == 0)
        return;
    body = json_pack("{s:O}", "xid", invoke->key);
    http_ask(node->base, "POST", prepared ? "/api/v1/transaction/commit" : "/api/v1/transaction/rollback",
             NULL, body, ASK_MS, false, &a);
    json_decref(body);
    http_close(&a);
}

const struct workload workload_xa = {
    "xa",        "transfers between PostgreSQL and MariaDB stand in both or in none",
    xfer_next,   xfer_perform,
    banks_check, xa_open,
    xfer_close,  .least = {{NULL, "COMMITTED", ENOUGH}, {NULL, "ROLLED_BACK", FEW}, {"crash", NULL, 1}}};

const struct workload workload_xfer = {
    "xfer",      "transfers that the cluster executes in PostgreSQL and MariaDB stand in both or in none",
    xfer_next,   xfer_perform,
    banks_check, xfer_open,
    xfer_close,  .least = {{NULL, "COMMITTED", ENOUGH}, {NULL, "ROLLED_BACK", FEW}, {"crash", NULL, 1}}};

const struct workload workload_at = {
    "at",
    "what the cluster executes in AT mode stays or is taken back, and other writers lose nothing",
    xfer_next,
    xfer_perform,
    banks_check,
    at_open,
    xfer_close,
    .least = {
        {NULL, "COMMITTED", ENOUGH}, {NULL, "ROLLED_BACK", FEW}, {"write", NULL, FEW}, {"crash", NULL, 1}}};
