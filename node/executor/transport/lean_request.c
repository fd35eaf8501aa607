/* Requests as libcurl writes them, from URLs and headers it would leave as they are. */
#include "node/executor/transport/lean_request.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define HOST_BYTES_MAX 255

/* ---- URLs ---- */

static bool is_alnum(uint8_t b)
{
    return (b >= '0' && b <= '9') || (b >= 'a' && b <= 'z') || (b >= 'A' && b <= 'Z');
}

static bool is_hex(uint8_t b)
{
    return (b >= '0' && b <= '9') || (b >= 'A' && b <= 'F');
}

static bool host_plain(struct assent_bytes host, bool brackets)
{
    bool letters = false;
    if (host.size == 0 || host.size > HOST_BYTES_MAX)
        return false;
    for (size_t i = 0; i < host.size; i++) {
        uint8_t b = host.base[i];
        letters = letters || b > '9';
        if (!is_alnum(b) && b != '.' && b != (brackets ? ':' : '-'))
            return false;
    }
    if (brackets)
        return true;
    if (host.base[host.size - 1] == '.')
        return false;
    if (host.base[0] > '9') /* a name */
        return true;
    struct sockaddr_in address; /* libcurl also knows 127.1 and 0x7f.0.0.1, and writes them in full */
    char text[INET_ADDRSTRLEN];
    if (letters || host.size >= sizeof(text))
        return false;
    memcpy(text, host.base, host.size);
    text[host.size] = 0;
    return uv_ip4_addr(text, 0, &address) == 0;
}

/* Digits without a leading zero; nothing is the scheme's port, which libcurl does not write. */
static bool port_read(const uint8_t *at, const uint8_t *end, uint16_t standard, uint16_t *out)
{
    uint32_t port = 0;
    if (at == end) {
        *out = standard;
        return true;
    }
    if (*at++ != ':' || at == end || *at == '0')
        return false;
    for (; at < end; at++)
        if (*at < '0' || *at > '9' || (port = port * 10 + (uint32_t)(*at - '0')) > UINT16_MAX)
            return false;
    *out = (uint16_t)port;
    return port != standard;
}

/* Nothing to encode, no "/../" to resolve, no fragment. */
static bool target_plain(struct assent_bytes target)
{
    static const char others[] = "-._~!$&()*+,;=:@/?";
    bool query = false;
    if (target.size == 0 || target.base[0] != '/')
        return false;
    for (size_t i = 0; i < target.size; i++) {
        uint8_t b = target.base[i];
        if (b == '%') {
            if (i + 2 >= target.size || !is_hex(target.base[i + 1]) || !is_hex(target.base[i + 2]))
                return false;
            if (!query && target.base[i + 1] == '2' && target.base[i + 2] == 'E')
                return false; /* a dot, to some */
        } else if (!is_alnum(b) && (b == 0 || strchr(others, b) == NULL)) {
            return false;
        }
        if (!query && b == '?' && i + 1 == target.size)
            return false; /* an empty query, which libcurl 8 drops */
        query = query || b == '?';
        if (!query && b == '.' && target.base[i - 1] == '/')
            return false;
    }
    return true;
}

bool lean_url_split(struct assent_bytes url, struct lean_url *out)
{
    const bool tls = url.size > 4 && url.base[4] == 's';
    const char *scheme = tls ? "https://" : "http://";
    if (url.size <= strlen(scheme) || memcmp(url.base, scheme, strlen(scheme)) != 0)
        return false;
    const uint8_t *at = url.base + strlen(scheme), *end = url.base + url.size;
    const uint8_t *slash = memchr(at, '/', (size_t)(end - at));
    if (slash == NULL)
        return false;
    bool brackets = *at == '[';
    const uint8_t *host = at + brackets;
    const uint8_t *host_end = memchr(host, brackets ? ']' : ':', (size_t)(slash - host));
    if (host_end == NULL) {
        if (brackets)
            return false;
        host_end = slash;
    }
    *out = (struct lean_url){.authority = {at, (size_t)(slash - at)},
                             .host = {host, (size_t)(host_end - host)},
                             .target = {slash, (size_t)(end - slash)}};
    return host_plain(out->host, brackets) &&
           port_read(host_end + brackets, slash, tls ? 443 : 80, &out->port) && target_plain(out->target);
}

/* ---- headers ---- */

/* Headers that take the place of one of ours, and those that make libcurl act in another way. */
enum own { OWN_AGENT, OWN_ACCEPT, OWN_ENCODING, OWN_TYPE, OWN_NR, LIBCURLS = OWN_NR, PLAIN };
static const struct {
    const char *name;
    uint8_t size;
    uint8_t own;
} names[] = {
#define NAME(text, own) {text, sizeof(text) - 1, own}
    NAME("Content-Type", OWN_TYPE),
    NAME("Accept", OWN_ACCEPT),
    NAME("User-Agent", OWN_AGENT),
    NAME("Accept-Encoding", OWN_ENCODING),
    NAME("Host", LIBCURLS),
    NAME("Content-Length", LIBCURLS),
    NAME("Connection", LIBCURLS),
    NAME("Transfer-Encoding", LIBCURLS),
    NAME("Expect", LIBCURLS),
    NAME("Upgrade", LIBCURLS),
    NAME("TE", LIBCURLS),
    NAME("Trailer", LIBCURLS),
    NAME("Keep-Alive", LIBCURLS),
    NAME("Range", LIBCURLS),
    NAME("Proxy-Connection", LIBCURLS),
    NAME("HTTP2-Settings", LIBCURLS),
#undef NAME
};

static enum own header_kind(struct assent_bytes name)
{
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++)
        if (names[i].size == name.size && strncasecmp(names[i].name, (const char *)name.base, name.size) == 0)
            return names[i].own;
    return PLAIN;
}

/* Bytes that may stand in a name (RFC 9110, 5.6.2), but for a few that nobody uses. */
static bool name_plain(struct assent_bytes name)
{
    for (size_t i = 0; i < name.size; i++)
        if (!is_alnum(name.base[i]) && name.base[i] != '-' && name.base[i] != '_')
            return false;
    return name.size > 0;
}

static bool value_plain(struct assent_bytes value)
{
    for (size_t i = 0; i < value.size; i++)
        if (value.base[i] < ' ' || value.base[i] == 0x7f)
            return false;
    return value.size == 0 || (value.base[0] != ' ' && value.base[value.size - 1] != ' ');
}

/* ---- the text ---- */

static char *put(char *at, const void *bytes, size_t size)
{
    if (size > 0)
        memcpy(at, bytes, size);
    return at + size;
}

#define PUT(at, text) put(at, text, sizeof(text) - 1)

bool lean_request_make(struct lean_request *r, const struct lean_url *url,
                       const struct caller_request *request)
{
    bool own[OWN_NR] = {false};
    size_t size = request->url.size + request->body.size + 256;
    if (request->n_headers > CALLER_HEADERS_MAX)
        return false;
    for (uint32_t i = 0; i < request->n_headers; i++) {
        const struct caller_header *h = &request->headers[i];
        enum own kind = header_kind(h->name);
        if (kind == LIBCURLS || !name_plain(h->name) || !value_plain(h->value))
            return false;
        if (kind < OWN_NR)
            own[kind] = true;
        size += h->name.size + h->value.size + 4;
    }
    free(r->text);
    if ((r->text = malloc(size)) == NULL)
        return false;
    char *at = request->get ? PUT(r->text, "GET ") : PUT(r->text, "POST ");
    at = put(at, url->target.base, url->target.size);
    at = PUT(at, " HTTP/1.1\r\nHost: ");
    at = put(at, url->authority.base, url->authority.size);
    at = own[OWN_AGENT] ? at : PUT(at, "\r\nUser-Agent: assent");
    at = own[OWN_ACCEPT] ? at : PUT(at, "\r\nAccept: */*");
    at = own[OWN_ENCODING] ? at : PUT(at, "\r\nAccept-Encoding: gzip");
    at = PUT(at, "\r\n");
    for (uint32_t i = 0; i < request->n_headers; i++) {
        const struct caller_header *h = &request->headers[i];
        at = put(at, h->name.base, h->name.size);
        at = h->value.size > 0 ? PUT(at, ": ") : PUT(at, ":");
        at = put(at, h->value.base, h->value.size);
        at = PUT(at, "\r\n");
    }
    if (!request->get) {
        at += snprintf(at, 48, "Content-Length: %zu\r\n", request->body.size);
        at = own[OWN_TYPE] ? at : PUT(at, "Content-Type: application/x-www-form-urlencoded\r\n");
    }
    at = PUT(at, "\r\n");
    at = request->get ? at : put(at, request->body.base, request->body.size);
    r->size = (size_t)(at - r->text);
    return true;
}

void lean_request_close(struct lean_request *r)
{
    free(r->text);
    *r = (struct lean_request){0};
}
