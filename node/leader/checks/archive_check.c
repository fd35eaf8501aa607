/* Finds the transactions that a command would decide, and applies the archive's decisions to them. */
#include "node/leader/checks/archive_check.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/codec/bytes.h"
#include "common/codec/commands/all.h"
#include "common/codec/prepared.h"
#include "node/archive/decisions.h"
#include "node/replica/context.h"
#include "statemachine/move.h"

struct archive_check {
    struct node *node;
    struct proposal *proposal;
    struct databases_request *request;
    struct raftlog_propose settle;
    json_t *wanted;       /* for archive_find_decisions() */
    json_t *contradicted; /* pairs of xid and archived decision that are still to be proposed */
};

static void free_check(struct archive_check *check)
{
    json_decref(check->wanted);
    json_decref(check->contradicted);
    free(check);
}

static void end_check(struct archive_check *check, int status, const char *why)
{
    proposal_resume(check->proposal, status, why);
    free_check(check);
}

static struct assent_bytes get_namespace(const struct archive_check *check)
{
    return proposal_decode(check->proposal)->session.ns;
}

static struct assent_bytes get_argument(const struct archive_check *check, uint32_t field)
{
    return arg_bytes(proposal_decode(check->proposal), field);
}

static struct assent_bytes get_decision(const struct archive_check *check)
{
    return get_argument(check,
                        check->proposal->type == COMMAND_TXN_ACT ? TXN_ACT_DECISION : TXN_ACT_MANY_DECISION);
}

/* NULL for an empty text. */
static json_t *make_text(struct assent_bytes text)
{
    return text.size > 0 ? json_stringn_nocheck((const char *)text.base, text.size) : NULL;
}

static struct assent_bytes get_text(const json_t *text)
{
    return (struct assent_bytes){(const uint8_t *)json_string_value(text), json_string_length(text)};
}

/* ---- what to ask for ---- */

static void want_unknown(struct archive_check *check)
{
    struct sm *sm = check->node->sm;
    struct prepared_branch id = {.incarnation = {0, 0}};
    struct assent_bytes stored = get_argument(check, TXN_RESOLVE_XID), xid = scoped_name(stored, NULL);
    struct assent_bytes branch = get_argument(check, TXN_RESOLVE_BRANCH);
    uint8_t found[STORED_XID_BYTES_MAX];
    char incarnation[INCARNATION_DIGITS + 1];
    const char *status;
    if (stored.size == 0) {
        if (!prepared_read(&id, get_argument(check, TXN_RESOLVE_PREPARED_ID)) || !sm_owns_prepared(sm, &id) ||
            (id.xid_size > 0 &&
             !bytes_equal(get_namespace(check), (struct assent_bytes){(const uint8_t *)id.ns, id.ns_size})))
            return; /* the log refuses it */
        stored = (struct assent_bytes){found, sm_prepared_xid(sm, &id, found)};
        xid = (struct assent_bytes){(const uint8_t *)id.xid, id.xid_size};
        branch = (struct assent_bytes){(const uint8_t *)id.branch, id.branch_size};
    }
    const enum sm_fate fate = sm_fate(sm, stored, id.incarnation, branch, &status);
    if (fate == SM_FATE_UNKNOWN || fate == SM_FATE_LOST)
        json_array_append_new(check->wanted,
                              json_pack("{so* so* so*}", "xid", make_text(xid), "branch", make_text(branch),
                                        "incarnation",
                                        make_text(bytes_of(incarnation_write(incarnation, id.incarnation)))));
}

/* A workflow other than a process is left out: only its application can end it. */
static void want_if_in_doubt(struct archive_check *check, const struct codec_node *txn)
{
    if (bytes_equal(codec_as_bytes(codec_get(txn, "outcome")), bytes_of("IN_DOUBT")) &&
        (!bytes_equal(codec_as_bytes(codec_get(txn, "mode")), bytes_of("WORKFLOW")) ||
         codec_as_bool(codec_get(txn, "process"))))
        json_array_append_new(check->wanted,
                              json_pack("{so sI}", "xid", make_text(codec_as_bytes(codec_get(txn, "xid"))),
                                        "created", (json_int_t)codec_as_int(codec_get(txn, "createdUs"))));
}

/* The query for `xid`.  Without one: the page of a listing with the command's filter, which holds every
 * transaction that the command acts on. */
static void write_query(const struct archive_check *check, struct assent_bytes xid,
                        struct codec_writer *query)
{
    const struct command_session session = {.kind = SESSION_NONE, .ns = get_namespace(check)};
    if (xid.size > 0) {
        command_begin(query, QUERY_TXN, &session, 1);
        codec_text(query, xid);
        return;
    }
    command_begin(query, QUERY_TXN_LIST, &session, QUERY_TXN_LIST_NR);
    for (uint32_t i = 0; i < QUERY_TXN_LIST_NR; i++) {
        const struct codec_node *value =
            codec_at(proposal_decode(check->proposal)->args, TXN_ACT_MANY_FILTER + i);
        if (i == QUERY_TXN_LIST_OUTCOME && codec_kind(value) == CODEC_NIL)
            codec_cstr(query, "IN_DOUBT");
        else
            codec_value(query, value);
    }
}

static void want_queried(struct archive_check *check, struct assent_bytes xid)
{
    struct codec_writer query;
    struct codec_arena arena;
    struct result result;
    codec_writer_init(&query);
    codec_arena_init(&arena);
    write_query(check, xid, &query);
    if (result_decode(&arena, sm_query(check->node->sm, codec_written(&query)), &result) &&
        result.code == ASSENT_OK) {
        const struct codec_node *rows = codec_get(result.data, "transactions");
        want_if_in_doubt(check, result.data);
        for (uint32_t i = 0; i < codec_size(rows); i++)
            want_if_in_doubt(check, codec_at(rows, i));
    }
    codec_arena_close(&arena);
    codec_writer_close(&query);
}

static void want_in_doubt(struct archive_check *check)
{
    const struct codec_node *previewed = codec_at(proposal_decode(check->proposal)->args, TXN_ACT_MANY_ONLY);
    if (get_decision(check).size == 0) /* another action than settle */
        return;
    if (check->proposal->type == COMMAND_TXN_ACT)
        want_queried(check, scoped_name(get_argument(check, TXN_ACT_XID), NULL));
    else if (codec_kind(previewed) == CODEC_NIL)
        want_queried(check, bytes_of(""));
    for (uint32_t i = 0; i < codec_size(previewed); i++)
        want_queried(check, codec_as_bytes(codec_at(codec_at(previewed, i), PREVIEWED_XID)));
}

/* ---- what follows from the archive's rows ---- */

static void respond_commit(struct archive_check *check, const struct assent_bytes *row)
{
    const json_t *wanted = json_array_get(check->wanted, 0);
    struct codec_writer w;
    codec_writer_init(&w);
    codec_list(&w, 3);
    codec_uint(&w, ASSENT_OK);
    codec_map(&w, 5);
    codec_pair_text(&w, "xid",
                    get_text(json_object_get(wanted, "xid"))); /* it may be of another namespace otherwise */
    codec_pair_text(&w, "branch", get_text(json_object_get(wanted, "branch")));
    codec_pair_cstr(&w, "decision", sm_fate_name(SM_FATE_COMMIT));
    codec_pair_text(&w, "status", row[DECISION_STATUS]);
    codec_pair_bool(&w, "presumed", false);
    codec_nil(&w);
    proposal_respond(check->proposal, codec_written(&w));
    free_check(check);
    codec_writer_close(&w);
}

static void propose_next(struct archive_check *check);

static void on_settled(struct raftlog_propose *req, int status, struct assent_bytes bytes)
{
    struct archive_check *check = req->data;
    const json_t *pair = json_array_get(check->contradicted, 0);
    char detail[ASSENT_XID_BYTES_MAX + 384];
    struct codec_arena arena;
    struct result result = {.code = ASSENT_MALFORMED};
    if (status != ASSENT_OK) { /* the operator's command was not proposed, and may be repeated */
        end_check(check, status == ASSENT_UNKNOWN_OUTCOME ? ASSENT_NOT_LEADER : status, NULL);
        return;
    }
    codec_arena_init(&arena);
    (void)result_decode(&arena, bytes, &result);
    snprintf(detail, sizeof detail, "the archive has the decision %s for %s, which cannot be applied: %.*s",
             json_string_value(json_array_get(pair, 1)), json_string_value(json_array_get(pair, 0)),
             (int)result.detail.size, result.detail.size > 0 ? (const char *)result.detail.base : "");
    codec_arena_close(&arena);
    json_array_remove(check->contradicted, 0);
    if (result.code == ASSENT_OK)
        propose_next(check);
    else
        end_check(check, ASSENT_CONFLICT, detail);
}

static int propose_settle(struct archive_check *check, const json_t *pair)
{
    const struct command_session session = {.kind = SESSION_NONE, .ns = get_namespace(check)};
    struct codec_writer w;
    struct command_fields f = {.w = &w, .n = TXN_ACT_DECISION + 1};
    codec_writer_init(&w);
    command_begin(&w, COMMAND_TXN_ACT, &session, f.n);
    command_field_text(&f, TXN_ACT_XID, get_text(json_array_get(pair, 0)));
    command_field_text(&f, TXN_ACT_ACT, bytes_of("settle"));
    command_field_text(&f, TXN_ACT_BY, bytes_of("archive"));
    command_field_text(&f, TXN_ACT_REASON, bytes_of("the archive has this decision"));
    command_field_text(&f, TXN_ACT_DECISION, get_text(json_array_get(pair, 1)));
    check->settle = (struct raftlog_propose){.data = check};
    const int status = raftlog_propose(check->node->log, &check->settle, codec_written(&w), on_settled);
    codec_writer_close(&w);
    return status;
}

/* The archive's decisions one after the other, then the command itself. */
static void propose_next(struct archive_check *check)
{
    const json_t *pair = json_array_get(check->contradicted, 0);
    const int status = pair != NULL ? propose_settle(check, pair) : ASSENT_OK;
    node_wake(check->node);
    if (pair == NULL || status != ASSENT_OK)
        end_check(check, status, NULL);
}

static void on_found(void *data, const struct databases_answer *answer)
{
    struct archive_check *check = data;
    if (answer->outcome != SM_OUTCOME_SUCCESS || answer->more) {
        log_write(&check->node->logger, LOG_WARNING, "archive_read_failed", "err=%s", answer->error);
        end_check(check, ASSENT_ARCHIVE_UNAVAILABLE, "the archive may hold the decision, and cannot be read");
        return;
    }
    for (size_t i = 0; i < answer->rows; i++) {
        const struct assent_bytes *row = &answer->cells[i * DECISION_COLUMNS];
        if (check->proposal->type == COMMAND_TXN_RESOLVE) {
            if (!bytes_equal(row[DECISION_DECISION], bytes_of("commit")))
                break;
            respond_commit(check, row);
            return;
        }
        if (!bytes_equal(row[DECISION_DECISION], get_decision(check)))
            json_array_append_new(check->contradicted, json_pack("[oo]", make_text(row[DECISION_XID]),
                                                                 make_text(row[DECISION_DECISION])));
    }
    propose_next(check);
}

/* ---- the beginning ---- */

static int start_check(struct archive_check *check, const struct sm_archive *archive)
{
    if (check->proposal->type == COMMAND_TXN_RESOLVE)
        want_unknown(check);
    else
        want_in_doubt(check);
    if (json_array_size(check->wanted) == 0)
        return ASSENT_OK;
    check->request = archive_find_decisions(check->node->databases, archive, get_namespace(check),
                                            check->wanted, on_found, check);
    return check->request != NULL ? PROPOSAL_WAITS : ASSENT_NOMEM;
}

int archive_check_run(struct proposal *p)
{
    struct sm_archive archive;
    if (!sm_archive_load(p->node->sm, &archive) || archive.previous_stream == 0)
        return ASSENT_OK;
    struct archive_check *check = p->state = malloc(sizeof *check);
    if (check == NULL)
        return ASSENT_NOMEM;
    *check = (struct archive_check){
        .node = p->node, .proposal = p, .wanted = json_array(), .contradicted = json_array()};
    const int status = start_check(check, &archive);
    if (status != PROPOSAL_WAITS)
        free_check(check);
    return status;
}

void archive_check_cancel(struct proposal *p)
{
    struct archive_check *check = p->state;
    databases_drop(check->request);
    free_check(check);
}
