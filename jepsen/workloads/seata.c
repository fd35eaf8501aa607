/* What clients of Seata are told.
 *
 *   seata  Transactions without branches over Seata's protocol, which several workers commit and roll back at
 *          the same time, at any node.  Some nobody decides.
 *
 * These clients take almost every status for success, so an answer that is not true is worse than none: the
 * first decision anybody was told is the only one, and whoever asks later is told of it. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common.h"
#include "seata_wire.h"

#define RECENT  12
#define LIFE_MS 4000

struct seata {
    struct pool pool;
    char (*xid)[64]; /* that the cluster has given to the transactions of the pool; empty: nobody knows it */
};

static void *seata_open(struct run *r)
{
    struct seata *s = calloc(1, sizeof *s);
    (void)r;
    if (s == NULL || (s->xid = calloc(POOL_MAX + 1, sizeof *s->xid)) == NULL)
        abort();
    pool_open(&s->pool, NULL);
    return s;
}

static void seata_close(struct run *r, void *state)
{
    struct seata *s = state;
    (void)r;
    pool_close(&s->pool);
    free(s->xid);
    free(s);
}

static bool seata_next(struct run *r, uint32_t worker, bool final, struct op *invoke)
{
    struct seata *s = r->state;
    const uint64_t what = run_random(r, 100);
    (void)worker;
    if (final)
        return pool_final(r, &s->pool, invoke);
    if (what < 20 && pool_old(r, &s->pool, invoke))
        return true;
    if (what < 65 && pool_recent(r, &s->pool, RECENT, invoke)) {
        snprintf(invoke->f, sizeof invoke->f, "%s", what < 30 ? "status" : what < 50 ? "commit" : "rollback");
        return true;
    }
    const char *name = pool_new(r, &s->pool);
    if (name == NULL)
        return false;
    snprintf(invoke->f, sizeof invoke->f, "begin");
    invoke->key = json_string(name);
    invoke->value = json_null();
    return true;
}

/* ---- operations ---- */

/* The transaction's place in the pool. */
static char *xid_of(const struct seata *s, const struct op *invoke)
{
    const char *dash = strrchr(json_string_value(invoke->key), '-');
    return s->xid[dash != NULL ? strtoul(dash + 1, NULL, 10) % POOL_MAX : 0];
}

/* Log in as a transaction manager, and ask. */
static enum http_outcome call(const struct sut_node *node, struct seata_wire *f)
{
    const int fd = seata_wire_dial(node, NULL);
    if (fd < 0)
        return HTTP_REFUSED;
    const enum http_outcome outcome = seata_wire_ask(fd, f);
    close(fd);
    return outcome;
}

static void seata_perform(struct run *r, uint32_t worker, const struct sut_node *node,
                          const struct op *invoke, struct op *done)
{
    struct seata *s = r->state;
    struct seata_wire f;
    (void)worker;
    if (strcmp(invoke->f, "effects") == 0) {
        (void)pool_perform(r, &s->pool, node, invoke, done);
        return;
    }
    char *xid = xid_of(s, invoke), known[64];
    const bool begins = strcmp(invoke->f, "begin") == 0, reads = strcmp(invoke->f, "status") == 0;
    pthread_mutex_lock(&r->lock);
    memcpy(known, xid, sizeof known);
    pthread_mutex_unlock(&r->lock);
    done->type = OP_FAIL;
    if (!begins && known[0] == 0) { /* its begin was not answered */
        snprintf(done->error, sizeof done->error, "no xid");
        if (r->final)
            pool_ended(r, &s->pool, json_string_value(invoke->key));
        return;
    }
    seata_wire_begin(&f, begins                ? WIRE_BEGIN
                         : reads               ? WIRE_STATUS
                         : invoke->f[0] == 'c' ? WIRE_COMMIT
                                               : WIRE_ROLLBACK);
    if (begins)
        seata_wire_put(&f, LIFE_MS, 4);
    seata_wire_text(&f, begins ? "judge" : known, 2);
    if (!begins)
        seata_wire_text(&f, "", 2);
    const enum http_outcome outcome = call(node, &f);
    if (outcome != HTTP_DONE) {
        done->type = outcome == HTTP_REFUSED || reads ? OP_FAIL : OP_INFO;
        snprintf(done->error, sizeof done->error, "no answer");
        return;
    }
    if (begins) {
        seata_wire_xid(&f, known);
        pthread_mutex_lock(&r->lock);
        memcpy(xid, known, sizeof known);
        pthread_mutex_unlock(&r->lock);
        done->type = known[0] != 0 ? OP_OK : OP_FAIL;
        done->value = json_string("ACTIVE");
        return;
    }
    const char *status = seata_wire_status(&f);
    /* A commit gets Finished after a rollback.  If the transaction is lost instead, its status shows that. */
    if (strcmp(invoke->f, "commit") == 0 && strcmp(status, "none") == 0)
        status = "ROLLING_BACK";
    done->type = OP_OK;
    done->value = json_string(status);
    if (strcmp(status, "COMMITTED") == 0 || strcmp(status, "ROLLED_BACK") == 0)
        pool_ended(r, &s->pool, json_string_value(invoke->key));
    else if (r->final)
        nap_ms(50);
}

static void seata_check(struct run *r, const struct history *h, struct verdict *v)
{
    struct txs t;
    (void)r;
    verdict_init(v);
    txs_open(&t, h, NULL, v);
    for (size_t i = 0; i < t.n; i++)
        v->checked += t.list[i].ended;
    txs_close(&t);
    verdict_close(v);
}

const struct workload workload_seata = {
    "seata",     "clients of Seata are told of one decision, or nothing",
    seata_next,  seata_perform,
    seata_check, seata_open,
    seata_close, .least = {{NULL, "COMMITTED", ENOUGH}, {NULL, "ROLLED_BACK", ENOUGH}}};
