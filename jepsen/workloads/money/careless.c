/* A careless operator, who applies any command to any transaction at any moment, and the colleague who
 * cleans up after him as the manual says.  Both work in the default namespace.
 *
 * Both record {name: [command, error, status, outcome]}, with what the cluster reported afterwards. */
#include <stdio.h>
#include <string.h>

#include "money.h"

#define RECENT      32 /* transfers, of which most are still open */
#define TRIES       4  /* commands on one transaction, until one is accepted */
#define BACK_OFF_MS 200
#define STUCK_MS    12000 /* beyond MONEY_LIFE_MS */

enum target {
    TARGET_ONE,    /* /transaction/XID/VERB */
    TARGET_EITHER, /* the same, or /transactions/VERB with a filter */
    TARGET_BODY    /* a client's command, also in assentctl: /transaction/VERB with the xid in the body */
};

static const struct command {
    const char *verb, *decision;
    enum target target;
    bool takes_branch;
} commands[] = {
    {"retry", NULL, TARGET_EITHER, false},        {"pause", NULL, TARGET_EITHER, false},
    {"resume", NULL, TARGET_EITHER, false},       {"back", NULL, TARGET_EITHER, false},
    {"force", NULL, TARGET_EITHER, false},        {"skip", NULL, TARGET_ONE, true},
    {"correct", NULL, TARGET_ONE, true},          {"settle", "commit", TARGET_EITHER, false},
    {"settle", "rollback", TARGET_EITHER, false}, {"settle", "continue", TARGET_EITHER, false},
    {"settle", "reviewed", TARGET_EITHER, false}, {"commit", NULL, TARGET_BODY, false},
    {"rollback", NULL, TARGET_BODY, false},       {"finished", NULL, TARGET_BODY, false},
    {"resolve", NULL, TARGET_BODY, false},        {"acknowledge", NULL, TARGET_BODY, true},
};

static const char *get_text(const json_t *object, const char *name)
{
    const char *text = json_string_value(json_object_get(object, name));
    return text != NULL ? text : "";
}

static uint32_t draw(struct money *m, uint32_t n)
{
    pthread_mutex_lock(&m->banks.run->lock);
    const uint32_t drawn = (uint32_t)run_random(m->banks.run, n);
    pthread_mutex_unlock(&m->banks.run->lock);
    return drawn;
}

/* Gives the response's data; NULL: the request has failed. */
static json_t *get(const struct sut_node *node, const char *path)
{
    struct http_answer a;
    http_ask_in("", node->base, "GET", path, NULL, NULL, ASK_MS, true, &a);
    json_t *data = a.outcome == HTTP_DONE ? json_incref(a.data) : NULL;
    http_close(&a);
    return data;
}

static void record(struct money *m, const char *xid, json_t *row, json_t *records)
{
    json_t *name = money_find_name(m, "", xid);
    if (name != NULL)
        json_object_set(records, json_string_value(name), row);
    json_decref(name);
    json_decref(row);
}

static json_t *make_body(struct money *m, const struct command *c, const char *xid)
{
    json_t *body = c->target == TARGET_BODY ? json_pack("{s:s}", "xid", xid)
                                            : json_pack("{s:s,s:s,s:s*}", "by", "careless", "reason",
                                                        "why not", "decision", c->decision);
    if (c->takes_branch)
        json_object_set_new(body, "branch", json_string(bank_names[draw(m, BANKS)]));
    if (strcmp(c->verb, "acknowledge") == 0)
        json_object_set_new(body, "outcome", json_string(draw(m, 2) == 0 ? "success" : "failure"));
    else if (strcmp(c->verb, "correct") == 0) /* no coordinator could tell that a payload is wrong */
        json_object_set_new(body, "url", json_sprintf("%s/corrected", stub_base(m->services[0])));
    else if (c->target != TARGET_BODY && draw(m, 4) == 0)
        json_object_set_new(body, "override", json_true());
    return body;
}

/* False: it was refused. */
static bool apply_command(struct money *m, const struct sut_node *node, const struct command *c,
                          const char *xid, json_t *records)
{
    char path[256];
    struct http_answer a;
    json_t *body = make_body(m, c, xid), *name = money_find_name(m, "", xid);
    const bool bulk = c->target == TARGET_EITHER && name != NULL && draw(m, 3) == 0;
    if (bulk)
        json_object_set(body, "businessKey", name);
    if (bulk || c->target == TARGET_BODY)
        snprintf(path, sizeof path, "/api/v1/transaction%s/%s", bulk ? "s" : "", c->verb);
    else
        snprintf(path, sizeof path, "/api/v1/transaction/%s/%s", xid, c->verb);
    http_ask_in("", node->base, "POST", path, NULL, body, ASK_MS, false, &a);
    const char *error =
        a.outcome == HTTP_UNKNOWN ? CARELESS_UNKNOWN
        : a.outcome != HTTP_DONE || (bulk && json_integer_value(json_object_get(a.data, "acted")) == 0)
            ? "refused"
            : "";
    snprintf(path, sizeof path, "/api/v1/transaction/status/%s", xid);
    json_t *now = error[0] != 0 ? NULL : bulk ? get(node, path) : json_incref(a.data);
    record(m, xid,
           json_pack("[s+,s,s,s]", c->verb, c->decision != NULL ? c->decision : "",
                     error[0] == 0 && now == NULL ? CARELESS_UNKNOWN : error, get_text(now, "status"),
                     get_text(now, "outcome")),
           records);
    http_close(&a);
    json_decref(now);
    json_decref(name);
    json_decref(body);
    return strcmp(error, "refused") != 0;
}

/* Mostly one in doubt or another unfinished one; otherwise a flagged or a recent one.  True: in doubt. */
static bool choose_xid(struct money *m, const struct sut_node *node, char *xid, size_t size)
{
    const uint32_t luck = draw(m, 16), back = draw(m, RECENT);
    json_t *page = luck > 1 ? get(node, "/api/v1/transactions?outcome=IN_DOUBT") : NULL;
    if (luck > 0 && json_array_size(json_object_get(page, "transactions")) == 0) {
        json_decref(page);
        page = get(node, luck == 1 ? "/api/v1/transactions?outcome=HEURISTIC,UNVERIFIED"
                                   : "/api/v1/transactions?olderThanMs=1");
    }
    const json_t *rows = json_object_get(page, "transactions");
    const json_t *row =
        json_array_get(rows, json_array_size(rows) > 0 ? draw(m, (uint32_t)json_array_size(rows)) : 0);
    const char *listed = get_text(row, "xid");
    const bool in_doubt = strcmp(get_text(row, "outcome"), "IN_DOUBT") == 0;
    pthread_mutex_lock(&m->banks.run->lock);
    if (listed[0] != 0 && strchr(listed, '/') == NULL)
        snprintf(xid, size, "%s", listed);
    else
        snprintf(xid, size, "%s%u", m->environment->tenants[0].prefix,
                 m->xids > back ? m->xids - back - 1 : 0);
    pthread_mutex_unlock(&m->banks.run->lock);
    json_decref(page);
    return in_doubt;
}

void careless_act(struct money *m, const struct sut_node *node, struct op *done)
{
    char xid[160];
    const bool in_doubt = choose_xid(m, node, xid, sizeof xid);
    done->type = OP_OK;
    done->value = json_object();
    for (int i = 0; i < TRIES; i++) {
        const struct command *c;
        do /* hardly anything else is accepted in doubt */
            c = &commands[draw(m, sizeof commands / sizeof commands[0])];
        while (in_doubt && i > 0 && c->decision == NULL);
        if (apply_command(m, node, c, xid, done->value))
            return;
    }
    nap_ms(BACK_OFF_MS);
}

/* ---- cleaning up ---- */

static void apply_to_listed(struct money *m, const struct sut_node *node, const char *filter,
                            const char *verb, json_t *records)
{
    char path[128];
    size_t i;
    const json_t *row;
    snprintf(path, sizeof path, "/api/v1/transactions?limit=1000&%s", filter);
    json_t *page = get(node, path);
    json_array_foreach(json_object_get(page, "transactions"), i, row)
    {
        const char *error = get_text(row, "lastError");
        /* A service that refuses a confirm or a cancel does so for ever; all else must end by itself. */
        if (strcmp(get_text(row, "outcome"), "IN_DOUBT") != 0 &&
            (strcmp(verb, "force") != 0 || strstr(error, "409") != NULL))
            (void)apply_command(m, node, &(struct command){verb, NULL, TARGET_ONE, false},
                                get_text(row, "xid"), records);
    }
    json_decref(page);
}

/* The branches of a stopped transaction keep their locks until an operator ends them. */
static void end_stopped_branches(struct money *m, const struct sut_node *node, int bank, json_t *records)
{
    char path[128];
    size_t i;
    const json_t *row;
    snprintf(path, sizeof path, "/api/v1/resource/%s/prepared", bank_resources[bank]);
    json_t *listing = get(node, path);
    snprintf(path, sizeof path, "/api/v1/resource/%s/at/release", bank_resources[bank]);
    json_array_foreach(json_object_get(listing, "prepared"), i, row)
    {
        struct database *d = m->banks.databases[bank];
        struct op step = {.type = OP_INFO};
        if (strcmp(get_text(row, "status"), "STOPPED") != 0)
            continue;
        record(m, get_text(row, "xid"), json_pack("[s,s,s,s]", "clean", "", "STOPPED", ""), records);
        if (strcmp(get_text(row, "mode"), "AT") == 0) {
            (void)banks_ask(node, "POST", path,
                            json_pack("{s:s,s:s,s:s}", "preparedId", get_text(row, "preparedId"), "by",
                                      "jepsen", "reason", "stopped"),
                            &step);
            json_decref(step.value);
            continue;
        }
        void *c = database_acquire(d);
        database_release(
            d, c, c != NULL && database_xa(d, c, DATABASE_XA_ROLLBACK, get_text(row, "preparedId")) == 0);
    }
    json_decref(listing);
}

void careless_clean_up(struct money *m, const struct sut_node *node, json_t *records)
{
    char filter[64];
    snprintf(filter, sizeof filter, "failing=true&olderThanMs=%d", STUCK_MS);
    apply_to_listed(m, node, "status=SUSPENDED", "resume", records);
    apply_to_listed(m, node, filter, "force", records);
    for (int bank = 0; bank < BANKS; bank++)
        end_stopped_branches(m, node, bank, records);
}
