/* Did a web page of another site make this request? */
#include "node/api/http/origin.h"

#include <string.h>
#include <strings.h>

/* "host:port" without the port that the scheme has anyway. */
struct authority {
    const char *at;
    size_t size;
};

static struct authority authority_of(const char *text)
{
    static const struct {
        const char *scheme, *port;
    } schemes[] = {{"http://", ":80"}, {"https://", ":443"}};
    const char *ports[2] = {":80", ":443"}; /* of a Host, which does not tell its scheme */
    for (size_t i = 0; i < 2; i++)
        if (strncasecmp(text, schemes[i].scheme, strlen(schemes[i].scheme)) == 0) {
            text += strlen(schemes[i].scheme);
            ports[0] = ports[1] = schemes[i].port;
            break;
        }
    struct authority a = {text, strcspn(text, "/")};
    for (size_t i = 0; i < 2; i++) {
        size_t port = strlen(ports[i]);
        if (a.size > port && strncmp(a.at + a.size - port, ports[i], port) == 0) {
            a.size -= port;
            break;
        }
    }
    return a;
}

static bool same(const char *a, const char *b)
{
    struct authority x = authority_of(a), y = authority_of(b);
    return x.size > 0 && x.size == y.size && strncasecmp(x.at, y.at, x.size) == 0;
}

static bool listed(const struct origin_request *r, const char *text)
{
    for (uint32_t i = 0; i < r->listed_n; i++)
        if (same(r->listed[i], text))
            return true;
    return false;
}

static bool ends_with(const char *text, size_t size, const char *end)
{
    size_t n = strlen(end);
    return size >= n && strncasecmp(text + size - n, end, n) == 0;
}

/* localhost and what ends in .localhost (RFC 6761, 6.3), 127.0.0.0/8, [::1]; with any port. */
static bool is_loopback(const char *host)
{
    size_t size = host[0] == '[' ? strcspn(host, "]") + 1 : strcspn(host, ":");
    if (size > 0 && host[size - 1] == '.')
        size--;
    if (size == 5 && strncmp(host, "[::1]", 5) == 0)
        return true;
    if (ends_with(host, size, "localhost") && (size == 9 || host[size - 10] == '.'))
        return true;
    return strncmp(host, "127.", 4) == 0 && strspn(host, "0123456789.") == size;
}

/* The names alone: behind a proxy on this machine the port is the proxy's. */
static bool same_name(const char *a, const char *b)
{
    size_t size = strcspn(a, ":");
    return size > 0 && size == strcspn(b, ":") && strncasecmp(a, b, size) == 0;
}

const char *origin_refusal(const struct origin_request *r)
{
    if (r->loopback && r->host != NULL && !is_loopback(r->host) && !listed(r, r->host) &&
        (r->advertised == NULL || !same_name(r->host, r->advertised)))
        return "header Host is no name of this machine; list it with --http-origin if a proxy sends it";
    if (r->origin != NULL) {
        if ((r->host != NULL && same(r->origin, r->host)) || listed(r, r->origin))
            return NULL;
        return "a web page of another site may change nothing; list its origin with --http-origin to allow "
               "it";
    }
    if (r->site != NULL && (strcasecmp(r->site, "cross-site") == 0 || strcasecmp(r->site, "same-site") == 0))
        return "a web page of another site may change nothing";
    return NULL;
}
