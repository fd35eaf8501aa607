/* Where a call goes. */
#include "node/executor/place.h"

#include <assert.h>
#include <string.h>
#include <sys/param.h>

#include "common/codec/mask.h"
#include "common/codec/seata_url.h"
#include "common/codec/service_url.h"
#include "node/databases/databases.h"

#define ID_DIGITS_MIN 4

/* Size of the "user:password@" at `at`: no part of the host's name, and places are shown to people. */
static size_t user_size(struct assent_bytes url, size_t at)
{
    size_t size = 0;
    for (size_t i = at; i < url.size && strchr("/?#", url.base[i]) == NULL; i++)
        if (url.base[i] == '@')
            size = i + 1 - at;
    return size;
}

void place_of(struct assent_bytes url, struct place *place)
{
    const uint8_t *p = memmem(url.base, url.size, "://", 3);
    size_t at = p != NULL ? (size_t)(p - url.base) + 3 : 0;
    bool keeps = database_url(url);
    size_t user = keeps ? 0 : user_size(url, at);
    assert(url.size <= sizeof(place->text));
    place->size = place->host_size = 0;
    struct service_url service;
    const bool is_service = service_url_parse(url, &service); /* its query is the name of the service */
    for (size_t i = 0; i < url.size && (is_service || (url.base[i] != '?' && url.base[i] != '#')); i++) {
        char b = (char)url.base[i];
        if (i >= at && i < at + user)
            continue;
        if (i >= at && b == '/' && place->host_size == 0)
            place->host_size = place->size;
        place->text[place->size++] =
            place->host_size == 0 && !keeps && b >= 'A' && b <= 'Z' ? (char)(b - 'A' + 'a') : b;
    }
    if (place->host_size == 0) /* there is no path */
        place->host_size = place->size;
    if (is_service) /* one etcd lists many services */
        place->host_size = place->size - (uint32_t)service.method.size;
    char *path = place->text + place->host_size;
    const struct assent_bytes plain = {(const uint8_t *)path, place->size - place->host_size};
    place->size = place->host_size + (uint32_t)mask_credentials(plain, path).size;
}

bool place_has_prefix(struct assent_bytes place, struct assent_bytes prefix, bool whole_host)
{
    return place.size >= prefix.size && memcmp(place.base, prefix.base, prefix.size) == 0 &&
           (!whole_host || place.size == prefix.size || place.base[prefix.size] == '/');
}

static bool is_id(const char *segment, size_t size)
{
    size_t digits = 0;
    for (size_t i = 0; i < size; i++)
        digits += segment[i] >= '0' && segment[i] <= '9';
    return digits > 0 && digits >= MIN(size, ID_DIGITS_MIN);
}

size_t place_write_pattern(const struct place *place, uint32_t segments, char out[PLACE_PATTERN_BYTES_MAX])
{
    /* The path of a resource manager is the address of its database. */
    const bool literal = seata_url_is((struct assent_bytes){(const uint8_t *)place->text, place->size});
    const char *at = place->text + place->host_size, *end = place->text + place->size;
    size_t size = 0;
    for (; at < end && segments > 0; segments--) {
        const char *next = memchr(at + 1, '/', (size_t)(end - at - 1));
        next = next != NULL ? next : end;
        const bool id = !literal && is_id(at + 1, (size_t)(next - at - 1));
        const size_t part = MIN(id ? 2 : (size_t)(next - at), PLACE_PATTERN_BYTES_MAX - size);
        memcpy(out + size, id ? "/*" : at, part);
        size += part;
        at = next;
    }
    return size;
}
