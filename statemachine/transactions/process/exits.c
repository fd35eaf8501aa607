/* An operator's exits from a process that has stopped, or keeps repeating a call.  None of them undoes it.
 *
 * The operator names the position of the failing call, that of the journal's last entry for a signal, or the
 * journal's length to finish.  `txn show --json` has the journal and the signals in `progress`. */
#include "statemachine/shared/audit.h"
#include "statemachine/transactions/caller/delegate.h"
#include "statemachine/transactions/process/rows.h"

/* `behind` is how far the operator's position must be before the end of the journal. */
static int find_process(struct apply *a, uint32_t behind, struct process *p)
{
    const int rv = process_find(a, arg_bytes(a->command, PROCESS_EXIT_XID), p);
    if (rv != ASSENT_OK)
        return rv;
    if (!process_is_undecided(p) || p->txn.outcome == TXN_OUTCOME_IN_DOUBT)
        return txn_decided(a, &p->txn);
    if (arg_uint(a->command, PROCESS_EXIT_POSITION, 0) + behind != p->state.length)
        return refuse(a, ASSENT_CONFLICT, "position: the journal has %u entries, which count from 0",
                      p->state.length);
    return ASSENT_OK;
}

static int finish_exit(struct apply *a, struct process *p, const char *act, struct assent_bytes subject)
{
    process_proceed(a, p, MOVED_BY_OTHER);
    process_save(a, p);
    audit_act(a, act, p->xid, subject, PROCESS_EXIT_BY);
    return txn_answer(a, p->xid, &p->txn);
}

int process_fail_call(struct apply *a)
{
    struct process p;
    struct process_entry entry;
    struct txn call;
    const int rv = find_process(a, 0, &p);
    if (rv != ASSENT_OK)
        return rv;
    if (p.state.attempts == 0)
        return refuse(a, ASSENT_CONFLICT, "the process has no open call");
    process_load_entry(&p, p.state.length, &entry);
    if (txn_load(a->txn, key_bytes(&entry.call), &call) && delegate_is_open(&call) &&
        !delegate_is_idle(&call))
        return refuse(a, ASSENT_CONFLICT, "an attempt of the call is in progress, and may still commit");
    p.state.must_fail = true;
    process_reopen_call(a, &p, &entry);
    return finish_exit(a, &p, "fail-call", key_bytes(&entry.name));
}

int process_discard_signal(struct apply *a)
{
    struct process p;
    struct process_entry entry;
    const int rv = find_process(a, 1, &p);
    if (rv != ASSENT_OK)
        return rv;
    process_load_entry(&p, p.state.length - 1, &entry);
    if (entry.outcome != ENTRY_SIGNAL)
        return refuse(a, ASSENT_CONFLICT, "the last entry of the journal has no signal");
    if (p.state.phase != PROCESS_RUNNING || p.state.attempts > 0 || p.txn.failures == 0)
        return refuse(a, ASSENT_CONFLICT, "the process has not stopped at that signal");
    process_remove_entry(a, &p, &entry);
    process_drop_signal(a, &p, entry.signal);
    return finish_exit(a, &p, "discard-signal", key_bytes(&entry.name));
}

static void decide_to_keep_work(struct apply *a, struct process *p, uint32_t kept_signals)
{
    p->state.is_finished_by_operator = true;
    p->state.kept_signals = kept_signals;
    process_forget_failures(p);
    p->txn.reason.size = 0;
    txn_decide(a, p->xid, &p->txn, TXN_COMMITTING);
}

/* The lost cluster may have used any signal that comes again, so none is undone. */
void process_settle_commit(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    struct process p;
    txn_save(a, xid, t);
    const bool exists = process_load(a->txn, xid, &p);
    assert(exists);
    if (p.txn.status == TXN_SUSPENDED)
        txn_move(&p.txn, p.txn.suspended_from);
    p.txn.suspended_from = (enum txn_status)0;
    decide_to_keep_work(a, &p, UINT32_MAX);
    process_proceed(a, &p, MOVED_BY_OTHER);
    process_save_and_reload(a, &p, t);
}

int process_finish(struct apply *a)
{
    struct process p;
    const int rv = find_process(a, 0, &p);
    if (rv != ASSENT_OK)
        return rv;
    if (p.state.phase == PROCESS_CALLING || p.state.has_step_call)
        return refuse(a, ASSENT_CONFLICT, "a call is open, and may have taken effect: fail that call first");
    decide_to_keep_work(a, &p, p.state.signals);
    return finish_exit(a, &p, "finish", bytes_of(""));
}
