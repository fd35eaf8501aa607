/* Reports what is probably a mistake, but could be intended. */
#ifndef GUARD_WARNING_H
#define GUARD_WARNING_H

#include <stdatomic.h>
#include <stdio.h>

#include "assent/guard.h"

static inline void warning_print_once(atomic_flag *has_warned, const struct assent_guard_call *call,
                                      const char *message)
{
    if (!atomic_flag_test_and_set(has_warned))
        (void)fprintf(stderr, "assent-guard: %s of branch %s of %s: %s\n", call->op, call->branch, call->gid,
                      message);
}

#endif /* GUARD_WARNING_H */
