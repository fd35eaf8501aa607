/* Where a call goes, in the form in which destinations are compared. */
#ifndef NODE_PLACE_H
#define NODE_PLACE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "assent/limits.h"
#include "assent/types.h"

#define PLACE_PATTERN_BYTES_MAX 256

/* Scheme and authority in lower case and without credentials, then the path as written, without a query.  A
 * database keeps its name as it is.  The host of a service URL is all but the method. */
struct place {
    uint32_t size, host_size;
    char text[ASSENT_URL_BYTES_MAX];
};

void place_of(struct assent_bytes url, struct place *place);

/* Does the text of a place begin with that of a prefix?  `whole_host`: the prefix has no path. */
bool place_has_prefix(struct assent_bytes place, struct assent_bytes prefix, bool whole_host);

/* Write the first `segments` segments of the path, with an asterisk for each that looks like an id: all
 * digits, or at least four of them.  Returns the size. */
size_t place_write_pattern(const struct place *place, uint32_t segments, char out[PLACE_PATTERN_BYTES_MAX]);

#endif /* NODE_PLACE_H */
