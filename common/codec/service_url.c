/* URLs that name a gRPC participant by its service. */
#include "common/codec/service_url.h"

#include <string.h>
#include <strings.h>

#include "common/codec/bytes.h"

static struct assent_bytes slice(const uint8_t *from, const uint8_t *to)
{
    return (struct assent_bytes){from, (size_t)(to - from)};
}

enum service_kind service_url_classify(struct assent_bytes url)
{
    static const struct {
        const char *scheme;
        enum service_kind kind;
    } schemes[] = {{"dns://", SERVICE_DNS},
                   {"direct://", SERVICE_DIRECT},
                   {"etcd://", SERVICE_GO_ZERO},
                   {"discov://", SERVICE_GO_ZERO},
                   {"discovery://", SERVICE_KRATOS}};
    if (url.size == 0 || ((url.base[0] | 0x20) != 'd' && (url.base[0] | 0x20) != 'e'))
        return SERVICE_NONE; /* every call asks */
    for (size_t i = 0; i < sizeof schemes / sizeof schemes[0]; i++) {
        const size_t size = strlen(schemes[i].scheme);
        if (url.size >= size && strncasecmp((const char *)url.base, schemes[i].scheme, size) == 0)
            return schemes[i].kind;
    }
    return SERVICE_NONE;
}

static bool is_host(struct assent_bytes host)
{
    const bool bracketed = host.size > 2 && host.base[0] == '[' && host.base[host.size - 1] == ']';
    for (size_t i = bracketed; i < host.size - bracketed; i++) {
        const uint8_t b = host.base[i];
        if (!(b >= 'a' && b <= 'z') && !(b >= 'A' && b <= 'Z') && !(b >= '0' && b <= '9') && b != '.' &&
            !(bracketed ? b == ':' : b == '-' || b == '_'))
            return false;
    }
    return host.size > 0;
}

bool service_is_address(struct assent_bytes text)
{
    const uint8_t *colon = text.size > 0 ? memrchr(text.base, ':', text.size) : NULL;
    uint32_t port = 0;
    if (colon == NULL || text.size > SERVICE_ADDRESS_BYTES_MAX)
        return false;
    for (const uint8_t *at = colon + 1; at < text.base + text.size; at++) {
        port = port * 10 + (uint32_t)(*at - '0');
        if (*at < '0' || *at > '9' || port > UINT16_MAX)
            return false;
    }
    return port > 0 && is_host(slice(text.base, colon));
}

bool service_take_address(struct assent_bytes *list, struct assent_bytes *address)
{
    if (list->size == 0)
        return false;
    *address = bytes_take_to(list, ',');
    return true;
}

static bool are_addresses(struct assent_bytes list)
{
    struct assent_bytes address;
    while (service_take_address(&list, &address))
        if (!service_is_address(address))
            return false;
    return true;
}

/* `query` is at the question mark of etcd:///ADDRESSES?key=KEY/package.Service/Method. */
static bool parse_key_in_query(struct assent_bytes url, const uint8_t *query, struct service_url *out)
{
    static const char parameter[] = "?key=";
    const uint8_t *end = url.base + url.size, *slashes = memchr(url.base, '/', url.size);
    if (out->kind != SERVICE_GO_ZERO || query - slashes <= 3 || slashes[2] != '/' ||
        (size_t)(end - query) < sizeof parameter || memcmp(query, parameter, sizeof parameter - 1) != 0)
        return false;
    const uint8_t *key = query + sizeof parameter - 1, *method = memchr(key, '/', (size_t)(end - key));
    const uint8_t *last = memrchr(key, '/', (size_t)(end - key));
    if (method == NULL || method == key || last - method < 2 || last == end - 1 ||
        memchr(method + 1, '/', (size_t)(last - method - 1)) != NULL ||
        memchr(key, '?', (size_t)(end - key)) != NULL || memchr(key, '&', (size_t)(method - key)) != NULL)
        return false;
    out->registry = slice(slashes + 3, query);
    out->name = slice(key, method);
    out->method = slice(method, end);
    out->key_in_query = true;
    return are_addresses(out->registry);
}

bool service_url_parse(struct assent_bytes url, struct service_url *out)
{
    *out = (struct service_url){.kind = service_url_classify(url)};
    if (out->kind == SERVICE_NONE || memchr(url.base, '#', url.size) != NULL)
        return false;
    const uint8_t *query = memchr(url.base, '?', url.size);
    if (query != NULL)
        return parse_key_in_query(url, query, out);
    const uint8_t *end = url.base + url.size, *registry = memchr(url.base, '/', url.size);
    registry += 2;
    const uint8_t *path = memchr(registry, '/', (size_t)(end - registry));
    if (path == NULL || end[-1] == '/' || memmem(path, (size_t)(end - path), "//", 2) != NULL)
        return false;
    const uint8_t *last = memrchr(path, '/', (size_t)(end - path));
    const uint8_t *method = memrchr(path, '/', (size_t)(last - path));
    if (method == NULL || method == path)
        return false;
    out->registry = slice(registry, path);
    out->name = slice(path + 1, method);
    out->method = slice(method, end);
    if (out->kind == SERVICE_DNS)
        return out->registry.size == 0 && service_is_address(out->name);
    if (out->kind == SERVICE_DIRECT)
        return out->registry.size == 0 && are_addresses(out->name);
    return are_addresses(out->registry);
}
