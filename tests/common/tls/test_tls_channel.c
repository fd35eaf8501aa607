/* Two ends of TLS in one process: bytes are handed from one to the other in pieces of any size. */
#include <gnutls/gnutls.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
/* after the headers it needs */
#include <cmocka.h>

#include "certs.h"
#include "common/tls/tls_channel.h"
#include "common/tls/tls_identity.h"

static struct certs certs;

/* Who calls, who answers, and what each has read. */
struct pair {
    struct tls_channel *end[2];
    uint8_t *got[2];
    size_t got_size[2];
    bool over[2];
};

#define GOT_BYTES (3u * 1024 * 1024)

/* Read until nothing more comes. */
static void take(struct pair *p, int i, const uint8_t *bytes, size_t size)
{
    ssize_t n;
    tls_channel_input(p->end[i], bytes, size);
    do {
        n = tls_channel_read(p->end[i], p->got[i] + p->got_size[i], GOT_BYTES - p->got_size[i]);
        p->got_size[i] += n > 0 ? (size_t)n : 0;
    } while (n > 0);
    p->over[i] = n < 0;
}

/* Hand over what there is, `piece` bytes at a time, until both are silent. */
static void talk(struct pair *p, size_t piece)
{
    bool moved = true;
    while (moved) {
        moved = false;
        for (int i = 0; i < 2; i++) {
            struct assent_bytes out = tls_channel_output(p->end[i]);
            if (out.size == 0)
                continue;
            for (size_t at = 0; at < out.size && !p->over[1 - i]; at += piece)
                take(p, 1 - i, out.base + at, out.size - at < piece ? out.size - at : piece);
            tls_channel_sent(p->end[i]);
            moved = true;
        }
    }
}

static void meet(struct pair *p, struct tls_identity *caller, enum tls_part calls, const char *name,
                 struct tls_identity *answerer, enum tls_part answers)
{
    *p = (struct pair){
        .end = {tls_channel_new(caller, calls, name), tls_channel_new(answerer, answers, NULL)}};
    for (int i = 0; i < 2; i++) {
        assert_non_null(p->end[i]);
        p->got[i] = malloc(GOT_BYTES);
        assert_non_null(p->got[i]);
    }
}

static void part(struct pair *p)
{
    for (int i = 0; i < 2; i++) {
        tls_channel_free(p->end[i]);
        free(p->got[i]);
    }
}

static void write_all(struct tls_channel *c, const void *bytes, size_t size)
{
    const struct iovec pieces[3] = {{(void *)(uintptr_t)bytes, size / 3},
                                    {(uint8_t *)(uintptr_t)bytes + size / 3, 0},
                                    {(uint8_t *)(uintptr_t)bytes + size / 3, size - size / 3}};
    assert_true(tls_channel_write(c, pieces, 3));
}

static void text_of_any_size_arrives_in_pieces_of_any_size(void **state)
{
    (void)state;
    static const size_t pieces[] = {1, 7, 1000, 16389, 65536, SIZE_MAX / 2};
    static const size_t sizes[] = {1, 5, 16384, 16385, 50000, 2 * 1024 * 1024};
    struct tls_identity *a = certs_identity(&certs, "a", "ca"), *b = certs_identity(&certs, "b", "ca");
    uint8_t *text = malloc(GOT_BYTES);
    for (size_t i = 0; i < GOT_BYTES; i++)
        text[i] = (uint8_t)(i * 31 >> 3);
    for (size_t i = 0; i < sizeof pieces / sizeof pieces[0]; i++) {
        struct pair p;
        meet(&p, a, TLS_NODE_CALLS, "b.example", b, TLS_NODE_ANSWERS);
        talk(&p, pieces[i]);
        assert_true(tls_channel_ready(p.end[0]) && tls_channel_ready(p.end[1]));
        for (size_t k = 0; k < sizeof sizes / sizeof sizes[0] - (pieces[i] < 1000 ? 4 : 0); k++) {
            for (int way = 0; way < 2; way++) {
                p.got_size[way] = 0;
                write_all(p.end[1 - way], text, sizes[k]);
                talk(&p, pieces[i]);
                assert_int_equal(p.got_size[way], sizes[k]);
                assert_memory_equal(p.got[way], text, sizes[k]);
            }
        }
        part(&p);
    }
    free(text);
    tls_identity_unref(a);
    tls_identity_unref(b);
}

static void what_is_on_its_way_stays_while_more_is_written(void **state)
{
    (void)state;
    struct tls_identity *a = certs_identity(&certs, "a", "ca"), *b = certs_identity(&certs, "b", "ca");
    struct pair p;
    meet(&p, a, TLS_NODE_CALLS, NULL, b, TLS_NODE_ANSWERS);
    talk(&p, 4096);
    write_all(p.end[0], "first", 5);
    struct assent_bytes out = tls_channel_output(p.end[0]);
    char copy[256];
    assert_in_range(out.size, 5, sizeof copy);
    memcpy(copy, out.base, out.size);
    for (int i = 0; i < 1000; i++)
        write_all(p.end[0], "second", 6);
    assert_ptr_equal(tls_channel_output(p.end[0]).base, out.base);
    assert_memory_equal(out.base, copy, out.size);
    talk(&p, 4096);
    assert_int_equal(p.got_size[1], 5 + 6000);
    assert_memory_equal(p.got[1], "firstsecond", 11);
    part(&p);
    tls_identity_unref(a);
    tls_identity_unref(b);
}

static time_t in_two_days(time_t *out)
{
    time_t t = time(NULL) + (time_t)2 * 86400;
    if (out != NULL)
        *out = t;
    return t;
}

/* Who is refused, by whom, and what each side says. */
static void strangers_are_refused_with_a_sentence(void **state)
{
    (void)state;
    static const struct {
        const char *about, *caller, *caller_trusts, *name, *answerer, *answerer_trusts;
        enum tls_part calls, answers;
        bool late;
        const char *says[2]; /* NULL: nothing is wrong for this side */
    } rows[] = {
        {"nodes that know each other",
         "a",
         "ca",
         "b.example",
         "b",
         "ca",
         TLS_NODE_CALLS,
         TLS_NODE_ANSWERS,
         false,
         {NULL, NULL}},
        {"another name",
         "a",
         "ca",
         "c.example",
         "b",
         "ca",
         TLS_NODE_CALLS,
         TLS_NODE_ANSWERS,
         false,
         {"for c.example", "it ended TLS"}},
        {"an address",
         "a",
         "ca",
         "10.0.0.2",
         "b",
         "ca",
         TLS_NODE_CALLS,
         TLS_NODE_ANSWERS,
         false,
         {NULL, NULL}},
        {"another address",
         "a",
         "ca",
         "10.0.0.3",
         "b",
         "ca",
         TLS_NODE_CALLS,
         TLS_NODE_ANSWERS,
         false,
         {"for 10.0.0.3", "it ended TLS"}},
        {"an answerer of another authority",
         "a",
         "ca",
         "b.example",
         "foreign",
         "ca",
         TLS_NODE_CALLS,
         TLS_NODE_ANSWERS,
         false,
         {"issuer is unknown", "it ended TLS"}},
        {"a caller of another authority",
         "foreign",
         "ca",
         "b.example",
         "b",
         "ca",
         TLS_NODE_CALLS,
         TLS_NODE_ANSWERS,
         false,
         {"it ended TLS", "issuer is unknown"}},
        {"a caller without a certificate",
         NULL,
         "ca",
         "b.example",
         "b",
         "ca",
         TLS_NODE_CALLS,
         TLS_NODE_ANSWERS,
         false,
         {"it ended TLS", "it has shown no certificate"}},
        {"a client that wants to be a node",
         "client",
         "ca",
         "b.example",
         "b",
         "ca",
         TLS_NODE_CALLS,
         TLS_NODE_ANSWERS,
         false,
         {"it ended TLS", "its certificate is refused"}},
        {"certificates that have expired",
         "a",
         "ca",
         "b.example",
         "b",
         "ca",
         TLS_NODE_CALLS,
         TLS_NODE_ANSWERS,
         true,
         {"expired", "it ended TLS"}},
        {"a client without a certificate",
         NULL,
         "ca",
         "b.example",
         "b",
         NULL,
         TLS_CLIENT,
         TLS_DOOR,
         false,
         {NULL, NULL}},
        {"a door that asks",
         NULL,
         "ca",
         "b.example",
         "b",
         "ca",
         TLS_CLIENT,
         TLS_DOOR,
         false,
         {"it ended TLS", "it has shown no certificate"}},
        {"a client with a certificate",
         "client",
         "ca",
         "b.example",
         "b",
         "ca",
         TLS_CLIENT,
         TLS_DOOR,
         false,
         {NULL, NULL}},
        {"a client of another authority",
         "foreign",
         "ca",
         "b.example",
         "b",
         "ca",
         TLS_CLIENT,
         TLS_DOOR,
         false,
         {"it ended TLS", "issuer is unknown"}},
        {"a client at the door for nodes",
         "client",
         "ca",
         "b.example",
         "b",
         "ca",
         TLS_CLIENT,
         TLS_NODE_ANSWERS,
         false,
         {"it ended TLS", "another protocol"}},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct pair p;
        struct tls_identity *a = certs_identity(&certs, rows[i].caller, rows[i].caller_trusts),
                            *b = certs_identity(&certs, rows[i].answerer, rows[i].answerer_trusts);
        gnutls_global_set_time_function(rows[i].late ? in_two_days : time);
        meet(&p, a, rows[i].calls, rows[i].name, b, rows[i].answers);
        talk(&p, 4096);
        for (int k = 0; k < 2; k++) {
            const char *error = tls_channel_error(p.end[k]);
            if (rows[i].says[k] == NULL ? error[0] != '\0' || !tls_channel_ready(p.end[k])
                                        : !p.over[k] || strstr(error, rows[i].says[k]) == NULL)
                fail_msg("%s: side %d says '%s'", rows[i].about, k, error);
        }
        part(&p);
        tls_identity_unref(a);
        tls_identity_unref(b);
    }
    gnutls_global_set_time_function(time);
}

static void the_name_may_be_checked_later(void **state)
{
    (void)state;
    struct tls_identity *a = certs_identity(&certs, "a", "ca"), *b = certs_identity(&certs, "b", "ca");
    struct pair p;
    meet(&p, a, TLS_NODE_CALLS, NULL, b, TLS_NODE_ANSWERS);
    assert_false(tls_channel_names(p.end[1], "a.example"));
    talk(&p, 4096);
    assert_true(tls_channel_names(p.end[1], "a.example"));
    assert_true(tls_channel_names(p.end[1], "10.0.0.1"));
    assert_false(tls_channel_names(p.end[1], "b.example"));
    assert_true(tls_channel_names(p.end[0], "b.example"));
    assert_true(tls_channel_certificate(p.end[0]).size > 0);
    part(&p);
    tls_identity_unref(a);
    tls_identity_unref(b);
}

static void plain_text_is_recognised(void **state)
{
    (void)state;
    struct tls_identity *a = certs_identity(&certs, "a", "ca");
    static const char *const texts[] = {"ASNT", "HTTP/1.1 400", "\0\0\0\x10"};
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        struct tls_channel *c = tls_channel_new(a, TLS_NODE_CALLS, NULL);
        char out[64];
        assert_false(tls_channel_begins((uint8_t)texts[i][0]));
        assert_true(tls_channel_begins(tls_channel_output(c).base[0]));
        tls_channel_input(c, texts[i], 4);
        assert_int_equal(tls_channel_read(c, out, sizeof out), -1);
        assert_string_equal(tls_channel_error(c), "it speaks plain text, not TLS");
        tls_channel_free(c);
    }
    tls_identity_unref(a);
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test(text_of_any_size_arrives_in_pieces_of_any_size),
        cmocka_unit_test(what_is_on_its_way_stays_while_more_is_written),
        cmocka_unit_test(strangers_are_refused_with_a_sentence),
        cmocka_unit_test(the_name_may_be_checked_later),
        cmocka_unit_test(plain_text_is_recognised),
    };
    certs_make(&certs);
    certs_issue(&certs, "a", "a.example,10.0.0.1", "ca", 24);
    certs_issue(&certs, "b", "b.example,10.0.0.2", "ca", 24);
    certs_issue(&certs, "client", NULL, "ca", 24);
    certs_issue(&certs, "foreign", "b.example", "other", 24);
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    certs_remove(&certs);
    return failed;
}
