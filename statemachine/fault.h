/* The cause of a SIGSEGV or SIGBUS inside the state machine. */
#ifndef STATEMACHINE_FAULT_H
#define STATEMACHINE_FAULT_H

/* For a signal handler.  LMDB trusts the offsets in its file, so a changed one makes it read elsewhere.  If
 * this thread was following them, returns a sentence that says so; otherwise NULL. */
const char *sm_explain_fault(void);

#endif /* STATEMACHINE_FAULT_H */
