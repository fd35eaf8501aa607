/* From msgpack to the objects of msgpack-c.  For codec.c. */
#ifndef STATEMACHINE_UNPACK_H
#define STATEMACHINE_UNPACK_H

#include <msgpack.h>

#include "assent/types.h"

/* Parse the one value that fills `bytes`, which texts go on pointing into; memory comes from `zone`.  False:
 * malformed, trailing bytes, deeper than ASSENT_NESTING_MAX, more than CODEC_NODES_MAX values, or a count the
 * bytes cannot hold.  Without memory the process ends. */
bool unpack(msgpack_zone *zone, struct assent_bytes bytes, msgpack_object *out);

#endif /* STATEMACHINE_UNPACK_H */
