/* Senders that emit an ordered message from inside a database transaction, and die at each step.
 *
 *   outbox   A sender prepares a message, inserts its guard row, and only then locks an account, which is the
 *            ordering key.  It increments the balance and records the new one in a marker, so the markers
 *            of an account give the commit order.  It requeues, commits and submits.
 *
 * Every message with a marker must arrive, no other may, and the first arrivals of a key must follow its
 * markers.  The receiver is the stub, or a broker if ASSENT_JEPSEN_BROKER has the URL of jepsen/outbox.py. */
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "banks.h"

#define TIMEOUT_MS      800 /* of a message */
#define TROUBLE         20  /* calls of a thousand */
#define BROKER_CRASH_MS 6000
#define BROKER_ASK_MS   600000 /* a restart takes long */

/* The first ones name the step after which the sender dies. */
enum way { PREPARED, INSERTED, LOCKED, REQUEUED, COMMITTED, ROLLS_BACK, SAVEPOINT, SLOW, COMPLETES };
static const char *const way_names[] = {"prepared",   "inserted",  "locked", "requeued", "committed",
                                        "rolls-back", "savepoint", "slow",   "completes"};
/* The value of a send. */
enum { SEND_DATABASE, SEND_ACCOUNT, SEND_WAY };

static const char *const locations[BANKS] = {
    "select concat(system_identifier, ':', oid) from pg_control_system(), pg_database "
    "where datname = current_database()",
    "select sha2(concat_ws(' ', hex(@@hostname), @@port, hex(@@datadir), hex(database())), 256)"};

struct outbox {
    struct banks banks;
    struct stub *stub;
    const char *broker; /* NULL: none */
    char target[256];
    uint64_t broker_crash_ns; /* UINT64_MAX during a crash */
};

/* ---- the effects ---- */

/* {xid: balance}; null if the database does not respond. */
static json_t *read_markers(struct database *d)
{
    json_t *rows = json_array(), *row;
    size_t i;
    int error = DATABASE_EOTHER;
    for (int attempt = 0; attempt < 200 && error != 0; attempt++) { /* idle connections may be dead */
        void *c = database_acquire(d);
        json_array_clear(rows);
        error = c != NULL ? database_run(d, c, rows, "select concat(stands, ' ', xid) from marker") : error;
        database_release(d, c, error == 0);
    }
    json_t *markers = error == 0 ? json_object() : json_null();
    json_array_foreach(rows, i, row)
    {
        char *rest;
        const long balance = strtol(json_string_value(row), &rest, 10);
        json_object_set_new(markers, rest + 1, json_integer(balance));
    }
    json_decref(rows);
    return markers;
}

static void add_effects(void *user, json_t *value)
{
    struct outbox *o = user;
    struct http_answer a;
    json_t *arrivals = json_array(), *record;
    size_t i;
    for (int which = 0; which < BANKS; which++)
        json_object_set_new(value, bank_names[which], read_markers(o->banks.databases[which]));
    json_array_foreach(json_object_get(value, "records"), i, record)
    {
        json_array_append(arrivals, json_array_get(record, 0));
    }
    json_object_set_new(value, "arrivals", arrivals);
    if (o->broker == NULL)
        return;
    http_ask(o->broker, "GET", "/arrivals", NULL, NULL, BROKER_ASK_MS, true, &a);
    json_object_set(value, "arrivals", a.data != NULL ? json_object_get(a.data, "xids") : json_null());
    http_close(&a);
}

static bool accept_call(void *user, const struct stub_call *call)
{
    (void)user, (void)call;
    return true;
}

static void *outbox_open(struct run *r)
{
    struct outbox *o = calloc(1, sizeof *o);
    if (o == NULL)
        abort();
    o->stub = stub_open(r, TROUBLE, accept_call, NULL);
    o->broker = getenv("ASSENT_JEPSEN_BROKER");
    o->broker_crash_ns = BROKER_CRASH_MS * UINT64_C(1000000);
    snprintf(o->target, sizeof o->target, "%s/action", stub_base(o->stub));
    banks_open(r, &o->banks, o->stub, 0);
    o->banks.pool.more = add_effects;
    o->banks.pool.user = o;
    return o;
}

static void outbox_close(struct run *r, void *state)
{
    struct outbox *o = state;
    (void)r;
    banks_close(&o->banks);
    stub_close(o->stub);
    free(o);
}

/* ---- operations ---- */

static bool outbox_next(struct run *r, uint32_t worker, bool final, struct op *invoke)
{
    struct outbox *o = r->state;
    struct banks *b = &o->banks;
    (void)worker;
    if (b->missing[0] != 0)
        return false;
    if (final)
        return pool_final(r, &b->pool, invoke);
    if (banks_next(r, b, true, invoke))
        return true;
    if (b->registered && o->broker != NULL && run_now_ns(r) > o->broker_crash_ns) {
        o->broker_crash_ns = UINT64_MAX;
        snprintf(invoke->f, sizeof invoke->f, "crash-broker");
        invoke->key = json_string("all");
        invoke->value = json_null();
        return true;
    }
    const char *xid = b->registered ? pool_new(r, &b->pool) : NULL;
    if (xid == NULL)
        return false;
    const json_int_t which = (json_int_t)run_random(r, BANKS);
    const json_int_t account = (json_int_t)run_random(r, DATABASE_ACCOUNTS / 2);
    const uint64_t way = run_random(r, (uint64_t)COMPLETES * 4);
    snprintf(invoke->f, sizeof invoke->f, "send");
    invoke->key = json_string(xid);
    invoke->value = json_pack("[I,I,s]", which, account, way_names[way < COMPLETES ? way : COMPLETES]);
    return true;
}

static void register_all(struct run *r, struct outbox *o, const struct sut_node *node, struct op *done)
{
    struct http_answer a;
    bool ok = banks_register(&o->banks, node, done);
    for (int i = 0; i < BANKS && ok; i++) {
        char path[64];
        snprintf(path, sizeof path, "/api/v1/resource/%s/outbox", bank_resources[i]);
        ok = banks_ask(node, "POST", path, json_object(), done);
    }
    if (ok && o->broker != NULL) {
        http_ask(o->broker, "GET", "/target", NULL, NULL, BROKER_ASK_MS, true, &a);
        op_ended(&a, done);
        if (done->type == OP_OK) {
            snprintf(o->target, sizeof o->target, "%s", json_string_value(json_object_get(a.data, "url")));
            banks_ask(node, "PUT", "/api/v1/resource/events",
                      json_incref(json_object_get(a.data, "resource")), done);
        }
        http_close(&a);
    }
    banks_registered(r, &o->banks, done);
}

static void crash_broker(struct run *r, struct outbox *o, struct op *done)
{
    struct http_answer a;
    http_ask(o->broker, "POST", "/crash", NULL, NULL, BROKER_ASK_MS, false, &a);
    op_ended(&a, done);
    http_close(&a);
    if (done->type == OP_OK)
        done->value = json_array();
    pthread_mutex_lock(&r->lock);
    o->broker_crash_ns = run_now_ns(r) + BROKER_CRASH_MS * UINT64_C(1000000);
    pthread_mutex_unlock(&r->lock);
}

/* ---- a sender ---- */

struct sender {
    const struct sut_node *node;
    struct database *database;
    void *connection;
    const char *xid;
    int which, account;
    enum way way;
};

static bool execute(const struct sender *s, const char *sql)
{
    return database_run(s->database, s->connection, NULL, "%s", sql) == 0;
}

static bool post_xid(const struct sender *s, const char *path)
{
    struct op ignored = {.type = OP_FAIL};
    return banks_ask(s->node, "POST", path, json_pack("{s:s}", "xid", s->xid), &ignored);
}

/* Gives the key of the guard row; NULL: the message is not known to be prepared. */
static json_t *prepare_message(const struct outbox *o, const struct sender *s, struct op *done)
{
    struct http_answer a;
    char key[32];
    json_t *facts = json_array(), *guard_key = NULL;
    snprintf(key, sizeof key, "%d-%d", s->which, s->account);
    if (execute(s, "begin") &&
        database_run(s->database, s->connection, facts, "select identity from assent_database") == 0 &&
        database_run(s->database, s->connection, facts, "%s", locations[s->which]) == 0) {
        json_t *body =
            json_pack("{s:s,s:s,s:s,s:O,s:O,s:i,s:i,s:i,s:[{s:s,s:s}]}", "xid", s->xid, "orderingKey", key,
                      "resource", bank_resources[s->which], "databaseIdentity", json_array_get(facts, 0),
                      "databaseLocation", json_array_get(facts, 1), "timeoutMs", TIMEOUT_MS, "retryBaseMs",
                      50, "retryCapMs", 500, "steps", "actionUrl", o->target, "payload", s->xid);
        http_ask(s->node->base, "POST", "/api/v1/transaction/message/prepare", NULL, body, ASK_MS, false, &a);
        json_decref(body);
        op_ended(&a, done);
        done->value = json_incref(json_object_get(a.data, "status"));
        guard_key = json_incref(json_object_get(a.data, "guardKey"));
        http_close(&a);
    }
    json_decref(facts);
    return guard_key;
}

/* False: the sender dies or gives up here, and its connection ends. */
static bool complete_transaction(const struct sender *s, const char *guard_key)
{
    struct database *d = s->database;
    void *c = s->connection;
    if (s->way == PREPARED || !execute(s, "savepoint message") ||
        database_run(d, c, NULL,
                     "insert into assent_branch (xid, branch, state, token) values ('%s', '00', 1, 0)",
                     guard_key) != 0 ||
        s->way == INSERTED)
        return false;
    if (s->way == SLOW)
        nap_ms(2 * TIMEOUT_MS);
    if (database_run(d, c, NULL, "update account set balance = balance + 1 where id = %d", s->account) != 0 ||
        database_run(d, c, NULL, "insert into marker select '%s', balance from account where id = %d", s->xid,
                     s->account) != 0 ||
        s->way == LOCKED)
        return false;
    if (s->way == SAVEPOINT && !execute(s, "rollback to savepoint message"))
        return false;
    if (!post_xid(s, "/api/v1/transaction/message/requeue") || s->way == REQUEUED)
        return false;
    return execute(s, s->way == ROLLS_BACK ? "rollback" : "commit") && s->way != COMMITTED;
}

static void send_message(const struct outbox *o, const struct sut_node *node, const struct op *invoke,
                         struct op *done)
{
    struct sender s = {.node = node,
                       .xid = json_string_value(invoke->key),
                       .which = (int)json_integer_value(json_array_get(invoke->value, SEND_DATABASE)),
                       .account = (int)json_integer_value(json_array_get(invoke->value, SEND_ACCOUNT))};
    while (strcmp(way_names[s.way], json_string_value(json_array_get(invoke->value, SEND_WAY))) != 0)
        s.way++;
    s.database = o->banks.databases[s.which];
    s.connection = database_acquire(s.database);
    done->type = OP_FAIL;
    snprintf(done->error, sizeof done->error, "no database");
    json_t *guard_key = s.connection != NULL ? prepare_message(o, &s, done) : NULL;
    const bool lives = guard_key != NULL && complete_transaction(&s, json_string_value(guard_key));
    database_release(s.database, s.connection, lives);
    if (lives)
        (void)post_xid(&s, "/api/v1/transaction/message");
    json_decref(guard_key);
}

static void outbox_perform(struct run *r, uint32_t worker, const struct sut_node *node,
                           const struct op *invoke, struct op *done)
{
    struct outbox *o = r->state;
    (void)worker;
    if (pool_perform(r, &o->banks.pool, node, invoke, done) || banks_perform(r, &o->banks, invoke, done))
        return;
    if (strcmp(invoke->f, "register") == 0)
        register_all(r, o, node, done);
    else if (strcmp(invoke->f, "crash-broker") == 0)
        crash_broker(r, o, done);
    else
        send_message(o, node, invoke, done);
}

/* ---- the checker ---- */

static json_int_t get_field(const struct tx *x, size_t field)
{
    return json_integer_value(json_array_get(x->value, field));
}

/* NULL: its transaction did not commit. */
static const json_t *find_marker(const struct txs *t, const struct tx *x)
{
    return json_object_get(json_object_get(t->effects, bank_names[get_field(x, SEND_DATABASE) != 0]), x->xid);
}

/* Adds each xid to `arrived`. */
static void check_arrivals(const struct txs *t, json_t *arrived, struct verdict *v)
{
    json_int_t newest[BANKS][DATABASE_ACCOUNTS] = {{0}};
    const json_t *arrivals = json_object_get(t->effects, "arrivals");
    for (size_t i = 0; i < json_array_size(arrivals); i++) {
        const char *xid = json_string_value(json_array_get(arrivals, i));
        const struct tx *x = txs_find(t, xid);
        if (x == NULL) {
            verdict_invalid(v, "arrival %zu is a message that nobody sent", i);
        } else if (find_marker(t, x) == NULL) {
            verdict_invalid(v, "%s has arrived, but its transaction did not commit", xid);
        } else if (json_object_get(arrived, xid) == NULL) {
            const json_int_t balance = json_integer_value(find_marker(t, x));
            json_int_t *last = &newest[get_field(x, SEND_DATABASE) != 0]
                                      [(uint64_t)get_field(x, SEND_ACCOUNT) % DATABASE_ACCOUNTS];
            if (balance < *last)
                verdict_invalid(v, "%s first arrived after a message of its key that committed later", xid);
            *last = balance;
            json_object_set_new(arrived, xid, json_true());
        }
    }
}

static void check_messages(const struct txs *t, struct verdict *v)
{
    json_t *arrived = json_object();
    check_arrivals(t, arrived, v);
    for (size_t i = 0; i < t->n; i++) {
        const struct tx *x = &t->list[i];
        const bool committed = find_marker(t, x) != NULL;
        if (committed && json_object_get(arrived, x->xid) == NULL)
            verdict_invalid(v, "the transaction of %s has committed, but the message has not arrived",
                            x->xid);
        if (x->side != 0 && committed != (x->side == 'C'))
            verdict_invalid(v, "the status of %s contradicts its database", x->xid);
        v->checked += x->ended;
    }
    json_decref(arrived);
}

static void outbox_check(struct run *r, const struct history *h, struct verdict *v)
{
    struct txs t;
    const struct outbox *o = r != NULL ? r->state : NULL;
    verdict_init(v);
    if (o != NULL && o->banks.missing[0] != 0)
        verdict_unknown(v, 1, "%s", o->banks.missing);
    txs_open(&t, h, NULL, v);
    if (json_is_array(json_object_get(t.effects, "arrivals")) &&
        json_is_object(json_object_get(t.effects, bank_names[0])) &&
        json_is_object(json_object_get(t.effects, bank_names[1])))
        check_messages(&t, v);
    else
        verdict_unknown(v, t.n + 1, "the markers or the arrivals could not be read");
    txs_close(&t);
    verdict_close(v);
}

const struct workload workload_outbox = {
    "outbox",
    "a message arrives if and only if its sender's transaction commits, and in commit order for each key",
    outbox_next,
    outbox_perform,
    outbox_check,
    outbox_open,
    outbox_close,
    .least = {{NULL, "COMMITTED", ENOUGH}, {NULL, "ROLLED_BACK", FEW}}};
