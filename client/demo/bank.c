/* assent-demo bank: a participant with money.
 *
 *   POST /reserve     {"xid","branch","account","amount"}: the try, called by the application;
 *                     "incarnation" too if the begin has answered one
 *   POST /confirm, POST /cancel
 *                     called by the coordinator: Assent-Xid, Assent-Branch, Assent-Token
 *   POST /action      {"account","amount"}: moves the money at once; called by the coordinator,
 *                     or by an application that adds "xid", "branch" and "incarnation"
 *   POST /compensate  takes it back
 *   POST /pay         as /action, and responds with a "paymentId"
 *   POST /refund      the compensation of a step with keepResult: refunds by {"result":{"paymentId"}}
 *   POST /payment     {"paymentId"}: responds with "refunded"
 *   POST /query       did the action of the branch happen?  200, or 409, and then it never will
 *
 * Amounts are cents, negative off the account. */
#include <stdlib.h>

#include "client/demo/demo.h"
#include "client/demo/service.h"

static struct service_reply reserve(const struct service_call *call)
{
    struct service_branch b;
    const char *account = json_string_value(json_object_get(call->body, "account"));
    const json_t *amount = json_object_get(call->body, "amount");
    char why[128] = "";
    if (!service_name_ok(account) || !json_is_integer(amount) || !service_find_branch(call, "try", true, &b))
        return service_failed(
            400,
            "xid, branch, account: texts; amount: a number of cents; incarnation: as the begin returned it");
    return service_outcome(ledger_reserve(call->service->ledger, b.xid, b.name, account,
                                          json_integer_value(amount), why, sizeof(why)),
                           why);
}

static struct service_reply confirm(const struct service_call *call)
{
    return service_settle(call, LEDGER_CONFIRM);
}

static struct service_reply cancel(const struct service_call *call)
{
    return service_settle(call, LEDGER_CANCEL);
}

static struct service_reply action(const struct service_call *call)
{
    return service_act(call, json_string_value(json_object_get(call->body, "account")),
                       json_integer_value(json_object_get(call->body, "amount")));
}

static struct service_reply compensate(const struct service_call *call)
{
    return service_settle(call, LEDGER_COMPENSATE);
}

/* A repeated call returns the same id: the coordinator may have lost the first response. */
static struct service_reply pay(const struct service_call *call)
{
    struct service_branch b;
    struct ledger_payment payment;
    struct service_reply reply = action(call);
    if (reply.status != 200 || !service_find_branch(call, "action", call->xid == NULL, &b))
        return reply;
    ledger_issue_payment(call->service->ledger, b.xid, b.name, &payment);
    json_decref(reply.body);
    return (struct service_reply){200, json_pack("{s:s}", "paymentId", payment.id)};
}

static struct service_reply refund(const struct service_call *call)
{
    const char *id = json_string_value(json_object_get(json_object_get(call->body, "result"), "paymentId"));
    struct ledger *ledger = call->service->ledger;
    struct ledger_payment payment;
    char why[128] = "";
    if (id == NULL) /* the response to the action never arrived, so only the guard knows what it did */
        return compensate(call);
    if (call->token == NULL)
        return service_failed(400, "the header Assent-Token is needed");
    if (!ledger_find_payment(ledger, id, &payment))
        return service_failed(404, "no such payment");
    enum ledger_outcome outcome = ledger_settle(ledger, LEDGER_COMPENSATE, payment.xid, payment.branch,
                                                strtoull(call->token, NULL, 10), why, sizeof(why));
    if (outcome != LEDGER_REFUSED) {
        payment.refunded = true;
        ledger_update_payment(ledger, &payment);
    }
    return service_outcome(outcome, why);
}

static struct service_reply show_payment(const struct service_call *call)
{
    const char *id = json_string_value(json_object_get(call->body, "paymentId"));
    struct ledger_payment payment;
    if (id == NULL || !ledger_find_payment(call->service->ledger, id, &payment))
        return service_failed(404, "no such payment");
    return (struct service_reply){200,
                                  json_pack("{s:s, s:b}", "paymentId", id, "refunded", payment.refunded)};
}

static struct service_reply query(const struct service_call *call)
{
    char why[128] = "";
    struct service_branch b;
    if (!service_find_branch(call, "query", false, &b))
        return service_failed(400, "the headers Assent-Xid and Assent-Branch are needed");
    return service_outcome(ledger_ask(call->service->ledger, b.xid, b.name, why, sizeof(why)), why);
}

static const struct service_route routes[] = {
    {"POST", "/reserve", LEDGER_TRY, reserve},
    {"POST", "/confirm", LEDGER_CONFIRM, confirm},
    {"POST", "/cancel", LEDGER_CANCEL, cancel},
    {"POST", "/action", LEDGER_ACTION, action},
    {"POST", "/compensate", LEDGER_COMPENSATE, compensate},
    {"POST", "/pay", LEDGER_ACTION, pay},
    {"POST", "/refund", LEDGER_COMPENSATE, refund},
    {"POST", "/payment", (enum ledger_op)0, show_payment},
    {"POST", "/query", (enum ledger_op)0, query},
};

int bank_main(int argc, char **argv)
{
    struct service s = {
        .kind = "bank", .unit = "cents", .routes = routes, .routes_n = sizeof(routes) / sizeof(routes[0])};
    return service_main(&s, argc, argv);
}
