/* Claims about logins of Seata's clients. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "assent/error.h"
#include "common/codec/bytes.h"
#include "node/api/seata/seata_login.h"

#define NOW_S 1702564471
/* What the client's own test expects of "testGroup,127.0.0.1,1702564471650" and the key exampleEncryptKey. */
#define DIGEST "6g9nMk6BRLFxl7bf5ZfWaEZvGdho3JBmwvx5rqgSUCE="
#define EXTRA(ak, digest, version)                                                                           \
    "ak=" ak "\ndigest=" digest "\ntimestamp=1702564471650\n" version "vgroup=testGroup\nip=127.0.0.1\n"

static char path[] = "/tmp/assent-seata-logins-XXXXXX";

static void write_file(const char *text)
{
    FILE *out = fopen(path, "w");
    assert_non_null(out);
    fputs(text, out);
    fclose(out);
}

static void a_digest_proves_the_secret_key(void **state)
{
    (void)state;
    struct seata_logins *l;
    char err[512];
    const char *why;
    static const struct {
        const char *extra;
        int64_t now_s;
        bool good;
    } rows[] = {
        {EXTRA("shop", DIGEST, "authVersion=V4\n"), NOW_S, true},
        {EXTRA("shop", DIGEST, "authVersion=V4\n"), NOW_S + 800, true},
        {EXTRA("shop", DIGEST, "authVersion=V4\n"), NOW_S + 1000, false},
        {EXTRA("shop", DIGEST, "authVersion=V4\n"), NOW_S - 1000, false},
        {EXTRA("shop", DIGEST, ""), NOW_S, false},
        {EXTRA("shop", "7g9nMk6BRLFxl7bf5ZfWaEZvGdho3JBmwvx5rqgSUCE=", "authVersion=V4\n"), NOW_S, false},
        {EXTRA("shop", "testGroup,127.0.0.1,1702564471650", "authVersion=V4\n"), NOW_S, false},
        {EXTRA("other", DIGEST, "authVersion=V4\n"), NOW_S, false},
        {EXTRA("unknown", DIGEST, "authVersion=V4\n"), NOW_S, false},
        {EXTRA("null", DIGEST, "authVersion=V4\n"), NOW_S, false},
        {"", NOW_S, false},
    };
    write_file("# who may come\n\nother  anotherKey\nshop\texampleEncryptKey\n");
    assert_int_equal(seata_logins_open(&l, path, err, sizeof err), ASSENT_OK);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct assent_bytes token = seata_logins_find(l, bytes_of(rows[i].extra), rows[i].now_s, &why);
        assert_int_equal(bytes_equal(token, bytes_of("exampleEncryptKey")), rows[i].good);
        assert_true(rows[i].good || (token.size == 0 && why != NULL));
    }
    seata_logins_close(l);
}

static void a_file_that_makes_no_sense_is_refused(void **state)
{
    (void)state;
    static const char *const files[] = {"shop\n", "shop token more\n"};
    struct seata_logins *l;
    char err[512];
    for (size_t i = 0; i < 2; i++) {
        write_file(files[i]);
        assert_int_equal(seata_logins_open(&l, path, err, sizeof err), ASSENT_INVALID);
        assert_non_null(strstr(err, "line 1"));
    }
    assert_int_equal(seata_logins_open(&l, "/nowhere/at/all", err, sizeof err), ASSENT_INVALID);
    assert_int_equal(seata_logins_open(&l, NULL, err, sizeof err), ASSENT_OK);
    seata_logins_close(l);
}

static int make(void **state)
{
    (void)state;
    int fd = mkstemp(path);
    return fd >= 0 ? close(fd) : -1;
}

static int drop(void **state)
{
    (void)state;
    return unlink(path);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_digest_proves_the_secret_key),
        cmocka_unit_test(a_file_that_makes_no_sense_is_refused),
    };
    return cmocka_run_group_tests(tests, make, drop);
}
