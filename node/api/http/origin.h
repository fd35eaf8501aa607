/* Did a web page of another site make this request?
 *
 * A browser sends the requests of any page to any address, this machine's own included, and
 * needs no permission for a plain POST or an image.  So while there are no credentials, a
 * request that would change something is refused when
 *   - its Origin is neither the address it was sent to (its Host) nor listed;
 *   - it has no Origin, but the browser marks it as sent by another site's
 *     page (Sec-Fetch-Site);
 *   - it came by a loopback listener, and its Host is no name of this machine: that is how a
 *     foreign name that resolves to 127.0.0.1 looks (DNS rebinding).
 * Programs that are no browsers send neither Origin nor Sec-Fetch-Site, and are not concerned.
 * Sources: WHATWG Fetch, "Origin header"; W3C Fetch Metadata. */
#ifndef NODE_ORIGIN_H
#define NODE_ORIGIN_H

#include <stdbool.h>
#include <stdint.h>

struct origin_request {
    const char *host, *origin, *site; /* Host, Origin, Sec-Fetch-Site; NULL: absent */
    bool loopback;                    /* only this machine reaches the listener */
    const char *const *listed;        /* allowed besides: "https://ops.example.com", "ops.example.com:8443" */
    uint32_t listed_n;
    const char *advertised; /* host:port that others are told, a name of this machine; NULL: none */
};

/* NULL: no.  Else a sentence that says why it is refused; static. */
const char *origin_refusal(const struct origin_request *r);

#endif /* NODE_ORIGIN_H */
