/* Does everybody read the head of this request alike?  (RFC 9112)
 *
 * What a proxy takes for one request and a node for two, or for another one, carries something past
 * the proxy's rules.  libmicrohttpd 1.0 refuses malformed lines itself when told to be strict, and only
 * the parsed fields are checked here.  0.9.75 is lenient at every setting: it takes a name with a space
 * before its colon for another name, joins a folded line to the name of the field, and cuts a value at
 * a NUL.  For that version the lines are checked here too.  The version is that of the library which is
 * loaded, because both have the same soname.
 *
 * A request gets 400, and its connection is closed, if it has:
 *   - a space before a header's colon, a folded header, or a control character;
 *   - conflicting lengths, or a length together with Transfer-Encoding;
 *   - no Host, or more than one;
 *   - more than one Idempotency-Key, X-Assent-Namespace, Origin or Authorization. */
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

/* The value of MHD_OPTION_STRICT_FOR_CLIENT that framing_refusal() relies on. */
int framing_choose_strictness(void);

/* NULL: yes.  Else a sentence on what is wrong; static.  The connection has to end then, because
 * nobody knows where the next request begins. */
const char *framing_refusal(struct MHD_Connection *mhd, const struct framing_line *line);

/* Take a request target apart (RFC 9112, 3.2), inside `target`, which is changed: `path` gets path and
 * query, `host` the authority of the absolute form, which counts in place of the header Host, else
 * NULL.  False: it is no target that a server takes. */
bool framing_target(char *target, const char **path, const char **host);

#endif /* NODE_FRAMING_H */
