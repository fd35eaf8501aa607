/* Sagas whose steps are accepted and finished later.
 *
 *   asynchronous  submits a saga, asks for its status, and resumes it when it waits for
 *                 an operator; from seed BROKER_SEEDS on, its steps may go through a broker
 *                 From seed WAIT_SEEDS on, a step may only wait for a webhook, which comes at any time and
 *                 may have a compensation; and in place of a saga the client may send a delayed message,
 *                 and cancel it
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
#define WAIT_SEEDS   5000

enum { STEP_SUBMIT, STEP_LOOK, STEP_RESUME, STEP_BACK, STEP_REGISTER, STEP_DELAY, STEP_CANCEL };

/* ---- the saga ---- */

struct watch {
    struct oracle_sight sight;
    uint32_t resumes;
    bool publishes;
    uint32_t waiting; /* the steps without an action, a bit each */
    uint64_t delay_ms;
};

bool client_may_wait(const struct world *w)
{
    const uint32_t leader = cluster_leader(w->cluster);
    return w->knobs.seed >= WAIT_SEEDS && leader != 0 && w->nodes[leader].sm != NULL &&
           sm_level(w->nodes[leader].sm) >= LEVEL_WAITS_COMPENSATED;
}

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
    if (later && client_may_wait(c->world) && client_random(c, 3) == 0) {
        ((struct watch *)c->script)->waiting |= 1u << i;
        c->asked->causes |= CAUSE_LIMIT; /* its webhook may come too late */
        codec_nil(w);
        if ((c->asked->serial + i) % 2 == 0) {
            c->asked->refundable |= (uint8_t)(1u << i);
            write_url(c, i, later, "compensate");
        } else {
            codec_nil(w);
        }
    } else {
        write_url(c, i, later, later ? "accept" : "action");
        write_url(c, i, later, "compensate");
    }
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

static void submit_delayed(struct client *c)
{
    struct watch *v = c->script;
    transaction_new(c, 'd', ASKED_MESSAGE, 0);
    c->asked->cancellable = true;
    c->step = STEP_DELAY;
    v->delay_ms = 100 + client_random(c, 2000);
    client_head(c, COMMAND_MESSAGE_SUBMIT, MESSAGE_DELAY_MS + 1);
    transaction_fields(c);
    codec_list(&c->command, c->branches);
    for (uint32_t i = 0; i < c->branches; i++) {
        codec_list(&c->command, SAGA_STEP_ACTION_URL + 1);
        codec_nil(&c->command);
        transaction_url(c, i, "action");
    }
    codec_bool(&c->command, client_random(c, 2) == 0);
    codec_nil(&c->command);
    codec_uint(&c->command, v->delay_ms);
    client_send(c);
}

static void cancel_message(struct client *c)
{
    c->step = STEP_CANCEL;
    c->asked->causes |= CAUSE_CLIENT;
    client_head(c, COMMAND_MESSAGE_CANCEL, 1);
    codec_cstr(&c->command, c->xid);
    client_send(c);
}

/* The cancellation comes around the end of the delay. */
static void take_message_result(struct client *c, const struct result *r)
{
    const struct watch *v = c->script;
    if (c->step == STEP_DELAY) {
        transaction_begun(c, r);
        client_later(c, v->delay_ms * 1000 - client_random(c, 50000), cancel_message);
    } else {
        (void)transaction_decided(c, r);
        client_done(c);
    }
}

static void send_webhooks(struct client *c)
{
    const struct watch *v = c->script;
    char name[8];
    for (uint32_t i = 0; i < c->branches; i++) {
        if ((v->waiting & 1u << i) == 0 || client_random(c, 3) != 0)
            continue;
        asked_name(c->asked, i, name);
        participants_send_webhook(c->world, client_text(c->xid), client_text(name));
    }
}

static void asynchronous_begin(struct client *c)
{
    const struct world *w = c->world;
    const uint32_t leader = cluster_leader(w->cluster);
    struct watch *v = client_script(c, sizeof *v);
    if (client_may_wait(w) && client_random(c, 4) == 0) {
        submit_delayed(c);
        return;
    }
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
    if (c->step == STEP_DELAY || c->step == STEP_CANCEL) {
        take_message_result(c, r);
        return;
    }
    client_word(r, "status", status, sizeof status);
    if (c->step == STEP_SUBMIT)
        transaction_begun(c, r);
    send_webhooks(c);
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
    struct client_report report;
    bool contrary, taken, expects_flag;
};

static void say(struct client *c)
{
    const struct word *v = c->script;
    const bool has_token = v->report.token != 0 && !v->contrary, has_op = v->report.compensates || has_token;
    client_head(c, COMMAND_BRANCH_ACKNOWLEDGE,
                (has_token ? ACKNOWLEDGE_TOKEN
                 : has_op  ? ACKNOWLEDGE_OP
                           : ACKNOWLEDGE_OUTCOME) +
                    1);
    codec_cstr(&c->command, c->xid);
    codec_cstr(&c->command, v->branch);
    codec_cstr(&c->command, v->report.is_error                 ? "error"
                            : v->report.success != v->contrary ? "success"
                                                               : "failure");
    if (has_op) {
        transaction_nils(c, ACKNOWLEDGE_OP - ACKNOWLEDGE_ERROR);
        codec_cstr(&c->command, v->report.compensates ? "compensate" : "action");
    }
    if (has_token) {
        codec_nil(&c->command);
        codec_uint(&c->command, v->report.token);
    }
    client_send(c);
}

static void check_flag(struct client *c, const struct result *r)
{
    char status[32], outcome[32];
    if (strcmp(client_word(r, "status", status, sizeof status), "STOPPED") != 0 &&
        strcmp(client_word(r, "outcome", outcome, sizeof outcome), "HEURISTIC") != 0)
        cluster_fail(c->world->cluster, "%s is %s without a flag, although a webhook came too late", c->xid,
                     status);
    client_done(c);
}

static void said(struct client *c, const struct result *r)
{
    struct word *v = c->script;
    const bool success = v->report.success;
    if (v->expects_flag) {
        check_flag(c, r);
        return;
    }
    if (r->code != ASSENT_OK && r->code != ASSENT_CONFLICT && r->code != ASSENT_TXN_DECIDED)
        cluster_fail(c->world->cluster, "the acknowledgement of %s/%s was refused with %d", c->xid, v->branch,
                     r->code);
    if (v->contrary && v->taken && success && r->code == ASSENT_OK)
        cluster_fail(c->world->cluster, "%s/%s was acknowledged as done, and then as failed", c->xid,
                     v->branch);
    if (v->report.is_webhook && success && !v->contrary && r->code == ASSENT_OK)
        participants_confirm_webhook(c->world, client_text(c->xid), client_text(v->branch));
    if (v->report.is_webhook && success && !v->contrary && r->code == ASSENT_TXN_DECIDED) {
        v->expects_flag = true;
        client_query(c, QUERY_TXN_STATUS, 1);
        codec_cstr(&c->command, c->xid);
        client_send(c);
        return;
    }
    const bool is_redelivered = !success && v->report.token != 0; /* often, so that a retry passes it */
    bool more = !v->contrary && client_random(c, 3) < (is_redelivered ? 2 : 1);
    v->taken = r->code == ASSENT_OK;
    v->contrary = more && client_random(c, 2) == 0 && success;
    if (more)
        client_later(c, 1 + client_random(c, 2000000), say);
    else
        client_done(c);
}

static const struct client_kind acknowledge = {"acknowledge", 0, say, said, NULL};

void client_acknowledge(struct world *w, struct assent_bytes xid, struct assent_bytes branch,
                        struct client_report report)
{
    struct client *c = client_helper(w, &acknowledge, xid);
    struct word *v = client_script(c, sizeof *v);
    size_t n = branch.size < sizeof v->branch ? branch.size : sizeof v->branch - 1;
    memcpy(v->branch, branch.base, n);
    v->report = report;
    if (!report.success && !report.compensates && asked_of(w, xid) != NULL)
        asked_of(w, xid)->causes |= CAUSE_REFUSED;
}
