/* What one side of TLS shows and whom it trusts, read from PEM files once. */
#include "common/tls/tls_identity.h"

#include <assert.h>
#include <gnutls/crypto.h>
#include <gnutls/gnutls.h>
#include <gnutls/x509.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/secret_file.h"
#include "common/system_ca.h"

/* A program that links the C library's archive may leave GnuTLS out. */
#pragma weak gnutls_check_version

#define FILE_BYTES_MAX     ((size_t)1024 * 1024) /* a long chain has some 10 KiB */
#define CHAIN_MAX          16
#define PRIORITY_BYTES_MAX 1024
#define NAME_BYTES_MAX     256

struct tls_identity {
    gnutls_certificate_credentials_t x509;
    bool asks;
    uint8_t authorities_hash[32]; /* SHA-256 of their file */
    int64_t expires_s;
    char expiring[NAME_BYTES_MAX];
    char priority[2][PRIORITY_BYTES_MAX]; /* without TLS 1.2, with it */
    uint32_t references;
};

/* ---- files ---- */

static bool complain(const struct tls_file *file, const char *why, char *err, size_t err_size)
{
    (void)snprintf(err, err_size, "%s %.200s: %s", file->name, file->path, why);
    return false;
}

static bool text_read(const struct tls_file *file, struct secret_file *text, char *err, size_t err_size)
{
    const char *why = secret_file_read(text, file->path, FILE_BYTES_MAX, SECRET_FILE_REGULAR);
    if (why == NULL && text->size == 0)
        why = "the file is empty";
    return why == NULL || complain(file, why, err, err_size);
}

#define DATUM_OF(file) (&(const gnutls_datum_t){(unsigned char *)(file).text, (unsigned int)(file).size})

/* ---- what is in them ---- */

/* Is the first certificate of the file valid today? */
static bool check_dates(const struct tls_file *file, const gnutls_datum_t *text, char *err, size_t err_size)
{
    gnutls_x509_crt_t *list = NULL;
    unsigned int n = 0;
    int rc = gnutls_x509_crt_list_import2(&list, &n, text, GNUTLS_X509_FMT_PEM, 0);
    if (rc < 0 || n == 0)
        return complain(file, rc < 0 ? gnutls_strerror(rc) : "there is no certificate in it", err, err_size);
    const time_t now = time(NULL), from = gnutls_x509_crt_get_activation_time(list[0]),
                 until = gnutls_x509_crt_get_expiration_time(list[0]);
    for (unsigned int i = 0; i < n; i++)
        gnutls_x509_crt_deinit(list[i]);
    gnutls_free(list);
    if (now >= from && now <= until)
        return true;
    char date[64] = "", why[128];
    struct tm utc;
    (void)strftime(date, sizeof date, "%Y-%m-%d %H:%M:%S UTC", gmtime_r(now < from ? &from : &until, &utc));
    (void)snprintf(why, sizeof why, "the certificate %s %s",
                   now < from ? "is not valid before" : "expired at", date);
    return complain(file, why, err, err_size);
}

static bool take_pair(struct tls_identity *made, const struct tls_files *files, char *err, size_t err_size)
{
    struct secret_file cert = {0}, key = {0};
    bool good = text_read(&files->cert, &cert, err, err_size) &&
                text_read(&files->key, &key, err, err_size) &&
                check_dates(&files->cert, DATUM_OF(cert), err, err_size);
    int rc = good ? gnutls_certificate_set_x509_key_mem(made->x509, DATUM_OF(cert), DATUM_OF(key),
                                                        GNUTLS_X509_FMT_PEM)
                  : 0;
    if (rc == GNUTLS_E_CERTIFICATE_KEY_MISMATCH)
        (void)snprintf(err, err_size, "%s %.200s is not the key of the certificate in %.200s",
                       files->key.name, files->key.path, files->cert.path);
    else if (rc < 0)
        (void)complain(&files->key, gnutls_strerror(rc), err, err_size);
    secret_file_close(&cert);
    secret_file_close(&key);
    return good && rc >= 0;
}

static bool take_authorities(struct tls_identity *made, const struct tls_file *file, char *err,
                             size_t err_size)
{
    struct secret_file text;
    bool good = text_read(file, &text, err, err_size);
    int n = good ? gnutls_certificate_set_x509_trust_mem(made->x509, DATUM_OF(text), GNUTLS_X509_FMT_PEM) : 0;
    if (n > 0 && gnutls_hash_fast(GNUTLS_DIG_SHA256, text.text, text.size, made->authorities_hash) < 0)
        n = GNUTLS_E_HASH_FAILED;
    secret_file_close(&text);
    made->asks = true;
    if (good && n <= 0)
        return complain(file, n < 0 ? gnutls_strerror(n) : "there is no certificate in it", err, err_size);
    return good;
}

static bool take_system(struct tls_identity *made, char *err, size_t err_size)
{
    int n = gnutls_certificate_set_x509_system_trust(made->x509);
    if (n <= 0)
        n = gnutls_certificate_set_x509_trust_file(made->x509, system_ca_find_file(), GNUTLS_X509_FMT_PEM);
    if (n <= 0)
        (void)snprintf(err, err_size, "the system has no list of authorities: name a file of them");
    return n > 0;
}

static bool take_priority(struct tls_identity *made, const char *priority, char *err, size_t err_size)
{
    static const char *const versions[] = {"-VERS-ALL:+VERS-TLS1.3",
                                           "-VERS-DTLS-ALL:-VERS-SSL3.0:-VERS-TLS1.0:-VERS-TLS1.1"};
    for (int i = 0; i < 2; i++) {
        const bool fits = snprintf(made->priority[i], PRIORITY_BYTES_MAX, "%s:%s",
                                   priority != NULL ? priority : "NORMAL", versions[i]) < PRIORITY_BYTES_MAX;
        gnutls_priority_t parsed;
        const char *at = "";
        if (priority == NULL)
            continue;
        const int rc =
            fits ? gnutls_priority_init(&parsed, made->priority[i], &at) : GNUTLS_E_INVALID_REQUEST;
        if (rc == GNUTLS_E_SUCCESS) {
            gnutls_priority_deinit(parsed);
            continue;
        }
        if (rc == GNUTLS_E_NO_PRIORITIES_WERE_SET)
            (void)snprintf(err, err_size, "the TLS priority '%.200s' leaves no cipher suite for TLS 1.3%s",
                           priority, i == 0 ? ", which nodes use between each other" : " or 1.2");
        else
            (void)snprintf(err, err_size, "the TLS priority '%.200s' is not valid at '%.*s'", priority,
                           (int)strcspn(at, ":"), at);
        return false;
    }
    return true;
}

static void write_name(gnutls_x509_crt_t crt, bool issuer, char out[NAME_BYTES_MAX])
{
    gnutls_datum_t name = {NULL, 0};
    const int rc =
        issuer ? gnutls_x509_crt_get_issuer_dn3(crt, &name, 0) : gnutls_x509_crt_get_dn3(crt, &name, 0);
    (void)snprintf(out, NAME_BYTES_MAX, "%s", rc >= 0 ? (const char *)name.data : "");
    if (rc >= 0)
        gnutls_free(name.data);
}

static void note_expiry(struct tls_identity *made, gnutls_x509_crt_t crt)
{
    const int64_t until = gnutls_x509_crt_get_expiration_time(crt);
    if (until > 0 && (made->expires_s == 0 || until < made->expires_s)) {
        made->expires_s = until;
        write_name(crt, false, made->expiring);
    }
}

static void find_first_expiry(struct tls_identity *made)
{
    gnutls_x509_crt_t *chain = NULL;
    unsigned int n = 0;
    if (gnutls_certificate_get_x509_crt(made->x509, 0, &chain, &n) < 0 || n == 0)
        return;
    for (unsigned int i = 0; i < n; i++)
        note_expiry(made, chain[i]);
    gnutls_x509_crt_t at = chain[n - 1]; /* issuers are borrowed from the authorities */
    for (int i = 0; i < CHAIN_MAX && gnutls_certificate_get_issuer(made->x509, at, &at, 0) >= 0; i++)
        note_expiry(made, at);
    for (unsigned int i = 0; i < n; i++)
        gnutls_x509_crt_deinit(chain[i]);
    gnutls_free(chain);
}

struct tls_identity *tls_identity_read(const struct tls_files *files, char *err, size_t err_size)
{
    if (gnutls_check_version == NULL) {
        (void)snprintf(err, err_size, "this program was linked without GnuTLS");
        return NULL;
    }
    struct tls_identity *made = calloc(1, sizeof *made);
    (void)snprintf(err, err_size, "out of memory");
    bool good = made != NULL && gnutls_certificate_allocate_credentials(&made->x509) == GNUTLS_E_SUCCESS;
    good = good && take_priority(made, files->priority, err, err_size);
    if (good && files->cert.path != NULL)
        good = take_pair(made, files, err, err_size);
    if (good && files->authorities.path != NULL)
        good = take_authorities(made, &files->authorities, err, err_size);
    else if (good && files->system)
        good = take_system(made, err, err_size);
    if (good && files->cert.path != NULL)
        find_first_expiry(made);
    if (made != NULL)
        made->references = 1;
    if (good)
        return made;
    tls_identity_unref(made);
    return NULL;
}

/* ---- use ---- */

struct tls_identity *tls_identity_ref(struct tls_identity *identity)
{
    identity->references++;
    return identity;
}

void tls_identity_unref(struct tls_identity *identity)
{
    if (identity == NULL)
        return;
    assert(identity->references > 0);
    if (--identity->references > 0)
        return;
    if (identity->x509 != NULL)
        gnutls_certificate_free_credentials(identity->x509);
    free(identity);
}

bool tls_identity_asks(const struct tls_identity *identity)
{
    return identity->asks;
}

int64_t tls_identity_expires_s(const struct tls_identity *identity)
{
    return identity->expires_s;
}

struct gnutls_certificate_credentials_st *tls_identity_credentials(const struct tls_identity *identity)
{
    return identity->x509;
}

const char *tls_identity_expiring(const struct tls_identity *identity)
{
    return identity->expiring;
}

const char *tls_identity_priority(const struct tls_identity *identity, bool also_tls12)
{
    return identity->priority[also_tls12];
}

/* ---- the certificate of the other side ---- */

bool tls_identity_same_authorities(const struct tls_identity *a, const struct tls_identity *b)
{
    return memcmp(a->authorities_hash, b->authorities_hash, sizeof a->authorities_hash) == 0;
}

/* NULL: it cannot be parsed. */
static gnutls_x509_crt_t import_der(const gnutls_datum_t *der)
{
    gnutls_x509_crt_t crt;
    if (gnutls_x509_crt_init(&crt) < 0)
        return NULL;
    if (gnutls_x509_crt_import(crt, der, GNUTLS_X509_FMT_DER) >= 0)
        return crt;
    gnutls_x509_crt_deinit(crt);
    return NULL;
}

enum tls_trust tls_identity_verify(const struct tls_identity *identity, gnutls_session_t session)
{
    const unsigned int flags = GNUTLS_VERIFY_DISABLE_TIME_CHECKS | GNUTLS_VERIFY_DISABLE_TRUSTED_TIME_CHECKS;
    unsigned int shown = 0, n = 0, status = 0;
    const gnutls_datum_t *der = gnutls_certificate_get_peers(session, &shown);
    if (der == NULL || shown == 0)
        return TLS_NO_CERTIFICATE;
    gnutls_x509_crt_t chain[CHAIN_MAX];
    while (n < shown && n < CHAIN_MAX && (chain[n] = import_der(&der[n])) != NULL)
        n++;
    gnutls_x509_trust_list_t authorities;
    gnutls_certificate_get_trust_list(identity->x509, &authorities);
    const bool trusted =
        n > 0 && gnutls_x509_trust_list_verify_crt(authorities, chain, n, flags, &status, NULL) >= 0 &&
        status == 0;
    while (n > 0)
        gnutls_x509_crt_deinit(chain[--n]);
    return trusted ? TLS_TRUSTED : TLS_UNTRUSTED;
}

void tls_identity_explain(gnutls_session_t session, unsigned int status, char *out, size_t size)
{
    char subject[NAME_BYTES_MAX] = "", issuer[NAME_BYTES_MAX] = "";
    unsigned int n = 0;
    const gnutls_datum_t *der = gnutls_certificate_get_peers(session, &n);
    gnutls_x509_crt_t crt = der != NULL && n > 0 ? import_der(der) : NULL;
    if (crt != NULL) {
        write_name(crt, false, subject);
        write_name(crt, true, issuer);
        gnutls_x509_crt_deinit(crt);
    }
    gnutls_datum_t text = {NULL, 0};
    (void)gnutls_certificate_verification_status_print(status, GNUTLS_CRT_X509, &text, 0);
    (void)snprintf(out, size, "%s(subject %s; issuer %s)", text.data != NULL ? (const char *)text.data : "",
                   subject, issuer);
    gnutls_free(text.data);
    for (char *c = out; *c != '\0'; c++) /* the other side chose the names, and logs quote this text */
        if ((unsigned char)*c < ' ' || *c == '"' || *c == '\\')
            *c = '?';
}
