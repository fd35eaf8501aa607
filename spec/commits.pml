/* A model of the commit in spec/core-protocol.md, for Spin.
 *
 * A caller sends one request to a service, which may send one to a second service.  The network loses, delays
 * and repeats each request, also below the libraries, so a service handles several copies of it at once.  The
 * sender reads the response to any one copy, or none.  Any process may crash, and the timeout may fire at any
 * time.  The application is arbitrary: a handler runs steps, calls on, succeeds or refuses as it likes, which
 * includes answering a repeated request from its own records.
 *
 * The cluster is one process, since Raft makes it so.  The model has no nested transactions and no restores,
 * and a handler does one thing at a time. */

/* ---- the rules.  Release 0.7 had neither. ---- */

#ifndef CLAIMS_REQUESTS
#define CLAIMS_REQUESTS 1 /* each request whose response shows nothing is claimed before the commit */
#endif
#ifndef CARRIES_CLAIMS
#define CARRIES_CLAIMS 1 /* a service's claim of its own request travels in Assent-Claims */
#endif

/* ---- the bounds ---- */

#ifndef FIRST_COPIES
#define FIRST_COPIES 2 /* of the caller's request */
#endif
#ifndef SECOND_COPIES
#define SECOND_COPIES 2 /* of all requests to the second service */
#endif
#ifndef STEPS
#define STEPS 2 /* in all processes together */
#endif

/* A party is the caller, or the handler of one copy of a request. */
#define CALLER      0
#define PARTIES     (1 + FIRST_COPIES + SECOND_COPIES)
#define IS_FIRST(p) (p <= FIRST_COPIES)

/* All copies of a request have one ID, and the ID of the further request is derived from it. */
#define NO_ID     0
#define FIRST_ID  1
#define SECOND_ID 2
#define OWN_ID(p)     (p == CALLER -> NO_ID : (IS_FIRST(p) -> FIRST_ID : SECOND_ID))
#define FURTHER_ID(p) (p == CALLER -> FIRST_ID : SECOND_ID)

/* ---- the cluster ---- */

mtype:status = { Absent, Active, Preparing, Committed, RolledBack };
mtype:status status = Absent;
bool has_query;     /* a step or a delegation has stored it */
bool is_branch[3];  /* by ID */
byte token[3];      /* by ID: the party whose token is stored, or 0 */
byte steps;         /* how many are registered */
bool is_compensated[STEPS];

/* ---- the databases ---- */

mtype:row = { NoRow, Inserted, Done, Undone, Barred };
mtype:row caller_row = NoRow;
mtype:row step_row[STEPS] = NoRow;
bool has_ordered; /* the caller's local transaction has committed */

/* ---- the network ---- */

bool announces;          /* the caller does, and the services pass that on */
bool has_sent[PARTIES];  /* its request may arrive from now on, any number of times */
bool sends_claims[PARTIES];
byte sender[PARTIES];    /* of the copy that the party handles */

bool has_responded[PARTIES];
bool votes_commit[PARTIES]; /* Assent-Vote */
bool has_begun[PARTIES];    /* Assent-Begun is not false; for the caller, it may have begun */
bool is_unconfirmed[PARTIES]; /* Assent-Announced is absent */

/* ---- what only the invariant reads ---- */

byte step_party[STEPS];
byte times_undone[STEPS];
bool is_seen[PARTIES]; /* its sender has read its vote to commit */
bool saw_refusal;      /* the caller has */

/* POST /transaction/step, for a step or a claim.  `id` is its branch, or NO_ID for a random one. */
inline register(id, is_step) {
    d_step {
        if
        :: CARRIES_CLAIMS && me != CALLER && !has_registered ->
            carried[OWN_ID(me)] = me;
            carried[FIRST_ID] = (!IS_FIRST(me) && sends_claims[sender[me]] -> sender[me] : carried[FIRST_ID])
        :: else
        fi;
        has_begun[me] = true;
        is_accepted = status == Absent || status == Active;
        for (i : FIRST_ID .. SECOND_ID) {
            if
            :: (carried[i] != 0 || i == id) && token[i] != 0 && token[i] != carried[i] -> is_accepted = false
            :: (i == id || (carried[i] != 0 && token[i] == 0)) && is_branch[i] -> is_accepted = false
            :: else
            fi
        }
        if
        :: is_accepted ->
            status = Active;
            has_registered = true;
            is_branch[id] = id != NO_ID;
            for (i : FIRST_ID .. SECOND_ID) {
                token[i] = (carried[i] != 0 -> carried[i] : token[i])
            }
            if
            :: is_step ->
                has_query = has_query || announces;
                is_unconfirmed[me] = is_unconfirmed[me] || !announces;
                step_party[steps] = me;
                step = steps;
                steps++
            :: else
            fi
        :: else -> has_failed = true
        fi;
        printf("party %d registers ID %d; step %d, accepted %d\n", me, id, is_step, is_accepted);
        carried[FIRST_ID] = 0;
        carried[SECOND_ID] = 0;
        i = 0
    }
}

/* The step also fails if the response to its registration is lost, or if its process crashes. */
inline run_step() {
    atomic {
        steps < STEPS && !has_failed;
        branch = (has_registered -> NO_ID : OWN_ID(me));
        register(branch, true);
        branch = 0
    }
    atomic {
        if
        :: is_accepted && step_row[step] == NoRow -> step_row[step] = Done
        :: has_failed = true;
            printf("party %d fails in its step\n", me)
        fi;
        step = 0;
        is_accepted = false
    }
}

/* "Reading the response".  The application may handle a refusal that has left nothing. */
inline send_request() {
    atomic {
        !has_sent[me] && !has_failed;
        has_sent[me] = true;
        sends_claims[me] = CARRIES_CLAIMS && me != CALLER && !has_registered
    }
    atomic {
        if
        :: me == CALLER -> select (i : 1 .. FIRST_COPIES)
        :: else -> i = FIRST_COPIES + 1; do :: i < PARTIES - 1 -> i++ :: break od
        fi;
        if
        :: has_responded[i] && sender[i] == me ->
            printf("party %d reads party %d; vote %d, begun %d\n", me, i, votes_commit[i], has_begun[i]);
            is_seen[i] = votes_commit[i];
            saw_refusal = saw_refusal || (me == CALLER && !votes_commit[i]);
            has_failed = has_begun[i] && !votes_commit[i];
            has_begun[me] = has_begun[me] || has_begun[i];
            must_claim = !has_begun[i] && (CLAIMS_REQUESTS || !votes_commit[i]);
            is_unconfirmed[me] = is_unconfirmed[me] || is_unconfirmed[i] ||
                                 (!announces && (has_begun[i] || !CLAIMS_REQUESTS))
        :: has_failed = true; /* no response */
            has_begun[me] = true
        fi;
        i = 0
    }
}

inline claim_request() {
    atomic {
        branch = FURTHER_ID(me);
        register(branch, false);
        branch = 0;
        is_accepted = false
    }
}

#define DECLARE_WORK \
    bool has_registered, has_failed, must_claim, is_accepted; \
    byte carried[3], branch, step, i

/* "Joining a request".  A handler that crashes is one whose response nobody reads. */
proctype Handler(byte me) {
    DECLARE_WORK;
end:
    atomic {
        if
        :: IS_FIRST(me) && has_sent[CALLER]
        :: !IS_FIRST(me) && has_sent[1] -> sender[me] = 1
#if FIRST_COPIES > 1
        :: !IS_FIRST(me) && has_sent[2] -> sender[me] = 2
#endif
#if FIRST_COPIES > 2
        :: !IS_FIRST(me) && has_sent[3] -> sender[me] = 3
#endif
        fi
    }
    do
    :: run_step()
#if SECOND_COPIES > 0
    :: IS_FIRST(me) && !has_sent[me] && !has_failed -> send_request()
#endif
    :: break
    od;
    if
    :: must_claim && has_begun[me] && !has_failed -> claim_request()
    :: else
    fi;
    atomic {
        if
        :: votes_commit[me] = !has_failed
        :: skip /* the application refuses */
        fi;
        has_responded[me] = true;
        has_registered = false;
        has_failed = false;
        must_claim = false
    }
}

/* "Committing" and "Rolling back". */
proctype Caller() {
    byte me = CALLER;
    bool needs_row;
    DECLARE_WORK;
    do
    :: run_step()
    :: send_request()
    :: break
    od;
    atomic {
        needs_row = has_begun[me] || (!CLAIMS_REQUESTS && has_sent[me]);
        if
        :: has_failed -> goto roll_back
        :: else
        fi
    }
    if
    :: must_claim && (CLAIMS_REQUESTS || has_begun[me]) -> claim_request()
    :: else
    fi;
    atomic {
        if
        :: !has_failed && needs_row && caller_row == NoRow -> caller_row = Inserted
        :: !has_failed && !needs_row
        :: goto roll_back
        fi
    }
    atomic { /* the delegation */
        if
        :: !is_unconfirmed[me]
        :: is_unconfirmed[me] && status == Active ->
            status = Preparing;
            has_query = true;
            has_begun[me] = true
        :: is_unconfirmed[me] && status == Absent && !has_begun[me]
        :: else -> goto roll_back
        fi
    }
    atomic {
        if
        :: has_ordered = true;
            printf("the caller commits\n");
            caller_row = (needs_row -> Done : caller_row)
        :: goto roll_back
        fi
    }
    atomic { /* the conclusion, which may be lost */
        if
        :: has_begun[me] && (status == Active || status == Preparing) && (has_query || steps == 0) ->
            status = Committed
        :: skip
        fi;
        goto done
    }
roll_back:
    atomic { caller_row = (caller_row == Inserted -> NoRow : caller_row) }
    atomic { /* its claim begins the transaction if need be.  A caller that crashes sends neither */
        if
        :: has_begun[me] && status != Committed -> status = RolledBack
        :: skip
        fi
    }
done:
    skip
}

/* "How the cluster decides", and "Callbacks". */
proctype Cluster() {
    byte s;
    bool has_repeated;
end:
    do
    :: atomic { status == Active -> status = (has_query -> Preparing : RolledBack) } /* the timeout */
    :: atomic { /* the query waits for the lock of an inserted row */
        status == Preparing && caller_row != Inserted ->
        status = (caller_row == Done -> Committed : RolledBack);
        caller_row = (caller_row == Done -> Done : Barred)
    }
    :: atomic {
        status == RolledBack && steps > 0 && !is_compensated[0] ->
        s = steps - 1;
        do
        :: is_compensated[s] -> s--
        :: else -> break
        od;
        if
        :: step_row[s] == Done -> step_row[s] = Undone; times_undone[s]++
        :: step_row[s] == NoRow -> step_row[s] = Barred
        :: else
        fi;
        if
        :: is_compensated[s] = true
        :: !has_repeated -> has_repeated = true /* the response is lost */
        fi;
        s = 0
    }
    od
}

/* ---- the invariant ----
 *
 * Once everything has ended, a step stands if and only if the order has committed and its caller has seen the
 * success of the very copy that ran it.  The assertions name the ways in which that fails.  FAULT selects one
 * by its number. */

#define STANDS(s)  (step_row[s] == Done)
#define IS_SEEN(p) (p == CALLER || (is_seen[p] && (IS_FIRST(p) || is_seen[sender[p]])))

#ifdef FAULT
#define FORBID(number, name, condition) name = (number == FAULT && condition); assert(!name)
#else
#define FORBID(number, name, condition) name = (condition); assert(!name)
#endif

init {
    byte p;
    bool step_behind_refusal, commit_with_failed_step, step_of_unseen_copy, order_without_step,
        step_without_order, step_undone_twice;
    atomic {
        if
        :: announces = true
        :: skip
        fi;
        run Cluster();
        run Caller();
        for (p : 1 .. PARTIES - 1) {
            run Handler(p)
        }
    }
    atomic {
        timeout;
        for (p : 0 .. steps - 1) {
            FORBID(1, step_behind_refusal, STANDS(p) && saw_refusal && step_party[p] != CALLER);
            FORBID(2, commit_with_failed_step, has_ordered && status == Committed && !STANDS(p));
            FORBID(3, step_of_unseen_copy, STANDS(p) && !IS_SEEN(step_party[p]));
            FORBID(4, order_without_step, has_ordered && IS_SEEN(step_party[p]) && !STANDS(p));
            FORBID(5, step_without_order, STANDS(p) && !has_ordered);
            FORBID(6, step_undone_twice, times_undone[p] > 1)
        }
    }
}
