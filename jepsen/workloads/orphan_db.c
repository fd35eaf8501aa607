/* Applications that die between their work in two databases and its end.
 *
 *   orphan-db  The cluster knows PostgreSQL and MariaDB.  Applications begin, do their work in both
 *              under the names that the cluster gives, prepare it, and die.  Nobody but the cluster
 *              can finish what they leave:
 *
 *     half       dies when the first branch is prepared       the time limit rolls it back
 *     prepared   dies when both are prepared                  the same
 *     decided    dies as soon as its commit is sent           the cluster commits both
 *     linger     the same, but its connections stay open for a while, and with them MariaDB's branch
 *     late       prepares when its transaction was rolled back long ago
 *     ghost      prepares under a name of the cluster, for a transaction that nobody began
 *
 * In the end nothing may be prepared and no row locked; banks.h says what else is judged. */
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "banks.h"

#define LIFE_MS   2500
#define SHORT_MS  300  /* of a transaction whose application is late */
#define LINGER_MS 700  /* after the commit */
#define ODD_MS    1500 /* between those that are late or no transaction's: they hold rows for long */
#define CLEAN_S   60

struct orphans {
    struct banks banks;
    uint64_t odd_ns;
};
_Static_assert(offsetof(struct orphans, banks) == 0, "banks_check() finds its state");

static void *orphan_db_open(struct run *r)
{
    struct orphans *o = calloc(1, sizeof *o);
    if (o == NULL)
        abort();
    banks_open(r, &o->banks, NULL, CLEAN_S);
    return o;
}

static void orphan_db_close(struct run *r, void *state)
{
    struct orphans *o = state;
    (void)r;
    banks_close(&o->banks);
    free(o);
}

static bool orphan_db_next(struct run *r, uint32_t worker, bool final, struct op *invoke)
{
    static const char *const ways[] = {"half", "prepared", "linger", "linger"};
    struct orphans *o = r->state;
    struct banks *b = &o->banks;
    (void)worker;
    if (b->missing[0] != 0)
        return false;
    if (final)
        return pool_final(r, &b->pool, invoke);
    if (banks_next(r, b, true, invoke))
        return true;
    if (!b->registered)
        return false;
    bool odd = run_now_ns(r) > o->odd_ns, ghost = odd && run_random(r, 2) == 0;
    if (odd)
        o->odd_ns = run_now_ns(r) + ODD_MS * UINT64_C(1000000);
    if (ghost) {
        snprintf(invoke->f, sizeof invoke->f, "ghost");
        invoke->key = json_string("all");
        invoke->value = banks_aside(r, b);
        return true;
    }
    if (!odd && run_random(r, 4) == 0 && pool_old(r, &b->pool, invoke))
        return true;
    const char *xid = pool_new(r, &b->pool);
    if (xid == NULL)
        return false;
    uint64_t way = run_random(r, 30);
    snprintf(invoke->f, sizeof invoke->f, "%s", odd ? "late" : way < 4 ? ways[way] : "decided");
    invoke->key = json_string(xid);
    invoke->value = banks_transfer(r, 1 + (json_int_t)run_random(r, 30));
    return true;
}

/* ---- an application ---- */

/* The names to prepare under; NULL: it was not begun. */
static json_t *begin(const struct sut_node *node, const struct op *invoke, struct op *done)
{
    struct http_answer a;
    bool late = strcmp(invoke->f, "late") == 0;
    json_t *body = json_pack("{s:O,s:s,s:i,s:i,s:i,s:[{s:s,s:s},{s:s,s:s}]}", "xid", invoke->key, "mode",
                             "XA", "timeoutMs", late ? SHORT_MS : LIFE_MS, "retryBaseMs", 50, "retryCapMs",
                             500, "branches", "branch", bank_names[0], "resource", bank_resources[0],
                             "branch", bank_names[1], "resource", bank_resources[1]);
    http_ask(node->base, "POST", "/api/v1/transaction/begin", NULL, body, ASK_MS, false, &a);
    json_decref(body);
    op_ended(&a, done);
    json_t *names = NULL;
    if (done->type == OP_OK) {
        done->value = json_incref(json_object_get(a.data, "status"));
        names = json_incref(json_object_get(a.data, "preparedIds"));
    }
    http_close(&a);
    return names;
}

/* Wait until the transaction has been rolled back.  False: nobody says so. */
static bool is_over(const struct sut_node *node, const char *xid)
{
    char path[128];
    snprintf(path, sizeof path, "/api/v1/transaction/status/%s", xid);
    for (int i = 0; i < 50; i++, nap_ms(100)) {
        struct http_answer a;
        http_ask(node->base, "GET", path, NULL, NULL, ASK_MS, true, &a);
        const char *status = json_string_value(json_object_get(a.data, "status"));
        bool over = status != NULL && strcmp(status, "ROLLED_BACK") == 0;
        http_close(&a);
        if (over)
            return true;
    }
    return false;
}

/* Its work in both databases, or in one.  False: give up. */
static bool work(struct banks *b, const struct op *invoke, const json_t *names, void **kept)
{
    int64_t amount = json_integer_value(json_array_get(invoke->value, 2));
    int n = strcmp(invoke->f, "half") == 0 || strcmp(invoke->f, "late") == 0 ? 1 : BANKS;
    for (int i = 0; i < n; i++) {
        const char *name = json_string_value(json_object_get(names, bank_names[i]));
        int account = (int)json_integer_value(json_array_get(invoke->value, (size_t)i));
        if (name == NULL ||
            database_prepare(b->databases[i], name, json_string_value(invoke->key), account,
                             i == 0 ? -amount : amount, kept != NULL ? &kept[i] : NULL) != DATABASE_DONE)
            return false;
    }
    return true;
}

static void decide(const struct sut_node *node, const struct op *invoke, const char *path)
{
    struct http_answer a;
    json_t *body = json_pack("{s:O}", "xid", invoke->key);
    http_ask(node->base, "POST", path, NULL, body, ASK_MS, false, &a);
    json_decref(body);
    http_close(&a);
}

static void apply(struct banks *b, const struct sut_node *node, const struct op *invoke, struct op *done)
{
    void *kept[BANKS] = {NULL, NULL};
    bool lingers = strcmp(invoke->f, "linger") == 0,
         dies = strcmp(invoke->f, "half") == 0 || strcmp(invoke->f, "prepared") == 0;
    json_t *names = begin(node, invoke, done);
    if (names == NULL)
        return;
    if (strcmp(invoke->f, "late") == 0) {
        if (is_over(node, json_string_value(invoke->key)))
            work(b, invoke, names, NULL);
    } else if (!work(b, invoke, names, lingers ? kept : NULL)) {
        decide(node, invoke, "/api/v1/transaction/rollback");
    } else if (!dies) {
        decide(node, invoke, "/api/v1/transaction/commit");
    }
    if (lingers)
        nap_ms(LINGER_MS);
    for (int i = 0; i < BANKS; i++)
        database_release(b->databases[i], kept[i], false);
    json_decref(names);
}

/* A branch of no transaction. */
static void haunt(struct banks *b, const struct sut_node *node, const struct op *invoke, struct op *done)
{
    char name[128] = "";
    struct http_answer a;
    int which = (int)json_integer_value(json_array_get(invoke->value, 0));
    const char *marker = json_string_value(json_array_get(invoke->value, 4));
    http_ask(node->base, "GET", "/api/v1/resources", NULL, NULL, ASK_MS, true, &a);
    const char *tag = json_string_value(json_object_get(a.data, "tag"));
    if (tag != NULL)
        snprintf(name, sizeof name, "assent:%s:%s:ghost", tag, marker);
    http_close(&a);
    enum database_answer answer =
        name[0] != 0 ? database_prepare(b->databases[which], name, marker,
                                        (int)json_integer_value(json_array_get(invoke->value, 1)),
                                        -json_integer_value(json_array_get(invoke->value, 3)), NULL)
                     : DATABASE_REFUSED;
    done->type = answer == DATABASE_DONE ? OP_OK : answer == DATABASE_REFUSED ? OP_FAIL : OP_INFO;
    if (answer != DATABASE_DONE)
        snprintf(done->error, sizeof done->error, "%s", answer == DATABASE_REFUSED ? "refused" : "no answer");
}

static void orphan_db_perform(struct run *r, uint32_t worker, const struct sut_node *node,
                              const struct op *invoke, struct op *done)
{
    struct banks *b = &((struct orphans *)r->state)->banks;
    (void)worker;
    if (pool_perform(r, &b->pool, node, invoke, done) || banks_perform(r, b, invoke, done))
        return;
    if (strcmp(invoke->f, "register") == 0) {
        banks_register(b, node, done);
        banks_registered(r, b, done);
    } else if (strcmp(invoke->f, "ghost") == 0) {
        haunt(b, node, invoke, done);
    } else {
        apply(b, node, invoke, done);
    }
}

const struct workload workload_orphan_db = {
    "orphan-db",
    "what dead applications leave prepared in PostgreSQL and MariaDB is finished as it was decided",
    orphan_db_next,
    orphan_db_perform,
    banks_check,
    orphan_db_open,
    orphan_db_close,
    .least = {{NULL, "COMMITTED", ENOUGH},
              {NULL, "ROLLED_BACK", FEW},
              {"ghost", NULL, 3},
              {"late", NULL, 3},
              {"crash", NULL, 1}}};
