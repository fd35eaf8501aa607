/* Certificates and their keys: made, signed, and kept in PEM files that only their owner reads. */
#include "client/ctl/certificate.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <time.h>
#include <unistd.h>

#include "common/secret_file.h"

#define HOST_BYTES_MAX 256
#define SERIAL_BYTES   16

void certificate_free(struct certificate *c)
{
    if (c->crt != NULL)
        gnutls_x509_crt_deinit(c->crt);
    if (c->key != NULL)
        gnutls_x509_privkey_deinit(c->key);
    *c = (struct certificate){NULL, NULL};
}

static bool fail(const char *what, int rc, char *err, size_t err_size)
{
    (void)snprintf(err, err_size, "%s: %s", what, gnutls_strerror(rc));
    return false;
}

/* ---- making ---- */

/* Add the names by which clients may call the server. */
static int add_hosts(gnutls_x509_crt_t crt, const char *hosts)
{
    int rc = 0;
    while (rc >= 0 && *hosts != '\0') {
        size_t size = strcspn(hosts, ",");
        char host[HOST_BYTES_MAX];
        unsigned char address[sizeof(struct in6_addr)];
        if (size >= sizeof host)
            return GNUTLS_E_INVALID_REQUEST;
        memcpy(host, hosts, size);
        host[size] = '\0';
        if (inet_pton(AF_INET, host, address) == 1)
            rc = gnutls_x509_crt_set_subject_alt_name(crt, GNUTLS_SAN_IPADDRESS, address, 4,
                                                      GNUTLS_FSAN_APPEND);
        else if (inet_pton(AF_INET6, host, address) == 1)
            rc = gnutls_x509_crt_set_subject_alt_name(crt, GNUTLS_SAN_IPADDRESS, address, 16,
                                                      GNUTLS_FSAN_APPEND);
        else if (size > 0)
            rc = gnutls_x509_crt_set_subject_alt_name(crt, GNUTLS_SAN_DNSNAME, host, (unsigned int)size,
                                                      GNUTLS_FSAN_APPEND);
        hosts += size + (hosts[size] == ',');
    }
    return rc;
}

static int set_key_id(gnutls_x509_crt_t crt, gnutls_x509_crt_t authority)
{
    unsigned char id[64];
    size_t size = sizeof id;
    int rc = gnutls_x509_crt_get_key_id(crt, 0, id, &size);
    if (rc >= 0)
        rc = gnutls_x509_crt_set_subject_key_id(crt, id, size);
    size = sizeof id;
    if (rc >= 0)
        rc = gnutls_x509_crt_get_key_id(authority, 0, id, &size);
    return rc >= 0 ? gnutls_x509_crt_set_authority_key_id(crt, id, size) : rc;
}

/* What the key may be used for.  Servers are clients too: nodes call each other. */
static int set_uses(gnutls_x509_crt_t crt, const struct certificate_wish *wish)
{
    int rc = gnutls_x509_crt_set_basic_constraints(crt, wish->authority, wish->authority ? 0 : -1);
    if (rc >= 0)
        rc = gnutls_x509_crt_set_key_usage(crt, wish->authority
                                                    ? GNUTLS_KEY_KEY_CERT_SIGN | GNUTLS_KEY_CRL_SIGN
                                                    : GNUTLS_KEY_DIGITAL_SIGNATURE);
    if (rc >= 0 && !wish->authority)
        rc = gnutls_x509_crt_set_key_purpose_oid(crt, GNUTLS_KP_TLS_WWW_CLIENT, 0);
    if (rc >= 0 && wish->hosts != NULL)
        rc = gnutls_x509_crt_set_key_purpose_oid(crt, GNUTLS_KP_TLS_WWW_SERVER, 0);
    return rc;
}

static int fill(struct certificate *c, const struct certificate_wish *wish,
                const struct certificate *authority)
{
    unsigned char serial[SERIAL_BYTES];
    if (getrandom(serial, sizeof serial, 0) != sizeof serial)
        return GNUTLS_E_RANDOM_FAILED;
    serial[0] = (serial[0] & 0x7f) | 1; /* RFC 5280, 4.1.2.2: positive */
    int rc = gnutls_x509_crt_set_version(c->crt, 3);
    if (rc >= 0)
        rc = gnutls_x509_crt_set_serial(c->crt, serial, sizeof serial);
    if (rc >= 0)
        rc = gnutls_x509_crt_set_dn_by_oid(c->crt, GNUTLS_OID_X520_COMMON_NAME, 0, wish->name,
                                           (unsigned int)strlen(wish->name));
    if (rc >= 0)
        rc = gnutls_x509_crt_set_activation_time(c->crt, (time_t)wish->from_s);
    if (rc >= 0)
        rc = gnutls_x509_crt_set_expiration_time(c->crt, (time_t)wish->until_s);
    if (rc >= 0)
        rc = gnutls_x509_crt_set_key(c->crt, c->key);
    if (rc >= 0 && wish->hosts != NULL)
        rc = add_hosts(c->crt, wish->hosts);
    if (rc >= 0)
        rc = set_uses(c->crt, wish);
    if (rc >= 0)
        rc = set_key_id(c->crt, authority->crt);
    return rc >= 0 ? gnutls_x509_crt_sign2(c->crt, authority->crt, authority->key, GNUTLS_DIG_SHA256, 0) : rc;
}

bool certificate_make(struct certificate *out, const struct certificate_wish *wish,
                      const struct certificate *authority, char *err, size_t err_size)
{
    *out = (struct certificate){NULL, NULL};
    int rc = gnutls_x509_privkey_init(&out->key);
    if (rc >= 0)
        rc = gnutls_x509_privkey_generate(out->key, GNUTLS_PK_ECDSA,
                                          GNUTLS_CURVE_TO_BITS(GNUTLS_ECC_CURVE_SECP256R1), 0);
    if (rc >= 0)
        rc = gnutls_x509_crt_init(&out->crt);
    if (rc >= 0)
        rc = fill(out, wish, authority != NULL ? authority : out);
    if (rc >= 0)
        return true;
    certificate_free(out);
    return fail("cannot make a certificate", rc, err, err_size);
}

/* ---- files ---- */

static void paths(const char *dir, const char *name, char crt[PATH_MAX], char key[PATH_MAX])
{
    (void)snprintf(crt, PATH_MAX, "%s/%s.pem", dir, name);
    (void)snprintf(key, PATH_MAX, "%s/%s-key.pem", dir, name);
}

/* `pem` borrows from `file`. */
static int load_pem(const char *path, struct secret_file *file, gnutls_datum_t *pem)
{
    const char *why = secret_file_read(file, path, (size_t)1024 * 1024, SECRET_FILE_REGULAR);
    *pem = (gnutls_datum_t){(unsigned char *)file->text, (unsigned int)file->size};
    return why == NULL ? 0 : GNUTLS_E_FILE_ERROR;
}

bool certificate_read(struct certificate *out, const char *dir, const char *name, char *err, size_t err_size)
{
    char crt_path[PATH_MAX], key_path[PATH_MAX];
    struct secret_file crt = {0}, key = {0};
    paths(dir, name, crt_path, key_path);
    *out = (struct certificate){NULL, NULL};
    const char *at = crt_path;
    gnutls_datum_t pem;
    int rc = load_pem(crt_path, &crt, &pem);
    if (rc >= 0)
        rc = gnutls_x509_crt_init(&out->crt);
    if (rc >= 0)
        rc = gnutls_x509_crt_import(out->crt, &pem, GNUTLS_X509_FMT_PEM);
    if (rc >= 0) {
        at = key_path;
        rc = load_pem(key_path, &key, &pem);
    }
    if (rc >= 0)
        rc = gnutls_x509_privkey_init(&out->key);
    if (rc >= 0)
        rc = gnutls_x509_privkey_import(out->key, &pem, GNUTLS_X509_FMT_PEM);
    secret_file_close(&crt);
    secret_file_close(&key);
    if (rc >= 0)
        return true;
    certificate_free(out);
    return fail(at, rc, err, err_size);
}

static bool file_write(const char *path, const gnutls_datum_t *text, char *err, size_t err_size)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    bool good = fd >= 0;
    for (size_t at = 0; good && at < text->size;) {
        ssize_t n = write(fd, text->data + at, text->size - at);
        good = n > 0;
        at += good ? (size_t)n : 0;
    }
    int why = errno;
    good = fd >= 0 && close(fd) == 0 && good;
    if (!good)
        (void)snprintf(err, err_size, "cannot write %s: %s", path, strerror(why));
    if (!good && fd >= 0)
        (void)unlink(path);
    return good;
}

bool certificate_write(const struct certificate *c, const char *dir, const char *name, char *err,
                       size_t err_size)
{
    char crt_path[PATH_MAX], key_path[PATH_MAX];
    gnutls_datum_t crt = {NULL, 0}, key = {NULL, 0};
    paths(dir, name, crt_path, key_path);
    int rc = gnutls_x509_crt_export2(c->crt, GNUTLS_X509_FMT_PEM, &crt);
    if (rc >= 0)
        rc = gnutls_x509_privkey_export2_pkcs8(c->key, GNUTLS_X509_FMT_PEM, NULL, GNUTLS_PKCS_PLAIN, &key);
    bool good = rc >= 0 || fail("cannot write a certificate", rc, err, err_size);
    good = good && file_write(key_path, &key, err, err_size);
    if (good && !file_write(crt_path, &crt, err, err_size)) {
        (void)unlink(key_path);
        good = false;
    }
    gnutls_free(crt.data);
    if (key.data != NULL)
        gnutls_memset(key.data, 0, key.size);
    gnutls_free(key.data);
    return good;
}
