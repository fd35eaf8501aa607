/* How the files of this folder end a replica that cannot go on; see store_give_up(). */
#ifndef STATEMACHINE_STORE_FAILURE_H
#define STATEMACHINE_STORE_FAILURE_H

#include <stdbool.h>
#include <stddef.h>

void store_fail(const char *what, const char *why) __attribute__((noreturn));

/* This thread follows offsets in LMDB's file; see statemachine/fault.h. */
extern _Thread_local volatile bool store_in_live_file;
const char *store_explain_fault(void);

/* Returns the result of an allocation, which must have succeeded. */
static inline void *store_require_memory(void *memory)
{
    if (memory == NULL)
        store_fail("allocate", "out of memory");
    return memory;
}

#endif /* STATEMACHINE_STORE_FAILURE_H */
