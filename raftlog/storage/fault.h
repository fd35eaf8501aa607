/* Turns a fault while reading a damaged map into a return code.  Private.
 *
 * LMDB trusts its tree pages.  A damaged one sends it outside the map (SIGSEGV), a page that
 * the device cannot read is SIGBUS, and a page of the wrong kind fails one of LMDB's
 * assertions.  Stopping is right in each case, but a sentence that names the directory and the
 * way back is better than a core dump.  So faults are caught while a thread works on the log's
 * pages, and only on that thread; elsewhere a fault kills the process as it should. */
#ifndef RAFTLOG_FAULT_H
#define RAFTLOG_FAULT_H

/* Run `body`.  0: it returned; else the signal that ended it in the middle: what it held is
 * lost, and what it used must not be touched again. */
int fault_catch(void (*body)(void *data), void *data);

/* Call `callback` as if outside: a fault in it is a bug of ours, not damage. */
int fault_outside(int (*callback)(void *data, void *argument), void *data, void *argument);

/* End the innermost fault_catch() of this thread with SIGABRT; returns if there is none. */
void fault_raise(void);

#endif /* RAFTLOG_FAULT_H */
