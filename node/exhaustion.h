/* Exhausted memory or file descriptors as the cause of a process's end.
 *
 * A failed allocation surfaces in many ways: as abort() here or in a library, as an uncaught C++ exception,
 * as a null pointer, or as an error that looks like one of the disk.  All of them end in a fatal signal, in
 * the event `broken` or in a failed start, and each of these asks this module for the cause. */
#ifndef NODE_EXHAUSTION_H
#define NODE_EXHAUSTION_H

#include <stdbool.h>
#include <stddef.h>

#include "node/base/log.h"

/* From now on, a fatal signal that follows from exhaustion, or from a damaged live.mdb, is logged as
 * `broken`, with that exit status.  Other ones take their usual course, after the event `crashed` if the
 * process caused them itself.  A further call replaces the logger.  Main thread. */
void exhaustion_watch(struct log logger);

/* ANY THREAD, for the allocator. */
void exhaustion_note_failed_allocation(void);

/* `failure` is a sentence that ends the process.  If exhaustion caused it, writes a sentence that says so,
 * without the advice of `failure`, and returns true.  It allocates nothing. */
bool exhaustion_explain(const char *failure, char *out, size_t size);

#endif /* NODE_EXHAUSTION_H */
