/* Merges a transaction's timeline with the stories of its steps, as lines of a time and a sentence. */
#include "client/ctl/story.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "assent/limits.h"

constexpr int TIME_COLUMNS = 26;

/* It is never NULL, and lasts as long as `texts`. */
static const char *read_text(json_t *texts, struct piece row, const char *name)
{
    size_t size;
    char *copy = piece_text(piece_member(row, name), &size);
    json_t *text = json_string_nocheck(copy);
    free(copy);
    if (json_array_append_new(texts, text) != 0)
        abort();
    return json_string_value(text);
}

static json_int_t read_number(json_t *texts, struct piece row, const char *name)
{
    return strtoll(read_text(texts, row, name), NULL, 10);
}

struct story {
    json_t *texts;
    struct line {
        json_int_t time_us, rank;
        size_t position;
        char *text;
    } *lines;
    size_t n, capacity;
};

/* The sentence is `subject` and `phrase`, then `why` after a colon unless that is empty. */
static void add_line(struct story *s, json_int_t time_us, json_int_t rank, const char *subject,
                     const char *phrase, const char *why)
{
    if (s->n == s->capacity) {
        s->capacity = 2 * s->capacity + 16;
        s->lines = reallocarray(s->lines, s->capacity, sizeof *s->lines);
    }
    char *text;
    if (s->lines == NULL || asprintf(&text, "%s%s%s%s%.*s", subject, phrase[0] != '\0' ? " " : "", phrase,
                                     why[0] != '\0' ? ": " : "", (int)strcspn(why, "\n"), why) < 0)
        abort();
    s->lines[s->n] = (struct line){time_us, rank, s->n, text};
    s->n++;
}

static void add_step_event(struct story *s, struct piece branch, const char *name, struct piece event)
{
    static const struct {
        const char *event, *phrase;
        bool has_failure;
    } phrases[] = {
        {"STARTED", "was started by the application", false},
        {"RAN", "ran", false},
        {"WAITING", "began to wait for its acknowledgement", false},
        {"ACKNOWLEDGED", "waited, and was acknowledged", false},
        {"REFUSED", "was refused", true},
        {"FAILED", "failed", true},
        {"TIMED_OUT", "waited, and timed out", false},
        {"UNACKNOWLEDGED", "was still waiting when the rollback began", false},
        {"NO_RESULT", "had no result when the rollback began", true},
        {"SKIPPED", "was skipped by an operator", false},
        {"CONFIRMED", "was confirmed", false},
        {"CONFIRM_SKIPPED", "was not confirmed: an operator skipped its confirmation", false},
        {"UNDONE", "was undone", false},
        {"NO_WORK", "had nothing to undo", false},
        {"COMPENSATED", "was compensated, if it had done anything", false},
        {"STAYS", "was not undone: it has no compensation, so it stays although the transaction rolled back",
         false},
        {"MAY_STAY", "was not undone: it has no compensation, so whatever it did stays", false},
        {"UNDO_SKIPPED", "was not undone: an operator skipped its compensation", false},
        {"UNDO_IMPOSSIBLE", "could not be undone: its guard row is gone", false},
    };
    const char *phrase = read_text(s->texts, event, "event"), *why = "";
    for (size_t i = 0; i < sizeof phrases / sizeof phrases[0]; i++) {
        if (strcmp(phrases[i].event, phrase) == 0) {
            phrase = phrases[i].phrase;
            why = phrases[i].has_failure ? read_text(s->texts, branch, "failure") : "";
            break;
        }
    }
    add_line(s, read_number(s->texts, event, "timeUs"), read_number(s->texts, event, "rank"), name, phrase,
             why);
}

static const char *name_branch(struct story *s, struct piece branch)
{
    const char *step = read_text(s->texts, branch, "step");
    return step[0] != '\0' ? step : read_text(s->texts, branch, "branch");
}

static void add_steps(struct story *s, struct piece txn)
{
    struct piece branches = piece_enter(piece_member(txn, "branches")), key, branch, event;
    while (piece_next(&branches, &key, &branch)) {
        const struct piece story = piece_member(branch, "story");
        const json_int_t finished_us = read_number(s->texts, branch, "finishedUs");
        const bool is_marker = piece_member(branch, "step").size == strlen("\"\"");
        const char *name = name_branch(s, branch);
        if (story.size == 0 && finished_us > 0 && !is_marker)
            add_line(s, finished_us, 1, name, read_text(s->texts, branch, "status"), "");
        for (struct piece events = piece_enter(story); piece_next(&events, &key, &event);)
            add_step_event(s, branch, name, event);
    }
}

/* The name of the step that has this branch, or else `branch`. */
static const char *find_name(struct story *s, struct piece txn, const char *branch)
{
    struct piece rest = piece_enter(piece_member(txn, "branches")), key, row;
    while (branch[0] != '\0' && piece_next(&rest, &key, &row))
        if (strcmp(read_text(s->texts, row, "branch"), branch) == 0)
            return name_branch(s, row);
    return branch;
}

static void add_timeline(struct story *s, struct piece txn)
{
    struct piece rest = piece_enter(piece_member(txn, "timeline")), key, row;
    while (piece_next(&rest, &key, &row)) {
        const char *event = read_text(s->texts, row, "event"), *by = read_text(s->texts, row, "by");
        const char *name = find_name(s, txn, read_text(s->texts, row, "branch"));
        const char *subject = read_text(s->texts, row, "subject");
        const json_int_t rank = strcmp(event, "created") == 0    ? LLONG_MIN
                                : strcmp(event, "finished") == 0 ? LLONG_MAX
                                                                 : 0;
        char *words;
        if (asprintf(&words, "%s%s%s%s%s%s%s", event, name[0] != '\0' ? " " : "", name,
                     subject[0] != '\0' ? " " : "", subject, by[0] != '\0' ? " by " : "", by) < 0)
            abort();
        add_line(s, read_number(s->texts, row, "timeUs"), rank, words, "",
                 read_text(s->texts, row, "reason"));
        free(words);
    }
}

static void add_process_event(struct story *s, struct piece row)
{
    static const struct {
        const char *kind, *event, *subject, *phrase;
    } phrases[] = {
        {"call", "RETURNED", "the call ", "has returned"},
        {"call", "REFUSED", "the call ", "was refused"},
        {"call", "FAILED", "the call ", "has failed"},
        {"call", "STAYS", "the call ", "is undone only in its steps: rows that it wrote itself stay"},
        {"wait", "SIGNALLED", "the wait for ", "got its signal"},
        {"wait", "TIMED_OUT", "the wait for ", "timed out"},
        {"sleep", "TIMED_OUT", "a sleep", "has ended"},
        {"commit", "DONE", "a commit", "has made the work so far final"},
        {"restart", "DONE", "a restart", "has made the earlier work final, whose events are not kept"},
        {"signal", "ARRIVED", "the signal ", "arrived"},
        {"signal", "UNDONE", "the signal ", "was undone"},
        {"start", "UNDONE", "the start", "was undone"},
    };
    const char *kind = read_text(s->texts, row, "kind"), *event = read_text(s->texts, row, "event");
    const char *name = read_text(s->texts, row, "name"), *undo = read_text(s->texts, row, "undoName");
    const json_int_t attempts = read_number(s->texts, row, "attempts");
    char subject[2 * ASSENT_NAME_BYTES_MAX + 16], phrase[ASSENT_NAME_BYTES_MAX + 96];
    if (strcmp(kind, "step") == 0) {
        (void)snprintf(subject, sizeof subject, "%s > %s", name[0] != '\0' ? name : "taken over",
                       read_text(s->texts, row, "step"));
        add_step_event(s, row, subject, row);
        return;
    }
    for (size_t i = 0; i < sizeof phrases / sizeof phrases[0]; i++) {
        if (strcmp(phrases[i].kind, kind) != 0 || strcmp(phrases[i].event, event) != 0)
            continue;
        (void)snprintf(subject, sizeof subject, "%s%s", phrases[i].subject, name);
        if (attempts > 1)
            (void)snprintf(phrase, sizeof phrase, "%s %lld times", phrases[i].phrase, attempts);
        else if (undo[0] != '\0' && strcmp(event, "UNDONE") == 0)
            (void)snprintf(phrase, sizeof phrase, "%s by %s", phrases[i].phrase, undo);
        else
            (void)snprintf(phrase, sizeof phrase, "%s", phrases[i].phrase);
        add_line(s, read_number(s->texts, row, "timeUs"), read_number(s->texts, row, "rank"), subject, phrase,
                 read_text(s->texts, row, "message"));
    }
}

static void add_process(struct story *s, const struct process_view *process)
{
    struct piece key, row;
    for (size_t i = 0; i < process->pages_n; i++)
        for (struct piece rest = piece_enter(piece_member(process->pages[i].shown, "events"));
             piece_next(&rest, &key, &row);)
            add_process_event(s, row);
}

static int compare_lines(const void *first, const void *second)
{
    const struct line *a = first, *b = second;
    if (a->time_us != b->time_us)
        return a->time_us < b->time_us ? -1 : 1;
    if (a->rank != b->rank)
        return a->rank < b->rank ? -1 : 1;
    return (a->position > b->position) - (a->position < b->position);
}

void story_show(struct piece txn, const struct process_view *process)
{
    struct story s = {.texts = json_array()};
    add_timeline(&s, txn);
    add_steps(&s, txn);
    add_process(&s, process);
    if (s.n > 0) {
        qsort(s.lines, s.n, sizeof *s.lines, compare_lines);
        (void)puts("\nwhat happened");
    }
    for (size_t i = 0; i < s.n; i++) {
        char time[SHOW_TIME_BYTES], label[SHOW_TIME_BYTES + 2];
        const json_int_t us = s.lines[i].time_us;
        (void)snprintf(label, sizeof label, "  %s", us > 0 ? show_format_time(us, time) : "-");
        show_labelled(label, TIME_COLUMNS, s.lines[i].text);
        free(s.lines[i].text);
    }
    free(s.lines);
    json_decref(s.texts);
}
