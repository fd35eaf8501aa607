/* What came of calls, on its way into the log.
 *
 *   (call ended) -> GATHERED -> REPORTING -> (gone)
 *                      ^            \-> UNREPORTED -> GATHERED   the proposal was not taken
 *
 * Reports are gathered, so that a busy leader pays for one command and not for hundreds: they leave together
 * on the next turn when one of them is urgent (somebody waits for that step) or no other call is under way or
 * due (there is nobody to wait for), `report_lazy_ms` after the first otherwise, and at once when there are
 * as many as a command takes.  While many calls are under way urgent ones wait for each other too, but only
 * until there are as many as calls that have not ended, and at most a fifth of that time, if none but
 * databases report all of it: each entry costs the processor that all are waiting for.  The report of a
 * quick call does not wait for slow calls, which would multiply the time of its transaction.
 *
 * A leader that dies with reports it has gathered has made calls nobody knows of; its successor makes them
 * again, as it does those that were under way, and the participant's guard makes of both one effect.
 *
 * A command names one namespace, so reports of several leave as several commands. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "assent/error.h"
#include "common/codec/bytes.h"
#include "common/codec/level.h"
#include "common/codec/text.h"
#include "common/mark.h"
#include "node/executor/executor_private.h"

/* Of so many calls under way another one ends soon. */
#define CROWD 8
/* How long an urgent report waits then: this part of `report_lazy_ms`.  Those of databases wait all of it: a
 * prepared branch has taken longer, and the databases need the processor that an entry would take. */
#define URGENT_SHARE 5
/* Of one command: well below an entry, so that it never waits for another batch.  A report with a large
 * result exceeds it, and leaves alone. */
#define BATCH_BYTES_MAX (64u * 1024)
/* What a report takes beside its texts: the heads of a list and of four texts, and its numbers. */
#define REPORT_BYTES 64u

/* Reports that are one command. */
struct batch {
    struct executor *ex;
    struct call *first;
};

/* The proposal was not taken; its reports are gathered again a little later. */
static void batch_unreported(struct batch *b)
{
    struct executor *ex = b->ex;
    MARK(REPORT_NOT_TAKEN);
    if (ex->unreported == NULL)
        ex->report_again_ms = uv_now(ex->config.loop) + REPORT_RETRY_MS;
    for (struct call *next, *c = b->first; c != NULL; c = next) {
        next = c->queue_next;
        assert(c->state == CALL_REPORTING);
        ex->metrics.reporting--;
        c->state = CALL_UNREPORTED;
        c->queue_next = ex->unreported;
        ex->unreported = c;
    }
    free(b);
    wake_in(ex, REPORT_RETRY_MS);
}

static size_t report_bytes(const struct call *c)
{
    return c->xid_size + c->branch_size + strlen(call_error(c)) + c->result_size + REPORT_BYTES;
}

static void put_report(struct codec_writer *w, const struct call *c)
{
    bool doubted = c->certainty != SM_CERTAIN && (c->op == SM_OP_TRY || c->outcome == SM_OUTCOME_SUCCESS);
    bool work = c->outcome == SM_OUTCOME_SUCCESS && c->work != REPORTED_WORK_UNKNOWN;
    bool result = work || (c->outcome == SM_OUTCOME_SUCCESS && c->result_kind != SM_RESULT_UNKNOWN);
    bool turns = result || doubted || c->turn != SM_TURN_NONE;
    codec_list(w, work ? BRANCH_REPORT_WORK + 1 : result ? BRANCH_REPORT_RESULT + 1
                  : doubted ? BRANCH_REPORT_CERTAINTY + 1
                  : turns   ? BRANCH_REPORT_TURN + 1
                            : BRANCH_REPORT_RETRY_AFTER_MS + 1);
    codec_text(w, scoped_name(call_xid(c), NULL));
    codec_text(w, call_branch(c));
    codec_uint(w, c->op);
    codec_uint(w, c->attempt);
    codec_bool(w, c->outcome == SM_OUTCOME_SUCCESS);
    codec_cstr(w, call_error(c));
    codec_uint(w, c->outcome);
    codec_uint(w, c->retry_after_ms);
    if (turns)
        codec_uint(w, c->turn);
    if (doubted || result)
        codec_uint(w, c->certainty);
    if (!result)
        return;
    codec_uint(w, c->result_kind);
    if (c->result_size > 0)
        codec_json(w, (struct assent_bytes){(const uint8_t *)c->result, c->result_size});
    else
        codec_nil(w);
    if (work)
        codec_uint(w, c->work);
}

static void batch_propose(struct batch *b, uint32_t n, struct assent_bytes ns)
{
    struct executor *ex = b->ex;
    struct command_session session = {.kind = SESSION_NONE, .ns = ns};
    codec_writer_reset(&ex->report);
    command_begin(&ex->report, COMMAND_BRANCH_REPORTS, &session, BRANCH_REPORTS_REPORTS + 1);
    codec_list(&ex->report, n);
    for (const struct call *c = b->first; c != NULL; c = c->queue_next)
        put_report(&ex->report, c);
    ex->metrics.report_commands++;
    if (ex->config.propose(ex->config.data, codec_written(&ex->report), b) != ASSENT_OK)
        batch_unreported(b);
}

/* How long the gathered reports wait after the first of them. */
static uint64_t report_wait_ms(const struct executor *ex, uint64_t under_way)
{
    const uint64_t lazy_ms = ex->config.report_lazy_ms;
    if (!ex->gathered_urgent)
        return lazy_ms;
    if (under_way < CROWD || (ex->gathered_hasty && ex->gathered_n >= under_way))
        return 0;
    return ex->gathered_hasty ? lazy_ms / URGENT_SHARE : lazy_ms;
}

static bool same_namespace(const struct call *c, struct assent_bytes ns)
{
    struct assent_bytes other;
    scoped_name(call_xid(c), &other);
    return bytes_equal(other, ns);
}

/* Take the reports that go into one command with the first one: its namespace, in the order the calls ended.
 */
static struct batch *batch_take(struct executor *ex, uint32_t *n, struct assent_bytes *ns)
{
    struct batch *b = calloc(1, sizeof(*b));
    assert(b != NULL);
    b->ex = ex;
    scoped_name(call_xid(ex->gathered), ns);
    struct call **from = &ex->gathered, **to = &b->first;
    *n = 0;
    while (*from != NULL) {
        struct call *c = *from;
        if (!same_namespace(c, *ns)) {
            from = &c->queue_next;
            continue;
        }
        *from = c->queue_next;
        *to = c;
        to = &c->queue_next;
        *to = NULL;
        assert(c->state == CALL_GATHERED);
        c->state = CALL_REPORTING;
        ++*n;
    }
    assert(*n > 0 && *n <= BRANCH_REPORTS_MAX);
    return b;
}

void reports_flush(struct executor *ex)
{
    assert(ex->gathered_n <= BRANCH_REPORTS_MAX &&
           (ex->gathered_bytes <= BATCH_BYTES_MAX || ex->gathered_n == 1));
    while (ex->gathered != NULL) {
        uint32_t n;
        struct assent_bytes ns;
        struct batch *b = batch_take(ex, &n, &ns);
        batch_propose(b, n, ns);
    }
    ex->gathered_last = &ex->gathered;
    ex->gathered_n = 0;
    ex->gathered_bytes = 0;
    ex->gathered_urgent = ex->gathered_hasty = false;
}

void reports_turn(struct executor *ex)
{
    if (ex->gathered == NULL)
        return;
    uint64_t now_ms = uv_now(ex->config.loop), under_way = ex->metrics.in_flight + ex->metrics.queued;
    if (ex->gathered_quick && ex->schedule.slow_calls > 0)
        under_way = ex->metrics.in_flight - ex->schedule.slow_calls;
    uint64_t due_ms = ex->gathered_ms + report_wait_ms(ex, under_way);
    if (under_way == 0 || ex->draining || now_ms >= due_ms)
        reports_flush(ex);
    else
        wake_in(ex, due_ms - now_ms);
}

void call_report(struct call *c)
{
    struct executor *ex = c->ex;
    if (ex->gathered_bytes + report_bytes(c) > BATCH_BYTES_MAX)
        reports_flush(ex);
    if (ex->gathered == NULL) {
        ex->gathered_last = &ex->gathered;
        ex->gathered_ms = uv_now(ex->config.loop);
        ex->gathered_quick = false;
    }
    ex->gathered_quick = ex->gathered_quick || call_elapsed_us(c) <= SLOW_CALL_US;
    c->state = CALL_GATHERED;
    c->queue_next = NULL;
    *ex->gathered_last = c;
    ex->gathered_last = &c->queue_next;
    ex->gathered_n++;
    ex->gathered_bytes += report_bytes(c);
    ex->gathered_urgent = ex->gathered_urgent || c->urgent;
    ex->gathered_hasty = ex->gathered_hasty || (c->urgent && !database_url(call_place(c)));
    ex->metrics.reporting++;
    if (ex->gathered_n == BRANCH_REPORTS_MAX)
        reports_flush(ex);
    else
        wake_in(ex, 0); /* reports_turn() says how long it waits */
}

void report_again(struct executor *ex)
{
    struct call *c = ex->unreported;
    ex->unreported = NULL;
    while (c != NULL) {
        struct call *next = c->queue_next;
        ex->metrics.reports_retried++;
        c->urgent = true; /* it has waited long enough */
        call_report(c);
        c = next;
    }
}

/* An operating error: the reports may not have been applied. */
static bool report_not_applied(int code)
{
    switch (code) {
    case ASSENT_OK:
    case ASSENT_MALFORMED:
    case ASSENT_INVALID:
    case ASSENT_TOO_LARGE:
        return false;
    default:
        return code < ASSENT_NOT_FOUND; /* refusals begin there */
    }
}

/* A refused report may leave its work in the store, which the pass has skipped as known.  Work of the branch
 * with another due time is found through `held_us`. */
static bool has_work_left(const struct call *c)
{
    struct sm *sm = c->ex->config.sm;
    struct sm_work_cursor place;
    struct sm_work work;
    memcpy(place.key, c->key, c->key_size);
    sm_work_place(&place, c->due_us); /* a call that went ahead has another time in its key */
    place.size = c->key_size;
    sm_work_begin(sm, &place);
    const bool found = sm_work_at(sm, &place, &work);
    sm_work_end(sm, &place);
    return found;
}

void executor_reported(struct executor *ex, void *ticket, int code, uint64_t counted)
{
    struct batch *b = ticket;
    uint64_t n = 0;
    assert(b->ex == ex);
    if (ex->running && report_not_applied(code)) {
        batch_unreported(b);
        return;
    }
    for (const struct call *c = b->first; c != NULL; c = c->queue_next)
        n++;
    const bool refused = ex->running && (code != ASSENT_OK || counted < n);
    MARK_IF(REPORT_DID_NOT_COUNT, refused);
    for (struct call *next, *c = b->first; c != NULL; c = next) {
        next = c->queue_next;
        assert(c->state == CALL_REPORTING);
        ex->metrics.reporting--;
        if (refused && has_work_left(c))
            pass_again(ex, c->due_us);
        call_free(c);
    }
    free(b);
    close_when_idle(ex);
}
