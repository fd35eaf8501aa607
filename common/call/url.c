/* URLs as calls send them. */
#include "common/call/url.h"

#include <curl/curl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/codec/service_url.h"

size_t url_origin_size(struct assent_bytes url)
{
    size_t at = 0;
    while (at < url.size && url.base[at] != '/')
        at++;
    while (at < url.size && url.base[at] == '/')
        at++;
    while (at < url.size && url.base[at] != '/' && url.base[at] != '?' && url.base[at] != '#')
        at++;
    return at;
}

size_t url_encode(struct assent_bytes url, char *out)
{
    static const char digits[] = "0123456789ABCDEF";
    const size_t origin_size = url_origin_size(url);
    size_t size = 0;
    for (size_t i = 0; i < url.size; i++) {
        const uint8_t b = url.base[i];
        const bool plain = b < 0x80 || i < origin_size;
        if (out != NULL)
            out[size] = plain ? (char)b : '%';
        if (out != NULL && !plain) {
            out[size + 1] = digits[b >> 4];
            out[size + 2] = digits[b & 15];
        }
        size += plain ? 1 : 3;
    }
    return size;
}

size_t url_escape_byte(uint8_t b, char out[3])
{
    static const char digits[] = "0123456789ABCDEF";
    bool plain = (b >= 'a' && b <= 'z') || (b >= 'A' && b <= 'Z') || (b >= '0' && b <= '9') ||
                 (b != 0 && strchr("-_.~", b) != NULL);
    out[0] = plain ? (char)b : '%';
    out[1] = digits[b >> 4];
    out[2] = digits[b & 15];
    return plain ? 1 : 3;
}

char *url_target(struct assent_bytes url)
{
    struct service_url service;
    if (service_url_parse(url, &service))
        return strndup((const char *)service.method.base, service.method.size);
    char *text = malloc(url_encode(url, NULL) + 1), *path = NULL, *query = NULL, *target = NULL;
    CURLU *parts = curl_url();
    if (text != NULL)
        text[url_encode(url, text)] = 0;
    if (text != NULL && parts != NULL &&
        curl_url_set(parts, CURLUPART_URL, text, CURLU_NON_SUPPORT_SCHEME) == CURLUE_OK &&
        curl_url_get(parts, CURLUPART_PATH, &path, CURLU_URLENCODE) == CURLUE_OK) {
        curl_url_get(parts, CURLUPART_QUERY, &query, 0);
        if (asprintf(&target, "%s%s%s", path, query != NULL ? "?" : "", query != NULL ? query : "") < 0)
            target = NULL;
    }
    curl_free(path);
    curl_free(query);
    curl_url_cleanup(parts);
    free(text);
    return target;
}
