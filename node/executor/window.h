/* Adaptive limit on the calls in progress to one route, similar to TCP's congestion window.
 *
 *   while the limit holds calls back   it grows by one per answer, so it doubles per round trip.  Up to
 *                                      WINDOW_UNANSWERED_MAX it also doubles while no call ends, because a
 *                                      round trip may take seconds
 *   throughput stops rising            it stops growing: more calls would only wait, here or there
 *   it is mostly unused                it halves, down to its initial size
 *   latency nears the time limit       it grows slowly, then not at all: the participant is queueing
 *   calls are shed in a row            it shrinks by one each, and then grows slowly.  A single rejection
 *                                      among answers is not taken as overload
 *   a call times out                   it shrinks to what the participant answers in half that time
 *
 * Shed calls can lower the limit to WINDOW_MIN, and timeouts to WINDOW_INITIAL.
 *
 * Pure: the caller supplies the time.
 *
 * A call is shed if its response is 429, 502, 503 or 504.  Paths that differ only in ids, such as
 * /orders/17/pay and /orders/18/pay, are one route.  A database has no adaptive limit: it gets 32 tries
 * and 32 other calls, and 8 more of each for other namespaces (common/share.h), unless
 * branch-calls-per-host is set.  That option counts all paths of a host together. */
#ifndef NODE_WINDOW_H
#define NODE_WINDOW_H

#include <stdbool.h>
#include <stdint.h>

#define WINDOW_MIN            4u
#define WINDOW_INITIAL        32u
#define WINDOW_UNANSWERED_MAX 1024u
#define WINDOW_MAX            65536u
#define WINDOW_QUIET_MS       250u

struct window {
    uint32_t size;
    bool overloaded;     /* calls were shed or timed out lately */
    uint64_t answers;    /* so far */
    uint64_t average_us; /* of the latest; 0: there was none */
    /* private */
    bool full, shed_last, queueing;
    uint32_t credit, streak;
    uint64_t unloaded_us;
    uint64_t event_ms; /* of the last start or end of a call */
    uint32_t ceiling;  /* of growth, until throughput has risen */
    uint64_t rate;     /* answers in 1,000 s when the ceiling was set */
    struct {           /* lasts for as many answers as the window had slots at its begin */
        uint64_t begin_ms;
        uint32_t size, answers, calling_max;
    } round;
};

void window_init(struct window *w);
/* May another call start beside `calling` others?  If that changes by time alone, lowers `*wake_ms`. */
bool window_allows(struct window *w, uint32_t calling, uint64_t now_ms, uint64_t *wake_ms);
void window_count_start(struct window *w, uint64_t now_ms);
/* Set the size, within its bounds. */
void window_resize(struct window *w, uint32_t size);

/* The end of a call; `calling` still includes it. */
void window_count_answer(struct window *w, uint32_t calling, uint64_t took_us, uint32_t timeout_ms,
                         uint64_t now_ms);
void window_count_shed(struct window *w, uint32_t calling, uint64_t now_ms);
/* `answers`: the value of that member when the call started. */
void window_count_timeout(struct window *w, uint64_t answers);

#endif /* NODE_WINDOW_H */
