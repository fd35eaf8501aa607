/* One transaction with its branches, as GET /transaction/{xid} shows it. */
#include "common/codec/text.h"
#include "statemachine/shared/archive_lookup.h"
#include "statemachine/shared/audit.h"
#include "statemachine/transactions/database.h"
#include "statemachine/transactions/delivery/content.h"
#include "statemachine/transactions/history.h"
#include "statemachine/transactions/kind.h"
#include "statemachine/transactions/result.h"
#include "statemachine/transactions/story.h"
#include "statemachine/transactions/txn_incarnation.h"
#include "statemachine/transactions/txn_index.h"
#include "statemachine/transactions/whole.h"

/* A transaction's answer holds this much of its branches; 10,000 branches with payloads would
 * not fit a frame. */
#define SHOWN_BYTES_MAX (3u * 1024 * 1024)

static_assert(SHOWN_BYTES_MAX + 2 * ASSENT_PAYLOAD_BYTES_MAX < ASSENT_FRAME_BYTES_MAX,
              "an answer fits a frame");

uint32_t txn_count_head_pairs(const struct txn *t)
{
    return 19u + RETRY_PAIRS + (txn_get_kind(t)->views->find_label(t) != NULL) +
           (txn_get_traits(t)->is_tree_top ? 2 : 0);
}

void txn_write_head(const struct apply *a, struct codec_writer *out, struct assent_bytes xid,
                    const struct txn *t, size_t text_max)
{
    codec_pair_text(out, "xid", scoped_name(xid, NULL));
    codec_pair_cstr(out, "status", txn_status_name(t->status));
    codec_pair_cstr(out, "stands", txn_status_name(txn_stands(t)));
    codec_pair_cstr(out, "outcome", txn_outcome_name(t->outcome));
    codec_pair_cstr(out, "mode", txn_mode_name(t->mode));
    codec_pair_text(out, "businessType", t->business_type);
    codec_pair_text(out, "businessKey", t->business_key);
    codec_pair_text(out, "owner", t->owner);
    codec_pair_text(out, "reason", text_cut(t->reason, text_max));
    codec_pair_uint(out, "branchCount", t->branches);
    codec_pair_uint(out, "pendingCount", t->pending);
    codec_pair_uint(out, "timeoutMs", t->timeout_ms);
    retry_show(out, &t->retry);
    wall_pair(a->wall, out, "createdUs", t->created_us);
    wall_pair(a->wall, out, "deadlineUs", t->deadline_us);
    wall_pair(a->wall, out, "decidedUs", t->decided_us);
    wall_pair(a->wall, out, "finishedUs", t->finished_us);
    codec_pair_uint(out, "token", t->token);
    codec_pair_uint(out, "failures", t->failures);
    codec_pair_text(out, "lastError", text_cut(t->error, text_max));
    const char *label = txn_get_kind(t)->views->find_label(t);
    if (label != NULL)
        codec_pair_bool(out, label, true);
    if (txn_get_traits(t)->is_tree_top) {
        codec_pair_bool(out, "call", true);
        codec_pair_text(out, "processXid", scoped_name(t->parent, NULL));
    }
}

static size_t plan_size(const struct branch_plan *p)
{
    return p->payload.size + p->headers.size + p->url[p->forward].size + p->url[p->forward + 1].size +
           p->content.key_base64.size + p->sources.size + p->step.size + ASSENT_NAME_BYTES_MAX + 864 +
           (database_has(p) ? p->statements.size + DATABASE_VIEW_BYTES : 0);
}

static uint32_t branches_shown(struct apply *a, struct assent_bytes xid, const struct txn *t)
{
    size_t size = 0;
    struct branch_plan plan;
    uint32_t n = 0;
    for (; n < t->branches && n < ASSENT_PAGE_ROWS_MAX; n++) {
        if (!branch_plan_load_head(a->txn, xid, n, &plan))
            break; /* its removal is under way */
        if (n > 0 && size + plan.row_size > SHOWN_BYTES_MAX)
            break;
        (void)branch_plan_load(a->txn, xid, n, &plan);
        struct branch_progress p;
        branch_progress_load(a->txn, xid, n, t, &plan, &p);
        size += plan_size(&plan) + p.error.size + (p.error.size > 0 ? BRANCH_FAILURE_BYTES_MAX : p.history.failure_size) + (plan.keep_result ? result_load(a->txn, xid, n).value.size : 0);
        if (n > 0 && size > SHOWN_BYTES_MAX)
            break;
    }
    return n;
}

void txn_pair_body(struct codec_writer *out, const char *key, struct assent_bytes v)
{
    if (v.size == 0 || text_is_json(v)) {
        codec_pair_json(out, key, v);
    } else if (text_is_utf8(v)) {
        codec_pair_text(out, key, v);
    } else {
        codec_cstr(out, key);
        codec_bin(out, v);
    }
}

static void write_urls(struct codec_writer *out, const struct branch_plan *plan)
{
    bool steps = plan->forward == SM_OP_ACTION;
    codec_pair_text(out, steps ? "actionUrl" : "confirmUrl", plan->url[plan->forward]);
    codec_pair_text(out, steps ? "compensateUrl" : "cancelUrl", plan->url[plan->forward + 1]);
}

void txn_write_branch(struct apply *a, struct assent_bytes xid, const struct txn *t, uint32_t ordinal)
{
    struct branch_plan plan;
    struct branch_progress p;
    bool there = branch_plan_load(a->txn, xid, ordinal, &plan);
    assert(there);
    branch_progress_load(a->txn, xid, ordinal, t, &plan, &p);
    bool saga = txn_get_traits(t)->runs_steps;
    const struct history_view history = history_make_view(t, &plan, &p);
    codec_map(a->out, (saga ? 16u : 14u) + RETRY_PAIRS + database_pairs(&plan) +
                          result_branch_pairs(a->txn, xid, ordinal, &plan) + plan.is_step +
                          content_count_pairs(&plan) + history_count_pairs(&history) + history.is_shown);
    codec_pair_text(a->out, "branch", plan.name);
    if (plan.is_step)
        codec_pair_text(a->out, "step", plan.step);
    codec_pair_cstr(a->out, "status", branch_status_name(p.status));
    codec_pair_cstr(a->out, "outcome", txn_outcome_name(p.outcome));
    write_urls(a->out, &plan);
    database_show(a, xid, t, &plan);
    if (saga)
        codec_pair_cstr(a->out, "action",
                        p.action == SM_OUTCOME_SUCCESS   ? "SUCCEEDED"
                        : p.action == SM_OUTCOME_FAILURE ? "FAILED"
                                                         : "UNKNOWN");
    if (saga)
        wall_pair(a->wall, a->out, "acknowledgeUs", p.acknowledge_us);
    content_show(a->out, &plan);
    codec_pair_uint(a->out, "timeoutMs", plan.timeout_ms);
    retry_show(a->out, branch_retry(t, &plan));
    codec_pair_uint(a->out, "retryLimit", plan.retry.limit);
    codec_pair_uint(a->out, "attempts", p.attempts);
    codec_pair_text(a->out, "lastError", p.error);
    wall_pair(a->wall, a->out, "nextDueUs", p.next_due_us);
    wall_pair(a->wall, a->out, "registeredUs", plan.registered_us);
    wall_pair(a->wall, a->out, "finishedUs", p.finished_us);
    history_show(a, &history);
    if (history.is_shown)
        story_write_pair(a, t, ordinal, &plan, &p, &history);
    uint32_t n = 0;
    struct assent_bytes name, value, headers = plan.headers;
    while (sm_work_header(&headers, &name, &value))
        n++;
    codec_cstr(a->out, "headers");
    codec_map(a->out, n);
    headers = plan.headers;
    while (sm_work_header(&headers, &name, &value)) {
        codec_text(a->out, name);
        codec_text(a->out, value);
    }
    result_show_branch(a, xid, ordinal, &plan);
}

void txn_show_query(struct apply *a, struct assent_bytes xid, const struct txn *t)
{
    codec_pair_text(a->out, "queryUrl", txn_callback_load(a->txn, xid).url);
    wall_pair(a->wall, a->out, "nextQueryUs", t->whole_due_us);
    codec_pair_uint(a->out, "queries", t->whole_attempts);
}

void txn_write_shown(struct apply *a, struct assent_bytes xid, const struct txn *t, uint32_t shown)
{
    const struct txn_kind *kind = txn_get_kind(t);
    codec_map(a->out, txn_count_head_pairs(t) + 9 + txn_incarnation_pairs(t) + (t->shrunk ? 2 : 0) +
                          kind->views->count_pairs(a->txn, xid, t));
    txn_write_head(a, a->out, xid, t, TXN_REASON_BYTES_MAX);
    txn_show_incarnation(a->out, t);
    if (t->shrunk) {
        codec_pair_bool(a->out, "archived", true);
        codec_pair_bool(a->out, "detailsOmitted", true);
    }
    codec_pair_text(a->out, "parent", scoped_name(t->parent, NULL));
    codec_pair_uint(a->out, "nestedCount", t->children);
    codec_pair_uint(a->out, "nestedOpen", t->open_children);
    codec_pair_text(a->out, "traceparent", t->traceparent);
    codec_pair_json(a->out, "customData", txn_custom(a->txn, xid));
    codec_pair_uint(a->out, "branchesOmitted", kind->traits->calls_branches ? t->branches - shown : 0);
    kind->views->show(a, xid, t);
    codec_pair_cstr(a->out, "suspendedFrom",
                    t->suspended_from != 0 ? txn_status_name(t->suspended_from) : "");
    audit_timeline(a, xid, t->created_us, t->decided_us, t->finished_us);
    codec_cstr(a->out, "branches");
    codec_list(a->out, shown);
    for (uint32_t i = 0; i < shown; i++)
        txn_write_branch(a, xid, t, i);
}

int query_txn(struct apply *a)
{
    struct assent_bytes xid = arg_bytes(a->command, QUERY_TXN_XID);
    struct txn t;
    if (!txn_load(a->txn, xid, &t))
        return txn_not_found(a, xid);
    /* The archive's record may still lack an outcome that was reported later. */
    if (t.shrunk && t.outcome == TXN_OUTCOME_NONE && lookup_request(a, QUERY_TXN_ARCHIVE) != NULL)
        a->lookup->shrunk_us = t.created_us;
    txn_write_shown(a, xid, &t, txn_get_traits(&t)->calls_branches ? branches_shown(a, xid, &t) : 0);
    return ASSENT_OK;
}
