/* A part of a processor for some processes, by a control group of their own.  A server has a machine of its
 * own as a rule; here it shares one with everything else, and without a limit takes what others need. */
#ifndef TESTS_ASSENT_BENCH_SHARE_H
#define TESTS_ASSENT_BENCH_SHARE_H

#include <sys/types.h>

/* Zeros: there is none. */
struct bench_share {
    char dir[96], from[512]; /* the group; where its processes were before */
    double period_us;        /* of the quota, if it is set before the group is made; 0: a short one */
};

/* Make a group that may use so much of one processor, or die. */
void bench_share_begin(struct bench_share *s, const char *name, double share);
/* Move a process into it, with its children, or die. */
void bench_share_take(struct bench_share *s, pid_t process);
/* Who is left goes back where he came from, and the group is removed. */
void bench_share_end(struct bench_share *s);

#endif /* TESTS_ASSENT_BENCH_SHARE_H */
