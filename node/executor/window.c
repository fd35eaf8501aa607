/* Adaptive limit on the calls in progress to one route. */
#include "node/executor/window.h"

#include <sys/param.h>

#define ANSWERS_PER_STEP 32u /* of slow growth; about two of so many calls are shed at the limit */
#define STREAK_MIN       64u /* answers without overload after which growth is fast again */
#define ROUND_MS_MIN     10u
#define AVERAGE_OF       16u
#define QUEUEING_FACTOR  3u /* of the latency without load */

static void raise_ceiling(struct window *w, uint64_t rate)
{
    w->ceiling = MIN(2 * w->size, WINDOW_MAX);
    w->rate = rate;
}

static void begin_round(struct window *w, uint64_t now_ms)
{
    w->round.begin_ms = now_ms;
    w->round.size = w->size;
    w->round.answers = w->round.calling_max = 0;
}

void window_init(struct window *w)
{
    *w = (struct window){.size = WINDOW_INITIAL, .ceiling = 2 * WINDOW_INITIAL, .answers = w->answers};
}

void window_resize(struct window *w, uint32_t size)
{
    w->size = MIN(MAX(size, WINDOW_MIN), WINDOW_MAX);
    raise_ceiling(w, 0);
}

bool window_allows(struct window *w, uint32_t calling, uint64_t now_ms, uint64_t *wake_ms)
{
    if (calling >= w->size && w->size < WINDOW_UNANSWERED_MAX && !w->overloaded && !w->queueing) {
        if (now_ms >= w->event_ms + WINDOW_QUIET_MS) {
            w->size = MIN(2 * w->size, WINDOW_UNANSWERED_MAX);
            w->event_ms = now_ms;
            raise_ceiling(w, 0);
        }
        *wake_ms = MIN(*wake_ms, w->event_ms + WINDOW_QUIET_MS);
    }
    w->full = calling >= w->size;
    return !w->full;
}

void window_count_start(struct window *w, uint64_t now_ms)
{
    w->event_ms = now_ms;
    if (w->round.size == 0)
        begin_round(w, now_ms);
}

/* As in the start-up of BBR, doubling goes on while it yields a quarter more.  It is also tried again when
 * throughput has halved, because the participant may have become slower without being saturated. */
static void track_throughput(struct window *w, uint32_t calling, uint64_t now_ms)
{
    w->round.calling_max = MAX(w->round.calling_max, calling);
    if (++w->round.answers < w->round.size || now_ms - w->round.begin_ms < ROUND_MS_MIN)
        return;
    const uint64_t rate = w->round.answers * UINT64_C(1000000) / (now_ms - w->round.begin_ms);
    if (w->round.calling_max < w->size / 4 && w->size >= 2 * WINDOW_INITIAL) {
        w->size /= 2;
        raise_ceiling(w, 0);
    } else if (rate > w->rate + w->rate / 4 || rate < w->rate / 2 || w->overloaded) {
        raise_ceiling(w, w->overloaded ? 0 : rate);
    }
    begin_round(w, now_ms);
}

static void track_latency(struct window *w, uint32_t calling, uint64_t took_us, uint64_t timeout_us)
{
    w->average_us = w->average_us == 0 ? took_us : (w->average_us * (AVERAGE_OF - 1) + took_us) / AVERAGE_OF;
    if (w->unloaded_us == 0 || w->average_us < w->unloaded_us || (calling <= WINDOW_MIN && !w->full))
        w->unloaded_us = w->average_us;
    w->queueing = w->average_us > timeout_us / 4 && w->average_us > QUEUEING_FACTOR * w->unloaded_us;
}

void window_count_answer(struct window *w, uint32_t calling, uint64_t took_us, uint32_t timeout_ms,
                         uint64_t now_ms)
{
    const uint64_t timeout_us = (uint64_t)timeout_ms * 1000;
    w->answers++;
    w->shed_last = false;
    w->event_ms = now_ms;
    track_latency(w, calling, took_us, timeout_us);
    track_throughput(w, calling, now_ms);
    if (w->overloaded && ++w->streak > MAX(STREAK_MIN, 2 * w->size))
        w->overloaded = false;
    if (!w->full || w->size >= w->ceiling || (w->queueing && w->average_us > timeout_us / 2))
        return;
    w->credit += w->overloaded || w->queueing ? 1 : ANSWERS_PER_STEP;
    w->size += w->credit / ANSWERS_PER_STEP;
    w->credit %= ANSWERS_PER_STEP;
}

static void shrink(struct window *w, uint32_t size)
{
    w->size = size;
    w->overloaded = true;
    w->streak = 0;
}

void window_count_shed(struct window *w, uint32_t calling, uint64_t now_ms)
{
    if (w->shed_last)
        shrink(w, MAX(MIN(w->size, MAX(calling, WINDOW_INITIAL)) - 1, WINDOW_MIN));
    w->shed_last = true;
    w->event_ms = now_ms;
}

/* By Little's law, so a few calls that hang among many that are answered change nothing.  Not below the
 * initial size: such calls would otherwise occupy the whole window. */
void window_count_timeout(struct window *w, uint64_t answers)
{
    const uint64_t sustained = MAX((w->answers - answers) / 2, WINDOW_INITIAL);
    if (sustained <= w->size)
        shrink(w, (uint32_t)sustained);
}
