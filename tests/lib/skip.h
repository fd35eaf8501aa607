/* Leaving a cmocka case early, in the form that tests/summary/summary.py reads. */
#ifndef SKIP_H
#define SKIP_H

#include <stdio.h>

/* The case cannot run on this machine.  The arguments are those of printf(): say what is missing.  The
 * last lines of `make test` show it, and CI fails. */
#define skip_because(...)                                                                                    \
    do {                                                                                                     \
        printf("SKIPPED: " __VA_ARGS__);                                                                     \
        printf("\n");                                                                                        \
        fflush(stdout);                                                                                      \
        skip();                                                                                              \
    } while (0)

/* For a file that is compiled once for each kind of database: the case concerns another kind, whose
 * program runs it.  Nothing is left untested, so this is not reported as a skip. */
#define only_for(applies, kind)                                                                              \
    do {                                                                                                     \
        if (!(applies)) {                                                                                    \
            print_message("NOT APPLICABLE: only for %s\n", kind);                                            \
            skip();                                                                                          \
        }                                                                                                    \
    } while (0)

#endif /* SKIP_H */
