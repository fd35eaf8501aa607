/* Ranges of addresses as people write them: 10.0.0.0/8, fd00::/8, or a single address. */
#ifndef NODE_RANGE_H
#define NODE_RANGE_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/socket.h>

/* An address of IPv4 stands as IPv6 maps it (RFC 4291, 2.5.5.2), so 10.0.0.1 and ::ffff:10.0.0.1 are one. */
struct range_place {
    uint8_t byte[16];
};

struct range {
    struct range_place place;
    uint8_t bits; /* of the 128; those of IPv4 begin behind RANGE_IPV4_BITS */
};
#define RANGE_IPV4_BITS 96

/* False: it is of another family, and has no place. */
bool range_place_of(const struct sockaddr *from, struct range_place *out);
bool range_is_ipv4(const struct range_place *place);

/* False: it is neither a range nor an address. */
bool range_read(const char *text, struct range *out);
/* Is nothing set behind the prefix?  Of 10.0.0.1/8 there is. */
bool range_is_exact(const struct range *range);
/* Ranges of IPv6 that are wider than ::ffff:0:0/96 hold IPv4 too. */
bool range_holds(const struct range *range, const struct range_place *place);

#endif /* NODE_RANGE_H */
