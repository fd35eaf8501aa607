/* The keys that JSON Web Tokens are checked by, from three kinds of files: public keys and
 * certificates as PEM, a set of keys as JSON (JWKS, RFC 7517), a secret. */
#include "node/security/access/signed_keys.h"

#include <gnutls/abstract.h>
#include <gnutls/x509.h>
#include <jansson.h>
#include <nettle/base64.h>
#include <nettle/sha2.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "common/secret_file.h"

#define FILE_BYTES_MAX   ((size_t)256 * 1024)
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

/* Copies `id` and `bytes`. */
static bool add(struct signed_keys *keys, enum signed_algorithm alg, const char *id,
                struct assent_bytes bytes, char *err, size_t err_size)
{
    if (keys->n == SIGNED_KEYS_MAX)
        return wrong(err, err_size, "there are more than %d keys", SIGNED_KEYS_MAX);
    struct signed_key *key = &keys->key[keys->n++];
    *key = (struct signed_key){
        .alg = alg, .id = id != NULL ? strdup(id) : NULL, .bytes = malloc(bytes.size), .size = bytes.size};
    if (key->bytes == NULL || (id != NULL && key->id == NULL))
        abort();
    memcpy(key->bytes, bytes.base, bytes.size);
    struct sha256_ctx ctx;
    sha256_init(&ctx);
    sha256_update(&ctx, bytes.size, bytes.base);
    sha256_digest(&ctx, sizeof key->hash, key->hash);
    return true;
}

static void truncate_keys(struct signed_keys *keys, uint32_t n)
{
    while (keys->n > n) {
        struct signed_key *key = &keys->key[--keys->n];
        explicit_bzero(key->bytes, key->size);
        free(key->bytes);
        free(key->id);
    }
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
    gnutls_datum_t der = {NULL, 0};
    if (gnutls_pubkey_export2(key, GNUTLS_X509_FMT_DER, &der) != 0)
        return wrong(err, err_size, "a key cannot be used");
    const bool good = add(keys, kind == GNUTLS_PK_RSA ? SIGNED_RS256 : SIGNED_ES256, id,
                          (struct assent_bytes){der.data, der.size}, err, err_size);
    gnutls_free(der.data);
    return good;
}

/* ---- PEM ---- */

/* A certificate that issued the one before it only completes a chain: its CA must not sign tokens.
 * `*previous` becomes this certificate. */
static int import_certificate(gnutls_pubkey_t key, const gnutls_datum_t *block, gnutls_x509_crt_t *previous,
                              bool *issuer)
{
    gnutls_x509_crt_t certificate;
    if (gnutls_x509_crt_init(&certificate) != 0)
        abort();
    const int rc = gnutls_x509_crt_import(certificate, block, GNUTLS_X509_FMT_PEM);
    *issuer = rc == 0 && *previous != NULL && !gnutls_x509_crt_check_issuer(*previous, *previous) &&
              gnutls_x509_crt_check_issuer(*previous, certificate);
    if (*previous != NULL)
        gnutls_x509_crt_deinit(*previous);
    *previous = certificate;
    return rc == 0 ? gnutls_pubkey_import_x509(key, certificate, 0) : rc;
}

static bool has_in_label(const char *block, const char *words)
{
    return memmem(block, strcspn(block, "\n"), words, strlen(words)) != NULL;
}

/* Blocks of other kinds, such as private keys, are ignored. */
static bool add_pem(struct signed_keys *keys, const char *text, char *err, size_t err_size)
{
    const uint32_t before = keys->n;
    gnutls_x509_crt_t previous = NULL;
    bool good = true;
    unsigned number = 1;
    for (const char *at = strstr(text, PEM_MARK), *next; good && at != NULL; at = next, number++) {
        next = strstr(at + 1, PEM_MARK);
        const gnutls_datum_t block = {(unsigned char *)(uintptr_t)at,
                                      (unsigned)(next != NULL ? (size_t)(next - at) : strlen(at))};
        const bool certificate = has_in_label(at, "CERTIFICATE-");
        bool issuer = false;
        gnutls_pubkey_t key;
        if (!certificate && !has_in_label(at, "PUBLIC KEY-"))
            continue;
        if (gnutls_pubkey_init(&key) != 0)
            abort();
        if ((certificate ? import_certificate(key, &block, &previous, &issuer)
                         : gnutls_pubkey_import(key, &block, GNUTLS_X509_FMT_PEM)) != 0)
            good = wrong(err, err_size, "PEM block %u is no public key (BEGIN PUBLIC KEY) and no certificate",
                         number);
        else if (!issuer)
            good = add_public(keys, key, NULL, err, err_size);
        gnutls_pubkey_deinit(key);
    }
    if (previous != NULL)
        gnutls_x509_crt_deinit(previous);
    return good && keys->n == before ? wrong(err, err_size, "it holds no public key and no certificate")
                                     : good;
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
    json_error_t error;
    json_t *set = json_loadb((const char *)text.base, text.size, JSON_REJECT_DUPLICATES, &error);
    json_t *list = json_object_get(set, "keys"), *jwk;
    size_t i;
    bool good = json_is_array(list);
    if (set == NULL)
        wrong(err, err_size, "invalid JSON in line %d: %s", error.line, error.text);
    else if (!good)
        wrong(err, err_size, "it is no set of keys: {\"keys\": [...]}");
    json_array_foreach(list, i, jwk) good = good && add_jwk(keys, jwk, err, err_size);
    json_decref(set);
    return good;
}

/* ---- files ---- */

static bool add_secret(struct signed_keys *keys, struct assent_bytes secret, char *err, size_t err_size)
{
    if (secret.size < SECRET_BYTES_MIN)
        return wrong(err, err_size, "a secret for HS256 has %d bytes or more", SECRET_BYTES_MIN);
    /* A public key is no secret: any client could sign tokens with it. */
    if (memmem(secret.base, secret.size, PEM_MARK, sizeof PEM_MARK - 1) != NULL)
        return wrong(err, err_size, "it holds a key in PEM: that belongs to --jwt-key-file");
    return add(keys, SIGNED_HS256, NULL, secret, err, err_size);
}

/* Add the keys of one file.  With `old`, a file that exists but cannot be used keeps the keys it had. */
static void add_file(struct signed_keys *keys, const struct config *config, uint32_t number,
                     const struct signed_keys *old, char *err, size_t err_size)
{
    const bool secret = number >= config->jwt_key_file.n;
    const char *path = secret ? config->jwt_secret_file.item[number - config->jwt_key_file.n]
                              : config->jwt_key_file.item[number];
    const uint32_t before = keys->n;
    char why[200] = "";
    struct secret_file file;
    const char *unread =
        secret_file_read(&file, path, FILE_BYTES_MAX, old != NULL ? SECRET_FILE_REGULAR : SECRET_FILE_ANY);
    const struct assent_bytes text = bytes_trimmed((struct assent_bytes){(uint8_t *)file.text, file.size});
    bool good;
    if (unread != NULL)
        good = wrong(why, sizeof why, "%s", unread);
    else if (secret)
        good = add_secret(keys, text, why, sizeof why);
    else if (text.size > 0 && text.base[0] == '{')
        good = add_jwks(keys, text, why, sizeof why);
    else
        good = add_pem(keys, file.text, why, sizeof why);
    secret_file_close(&file);

    if (!good) {
        truncate_keys(keys, before);
        for (uint32_t i = 0; old != NULL && file.error != ENOENT && i < old->n; i++)
            if (old->key[i].file == number)
                (void)add(keys, old->key[i].alg, old->key[i].id,
                          (struct assent_bytes){old->key[i].bytes, old->key[i].size}, why, sizeof why);
    } else if (keys->n == before) { /* a valid set from which the last key was removed */
        good = wrong(why, sizeof why, "it holds no key for RS256 or ES256");
    }
    for (uint32_t i = before; i < keys->n; i++)
        keys->key[i].file = number;
    if (!good && err[0] == 0)
        snprintf(err, err_size, "--jwt-%s-file %.200s: %s", secret ? "secret" : "key", path, why);
}

/* NULL: no file is configured.  `err` is empty if all files could be used. */
static struct signed_keys *read_files(const struct config *config, const struct signed_keys *old, char *err,
                                      size_t err_size)
{
    const uint32_t files = config->jwt_key_file.n + config->jwt_secret_file.n;
    err[0] = 0;
    if (files == 0)
        return NULL;
    struct signed_keys *keys = calloc(1, sizeof *keys);
    if (keys == NULL)
        abort();
    for (uint32_t i = 0; i < files; i++)
        add_file(keys, config, i, old, err, err_size);
    return keys;
}

struct signed_keys *signed_keys_open(const struct config *config, char *err, size_t err_size)
{
    struct signed_keys *keys = read_files(config, NULL, err, err_size);
    if (err[0] == 0)
        return keys;
    signed_keys_close(keys);
    return NULL;
}

bool signed_keys_reload(struct signed_keys **keys, const struct config *config, char *err, size_t err_size)
{
    struct signed_keys *old = *keys;
    *keys = read_files(config, old, err, err_size);
    signed_keys_close(old);
    return err[0] == 0;
}

bool signed_keys_contain(const struct signed_keys *keys, const uint8_t hash[PRINCIPAL_PROOF_BYTES])
{
    for (uint32_t i = 0; i < keys->n; i++)
        if (memcmp(keys->key[i].hash, hash, PRINCIPAL_PROOF_BYTES) == 0)
            return true;
    return false;
}

void signed_keys_close(struct signed_keys *keys)
{
    if (keys != NULL)
        truncate_keys(keys, 0);
    free(keys);
}
