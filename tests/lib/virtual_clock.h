/* The clock of tests that run the product in their own process.  Linking the target `virtual_clock` replaces
 * the monotonic clock, the wall clock and the timeouts of event loops.
 *
 * Work takes no virtual time.  The clock advances while the main thread waits in its event loop, no input is
 * pending and every other thread sleeps.  It then moves to the next timer, about ten times as fast as real
 * time.  A timeout therefore never overtakes work that is ready to run, however busy the machine is.
 *
 * The clock cannot see the work of other processes.  From its first fork(), a program runs on real time. */
#ifndef TESTS_VIRTUAL_CLOCK_H
#define TESTS_VIRTUAL_CLOCK_H

#include <stdint.h>

/* Let time pass at once, as slow work would.  Timers fire in the next iteration of their loop. */
void virtual_clock_advance_us(uint64_t us);
/* Block until all other threads sleep.  Neither the caller's event loop nor the clock moves. */
void virtual_clock_await_threads(void);

#endif /* TESTS_VIRTUAL_CLOCK_H */
