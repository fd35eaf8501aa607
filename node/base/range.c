/* Ranges of addresses as people write them. */
#include "node/base/range.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>

static const struct range ipv4 = {{{[10] = 0xff, [11] = 0xff}}, RANGE_IPV4_BITS};

static struct range_place mapped(const void *four)
{
    struct range_place place = ipv4.place;
    memcpy(place.byte + 12, four, 4);
    return place;
}

bool range_place_of(const struct sockaddr *from, struct range_place *out)
{
    if (from == NULL || (from->sa_family != AF_INET && from->sa_family != AF_INET6))
        return false;
    if (from->sa_family == AF_INET)
        *out = mapped(&((const struct sockaddr_in *)(const void *)from)->sin_addr);
    else
        memcpy(out->byte, &((const struct sockaddr_in6 *)(const void *)from)->sin6_addr, sizeof out->byte);
    return true;
}

bool range_is_ipv4(const struct range_place *place)
{
    return range_holds(&ipv4, place);
}

bool range_holds(const struct range *range, const struct range_place *place)
{
    const uint32_t whole = range->bits / 8, rest = range->bits % 8;
    return memcmp(range->place.byte, place->byte, whole) == 0 &&
           (rest == 0 || (range->place.byte[whole] ^ place->byte[whole]) >> (8 - rest) == 0);
}

bool range_is_exact(const struct range *range)
{
    for (uint32_t bit = range->bits; bit < 8 * sizeof range->place.byte; bit++)
        if (range->place.byte[bit / 8] >> (7 - bit % 8) & 1)
            return false;
    return true;
}

/* Behind the slash: at most three digits. */
static bool read_bits(const char *text, uint32_t most, uint32_t *out)
{
    const size_t digits = strspn(text, "0123456789");
    *out = (uint32_t)atoi(text);
    return digits > 0 && digits <= 3 && text[digits] == 0 && *out <= most;
}

bool range_read(const char *text, struct range *out)
{
    char address[INET6_ADDRSTRLEN];
    struct in_addr four;
    const size_t size = strcspn(text, "/");
    if (size >= sizeof address)
        return false;
    memcpy(address, text, size);
    address[size] = 0;
    const bool old = inet_pton(AF_INET, address, &four) == 1;
    if (old)
        out->place = mapped(&four);
    else if (inet_pton(AF_INET6, address, out->place.byte) != 1)
        return false;
    uint32_t bits = old ? 32 : 128;
    if (text[size] == '/' && !read_bits(text + size + 1, bits, &bits))
        return false;
    out->bits = (uint8_t)(bits + (old ? RANGE_IPV4_BITS : 0));
    return true;
}
