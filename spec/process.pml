/* A model of spec/process-protocol.md, for Spin.
 *
 * The function of the process charges a card in a call of one step, waits for a signal, and returns.  The step
 * may also run a step of another service, and its compensation always voids the charge.  Two runs execute at
 * once, and each may be arbitrarily slow.  A customer may send the signal and cancel at any time.
 *
 * Up to FAULTS of these happen: a run dies, its code has a mistake, the step fails, or an attempt times out
 * although its run is alive.  A request is atomic, since its repetitions carry an Idempotency-Key; a run that
 * loses a response stops, as if it had died.
 *
 * Each of these macros replaces one rule if it is defined, and must produce a counterexample:
 *
 *   ERRORS_UNDO       any error of the function undoes the process, as in release 0.7
 *   KEY_PER_ATTEMPT   every failed attempt is compensated, as in release 0.7
 *   WORK_UNFENCED     an attempt that has ended can still register other work
 *   REPORTS_UNFENCED  the commit of an earlier attempt counts after the next one has opened */
#ifndef FAULTS
#define FAULTS 3
#endif
#define ATTEMPTS (FAULTS + 2) /* they count from 1 */

mtype = {ACTIVE, COMMITTING, ROLLING_BACK, COMMITTED, ROLLED_BACK, VOTED, RUNNING, CALLING, WAITING,
         RESULT, FAILURE, SIGNAL, TIMEOUT, UNUSED, USED, DONE, UNDONE};

/* ---- the cluster ---- */

mtype status = ACTIVE, phase = RUNNING;
mtype journal[2];
byte length;
mtype signal;
/* The call has one transaction, one guard row and one idempotency key in each round. */
byte round;
mtype call;
byte attempt;
bit is_refused;

/* ---- the services ---- */

mtype row[ATTEMPTS];       /* by round; UNDONE also bars it */
bit is_locked[ATTEMPTS];   /* that row */
bit is_charged[ATTEMPTS];  /* at the provider, by key */
mtype work[ATTEMPTS];      /* of the other service, by attempt */
byte work_round[ATTEMPTS];
bit has_work;              /* the present round has registered some */

/* ---- only for the invariants ---- */

byte faults;
byte committer[ATTEMPTS]; /* by round: the attempt that has committed the row */
bit has_decision;         /* to go back */
bit has_had_work;

#define MAY_FAIL (faults < FAULTS)
#define IS_UNDECIDED (status == ACTIVE)
#define PASSES_FENCE (IS_UNDECIDED && length == position && phase != CALLING)

inline append(outcome)
{
    journal[length] = outcome;
    length++;
    phase = RUNNING
}

/* Only an attempt that has registered other work is compensated.  The limit may have passed at any failure. */
inline end_attempt()
{
    if
    :: is_refused = 1
    :: skip
    fi;
    if
#ifdef KEY_PER_ATTEMPT
    :: true -> call = ROLLING_BACK; phase = CALLING
#else
    :: has_work || is_refused -> call = ROLLING_BACK; phase = CALLING
    :: else -> phase = RUNNING
#endif
    fi
}

#define IS_CURRENT (call == ACTIVE && own_round == round && own_attempt == attempt)

inline report_commit()
{
    if
#ifdef REPORTS_UNFENCED
    :: call == ACTIVE && own_round == round ->
#else
    :: IS_CURRENT ->
#endif
        call = VOTED;
        append(RESULT)
    :: else
    fi
}

/* A late refusal counts until the next attempt opens. */
inline report_failure()
{
    if
    :: IS_CURRENT -> end_attempt()
    :: else
    fi
}

#define HAS_PASSED_SIGNAL (signal != UNUSED && (signal != USED || status != ROLLING_BACK))

active proctype cluster()
{
    byte i;
end:
    do
    :: atomic { phase == CALLING && call == ACTIVE && (timeout || MAY_FAIL) ->
        faults = (MAY_FAIL -> faults + 1 : faults);
        end_attempt() }
    :: atomic { IS_UNDECIDED && phase == WAITING ->
        if
        :: signal == UNUSED -> signal = USED; append(SIGNAL)
        :: else -> append(TIMEOUT)
        fi }
    :: atomic { status == ROLLING_BACK && (call == ACTIVE || (call == VOTED && HAS_PASSED_SIGNAL)) ->
        call = ROLLING_BACK }
    /* The cancels wait for the lock of the row. */
    :: atomic { call == ROLLING_BACK && !is_locked[round] ->
        row[round] = UNDONE;
        is_charged[round] = 0;
        for (i : 1 .. ATTEMPTS - 1) {
            if
            :: work[i] == DONE && work_round[i] == round -> work[i] = UNDONE
            :: else
            fi
        }
        i = 0;
        call = 0;
        has_work = 0;
        if
        :: length == 0 && is_refused -> append(FAILURE)
        :: length == 0 && !is_refused && IS_UNDECIDED -> round++; phase = RUNNING
        :: else
        fi }
    :: atomic { !IS_UNDECIDED && !HAS_PASSED_SIGNAL -> signal = UNDONE }
    :: atomic { status == COMMITTING && HAS_PASSED_SIGNAL -> status = COMMITTED }
    :: atomic { status == ROLLING_BACK && call == 0 && HAS_PASSED_SIGNAL -> status = ROLLED_BACK }
    od
}

active proctype customer()
{
    bit has_cancelled;
end:
    do
    :: atomic { signal == 0 ->
        signal = UNUSED;
        status = (status == COMMITTED -> COMMITTING : (status == ROLLED_BACK -> ROLLING_BACK : status)) }
    :: atomic { IS_UNDECIDED && !has_cancelled -> has_cancelled = 1; has_decision = 1; status = ROLLING_BACK }
    :: break
    od
}

active [2] proctype instance()
{
    byte position, own_round, own_attempt;
    bit has_lock;
end:
    /* The callback has the journal and the round. */
    atomic { IS_UNDECIDED && phase == RUNNING -> position = length; own_round = round };
operate:
    atomic {
        if
        :: MAY_FAIL -> faults++; goto stop
#ifdef ERRORS_UNDO
        :: MAY_FAIL && PASSES_FENCE -> faults++; status = ROLLING_BACK; goto stop
#endif
        :: !PASSES_FENCE || (position == 0 && own_round != round) -> goto stop
        :: PASSES_FENCE && position == 0 && own_round == round ->
            assert(round == 0 || has_had_work); /* a new key needs that reason */
            attempt++;
            own_attempt = attempt;
            call = ACTIVE;
            phase = CALLING
        :: PASSES_FENCE && position > 0 && (journal[position - 1] == FAILURE || journal[position - 1] == TIMEOUT) ->
            has_decision = 1;
            status = ROLLING_BACK;
            goto stop
        :: PASSES_FENCE && position == 1 && journal[0] == RESULT ->
            if
            :: signal == UNUSED -> signal = USED; append(SIGNAL); position++; goto resume
            :: else -> phase = WAITING; goto stop
            fi
        :: PASSES_FENCE && position == 2 && journal[1] == SIGNAL -> status = COMMITTING; goto stop
        fi
    }
    /* The step puts its row. */
    atomic { !is_locked[own_round] ->
        if
        :: row[own_round] == DONE -> goto committed
        :: row[own_round] == UNDONE -> goto failed
        :: else -> is_locked[own_round] = 1; has_lock = 1
        fi }
    is_charged[own_round] = 1;
    /* The registration of other work names the incarnation that the transaction has during this attempt. */
    atomic {
        if
#ifdef WORK_UNFENCED
        :: call == ACTIVE && own_round == round ->
#else
        :: IS_CURRENT && phase == CALLING ->
#endif
            work[own_attempt] = DONE;
            work_round[own_attempt] = round;
            has_work = 1;
            has_had_work = 1
        :: !(IS_CURRENT && phase == CALLING) -> goto failed
        :: skip
        fi }
    atomic {
        if
        :: MAY_FAIL -> faults++; goto failed
        :: MAY_FAIL -> faults++; goto stop
        :: row[own_round] = DONE; committer[own_round] = own_attempt; is_locked[own_round] = 0; has_lock = 0
        fi }
committed:
    atomic {
        if
        :: MAY_FAIL -> faults++; goto stop
        :: report_commit()
        fi;
        if
        :: length > 0 && journal[0] == RESULT && own_round == round -> position = 1
        :: else -> goto stop
        fi }
resume:
    skip;
    goto operate;
failed:
    atomic { is_locked[own_round] = is_locked[own_round] && !has_lock; has_lock = 0 }
    atomic { report_failure() }
stop:
    atomic {
        is_locked[own_round] = is_locked[own_round] && !has_lock;
        has_lock = 0;
        position = 0;
        own_round = 0;
        own_attempt = 0;
        goto end }
}

/* When nothing can happen any more, the process has ended, and its work stands exactly if it has committed. */
active proctype check()
{
    byte i;
    atomic {
        timeout && !(phase == CALLING && call == ACTIVE) ->
        assert(status == COMMITTED || (status == ROLLED_BACK && has_decision));
        assert((status == COMMITTED -> signal == USED : signal == 0 || signal == UNDONE));
        for (i : 0 .. ATTEMPTS - 1) {
            assert((row[i] == DONE) == (status == COMMITTED && i == round));
            assert(is_charged[i] == (row[i] == DONE));
            assert(work[i] == 0 || (work[i] == DONE) == (status == COMMITTED && committer[round] == i))
        }
    }
}
