/* One transfer in each mode, as the manual describes it.
 *
 * A transfer has a way: "commit"; "refuse" (MariaDB has no such account, after PostgreSQL has done its
 * half); "vanish" (the application dies before it commits); and in XA "trace" (PostgreSQL's transaction
 * number goes with the branch), "finish" (the application commits the branches itself) and "split" (it dies
 * after the first of them).  Only its business types write guard rows in XA. */
#include <stdio.h>
#include <string.h>

#include "money.h"

#define SERIALIZATION_RETRIES 10
/* A split transfer is undecided for so long, and then half committed until the leader takes over.  So a
 * backup may hold the former state, and the cluster may be lost in the latter. */
#define SPLIT_UNDECIDED_MS 4000
#define SPLIT_FINISH_MS    20000

const char *const money_mode_names[MONEY_MODES] = {"xa", "xa-sql", "at", "at-sql", "tcc", "saga", "seata-xa"};

/* ---- what a client knows ---- */

static void format_xid_key(char key[256], const char *namespace, const char *xid)
{
    snprintf(key, 256, "%s\n%s", namespace, xid);
}

void transfer_set_xid(struct transfer *t, const char *xid)
{
    char key[256];
    json_t *copy = json_string(xid);
    format_xid_key(key, t->namespace, xid);
    json_decref(t->xid);
    t->xid = copy;
    pthread_mutex_lock(&t->money->banks.run->lock);
    json_object_set_new(t->money->names, key, json_string(t->name));
    pthread_mutex_unlock(&t->money->banks.run->lock);
}

json_t *money_find_name(struct money *m, const char *namespace, const char *xid)
{
    char key[256];
    format_xid_key(key, namespace, xid);
    pthread_mutex_lock(&m->banks.run->lock);
    json_t *name = json_copy(json_object_get(m->names, key));
    pthread_mutex_unlock(&m->banks.run->lock);
    return name;
}

void money_note_status(struct money *m, const char *name, const char *status)
{
    pthread_mutex_lock(&m->banks.run->lock);
    json_t *told = json_object_get(m->told, name);
    if (told != NULL && strncmp(json_string_value(json_array_get(told, 1)), "COMMIT", 6) != 0)
        json_array_set_new(told, 1, json_string(status));
    pthread_mutex_unlock(&m->banks.run->lock);
}

void transfer_set_status(struct transfer *t, const char *status)
{
    t->done->type = OP_OK;
    t->done->error[0] = 0;
    json_decref(t->done->value);
    t->done->value = json_string(status);
    money_note_status(t->money, t->name, status);
}

static bool is_way(const struct transfer *t, const char *way)
{
    return strcmp(t->way, way) == 0;
}

/* Takes `body` and adds the xid to it.  Gives the answer's data; NULL: no success.  The first request of a
 * transfer determines the type of its operation. */
static json_t *post(struct transfer *t, const char *path, json_t *body)
{
    struct http_answer a;
    if (t->xid != NULL)
        json_object_set(body, "xid", t->xid);
    http_ask_in(t->namespace, t->node->base, "POST", path, NULL, body, ASK_MS, false, &a);
    json_decref(body);
    if (t->done->type != OP_OK)
        op_ended(&a, t->done);
    const char *xid = json_string_value(json_object_get(a.data, "xid")),
               *status = json_string_value(json_object_get(a.data, "status"));
    if (t->xid == NULL && xid != NULL)
        transfer_set_xid(t, xid);
    if (status != NULL && json_object_get(a.data, "branch") == NULL)
        transfer_set_status(t, status);
    return a.data;
}

/* Takes `branches`. */
static json_t *begin(struct transfer *t, const char *mode, json_t *branches)
{
    return post(t, "/api/v1/transaction/begin",
                json_pack("{s:s,s:s,s:i,s:i,s:i,s:o}", "mode", mode, "businessKey", t->name, "timeoutMs",
                          MONEY_LIFE_MS, "retryBaseMs", 50, "retryCapMs", 500, "branches", branches));
}

static void decide(struct transfer *t, bool commit)
{
    if (!is_way(t, "vanish"))
        json_decref(post(
            t, commit ? "/api/v1/transaction/commit" MONEY_WAIT : "/api/v1/transaction/rollback" MONEY_WAIT,
            json_object()));
}

static json_t *make_branch(int bank)
{
    return json_pack("{s:s,s:s}", "branch", bank_names[bank], "resource", bank_resources[bank]);
}

static const char *get_prepared_id(const json_t *begun, int bank)
{
    return json_string_value(json_object_get(json_object_get(begun, "preparedIds"), bank_names[bank]));
}

/* ---- XA by the application ---- */

/* Register PostgreSQL's branch from within its open transaction; gives the answer. */
static json_t *register_with_trace(struct transfer *t, struct database *d, void *c)
{
    json_t *rows = json_array(), *registered = NULL;
    if (database_run(d, c, rows, "select pg_current_xact_id()") == 0) {
        json_t *branch = make_branch(DATABASE_POSTGRESQL);
        json_object_set_new(branch, "payload", json_pack("{s:O}", "transaction", json_array_get(rows, 0)));
        registered = post(t, "/api/v1/transaction/branch", branch);
    }
    json_decref(rows);
    return registered;
}

/* Gives the connection if the branch is prepared. */
static void *prepare_branch(struct transfer *t, int bank, const char *id)
{
    struct database *d = t->money->banks.databases[bank];
    json_t *registered = NULL;
    void *c = database_acquire(d);
    bool good = c != NULL && database_xa(d, c, DATABASE_XA_BEGIN, id != NULL ? id : "") == 0;
    if (good && id == NULL) {
        registered = register_with_trace(t, d, c);
        id = json_string_value(json_object_get(registered, "preparedId"));
    }
    good = good && id != NULL && ledger_book(d, c, &t->half[bank]) == DATABASE_DONE &&
           database_xa(d, c, DATABASE_XA_PREPARE, id) == 0;
    json_decref(registered);
    if (good)
        return c;
    database_release(d, c, false);
    return NULL;
}

/* At the level serializable an application must repeat what PostgreSQL refuses.  It cannot once it has
 * registered the number of its transaction. */
static void *prepare_with_retries(struct transfer *t, int bank, const char *id)
{
    const bool retries =
        bank == DATABASE_POSTGRESQL && t->money->environment->setup[bank] == DATABASE_UNUSUAL && id != NULL;
    void *c = prepare_branch(t, bank, id);
    for (uint32_t i = 1; c == NULL && retries && i <= SERIALIZATION_RETRIES; i++) {
        nap_ms(10 * i);
        c = prepare_branch(t, bank, id);
    }
    return c;
}

static void finish_branches(struct transfer *t, const json_t *begun, void *kept[BANKS])
{
    json_decref(post(t, "/api/v1/transaction/commit", json_pack("{s:i}", "finishMs", 500)));
    bool finished = strcmp(json_string_value(t->done->value), "COMMITTING") == 0;
    for (int i = 0; i < BANKS; i++) {
        struct database *d = t->money->banks.databases[i];
        finished = finished && database_xa(d, kept[i], DATABASE_XA_COMMIT, get_prepared_id(begun, i)) == 0;
        database_release(d, kept[i], finished);
    }
    if (finished)
        json_decref(post(t, "/api/v1/transaction/finished", json_object()));
}

static void commit_first_branch(struct transfer *t, const json_t *begun, void *kept[BANKS])
{
    struct database *const *databases = t->money->banks.databases;
    database_release(databases[1], kept[1], false);
    nap_ms(SPLIT_UNDECIDED_MS);
    json_decref(post(t, "/api/v1/transaction/commit", json_pack("{s:i}", "finishMs", SPLIT_FINISH_MS)));
    database_release(databases[0], kept[0],
                     strcmp(json_string_value(t->done->value), "COMMITTING") == 0 &&
                         database_xa(databases[0], kept[0], DATABASE_XA_COMMIT, get_prepared_id(begun, 0)) ==
                             0);
}

static void transfer_xa(struct transfer *t)
{
    void *kept[BANKS] = {NULL};
    json_t *begun = begin(t, "XA",
                          is_way(t, "trace") ? json_pack("[o]", make_branch(1))
                                             : json_pack("[o,o]", make_branch(0), make_branch(1)));
    if (begun == NULL)
        return;
    bool prepared = true;
    for (int i = 0; i < BANKS && prepared; i++)
        prepared = (kept[i] = prepare_with_retries(t, i, get_prepared_id(begun, i))) != NULL;
    if (prepared && is_way(t, "finish")) {
        finish_branches(t, begun, kept);
    } else if (prepared && is_way(t, "split")) {
        commit_first_branch(t, begun, kept);
    } else {
        for (int i = 0; i < BANKS; i++) /* MariaDB keeps the branch from others while its session lasts */
            database_release(t->money->banks.databases[i], kept[i], i != DATABASE_MARIADB);
        decide(t, prepared);
    }
    json_decref(begun);
}

/* ---- AT by the application ---- */

static bool commit_at_branch(struct transfer *t, int bank, const char *id)
{
    struct database *d = t->money->banks.databases[bank];
    void *c = database_acquire(d);
    const bool done =
        c != NULL && database_run(d, c, NULL, "begin") == 0 &&
        database_run(d, c, NULL,
                     bank == DATABASE_MARIADB ? "call assent_at_begin('%s', null, null)"
                                              : "select assent_at.begin('%s')",
                     id) == 0 &&
        ledger_book(d, c, &t->half[bank]) == DATABASE_DONE &&
        (bank != DATABASE_MARIADB ||
         database_run(d, c, NULL, "call assent_at_check('insert into entry; update account; commit')") ==
             0) &&
        database_run(d, c, NULL, "commit") == 0;
    database_release(d, c, done);
    return done;
}

static void transfer_at(struct transfer *t)
{
    json_t *begun = begin(t, "AT", json_pack("[o,o]", make_branch(0), make_branch(1)));
    if (begun != NULL)
        decide(t, commit_at_branch(t, 0, get_prepared_id(begun, 0)) &&
                      commit_at_branch(t, 1, get_prepared_id(begun, 1)));
    json_decref(begun);
}

/* ---- business types ---- */

/* Each direction has a type of its own, so that different statements share the connections. */
static json_t *make_sql_branch(int bank, bool gives, bool procedures)
{
    char entry[160], change[96];
    const char *account = bank == 0 ? "a" : "b";
    snprintf(entry, sizeof entry,
             "insert into entry (transfer, account, amount, reserved) values (:name, :%s, 0 %c :amount, 0)",
             account, gives ? '-' : '+');
    snprintf(change, sizeof change, "update account set balance = balance %c :amount where id = :%s",
             gives ? '-' : '+', account);
    json_t *branch = make_branch(bank);
    if (procedures)
        snprintf(change, sizeof change, "call %s(:name, :%s, cast(0 %c :amount as integer))",
                 gives ? "book_alone" : "book", account, gives ? '-' : '+');
    json_object_set_new(branch, "statements",
                        procedures ? json_pack("[{s:s,s:b}]", "sql", change, "any", true)
                                   : json_pack("[{s:s},{s:s}]", "sql", entry, "sql", change));
    return branch;
}

bool money_define_types(const struct sut_node *node, const char *namespace, bool procedures, struct op *done)
{
    for (int i = 0; i < 4 && done->type == OP_OK; i++) {
        struct http_answer a;
        char path[64];
        const char *mode = i < 2 ? "XA" : "AT";
        const bool out = i % 2 == 0;
        snprintf(path, sizeof path, "/api/v1/business/%s-%s", mode, out ? "out" : "in");
        json_t *type = json_pack("{s:s,s:i,s:i,s:i,s:[o,o]}", "mode", mode, "timeoutMs", MONEY_LIFE_MS,
                                 "retryBaseMs", 50, "retryCapMs", 500, "branches",
                                 make_sql_branch(0, out, procedures), make_sql_branch(1, !out, procedures));
        http_ask_in(namespace, node->base, "PUT", path, NULL, type, ASK_MS, false, &a);
        json_decref(type);
        if (strcmp(a.error, "TOO_LARGE") != 0) /* else its transfers fail, which the checker reports */
            op_ended(&a, done);
        http_close(&a);
    }
    return done->type == OP_OK;
}

static void execute_type(struct transfer *t, const char *mode, const char *path)
{
    char type[16];
    const json_int_t amount = t->half[1].amount;
    snprintf(type, sizeof type, "%s-%s", mode, amount > 0 ? "out" : "in");
    json_decref(post(t, path,
                     json_pack("{s:s,s:s,s:{s:s,s:i,s:i,s:I}}", "businessType", type, "businessKey", t->name,
                               "businessData", "name", t->name, "a", t->half[0].account, "b",
                               t->half[1].account, "amount", amount > 0 ? amount : -amount)));
}

static void transfer_xa_sql(struct transfer *t)
{
    execute_type(t, "XA", "/api/v1/xa-jta/xa/execute" MONEY_WAIT);
}

static void transfer_at_sql(struct transfer *t)
{
    execute_type(t, "AT", "/api/v1/transaction/at" MONEY_WAIT);
}

/* ---- services ---- */

static void transfer_tcc(struct transfer *t)
{
    json_t *begun = begin(t, "TCC",
                          json_pack("[o,o]", services_branch(t, 0, "confirmUrl", "cancelUrl"),
                                    services_branch(t, 1, "confirmUrl", "cancelUrl")));
    if (begun != NULL)
        decide(t, services_try(t, 0, begun) && services_try(t, 1, begun));
    json_decref(begun);
}

static void transfer_saga(struct transfer *t)
{
    json_decref(post(t, "/api/v1/transaction/saga" MONEY_WAIT,
                     json_pack("{s:s,s:i,s:i,s:i,s:[o,o]}", "businessKey", t->name, "timeoutMs",
                               MONEY_LIFE_MS, "retryBaseMs", 50, "retryCapMs", 500, "steps",
                               services_branch(t, 0, "actionUrl", "compensateUrl"),
                               services_branch(t, 1, "actionUrl", "compensateUrl"))));
}

void money_transfer(struct money *m, const struct sut_node *node, const struct op *invoke, struct op *done)
{
    static void (*const functions[MONEY_MODES])(struct transfer *) = {
        transfer_xa,  transfer_xa_sql, transfer_at,       transfer_at_sql,
        transfer_tcc, transfer_saga,   instances_transfer};
    const char *mode = json_string_value(json_object_get(invoke->value, "mode")),
               *xid = json_string_value(json_object_get(invoke->value, "xid"));
    const json_t *accounts = json_object_get(invoke->value, "accounts");
    const int64_t amount = json_integer_value(json_object_get(invoke->value, "amount"));
    struct transfer t = {.money = m,
                         .node = node,
                         .name = json_string_value(invoke->key),
                         .namespace = json_string_value(json_object_get(invoke->value, "namespace")),
                         .way = json_string_value(json_object_get(invoke->value, "way")),
                         .done = done};
    for (size_t i = 0; i < BANKS; i++)
        t.half[i] = (struct entry){t.name, (int)json_integer_value(json_array_get(accounts, i)),
                                   i == 0 ? -amount : amount, 0};
    if (xid != NULL)
        transfer_set_xid(&t, xid);
    for (size_t i = 0; i < MONEY_MODES; i++)
        if (strcmp(mode, money_mode_names[i]) == 0)
            functions[i](&t);
    json_decref(t.xid);
}
