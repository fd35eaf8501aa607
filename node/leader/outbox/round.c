/* One round on one table.  Steps that have nothing to do are left out, so an idle round is one query.
 *
 *     claim -> take back what an earlier owner has submitted          for each leader, and after a failure
 *     sweep the rows that are submitted, waiting or held
 *     confirm the leadership -> write the changes of the sweep and of the last batch
 *     count, for the metrics
 *     peek at the first ready rows -> fetch them -> batch.c
 *
 * The sweep reads one page in a round, and each pass goes on to the last row, however many sagas wait in
 * front of it.  Its pace follows the activity: see choose_sweep_pause_ms(). */
#include "node/leader/outbox/relay_private.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/codec/bytes.h"
#include "common/codec/commands/all.h"
#include "common/codec/text.h"
#include "node/replica/context.h"
#include "statemachine/move.h"
#include "statemachine/quota.h"

#define COUNT_MS       5000u
#define SWEEP_MS       50u /* after a sweep that has kept more than a few rows */
#define SWEEP_FEW_ROWS 100u
#define QUICK_SWEEP_MS 100u
#define IDLE_SWEEP_MS  1000u
#define QUICK_PASSES   2u /* the one under way may be too old to delete a row */
#define PEEK_ROWS_MIN  8u
#define NUMBER_BYTES   24

#define LOST_PROCESS_ERROR "its process has passed its retention, or has not been started within an hour"

enum { PEEK_LACKS_MARK = 4, PEEK_STAMP };

static const enum outbox_state swept_states[RELAY_SWEPT_STATES] = {OUTBOX_SUBMITTED, OUTBOX_WAITING,
                                                                   OUTBOX_HELD};

static uint64_t get_now_ms(const struct relay_table *t)
{
    return uv_now(t->relay->node->loop);
}

static struct assent_bytes format_number(char out[NUMBER_BYTES], int64_t number)
{
    (void)snprintf(out, NUMBER_BYTES, "%" PRId64, number);
    return bytes_of(out);
}

/* The rows whose changes are lost are found again, and the next claim may repair the table. */
static void fail_round(struct relay_table *t, const char *error)
{
    t->n_changes = 0;
    t->doubts = t->counted = t->has_counts = t->claimed = t->unmarks = false;
    t->marked = true;
    memset(t->swept, 0, sizeof t->swept);
    relay_end_round(t, error);
}

static void run_statement(struct relay_table *t, enum outbox_statement statement,
                          const struct assent_bytes *args, uint32_t n, databases_cb cb)
{
    t->claiming = statement == OUTBOX_CLAIM;
    t->request = outbox_table_run(t->relay->node->databases, &t->table, statement, args, n, cb, t);
    if (t->request == NULL)
        fail_round(t, "no memory");
}

/* False: it has failed, and the round has ended. */
static bool take_response(struct relay_table *t, const struct databases_answer *answer)
{
    t->request = NULL;
    if (answer->outcome != SM_OUTCOME_SUCCESS)
        fail_round(t, answer->no_table ? RELAY_DROPPED_ERROR : answer->error);
    return answer->outcome == SM_OUTCOME_SUCCESS;
}

static bool enter_state(struct relay_table *t)
{
    const bool entered = node_sm_enter(t->relay->node);
    if (!entered)
        fail_round(t, "a snapshot is being restored");
    return entered;
}

struct outbox_change *round_add_change(struct relay_table *t, const char *xid, enum outbox_state from,
                                       enum outbox_state to)
{
    if (t->n_changes == t->changes_capacity) {
        t->changes_capacity = 2 * t->changes_capacity + 4;
        t->changes = reallocarray(t->changes, t->changes_capacity, sizeof *t->changes);
        if (t->changes == NULL)
            abort();
    }
    struct outbox_change *change = &t->changes[t->n_changes++];
    (void)snprintf(change->xid, sizeof change->xid, "%s", xid);
    change->from = from;
    change->to = to;
    change->removes_mark = false;
    change->position = 0;
    t->idle = t->counted = false;
    t->quick_passes = QUICK_PASSES;
    return change;
}

struct outbox_change *round_park(struct relay_table *t, const char *xid, const char *error)
{
    const struct sm_outbox *stored = &t->table.stored;
    struct outbox_change *change = round_add_change(t, xid, OUTBOX_READY, OUTBOX_PARKED);
    text_clean(change->error, sizeof change->error, bytes_of(error));
    t->doubts = true;
    log_write(&t->relay->node->logger, LOG_WARNING, "outbox_row_parked",
              "resource=%s ?namespace=%s xid=%s error=%s", stored->resource, stored->ns, xid, change->error);
    return change;
}

/* ---- ready rows ---- */

/* One such row fails the whole statement, so a bisection finds it. */
static void isolate_bad_text(struct relay_table *t, const char *error)
{
    t->request = NULL;
    t->more = true;
    t->fetch_rows = MAX(t->fetching / 2, 1);
    if (t->fetching == 1)
        round_park(t, t->first_xid, error);
    relay_end_round(t, NULL);
}

static void on_fetched(void *data, const struct databases_answer *answer)
{
    struct relay_table *t = data;
    if (answer->bad_text) {
        isolate_bad_text(t, answer->error);
        return;
    }
    if (!take_response(t, answer))
        return;
    t->fetch_rows = MIN(2 * t->fetch_rows, RELAY_BATCH_ROWS);
    t->more |= answer->more;
    t->claimed = answer->rows > 0;
    if (t->claimed)
        batch_submit(t, answer);
    else
        relay_end_round(t, NULL);
}

/* The cluster to which a namespace moves could not tell a marked row from one that has run. */
static void fetch_rows(struct relay_table *t, const struct assent_bytes *xids, uint32_t n, bool lacks_marks)
{
    struct node *node = t->relay->node;
    bool marks = false;
    if (lacks_marks) {
        if (!enter_state(t))
            return;
        marks = sm_outbox_is_open(node->sm, &t->table.stored, node_elapsed_us(node));
        sm_outbox_make_mark(node->sm, node_elapsed_us(node), t->table.mark);
        node_sm_leave(node);
    }
    run_statement(t, marks ? OUTBOX_MARK_AND_FETCH : OUTBOX_FETCH, xids, n, on_fetched);
}

/* True: rows have yet to move to the positions of their commits, so the order of this page is not final. */
static bool plan_stamps(struct relay_table *t, const struct databases_answer *answer)
{
    const uint32_t before = t->n_changes;
    for (uint32_t row = 0; row < answer->rows; row++) {
        const int64_t position = strtoll(outbox_get_text(answer, row, PEEK_STAMP), NULL, 10);
        if (position != 0)
            round_add_change(t, outbox_get_text(answer, row, 0), OUTBOX_READY, OUTBOX_READY)->position =
                position;
    }
    return t->n_changes > before;
}

static void on_peeked(void *data, const struct databases_answer *answer)
{
    struct relay_table *t = data;
    struct assent_bytes xids[RELAY_BATCH_ROWS];
    uint32_t n = 0, row = 0;
    bool lacks_marks = false;
    if (!take_response(t, answer))
        return;
    floor_take_peek(&t->floor, answer);
    if (plan_stamps(t, answer)) {
        t->more = true;
        relay_end_round(t, NULL);
        return;
    }
    const bool is_sorting = answer->rows > 0 && *outbox_get_text(answer, answer->rows - 1, 1) == 0;
    const uint32_t rows = answer->rows - is_sorting;
    for (uint64_t bytes = 0; row < rows && n < t->fetch_rows; row++) {
        const char *xid = outbox_get_text(answer, row, 0);
        if (*outbox_get_text(answer, row, 2) != 0) {
            (void)round_add_change(t, xid, OUTBOX_READY, OUTBOX_HELD);
            continue;
        }
        const bool lacks_mark = *outbox_get_text(answer, row, PEEK_LACKS_MARK) != 0;
        if (lacks_mark && lacks_marks && t->error[0] != 0)
            continue; /* one saga shows whether they are still refused, which saves two writes for each */
        bytes += strtoull(outbox_get_text(answer, row, 1), NULL, 10);
        if (bytes > RELAY_BATCH_BYTES && n == 0)
            round_park(t, xid, "the row is too large: a payload has at most 1 MiB");
        if (bytes > RELAY_BATCH_BYTES)
            break;
        lacks_marks |= lacks_mark;
        xids[n++] = bytes_of(xid);
    }
    t->more = row < rows || rows == t->peek_rows;
    if (t->more) /* MariaDB reads a value to measure it */
        t->peek_rows = MIN(MAX(2 * row, PEEK_ROWS_MIN), RELAY_BATCH_ROWS);
    t->more |= is_sorting;
    t->fetching = n;
    if (n == 1)
        (void)snprintf(t->first_xid, sizeof t->first_xid, "%s", (const char *)xids[0].base);
    if (n > 0)
        fetch_rows(t, xids, n, lacks_marks);
    else
        relay_end_round(t, NULL);
}

static void peek_rows(struct relay_table *t);

static void on_senders_listed(void *data, const struct databases_answer *answer)
{
    struct relay_table *t = data;
    if (!take_response(t, answer))
        return;
    floor_take_senders(&t->floor, answer);
    peek_rows(t);
}

static void peek_rows(struct relay_table *t)
{
    char numbers[3][NUMBER_BYTES];
    const struct assent_bytes senders = bytes_of(t->floor.senders);
    if (floor_needs_senders(&t->floor)) {
        run_statement(t, OUTBOX_SENDERS, &senders, 1, on_senders_listed);
        return;
    }
    const struct assent_bytes args[] = {format_number(numbers[0], t->peek_rows),
                                        format_number(numbers[1], floor_begin_peek(&t->floor, get_now_ms(t))),
                                        format_number(numbers[2], t->floor.taken)};
    run_statement(t, OUTBOX_PEEK, args, 3, on_peeked);
}

/* ---- counting ---- */

static void on_counted(void *data, const struct databases_answer *answer)
{
    struct relay_table *t = data;
    uint64_t total = 0;
    if (!take_response(t, answer))
        return;
    for (enum outbox_state state = OUTBOX_READY; state < OUTBOX_SUBMITTED; state++)
        total += t->rows[state] = strtoull(outbox_get_text(answer, 0, state), NULL, 10);
    t->oldest_ms = (uint64_t)MAX(0, strtoll(outbox_get_text(answer, 0, OUTBOX_SUBMITTED), NULL, 10));
    t->counted = total == 0;
    t->has_counts = true;
    t->marked = true; /* a deposed leader may have written its last changes */
    peek_rows(t);
}

static void count_rows(struct relay_table *t)
{
    if (t->counted || get_now_ms(t) < t->count_ms) {
        peek_rows(t);
        return;
    }
    t->count_ms = get_now_ms(t) + COUNT_MS;
    run_statement(t, OUTBOX_COUNT, NULL, 0, on_counted);
}

/* ---- writing the changes ---- */

/* The refusal that has postponed the rows still stands. */
static void end_unmarking(struct relay_table *t)
{
    char error[OUTBOX_ERROR_BYTES];
    memcpy(error, t->error, sizeof error);
    t->unmarks = false;
    relay_end_round(t, error[0] != 0 ? error : NULL);
}

static void on_changed(void *data, const struct databases_answer *answer)
{
    struct relay_table *t = data;
    if (!take_response(t, answer))
        return;
    t->n_changes = 0;
    if (t->unmarks)
        end_unmarking(t);
    else if (t->claimed)
        count_rows(t);
    else
        round_start(t);
}

static void write_changes(struct relay_table *t);

static void on_confirmed(struct read_wait *wait, int status)
{
    struct relay_table *t = wait->data;
    if (!relay_take_callback(t))
        return;
    t->doubts = false;
    if (status == ASSENT_OK && wait->local)
        write_changes(t);
    else
        fail_round(t, "the leadership could not be confirmed");
}

/* What the state of a deposed leader lacks proves nothing. */
static void write_changes(struct relay_table *t)
{
    struct node *node = t->relay->node;
    if (t->n_changes == 0) {
        count_rows(t);
        return;
    }
    if (t->doubts) {
        t->callbacks++;
        t->confirmation.data = t;
        read_gate_wait(node->reads, &t->confirmation, on_confirmed);
        return;
    }
    t->written_us = sm_time_us(node->sm);
    for (const struct outbox_change *c = t->changes; c < t->changes + t->n_changes; c++)
        t->marked |= c->to != OUTBOX_DELETED;
    t->request = outbox_table_change(node->databases, &t->table, t->changes, t->n_changes, on_changed, t);
    if (t->request == NULL)
        fail_round(t, "no memory");
}

/* ---- the sweep ---- */

/* Delete the rows of the last batch whose messages have ended, instead of marking them.  No earlier row of
 * such a message may stay. */
static void delete_delivered(struct relay_table *t)
{
    struct sm *sm = t->relay->node->sm;
    for (struct outbox_change *c = t->changes; c < t->changes + t->n_changes; c++)
        if (c->to == OUTBOX_SUBMITTED &&
            sm_outbox_check_message(sm, &t->table.stored, bytes_of(c->xid), INT64_MAX) == SM_MESSAGE_ENDED)
            c->to = OUTBOX_DELETED;
}

/* What one page of the sweep has found out. */
struct sweep {
    struct sm_outbox_tree tree;
    uint32_t starts; /* that wait for nothing but a quota */
    bool has_quota;  /* it admits a transaction; known from the first of those on */
};

static bool has_quota_left(const struct relay_table *t)
{
    struct node *node = t->relay->node;
    const struct command_session session = {.kind = SESSION_NONE, .ns = bytes_of(t->table.stored.ns)};
    struct codec_writer begin;
    char why[OUTBOX_ERROR_BYTES];
    codec_writer_init(&begin);
    command_begin(&begin, COMMAND_TXN_BEGIN, &session, 0);
    const int status =
        sm_check_quota(node->sm, codec_written(&begin), node_elapsed_us(node), why, sizeof why);
    codec_writer_close(&begin);
    return status == ASSENT_OK;
}

static bool may_release_start(const struct relay_table *t, struct sweep *sweep)
{
    if (sweep->starts++ == 0)
        sweep->has_quota = has_quota_left(t);
    return sweep->has_quota && sweep->starts <= t->released_max;
}

/* Could a table of the namespace have a start that the leader has not read yet? */
static bool has_unread_rows(const struct relay_table *t)
{
    const struct relay_table *other;
    LIST_FOREACH (other, &t->relay->tables, link)
        if (strcmp(other->table.stored.ns, t->table.stored.ns) == 0 &&
            (!other->has_counts || other->rows[OUTBOX_READY] > RELAY_BATCH_ROWS || other->error[0] != 0))
            return true;
    return false;
}

static enum outbox_state choose_after_waiting(struct relay_table *t, const struct databases_answer *answer,
                                              uint32_t row, struct sweep *sweep)
{
    struct sm *sm = t->relay->node->sm;
    const struct sm_outbox *stored = &t->table.stored;
    const char *xid = outbox_get_text(answer, row, SWEEP_DETAIL);
    const struct assent_bytes parent = *xid != 0 ? bytes_of(xid) : (struct assent_bytes){NULL, 0};
    const struct assent_bytes branch = bytes_of(outbox_get_text(answer, row, SWEEP_PARENT_BRANCH));
    const struct assent_bytes process = bytes_of(outbox_get_text(answer, row, SWEEP_PROCESS));
    const bool is_start = *outbox_get_text(answer, row, SWEEP_IS_START) != 0;
    if (!is_start && sm_outbox_awaits_process(sm, stored, process)) {
        const bool is_lost = *outbox_get_text(answer, row, SWEEP_LACKS_START) != 0 && !has_unread_rows(t) &&
                             sm_outbox_check_message(sm, stored, process, 0) == SM_MESSAGE_ABSENT;
        return is_lost ? OUTBOX_PARKED : OUTBOX_WAITING;
    }
    const enum sm_outbox_parent found = sm_outbox_check_parent(sm, stored, parent, branch, &sweep->tree);
    if (found == SM_PARENT_OPEN || (found == SM_PARENT_COMMITTED && is_start && !may_release_start(t, sweep)))
        return OUTBOX_WAITING;
    return OUTBOX_READY;
}

/* Returns `state` if the row stays as it is. */
static enum outbox_state choose_next_state(struct relay_table *t, enum outbox_state state,
                                           const struct databases_answer *answer, uint32_t row,
                                           struct sweep *sweep)
{
    const char *xid = outbox_get_text(answer, row, SWEEP_XID);
    const char *detail = outbox_get_text(answer, row, SWEEP_DETAIL);
    struct sm *sm = t->relay->node->sm;
    const struct sm_outbox *stored = &t->table.stored;
    if (state == OUTBOX_HELD)
        return *detail != 0 ? state : OUTBOX_READY;
    if (state == OUTBOX_WAITING)
        return choose_after_waiting(t, answer, row, sweep);
    const struct assent_bytes process = bytes_of(outbox_get_text(answer, row, SWEEP_PROCESS));
    if (strcmp(detail, stored->owner) != 0) {
        t->claimed = false; /* somebody else has worked on the table */
        return state;
    }
    const enum sm_outbox_message message =
        sm_outbox_check_message(sm, stored, process.size > 0 ? process : bytes_of(xid), t->ended_us);
    t->doubts |= message == SM_MESSAGE_ABSENT; /* its retention has ended */
    t->outrun_rows += message == SM_MESSAGE_ENDED_LATER;
    return message == SM_MESSAGE_OPEN || message == SM_MESSAGE_ENDED_LATER ? state : OUTBOX_DELETED;
}

static uint32_t count_swept(const struct databases_answer *answer, enum outbox_state state)
{
    uint32_t n = 0;
    for (uint32_t row = 0; row < answer->rows; row++)
        n += strcmp(outbox_get_text(answer, row, SWEEP_STATE), outbox_state_name(state)) == 0;
    return n;
}

/* Returns whether the sweep of this state goes on. */
static bool sweep_state(struct relay_table *t, const struct databases_answer *answer, uint32_t which)
{
    const enum outbox_state state = swept_states[which];
    const bool is_full = count_swept(answer, state) == RELAY_SWEEP_ROWS;
    struct sweep sweep = {};
    if (state == OUTBOX_SUBMITTED && t->swept[which] == 0) {
        t->ended_us = is_full && t->n_changes > 0 ? t->written_us : sm_time_us(t->relay->node->sm);
        if (!is_full)
            delete_delivered(t);
    }
    for (uint32_t row = 0; row < answer->rows; row++) {
        if (strcmp(outbox_get_text(answer, row, SWEEP_STATE), outbox_state_name(state)) != 0)
            continue;
        const enum outbox_state next = choose_next_state(t, state, answer, row, &sweep);
        const int64_t position = strtoll(outbox_get_text(answer, row, SWEEP_POSITION), NULL, 10);
        const char *xid = outbox_get_text(answer, row, SWEEP_XID);
        if (next == OUTBOX_PARKED)
            round_park(t, xid, LOST_PROCESS_ERROR)->from = state;
        else if (next != state)
            (void)round_add_change(t, xid, state, next);
        if (next == OUTBOX_READY)
            t->floor.position = MIN(t->floor.position, position);
        t->swept[which] = MAX(t->swept[which], position);
    }
    if (sweep.has_quota)
        t->released_max = MIN(2 * t->released_max, RELAY_SWEEP_ROWS);
    if (!is_full)
        t->swept[which] = 0;
    return is_full;
}

/* After a full page.  `due` of its rows have changed, or will in the next pass. */
static uint32_t choose_sweep_pause_ms(const struct relay_table *t, uint32_t due)
{
    if (due > SWEEP_FEW_ROWS)
        return 0;
    return t->quick_passes > 0 ? QUICK_SWEEP_MS : IDLE_SWEEP_MS;
}

static void on_swept(void *data, const struct databases_answer *answer)
{
    struct relay_table *t = data;
    const uint32_t changes_before = t->n_changes;
    bool from_start = true, is_full = false;
    if (!take_response(t, answer) || !enter_state(t))
        return;
    t->outrun_rows = 0;
    for (uint32_t i = 0; i < RELAY_SWEPT_STATES; i++) {
        from_start &= t->swept[i] == 0;
        is_full |= sweep_state(t, answer, i);
    }
    node_sm_leave(t->relay->node);
    const uint32_t changed = t->n_changes - changes_before, kept = answer->rows - changed;
    t->marked = !from_start || is_full || kept > 0;
    if (changed + t->outrun_rows > 0)
        t->quick_passes = QUICK_PASSES;
    else if (t->swept[0] == 0 && t->quick_passes > 0)
        t->quick_passes--;
    t->sweep_ms = get_now_ms(t) + (is_full ? choose_sweep_pause_ms(t, changed + t->outrun_rows)
                                   : kept > SWEEP_FEW_ROWS ? SWEEP_MS
                                                           : 0);
    if (t->claimed || t->n_changes > 0)
        write_changes(t);
    else
        round_start(t);
}

static void sweep_rows(struct relay_table *t)
{
    char numbers[RELAY_SWEPT_STATES + 1][NUMBER_BYTES];
    struct assent_bytes args[RELAY_SWEPT_STATES + 1];
    if (!t->marked && t->n_changes > 0) {
        if (!enter_state(t))
            return;
        delete_delivered(t);
        node_sm_leave(t->relay->node);
    }
    if (!t->marked || get_now_ms(t) < t->sweep_ms) {
        write_changes(t);
        return;
    }
    for (uint32_t i = 0; i <= RELAY_SWEPT_STATES; i++)
        args[i] = format_number(numbers[i], i < RELAY_SWEPT_STATES ? t->swept[i] : RELAY_SWEEP_ROWS);
    run_statement(t, OUTBOX_SWEEP, args, RELAY_SWEPT_STATES + 1, on_swept);
}

/* ---- claiming ---- */

/* All of them are ready again before any row is read, so that they keep their order. */
static void on_foreign_listed(void *data, const struct databases_answer *answer)
{
    struct relay_table *t = data;
    if (!take_response(t, answer))
        return;
    for (uint32_t row = 0; row < answer->rows; row++)
        (void)round_add_change(t, outbox_get_text(answer, row, 0), OUTBOX_SUBMITTED, OUTBOX_READY);
    t->claimed = answer->rows < RELAY_SWEEP_ROWS;
    t->marked = true;
    write_changes(t);
}

static void on_claimed(void *data, const struct databases_answer *answer)
{
    struct relay_table *t = data;
    char number[NUMBER_BYTES];
    const struct assent_bytes limit = format_number(number, RELAY_SWEEP_ROWS);
    if (!take_response(t, answer))
        return;
    t->floor = (struct relay_floor){.position = 0};
    if (*outbox_get_text(answer, 0, 0) != 0)
        run_statement(t, OUTBOX_FOREIGN, &limit, 1, on_foreign_listed);
    else
        fail_round(t, RELAY_FOREIGN_ERROR);
}

void round_start(struct relay_table *t)
{
    struct node *node = t->relay->node;
    struct sm_outbox *known = &t->table.stored, stored;
    struct sm_resource resource;
    struct sm_binding bound;
    if (!enter_state(t))
        return;
    const bool exists = sm_resource(node->sm, bytes_of(known->resource), &resource);
    const bool registered = sm_outbox_load(node->sm, bytes_of(known->ns), bytes_of(known->resource), &stored);
    const bool is_held = sm_is_namespace_held(node->sm, bytes_of(known->ns));
    sm_binding_load(node->sm, bytes_of(known->resource), &bound);
    node_sm_leave(node);
    if (!registered) {
        relay_stop_table(t);
        return;
    }
    if (is_held) {
        fail_round(t, SM_HELD_MESSAGE);
        return;
    }
    if (!exists) {
        fail_round(t, "its resource was removed by force, so rows are not delivered; register the resource "
                      "again, or run `assentctl outbox remove`");
        return;
    }
    if (t->unmarks) {
        write_changes(t);
        return;
    }
    t->claimed &= strcmp(known->xid_prefix, stored.xid_prefix) == 0;
    memcpy(known->xid_prefix, stored.xid_prefix, sizeof known->xid_prefix);
    if (t->claimed) {
        sweep_rows(t);
        return;
    }
    if (t->relay->removals > 0) {
        relay_end_round(t, NULL);
        return;
    }
    const bool located = bound.location[0] != 0 && strcmp(bound.identity, known->identity) == 0;
    const struct assent_bytes args[] = {located ? bytes_of(bound.location) : (struct assent_bytes){NULL, 0},
                                        bytes_of("false")};
    run_statement(t, OUTBOX_CLAIM, args, 2, on_claimed);
}
