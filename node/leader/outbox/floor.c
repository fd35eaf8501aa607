/* Keeps the polls of a table on PostgreSQL from visiting the same dead rows again and again.
 *
 * While an old snapshot is open, every row that has ever been ready keeps its entries in the index, and a
 * read from the start passes all of them.  The floor is a position at which a read may begin instead.  It
 * rises to the first ready row, but not above a position that an open sender may have taken.  The sweep
 * lowers it for the rows that it makes ready, and a failure or a claim resets it. */
#include "node/leader/outbox/relay_private.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

/* Reading the server's locks costs about as much as passing so many dead rows. */
#define ROWS_PER_RISE 400u
/* Somebody may have changed a row by hand. */
#define FULL_READ_MS 5000u

enum { SENDERS_TAKEN, SENDERS_LIST, SENDERS_HAS_EARLIER };
enum { PEEK_BYTES = 1, PEEK_POSITION = 3 };

bool floor_needs_senders(const struct relay_floor *floor)
{
    return !floor->is_unavailable && floor->rows >= ROWS_PER_RISE;
}

void floor_take_senders(struct relay_floor *floor, const struct databases_answer *answer)
{
    const char *taken = outbox_get_text(answer, 0, SENDERS_TAKEN);
    const char *senders = outbox_get_text(answer, 0, SENDERS_LIST);
    floor->rows = 0;
    floor->is_unavailable = *taken == 0;
    if (floor->is_unavailable || *outbox_get_text(answer, 0, SENDERS_HAS_EARLIER) == 't')
        return;
    floor->settled = floor->taken;
    if (strlen(senders) >= sizeof floor->senders)
        return;
    floor->taken = strtoll(taken, NULL, 10);
    (void)snprintf(floor->senders, sizeof floor->senders, "%s", senders);
    if (*senders == 0)
        floor->settled = floor->taken;
}

int64_t floor_begin_peek(struct relay_floor *floor, uint64_t now_ms)
{
    if (now_ms >= floor->until_ms) {
        floor->until_ms = now_ms + FULL_READ_MS;
        floor->position = 0;
    }
    return floor->position;
}

/* The first row has the lowest position, also if it stands for the stamps that are left. */
void floor_take_peek(struct relay_floor *floor, const struct databases_answer *answer)
{
    floor->position = floor->settled + 1;
    if (answer->rows == 0)
        return;
    floor->position = MIN(floor->position, strtoll(outbox_get_text(answer, 0, PEEK_POSITION), NULL, 10));
    const bool is_sorting = *outbox_get_text(answer, answer->rows - 1, PEEK_BYTES) == 0;
    floor->rows += is_sorting ? ROWS_PER_RISE : answer->rows;
}
