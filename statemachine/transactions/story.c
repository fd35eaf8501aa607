/* Derives what a step did from its history and its progress. */
#include "statemachine/transactions/story.h"

#include "statemachine/transactions/kind.h"

struct step {
    const struct txn *t;
    const struct branch_plan *plan;
    const struct branch_progress *p;
    const struct branch_history *facts;
    bool is_run_by_cluster;
};

static bool is_rolling_back(const struct txn *t)
{
    return txn_stands(t) == TXN_ROLLING_BACK || txn_stands(t) == TXN_ROLLED_BACK;
}

static bool has_timed_out(const struct step *s)
{
    return s->is_run_by_cluster && history_has_timeout(s->facts);
}

static bool is_refused(const struct step *s)
{
    return s->facts->has_failed && s->facts->ran_us != 0 && !has_timed_out(s);
}

/* Of a step that the application runs, the cluster knows a success only by what follows. */
static bool has_succeeded(const struct step *s)
{
    if (s->facts->has_failed)
        return false;
    if (s->is_run_by_cluster)
        return s->p->action == SM_OUTCOME_SUCCESS || s->facts->ran_us != 0;
    return s->facts->undo == BRANCH_UNDO_DONE || txn_find_decider(s->t) == DECIDER_CALLER_VOTED ||
           txn_stands(s->t) == TXN_COMMITTING || txn_stands(s->t) == TXN_COMMITTED;
}

/* Nobody calls such a step, so it has work only if its success was acknowledged. */
static bool only_waits(const struct step *s)
{
    return s->plan->acknowledge_ms > 0 && s->plan->url[SM_OP_ACTION].size == 0;
}

static struct story_event find_run(const struct step *s)
{
    const struct branch_progress *p = s->p;
    if (s->facts->skipped == SM_OP_ACTION || s->facts->skipped == SM_OP_TRY) {
        /* The next operation overwrites that time, which the timeline has too. */
        const bool has_time = p->status == BRANCH_EXECUTED || p->status == BRANCH_TRIED;
        return (struct story_event){has_time ? "SKIPPED" : NULL, p->finished_us};
    }
    if (has_succeeded(s))
        return (struct story_event){only_waits(s) ? "ACKNOWLEDGED" : "RAN", s->facts->ran_us};
    if (is_refused(s))
        return (struct story_event){s->is_run_by_cluster ? "REFUSED" : "FAILED", s->facts->ran_us};
    if (!s->is_run_by_cluster)
        return (struct story_event){"STARTED", s->facts->ran_us};
    if (p->status == BRANCH_ACCEPTED && p->acknowledge_us != 0 && !is_rolling_back(s->t))
        return (struct story_event){"WAITING", p->acknowledge_us - (int64_t)s->plan->acknowledge_ms * 1000};
    if (p->status == BRANCH_REGISTERED || !is_rolling_back(s->t) || has_timed_out(s))
        return (struct story_event){NULL, 0};
    return (struct story_event){only_waits(s) ? "UNACKNOWLEDGED" : "NO_RESULT", s->t->decided_us};
}

static const char *name_undo(const struct step *s)
{
    static const char *const names[BRANCH_UNDO_NR] = {
        [BRANCH_UNDO_DONE] = "UNDONE",          [BRANCH_UNDO_NO_WORK] = "NO_WORK",
        [BRANCH_UNDO_SKIPPED] = "UNDO_SKIPPED", [BRANCH_UNDO_IMPOSSIBLE] = "UNDO_IMPOSSIBLE",
        [BRANCH_UNDO_UNKNOWN] = "COMPENSATED",
    };
    const enum branch_undo undo = s->facts->undo;
    if (undo != BRANCH_UNDO_NO_COMPENSATION && undo != BRANCH_UNDO_UNKNOWN)
        return names[undo];
    if (has_succeeded(s))
        return undo == BRANCH_UNDO_UNKNOWN ? names[undo] : "STAYS";
    if (only_waits(s))
        return "NO_WORK";
    if (undo == BRANCH_UNDO_UNKNOWN)
        return names[undo];
    return is_refused(s) && s->facts->skipped == 0 ? "NO_WORK" : "MAY_STAY";
}

static const char *name_end(const struct step *s)
{
    if (s->facts->undo != BRANCH_UNDO_NONE)
        return name_undo(s);
    if (s->facts->skipped == SM_OP_CONFIRM)
        return "CONFIRM_SKIPPED";
    return s->p->status == BRANCH_CONFIRMED && s->plan->url[SM_OP_CONFIRM].size > 0 ? "CONFIRMED" : NULL;
}

/* One command can end several steps, so times alone do not order them.  The decision has the rank 0. */
static int64_t rank_event(const struct txn *t, int64_t ordinal, int64_t event)
{
    if (event != STORY_END)
        return (ordinal - t->branches) * STORY_END + event;
    return is_rolling_back(t) ? t->branches - ordinal : ordinal + 1;
}

struct step_story story_derive(const struct txn *t, const struct branch_plan *plan,
                               const struct branch_progress *p, const struct history_view *view)
{
    const struct step s = {t, plan, p, &view->facts, view->is_run_by_cluster};
    return (struct step_story){{
        [STORY_TIMEOUT] = {has_timed_out(&s) ? "TIMED_OUT" : NULL, s.facts->ran_us},
        [STORY_RUN] = find_run(&s),
        [STORY_END] = {name_end(&s), p->finished_us != 0 ? p->finished_us : t->decided_us},
    }};
}

void story_write_pair(struct apply *a, const struct txn *t, uint32_t ordinal, const struct branch_plan *plan,
                      const struct branch_progress *p, const struct history_view *view)
{
    const struct step_story story = story_derive(t, plan, p, view);
    const struct story_event *events = story.events;
    uint32_t n = 0;
    for (uint32_t i = 0; i < STORY_EVENT_NR; i++)
        n += events[i].name != NULL;
    codec_cstr(a->out, "story");
    codec_list(a->out, n);
    for (uint32_t i = 0; i < STORY_EVENT_NR; i++) {
        if (events[i].name == NULL)
            continue;
        codec_map(a->out, 3);
        codec_pair_cstr(a->out, "event", events[i].name);
        wall_pair(a->wall, a->out, "timeUs", events[i].time_us);
        codec_pair_int(a->out, "rank", rank_event(t, ordinal, i));
    }
}
