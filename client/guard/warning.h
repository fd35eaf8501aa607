/* Reports what is probably a mistake, but could be intended. */
#ifndef GUARD_WARNING_H
#define GUARD_WARNING_H

#include <stdatomic.h>
#include <stdio.h>

static inline void warning_print_once(atomic_flag *has_warned, const char *xid, const char *branch,
                                      const char *message)
{
    if (atomic_flag_test_and_set(has_warned))
        return;
    if (*xid == '\0') /* a branch of an XA switch */
        (void)fprintf(stderr, "assent: %s\n", message);
    else
        (void)fprintf(stderr, "assent: transaction %s, branch %s: %s\n", xid, branch, message);
}

#endif /* GUARD_WARNING_H */
