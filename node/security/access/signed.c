/* Tokens that somebody else has signed: which key checks them, and what their claims say.
 *
 * Only keys made for the token's algorithm are tried, so a public key is never used as an HS256
 * secret.  GnuTLS and nettle verify the signature: libjwt 1.10 refuses every `typ` but "JWT". */
#include "node/security/access/signed.h"

#include <gnutls/abstract.h>
#include <gnutls/crypto.h>
#include <jansson.h>
#include <nettle/hmac.h>
#include <nettle/memops.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/codec/bytes.h"
#include "common/codec/text.h"
#include "node/security/access/signed_keys.h"

/* How far the clock of who signs may be ahead. */
#define AHEAD_S 60
/* Of each of the two numbers of an ES256 signature (RFC 7518, 3.4). */
#define ES256_NUMBER_BYTES 32
/* libjwt 1.10 with GnuTLS pads them with zeros to the size of ES512. */
#define ES256_PADDED_BYTES 66

bool signed_is(struct assent_bytes token)
{
    const uint8_t *dot = memchr(token.base, '.', token.size);
    return dot != NULL && memchr(dot + 1, '.', token.size - (size_t)(dot + 1 - token.base)) != NULL;
}

/* ---- header and signature ---- */

/* One part of a token as JSON; NULL: it is none. */
static json_t *decode_json(const char *text, const char *end, size_t flags)
{
    size_t size;
    unsigned char *bytes = signed_unbase64(text, (size_t)(end - text), &size);
    json_t *json = bytes != NULL ? json_loadb((char *)bytes, size, flags, NULL) : NULL;
    free(bytes);
    return json;
}

static bool verify_hmac(const struct signed_key *key, const gnutls_datum_t *data,
                        const gnutls_datum_t *signature)
{
    struct hmac_sha256_ctx ctx;
    uint8_t digest[SHA256_DIGEST_SIZE];
    hmac_sha256_set_key(&ctx, key->size, key->bytes);
    hmac_sha256_update(&ctx, data->size, data->data);
    hmac_sha256_digest(&ctx, sizeof digest, digest);
    explicit_bzero(&ctx, sizeof ctx);
    return signature->size == sizeof digest && memeql_sec(digest, signature->data, sizeof digest);
}

static bool verify_public(const struct signed_key *key, gnutls_sign_algorithm_t algorithm,
                          const gnutls_datum_t *data, const gnutls_datum_t *signature)
{
    const gnutls_datum_t der = {key->bytes, (unsigned)key->size};
    gnutls_pubkey_t public;
    if (gnutls_pubkey_init(&public) != 0)
        return false;
    const bool valid = gnutls_pubkey_import(public, &der, GNUTLS_X509_FMT_DER) == 0 &&
                       gnutls_pubkey_verify_data2(public, algorithm, 0, data, signature) >= 0;
    gnutls_pubkey_deinit(public);
    return valid;
}

static bool verify_ecdsa(const struct signed_key *key, const gnutls_datum_t *data,
                         const gnutls_datum_t *signature)
{
    static const unsigned char zeros[ES256_PADDED_BYTES];
    const unsigned half = signature->size / 2, padding = half - ES256_NUMBER_BYTES;
    if ((signature->size != 2 * ES256_NUMBER_BYTES && signature->size != 2 * ES256_PADDED_BYTES) ||
        memcmp(signature->data, zeros, padding) != 0 || memcmp(signature->data + half, zeros, padding) != 0)
        return false;
    const gnutls_datum_t r = {signature->data + padding, ES256_NUMBER_BYTES};
    const gnutls_datum_t s = {signature->data + half + padding, ES256_NUMBER_BYTES};
    gnutls_datum_t der = {NULL, 0};
    const bool valid =
        gnutls_encode_rs_value(&der, &r, &s) == 0 && verify_public(key, GNUTLS_SIGN_ECDSA_SHA256, data, &der);
    gnutls_free(der.data);
    return valid;
}

/* The key that made the signature, which follows `dot`; NULL: none of them did. */
static const struct signed_key *find_signer(const struct signed_keys *keys, const json_t *header, char *token,
                                            const char *dot)
{
    static const char *const names[] = {
        [SIGNED_HS256] = "HS256", [SIGNED_RS256] = "RS256", [SIGNED_ES256] = "ES256"};
    const char *alg = json_string_value(json_object_get(header, "alg"));
    const char *id = json_string_value(json_object_get(header, "kid"));
    size_t size = 0;
    unsigned char *bytes = alg != NULL ? signed_unbase64(dot + 1, strlen(dot + 1), &size) : NULL;
    const gnutls_datum_t data = {(unsigned char *)token, (unsigned)(dot - token)};
    const gnutls_datum_t signature = {bytes, (unsigned)size};
    const struct signed_key *signer = NULL;
    for (uint32_t i = 0; bytes != NULL && size > 0 && i < keys->n && signer == NULL; i++) {
        const struct signed_key *key = &keys->key[i];
        if (strcmp(alg, names[key->alg]) != 0 || (id != NULL && key->id != NULL && strcmp(id, key->id) != 0))
            continue;
        if (key->alg == SIGNED_HS256   ? verify_hmac(key, &data, &signature)
            : key->alg == SIGNED_ES256 ? verify_ecdsa(key, &data, &signature)
                                       : verify_public(key, GNUTLS_SIGN_RSA_SHA256, &data, &signature))
            signer = key;
    }
    free(bytes);
    return signer;
}

/* Other types, such as logout+jwt, are not meant to authenticate requests (RFC 8725, 3.11). */
static bool is_access_token(const json_t *typ)
{
    static const char prefix[] = "application/"; /* optional (RFC 7515, 4.1.9) */
    const char *name = json_string_value(typ);
    if (name == NULL)
        return typ == NULL || json_is_null(typ);
    if (strncasecmp(name, prefix, sizeof prefix - 1) == 0)
        name += sizeof prefix - 1;
    return strcasecmp(name, "JWT") == 0 || strcasecmp(name, "at+jwt") == 0 || strcasecmp(name, "JOSE") == 0;
}

static const char *check_header(const json_t *header)
{
    if (json_object_get(header, "crit") != NULL) /* RFC 7515, 4.1.11 */
        return "the token requires an extension that is not supported (crit)";
    if (!is_access_token(json_object_get(header, "typ")))
        return "the type of the token is not JWT, at+jwt or JOSE (typ)";
    return NULL;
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
 * words are somebody else's.  Returns NULL, or why the role cannot be granted. */
static const char *grant(struct principal *p, const char *word, size_t size)
{
    const char *at = memchr(word, '@', size);
    const size_t role = at != NULL ? (size_t)(at - word) : size;
    const enum role r = role_by_name((struct assent_bytes){(const uint8_t *)word, role});
    struct assent_bytes ns = {NULL, 0};
    if (at != NULL)
        ns = (struct assent_bytes){(const uint8_t *)at + 1, size - role - 1};
    if (r == ROLE_UNSET)
        return NULL;
    if (ns.size > NAMESPACE_BYTES_MAX)
        return "a role in the token names a namespace that is too long";
    for (uint32_t i = 0; i < p->grants; i++) {
        struct grant *g = &p->grant[i];
        if (g->all == (at == NULL) && bytes_equal(ns, (struct assent_bytes){(uint8_t *)g->ns, g->ns_size})) {
            g->role = r > g->role ? r : g->role; /* a role includes the lower ones */
            return NULL;
        }
    }
    static_assert(PRINCIPAL_GRANTS_MAX == 16, "the message names the limit");
    return principal_grant(p, r, at == NULL, ns) ? NULL : "the token has roles for more than 16 namespaces";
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

/* A list of words, or a text that spaces divide.  Returns NULL, or why the token is refused. */
static const char *read_roles(const json_t *claims, const char *path, struct principal *p)
{
    const json_t *v = find(claims, path);
    const char *why = NULL;
    for (size_t i = 0; why == NULL && i < json_array_size(v); i++) {
        const json_t *one = json_array_get(v, i);
        if (json_is_string(one))
            why = grant(p, json_string_value(one), json_string_length(one));
    }
    for (const char *at = json_string_value(v); why == NULL && at != NULL && *at != 0;) {
        const size_t size = strcspn(at, " ");
        why = grant(p, at, size);
        at += size + (at[size] == ' ');
    }
    return why;
}

/* Control characters would forge lines of logs, and a name that is cut could be another's. */
static bool read_name(const json_t *claims, struct principal *p)
{
    const json_t *sub = json_object_get(claims, "sub");
    int n = snprintf(p->name, sizeof p->name, "jwt:%s", json_string_value(sub));
    return n > 0 && (size_t)n < sizeof p->name && strlen(p->name) == json_string_length(sub) + 4 &&
           !text_has_control(bytes_of(p->name));
}

static const char *read_claims(const json_t *claims, const struct config *config, int64_t now_s,
                               struct principal *out)
{
    double until;
    const char *why = refusal_of(claims, config, now_s);
    if (why != NULL)
        return why;
    if (!read_name(claims, out))
        return "the name in the token (sub) is too long, or no plain text";
    time_of(claims, "exp", &until);
    out->until_s = until < 1e15 ? (int64_t)until : INT64_MAX;
    return read_roles(claims, config->jwt_roles_claim, out);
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
    const char *first_dot = strchr(text, '.'), *second_dot = strchr(first_dot + 1, '.');
    json_t *header = decode_json(text, first_dot, JSON_REJECT_DUPLICATES);
    const struct signed_key *signer = find_signer(keys, header, text, second_dot);
    if (signer != NULL) {
        json_t *claims = decode_json(first_dot + 1, second_dot, 0);
        out->refusal = check_header(header);
        if (out->refusal == NULL)
            out->refusal = read_claims(claims, config, now_s, out);
        out->known = out->refusal == NULL;
        out->source = SOURCE_JWT_KEY;
        memcpy(out->source_hash, signer->hash, sizeof signer->hash);
        json_decref(claims);
    }
    json_decref(header);
}
