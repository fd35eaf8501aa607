/* Certificates that assentctl makes, and their files. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>
/* after the headers it needs */
#include <cmocka.h>

#include "client/ctl/certificate.h"

static char err[512];

static struct certificate make(const struct certificate *by, const char *hosts)
{
    struct certificate made;
    const struct certificate_wish wish = {.name = "somebody",
                                          .hosts = hosts,
                                          .authority = by == NULL,
                                          .from_s = time(NULL) - 60,
                                          .until_s = time(NULL) + 3600};
    if (!certificate_make(&made, &wish, by, err, sizeof err))
        fail_msg("%s", err);
    return made;
}

/* As somebody reads it who gets it. */
static gnutls_x509_crt_t received(const struct certificate *made)
{
    gnutls_datum_t bytes;
    gnutls_x509_crt_t crt;
    assert_int_equal(gnutls_x509_crt_export2(made->crt, GNUTLS_X509_FMT_DER, &bytes), 0);
    assert_int_equal(gnutls_x509_crt_init(&crt), 0);
    assert_int_equal(gnutls_x509_crt_import(crt, &bytes, GNUTLS_X509_FMT_DER), 0);
    gnutls_free(bytes.data);
    return crt;
}

static void a_server_is_known_by_its_names_and_its_authority(void **state)
{
    (void)state;
    struct certificate authority = make(NULL, NULL), other = make(NULL, NULL),
                       server = make(&authority, "a.example,10.0.0.1,::1");
    static const struct {
        const char *name;
        bool right;
    } rows[] = {
        {"a.example", true}, {"10.0.0.1", true}, {"::1", true}, {"b.example", false}, {"10.0.0.2", false}};
    gnutls_x509_crt_t crt = received(&server), trusted = received(&authority), stranger = received(&other);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        assert_int_equal(gnutls_x509_crt_check_hostname(crt, rows[i].name) != 0, rows[i].right);
    unsigned int status = 1;
    assert_int_equal(gnutls_x509_crt_verify(crt, &trusted, 1, 0, &status), 0);
    assert_int_equal(status, 0);
    assert_int_equal(gnutls_x509_crt_verify(crt, &stranger, 1, 0, &status), 0);
    assert_int_not_equal(status, 0);
    gnutls_x509_crt_deinit(crt);
    gnutls_x509_crt_deinit(trusted);
    gnutls_x509_crt_deinit(stranger);
    certificate_free(&authority);
    certificate_free(&other);
    certificate_free(&server);
}

static void files_are_private_and_never_written_twice(void **state)
{
    (void)state;
    static const char *const names[] = {"ca.pem", "ca-key.pem"};
    char dir[] = "/tmp/assent-certificate-XXXXXX", path[128];
    struct certificate first = make(NULL, NULL), second = make(NULL, NULL), read;
    assert_non_null(mkdtemp(dir));
    assert_true(certificate_write(&first, dir, "ca", err, sizeof err));
    assert_false(certificate_write(&second, dir, "ca", err, sizeof err));
    assert_non_null(strstr(err, "File exists"));
    assert_true(certificate_read(&read, dir, "ca", err, sizeof err));
    assert_true(gnutls_x509_crt_equals(read.crt, first.crt));
    for (size_t i = 0; i < 2; i++) {
        struct stat about;
        snprintf(path, sizeof path, "%s/%s", dir, names[i]);
        assert_int_equal(stat(path, &about), 0);
        assert_int_equal(about.st_mode & 0777, 0600);
        unlink(path);
    }
    struct certificate none;
    assert_false(certificate_read(&none, dir, "ca", err, sizeof err));
    rmdir(dir);
    certificate_free(&first);
    certificate_free(&second);
    certificate_free(&read);
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_server_is_known_by_its_names_and_its_authority),
        cmocka_unit_test(files_are_private_and_never_written_twice),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
