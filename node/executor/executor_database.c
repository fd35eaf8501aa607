/* The call of a branch that is a registered database: the same slots, time limits and reports as over
 * HTTP; what it does there is the business of databases.h. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/codec/level.h"
#include "common/planted.h"
#include "node/executor/executor_private.h"
#include "statemachine/try_options.h"

void database_try_place(struct place *place)
{
    static const char suffix[] = " try"; /* in no URL */
    const uint32_t size = sizeof(suffix) - 1;
    if (place->host_size != place->size || place->size + size > sizeof(place->text))
        return;
    memcpy(place->text + place->size, suffix, size);
    place->size = place->host_size = place->size + size;
}

/* An interrupted try may have written a table without transactions.  A rollback that has certainly left
 * such a write says more, and so does a cancel that has a finding of its own. */
static void report_possible_writes(struct call *c, enum sm_outcome outcome,
                                   char error[CALLER_ERROR_BYTES_MAX])
{
    if (c->op == SM_OP_CANCEL && outcome == SM_OUTCOME_SUCCESS && c->certainty == SM_CERTAIN) {
        snprintf(error, CALLER_ERROR_BYTES_MAX, "%s", SM_TRY_INTERRUPTED_ERROR);
        call_set_certainty(c, SM_UNVERIFIED, error);
    } else if (c->op == SM_OP_TRY && (outcome == SM_OUTCOME_SUCCESS || c->certainty == SM_CERTAIN)) {
        call_set_certainty(c, SM_UNVERIFIED, SM_TRY_INTERRUPTED_ERROR);
    }
}

static void on_database(void *data, const struct databases_answer *answer)
{
    struct call *c = data;
    enum sm_outcome outcome = answer->outcome;
    char error[CALLER_ERROR_BYTES_MAX] = "";
    c->database = NULL;
    host_judge(c->ex, c, answer->unreachable ? HOST_IS_GONE : HOST_ANSWERS);
    if (outcome == SM_OUTCOME_FAILURE && c->op != SM_OP_TRY && c->op != SM_OP_QUERY)
        outcome = SM_OUTCOME_ERROR; /* a decision is carried out in the end */
    if (outcome != SM_OUTCOME_SUCCESS || answer->heuristic != DATABASES_AS_DECIDED)
        snprintf(error, sizeof(error), "%s", answer->error);
    if (outcome == SM_OUTCOME_SUCCESS && error[0] != 0)
        call_set_certainty(c, answer->heuristic == DATABASES_WITHOUT_TRACE ? SM_UNVERIFIED : SM_HEURISTIC,
                           error);
    if (answer->leaves_writes)
        c->certainty = SM_HEURISTIC;
    if (answer->may_leave_writes)
        report_possible_writes(c, outcome, error);
    call_answered(c, outcome, error);
}

/* Append the statements of the branches that are merged into this one.  Gives the block that holds them all,
 * to be freed; NULL: no memory. */
static uint8_t *merge_statements(struct call *c, struct sm_work *work)
{
    struct sm *sm = c->ex->config.sm;
    struct sm_work_cursor cursor = {.size = 0};
    struct sm_work part = *work;
    uint8_t *all = NULL;
    size_t size = 0;
    sm_work_begin(sm, &cursor);
    for (;;) {
        uint8_t *longer = realloc(all, size + part.statements.size);
        if (longer == NULL)
            free(all);
        all = longer;
        if (all == NULL)
            break;
        memcpy(all + size, part.statements.base, part.statements.size);
        size += part.statements.size;
        if (!sm_try_options_decode(part.statements).followed)
            break;
        const bool found = sm_work_of_branch(sm, &cursor, work->xid, part.ordinal + 1, &part);
        assert(found);
    }
    sm_work_end(sm, &cursor);
    work->statements = (struct assent_bytes){all, size};
    return all;
}

const char *database_call(struct call *c, const struct sm_work *work, uint32_t timeout_ms)
{
    struct databases *databases = c->ex->config.databases;
    if (databases == NULL)
        return "this process calls no databases";
    struct sm_work call = *work;
    if (PLANTED(ONE_SIDE_COMMITS) && work->op == SM_OP_CONFIRM && work->url.size > 5 &&
        work->url.base[5] == 'm')
        call.op = SM_OP_CANCEL;
    const struct sm_try_options options = sm_try_options_decode(work->statements);
    uint8_t *merged = NULL;
    if (work->op != SM_OP_CONFIRM && options.followed && !options.merged) {
        merged = merge_statements(c, &call);
        if (merged == NULL)
            return "out of memory";
    }
    c->database = databases_call(databases, &call, timeout_ms, on_database, c);
    free(merged);
    return c->database != NULL ? NULL : "out of memory";
}

/* ---- the try of a service at a database ---- */

static void on_inspected(void *data, const struct databases_answer *answer)
{
    struct call *c = data;
    char error[CALLER_ERROR_BYTES_MAX];
    c->database = NULL;
    if (answer->outcome != SM_OUTCOME_SUCCESS || answer->evidence == DATABASES_UNKNOWN) {
        snprintf(error, sizeof(error), "cannot verify that the branch is prepared: %.200s", answer->error);
        call_answered(c, SM_OUTCOME_ERROR, error);
    } else if (answer->evidence == DATABASES_UNFINISHABLE) {
        snprintf(error, sizeof(error), "the branch cannot commit: %.200s", answer->error);
        call_answered(c, SM_OUTCOME_FAILURE, error);
    } else if (!databases_can_commit(answer->evidence)) {
        call_answered(c, SM_OUTCOME_FAILURE, "the service answered success, but the branch is not prepared");
    } else {
        call_answered(c, SM_OUTCOME_SUCCESS, "");
    }
}

void database_verify_try(struct call *c)
{
    const struct executor_config *config = &c->ex->config;
    struct sm_work_cursor cursor = {.size = 0};
    struct sm_work work;
    sm_work_begin(config->sm, &cursor);
    if (sm_work_of_branch(config->sm, &cursor, call_xid(c), c->ordinal, &work)) {
        work.payload = (struct assent_bytes){NULL, 0}; /* the service's data */
        c->database = databases_inspect(config->databases, &work, config->timeout_ms, on_inspected, c);
    }
    sm_work_end(config->sm, &cursor);
    if (c->database == NULL)
        call_answered(c, SM_OUTCOME_ERROR, "cannot verify that the branch is prepared");
}
