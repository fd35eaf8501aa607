/* Files that cannot be used are named, with the reason. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
/* after the headers it needs */
#include <cmocka.h>

#include "certs.h"
#include "common/tls/tls_identity.h"

static struct certs certs;

static void what_cannot_be_used_is_named(void **state)
{
    (void)state;
    char empty[128];
    snprintf(empty, sizeof empty, "%s/empty.pem", certs.dir);
    FILE *file = fopen(empty, "w");
    assert_non_null(file);
    fclose(file);
    certs_issue(&certs, "node", "localhost", "ca", 1);
    certs_issue(&certs, "second", "localhost", "ca", 1);
    certs_issue(&certs, "over", "localhost", "ca", -1);
    const struct {
        const char *cert, *key, *authorities, *says;
    } rows[] = {
        {certs_cert(&certs, "node"), certs_key(&certs, "second"), NULL, "is not the key of the certificate"},
        {certs_cert(&certs, "none"), certs_key(&certs, "node"), NULL, "cert /"},
        {certs_cert(&certs, "over"), certs_key(&certs, "over"), NULL, "the certificate expired at"},
        {empty, certs_key(&certs, "node"), NULL, "the file is empty"},
        {NULL, NULL, certs_key(&certs, "node"), "authorities /"},
        {certs.dir, certs_key(&certs, "node"), NULL, "no regular file"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char err[512] = "";
        const struct tls_files files = {.cert = {"cert", rows[i].cert},
                                        .key = {"key", rows[i].key},
                                        .authorities = {"authorities", rows[i].authorities}};
        assert_null(tls_identity_read(&files, err, sizeof err));
        if (strstr(err, rows[i].says) == NULL)
            fail_msg("row %zu says '%s'", i, err);
    }
}

static void an_identity_knows_its_end(void **state)
{
    (void)state;
    certs_issue(&certs, "node", "localhost", "ca", 2);
    struct tls_identity *identity = certs_identity(&certs, "node", "ca"), *none;
    const int64_t left_s = tls_identity_expires_s(identity) - time(NULL);
    assert_in_range(left_s, 7000, 7200);
    assert_true(tls_identity_asks(identity));
    none = certs_identity(&certs, NULL, NULL);
    assert_false(tls_identity_asks(none));
    assert_int_equal(tls_identity_expires_s(none), 0);
    tls_identity_unref(tls_identity_ref(identity));
    tls_identity_unref(identity);
    tls_identity_unref(none);
    tls_identity_unref(NULL);
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_cannot_be_used_is_named),
        cmocka_unit_test(an_identity_knows_its_end),
    };
    certs_make(&certs);
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    certs_remove(&certs);
    return failed;
}
