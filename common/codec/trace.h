/* Which traces a distributed tracing system knows again (W3C Trace Context, 3.2). */
#ifndef STATEMACHINE_TRACE_H
#define STATEMACHINE_TRACE_H

#include <stdbool.h>

#include "assent/types.h"

#define TRACE_PARENT_BYTES_MAX 128 /* room for what later versions add */

/* Is it a `traceparent`: version, trace, parent and flags in lower-case hexadecimal digits, neither id all
 * zeros?  A later version may have more behind another hyphen. */
bool trace_parent_valid(struct assent_bytes text);
/* May it go on as `tracestate`: visible characters and spaces, 1 to TRACESTATE_BYTES_MAX?  What its members
 * mean is the business of those who put them there. */
bool trace_state_valid(struct assent_bytes text);

#endif /* STATEMACHINE_TRACE_H */
