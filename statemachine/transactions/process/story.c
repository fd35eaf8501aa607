/* Tells what has happened in a process, in order: GET /process/{xid}/story.
 *
 * Signals, confirmations and undos do not follow the order of the journal.  So each request collects all
 * events, without their texts, sorts them, and writes one page. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "statemachine/transactions/process/rows.h"
#include "statemachine/transactions/story.h"

/* That one request reads. */
static constexpr uint32_t BRANCHES_MAX = 50'000;
static constexpr size_t PAYLOAD_BYTES_MAX = 1024 * 1024;

enum subject { OF_ATTEMPT, OF_STEP, OF_WAIT, OF_SIGNAL, OF_START, OF_COMMIT, OF_RESTART };

/* Where an attempt is stored.  The transaction whose steps the start has taken counts as one. */
struct place {
    enum { IN_JOURNAL, IN_PAST, IN_START } rows;
    uint32_t number;
};

struct event {
    int64_t wall_us;
    int rank; /* against the events of the timeline, which have 0 */
    int64_t order;
    const char *name;
    enum subject subject;
    struct place place;
    uint32_t ordinal; /* of the step or the signal */
};

struct story {
    struct apply *a;
    const struct process *p;
    struct event *events;
    size_t n, capacity;
    int64_t latest_us;    /* of the events that lead forward */
    int64_t confirmed_us; /* of the latest confirmation */
    uint32_t branches;
    size_t payload_bytes;
};

static void load_attempt(const struct process *p, struct place place, struct process_attempt *attempt)
{
    if (place.rows == IN_PAST) {
        process_load_attempt(p, place.number, attempt);
        return;
    }
    *attempt = (struct process_attempt){.position = place.number, .count = 1};
    if (place.rows == IN_START)
        attempt->entry.call = process_load_handed(p);
    else
        process_load_entry(p, place.number, &attempt->entry);
}

/* ---- collecting ---- */

static void add_event(struct story *s, struct event event)
{
    if (s->n == s->capacity) {
        s->capacity = 2 * s->capacity + 64;
        s->events = reallocarray(s->events, s->capacity, sizeof *s->events);
        assert(s->events != nullptr);
    }
    const bool goes_back = event.rank > 0 && strcmp(event.name, "CONFIRMED") != 0;
    event.order = goes_back ? -(int64_t)s->n : (int64_t)s->n;
    s->events[s->n++] = event;
}

/* A process stores milliseconds, so its event may seem to precede its cause. */
static void add_forward_event(struct story *s, struct event event)
{
    event.wall_us = s->latest_us = MAX(event.wall_us, s->latest_us);
    event.rank = -1;
    add_event(s, event);
}

static void add_step(struct story *s, struct place place, const struct process_entry *entry,
                     const struct txn *call, uint32_t ordinal)
{
    struct branch_plan plan;
    struct branch_progress progress;
    const struct assent_bytes xid = key_bytes(&entry->call);
    if (!branch_plan_load_head(s->a->txn, xid, ordinal, &plan))
        return;
    branch_progress_load(s->a->txn, xid, ordinal, call, &plan, &progress);
    const struct history_view view = history_make_view(call, &plan, &progress);
    if (!view.is_shown)
        return;
    const struct step_story story = story_derive(call, &plan, &progress, &view);
    for (size_t i = 0; i < STORY_EVENT_NR; i++) {
        struct event event = {.wall_us = wall_of(s->a->wall, story.events[i].time_us),
                              .rank = 1,
                              .name = story.events[i].name,
                              .subject = OF_STEP,
                              .place = place,
                              .ordinal = ordinal};
        if (event.name == nullptr)
            continue;
        if (entry->is_refused && strcmp(event.name, "FAILED") == 0)
            event.name = "REFUSED";
        if (strcmp(event.name, "CONFIRMED") == 0)
            s->confirmed_us = MAX(s->confirmed_us, event.wall_us);
        if (i == STORY_END)
            add_event(s, event);
        else
            add_forward_event(s, event);
    }
}

/* The attempts of a call of one step share their transaction, which shows the step of the last one. */
static void add_attempt(struct story *s, struct place place, const struct process_entry *entry,
                        bool shows_steps)
{
    struct txn call;
    const bool exists = shows_steps && txn_load(s->a->txn, key_bytes(&entry->call), &call);
    for (uint32_t i = 0; exists && !call.shrunk && i < call.branches && s->branches++ < BRANCHES_MAX; i++)
        add_step(s, place, entry, &call, i);
    if (place.rows == IN_START)
        return;
    const bool goes_back =
        exists && (txn_stands(&call) == TXN_ROLLING_BACK || txn_stands(&call) == TXN_ROLLED_BACK);
    struct event event = {.wall_us = (int64_t)entry->at_ms * 1000, .subject = OF_ATTEMPT, .place = place};
    if (entry->outcome == ENTRY_RESULT) {
        event.name = "RETURNED";
        add_forward_event(s, event);
        event.name = "STAYS"; /* the work of its local transaction */
        event.rank = 1;
        if (goes_back && !call.process.is_one_step) {
            event.wall_us = wall_of(s->a->wall, call.decided_us);
            add_event(s, event);
        }
    } else if (goes_back || entry->at_ms != 0) {
        event.name = entry->is_refused ? "REFUSED" : "FAILED";
        if (goes_back && (!call.process.is_one_step || entry->at_ms == 0))
            event.wall_us = wall_of(s->a->wall, call.decided_us);
        add_forward_event(s, event);
    }
}

/* The xid of the attempt after this past one, which may be of a later position. */
static struct store_key find_next_xid(const struct process *p, uint32_t number, uint32_t position)
{
    struct process_attempt next = {.position = UINT32_MAX};
    if (number + 1 < p->state.past_attempts)
        process_load_attempt(p, number + 1, &next);
    if (next.position != position && process_has_row(p, PROCESS_ROW_ENTRY, position))
        process_load_entry(p, position, &next.entry);
    return next.entry.call;
}

/* Advances `*number` beyond the past attempts up to this position. */
static void add_past_attempts(struct story *s, uint32_t position, uint32_t *number)
{
    struct process_attempt past;
    for (; *number < s->p->state.past_attempts; ++*number) {
        process_load_attempt(s->p, *number, &past);
        if (past.position > position)
            return;
        const struct store_key next = find_next_xid(s->p, *number, past.position);
        add_attempt(s, (struct place){IN_PAST, *number}, &past.entry,
                    !bytes_equal(key_bytes(&next), key_bytes(&past.entry.call)));
    }
}

/* It follows the confirmations that it has waited for. */
static void add_commit(struct story *s, enum subject subject, struct place place, uint64_t at_ms)
{
    const int64_t wall_us = (int64_t)at_ms * 1000;
    const bool shares_ms = s->confirmed_us / 1000 == wall_us / 1000;
    add_forward_event(s, (struct event){.wall_us = shares_ms ? s->confirmed_us + 1 : wall_us,
                                        .name = "DONE",
                                        .subject = subject,
                                        .place = place});
}

/* Its steps have run before the process began. */
static void add_taken_steps(struct story *s)
{
    struct process_attempt taken;
    const struct place place = {.rows = IN_START};
    const int64_t created_us = s->latest_us;
    load_attempt(s->p, place, &taken);
    s->latest_us = 0;
    if (taken.entry.call.size > 0)
        add_attempt(s, place, &taken.entry, true);
    s->latest_us = created_us;
}

static void add_last_restart(struct story *s)
{
    const struct process_state *state = &s->p->state;
    if (state->restarts > 0 && !state->must_restart && state->phase != PROCESS_RESTARTING)
        add_commit(s, OF_RESTART, (struct place){}, process_load_restart(s->p).at_ms);
}

static void add_journal(struct story *s)
{
    const struct process_state *state = &s->p->state;
    struct process_entry entry;
    for (uint32_t position = 0, past = 0; position < state->length + (state->attempts > 0); position++) {
        const uint32_t mark = store_mark_values(s->a->txn);
        const struct place place = {IN_JOURNAL, position};
        add_past_attempts(s, position, &past);
        process_load_entry(s->p, position, &entry);
        if (entry.kind == ENTRY_CALL)
            add_attempt(s, place, &entry, true);
        else if (entry.kind == ENTRY_COMMIT)
            add_commit(s, OF_COMMIT, place, entry.at_ms);
        else if (entry.outcome != ENTRY_OPEN)
            add_forward_event(s, (struct event){
                                     .wall_us = (int64_t)entry.at_ms * 1000,
                                     .name = entry.outcome == ENTRY_SIGNAL ? "SIGNALLED" : "TIMED_OUT",
                                     .subject = OF_WAIT,
                                     .place = place,
                                 });
        store_release_values(s->a->txn, mark);
    }
}

/* Within its millisecond, a signal's undo precedes the next call's rollback, and the start's is last. */
static void add_undo(struct story *s, enum subject subject, uint32_t ordinal, uint64_t undone_ms)
{
    const struct txn *t = &s->p->txn;
    const int64_t stored_us = (int64_t)undone_ms * 1000 + (subject == OF_START ? 999 : 0);
    const int64_t last_us = t->finished_us != 0 ? wall_of(s->a->wall, t->finished_us) : INT64_MAX;
    if (undone_ms != 0)
        add_event(s,
                  (struct event){.wall_us = MIN(MAX(stored_us, wall_of(s->a->wall, t->decided_us)), last_us),
                                 .rank = 1,
                                 .name = "UNDONE",
                                 .subject = subject,
                                 .ordinal = ordinal});
}

static void add_signals(struct story *s)
{
    struct process_signal signal;
    for (uint32_t i = process_find_signal(s->p, 0); i < s->p->state.signals;
         i = process_find_signal(s->p, i + 1)) {
        const uint32_t mark = store_mark_values(s->a->txn);
        process_load_signal(s->p, i, &signal);
        add_event(s, (struct event){.wall_us = MAX((int64_t)signal.at_ms * 1000, s->latest_us),
                                    .rank = -1,
                                    .name = "ARRIVED",
                                    .subject = OF_SIGNAL,
                                    .ordinal = i});
        add_undo(s, OF_SIGNAL, i, signal.undone_ms);
        store_release_values(s->a->txn, mark);
    }
}

static int compare_events(const void *first, const void *second)
{
    const struct event *x = first, *y = second;
    if (x->wall_us != y->wall_us)
        return x->wall_us < y->wall_us ? -1 : 1;
    return x->rank != y->rank ? x->rank - y->rank : (x->order > y->order) - (x->order < y->order);
}

/* ---- writing ---- */

/* Writes the map and its first pairs. */
static void begin_event(struct story *s, const struct event *event, const char *kind,
                        struct assent_bytes name, uint32_t pairs)
{
    struct codec_writer *out = s->a->out;
    codec_map(out, 5 + pairs);
    codec_pair_uint(out, "timeUs", (uint64_t)event->wall_us);
    codec_pair_int(out, "rank", event->rank);
    codec_pair_cstr(out, "kind", kind);
    codec_pair_cstr(out, "event", event->name);
    codec_pair_text(out, "name", name);
}

static bool is_failure(const struct event *event)
{
    return strcmp(event->name, "FAILED") == 0 || strcmp(event->name, "REFUSED") == 0;
}

static void write_place(struct codec_writer *out, const struct process_attempt *attempt)
{
    codec_pair_uint(out, "position", attempt->position);
    codec_pair_text(out, "xid", scoped_name(key_bytes(&attempt->entry.call), nullptr));
}

/* An attempt that has not reported its failure has the reason of its rollback. */
static void write_attempt(struct story *s, const struct event *event, const struct process_attempt *attempt)
{
    struct codec_writer *out = s->a->out;
    struct txn call = {};
    (void)txn_load(s->a->txn, key_bytes(&attempt->entry.call), &call);
    begin_event(s, event, "call", key_bytes(&attempt->entry.name), is_failure(event) ? 4 : 3);
    write_place(out, attempt);
    if (!is_failure(event)) {
        codec_pair_bool(out, "isOneStep", call.process.is_one_step);
        return;
    }
    codec_pair_uint(out, "attempts", attempt->count);
    codec_pair_text(out, "message", attempt->entry.data.size > 0 ? attempt->entry.data : call.reason);
}

static void write_step(struct story *s, const struct event *event, const struct process_attempt *attempt)
{
    struct codec_writer *out = s->a->out;
    struct branch_plan plan;
    struct branch_progress progress;
    const struct assent_bytes xid = key_bytes(&attempt->entry.call);
    const bool exists = branch_plan_load(s->a->txn, xid, event->ordinal, &plan);
    assert(exists);
    const bool has_payload = event->rank < 0 && s->payload_bytes + plan.payload.size <= PAYLOAD_BYTES_MAX;
    s->payload_bytes += has_payload ? plan.payload.size : 0;
    begin_event(s, event, "step", key_bytes(&attempt->entry.name), 4u + has_payload + is_failure(event));
    write_place(out, attempt);
    codec_pair_text(out, "branch", plan.name);
    codec_pair_text(out, "step", plan.is_step ? plan.step : plan.name);
    if (has_payload)
        txn_pair_body(out, "payload", plan.payload);
    if (!is_failure(event))
        return;
    (void)branch_progress_read(s->a->txn, xid, event->ordinal, &progress);
    const struct assent_bytes failure = {progress.history.failure, progress.history.failure_size};
    codec_pair_text(out, "failure", failure.size > 0 ? failure : attempt->entry.data);
}

static void write_event(struct story *s, const struct event *event)
{
    struct process_attempt attempt;
    struct process_signal signal = {};
    if (event->subject == OF_SIGNAL || event->subject == OF_START) {
        if (event->subject == OF_SIGNAL)
            process_load_signal(s->p, event->ordinal, &signal);
        const struct assent_bytes name = key_bytes(&signal.name);
        begin_event(s, event, event->subject == OF_SIGNAL ? "signal" : "start", name, 1);
        codec_pair_text(s->a->out, "undoName", process_load_label(s->p, name).undo_name);
        return;
    }
    if (event->subject == OF_RESTART) {
        begin_event(s, event, "restart", bytes_of(""), 1);
        codec_pair_uint(s->a->out, "restarts", s->p->state.restarts);
        return;
    }
    load_attempt(s->p, event->place, &attempt);
    if (event->subject == OF_STEP) {
        write_step(s, event, &attempt);
    } else if (event->subject == OF_ATTEMPT) {
        write_attempt(s, event, &attempt);
    } else {
        const char *kind = attempt.entry.kind == ENTRY_WAIT ? "wait" : "sleep";
        begin_event(s, event, event->subject == OF_COMMIT ? "commit" : kind, key_bytes(&attempt.entry.name),
                    1);
        codec_pair_uint(s->a->out, "position", attempt.position);
    }
}

/* The cursor is a time, because later events may come before others.  So no page ends within a time. */
static void write_page(struct story *s, int64_t after_us, uint64_t limit)
{
    char next[24];
    size_t first = 0;
    while (first < s->n && s->events[first].wall_us <= after_us)
        first++;
    size_t end = MIN(first + limit, s->n);
    while (end < s->n && s->events[end].wall_us == s->events[end - 1].wall_us)
        end++;
    codec_map(s->a->out, 3);
    codec_cstr(s->a->out, "events");
    codec_list(s->a->out, (uint32_t)(end - first));
    for (size_t i = first; i < end; i++) {
        const uint32_t mark = store_mark_values(s->a->txn);
        write_event(s, &s->events[i]);
        store_release_values(s->a->txn, mark);
    }
    codec_pair_bool(s->a->out, "stepsOmitted", s->branches > BRANCHES_MAX);
    codec_cstr(s->a->out, "next");
    if (end == s->n) {
        codec_nil(s->a->out);
        return;
    }
    (void)snprintf(next, sizeof next, "%" PRId64, s->events[end - 1].wall_us);
    codec_cstr(s->a->out, next);
}

/* -1: there is none. */
static bool read_cursor(struct assent_bytes text, int64_t *after_us)
{
    *after_us = text.size > 0 ? 0 : -1;
    for (size_t i = 0; i < text.size; i++) {
        if (text.base[i] < '0' || text.base[i] > '9' || i == 18)
            return false;
        *after_us = *after_us * 10 + (text.base[i] - '0');
    }
    return true;
}

int query_process_story(struct apply *a)
{
    struct process p;
    int64_t after_us;
    const uint64_t limit = arg_uint(a->command, QUERY_PROCESS_STORY_LIMIT, 0);
    const int rv = process_find(a, arg_bytes(a->command, QUERY_PROCESS_STORY_XID), &p);
    if (rv != ASSENT_OK)
        return rv;
    if (!read_cursor(arg_bytes(a->command, QUERY_PROCESS_STORY_AFTER), &after_us))
        return refuse(a, ASSENT_INVALID, "after: it is not the `next` of a page");
    struct story s = {.a = a, .p = &p, .latest_us = wall_of(a->wall, p.txn.created_us)};
    add_undo(&s, OF_START, 0, process_load_start(&p).undone_ms);
    add_signals(&s);
    add_taken_steps(&s);
    add_last_restart(&s);
    add_journal(&s);
    if (s.n > 0)
        qsort(s.events, s.n, sizeof *s.events, compare_events);
    write_page(&s, after_us, limit > 0 ? limit : ASSENT_PAGE_ROWS_MAX);
    free(s.events);
    return ASSENT_OK;
}
