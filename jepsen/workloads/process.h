/* The workload "process": its service, and the events that its checker reads.
 *
 * The service follows spec/process-protocol.md.  Its one function calls a transaction, waits
 * briefly for a signal, and calls two more.  Each call has one TCC step, and the last is a call of one
 * step.  Depending on the process's id, the second call is refused, and the function gives up at its
 * end.  Runs crash or stop at a mistake, and calls fail, at random. */
#ifndef JEPSEN_PROCESS_H
#define JEPSEN_PROCESS_H

#include "common.h"

static constexpr int PROCESS_POSITIONS = 4;
static constexpr int PROCESS_WAIT_POSITION = 1;
static constexpr int PROCESS_SIGNALS = 3; /* a signal's value is a number below this, and also its id */
static constexpr char PROCESS_SIGNING_KEY[] =
    "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef";

/* The member "events" of the operation "effects" lists what the service has done, in order.  An event
 * is [process, kind, number, text]:
 *
 *   kind                    number    text
 *   step, confirm, cancel   position  the xid of the attempt, whose step has had this effect
 *   row                     position  the xid of the attempt, whose deciding row has committed
 *   seen                    position  what the function got: a call's xid or "failure", a signal's
 *                                     value or "timeout"
 *   refund                  a signal  the branch of its undo
 *   unstart                 0         the branch of the start's undo */

struct process_service;

/* Gives a service that listens until process_close_service(). */
[[nodiscard]] struct process_service *process_open_service(struct run *r);
void process_close_service(struct process_service *s);
struct stub *process_get_stub(const struct process_service *s);
/* Runs the last callback of this process again, as a late copy would.  False if there was none. */
bool process_repeat_run(struct process_service *s, const char *xid);
/* Whether a run has got this signal, or it has been undone. */
bool process_has_handled_signal(struct process_service *s, const char *xid, int signal);
/* Gives a copy of the events. */
[[nodiscard]] json_t *process_copy_events(struct process_service *s);

void process_check_history(struct run *r, const struct history *h, struct verdict *v);

#endif
