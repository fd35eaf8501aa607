/* What one side of TLS shows and whom it trusts, read from PEM files once. */
#include "common/tls/tls_identity.h"

#include <assert.h>
#include <gnutls/gnutls.h>
#include <gnutls/x509.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/secret_file.h"

/* A program that links the C library's archive may leave GnuTLS out. */
#pragma weak gnutls_check_version

#define FILE_BYTES_MAX ((size_t)1024 * 1024) /* a long chain has some 10 KiB */

struct tls_identity {
    gnutls_certificate_credentials_t x509;
    bool asks;
    int64_t expires_s;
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
static bool check_dates(struct tls_identity *made, const struct tls_file *file, const gnutls_datum_t *text,
                        char *err, size_t err_size)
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
    made->expires_s = until;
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
                check_dates(made, &files->cert, DATUM_OF(cert), err, err_size);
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
        (void)snprintf(err, err_size, "the system has no list of authorities: name a file of them");
    return n > 0;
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
    if (good && files->cert.path != NULL)
        good = take_pair(made, files, err, err_size);
    if (good && files->authorities.path != NULL)
        good = take_authorities(made, &files->authorities, err, err_size);
    else if (good && files->system)
        good = take_system(made, err, err_size);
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
