/* The keys that JSON Web Tokens are checked by, from three kinds of files: a public key or a
 * certificate as PEM, a set of keys as JSON (JWKS, RFC 7517), a secret. */
#include "node/security/access/signed_keys.h"

#include <errno.h>
#include <fcntl.h>
#include <gnutls/abstract.h>
#include <gnutls/x509.h>
#include <jansson.h>
#include <nettle/base64.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/codec/bytes.h"

#define FILE_BYTES_MAX   (256u * 1024)
#define SECRET_BYTES_MIN 32 /* of HS256 (RFC 7518, 3.2) */
#define RSA_BITS_MIN     2048
#define PEM_MARK         "-----BEGIN "

/* Say what is wrong; false. */
__attribute__((format(printf, 3, 4))) static bool wrong(char *err, size_t err_size, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(err, err_size, format, args);
    va_end(args);
    return false;
}

unsigned char *signed_unbase64(const char *text, size_t size, size_t *out_size)
{
    struct base64_decode_ctx ctx;
    unsigned char *out = malloc(BASE64_DECODE_LENGTH(size) + 1);
    if (out == NULL)
        abort();
    *out_size = BASE64_DECODE_LENGTH(size);
    base64url_decode_init(&ctx);
    /* padding is left out in these texts, so the end is checked by the length */
    if (size % 4 != 1 && base64_decode_update(&ctx, out_size, out, size, text))
        return out;
    free(out);
    return NULL;
}

/* Takes `bytes`. */
static bool add(struct signed_keys *keys, jwt_alg_t alg, const char *id, unsigned char *bytes, size_t size,
                char *err, size_t err_size)
{
    if (keys->n == SIGNED_KEYS_MAX) {
        free(bytes);
        return wrong(err, err_size, "there are more than %d keys", SIGNED_KEYS_MAX);
    }
    keys->key[keys->n++] = (struct signed_key){alg, id != NULL ? strdup(id) : NULL, bytes, (int)size};
    return true;
}

/* A public key of one of the two kinds that are taken. */
static bool add_public(struct signed_keys *keys, gnutls_pubkey_t key, const char *id, char *err,
                       size_t err_size)
{
    unsigned bits = 0;
    gnutls_ecc_curve_t curve = GNUTLS_ECC_CURVE_INVALID;
    int kind = gnutls_pubkey_get_pk_algorithm(key, &bits);
    if (kind == GNUTLS_PK_RSA && bits < RSA_BITS_MIN)
        return wrong(err, err_size, "an RSA key has %d bits or more, not %u", RSA_BITS_MIN, bits);
    if (kind == GNUTLS_PK_ECDSA)
        gnutls_pubkey_export_ecc_raw2(key, &curve, NULL, NULL, GNUTLS_EXPORT_FLAG_NO_LZ);
    if (kind != GNUTLS_PK_RSA && curve != GNUTLS_ECC_CURVE_SECP256R1)
        return wrong(err, err_size, "a key is for RS256 (RSA) or ES256 (the curve P-256)");
    gnutls_datum_t pem = {NULL, 0};
    if (gnutls_pubkey_export2(key, GNUTLS_X509_FMT_PEM, &pem) != 0)
        return wrong(err, err_size, "a key cannot be used");
    unsigned char *copy = malloc(pem.size + 1);
    if (copy == NULL)
        abort();
    memcpy(copy, pem.data, pem.size);
    copy[pem.size] = 0;
    size_t size = pem.size;
    gnutls_free(pem.data);
    return add(keys, kind == GNUTLS_PK_RSA ? JWT_ALG_RS256 : JWT_ALG_ES256, id, copy, size, err, err_size);
}

/* ---- PEM ---- */

static bool add_pem(struct signed_keys *keys, const gnutls_datum_t *text, char *err, size_t err_size)
{
    gnutls_pubkey_t key;
    gnutls_x509_crt_t certificate;
    gnutls_pubkey_init(&key);
    bool good = gnutls_pubkey_import(key, text, GNUTLS_X509_FMT_PEM) == 0;
    if (!good) {
        gnutls_x509_crt_init(&certificate);
        good = gnutls_x509_crt_import(certificate, text, GNUTLS_X509_FMT_PEM) == 0 &&
               gnutls_pubkey_import_x509(key, certificate, 0) == 0;
        gnutls_x509_crt_deinit(certificate);
    }
    good = good ? add_public(keys, key, NULL, err, err_size)
                : wrong(err, err_size, "it holds no public key and no certificate");
    gnutls_pubkey_deinit(key);
    return good;
}

/* ---- JWKS ---- */

static bool number(const json_t *key, const char *name, gnutls_datum_t *out)
{
    const json_t *v = json_object_get(key, name);
    size_t size;
    *out = (gnutls_datum_t){NULL, 0};
    if (!json_is_string(v))
        return false;
    out->data = signed_unbase64(json_string_value(v), json_string_length(v), &size);
    out->size = (unsigned)size;
    return out->data != NULL && size > 0;
}

static bool word_is(const json_t *object, const char *name, const char *word)
{
    const char *text = json_string_value(json_object_get(object, name));
    return text != NULL && strcmp(text, word) == 0;
}

static bool add_jwk(struct signed_keys *keys, const json_t *jwk, char *err, size_t err_size)
{
    const char *id = json_string_value(json_object_get(jwk, "kid"));
    const bool rsa = word_is(jwk, "kty", "RSA"), curve = word_is(jwk, "kty", "EC");
    const char *const alg = rsa ? "RS256" : "ES256";
    /* keys for encryption and for other algorithms may stand beside ours */
    if ((!rsa && !curve) || word_is(jwk, "use", "enc") ||
        (json_object_get(jwk, "alg") != NULL && !word_is(jwk, "alg", alg)) ||
        (curve && !word_is(jwk, "crv", "P-256")))
        return true;
    gnutls_pubkey_t key;
    gnutls_datum_t a, b = {NULL, 0};
    gnutls_pubkey_init(&key);
    bool good = number(jwk, rsa ? "n" : "x", &a) && number(jwk, rsa ? "e" : "y", &b) &&
                (rsa ? gnutls_pubkey_import_rsa_raw(key, &a, &b)
                     : gnutls_pubkey_import_ecc_raw(key, GNUTLS_ECC_CURVE_SECP256R1, &a, &b)) == 0;
    free(a.data);
    free(b.data);
    good = good ? add_public(keys, key, id, err, err_size)
                : wrong(err, err_size, "key '%.60s' cannot be read", id != NULL ? id : "without kid");
    gnutls_pubkey_deinit(key);
    return good;
}

static bool add_jwks(struct signed_keys *keys, struct assent_bytes text, char *err, size_t err_size)
{
    const uint32_t before = keys->n;
    json_error_t error;
    json_t *set = json_loadb((const char *)text.base, text.size, JSON_REJECT_DUPLICATES, &error);
    json_t *list = json_object_get(set, "keys"), *jwk;
    size_t i;
    bool good = json_is_array(list);
    if (!good)
        wrong(err, err_size, "it is no set of keys: {\"keys\": [...]}");
    json_array_foreach(list, i, jwk) good = good && add_jwk(keys, jwk, err, err_size);
    json_decref(set);
    return good && keys->n == before ? wrong(err, err_size, "it holds no key for RS256 or ES256") : good;
}

/* ---- files ---- */

static unsigned char *read_file(const char *path, size_t *size, char *err, size_t err_size)
{
    unsigned char *text = malloc(FILE_BYTES_MAX + 1);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (text == NULL)
        abort();
    ssize_t n = 0, more = fd < 0 ? -1 : 1;
    while (more > 0 && n <= (ssize_t)FILE_BYTES_MAX) {
        more = read(fd, text + n, FILE_BYTES_MAX + 1 - (size_t)n);
        n += more > 0 ? more : 0;
    }
    if (more < 0)
        wrong(err, err_size, "%s", strerror(errno));
    else if (n > (ssize_t)FILE_BYTES_MAX)
        wrong(err, err_size, "it is larger than %u KiB", FILE_BYTES_MAX / 1024);
    if (fd >= 0)
        close(fd);
    *size = (size_t)n;
    if (more == 0 && n <= (ssize_t)FILE_BYTES_MAX)
        return text;
    free(text);
    return NULL;
}

static bool add_key_file(struct signed_keys *keys, const char *path, char *err, size_t err_size)
{
    size_t size;
    unsigned char *text = read_file(path, &size, err, err_size);
    if (text == NULL)
        return false;
    const struct assent_bytes trimmed = bytes_trimmed((struct assent_bytes){text, size});
    const gnutls_datum_t datum = {text, (unsigned)size};
    bool good = trimmed.size > 0 && trimmed.base[0] == '{' ? add_jwks(keys, trimmed, err, err_size)
                                                           : add_pem(keys, &datum, err, err_size);
    free(text);
    return good;
}

static bool add_secret_file(struct signed_keys *keys, const char *path, char *err, size_t err_size)
{
    size_t size;
    unsigned char *text = read_file(path, &size, err, err_size);
    if (text == NULL)
        return false;
    const struct assent_bytes secret = bytes_trimmed((struct assent_bytes){text, size});
    bool good = secret.size >= SECRET_BYTES_MIN;
    if (!good)
        wrong(err, err_size, "a secret for HS256 has %d bytes or more", SECRET_BYTES_MIN);
    /* everybody knows a public key: whoever signed with it would be let in */
    if (good && memmem(secret.base, secret.size, PEM_MARK, sizeof PEM_MARK - 1) != NULL)
        good = wrong(err, err_size, "it holds a key in PEM: that belongs to --jwt-key-file");
    unsigned char *copy = good ? malloc(secret.size + 1) : NULL;
    if (good && copy == NULL)
        abort();
    if (good)
        memcpy(copy, secret.base, secret.size);
    good = good && add(keys, JWT_ALG_HS256, NULL, copy, secret.size, err, err_size);
    explicit_bzero(text, size);
    free(text);
    return good;
}

struct signed_keys *signed_keys_open(const struct config *config, char *err, size_t err_size)
{
    const struct config_list *files = &config->jwt_key_file, *secrets = &config->jwt_secret_file;
    char why[200] = "";
    err[0] = 0;
    if (files->n + secrets->n == 0)
        return NULL;
    struct signed_keys *keys = calloc(1, sizeof *keys);
    if (keys == NULL)
        abort();
    for (uint32_t i = 0; i < files->n + secrets->n; i++) {
        const bool secret = i >= files->n;
        const char *path = secret ? secrets->item[i - files->n] : files->item[i];
        if (secret ? add_secret_file(keys, path, why, sizeof why) : add_key_file(keys, path, why, sizeof why))
            continue;
        snprintf(err, err_size, "--jwt-%s-file %.200s: %s", secret ? "secret" : "key", path, why);
        signed_keys_close(keys);
        return NULL;
    }
    return keys;
}

void signed_keys_close(struct signed_keys *keys)
{
    for (uint32_t i = 0; keys != NULL && i < keys->n; i++) {
        explicit_bzero(keys->key[i].bytes, (size_t)keys->key[i].size);
        free(keys->key[i].bytes);
        free(keys->key[i].id);
    }
    free(keys);
}
