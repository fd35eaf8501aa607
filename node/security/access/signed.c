/* Tokens that somebody else has signed: which key checks them, and what their claims say.
 *
 * libjwt takes the algorithm from the token.  Given a public key, a token that names HS256 would be
 * checked with that key as if it were a secret, and everybody knows it.  So the header is read here
 * first, only keys made for its algorithm are tried, and what libjwt has checked is compared. */
#include "node/security/access/signed.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "common/codec/text.h"
#include "node/security/access/signed_keys.h"

/* How far the clock of who signs may be ahead. */
#define AHEAD_S 60

bool signed_is(struct assent_bytes token)
{
    const uint8_t *dot = memchr(token.base, '.', token.size);
    return dot != NULL && memchr(dot + 1, '.', token.size - (size_t)(dot + 1 - token.base)) != NULL;
}

/* The header as JSON; NULL: it is none. */
static json_t *header_of(struct assent_bytes token)
{
    size_t size;
    const char *text = (const char *)token.base;
    unsigned char *bytes =
        signed_unbase64(text, (size_t)((char *)memchr(text, '.', token.size) - text), &size);
    json_t *header = bytes != NULL ? json_loadb((char *)bytes, size, JSON_REJECT_DUPLICATES, NULL) : NULL;
    free(bytes);
    return header;
}

/* The claims of a token that one of the keys has signed, else NULL. */
static json_t *claims_of(const struct signed_keys *keys, const char *token, const json_t *header)
{
    const char *alg = json_string_value(json_object_get(header, "alg"));
    const char *id = json_string_value(json_object_get(header, "kid"));
    json_t *claims = NULL;
    for (uint32_t i = 0; alg != NULL && i < keys->n && claims == NULL; i++) {
        const struct signed_key *key = &keys->key[i];
        jwt_t *jwt = NULL;
        if (strcmp(alg, jwt_alg_str(key->alg)) != 0 ||
            (id != NULL && key->id != NULL && strcmp(id, key->id) != 0))
            continue;
        if (jwt_decode(&jwt, token, key->bytes, key->size) == 0 && jwt_get_alg(jwt) == key->alg) {
            char *text = jwt_get_grants_json(jwt, NULL);
            claims = text != NULL ? json_loads(text, 0, NULL) : NULL;
            free(text);
        }
        jwt_free(jwt);
    }
    return claims;
}

/* ---- claims ---- */

/* A time in seconds, which may have a fraction.  False: there is none, or it is no number. */
static bool time_of(const json_t *claims, const char *name, double *out)
{
    const json_t *v = json_object_get(claims, name);
    *out = json_number_value(v);
    return json_is_number(v);
}

static bool says(const json_t *v, const char *word)
{
    return json_is_string(v) && strcmp(json_string_value(v), word) == 0;
}

/* Is the token meant for this cluster?  One that names others only is not, nor is one that names
 * somebody when we do not know who we are (RFC 7519, 4.1.3). */
static bool audience_fits(const json_t *claims, const struct config_list *own)
{
    const json_t *aud = json_object_get(claims, "aud"), *one;
    size_t i;
    if (aud == NULL || json_is_null(aud))
        return own->n == 0;
    for (uint32_t k = 0; k < own->n; k++) {
        if (says(aud, own->item[k]))
            return true;
        json_array_foreach(aud, i, one) if (says(one, own->item[k])) return true;
    }
    return false;
}

static const char *refusal_of(const json_t *claims, const struct config *config, int64_t now_s)
{
    double from, until;
    if (!time_of(claims, "exp", &until))
        return "the token does not say when it expires (exp)";
    if ((double)now_s >= until)
        return "the token has expired";
    if (json_object_get(claims, "nbf") != NULL &&
        (!time_of(claims, "nbf", &from) || (double)now_s + AHEAD_S < from))
        return "the token is not valid yet (nbf)";
    if (config->jwt_issuer != NULL && !says(json_object_get(claims, "iss"), config->jwt_issuer))
        return "the token is of another issuer (iss)";
    if (!audience_fits(claims, &config->jwt_audience))
        return "the token is for another audience (aud)";
    if (json_string_length(json_object_get(claims, "sub")) == 0)
        return "the token does not say whose it is (sub)";
    return NULL;
}

/* "client": for all namespaces; "client@shop": for one; "client@": for the default one.  Other
 * words are somebody else's. */
static void grant(struct principal *p, const char *word, size_t size)
{
    const char *at = memchr(word, '@', size);
    const size_t role = at != NULL ? (size_t)(at - word) : size;
    const enum role r = role_by_name((struct assent_bytes){(const uint8_t *)word, role});
    struct assent_bytes ns = {NULL, 0};
    if (at != NULL)
        ns = (struct assent_bytes){(const uint8_t *)at + 1, size - role - 1};
    if (r != ROLE_UNSET)
        (void)principal_grant(p, r, at == NULL, ns); /* what finds no room is missing, which is safe */
}

/* The claim of that name, or the one that a path with dots leads to. */
static const json_t *find(const json_t *claims, const char *path)
{
    const json_t *v = json_object_get(claims, path);
    const char *dot;
    char name[128];
    while (v == NULL && (dot = strchr(path, '.')) != NULL && (size_t)(dot - path) < sizeof name) {
        snprintf(name, sizeof name, "%.*s", (int)(dot - path), path);
        claims = json_object_get(claims, name);
        path = dot + 1;
        v = json_object_get(claims, path);
    }
    return v;
}

/* A list of words, or a text that spaces divide. */
static void read_roles(const json_t *claims, const char *path, struct principal *p)
{
    const json_t *v = find(claims, path), *one;
    size_t i;
    json_array_foreach(v, i, one) if (json_is_string(one))
        grant(p, json_string_value(one), json_string_length(one));
    for (const char *at = json_string_value(v); at != NULL && *at != 0;) {
        const size_t size = strcspn(at, " ");
        grant(p, at, size);
        at += size + (at[size] == ' ');
    }
}

/* Control characters would forge lines of logs, and a name that is cut could be another's. */
static bool read_name(const json_t *claims, struct principal *p)
{
    const json_t *sub = json_object_get(claims, "sub");
    int n = snprintf(p->name, sizeof p->name, "jwt:%s", json_string_value(sub));
    return n > 0 && (size_t)n < sizeof p->name && strlen(p->name) == json_string_length(sub) + 4 &&
           !text_has_control(bytes_of(p->name));
}

void signed_login(const struct signed_keys *keys, const struct config *config, struct assent_bytes token,
                  int64_t now_s, struct principal *out)
{
    char text[SIGNED_BYTES_MAX + 1];
    out->refusal = "the token is not signed by a known key";
    if (token.size > SIGNED_BYTES_MAX || !signed_is(token) || memchr(token.base, 0, token.size) != NULL)
        return;
    memcpy(text, token.base, token.size);
    text[token.size] = 0;
    json_t *header = header_of(token);
    json_t *claims = claims_of(keys, text, header);
    if (claims != NULL)
        out->refusal = refusal_of(claims, config, now_s);
    if (claims != NULL && out->refusal == NULL && !read_name(claims, out))
        out->refusal = "the name in the token (sub) is too long, or no plain text";
    if (claims != NULL && out->refusal == NULL) {
        double until;
        time_of(claims, "exp", &until);
        out->known = true;
        out->until_s = until < 1e15 ? (int64_t)until : INT64_MAX;
        read_roles(claims, config->jwt_roles_claim, out);
    }
    json_decref(claims);
    json_decref(header);
}
