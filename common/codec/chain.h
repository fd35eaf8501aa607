/* The record of acts is a chain: the hash of each row is made of the row and of the hash before
 * it.  The state machine makes the hashes, assentctl makes them again from what a node answers.
 *
 * A hash is the SHA-256 of thirteen values one after the other, each written as its size in bytes
 * (decimal), a colon, its bytes and a comma ("3:ann,"):
 *   the previous hash in hexadecimal digits (64 zeros before the first link), link, namespace,
 *   position, timeUs, act, by, reason, xid, branch, subject, before, after
 * Numbers are decimal, and everything is as HTTP answers it, so that anybody can check it.  This
 * never changes: rows with other fields would need another format and another list. */
#ifndef STATEMACHINE_CHAIN_H
#define STATEMACHINE_CHAIN_H

#include <stdbool.h>

#include "assent/types.h"

#define CHAIN_HASH_BYTES 32
#define CHAIN_TEXT_BYTES (2 * CHAIN_HASH_BYTES) /* in hexadecimal digits */

struct chain_hash {
    uint8_t bytes[CHAIN_HASH_BYTES];
};

/* One row.  Borrows its texts. */
struct chain_row {
    struct chain_hash previous;
    uint64_t link; /* counts the rows of a namespace from 1 */
    uint64_t position;
    int64_t time_us;
    struct assent_bytes ns, act, by, reason, xid, branch, subject, before, after;
};

struct chain_hash chain_hash(const struct chain_row *row);

/* In hexadecimal digits, not terminated. */
void chain_text(const struct chain_hash *hash, char out[CHAIN_TEXT_BYTES]);
/* False: not CHAIN_TEXT_BYTES lower-case digits. */
bool chain_read(struct assent_bytes text, struct chain_hash *out);

#endif /* STATEMACHINE_CHAIN_H */
