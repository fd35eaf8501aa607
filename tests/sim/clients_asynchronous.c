/* Sagas whose steps are accepted and finished later.
 *
 *   asynchronous  submits a saga, asks for its status, and resumes it when it waits for
 *                 an operator; from seed BROKER_SEEDS on, its steps may go through a broker
 *   acknowledge   a participant's report on a step: perhaps too late, perhaps twice.  Whoever
 *                 took one report does not take the opposite (participants.c says when, and
 *                 when never) */
#include <stdio.h>
#include <string.h>

#include "assent/error.h"
#include "clients.h"
#include "common/codec/level.h"
#include "oracle.h"

#define BROKER_SEEDS 4000

enum { STEP_SUBMIT, STEP_LOOK, STEP_RESUME, STEP_BACK, STEP_REGISTER };

/* ---- the saga ---- */

struct watch {
    struct oracle_sight sight;
    uint32_t resumes;
    bool publishes;
};

static void write_url(struct client *c, uint32_t i, bool later, const char *path)
{
    const struct watch *v = c->script;
    char url[32];
    if (!later || !v->publishes || client_random(c, 4) == 0) {
        transaction_url(c, i, path);
        return;
    }
    snprintf(url, sizeof url, "kafka://events/p%u", (c->id + i) % c->world->knobs.participants);
    codec_cstr(&c->command, url);
}

static void write_step(struct client *c, bool later)
{
    struct codec_writer *w = &c->command;
    uint32_t i = c->tried++;
    codec_list(w, later ? SAGA_STEP_ACKNOWLEDGE_MS + 1 : SAGA_STEP_COMPENSATE_URL + 1);
    codec_nil(w);
    write_url(c, i, later, later ? "accept" : "action");
    write_url(c, i, later, "compensate");
    if (later) {
        transaction_nils(c, SAGA_STEP_ACKNOWLEDGE_MS - SAGA_STEP_PAYLOAD);
        codec_uint(w, 300 + client_random(c, 4000));
    }
    if (i > 0)
        c->asked->before[i] = (uint8_t)(1u << (i - 1));
}

static void submit_saga(struct client *c)
{
    static const char *const on_failure[] = {NULL, "compensate", "retry", "suspend"};
    const char *how = on_failure[client_random(c, 4)];
    transaction_new(c, 'a', ASKED_SAGA, 0);
    c->asked->stubborn = how != NULL && strcmp(how, "retry") == 0;
    c->asked->asynchronous = true;
    c->step = STEP_SUBMIT;
    client_head(c, COMMAND_SAGA_SUBMIT, SAGA_SUBMIT_ON_FAILURE + 1);
    transaction_fields(c);
    codec_list(&c->command, c->branches);
    for (uint32_t i = 0; i < c->branches; i++)
        write_step(c, client_random(c, 3) != 0);
    codec_bool(&c->command, false);
    if (how != NULL)
        codec_cstr(&c->command, how);
    else
        codec_nil(&c->command);
    client_send(c);
}

static void asynchronous_begin(struct client *c)
{
    const struct world *w = c->world;
    const uint32_t leader = cluster_leader(w->cluster);
    struct watch *v = client_script(c, sizeof *v);
    v->publishes = w->knobs.seed >= BROKER_SEEDS && leader != 0 && w->nodes[leader].sm != NULL &&
                   sm_level(w->nodes[leader].sm) >= LEVEL_BROKER_STEPS;
    if (!v->publishes) {
        submit_saga(c);
        return;
    }
    c->step = STEP_REGISTER;
    client_head(c, COMMAND_RESOURCE_PUT, RESOURCE_PUT_ADDRESS + 1);
    codec_cstr(&c->command, "events");
    codec_cstr(&c->command, "kafka");
    codec_cstr(&c->command, "broker");
    client_send(c);
}

static void look(struct client *c)
{
    struct watch *v = c->script;
    v->sight = oracle_sight(c->world, client_text(c->xid));
    c->step = STEP_LOOK;
    client_query(c, QUERY_TXN_STATUS, 1);
    codec_cstr(&c->command, c->xid);
    client_send(c);
}

/* Act on a saga that waits for a person.  One that fails again and again is turned back. */
static void resume(struct client *c)
{
    struct watch *v = c->script;
    bool back = v->resumes++ >= 3 || client_random(c, 4) == 0;
    c->step = STEP_RESUME;
    c->asked->acted = true;
    c->asked->causes |= back ? CAUSE_OPERATOR : 0u;
    client_head(c, COMMAND_TXN_RESUME, TXN_RESUME_REASON + 1);
    codec_cstr(&c->command, c->xid);
    codec_cstr(&c->command, back ? "back" : "retry");
    codec_cstr(&c->command, "ann");
    codec_cstr(&c->command, "somebody looked");
    client_send(c);
}

/* An operator does not wait for the acknowledgement. */
static void publish_again(struct client *c)
{
    c->step = STEP_RESUME;
    c->asked->acted = true;
    client_head(c, COMMAND_TXN_ACT, TXN_ACT_REASON + 1);
    codec_cstr(&c->command, c->xid);
    codec_cstr(&c->command, "retry");
    codec_cstr(&c->command, "ann");
    codec_cstr(&c->command, "the queue was purged");
    client_send(c);
}

/* The client wants its saga undone, whatever is in progress. */
static void take_back(struct client *c)
{
    c->step = STEP_BACK;
    transaction_decide(c, COMMAND_TXN_ROLLBACK);
}

static void asynchronous_answered(struct client *c, const struct result *r)
{
    struct watch *v = c->script;
    char status[32];
    if (c->step == STEP_REGISTER) {
        if (r->code != ASSENT_OK)
            cluster_fail(c->world->cluster, "the registration of a broker was refused with %d", r->code);
        client_later(c, client_delay_us(c), submit_saga);
        return;
    }
    client_word(r, "status", status, sizeof status);
    if (c->step == STEP_SUBMIT)
        transaction_begun(c, r);
    if (c->step == STEP_LOOK)
        oracle_read(c->world, client_text(c->xid), &v->sight, r->code, status);
    if (c->step == STEP_LOOK && strcmp(status, "SUSPENDED") == 0)
        resume(c);
    else if (strcmp(status, "COMMITTED") == 0 || strcmp(status, "ROLLED_BACK") == 0 ||
             strcmp(status, "STOPPED") == 0)
        client_done(c);
    else if (v->publishes && client_random(c, 8) == 0)
        client_later(c, client_random(c, 500000), publish_again);
    else
        client_later(c, 200000 + client_random(c, 1500000), client_random(c, 12) == 0 ? take_back : look);
}

const struct client_kind client_asynchronous = {"asynchronous", 2, asynchronous_begin, asynchronous_answered,
                                                NULL};

/* ---- a participant's word ---- */

struct word {
    char branch[16];
    bool compensates, success, contrary, taken;
};

static void say(struct client *c)
{
    const struct word *v = c->script;
    client_head(c, COMMAND_BRANCH_ACKNOWLEDGE, (v->compensates ? ACKNOWLEDGE_OP : ACKNOWLEDGE_OUTCOME) + 1);
    codec_cstr(&c->command, c->xid);
    codec_cstr(&c->command, v->branch);
    codec_cstr(&c->command, v->success != v->contrary ? "success" : "failure");
    if (v->compensates) {
        transaction_nils(c, ACKNOWLEDGE_OP - ACKNOWLEDGE_ERROR);
        codec_cstr(&c->command, "compensate");
    }
    client_send(c);
}

static void said(struct client *c, const struct result *r)
{
    struct word *v = c->script;
    if (r->code != ASSENT_OK && r->code != ASSENT_CONFLICT && r->code != ASSENT_TXN_DECIDED)
        cluster_fail(c->world->cluster, "the acknowledgement of %s/%s was refused with %d", c->xid, v->branch,
                     r->code);
    if (v->contrary && v->taken && v->success && r->code == ASSENT_OK)
        cluster_fail(c->world->cluster, "%s/%s was acknowledged as done, and then as failed", c->xid,
                     v->branch);
    bool more = !v->contrary && client_random(c, 3) == 0;
    v->taken = r->code == ASSENT_OK;
    v->contrary = more && client_random(c, 2) == 0 && v->success;
    if (more)
        client_later(c, 1 + client_random(c, 2000000), say);
    else
        client_done(c);
}

static const struct client_kind acknowledge = {"acknowledge", 0, say, said, NULL};

void client_acknowledge(struct world *w, struct assent_bytes xid, struct assent_bytes branch,
                        bool compensates, bool success)
{
    struct client *c = client_helper(w, &acknowledge, xid);
    struct word *v = client_script(c, sizeof *v);
    size_t n = branch.size < sizeof v->branch ? branch.size : sizeof v->branch - 1;
    memcpy(v->branch, branch.base, n);
    v->compensates = compensates;
    v->success = success;
    if (!success && !compensates && asked_of(w, xid) != NULL)
        asked_of(w, xid)->causes |= CAUSE_REFUSED;
}
