/* A model of taken steps, commits and restarts in spec/process-protocol.md, for Spin.  process.pml
 * has the attempts of a call, so a call is atomic here.
 *
 * A checkout reserves in a step, and starts a subscription by an outbox row.  In each of two months, the function
 * waits for one of two signals, and charges in a TCC step.  It restarts after the first month.  After the second
 * it commits without cancellation, and returns or fails.  Two runs execute at once, and each may be arbitrarily
 * slow.  The customer may repeat each signal, and cancel by a row.  Guard rows are pruned as early as allowed.
 *
 * Each of these macros replaces one rule if it is defined, and must produce a counterexample:
 *
 *   QUERY_COMMITS       the checkout commits if its row is found before the start applies
 *   EVERY_START_TAKES   a start that has not asked for the steps gets them too
 *   REFUSAL_UNFLAGGED   a refused start commits its checkout without an outcome
 *   RUNS_UNFENCED       a restart keeps the incarnation
 *   STEP_IDS_REPEAT     a restart keeps the ids of calls of one step
 *   IDS_FORGOTTEN       a restart forgets the ids of used signals
 *   SIGNALS_FORGOTTEN   a restart forgets unused signals
 *   NEWEST_SIGNAL       a wait takes any of its signals
 *   CANCEL_OVERTAKES    a cancellation does not wait for the confirms of a commit
 *   CANCEL_UNFLAGGED    a cancellation that comes too late is dropped
 *   PRUNES_EARLY        guard rows may be pruned as soon as the commit is decided */
#define MONTHS 2
#define AT_WAIT 0
#define AT_CALL 1
#define AT_COMMIT 2
#define AT_END 3

mtype = {ACTIVE, COMMITTING, ROLLING_BACK, COMMITTED, ROLLED_BACK, PREPARING, VOTED, RUNNING, WAITING,
         UNUSED, USED, KEPT, UNDONE, DONE, CONFIRMED};

/* ---- the cluster ---- */

mtype status, phase = RUNNING;
byte month, incarnation, length;
bit has_timed_out, must_restart, is_irrevocable, must_undo_start, is_flagged;
mtype checkout = PREPARING;
bit has_checkout, is_checkout_flagged;
mtype call; /* of this month */
mtype signal[2];
bit has_id[2];
byte oldest; /* which of two unused signals */

/* ---- the services ---- */

bit asks, is_one_step;
byte releases;     /* of the reservation */
mtype row[MONTHS]; /* of the charge, by its step id; 0 also after pruning */
byte charges[MONTHS];

/* ---- only for the invariants ---- */

bit is_final[MONTHS], is_refused, is_checkout_final, has_cancelled, is_sent[2];
byte uses[2], refunds[2];

#ifdef STEP_IDS_REPEAT
#define STEP_ID(m) (is_one_step -> 0 : m)
#else
#define STEP_ID(m) (m)
#endif
#ifdef RUNS_UNFENCED
#define IS_OWN true
#else
#define IS_OWN (own_incarnation == incarnation)
#endif
#define PASSES_FENCE (status == ACTIVE && phase == RUNNING && length == position && IS_OWN)
#define IS_DECIDED (status == COMMITTING || status == ROLLING_BACK)
#define IS_UNUSED(i) (signal[i] == UNUSED)

inline decide_commit()
{
    phase = COMMITTING;
    must_undo_start = 0;
    is_final[month] = 1;
    is_checkout_final = 1;
    signal[0] = (signal[0] == USED -> KEPT : signal[0]);
    signal[1] = (signal[1] == USED -> KEPT : signal[1])
}

inline use(i)
{
    assert(!IS_UNUSED(1 - i) || oldest == i);
    signal[i] = USED;
    uses[i]++
}

inline forget(i)
{
#ifdef IDS_FORGOTTEN
    has_id[i] = has_id[i] && signal[i] != KEPT;
#endif
#ifdef SIGNALS_FORGOTTEN
    signal[i] = 0
#else
    signal[i] = (signal[i] == KEPT -> 0 : signal[i])
#endif
}

/* The checkout has delegated, and has committed with the start's row. */
active proctype relay()
{
    atomic {
        if
        :: asks = 1
        :: skip
        fi;
        if
        :: is_one_step = 1
        :: skip
        fi }
    /* The query or a conclusion may come first. */
    atomic {
        if
#ifdef QUERY_COMMITS
        :: checkout = COMMITTED
#else
        :: checkout = (asks -> VOTED : COMMITTED)
#endif
        :: skip
        fi }
    atomic {
        if
        :: status = ACTIVE;
            must_undo_start = 1;
#ifdef EVERY_START_TAKES
            has_checkout = checkout != COMMITTED;
#else
            has_checkout = asks && checkout != COMMITTED;
#endif
            checkout = (has_checkout -> VOTED : COMMITTED)
        :: is_refused = 1;
#ifndef REFUSAL_UNFLAGGED
            is_checkout_flagged = asks;
#endif
            checkout = COMMITTED
        fi }
}

#define UNDOES(i) (IS_UNUSED(i) || (signal[i] == USED && status == ROLLING_BACK))
#ifdef CANCEL_OVERTAKES
#define GOES_BACK (status == ROLLING_BACK)
#else
#define GOES_BACK (status == ROLLING_BACK && phase != COMMITTING)
#endif
#ifdef PRUNES_EARLY
#define MAY_PRUNE (is_final[0] && row[0] != 0)
#else
#define MAY_PRUNE (month > 0 && row[0] == CONFIRMED && STEP_ID(1) != 0)
#endif

active proctype cluster()
{
end:
    do
    :: atomic { status == ACTIVE && phase == WAITING ->
        if
#ifdef NEWEST_SIGNAL
        :: IS_UNUSED(0) -> use(0)
#else
        :: IS_UNUSED(0) && (!IS_UNUSED(1) || oldest == 0) -> use(0)
#endif
        :: IS_UNUSED(1) && (!IS_UNUSED(0) || oldest == 1) -> use(1)
        :: else -> has_timed_out = 1
        fi;
        length++;
        phase = RUNNING }
    :: atomic { phase == COMMITTING && has_checkout -> checkout = COMMITTED; has_checkout = 0 }
    :: atomic { phase == COMMITTING && !has_checkout && call == VOTED ->
        assert(row[STEP_ID(month)] != 0); /* without it, the guard would skip the confirm */
        row[STEP_ID(month)] = CONFIRMED;
        call = 0 }
    :: atomic { phase == COMMITTING && !has_checkout && call == 0 ->
        if
        :: must_restart -> must_restart = 0; length = 0; month++; forget(0); forget(1)
        :: else -> length++
        fi;
        phase = RUNNING }
    :: atomic { MAY_PRUNE -> row[0] = 0 }
    :: atomic { IS_DECIDED && phase != COMMITTING && UNDOES(0) -> signal[0] = UNDONE; refunds[0]++ }
    :: atomic { IS_DECIDED && phase != COMMITTING && UNDOES(1) -> signal[1] = UNDONE; refunds[1]++ }
    :: atomic { GOES_BACK && call == VOTED -> row[STEP_ID(month)] = UNDONE; charges[month]--; call = 0 }
    :: atomic { GOES_BACK && call == 0 && has_checkout -> checkout = ROLLED_BACK; releases++; has_checkout = 0 }
    /* An application that has not asked for the steps releases them in this undo. */
    :: atomic { GOES_BACK && call == 0 && !has_checkout && must_undo_start ->
        must_undo_start = 0;
        releases = releases + !asks }
    :: atomic { IS_DECIDED && phase != COMMITTING && call == 0 && !has_checkout && !must_undo_start &&
                !UNDOES(0) && !UNDOES(1) ->
        status = (status == COMMITTING -> COMMITTED : ROLLED_BACK) }
    od
}

inline send(i)
{
    is_sent[i] = 1;
    has_id[i] = 1;
    oldest = (IS_UNUSED(1 - i) -> 1 - i : i);
    signal[i] = UNUSED;
    status = (status == COMMITTED -> COMMITTING : (status == ROLLED_BACK -> ROLLING_BACK : status))
}

/* A signal whose id the process has changes nothing. */
active proctype customer()
{
end:
    do
    :: atomic { status != 0 && !has_id[0] -> send(0) }
    :: atomic { status != 0 && !has_id[1] -> send(1) }
    :: atomic { status != 0 && !has_cancelled ->
        has_cancelled = 1;
        if
        :: status == ACTIVE && !is_irrevocable -> status = ROLLING_BACK
        :: else ->
#ifndef CANCEL_UNFLAGGED
            is_flagged = status != ROLLING_BACK && status != ROLLED_BACK
#else
            skip
#endif
        fi }
    :: break
    od
}

active [2] proctype instance()
{
    byte position, own_month, own_incarnation;
    bit saw_timeout;
end:
    atomic { status == ACTIVE && phase == RUNNING ->
        position = length;
        own_month = month;
        own_incarnation = incarnation;
        saw_timeout = has_timed_out };
operate:
    atomic {
        if
        :: !PASSES_FENCE
        :: PASSES_FENCE && saw_timeout -> status = ROLLING_BACK
        :: PASSES_FENCE && !saw_timeout && position == AT_WAIT -> phase = WAITING
        :: PASSES_FENCE && !saw_timeout && position == AT_CALL ->
            if
            :: is_one_step && row[STEP_ID(own_month)] != 0 /* its row has the result */
            :: else -> row[STEP_ID(month)] = DONE; charges[own_month]++
            fi;
            call = VOTED;
            length++;
            position++;
            goto resume
        :: PASSES_FENCE && position == AT_COMMIT && own_month == 0 ->
            decide_commit();
            must_restart = 1;
            incarnation++
        :: PASSES_FENCE && position == AT_COMMIT && own_month == 1 -> decide_commit(); is_irrevocable = 1
        /* A failure would only stop the run. */
        :: PASSES_FENCE && position == AT_END -> assert(is_irrevocable); status = COMMITTING
        fi;
        position = 0;
        own_month = 0;
        own_incarnation = 0;
        saw_timeout = 0;
        goto end }
resume:
    skip;
    goto operate
}

active proctype check()
{
    byte i;
    atomic {
        timeout ->
        assert(is_refused || status == COMMITTED || status == ROLLED_BACK);
        assert(is_checkout_flagged == (is_refused && asks));
        assert(releases == (status == ROLLED_BACK && !is_checkout_final));
        assert(checkout == COMMITTED || (checkout == ROLLED_BACK && releases > 0));
        assert(is_flagged == (has_cancelled && status == COMMITTED));
        for (i : 0 .. 1) {
            assert(charges[i] == is_final[i]);
            assert(uses[i] <= 1);
            assert(refunds[i] == (signal[i] == UNDONE) && (uses[i] + refunds[i] > 0) == is_sent[i])
        }
    }
}
