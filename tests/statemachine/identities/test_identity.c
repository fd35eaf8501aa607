/* Identities: what is refused, what a change changes, and that no two share a proof. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "common/codec/bytes.h"
#include "sm_harness.h"

#define HASH_A "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
#define HASH_B "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"

static void put(struct sm_harness *h, const char *args)
{
    if (sm_run(h, COMMAND_IDENTITY_PUT, args) != ASSENT_OK)
        fail_msg("%s: %s", args, sm_detail(h));
}

static void put_adds_and_what_is_left_out_stays(void **state)
{
    struct sm_harness *h = *state;
    struct sm_identity id;
    const uint64_t before = sm_identities_version(h->sm);
    put(h, "{'identity':'shop','grants':[{'namespace':'shop','role':'client'},{'role':'viewer'}],"
           "'tokenHash':'" HASH_A "'}");
    assert_true(sm_bool(h, "created"));
    assert_true(sm_identities_version(h->sm) != before);
    put(h, "{'identity':'shop','tokenHash':'" HASH_B "','subject':'CN=shop'}");
    assert_false(sm_bool(h, "created"));
    sm_reincarnate(h);
    assert_true(sm_identity_next(h->sm, bytes_of(""), &id));
    assert_true(bytes_equal(id.name, bytes_of("shop")) && bytes_equal(id.subject, bytes_of("CN=shop")));
    assert_int_equal(id.grants, 2);
    assert_int_equal(id.grant[0].role, ROLE_CLIENT);
    assert_false(id.grant[0].all);
    assert_true(bytes_equal(id.grant[0].ns, bytes_of("shop")));
    assert_true(!id.grant[1].all && id.grant[1].role == ROLE_VIEWER && id.grant[1].ns.size == 0);
    assert_int_equal(id.tokens, 2);
    assert_int_equal(id.token[0][31], 0xaa);
    assert_false(sm_identity_next(h->sm, bytes_of("shop"), &id));
    put(h, "{'identity':'shop','role':'operator'}"); /* in place of all grants */
    assert_int_equal(sm_ask(h, QUERY_IDENTITIES, "{'identity':'shop'}"), ASSENT_OK);
    assert_string_equal(sm_text(h, "role"), "operator");
    assert_int_equal(sm_count(h, "grants"), 0);
    assert_string_equal(sm_text(h, "tokens.1"), "bbbbbbbbbbbb");
    assert_null(strstr(sm_json(h), "bbbbbbbbbbbbb")); /* not the whole hash */
}

static void what_makes_no_sense_is_refused(void **state)
{
    static const struct {
        const char *args, *detail;
        int code;
    } rows[] = {
        {"'identity':'a b','role':'admin'", "identity: letters", ASSENT_INVALID},
        {"'identity':'a'", "role, grants", ASSENT_INVALID},
        {"'identity':'a','role':'root'", "role: viewer, client", ASSENT_INVALID},
        {"'identity':'a','role':'public'", "role: viewer, client", ASSENT_INVALID},
        {"'identity':'a','role':'Admin'", "role: viewer, client", ASSENT_INVALID},
        {"'identity':'a','grants':[{'namespace':'n','role':''}]", "role: viewer, client", ASSENT_INVALID},
        {"'identity':'a','role':'admin','tokenHash':'abc'", "tokenHash: the SHA-256", ASSENT_INVALID},
        {"'identity':'a','role':'admin','tokenHash':'" HASH_B "'", "another identity", ASSENT_EXISTS},
        {"'identity':'a','role':'admin','subject':'CN=old'", "another identity", ASSENT_EXISTS},
    };
    struct sm_harness *h = *state;
    put(h, "{'identity':'old','role':'viewer','tokenHash':'" HASH_B "','subject':'CN=old'}");
    const uint64_t before = sm_identities_version(h->sm);
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        char args[256];
        snprintf(args, sizeof(args), "{%s}", rows[i].args);
        if (sm_run(h, COMMAND_IDENTITY_PUT, args) != rows[i].code ||
            strstr(sm_detail(h), rows[i].detail) == NULL)
            fail_msg("%s: %s", args, sm_detail(h));
    }
    assert_int_equal(sm_identities_version(h->sm), before);
}

static void what_is_removed_may_be_given_to_another(void **state)
{
    struct sm_harness *h = *state;
    struct sm_identity id;
    put(h, "{'identity':'a','role':'viewer','tokenHash':'" HASH_A "','subject':'CN=a'}");
    put(h, "{'identity':'a','tokenHash':'" HASH_B "'}");
    assert_int_equal(sm_run(h, COMMAND_IDENTITY_REMOVE, "{'identity':'a','token':'cccccccccccc'}"),
                     ASSENT_NOT_FOUND);
    assert_int_equal(sm_run(h, COMMAND_IDENTITY_REMOVE, "{'identity':'a','token':'aaaaaaaaaaaa'}"),
                     ASSENT_OK);
    assert_true(sm_identity_next(h->sm, bytes_of(""), &id));
    assert_int_equal(id.tokens, 1);
    put(h, "{'identity':'b','role':'viewer','tokenHash':'" HASH_A "'}");
    assert_int_equal(sm_run(h, COMMAND_IDENTITY_REMOVE, "{'identity':'a'}"), ASSENT_OK);
    assert_int_equal(sm_run(h, COMMAND_IDENTITY_REMOVE, "{'identity':'a'}"), ASSENT_NOT_FOUND);
    put(h, "{'identity':'b','tokenHash':'" HASH_B "','subject':'CN=a'}");
    put(h, "{'identity':'b','subject':''}");
    put(h, "{'identity':'c','role':'viewer','subject':'CN=a'}");
    assert_int_equal(sm_ask(h, QUERY_IDENTITIES, "{'limit':1}"), ASSENT_OK);
    assert_string_equal(sm_text(h, "identities.0.identity"), "b");
    assert_string_equal(sm_text(h, "next"), "b");
    assert_int_equal(sm_ask(h, QUERY_IDENTITIES, "{'after':'b'}"), ASSENT_OK);
    assert_string_equal(sm_text(h, "identities.0.identity"), "c");
    assert_string_equal(sm_text(h, "next"), "");
}

static void an_identity_has_eight_tokens_at_most(void **state)
{
    struct sm_harness *h = *state;
    put(h, "{'identity':'a','role':'viewer'}");
    for (int i = 0; i < 9; i++) {
        char args[128], hash[65];
        snprintf(hash, sizeof(hash), "%064d", i);
        snprintf(args, sizeof(args), "{'identity':'a','tokenHash':'%s'}", hash);
        assert_int_equal(sm_run(h, COMMAND_IDENTITY_PUT, args), i < 8 ? ASSENT_OK : ASSENT_LIMIT);
    }
}

static void changes_are_on_record(void **state)
{
    struct sm_harness *h = *state;
    put(h, "{'identity':'a','role':'viewer','grants':[{'namespace':'shop','role':'client'}],'by':'ann',"
           "'reason':'new','tokenHash':'" HASH_A "'}");
    assert_int_equal(sm_run(h, COMMAND_IDENTITY_REMOVE, "{'identity':'a','token':'aaaaaaaaaaaa','by':'bob'}"),
                     ASSENT_OK);
    assert_int_equal(sm_run(h, COMMAND_IDENTITY_REMOVE, "{'identity':'a','by':'bob','reason':'left'}"),
                     ASSENT_OK);
    assert_int_equal(sm_ask(h, QUERY_AUDIT, "{}"), ASSENT_OK);
    assert_int_equal(sm_count(h, "acts"), 3);
    assert_string_equal(sm_text(h, "acts.0.act"), "identity_remove");
    assert_string_equal(sm_text(h, "acts.0.by"), "bob");
    assert_string_equal(sm_text(h, "acts.1.act"), "token_remove");
    assert_string_equal(sm_text(h, "acts.2.act"), "identity_put");
    assert_string_equal(sm_text(h, "acts.2.subject"), "a: viewer client@shop");
}

/* Who gives himself another's name does it by a token or a certificate of his own. */
static void tokens_and_certificates_are_on_record(void **state)
{
    struct sm_harness *h = *state;
    assert_int_equal(sm_run(h, COMMAND_FEATURE_LEVEL, "{'level':7}"), ASSENT_OK);
    put(h, "{'identity':'a','role':'viewer','tokenHash':'" HASH_A "'}");
    put(h, "{'identity':'a','tokenHash':'" HASH_B "','subject':'CN=a,O=Bank'}");
    put(h, "{'identity':'a','role':'client'}");
    put(h, "{'identity':'a','subject':''}");
    assert_int_equal(sm_run(h, COMMAND_IDENTITY_REMOVE, "{'identity':'a','token':'aaaaaaaaaaaa'}"),
                     ASSENT_OK);
    assert_int_equal(sm_ask(h, QUERY_AUDIT, "{}"), ASSENT_OK);
    assert_string_equal(sm_text(h, "acts.0.subject"), "a (token aaaaaaaaaaaa)");
    assert_string_equal(sm_text(h, "acts.1.subject"), "a (certificate none): client");
    assert_string_equal(sm_text(h, "acts.2.subject"), "a: client");
    assert_string_equal(sm_text(h, "acts.3.subject"),
                        "a (new token bbbbbbbbbbbb) (certificate CN=a,O=Bank): viewer");
    assert_string_equal(sm_text(h, "acts.4.subject"), "a (new token aaaaaaaaaaaa): viewer");
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, sm_harness_setup, sm_harness_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(put_adds_and_what_is_left_out_stays),
        TEST(what_makes_no_sense_is_refused),
        TEST(what_is_removed_may_be_given_to_another),
        TEST(an_identity_has_eight_tokens_at_most),
        TEST(changes_are_on_record),
        TEST(tokens_and_certificates_are_on_record),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
