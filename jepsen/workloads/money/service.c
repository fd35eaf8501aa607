/* The participant of TCC and sagas: instances of one service that share the two databases and use the
 * product's guard as docs/modes/participants.md shows it.  By chance an instance fails, works late or loses
 * its answer
 * (stub.h), so calls repeat and overtake each other. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "assent/guard.h"
#include "money.h"

#define TROUBLE 8 /* calls of a thousand */
#define TABLE   "service_branch"

/* What each operation does to the balance and to the reservation, in units of the branch's amount. */
static const struct {
    const char *op;
    int amount, reserved;
} effects[] = {{"try", 0, 1}, {"confirm", 1, -1}, {"cancel", 0, -1}, {"action", 1, 0}, {"compensate", -1, 0}};

/* The HTTP status. */
static unsigned run_guarded(struct database *d, struct assent_guard_call *call, struct entry entry)
{
    struct assent_guard_result result = {0};
    const int64_t amount = entry.amount;
    for (size_t i = 0; i < sizeof effects / sizeof effects[0]; i++) {
        if (strcmp(effects[i].op, call->op) != 0)
            continue;
        entry.amount = effects[i].amount * amount;
        entry.reserved = effects[i].reserved * amount;
    }
    void *c = database_acquire(d);
    int rc = ASSENT_UNREACHABLE;
    call->table = TABLE;
    if (c != NULL && database_run(d, c, NULL, "begin") == 0)
        rc = database_kind(d) == DATABASE_MARIADB ? assent_guard_mariadb_branch(c, call, &result)
                                                  : assent_guard_pq_branch(c, call, &result);
    if (result.verdict == ASSENT_GUARD_MISSING) { /* a failover has lost the action */
        database_release(d, c, database_run(d, c, NULL, "rollback") == 0);
        return (unsigned)assent_guard_http(rc, &result);
    }
    enum database_answer answer = rc == ASSENT_OK ? DATABASE_DONE : DATABASE_UNKNOWN;
    if (rc == ASSENT_OK && result.verdict == ASSENT_GUARD_RUN)
        answer = ledger_book(d, c, &entry);
    const bool ended = answer != DATABASE_UNKNOWN &&
                       database_run(d, c, NULL, answer == DATABASE_DONE ? "commit" : "rollback") == 0;
    database_release(d, c, ended);
    return !ended ? 503 : answer == DATABASE_REFUSED ? 409 : (unsigned)assent_guard_http(rc, &result);
}

static unsigned serve_call(void *user, const struct stub_call *c)
{
    struct money *m = user;
    struct assent_guard_call call;
    const struct entry entry = {json_string_value(json_object_get(c->body, "name")),
                                (int)json_integer_value(json_object_get(c->body, "account")),
                                json_integer_value(json_object_get(c->body, "amount")), 0};
    if (entry.transfer == NULL || assent_guard_call_headers(&call, stub_header, c->request) != ASSENT_OK)
        return 400;
    return run_guarded(m->banks.databases[strcmp(c->branch, bank_names[0]) != 0], &call, entry);
}

bool services_try(const struct transfer *t, int bank, const json_t *begun)
{
    struct assent_guard_call call;
    const char *incarnation = json_string_value(json_object_get(begun, "incarnation"));
    if (assent_guard_call_init(&call, "tcc", json_string_value(t->xid), bank_names[bank], "try") !=
            ASSENT_OK ||
        assent_guard_call_identify(&call, incarnation) != ASSENT_OK)
        return false;
    return run_guarded(t->money->banks.databases[bank], &call, t->half[bank]) == 200;
}

json_t *services_branch(const struct transfer *t, int bank, const char *first, const char *second)
{
    const uint32_t n = t->money->environment->instances, one = (uint32_t)t->half[bank].account % n;
    return json_pack("{s:s,s:s+,s:s+,s:{s:s,s:i,s:I}}", "branch", bank_names[bank], first,
                     stub_base(t->money->services[one]), "/first", second,
                     stub_base(t->money->services[(one + 1) % n]), "/second", "payload", "name", t->name,
                     "account", t->half[bank].account, "amount", (json_int_t)t->half[bank].amount);
}

bool services_open(struct money *m)
{
    bool made = true;
    for (int i = 0; i < BANKS && made; i++) {
        struct assent_guard_result result;
        struct database *d = m->banks.databases[i];
        void *c = database_acquire(d);
        made = c != NULL && (i == DATABASE_MARIADB
                                 ? assent_guard_mariadb_create(c, "service_barrier", TABLE, &result)
                                 : assent_guard_pq_create(c, "service_barrier", TABLE, &result)) == ASSENT_OK;
        database_release(d, c, made);
    }
    for (uint32_t i = 0; i < m->environment->instances; i++) {
        m->services[i] = stub_open(m->banks.run, TROUBLE, NULL, m);
        stub_serves(m->services[i], serve_call);
    }
    return made;
}

void services_close(struct money *m)
{
    for (uint32_t i = 0; i < MONEY_INSTANCES; i++)
        stub_close(m->services[i]);
}
