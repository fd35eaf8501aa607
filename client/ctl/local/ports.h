/* Which ports of 127.0.0.1 a cluster can listen on. */
#ifndef CTL_PORTS_H
#define CTL_PORTS_H

#define PORTS_MAX 32 /* of one question */

/* The first of `n` ports that cannot be had, with the reason in errno; 0: all can.  A port that
 * stands in the list twice cannot be had either. */
int ports_taken(const int *ports, int n);

/* A port P above `busy`, at most `most`, such that `count` ports from P, from P + step and from
 * P + 2 * step are free.  0: none was found. */
int ports_propose(int busy, int most, int step, int count);

#endif /* CTL_PORTS_H */
