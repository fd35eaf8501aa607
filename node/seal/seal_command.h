/* Sealing what a command holds in secret, and opening what a result shows of it: the part of the doors.
 *
 * Secret are the fields that schema.c marks so: payloads, headers' values, custom data, and data and
 * results of workflows.  A payload becomes a text, custom data a JSON string; names of headers stay as
 * they are. */
#ifndef NODE_SEAL_COMMAND_H
#define NODE_SEAL_COMMAND_H

#include "common/codec/codec.h"
#include "node/seal/seal.h"

/* Seal the secrets of an encoded command that a door has checked.  `*memory` is for free(): NULL when
 * nothing was sealed, else `*bytes` lies in it.  `seal` NULL: there are no keys.
 *
 * INVALID: a text in it looks sealed, which only this function makes (so nobody can have a sealed text
 * opened that he found in a back-up), or a header's value can't be sealed.  TOO_LARGE: a sealed text
 * takes a third more.  `why` gets a sentence. */
int seal_command(const struct seal *seal, struct assent_bytes *bytes, void **memory, char *why,
                 size_t why_size);

/* Seal a sealed command with the key before the one it has: as the same request was sealed before the
 * last key came.  False: there is none, or not all of it opens. */
bool seal_command_before(const struct seal *seal, struct assent_bytes *bytes, void **memory);

/* Open the sealed texts in a tree of the arena.  In place of one whose key this node lacks stands
 * {"sealedWithKey": <number>}, of a header the same as a text. */
void seal_open_tree(const struct seal *seal, struct codec_arena *arena, const struct codec_node *tree);

/* The same of an encoded value.  False: there is nothing sealed in it; true: the writer has it. */
bool seal_open_value(const struct seal *seal, struct assent_bytes bytes, struct codec_writer *w);

#endif /* NODE_SEAL_COMMAND_H */
