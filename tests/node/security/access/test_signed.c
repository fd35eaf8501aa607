/* Claims about tokens that somebody else has signed: which count, and what each attempt to forge one
 * gets. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>
#include <gnutls/abstract.h>
#include <gnutls/x509.h>
#include <jansson.h>
#include <jwt.h>
#include <nettle/base64.h>
#include <nettle/hmac.h>

#include "certs.h"
#include "common/codec/bytes.h"
#include "node/security/access/signed.h"
#include "node/security/access/signed_keys.h"
#include "node/security/access/subject.h"

#define NOW    INT64_C(1800000000)
#define SECRET "a secret of more than 32 bytes, for HS256"

/* Two pairs of each kind: the first is known to the node. */
enum key { RSA, RSA_OTHER, EC, EC_OTHER, KEYS };

static char *private_pem[KEYS], *public_pem[KEYS];
static char dir[] = "/tmp/assent-signed-XXXXXX";
static char rsa_file[64], ec_file[64], set_file[64], secret_file[64];

static char *text_of(gnutls_datum_t datum)
{
    char *text = strndup((char *)datum.data, datum.size);
    gnutls_free(datum.data);
    return text;
}

static void write_file(char path[64], const char *name, const char *text)
{
    snprintf(path, 64, "%s/%s", dir, name);
    FILE *out = fopen(path, "w");
    assert_non_null(out);
    fputs(text, out);
    fclose(out);
}

static char *base64url(const unsigned char *bytes, size_t size)
{
    char *out = calloc(1, BASE64_ENCODE_RAW_LENGTH(size) + 1);
    base64_encode_raw(out, size, bytes);
    for (char *c = out; *c != 0; c++)
        *c = *c == '+' ? '-' : *c == '/' ? '_' : *c;
    out[strcspn(out, "=")] = 0;
    return out;
}

/* A member of a JWKS: the numbers of a public key. */
static json_t *jwk_of(enum key which, const char *id)
{
    gnutls_pubkey_t key;
    gnutls_datum_t a, b, pem = {(unsigned char *)public_pem[which], (unsigned)strlen(public_pem[which])};
    gnutls_ecc_curve_t curve;
    const bool rsa = which <= RSA_OTHER;
    gnutls_pubkey_init(&key);
    assert_int_equal(gnutls_pubkey_import(key, &pem, GNUTLS_X509_FMT_PEM), 0);
    assert_int_equal(rsa ? gnutls_pubkey_export_rsa_raw2(key, &a, &b, 0)
                         : gnutls_pubkey_export_ecc_raw2(key, &curve, &a, &b, 0),
                     0);
    char *x = base64url(a.data, a.size), *y = base64url(b.data, b.size);
    json_t *jwk = rsa ? json_pack("{ssssssss}", "kty", "RSA", "kid", id, "n", x, "e", y)
                      : json_pack("{ssssssssss}", "kty", "EC", "crv", "P-256", "kid", id, "x", x, "y", y);
    gnutls_free(a.data);
    gnutls_free(b.data);
    gnutls_pubkey_deinit(key);
    free(x);
    free(y);
    return jwk;
}

static int make_keys(void **state)
{
    (void)state;
    assert_non_null(mkdtemp(dir));
    for (int i = 0; i < KEYS; i++) {
        const bool rsa = i <= RSA_OTHER;
        gnutls_x509_privkey_t key;
        gnutls_privkey_t abstract;
        gnutls_pubkey_t public;
        gnutls_datum_t pem;
        gnutls_x509_privkey_init(&key);
        assert_int_equal(
            gnutls_x509_privkey_generate(key, rsa ? GNUTLS_PK_RSA : GNUTLS_PK_ECDSA,
                                         rsa ? 2048 : GNUTLS_CURVE_TO_BITS(GNUTLS_ECC_CURVE_SECP256R1), 0),
            0);
        assert_int_equal(gnutls_x509_privkey_export2(key, GNUTLS_X509_FMT_PEM, &pem), 0);
        private_pem[i] = text_of(pem);
        gnutls_privkey_init(&abstract);
        gnutls_pubkey_init(&public);
        assert_int_equal(gnutls_privkey_import_x509(abstract, key, 0), 0);
        assert_int_equal(gnutls_pubkey_import_privkey(public, abstract, 0, 0), 0);
        assert_int_equal(gnutls_pubkey_export2(public, GNUTLS_X509_FMT_PEM, &pem), 0);
        public_pem[i] = text_of(pem);
        gnutls_pubkey_deinit(public);
        gnutls_privkey_deinit(abstract);
        gnutls_x509_privkey_deinit(key);
    }
    write_file(rsa_file, "rsa.pem", public_pem[RSA]);
    write_file(ec_file, "ec.pem", public_pem[EC]);
    write_file(secret_file, "secret", SECRET "\n");
    json_t *set = json_pack("{s[ooo]}", "keys", jwk_of(RSA, "r"), jwk_of(EC, "e"),
                            json_pack("{ssss}", "kty", "oct", "k", "AAAA"));
    char *text = json_dumps(set, 0);
    write_file(set_file, "set.json", text);
    free(text);
    json_decref(set);
    return 0;
}

static int remove_keys(void **state)
{
    (void)state;
    for (int i = 0; i < KEYS; i++) {
        free(private_pem[i]);
        free(public_pem[i]);
    }
    const char *const files[] = {rsa_file, ec_file, set_file, secret_file};
    for (int i = 0; i < 4; i++)
        unlink(files[i]);
    rmdir(dir);
    return 0;
}

/* A token with these claims; free() it. */
static char *sign(jwt_alg_t alg, const char *key, const char *id, const char *claims)
{
    jwt_t *jwt;
    assert_int_equal(jwt_new(&jwt), 0);
    assert_int_equal(jwt_add_grants_json(jwt, claims), 0);
    if (id != NULL)
        assert_int_equal(jwt_add_header(jwt, "kid", id), 0);
    assert_int_equal(jwt_set_alg(jwt, alg, (const unsigned char *)key, (int)strlen(key)), 0);
    char *token = jwt_encode_str(jwt);
    assert_non_null(token);
    jwt_free(jwt);
    return token;
}

static char *put_together(const char *header, const char *claims, const char *signature)
{
    char *a = base64url((const unsigned char *)header, strlen(header)), *token;
    char *b = base64url((const unsigned char *)claims, strlen(claims));
    assert_true(asprintf(&token, "%s.%s.%s", a, b, signature) > 0);
    free(a);
    free(b);
    return token;
}

static struct config config_of(const char *key_file, const char *secret)
{
    static char issuer[] = "https://login.example", claim[] = "assent", audience[] = "assent";
    struct config c = {.jwt_issuer = issuer, .jwt_roles_claim = claim};
    if (key_file != NULL)
        c.jwt_key_file.item[c.jwt_key_file.n++] = (char *)(uintptr_t)key_file;
    if (secret != NULL)
        c.jwt_secret_file.item[c.jwt_secret_file.n++] = (char *)(uintptr_t)secret;
    c.jwt_audience.item[c.jwt_audience.n++] = audience;
    return c;
}

/* Try a token, and free it. */
static struct principal try_it(const struct config *config, char *token)
{
    char err[512];
    struct principal p = {.known = false};
    struct signed_keys *keys = signed_keys_open(config, err, sizeof err);
    if (keys == NULL)
        fail_msg("%s", err);
    signed_login(keys, config, bytes_of(token), NOW, &p);
    signed_keys_close(keys);
    free(token);
    return p;
}

#define CLAIMS(more) "{\"sub\":\"ann\",\"iss\":\"https://login.example\",\"aud\":\"assent\"" more "}"
#define GOOD         CLAIMS(",\"exp\":1800000060,\"assent\":[\"viewer\",\"client@shop\",\"root\",7]")

static void a_signed_token_says_who_and_what(void **state)
{
    (void)state;
    const struct {
        const char *file, *secret, *key, *id;
        jwt_alg_t alg;
    } rows[] = {
        {rsa_file, NULL, private_pem[RSA], NULL, JWT_ALG_RS256},
        {rsa_file, NULL, private_pem[RSA], "any", JWT_ALG_RS256},
        {ec_file, NULL, private_pem[EC], NULL, JWT_ALG_ES256},
        {set_file, NULL, private_pem[RSA], "r", JWT_ALG_RS256},
        {set_file, NULL, private_pem[EC], "e", JWT_ALG_ES256},
        {NULL, secret_file, SECRET, NULL, JWT_ALG_HS256},
        {set_file, secret_file, SECRET, NULL, JWT_ALG_HS256},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct config config = config_of(rows[i].file, rows[i].secret);
        struct principal p = try_it(&config, sign(rows[i].alg, rows[i].key, rows[i].id, GOOD));
        if (!p.known)
            fail_msg("row %zu: %s", i, p.refusal);
        assert_string_equal(p.name, "jwt:ann");
        assert_int_equal(p.until_s, NOW + 60);
        assert_int_equal(p.grants, 2);
        assert_int_equal(principal_role(&p, REACH_CLUSTER, bytes_of("")), ROLE_VIEWER);
        assert_int_equal(principal_role(&p, REACH_NAMESPACE, bytes_of("shop")), ROLE_CLIENT);
    }
}

/* Each is an attempt to get in; what it is refused for, in part. */
static void what_is_forged_is_refused(void **state)
{
    (void)state;
    static const char nobody[] = "not signed by a known key";
    struct config config = config_of(set_file, secret_file), rsa = config_of(rsa_file, NULL);
    char *good = sign(JWT_ALG_RS256, private_pem[RSA], NULL, GOOD), *cut = strdup(good),
         *other = strdup(good);
    char *changed = put_together("{\"alg\":\"RS256\",\"typ\":\"JWT\"}",
                                 CLAIMS(",\"exp\":1900000000,\"assent\":\"admin\""), strrchr(good, '.') + 1);
    *strrchr(cut, '.') = 0;
    strrchr(other, '.')[1] ^= 1;
    struct {
        const struct config *config;
        char *token;
        const char *why;
    } rows[] = {
        {&config, sign(JWT_ALG_RS256, private_pem[RSA_OTHER], NULL, GOOD), nobody},
        {&config, sign(JWT_ALG_RS256, private_pem[RSA_OTHER], "r", GOOD), nobody},
        {&config, sign(JWT_ALG_ES256, private_pem[EC_OTHER], NULL, GOOD), nobody},
        {&config, sign(JWT_ALG_RS256, private_pem[RSA], "x", GOOD), nobody}, /* the key has another name */
        /* the public key as if it were a secret */
        {&rsa, sign(JWT_ALG_HS256, public_pem[RSA], NULL, GOOD), nobody},
        {&config, sign(JWT_ALG_HS256, public_pem[RSA], "r", GOOD), nobody},
        {&config, sign(JWT_ALG_HS512, SECRET, NULL, GOOD), nobody}, /* an algorithm that no key is for */
        {&config, sign(JWT_ALG_RS512, private_pem[RSA], NULL, GOOD), nobody},
        {&config, put_together("{\"alg\":\"none\"}", GOOD, ""), nobody},
        {&config, put_together("{\"alg\":\"None\",\"typ\":\"JWT\"}", GOOD, ""), nobody},
        {&config, put_together("{\"typ\":\"JWT\"}", GOOD, ""), nobody},
        {&config, put_together("{\"alg\":\"RS256\"}", GOOD, ""), nobody},
        {&config, put_together("{\"alg\":\"RS256\",\"alg\":\"none\"}", GOOD, ""), nobody},
        {&config, put_together("[]", GOOD, "AAAA"), nobody},
        {&config, changed, nobody},
        {&config, cut, nobody},
        {&config, other, nobody},
        {&config, strdup(".."), nobody},
        {&config, strdup("a.b.c"), nobody},
        {&config, strdup("%%%.%%%.%%%"), nobody},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct principal p = try_it(rows[i].config, rows[i].token);
        if (p.known || p.refusal == NULL || strstr(p.refusal, rows[i].why) == NULL)
            fail_msg("row %zu: %s", i, p.known ? "let in" : p.refusal);
        assert_int_equal(p.grants, 0);
    }
    assert_true(try_it(&config, good).known);
}

static void claims_that_do_not_fit_are_refused(void **state)
{
    (void)state;
    static const struct {
        const char *claims, *why;
    } rows[] = {
        {CLAIMS(",\"exp\":1800000000"), "has expired"},
        {CLAIMS(",\"exp\":1"), "has expired"},
        {CLAIMS(""), "(exp)"},
        {CLAIMS(",\"exp\":\"1900000000\""), "(exp)"},
        {CLAIMS(",\"exp\":1900000000,\"nbf\":1800000061"), "(nbf)"},
        {CLAIMS(",\"exp\":1900000000,\"nbf\":\"now\""), "(nbf)"},
        {"{\"sub\":\"ann\",\"iss\":\"https://evil.example\",\"aud\":\"assent\",\"exp\":1900000000}", "(iss)"},
        {"{\"sub\":\"ann\",\"aud\":\"assent\",\"exp\":1900000000}", "(iss)"},
        {"{\"sub\":\"ann\",\"iss\":\"https://login.example\",\"aud\":\"shop\",\"exp\":1900000000}", "(aud)"},
        {"{\"sub\":\"ann\",\"iss\":\"https://login.example\",\"aud\":[\"a\",\"b\"],\"exp\":1900000000}",
         "(aud)"},
        {"{\"sub\":\"ann\",\"iss\":\"https://login.example\",\"exp\":1900000000}", "(aud)"},
        {"{\"iss\":\"https://login.example\",\"aud\":\"assent\",\"exp\":1900000000}", "(sub)"},
        {"{\"sub\":\"a\\nb\",\"iss\":\"https://login.example\",\"aud\":\"assent\",\"exp\":1900000000}",
         "(sub)"},
        {CLAIMS(",\"exp\":1900000000,\"nbf\":1800000030"), NULL},
        {CLAIMS(",\"exp\":1800000000.5"), NULL},
        {"{\"sub\":\"ann\",\"iss\":\"https://login.example\",\"aud\":[\"a\",\"assent\"],\"exp\":1900000000}",
         NULL},
    };
    struct config config = config_of(ec_file, NULL);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct principal p = try_it(&config, sign(JWT_ALG_ES256, private_pem[EC], NULL, rows[i].claims));
        if (p.known != (rows[i].why == NULL) || (!p.known && strstr(p.refusal, rows[i].why) == NULL))
            fail_msg("row %zu: %s", i, p.known ? "let in" : p.refusal);
    }
}

static void roles_are_found_where_the_option_says(void **state)
{
    (void)state;
    static const struct {
        const char *path, *claims;
        enum role all, shop;
    } rows[] = {
        {"assent", CLAIMS(",\"exp\":1900000000,\"roles\":[\"admin\"]"), ROLE_PUBLIC, ROLE_PUBLIC},
        {"roles", CLAIMS(",\"exp\":1900000000,\"roles\":\"client viewer@shop\""), ROLE_CLIENT, ROLE_CLIENT},
        {"realm_access.roles", CLAIMS(",\"exp\":1900000000,\"realm_access\":{\"roles\":[\"operator@shop\"]}"),
         ROLE_PUBLIC, ROLE_OPERATOR},
        {"https://a.example/roles", CLAIMS(",\"exp\":1900000000,\"https://a.example/roles\":[\"admin\"]"),
         ROLE_ADMIN, ROLE_ADMIN},
        {"a.b", CLAIMS(",\"exp\":1900000000,\"a\":7"), ROLE_PUBLIC, ROLE_PUBLIC},
        {"assent", CLAIMS(",\"exp\":1900000000,\"assent\":[\"ADMIN\",\" admin\",\"admin@\",\"admin@shop2\"]"),
         ROLE_PUBLIC, ROLE_PUBLIC},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct config config = config_of(ec_file, NULL);
        config.jwt_roles_claim = (char *)(uintptr_t)rows[i].path;
        struct principal p = try_it(&config, sign(JWT_ALG_ES256, private_pem[EC], NULL, rows[i].claims));
        assert_true(p.known);
        assert_int_equal(principal_role(&p, REACH_CLUSTER, bytes_of("")), rows[i].all);
        assert_int_equal(principal_role(&p, REACH_NAMESPACE, bytes_of("shop")), rows[i].shop);
    }
}

static void files_that_cannot_be_used_are_named(void **state)
{
    (void)state;
    char none[64], short_one[64], mixed[64], empty_set[64], broken[64], err[512];
    write_file(short_one, "short", "too short\n");
    write_file(mixed, "mixed", "# our key\n-----BEGIN PUBLIC KEY-----\nAAAA\n-----END PUBLIC KEY-----\n");
    write_file(empty_set, "empty.json", "{\"keys\":[]}");
    write_file(broken, "broken.json", "{\"keys\":[\n{},]}");
    snprintf(none, sizeof none, "%s/none", dir);
    const struct {
        const char *file, *secret, *why;
    } rows[] = {
        {none, NULL, "No such file"},       {secret_file, NULL, "no public key"},
        {empty_set, NULL, "no key for"},    {mixed, NULL, "no public key"},
        {NULL, short_one, "32 bytes"},      {NULL, mixed, "--jwt-key-file"},
        {NULL, rsa_file, "--jwt-key-file"}, {broken, NULL, "JSON in line 2"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct config config = config_of(rows[i].file, rows[i].secret);
        assert_null(signed_keys_open(&config, err, sizeof err));
        if (strstr(err, rows[i].why) == NULL)
            fail_msg("row %zu: %s", i, err);
    }
    unlink(short_one);
    unlink(mixed);
    unlink(empty_set);
    unlink(broken);
}

static char *sign_with_header(const char *header, const char *claims)
{
    struct hmac_sha256_ctx ctx;
    uint8_t digest[SHA256_DIGEST_SIZE];
    char *unsigned_token = put_together(header, claims, "");
    hmac_sha256_set_key(&ctx, strlen(SECRET), (const uint8_t *)SECRET);
    hmac_sha256_update(&ctx, strlen(unsigned_token) - 1, (uint8_t *)unsigned_token);
    hmac_sha256_digest(&ctx, sizeof digest, digest);
    char *signature = base64url(digest, sizeof digest), *token = put_together(header, claims, signature);
    free(signature);
    free(unsigned_token);
    return token;
}

static void headers_and_roles_are_accepted_whole_or_refused(void **state)
{
    (void)state;
#define HEADER(more) "{\"alg\":\"HS256\"" more "}"
#define ROLES(list)  CLAIMS(",\"exp\":1900000000,\"assent\":\"" list "\"")
#define FOUR(name)   "viewer@" name "1 viewer@" name "2 viewer@" name "3 viewer@" name "4 "
    static const struct {
        const char *header, *claims, *why;
    } rows[] = {
        {HEADER(""), GOOD, NULL},
        {HEADER(",\"typ\":\"at+jwt\""), GOOD, NULL},
        {HEADER(",\"typ\":\"application/AT+JWT\""), GOOD, NULL},
        {HEADER(",\"typ\":\"JOSE\""), GOOD, NULL},
        {HEADER(",\"typ\":\"logout+jwt\""), GOOD, "(typ)"},
        {HEADER(",\"crit\":[\"b64\"],\"b64\":false"), GOOD, "(crit)"},
        {HEADER(""), "not JSON", "(exp)"},
        {HEADER(""), ROLES(FOUR("a") FOUR("a") FOUR("b") FOUR("c") "viewer@shop client@shop"), NULL},
        {HEADER(""), ROLES(FOUR("a") FOUR("b") FOUR("c") FOUR("d") "client@shop"), "more than 16"},
        {HEADER(""), ROLES("client@0123456789012345678901234567890123456789012345678"), "too long"},
    };
    struct config config = config_of(NULL, secret_file);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct principal p = try_it(&config, sign_with_header(rows[i].header, rows[i].claims));
        if (p.known != (rows[i].why == NULL) || (!p.known && strstr(p.refusal, rows[i].why) == NULL))
            fail_msg("row %zu: %s", i, p.known ? "accepted" : p.refusal);
        assert_int_equal(principal_role(&p, REACH_NAMESPACE, bytes_of("shop")),
                         p.known ? ROLE_CLIENT : ROLE_PUBLIC);
    }
}

/* In the form of RFC 7518, which libjwt may pad.  One number in 256 begins with a zero byte, which DER
 * leaves out. */
static void es256_numbers_may_begin_with_zero(void **state)
{
    (void)state;
    struct config config = config_of(ec_file, NULL);
    bool found = false;
    for (int i = 0; i < 100000 && !found; i++) {
        char *padded = sign(JWT_ALG_ES256, private_pem[EC], NULL, GOOD), *dot = strrchr(padded, '.'), *token;
        size_t size;
        unsigned char *numbers = signed_unbase64(dot + 1, strlen(dot + 1), &size), exact[64];
        memcpy(exact, numbers + size / 2 - 32, 32);
        memcpy(exact + 32, numbers + size - 32, 32);
        found = (exact[0] == 0 && exact[1] < 0x80) || (exact[32] == 0 && exact[33] < 0x80);
        char *signature = base64url(exact, sizeof exact);
        assert_true(asprintf(&token, "%.*s.%s", (int)(dot - padded), padded, signature) > 0);
        assert_true(try_it(&config, token).known);
        free(signature);
        free(numbers);
        free(padded);
    }
    assert_true(found);
}

static char *load_text(const char *path)
{
    gnutls_datum_t text;
    assert_int_equal(gnutls_load_file(path, &text), 0);
    return text_of(text);
}

static void every_key_of_a_pem_file_counts_but_not_its_ca(void **state)
{
    (void)state;
    struct certs certs;
    char path[64], *bundle;
    certs_make(&certs);
    certs_issue(&certs, "signer", NULL, "ca", 1);
    char *leaf = load_text(certs_cert(&certs, "signer")), *ca = load_text(certs_cert(&certs, "ca"));
    char *leaf_key = load_text(certs_key(&certs, "signer")), *ca_key = load_text(certs_key(&certs, "ca"));
    assert_true(asprintf(&bundle, "\xef\xbb\xbf%s# next\n%s%s%s", public_pem[RSA], leaf, ca, public_pem[EC]) >
                0);
    write_file(path, "bundle.pem", bundle);
    struct config config = config_of(path, NULL);
    assert_true(try_it(&config, sign(JWT_ALG_RS256, private_pem[RSA], NULL, GOOD)).known);
    assert_true(try_it(&config, sign(JWT_ALG_ES256, private_pem[EC], NULL, GOOD)).known);
    assert_true(try_it(&config, sign(JWT_ALG_ES256, leaf_key, NULL, GOOD)).known);
    assert_false(try_it(&config, sign(JWT_ALG_ES256, ca_key, NULL, GOOD)).known);
    char *const texts[] = {leaf, ca, leaf_key, ca_key, bundle};
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++)
        free(texts[i]);
    unlink(path);
    certs_remove(&certs);
}

static void a_reload_keeps_keys_only_of_unusable_files(void **state)
{
    (void)state;
    static const struct {
        const char *text; /* NULL: the file is deleted */
        bool kept;
    } rows[] = {{"{\"keys\":[", true}, {"", true}, {"{\"keys\":[]}", false}, {NULL, false}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char path[64], err[512];
        write_file(path, "changing", public_pem[EC]);
        struct config config = config_of(path, secret_file);
        struct principal by_key = try_it(&config, sign(JWT_ALG_ES256, private_pem[EC], NULL, GOOD));
        struct principal by_secret = try_it(&config, sign(JWT_ALG_HS256, SECRET, NULL, GOOD));
        struct signed_keys *keys = signed_keys_open(&config, err, sizeof err);
        if (rows[i].text != NULL)
            write_file(path, "changing", rows[i].text);
        else
            unlink(path);
        for (int again = 0; again < 2; again++) {
            assert_false(signed_keys_reload(&keys, &config, err, sizeof err));
            assert_non_null(strstr(err, path));
            assert_int_equal(signed_keys_contain(keys, by_key.source_hash), rows[i].kept);
            assert_true(signed_keys_contain(keys, by_secret.source_hash));
        }
        signed_keys_close(keys);
    }
}

static void subjects_are_equal_only_in_other_spellings(void **state)
{
    (void)state;
    static const struct {
        const char *a, *b;
        bool equal;
    } rows[] = {
        {"EMAIL=a@b.example,CN=shop", "subject=emailAddress = a@b.example, cn=shop", true},
        {"EMAIL=a@b", "1.2.840.113549.1.9.1=#1603614062", true},
        {"CN=支付,O=Müller", "CN=\\E6\\94\\AF\\E4\\BB\\98,O=M\\c3\\bcller", true},
        {"CN=a+OU=b", "OU=b+CN=a", true},
        {"O=a\\, Inc.", "O=a\\2C Inc.", true},
        {"CN=a,OU=b", "OU=b,CN=a", false},
        {"CN=a,OU=b", "CN=a+OU=b", false},
        {"CN=a,OU=b", "CN=a\\,OU=b", false},
        {"CN=a", "CN=A", false},
        {"CN=a", "CN=a\\ ", false},
        {"CN=a", "CN=a\\00b", false},
        {"CN=a", "CN=\\#0c0161", false},
        {"CN=#0401ff", "CN=\\#0401ff", false},
    };
    uint8_t a[PRINCIPAL_PROOF_BYTES], b[PRINCIPAL_PROOF_BYTES];
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        assert_true(subject_hash(bytes_of(rows[i].a), a) && subject_hash(bytes_of(rows[i].b), b));
        if ((memcmp(a, b, sizeof a) == 0) != rows[i].equal)
            fail_msg("row %zu", i);
    }
    static const char *const malformed[] = {"", "jwt:ann", "CN=a,", "CN=a\\", "=a"};
    for (size_t i = 0; i < sizeof malformed / sizeof malformed[0]; i++)
        assert_false(subject_hash(bytes_of(malformed[i]), a));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_signed_token_says_who_and_what),
        cmocka_unit_test(what_is_forged_is_refused),
        cmocka_unit_test(claims_that_do_not_fit_are_refused),
        cmocka_unit_test(roles_are_found_where_the_option_says),
        cmocka_unit_test(files_that_cannot_be_used_are_named),
        cmocka_unit_test(headers_and_roles_are_accepted_whole_or_refused),
        cmocka_unit_test(es256_numbers_may_begin_with_zero),
        cmocka_unit_test(every_key_of_a_pem_file_counts_but_not_its_ca),
        cmocka_unit_test(a_reload_keeps_keys_only_of_unusable_files),
        cmocka_unit_test(subjects_are_equal_only_in_other_spellings),
    };
    return cmocka_run_group_tests(tests, make_keys, remove_keys);
}
