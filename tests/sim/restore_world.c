/* The applications, participants and operators of assent-sim-restores. */
#include "restore_world.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/codec/bytes.h"

#define WHO          "'by':'ann','reason':'r'"
#define SECOND_PHASE "'confirmUrl':'http://p/c','cancelUrl':'http://p/x'"
#define ACTION       "'actionUrl':'http://p/a','compensateUrl':'http://p/u'"
#define SIGNING_KEY  "'signingKey':'kkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkk'"
#define PLANNED      3u /* branches of a transaction that the cluster runs */

uint32_t world_draw(struct restore_world *w, uint32_t limit)
{
    w->random = w->random * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
    return (uint32_t)(w->random >> 33) % limit;
}

int world_run_command(struct restore_world *w, uint32_t type, const char *format, ...)
{
    char members[1000], args[sizeof members + 2];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(members, sizeof members, format, arguments);
    va_end(arguments);
    (void)snprintf(args, sizeof args, "{%s}", members);
    const int code = sm_run(&w->h, type, args);
    if (w->is_traced)
        printf("%s %s: %d %s\n", command_schema(type)->name, args, code, sm_text(&w->h, "status"));
    return code;
}

bool world_read_txn(struct restore_world *w, uint32_t txn)
{
    char args[32];
    (void)snprintf(args, sizeof args, "{'xid':'t%u'}", txn);
    return sm_ask(&w->h, QUERY_TXN, args) == ASSENT_OK;
}

bool world_has_text(struct restore_world *w, const char *path, const char *text)
{
    return strcmp(sm_text(&w->h, path), text) == 0;
}

uint32_t world_parse_number(struct assent_bytes name)
{
    uint32_t number = 0;
    for (size_t i = 1; i < name.size; i++)
        number = 10 * number + (uint32_t)(name.base[i] - '0');
    return number;
}

/* ---- participants ---- */

static uint32_t add_part(struct restore_world *w, uint32_t txn)
{
    w->parts[w->part_count] = (struct part){.txn = txn};
    return w->part_count++;
}

/* A try or an action, behind its guard.  False: it is refused. */
static bool do_work(struct restore_world *w, struct part *p, bool is_try, bool may_refuse)
{
    if (p->row != ROW_NONE && p->row != ROW_ACCEPTED)
        return p->row != ROW_UNDONE;
    if (may_refuse && world_draw(w, 10) == 0) {
        p->row = ROW_UNDONE;
        return false;
    }
    p->row = is_try ? ROW_TRIED : ROW_DONE;
    p->is_reserved = is_try;
    p->effects += !is_try;
    return true;
}

static bool finish_work(struct part *p, enum sm_op op)
{
    const bool is_done = p->row == ROW_DONE;
    if (op == SM_OP_CONFIRM && p->row != ROW_TRIED)
        return is_done;
    if (op == SM_OP_CANCEL && is_done && !p->is_step)
        return false;
    p->effects += op == SM_OP_CONFIRM ? 1 : -(int)is_done;
    p->row = op == SM_OP_CONFIRM ? ROW_DONE : ROW_UNDONE;
    p->is_reserved = false;
    return true;
}

/* The query bars a local transaction that has not committed. */
static enum sm_outcome query_caller(struct part *p)
{
    if (p->row == ROW_NONE)
        p->row = ROW_UNDONE;
    return p->row == ROW_DONE ? SM_OUTCOME_SUCCESS : SM_OUTCOME_FAILURE;
}

static enum sm_outcome serve_call(struct restore_world *w, const struct app_txn *t, uint32_t part,
                                  enum sm_op op)
{
    if (op == SM_OP_QUERY)
        return query_caller(&w->parts[t->caller]);
    struct part *p = &w->parts[part];
    if (op == SM_OP_ACTION && t->kind == KIND_ACKNOWLEDGED &&
        (p->row == ROW_NONE || p->row == ROW_ACCEPTED)) {
        p->row = ROW_ACCEPTED;
        return SM_OUTCOME_ONGOING;
    }
    if (op == SM_OP_TRY || op == SM_OP_ACTION)
        return do_work(w, p, op == SM_OP_TRY, t->kind != KIND_MESSAGE) ? SM_OUTCOME_SUCCESS
                                                                       : SM_OUTCOME_FAILURE;
    return finish_work(p, op) ? SM_OUTCOME_SUCCESS : SM_OUTCOME_ERROR;
}

bool world_make_call(struct restore_world *w)
{
    struct sm_work_cursor cursor = {.size = 0};
    struct sm_work work, chosen = {.op = (enum sm_op)0};
    char branch[16] = "";
    uint32_t txn = 0;
    sm_work_begin(w->h.sm, &cursor);
    for (uint32_t seen = 1; sm_work_next(w->h.sm, &cursor, INT64_MAX - 1, &work); seen++) {
        if (world_draw(w, seen) != 0)
            continue;
        chosen = work;
        txn = world_parse_number(work.xid);
        (void)snprintf(branch, sizeof branch, "%.*s", (int)work.branch.size, (const char *)work.branch.base);
    }
    sm_work_end(w->h.sm, &cursor);
    if (chosen.op == 0)
        return false;
    const uint32_t fault =
        w->is_healed ? UINT32_MAX : world_draw(w, 6); /* 0, 1: the request or response is lost */
    enum sm_outcome outcome = SM_OUTCOME_ERROR;
    if (fault != 0)
        outcome = serve_call(w, &w->txns[txn], world_parse_number(bytes_of(branch)), chosen.op);
    (void)world_run_command(w, COMMAND_BRANCH_REPORT,
                            "'xid':'t%u','branch':'%s','op':%d,'attempt':%u,'success':false,'outcome':%d",
                            txn, branch, chosen.op, chosen.attempt, fault == 1 ? SM_OUTCOME_ERROR : outcome);
    return true;
}

/* A refusal because the saga has turned back still tells the cluster of the payment. */
static void send_webhook(struct restore_world *w, uint32_t part)
{
    struct part *p = &w->parts[part];
    const int code = world_run_command(w, COMMAND_BRANCH_ACKNOWLEDGE,
                                       "'xid':'t%u','branch':'p%u','outcome':'success'", p->txn, part);
    if (code == ASSENT_OK || code == ASSENT_TXN_DECIDED)
        (void)do_work(w, p, false, false);
}

void world_acknowledge_step(struct restore_world *w, uint32_t part)
{
    struct part *p = &w->parts[part];
    if (p->is_payment && p->row == ROW_NONE && world_draw(w, w->is_healed ? 8 : 2) == 0)
        send_webhook(w, part);
    if (p->row == ROW_ACCEPTED)
        (void)world_run_command(w, COMMAND_BRANCH_ACKNOWLEDGE, "'xid':'t%u','branch':'p%u','outcome':'%s'",
                                p->txn, part, do_work(w, p, false, true) ? "success" : "failure");
}

/* ---- applications ---- */

static bool is_driven(enum kind kind)
{
    return kind == KIND_TCC || kind == KIND_XA || kind == KIND_AT || kind == KIND_DELEGATED;
}

static void format_plan(struct restore_world *w, uint32_t txn, const char *fields, char *out, size_t size)
{
    size_t used = 0;
    for (uint32_t i = 0; i < PLANNED; i++)
        used += (size_t)snprintf(out + used, size - used, "%s{'branch':'p%u',%s}", i > 0 ? "," : "",
                                 add_part(w, txn), fields);
}

/* Before LEVEL_WAITS_COMPENSATED, a step that only waits cannot have a compensation. */
static void format_order(struct restore_world *w, uint32_t txn, char *out, size_t size)
{
    const uint32_t first = add_part(w, txn), payment = add_part(w, txn), last = add_part(w, txn);
    const bool has_refund = world_draw(w, 2) == 0 && sm_level(w->h.sm) >= LEVEL_WAITS_COMPENSATED;
    w->parts[payment].is_payment = true;
    (void)snprintf(out, size,
                   "'onFailure':'compensate','steps':[{'branch':'p%u'," ACTION "},"
                   "{'branch':'p%u','acknowledgeMs':%u%s},{'branch':'p%u'," ACTION "}]",
                   first, payment, 5 + world_draw(w, 60), has_refund ? ",'compensateUrl':'http://p/u'" : "",
                   last);
}

static uint32_t choose_parent(struct restore_world *w, enum kind kind)
{
    if (w->txn_count == 0 || kind == KIND_DELEGATED || kind == KIND_MESSAGE || kind == KIND_WORKFLOW ||
        kind == KIND_ROW)
        return NO_PARENT;
    const uint32_t parent = world_draw(w, w->txn_count);
    return is_driven(w->txns[parent].kind) ? parent : NO_PARENT;
}

static int submit_txn(struct restore_world *w, uint32_t txn, const char *head)
{
    char plan[600];
    switch (w->txns[txn].kind) {
    case KIND_EXECUTED:
        format_plan(w, txn, "'tryUrl':'http://p/t'," SECOND_PHASE, plan, sizeof plan);
        return world_run_command(w, COMMAND_TXN_BEGIN, "%s,'execute':true,'branches':[%s]", head, plan);
    case KIND_SAGA:
    case KIND_ACKNOWLEDGED:
        format_plan(w, txn, w->txns[txn].kind == KIND_SAGA ? ACTION : ACTION ",'acknowledgeMs':200", plan,
                    sizeof plan);
        return world_run_command(w, COMMAND_SAGA_SUBMIT,
                                 "%s,'onFailure':'compensate','concurrent':%s,'steps':[%s]", head,
                                 world_draw(w, 2) == 0 ? "true" : "false", plan);
    case KIND_WAITING:
        format_order(w, txn, plan, sizeof plan);
        return world_run_command(w, COMMAND_SAGA_SUBMIT, "%s,%s", head, plan);
    case KIND_ROW:
        if (w->database_tag == 0)
            return ASSENT_NOT_FOUND;
        format_order(w, txn, w->txns[txn].row.saga, sizeof w->txns[txn].row.saga);
        w->txns[txn].row.state = OUTBOX_ROW_READY;
        return ASSENT_OK;
    case KIND_MESSAGE:
        w->txns[txn].caller = add_part(w, txn);
        format_plan(w, txn, "'actionUrl':'http://p/a'", plan, sizeof plan);
        return world_run_command(w, COMMAND_MESSAGE_PREPARE, "%s,'queryUrl':'http://p/q','steps':[%s]", head,
                                 plan);
    case KIND_WORKFLOW:
        return world_run_command(w, COMMAND_WORKFLOW_PREPARE, "'xid':'t%u','name':'trip'", txn);
    default:
        if (w->txns[txn].kind == KIND_DELEGATED) {
            w->txns[txn].caller = add_part(w, txn);
            w->txns[txn].announces = sm_level(w->h.sm) >= LEVEL_ANNOUNCED_QUERIES && world_draw(w, 4) != 0;
        }
        return world_run_command(w, COMMAND_TXN_BEGIN, "%s,'mode':'%s'", head,
                                 w->txns[txn].kind == KIND_XA   ? "XA"
                                 : w->txns[txn].kind == KIND_AT ? "AT"
                                                                : "TCC");
    }
}

void world_begin_txn(struct restore_world *w)
{
    char head[96];
    const uint32_t txn = w->txn_count, part_count = w->part_count;
    if (txn == WORLD_TXNS_MAX || part_count + PLANNED + 1 > WORLD_PARTS_MAX)
        return;
    const enum kind kind = (enum kind)world_draw(w, KIND_NR);
    w->txns[txn] = (struct app_txn){.kind = kind, .parent = choose_parent(w, kind)};
    const int size = snprintf(head, sizeof head, "'xid':'t%u','timeoutMs':%u", txn, 50 + world_draw(w, 400));
    if (w->txns[txn].parent != NO_PARENT)
        (void)snprintf(head + size, sizeof head - (size_t)size, ",'parent':'t%u'", w->txns[txn].parent);
    if (submit_txn(w, txn, head) == ASSENT_OK)
        w->txn_count++;
    else
        w->part_count = part_count;
}

static int register_step(struct restore_world *w, uint32_t txn, struct app_txn *owner)
{
    char query[160] = "";
    if (owner->announces)
        (void)snprintf(query, sizeof query,
                       ",'callerBranch':'p%u','queryUrl':'http://p/q','queryPayload':{},"
                       "'querySigningKey':'%032d'",
                       owner->caller, 0);
    const int code =
        world_run_command(w, COMMAND_TXN_STEP,
                          "'xid':'t%u','branch':'p%u','step':'s','cancelUrl':'http://p/x'," SIGNING_KEY "%s",
                          txn, w->part_count, query);
    owner->is_announced |= code == ASSENT_OK && !world_has_text(w, "callerBranch", "");
    return code;
}

/* A declared step belongs to the outermost transaction.  It has its effect at once, as in a saga. */
static void add_branch(struct restore_world *w, uint32_t txn)
{
    uint32_t top = txn;
    while (w->txns[top].parent != NO_PARENT)
        top = w->txns[top].parent;
    const bool is_step = world_draw(w, 3) == 0 || (w->txns[top].announces && world_draw(w, 2) == 0);
    const int code = is_step
                         ? register_step(w, txn, &w->txns[top])
                         : world_run_command(w, COMMAND_TXN_BRANCH,
                                             "'xid':'t%u','branch':'p%u'," SECOND_PHASE, txn, w->part_count);
    if (code != ASSENT_OK)
        return;
    struct part *p = &w->parts[add_part(w, is_step ? top : txn)];
    p->is_step = is_step;
    w->txns[txn].has_failed |= !do_work(w, p, !is_step, true);
}

static void commit_locally(struct restore_world *w, uint32_t txn)
{
    const uint32_t caller = w->txns[txn].caller;
    const bool has_committed = do_work(w, &w->parts[caller], false, true);
    if (world_draw(w, 2) == 0)
        (void)world_run_command(w, COMMAND_TXN_CONCLUDE, "'xid':'t%u','branch':'p%u','committed':%s", txn,
                                caller, has_committed ? "true" : "false");
}

static void delegate_decision(struct restore_world *w, uint32_t txn)
{
    if (world_run_command(w, COMMAND_TXN_DELEGATE,
                          "'xid':'t%u','branch':'p%u','queryUrl':'http://p/q'," SIGNING_KEY, txn,
                          w->txns[txn].caller) == ASSENT_OK)
        commit_locally(w, txn);
}

/* The caller neither asks for the status, nor learns of others' rollbacks or of nested transactions. */
static void run_announced(struct restore_world *w, uint32_t txn, bool may_continue)
{
    const struct app_txn *t = &w->txns[txn];
    if (w->parts[t->caller].row != ROW_NONE)
        return;
    if (may_continue && world_draw(w, 2) == 0) {
        add_branch(w, txn);
    } else if (world_draw(w, 6) == 0) {
        (void)world_run_command(w, COMMAND_TXN_ROLLBACK, "'xid':'t%u'", txn);
    } else if (t->has_failed || world_draw(w, 6) == 0) {
        w->parts[t->caller].row = ROW_UNDONE;
        (void)world_run_command(w, COMMAND_TXN_ROLLBACK, "'xid':'t%u','callerBranch':'p%u'", txn, t->caller);
    } else {
        commit_locally(w, txn);
    }
}

/* A run knows only the steps that the cluster has recorded, and undoes those when it fails. */
static void run_workflow(struct restore_world *w, uint32_t txn, bool may_continue)
{
    if (may_continue) {
        if (world_run_command(w, COMMAND_WORKFLOW_STEP,
                              "'xid':'t%u','branch':'p%u','op':'action','status':'SUCCEEDED'", txn,
                              w->part_count) == ASSENT_OK)
            (void)do_work(w, &w->parts[add_part(w, txn)], false, false);
        return;
    }
    const bool fails = world_draw(w, 2) == 0;
    for (uint32_t i = 0; fails && i < sm_count(&w->h, "steps"); i++) {
        char path[32];
        (void)snprintf(path, sizeof path, "steps.%u.branch", i);
        (void)finish_work(&w->parts[strtoul(sm_text(&w->h, path) + 1, NULL, 10)], SM_OP_COMPENSATE);
    }
    (void)world_run_command(w, COMMAND_WORKFLOW_END, "'xid':'t%u','status':'%s'", txn,
                            fails ? "FAILED" : "SUCCEEDED");
}

void world_run_application(struct restore_world *w, uint32_t txn)
{
    const struct app_txn *t = &w->txns[txn];
    const bool may_continue = w->part_count < WORLD_PARTS_MAX && world_draw(w, 3) != 0;
    if (t->is_announced) {
        run_announced(w, txn, may_continue);
        return;
    }
    if (!world_read_txn(w, txn) || !world_has_text(w, "status", "ACTIVE"))
        return;
    if (t->kind == KIND_WORKFLOW) {
        run_workflow(w, txn, may_continue);
    } else if (t->kind == KIND_MESSAGE) {
        if (do_work(w, &w->parts[t->caller], false, true))
            (void)world_run_command(w, COMMAND_MESSAGE_SUBMIT, "'xid':'t%u'", txn);
    } else if (may_continue) {
        add_branch(w, txn);
    } else if (t->has_failed || world_draw(w, 6) == 0) {
        (void)world_run_command(w, COMMAND_TXN_ROLLBACK, "'xid':'t%u'", txn);
    } else if (t->kind == KIND_DELEGATED) {
        delegate_decision(w, txn);
    } else {
        (void)world_run_command(w, COMMAND_TXN_COMMIT, "'xid':'t%u'", txn);
    }
}

/* ---- operators ---- */

/* The operator brings the data to the state that the call would have left. */
static void skip_by_hand(struct restore_world *w, uint32_t txn)
{
    char path[32];
    const uint32_t branches = sm_count(&w->h, "branches");
    const bool undoes = world_has_text(w, "stands", "ROLLING_BACK");
    if (branches == 0 || w->txns[txn].kind == KIND_WORKFLOW)
        return;
    (void)snprintf(path, sizeof path, "branches.%u.branch", world_draw(w, branches));
    const uint32_t part = world_parse_number(bytes_of(sm_text(&w->h, path)));
    if (world_run_command(w, COMMAND_TXN_ACT, "'xid':'t%u','act':'skip','branch':'p%u'," WHO, txn, part) !=
        ASSENT_OK)
        return;
    w->parts[part].effects = undoes ? 0 : 1;
    w->parts[part].is_reserved = false;
}

/* After a restore the operator knows nothing, and may settle a transaction in any way. */
void world_run_operator(struct restore_world *w, uint32_t txn)
{
    static const char *const decisions[] = {"commit", "rollback", "continue"};
    static const char *const acts[] = {"pause", "resume", "resume", "retry", "back"};
    if (!world_read_txn(w, txn))
        return;
    const uint32_t choice = world_draw(w, 20);
    if (world_has_text(w, "outcome", "IN_DOUBT"))
        (void)world_run_command(w, COMMAND_TXN_ACT, "'xid':'t%u','act':'settle','decision':'%s'," WHO, txn,
                                decisions[world_draw(w, 3)]);
    else if (choice == 0)
        (void)world_run_command(w, COMMAND_TXN_ACT, "'xid':'t%u','act':'force'," WHO, txn);
    else if (choice < 10)
        skip_by_hand(w, txn);
    else if (choice % 5 != 4 ||
             w->txns[txn].kind != KIND_MESSAGE) /* only its sender knows that it may turn back */
        (void)world_run_command(w, COMMAND_TXN_ACT, "'xid':'t%u','act':'%s'," WHO, txn, acts[choice % 5]);
}
