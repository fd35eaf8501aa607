/* The scenarios of `participant check`.
 *
 * The state is opaque, so each scenario is compared with a reference: `initial`, the state without a
 * transaction, and `applied`, the state after one undisturbed action.  A scenario that passes ends in
 * `initial`.  After a failure or a confirm the reference is measured again.
 *
 * Every step returns false once the report has a result other than PASSED, so that steps chain with &&. */
#include "client/ctl/participant/checks.h"

#include <stdarg.h>
#include <stdlib.h>

struct run {
    const struct participant *participant;
    uint32_t rounds;
    const char *action, *undo; /* the names of these operations */
    char *initial, *applied;   /* from malloc; NULL: not measured */
    int64_t action_us;         /* duration of an undisturbed action */
    struct check_report report;
};

__attribute__((format(printf, 3, 4))) static bool conclude(struct run *run, enum check_result result,
                                                           const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(run->report.detail, sizeof run->report.detail, format, arguments);
    va_end(arguments);
    run->report.result = result;
    return false;
}

/* ---- steps ---- */

/* Replaces `*state`. */
static bool read_state(struct run *run, char **state)
{
    char error[128];
    free(*state);
    *state = state_read(run->participant, error, sizeof error);
    if (*state == NULL)
        conclude(run, CHECK_INCONCLUSIVE, "The state cannot be read: %s.", error);
    return *state != NULL;
}

static void record_states(struct run *run, const char *expected, const char *actual)
{
    state_write_excerpt(run->report.expected, expected, actual);
    state_write_excerpt(run->report.actual, actual, expected);
}

/* `after` completes the sentence "The state is wrong after". */
__attribute__((format(printf, 3, 4))) static bool expect_state(struct run *run, const char *expected,
                                                               const char *after, ...)
{
    char *actual = NULL, text[160];
    bool ok = read_state(run, &actual);
    if (ok && strcmp(actual, expected) != 0) {
        va_list arguments;
        va_start(arguments, after);
        (void)vsnprintf(text, sizeof text, after, arguments);
        va_end(arguments);
        record_states(run, expected, actual);
        ok = conclude(run, CHECK_FAILED, "The state is wrong after %s.", text);
    }
    free(actual);
    return ok;
}

enum expectation {
    EXPECT_SUCCESS,
    EXPECT_SETTLED, /* an action may also be refused */
    EXPECT_REJECTED
};

static bool verify_response(struct run *run, const struct call *call, enum expectation expectation)
{
    const char *op = calls_get_op(run->participant, call->phase);
    const bool unavailable = call->status == 429 || (call->status >= 502 && call->status <= 504);
    if (call->status == 0 || call->lost)
        return conclude(run, CHECK_INCONCLUSIVE, "The %s call got no response: %s.", op,
                        call->status == 0 ? call->response : "an attempt timed out");
    if (call->outcome == CALL_ONGOING || unavailable)
        return conclude(run, CHECK_INCONCLUSIVE, "The %s call did not finish: %s", op, call->response);
    if (expectation == EXPECT_REJECTED)
        return call->outcome != CALL_SUCCESS ||
               conclude(run, CHECK_FAILED, "The %s call was accepted: %s", op, call->response);
    if (call->outcome == CALL_SUCCESS ||
        (call->outcome == CALL_FAILURE && expectation == EXPECT_SETTLED && call->phase == PHASE_ACTION))
        return true;
    if (call->outcome == CALL_FAILURE)
        return conclude(run, CHECK_FAILED, "The %s call must succeed, but was refused: %s", op,
                        call->response);
    return conclude(run, CHECK_FAILED, "The %s call still failed after retries: %s", op, call->response);
}

static bool send_calls(struct run *run, struct call *calls, size_t count, enum expectation expectation)
{
    calls_run(run->participant, calls, count);
    for (size_t i = 0; i < count; i++) {
        (void)snprintf(run->report.xid, sizeof run->report.xid, "%s", calls[i].branch.xid);
        if (!verify_response(run, &calls[i], expectation))
            return false;
    }
    return true;
}

/* Sends `copies` of a call at once, as successive leaders might. */
static bool send_copies(struct run *run, struct branch branch, enum phase phase, uint32_t copies)
{
    struct call calls[CALLS_CONCURRENT_MAX];
    for (uint32_t i = 0; i < copies; i++)
        calls[i] = (struct call){.branch = branch, .phase = phase, .attempt = i};
    return send_calls(run, calls, copies, EXPECT_SUCCESS);
}

static bool send_call(struct run *run, struct branch branch, enum phase phase)
{
    return send_copies(run, branch, phase, 1);
}

static bool repeat_call(struct run *run, struct branch branch, enum phase phase, enum expectation expectation)
{
    return send_calls(run, &(struct call){.branch = branch, .phase = phase, .attempt = 1}, 1, expectation);
}

static bool apply_branch(struct run *run, struct branch branch, const char *which)
{
    return send_call(run, branch, PHASE_ACTION) &&
           expect_state(run, run->applied, "the %s call of %s", run->action, which);
}

static bool undo_branch(struct run *run, struct branch branch, const char *which)
{
    return send_call(run, branch, PHASE_UNDO) &&
           expect_state(run, run->initial, "the %s call of %s", run->undo, which);
}

/* ---- the reference ---- */

/* What went wrong says nothing about the guarantee that is being checked. */
static bool demote_failure(struct run *run, const char *cause)
{
    const struct check_report report = run->report;
    if (report.result == CHECK_FAILED)
        conclude(run, CHECK_INCONCLUSIVE, "%s %s", cause, report.detail);
    return false;
}

static bool measure_reference(struct run *run)
{
    struct call action = {.branch = calls_create_branch(), .phase = PHASE_ACTION};
    if (!read_state(run, &run->initial))
        return false;
    if (!expect_state(run, run->initial, "reading it again"))
        return demote_failure(run, "The state must not change without a call.");
    if (!send_calls(run, &action, 1, EXPECT_SUCCESS))
        return demote_failure(run, "The URL, payload or key may be wrong.");
    run->action_us = action.duration_us;
    if (!read_state(run, &run->applied) || !undo_branch(run, action.branch, "an ordinary transaction"))
        return false;
    if (strcmp(run->initial, run->applied) == 0)
        return conclude(run, CHECK_INCONCLUSIVE,
                        "The %s call did not change the state. The state must show its effect.", run->action);
    const struct branch second = calls_create_branch();
    if (apply_branch(run, second, "a second transaction"))
        return undo_branch(run, second, "a second transaction");
    calls_run(run->participant, &(struct call){.branch = second, .phase = PHASE_UNDO}, 1);
    return demote_failure(run, "Every transaction must change the state in the same way.");
}

/* ---- scenarios ---- */

static bool check_duplicates(struct run *run)
{
    const struct branch branch = calls_create_branch();
    return apply_branch(run, branch, "a new transaction") &&
           repeat_call(run, branch, PHASE_ACTION, EXPECT_SUCCESS) &&
           expect_state(run, run->applied, "a repeated %s call", run->action) &&
           undo_branch(run, branch, "that transaction") &&
           repeat_call(run, branch, PHASE_UNDO, EXPECT_SUCCESS) &&
           expect_state(run, run->initial, "a repeated %s call", run->undo);
}

static bool check_concurrent_duplicates(struct run *run)
{
    bool ok = true;
    for (uint32_t round = 0; ok && round < run->rounds; round++) {
        const struct branch branch = calls_create_branch();
        ok = send_copies(run, branch, PHASE_ACTION, CALLS_CONCURRENT_MAX) &&
             expect_state(run, run->applied, "concurrent copies of one %s call", run->action) &&
             send_copies(run, branch, PHASE_UNDO, CALLS_CONCURRENT_MAX) &&
             expect_state(run, run->initial, "concurrent copies of one %s call", run->undo);
    }
    return ok;
}

static bool check_early_undo(struct run *run)
{
    return undo_branch(run, calls_create_branch(), "a transaction with nothing to undo");
}

static bool check_late_action(struct run *run)
{
    const struct branch overtaken = calls_create_branch(), undone = calls_create_branch();
    if (!undo_branch(run, overtaken, "a transaction with nothing to undo"))
        return demote_failure(run, "An early undo must work first.");
    return repeat_call(run, overtaken, PHASE_ACTION, EXPECT_SETTLED) &&
           expect_state(run, run->initial, "the %s call arrived after its %s call", run->action, run->undo) &&
           apply_branch(run, undone, "a new transaction") && undo_branch(run, undone, "that transaction") &&
           repeat_call(run, undone, PHASE_ACTION, EXPECT_SETTLED) &&
           expect_state(run, run->initial, "the %s call was repeated after its %s call", run->action,
                        run->undo);
}

/* Without a refusal nothing can be concluded; the undo then only cleans up. */
static bool provoke_refusal(struct run *run, struct branch *branch)
{
    *branch = calls_create_branch();
    branch->refused = true;
    struct call call = {.branch = *branch, .phase = PHASE_ACTION};
    if (!send_calls(run, &call, 1, EXPECT_SETTLED))
        return false;
    if (call.outcome == CALL_FAILURE)
        return expect_state(run, run->initial, "a refused %s call", run->action);
    calls_run(run->participant, &(struct call){.branch = *branch, .phase = PHASE_UNDO}, 1);
    return conclude(run, CHECK_INCONCLUSIVE, "The %s call accepted --refused-payload: %s", run->action,
                    call.response);
}

/* The cluster also undoes a refused action, and repeats one whose response was lost. */
static bool check_refusal(struct run *run)
{
    struct branch undone, repeated;
    if (run->participant->refused_payload == NULL)
        return conclude(run, CHECK_SKIPPED,
                        "It needs --refused-payload. Hand-written guards often fail here.");
    if (!provoke_refusal(run, &undone) || !undo_branch(run, undone, "a refused transaction") ||
        !provoke_refusal(run, &repeated))
        return false;
    struct call again = {.branch = repeated, .phase = PHASE_ACTION, .attempt = 1};
    return send_calls(run, &again, 1, EXPECT_SETTLED) &&
           (again.outcome == CALL_FAILURE ||
            conclude(run, CHECK_FAILED, "A refused %s call succeeded when it was repeated.", run->action)) &&
           undo_branch(run, repeated, "a transaction that was refused twice");
}

/* Several actions run at once, so that they also wait for each other's locks.  Over the rounds, the delays
 * of their undo calls cover the duration of an action evenly. */
static bool check_overlapping_undo(struct run *run)
{
    enum { BRANCHES = CALLS_CONCURRENT_MAX / 2 };
    bool ok = true;
    for (uint32_t round = 0; ok && round < run->rounds; round++) {
        struct call calls[CALLS_CONCURRENT_MAX];
        for (uint32_t i = 0; i < BRANCHES; i++) {
            const int64_t delay_us = run->action_us * (i * run->rounds + round) / (BRANCHES * run->rounds);
            calls[i] = (struct call){.branch = calls_create_branch(), .phase = PHASE_ACTION};
            calls[BRANCHES + i] =
                (struct call){.branch = calls[i].branch, .phase = PHASE_UNDO, .delay_us = delay_us};
        }
        ok = send_calls(run, calls, CALLS_CONCURRENT_MAX, EXPECT_SETTLED);
        if (ok)
            run->report.xid[0] = '\0'; /* any of them may be at fault */
        ok = ok &&
             expect_state(run, run->initial, "%s calls overlapped their %s calls", run->undo, run->action);
    }
    return ok;
}

/* Calls for one branch must neither count for the other nor affect it. */
static bool check_independence(struct run *run, struct branch first, struct branch second, const char *which)
{
    return apply_branch(run, first, "a new transaction") && undo_branch(run, first, "that transaction") &&
           apply_branch(run, second, which) && undo_branch(run, second, which);
}

static bool check_reused_xid(struct run *run)
{
    const struct branch first = calls_create_branch();
    return check_independence(run, first, calls_reuse_xid(first), "a later transaction with the same xid");
}

static bool check_branches(struct run *run)
{
    const struct branch first = calls_create_branch();
    struct branch second = first;
    second.name = "02";
    return check_independence(run, first, second, "a second branch of the same transaction");
}

static bool send_forgeries(struct run *run, struct branch branch, enum phase phase, const char *state)
{
    static const char *const descriptions[FORGERY_NR] = {
        [FORGERY_WRONG_KEY] = "a wrong signature",
        [FORGERY_UNSIGNED] = "no signature",
        [FORGERY_EXPIRED] = "a signature that was an hour old",
        [FORGERY_OTHER_BODY] = "the signature of another body",
        [FORGERY_OTHER_XID] = "the signature of another xid",
        [FORGERY_OTHER_INCARNATION] = "the signature of another incarnation"};
    for (enum forgery forgery = FORGERY_WRONG_KEY; forgery < FORGERY_NR; forgery++) {
        struct call call = {.branch = branch, .phase = phase, .forgery = forgery, .once = true};
        const char *op = calls_get_op(run->participant, phase);
        if (!send_calls(run, &call, 1, EXPECT_REJECTED))
            return run->report.result == CHECK_FAILED &&
                   conclude(run, CHECK_FAILED, "The %s call was accepted with %s.", op,
                            descriptions[forgery]);
        if (!expect_state(run, state, "the %s call with %s", op, descriptions[forgery]))
            return false;
    }
    return true;
}

static bool check_signatures(struct run *run)
{
    const struct branch branch = calls_create_branch();
    if (!calls_are_signed(run->participant))
        return conclude(run, CHECK_SKIPPED, "It needs --secret-file or --sender-signature.");
    return send_forgeries(run, branch, PHASE_ACTION, run->initial) &&
           apply_branch(run, branch, "a transaction that had forged calls") &&
           (!run->participant->tcc || send_forgeries(run, branch, PHASE_CONFIRM, run->applied)) &&
           send_forgeries(run, branch, PHASE_UNDO, run->applied) &&
           undo_branch(run, branch, "that transaction");
}

static bool check_stray_confirm(struct run *run)
{
    struct call call = {.branch = calls_create_branch(), .phase = PHASE_CONFIRM, .once = true};
    return send_calls(run, &call, 1, EXPECT_REJECTED) &&
           expect_state(run, run->initial, "a confirm call without a try call");
}

static bool confirm_branch(struct run *run, struct branch branch, uint32_t copies, char **state)
{
    if (!send_call(run, branch, PHASE_ACTION))
        return demote_failure(run, "Earlier confirm calls may have used up the test data.");
    return send_copies(run, branch, PHASE_CONFIRM, copies) && read_state(run, state);
}

static bool check_duplicate_confirm(struct run *run)
{
    const struct branch branch = calls_create_branch();
    char *confirmed = NULL;
    const bool ok =
        confirm_branch(run, branch, 1, &confirmed) &&
        (strcmp(confirmed, run->applied) != 0 ||
         conclude(run, CHECK_INCONCLUSIVE,
                  "The confirm call did not change the state. The state must show its effect.")) &&
        repeat_call(run, branch, PHASE_CONFIRM, EXPECT_SUCCESS) &&
        expect_state(run, confirmed, "a repeated confirm call") &&
        repeat_call(run, branch, PHASE_ACTION, EXPECT_SETTLED) &&
        expect_state(run, confirmed, "the try call was repeated after its confirm call");
    free(confirmed);
    return ok;
}

/* A confirm cannot be undone, so there is no reference state.  Instead, each transaction must change the
 * state's numbers by as much as the one before it, the first of which is undisturbed. */
static bool check_concurrent_confirms(struct run *run)
{
    char *states[3] = {NULL, NULL, NULL};
    bool ok = read_state(run, &states[0]) && confirm_branch(run, calls_create_branch(), 1, &states[1]);
    if (ok && strcmp(states[1], run->applied) == 0)
        ok = conclude(run, CHECK_INCONCLUSIVE, "The confirm call did not change the state.");
    for (uint32_t round = 0; ok && round < run->rounds; round++) {
        const char *first = states[round % 3], *second = states[(round + 1) % 3];
        char **third = &states[(round + 2) % 3];
        if (!confirm_branch(run, calls_create_branch(), CALLS_CONCURRENT_MAX, third))
            break;
        const enum state_steps steps = state_compare_steps(first, second, *third);
        char excerpts[3][STATE_EXCERPT_BYTES];
        state_write_excerpt(excerpts[0], first, second);
        state_write_excerpt(excerpts[1], second, first);
        state_write_excerpt(excerpts[2], *third, second);
        if (steps == STATE_STEPS_INCOMPARABLE)
            ok = conclude(run, CHECK_INCONCLUSIVE, "Confirmed states must differ only in their numbers.");
        else if (steps == STATE_STEPS_DIFFER)
            ok = conclude(run, CHECK_FAILED,
                          "One transaction changed the state from '%s' to '%s'. The next, with concurrent "
                          "copies of its confirm call, changed it to '%s'.",
                          excerpts[0], excerpts[1], excerpts[2]);
    }
    for (size_t i = 0; i < 3; i++)
        free(states[i]);
    return run->report.result == CHECK_PASSED;
}

/* ---- the sequence ---- */

#define REMEDY_LOCK "Insert or lock the branch's guard row first, in the local transaction of the effect."

static const struct check {
    const char *id, *guarantee, *remedy;
    bool (*run)(struct run *run);
    bool confirms; /* TCC only; it may change the state permanently */
} checks[] = {
    {"undo", "an undo restores the state",
     "Undo the entire effect, and leave histories and timestamps out of the state.", measure_reference,
     false},
    {"duplicate", "a repeated call has no further effect",
     "Record each call in a guard row, and respond 2xx to a repetition.", check_duplicates, false},
    {"concurrent-duplicate", "concurrent copies of a call have one effect", REMEDY_LOCK,
     check_concurrent_duplicates, false},
    {"early-undo", "an undo before its action has no effect",
     "Without a guard row of the action, change nothing and respond 2xx.", check_early_undo, false},
    {"late-action", "an action after its undo has no effect",
     "Let every undo leave a guard row, and respond 409 to an action that finds it.", check_late_action,
     false},
    {"refusal", "a refused action leaves nothing to undo",
     "When you refuse an action, roll back its local transaction, including the guard row.", check_refusal,
     false},
    {"overlapping-undo", "an undo during its action leaves no effect",
     "An action and its undo must lock the same row. " REMEDY_LOCK, check_overlapping_undo, false},
    {"reused-xid", "transactions with the same xid are independent",
     "Include Assent-Incarnation in the key of the guard row.", check_reused_xid, false},
    {"branches", "branches of one transaction are independent",
     "Include Assent-Branch in the key of the guard row.", check_branches, false},
    {"signature", "a call with a bad signature is rejected",
     "Verify v3 of the signature, and its age, before anything else.", check_signatures, false},
    {"stray-confirm", "a confirm without a try is rejected",
     "Without a guard row of the try, change nothing and respond 409.", check_stray_confirm, true},
    {"duplicate-confirm", "a repeated confirm has no further effect",
     "Record the confirm in the guard row, and respond 2xx to a repetition.", check_duplicate_confirm, true},
    {"concurrent-confirm", "concurrent copies of a confirm have one effect", REMEDY_LOCK,
     check_concurrent_confirms, true},
};

void checks_run(const struct participant *participant, uint32_t rounds, check_report_cb cb, void *data)
{
    struct run run = {.participant = participant,
                      .rounds = rounds,
                      .action = calls_get_op(participant, PHASE_ACTION),
                      .undo = calls_get_op(participant, PHASE_UNDO)};
    bool measured = true, usable = true; /* the first check measures the reference itself */
    for (const struct check *check = checks; check < checks + sizeof checks / sizeof checks[0]; check++) {
        if (check->confirms && !participant->tcc)
            continue;
        run.report =
            (struct check_report){.id = check->id, .guarantee = check->guarantee, .remedy = check->remedy};
        if (!usable) {
            run.report.result = CHECK_INCONCLUSIVE;
        } else if (!measured && !measure_reference(&run)) {
            usable = demote_failure(&run, "An ordinary transaction no longer works.");
        } else {
            const bool passed = check->run(&run);
            usable = passed || check != checks;
            measured = (passed && !check->confirms) || run.report.result == CHECK_SKIPPED;
        }
        cb(data, &run.report);
    }
    free(run.initial);
    free(run.applied);
}
