/* Which networks calls out may go to: those to branches, to receivers of messages and to the alert URL.
 *
 * The narrowest network that holds an address decides; of two equal ones the one that is denied.  What no
 * network holds is allowed.  Link-local networks (169.254.0.0/16 and fe80::/10), 100.100.100.200 and
 * fd00:ec2::254, where clouds answer questions about a machine and its credentials, are denied from the
 * start, and an allowed network that is as narrow or narrower opens them.  An IPv4 address that is written as
 * IPv6 (::ffff:10.0.0.1) is the IPv4 address. */
#ifndef NODE_NETWORKS_H
#define NODE_NETWORKS_H

#include <netinet/in.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>

struct networks;

/* What the options call-allow and call-deny say: networks as 10.0.0.0/8 or fd00::/8, single addresses, or
 * "all".  False: a sentence in `err`. */
bool networks_open(struct networks **out, char *const *allow, uint32_t allow_n, char *const *deny,
                   uint32_t deny_n, char *err, size_t err_size);
/* Another reference, on the thread that opened them; networks_close() gives one back.  NULL: nothing. */
struct networks *networks_retain(const struct networks *networks);
void networks_close(struct networks *networks);

/* May a call go to this address?  False: `why` is a sentence that names the rule.  NULL: there are no rules
 * but those from the start. */
bool networks_permit(const struct networks *networks, const struct sockaddr *address, char *why,
                     size_t why_size);

/* ---- calls through a proxy ----
 *
 * The rules apply to the target, so the node resolves its name even though the proxy connects.  With a
 * call-deny rule the proxy is given the permitted address, since it might resolve the name differently. */

/* What the options call-proxy and call-proxy-bypass say: an http:// URL or NULL; domains, addresses and
 * networks.  Copies them.  False: a sentence in `err`. */
bool networks_set_proxy(struct networks *networks, const char *url, char *const *bypass, uint32_t bypass_n,
                        char *err, size_t err_size);
const char *networks_proxy(const struct networks *networks);
/* Is there a proxy, and is `host` in no domain that bypasses it?  `networks` may be NULL. */
bool networks_has_proxy_for(const struct networks *networks, const char *host);

#define NETWORKS_ADDRESSES_MAX 32

union networks_address {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
};

struct networks_addresses {
    uint32_t n;
    bool incomplete; /* there were more */
    union networks_address item[NETWORKS_ADDRESSES_MAX];
};
void networks_add_address(struct networks_addresses *list, const struct sockaddr *address);

struct networks_route {
    enum {
        NETWORKS_UNRESOLVED, /* the rules need an address, and there is none */
        NETWORKS_REFUSED,    /* `why` names the rule */
        NETWORKS_DIRECT,
        NETWORKS_PROXY_BY_NAME,
        NETWORKS_PROXY_BY_ADDRESS /* to one of `addresses`, of which those of IPv4 come first */
    } way;
    struct networks_addresses addresses;
    char why[160];
};
/* How to call a `host` for which there is a proxy, given the addresses that it has here. */
void networks_find_route(const struct networks *networks, const char *host,
                         const struct networks_addresses *found, struct networks_route *route);

#endif /* NODE_NETWORKS_H */
