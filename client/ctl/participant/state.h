/* The business state of the participant under test: a text that a URL or a command returns. */
#ifndef CTL_PARTICIPANT_STATE_H
#define CTL_PARTICIPANT_STATE_H

#include "client/ctl/participant/calls.h"

#define STATE_EXCERPT_BYTES 67 /* fits a line of the report */

/* Gives the state, from malloc.  NULL: `error` has the cause. */
char *state_read(const struct participant *participant, char *error, size_t error_size);

/* Writes the part of `state` around its first difference from `other`, as one line. */
void state_write_excerpt(char out[STATE_EXCERPT_BYTES], const char *state, const char *other);

enum state_steps {
    STATE_STEPS_EQUAL,
    STATE_STEPS_DIFFER,
    STATE_STEPS_INCOMPARABLE /* the states differ in more than their numbers */
};
/* Did each number change from `second` to `third` by as much as from `first` to `second`? */
enum state_steps state_compare_steps(const char *first, const char *second, const char *third);

#endif /* CTL_PARTICIPANT_STATE_H */
