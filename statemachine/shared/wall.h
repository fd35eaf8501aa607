/* Wall time: what the leaders' clocks showed, kept beside the elapsed time of the state.
 *
 * The state holds elapsed time alone (apply->now_us), because limits are made of it and no clock
 * can set it.  People want wall time.  Both go equally fast until a clock is set, a leader with
 * another clock follows, or all nodes are down.  For each such moment a row of META says how far
 * they are apart from then on, and so a stored time is converted when it is shown.
 *
 * Entries of the first format carry no wall time; for them both are the same.  Private
 * to statemachine/. */
#ifndef STATEMACHINE_WALL_H
#define STATEMACHINE_WALL_H

#include <stdint.h>

#include "common/codec/codec.h"
#include "statemachine/store/store.h"

/* Beyond this number the oldest row goes, and what it was for is shown by the next one. */
#define WALL_ROWS_MAX 256
/* A smaller difference is not written down: the clocks are never read at exactly one moment. */
#define WALL_SLACK_US 5000
/* Nor is a clock that is behind by less than this.  Leaders' clocks differ by that much, and what is
 * shown keeps the order in which it happened. */
#define WALL_BEHIND_US 10000000

struct wall {
    uint32_t n;
    struct wall_row {
        int64_t from_us;  /* elapsed time; in order */
        int64_t apart_us; /* wall time minus elapsed time since then */
    } rows[WALL_ROWS_MAX];
};

/* As `txn` holds it. */
void wall_load(struct wall *w, struct store_txn *txn);

/* A command of this elapsed time, not earlier than any before, carries this wall time. */
void wall_note(struct wall *w, struct store_txn *txn, int64_t elapsed_us, int64_t wall_us);

/* The wall time of an elapsed one, in the past or to come; 0, which means never, stays 0. */
int64_t wall_of(const struct wall *w, int64_t elapsed_us);

/* The inverse, for a time from another cluster.  The result is at least 1, unless the time is 0. */
int64_t wall_find_elapsed(const struct wall *w, int64_t wall_us);
typedef int64_t (*wall_convert_fn)(const struct wall *w, int64_t time_us);

/* The elapsed times that may have been shown as from_us <= wall time < to_us: between the two
 * results are all of them, and perhaps others. */
void wall_span(const struct wall *w, int64_t from_us, int64_t to_us, int64_t *first_us, int64_t *end_us);

/* A pair of a map: the key, and the elapsed time as wall time. */
void wall_pair(const struct wall *w, struct codec_writer *out, const char *key, int64_t elapsed_us);

/* A wall time from 1970 on in ISO 8601: "2026-01-31T08:15:00.123456Z". */
#define WALL_TEXT_BYTES 64
void wall_format(int64_t wall_us, char out[WALL_TEXT_BYTES]);

#endif /* STATEMACHINE_WALL_H */
