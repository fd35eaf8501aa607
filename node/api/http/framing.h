/* Does everybody read the head of this request alike?  (RFC 9112)
 *
 * What a proxy takes for one request and a node for two, or for another one, carries something past
 * the proxy's rules.  libmicrohttpd 0.9.75 is lenient where that can happen: it takes a name with
 * a space before its colon for another name, ignores Content-Length beside Transfer-Encoding, joins
 * a folded line to the name of the field, and cuts a value at a NUL.  Its option
 * MHD_OPTION_STRICT_FOR_CLIENT helps with little of that: 1 asks for a Host and refuses a space in
 * the path, -1 refuses a space before a colon, and there is no level that does both.  So the door
 * looks itself. */
#ifndef NODE_FRAMING_H
#define NODE_FRAMING_H

#include <microhttpd.h>
#include <stdbool.h>
#include <stddef.h>

/* The request line, where MHD keeps it: the pointers of its callbacks. */
struct framing_line {
    const char *method, *target, *version;
    size_t target_size; /* as it came */
};

/* NULL: yes.  Else a sentence on what is wrong; static.  The connection has to end then, because
 * nobody knows where the next request begins. */
const char *framing_refusal(struct MHD_Connection *mhd, const struct framing_line *line);

/* Take a request target apart (RFC 9112, 3.2), inside `target`, which is changed: `path` gets path and
 * query, `host` the authority of the absolute form, which counts in place of the header Host, else
 * NULL.  False: it is no target that a server takes. */
bool framing_target(char *target, const char **path, const char **host);

#endif /* NODE_FRAMING_H */
