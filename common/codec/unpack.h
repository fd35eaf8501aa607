/* From msgpack to the objects of msgpack-c.  For codec.c. */
#ifndef STATEMACHINE_UNPACK_H
#define STATEMACHINE_UNPACK_H

#include <msgpack.h>

#include "assent/types.h"

/* Parse the one value that fills `bytes`, which texts go on pointing into; memory comes from `zone`.  NOMEM;
 * MALFORMED: also trailing bytes, deeper than ASSENT_NESTING_MAX, more than CODEC_NODES_MAX values, or a count
 * the bytes cannot hold. */
int unpack(msgpack_zone *zone, struct assent_bytes bytes, msgpack_object *out);

#endif /* STATEMACHINE_UNPACK_H */
