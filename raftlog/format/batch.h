/* The payload of a command entry: the leader's time stamp and the commands of one loop turn.
 *
 *   format u8 = 1 | reserved u8 | count u16 | time_us i64 | count x size u32 | the commands,
 *   end to end
 *   format u8 = 2: behind time_us stands wall_us i64, which is not 0
 * (little-endian)
 *
 * Format 2 belongs to feature level 2. */
#ifndef RAFTLOG_BATCH_H
#define RAFTLOG_BATCH_H

#include <stdbool.h>
#include <stdint.h>

#include "assent/limits.h"
#include "raftlog/format/entry.h"

#define BATCH_FORMAT       1
#define BATCH_FORMAT_WALL  2
#define BATCH_HEADER_BYTES 12 /* of format 1; the other's has 8 more */

/* When the entry was made: by the clock of limits (stamp.h), and by the leader's wall clock. */
struct batch_time {
    int64_t time_us;
    int64_t wall_us; /* 0: not told, format 1 */
};

/* The size of a batch of `n` commands that have `bytes` bytes together. */
static inline uint32_t batch_size(struct batch_time time, uint32_t n, uint32_t bytes)
{
    return BATCH_HEADER_BYTES + (time.wall_us != 0 ? 8u : 0) + 4 * n + bytes;
}

/* Write the batch of 1..ASSENT_ENTRY_COMMANDS_MAX commands (each 1..ASSENT_COMMAND_BYTES_MAX
 * bytes, copied) into an entry made with entry_new(ENTRY_COMMAND, batch_size(...)), which it
 * fills exactly. */
void batch_encode(struct entry *e, struct batch_time time, const struct assent_bytes *commands, uint32_t n);

struct batch {
    int64_t time_us, wall_us; /* see struct batch_time */
    uint32_t n;
    const uint8_t *sizes;    /* n little-endian u32, unaligned */
    const uint8_t *commands; /* end to end */
};
/* False when the payload is not a batch (checked completely: sizes add up).  Borrows from
 * the entry. */
bool batch_decode(const struct entry *e, struct batch *out);
/* Size of command i; the caller walks `commands`. */
uint32_t batch_command_size(const struct batch *b, uint32_t i);

#endif /* RAFTLOG_BATCH_H */
