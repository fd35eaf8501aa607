/* Subscriptions (subscription.h) in the cluster.  Each callback starts a run, which may die at any point. */
#include <stdio.h>
#include <stdlib.h>

#include "assent/error.h"
#include "clients.h"
#include "common/codec/bytes.h"
#include "common/codec/level.h"
#include "subscription.h"
#include "tests/lib/sm_harness.h"

#define SUBSCRIPTION_SEEDS 7000u
#define SUBSCRIPTIONS      6u

static struct subscription *find_subscription(struct world *w, const uint8_t *xid)
{
    struct subscription *all = clients_room(w, &client_subscription, SUBSCRIPTIONS * sizeof *all);
    const uint32_t number = xid[sizeof "plan" - 1] - (uint32_t)'0';
    all[number].number = number;
    return &all[number];
}

static void send_request(struct client *c)
{
    struct subscriber *who = c->script;
    struct subscription_request request;
    if ((who->is_run && c->world->chaos && client_random(c, 20) == 0) ||
        !subscription_make_request(find_subscription(c->world, (const uint8_t *)c->xid), who,
                                   (uint32_t)client_random(c, UINT32_MAX), &request)) {
        client_done(c);
        return;
    }
    (request.is_query ? client_query : client_head)(c, request.type, 0);
    const struct command_session session = {.kind = SESSION_KEY, .key = client_text(c->key)};
    (void)sm_encode(&c->command, request.is_query, request.type,
                    request.is_query ? &(struct command_session){.kind = SESSION_NONE} : &session,
                    request.args);
    client_send(c);
}

static void take_result(struct client *c, const struct result *r)
{
    struct subscriber *who = c->script;
    struct subscription *s = find_subscription(c->world, (const uint8_t *)c->xid);
    if (r->code != ASSENT_OK && r->code != ASSENT_CONFLICT && r->code != ASSENT_TXN_DECIDED &&
        (r->code != ASSENT_TXN_NOT_FOUND || !who->is_run))
        cluster_fail(c->world->cluster, "request %d for %s was refused with %d", who->sent, c->xid, r->code);
    if (!subscription_take_result(s, who, r))
        client_done(c);
    else if (client_random(c, who->is_run ? 20 : 3) == 0) /* a slow run meets a later month */
        client_later(c, client_random(c, 600'000), send_request);
    else
        client_later(c, client_delay_us(c), send_request);
}

static void begin_run(struct client *c)
{
    client_later(c, client_delay_us(c), send_request);
}

static const struct client_kind subscription_run = {"subscription-run", 0, begin_run, take_result, nullptr};

const char *client_serve_subscription(struct world *w, const struct sim_call *call)
{
    if (!bytes_equal(call->url, bytes_of(SUBSCRIPTION_URL)))
        return nullptr;
    if (bytes_equal(call->op, bytes_of("callback"))) {
        struct subscriber *run = client_script(client_helper(w, &subscription_run, call->xid), sizeof *run);
        run->is_run = true;
    } else if (!subscription_serve(find_subscription(w, call->xid.base), call->xid, call->branch, call->op)) {
        return "{\"step\":\"absent\"}";
    }
    return "{\"step\":\"done\"}";
}

static void check_out(struct client *c)
{
    const uint32_t leader = cluster_leader(c->world->cluster);
    const struct sm *sm = leader != 0 ? c->world->nodes[leader].sm : nullptr;
    if (sm == nullptr || sm_level(sm) < LEVEL_PROCESS_COMMITS)
        client_done(c);
    else
        send_request(c);
}

static void begin_customer(struct client *c)
{
    (void)client_script(c, sizeof(struct subscriber));
    client_later(c, client_random(c, 1000 * (uint64_t)c->world->knobs.chaos_ms + 1), check_out);
}

void client_start_subscriptions(struct world *w)
{
    char xid[XID_BYTES];
    for (uint32_t i = 0; i < SUBSCRIPTIONS && w->knobs.seed >= SUBSCRIPTION_SEEDS; i++) {
        (void)snprintf(xid, sizeof xid, "plan%u", i);
        (void)client_helper(w, &client_subscription, bytes_of(xid));
    }
}

static const char *judge_subscriptions(struct world *w, char *why, size_t size)
{
    const uint32_t leader = cluster_leader(w->cluster);
    for (uint32_t i = 0; i < SUBSCRIPTIONS && leader != 0; i++) {
        char xid[XID_BYTES];
        struct codec_writer query;
        struct codec_arena arena;
        struct result r;
        (void)snprintf(xid, sizeof xid, "plan%u", i);
        codec_writer_init(&query);
        command_begin(&query, QUERY_PROCESS, &(struct command_session){.kind = SESSION_NONE}, 1);
        codec_cstr(&query, xid);
        codec_arena_init(&arena);
        const bool exists = clients_ask(w, leader, &query, &arena, &r) && r.code == ASSENT_OK;
        const char *fault =
            subscription_find_fault(find_subscription(w, (const uint8_t *)xid), exists ? r.data : nullptr);
        if (fault == nullptr && exists && codec_get(r.data, "outcome") != nullptr)
            fault = "it is flagged";
        codec_arena_close(&arena);
        if (fault != nullptr) {
            (void)snprintf(why, size, "process %s: %s", xid, fault);
            return why;
        }
    }
    return nullptr;
}

const struct client_kind client_subscription = {"subscription", 0, begin_customer, take_result,
                                                judge_subscriptions};
