/* The guarantees that a participant must give, each as a scenario of calls and expected states. */
#ifndef CTL_PARTICIPANT_CHECKS_H
#define CTL_PARTICIPANT_CHECKS_H

#include "client/ctl/participant/state.h"

enum check_result {
    CHECK_PASSED,
    CHECK_FAILED,
    CHECK_INCONCLUSIVE, /* it could not be carried out */
    CHECK_SKIPPED,      /* the options rule it out */
    CHECK_RESULT_NR
};

struct check_report {
    const char *id;        /* stable, for programs */
    const char *guarantee; /* what is checked */
    const char *remedy;    /* for a failure */
    enum check_result result;
    char detail[512];                                                /* "" if it passed */
    char xid[32];                                                    /* of the last call; "" without one */
    char expected[STATE_EXCERPT_BYTES], actual[STATE_EXCERPT_BYTES]; /* both "" unless the state was wrong */
};

typedef void (*check_report_cb)(void *data, const struct check_report *report);

/* Runs the checks of the participant's mode and reports each.  Races are tried `rounds` times. */
void checks_run(const struct participant *participant, uint32_t rounds, check_report_cb cb, void *data);

#endif /* CTL_PARTICIPANT_CHECKS_H */
