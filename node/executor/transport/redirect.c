/* Where a redirect leads, and what may go along. */
#include "node/executor/transport/redirect.h"

#include <curl/curl.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "common/call/url.h"

static bool same_part(CURLU *a, CURLU *b, CURLUPart part)
{
    char *x = NULL, *y = NULL;
    bool same = curl_url_get(a, part, &x, CURLU_DEFAULT_PORT) == CURLUE_OK &&
                curl_url_get(b, part, &y, CURLU_DEFAULT_PORT) == CURLUE_OK && strcasecmp(x, y) == 0;
    curl_free(x);
    curl_free(y);
    return same;
}

/* Write what `location` means, seen from the URL in `url`, over it. */
static CURLUcode resolve(char *url, size_t size, const char *location, bool *elsewhere)
{
    CURLU *from = curl_url(), *to = curl_url();
    char *text = NULL;
    CURLUcode rv = from != NULL && to != NULL ? CURLUE_OK : CURLUE_OUT_OF_MEMORY;
    if (rv == CURLUE_OK)
        rv = curl_url_set(from, CURLUPART_URL, url, 0);
    if (rv == CURLUE_OK)
        rv = curl_url_set(to, CURLUPART_URL, url, 0);
    if (rv == CURLUE_OK)
        rv = curl_url_set(to, CURLUPART_URL, location, CURLU_URLENCODE | CURLU_ALLOW_SPACE);
    if (rv == CURLUE_OK)
        rv = curl_url_get(to, CURLUPART_URL, &text, 0);
    if (rv == CURLUE_OK && strlen(text) >= size)
        rv = CURLUE_MALFORMED_INPUT;
    if (rv == CURLUE_OK) {
        *elsewhere = !same_part(from, to, CURLUPART_SCHEME) || !same_part(from, to, CURLUPART_HOST) ||
                     !same_part(from, to, CURLUPART_PORT);
        memcpy(url, text, strlen(text) + 1);
    }
    curl_free(text);
    curl_url_cleanup(from);
    curl_url_cleanup(to);
    return rv;
}

/* Users cannot set headers that begin with Assent-.  The others here describe the body or the call. */
static bool may_leave_origin(const struct caller_request *request, const struct caller_header *h)
{
    static const char own[] = "Assent-";
    static const char *const of_grpc[] = {
        "TE", "grpc-timeout", "dtm-gid", "dtm-trans_type", "dtm-branch_id", "dtm-op", "dtm-dtm"};
    for (size_t i = 0; request->grpc && i < sizeof(of_grpc) / sizeof(of_grpc[0]); i++)
        if (header_is(h->name, of_grpc[i]))
            return true;
    if (h->name.size >= strlen(own) && header_is((struct assent_bytes){h->name.base, strlen(own)}, own))
        return !header_is(h->name, "Assent-Signature") && !header_is(h->name, "Assent-Sender-Signature");
    return header_is(h->name, "Content-Type") ||
           (header_is(h->name, "Accept") && header_is(h->value, "application/json"));
}

bool redirect_follow(struct redirect *r, struct caller_request *request, int status, const char *location)
{
    uint32_t n = 0;
    snprintf(r->url, sizeof(r->url), "%.*s", (int)request->url.size, (const char *)request->url.base);
    CURLUcode rv = resolve(r->url, sizeof(r->url), location, &r->elsewhere);
    if (rv != CURLUE_OK) {
        snprintf(r->why, sizeof(r->why), "The redirect target URL could not be parsed: %s",
                 curl_url_strerror(rv));
        return false;
    }
    for (uint32_t i = 0; i < request->n_headers; i++)
        if (!r->elsewhere || may_leave_origin(request, &request->headers[i]))
            r->headers[n++] = request->headers[i];
    request->url = (struct assent_bytes){(const uint8_t *)r->url, strlen(r->url)};
    request->headers = r->headers;
    request->n_headers = n;
    if (status >= 301 && status <= 303) { /* these turn a POST into a GET */
        request->get = true;
        request->body = (struct assent_bytes){0};
    }
    return true;
}
