/* The vector clock and the version vector of timestamp events.  Private to statemachine/.
 *
 * The log is one sequential process: an event created here follows every event recorded before it.
 * So each event stores the merge of all vectors so far, and the newest event holds the current ones.
 * A synced event also stores the vectors that it brought.  Only those order it against other events,
 * which makes the result independent of the order of arrival. */
#ifndef STATEMACHINE_EVENT_VECTORS_H
#define STATEMACHINE_EVENT_VECTORS_H

#include "statemachine/shared/apply.h"

enum event_vector { EVENT_CLOCK, EVENT_VERSION, EVENT_VECTOR_NR };

/* Encoded vectors, borrowed; an empty one is unknown. */
struct event_vectors {
    struct assent_bytes merged[EVENT_VECTOR_NR], origin[EVENT_VECTOR_NR];
};

#define EVENT_VECTORS_BYTES_MAX                                                                              \
    (2 * EVENT_VECTOR_NR * (4 + 4 + ASSENT_VECTOR_MEMBERS_MAX * (4 + ASSENT_NAME_BYTES_MAX + 8)))

struct row_writer;

/* Write the vectors of an event of `node` that is created here after the event with `previous`. */
int event_vectors_tick(struct apply *a, const struct event_vectors *previous, struct assent_bytes node,
                       struct row_writer *out);
/* Write the vectors of the event of a TIMESTAMP_SYNC command. */
int event_vectors_merge(struct apply *a, const struct event_vectors *previous, struct row_writer *out);
/* Take apart what those two wrote; `stored` is empty for an event from below LEVEL_EVENT_VECTORS. */
struct event_vectors event_vectors_decode(struct assent_bytes stored, bool synced);
/* Fill in `origin` alone, from an event as the listing shows it.  It borrows from `out`, and takes
 * at most half of EVENT_VECTORS_BYTES_MAX.  False: a vector is malformed. */
bool event_vectors_read_origin(struct event_vectors *vectors, const struct codec_node *event, bool synced,
                               struct row_writer *out);

/* False: one of them is unknown. */
bool event_vector_compare(struct assent_bytes a, struct assent_bytes b, enum assent_order *order);
/* A map from node to counter, or nil. */
void event_vector_write(struct codec_writer *out, const char *key, struct assent_bytes vector);

#endif /* STATEMACHINE_EVENT_VECTORS_H */
