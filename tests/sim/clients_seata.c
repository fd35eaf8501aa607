/* Services with Seata's client, as the door hands on what they ask: a transaction whose branches are
 * registered one after the other, of types AT (with the rows that they have changed), TCC and XA.
 *
 * Whoever has changed a row holds it until the decision to commit, or until the change is taken back.  So
 * nobody may change one meanwhile; and clients_freeze.c sees that no row is held when all is over. */
#include <stdio.h>
#include <string.h>

#include "assent/error.h"
#include "clients.h"
#include "common/codec/level.h"
#include "oracle.h"

#define ROWS     5
#define PATIENCE 6 /* times that held rows are asked for */

enum { STEP_BEGIN, STEP_REGISTER, STEP_DECIDE };

/* Who changed each row last. */
struct writers {
    struct {
        struct asked *asked; /* NULL: nobody yet */
        char branch[8];      /* its first branch that did */
    } last[ROWS];
};

struct work {
    uint8_t rows[ASKED_BRANCHES_MAX]; /* that each branch changes, a bit each; 0: it is not of type AT */
    uint32_t refused;                 /* times, of the branch at hand */
};

static void seata_decide(struct client *c);

/* Has the cluster heard of it, and decided it so? */
static bool is_committed(struct world *w, const struct asked *a)
{
    return oracle_decision(w, asked_xid(a)) == 1;
}

/* The local transaction of a branch commits: its rows are changed. */
static void change(struct client *c, uint32_t branch, uint8_t rows)
{
    struct writers *all = clients_room(c->world, &client_seata, sizeof *all);
    for (uint32_t i = 0; i < ROWS; i++) {
        struct asked *last = all->last[i].asked;
        if ((rows & 1u << i) == 0 || last == c->asked)
            continue;
        if (last != NULL && !last->acted && !is_committed(c->world, last) &&
            !participants_cancelled(c->world, asked_xid(last), client_text(all->last[i].branch)))
            cluster_fail(c->world->cluster, "%s changes row %u, which %s has changed and may take back",
                         c->xid, i, last->xid);
        all->last[i].asked = c->asked;
        asked_name(c->asked, branch, all->last[i].branch);
    }
}

/* ---- begin */

static bool is_possible(struct world *w)
{
    const uint32_t leader = cluster_leader(w->cluster);
    return leader != 0 && w->nodes[leader].sm != NULL && sm_level(w->nodes[leader].sm) >= LEVEL_SEATA;
}

static void seata_begin(struct client *c)
{
    if (!is_possible(c->world)) { /* its door would say so */
        client_done(c);
        return;
    }
    struct work *k = client_script(c, sizeof *k);
    transaction_new(c, 's', ASKED_SEATA, 2000 + client_random(c, 20000));
    for (uint32_t i = 0; i < c->branches; i++) {
        k->rows[i] = client_random(c, 4) != 0 ? (uint8_t)(1 + client_random(c, (1u << ROWS) - 1)) : 0;
        c->asked->aside |= (uint8_t)(k->rows[i] != 0 ? 1u << i : 0);
        c->asked->before[i] = (uint8_t)((1u << i) - 1);
    }
    c->step = STEP_BEGIN;
    client_head(c, COMMAND_TXN_BEGIN, TXN_BEGIN_SEATA + 1);
    codec_cstr(&c->command, c->xid);
    codec_cstr(&c->command, "AT");
    transaction_nils(c, 2);
    codec_uint(&c->command, c->asked->timeout_ms);
    transaction_nils(c, TXN_BEGIN_SEATA - TXN_BEGIN_TIMEOUT_MS - 1);
    codec_bool(&c->command, true);
    client_send(c);
}

/* ---- branches */

static void put_url(struct client *c, uint32_t branch, bool rows)
{
    char url[96];
    snprintf(url, sizeof url, "seata://p%u/%s/jdbc:db?client=10.0.0.7:4123",
             (c->id + branch) % c->world->knobs.participants,
             rows              ? "AT"
             : branch % 2 == 0 ? "TCC"
                               : "XA");
    codec_cstr(&c->command, url);
}

static void put_rows(struct client *c, uint8_t rows)
{
    char text[32] = "t:";
    for (uint32_t i = 0; i < ROWS; i++)
        if ((rows & 1u << i) != 0)
            snprintf(text + strlen(text), sizeof text - strlen(text), "%u,", i);
    codec_cstr(&c->command, text);
}

static void seata_register(struct client *c)
{
    const struct work *k = c->script;
    const uint8_t rows = k->rows[c->tried];
    char name[8];
    asked_name(c->asked, c->tried, name);
    c->step = STEP_REGISTER;
    client_head(c, COMMAND_TXN_BRANCH, rows != 0 ? TXN_BRANCH_FAIL_FAST + 1 : TXN_BRANCH_CANCEL_URL + 1);
    codec_cstr(&c->command, c->xid);
    codec_cstr(&c->command, name);
    put_url(c, c->tried, rows != 0);
    put_url(c, c->tried, rows != 0);
    if (rows != 0) {
        transaction_nils(c, TXN_BRANCH_LOCKS - TXN_BRANCH_CANCEL_URL - 1);
        put_rows(c, rows);
        codec_bool(&c->command, client_random(c, 2) == 0);
    }
    client_send(c);
}

/* The branch is registered: it does its work, and the next one follows. */
static void seata_registered(struct client *c)
{
    struct work *k = c->script;
    const uint32_t i = c->tried++;
    char name[8];
    asked_name(c->asked, i, name);
    const bool ok = participants_try(c->world, client_text(c->xid), client_text(name),
                                     (c->id + i) % c->world->knobs.participants);
    if (ok)
        change(c, i, k->rows[i]);
    k->refused = 0;
    c->commit = c->commit && ok;
    if (ok && c->tried < c->branches)
        client_later(c, client_delay_us(c), seata_register);
    else if (client_random(c, 12) == 0) /* it dies here: the time limit decides */
        client_done(c);
    else
        seata_decide(c);
}

static void seata_refused(struct client *c, int code)
{
    struct work *k = c->script;
    if (code == ASSENT_FROZEN && ++k->refused < PATIENCE) {
        client_later(c, 10000 + client_random(c, 100000), seata_register);
        return;
    }
    if (code != ASSENT_FROZEN && code != ASSENT_DEADLOCK && code != ASSENT_TXN_DECIDED &&
        !(code == ASSENT_CONFLICT && c->asked->acted))
        cluster_fail(c->world->cluster, "a branch of %s was refused with %d", c->xid, code);
    c->commit = false;
    seata_decide(c);
}

/* ---- the decision */

static void seata_decide(struct client *c)
{
    c->step = STEP_DECIDE;
    if (c->commit)
        c->asked->commit = true;
    else
        c->asked->causes |= CAUSE_CLIENT;
    client_head(c, c->commit ? COMMAND_TXN_COMMIT : COMMAND_TXN_ROLLBACK,
                (c->commit ? TXN_COMMIT_KEEP : TXN_ROLLBACK_KEEP) + 1);
    codec_cstr(&c->command, c->xid);
    transaction_nils(c, c->commit ? 0 : 1); /* a reason */
    codec_bool(&c->command, true);
    client_send(c);
}

static void seata_answered(struct client *c, const struct result *r)
{
    if (c->step == STEP_BEGIN) {
        transaction_begun(c, r);
        client_later(c, client_delay_us(c), seata_register);
    } else if (c->step == STEP_REGISTER) {
        if (r->code == ASSENT_OK)
            seata_registered(c);
        else
            seata_refused(c, r->code);
    } else if (transaction_decided(c, r)) {
        client_later(c, 200000, seata_decide);
    } else {
        client_done(c);
    }
}

const struct client_kind client_seata = {"seata", 2, seata_begin, seata_answered, NULL};
