/* Claims about grants, as rows, and about the tables of who may ask what. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "common/codec/bytes.h"
#include "node/api/http/routes.h"
#include "node/security/access/principal.h"

static const struct row {
    const char *grants; /* role@namespace, "*": all; "": the default one */
    struct need need;
    const char *ns;
    int answer;
    const char *why; /* part of the sentence */
} rows[] = {
    {NULL, {ROLE_PUBLIC, REACH_ANY}, "", ASSENT_OK, NULL},
    {NULL, {ROLE_VIEWER, REACH_ANY}, "", ASSENT_UNAUTHENTICATED, "log in"},
    {"", {ROLE_PUBLIC, REACH_ANY}, "", ASSENT_OK, NULL},
    {"", {ROLE_VIEWER, REACH_ANY}, "", ASSENT_FORBIDDEN, "role viewer"},
    {"client@*", {ROLE_VIEWER, REACH_NAMESPACE}, "shop", ASSENT_OK, NULL},
    {"client@*", {ROLE_CLIENT, REACH_NAMESPACE}, "shop", ASSENT_OK, NULL},
    {"client@*", {ROLE_CLIENT, REACH_CLUSTER}, "shop", ASSENT_OK, NULL},
    {"client@*",
     {ROLE_OPERATOR, REACH_NAMESPACE},
     "shop",
     ASSENT_FORBIDDEN,
     "role operator for namespace shop"},
    {"client@*",
     {ROLE_OPERATOR, REACH_NAMESPACE},
     "",
     ASSENT_FORBIDDEN,
     "operator for the default namespace"},
    {"client@shop", {ROLE_CLIENT, REACH_NAMESPACE}, "shop", ASSENT_OK, NULL},
    {"client@shop",
     {ROLE_CLIENT, REACH_NAMESPACE},
     "shop2",
     ASSENT_FORBIDDEN,
     "role client for namespace shop2"},
    {"client@shop", {ROLE_CLIENT, REACH_NAMESPACE}, "sho", ASSENT_FORBIDDEN, "role client"},
    {"client@shop", {ROLE_CLIENT, REACH_NAMESPACE}, "", ASSENT_FORBIDDEN, "role client"},
    {"client@shop", {ROLE_CLIENT, REACH_CLUSTER}, "shop", ASSENT_FORBIDDEN, "role client for all namespaces"},
    {"client@shop", {ROLE_CLIENT, REACH_ANY}, "shop2", ASSENT_OK, NULL},
    {"client@", {ROLE_CLIENT, REACH_NAMESPACE}, "", ASSENT_OK, NULL},
    {"client@", {ROLE_CLIENT, REACH_NAMESPACE}, "shop", ASSENT_FORBIDDEN, "role client"},
    {"viewer@* operator@shop", {ROLE_OPERATOR, REACH_NAMESPACE}, "shop", ASSENT_OK, NULL},
    {"viewer@* operator@shop", {ROLE_OPERATOR, REACH_CLUSTER}, "shop", ASSENT_FORBIDDEN, "operator"},
    {"viewer@* operator@shop", {ROLE_VIEWER, REACH_CLUSTER}, "", ASSENT_OK, NULL},
    {"admin@*", {ROLE_ADMIN, REACH_CLUSTER}, "", ASSENT_OK, NULL},
    {"admin@*", {ROLE_UNSET, REACH_ANY}, "", ASSENT_FORBIDDEN, "own nodes"},
};

static void principal_of(const char *grants, struct principal *p)
{
    char words[128], *save = NULL;
    *p = (struct principal){.known = grants != NULL, .name = "bob"};
    snprintf(words, sizeof words, "%s", grants != NULL ? grants : "");
    for (char *word = strtok_r(words, " ", &save); word != NULL; word = strtok_r(NULL, " ", &save)) {
        char *at = strchr(word, '@');
        *at = 0;
        enum role role = role_by_name(bytes_of(word));
        assert_int_not_equal(role, ROLE_UNSET);
        assert_true(principal_grant(p, role, strcmp(at + 1, "*") == 0,
                                    bytes_of(strcmp(at + 1, "*") == 0 ? "" : at + 1)));
    }
}

static void each_row_is_judged_as_written(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct row *row = &rows[i];
        struct principal p;
        char why[256] = "";
        principal_of(row->grants, &p);
        int answer = principal_may(&p, row->need, bytes_of(row->ns), why, sizeof why);
        if (answer != row->answer || (row->why != NULL && strstr(why, row->why) == NULL))
            fail_msg("row %zu (%s): %s, %s", i, row->grants, assent_error_name(answer), why);
    }
}

static void nobody_is_all_powerful_but_the_anonymous_one_of_insecure(void **state)
{
    (void)state;
    struct principal p = {.anonymous = true};
    char why[256];
    assert_int_equal(
        principal_may(&p, (struct need){ROLE_ADMIN, REACH_CLUSTER}, bytes_of("x"), why, sizeof why),
        ASSENT_OK);
    assert_int_equal(principal_role(&p, REACH_CLUSTER, bytes_of("")), ROLE_ADMIN);
}

/* Of the namespace that the query names, not of another one. */
static void sealed_texts_open_for_clients_only(void **state)
{
    static const struct {
        enum role role;
        const char *ns;
        bool sees;
    } readers[] = {
        {ROLE_VIEWER, "shop", false},
        {ROLE_CLIENT, "shop", true},
        {ROLE_OPERATOR, "shop", true},
        {ROLE_ADMIN, "bank", false},
    };
    (void)state;
    for (size_t i = 0; i < sizeof readers / sizeof readers[0]; i++) {
        struct command_session session = {.kind = SESSION_NONE, .ns = bytes_of("shop")};
        struct principal p = {.known = true};
        struct codec_writer w;
        codec_writer_init(&w);
        command_begin(&w, QUERY_TXN, &session, 1);
        codec_cstr(&w, "t");
        principal_grant(&p, readers[i].role, false, bytes_of(readers[i].ns));
        assert_int_equal(principal_sees_sealed(&p, codec_written(&w), true), readers[i].sees);
        codec_writer_close(&w);
    }
}

/* Nothing can be asked for of which nobody has said who may. */
static void every_row_names_a_role(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < routes_n; i++)
        if (route_needs(&routes[i]).role == ROLE_UNSET)
            fail_msg("no role for %s %s", routes[i].method, routes[i].pattern);
    for (uint32_t type = 0; type < COMMAND_NR; type++) {
        const struct schema *schema = command_schema(type);
        if (schema != NULL && (schema->needs.role == ROLE_UNSET) != schema->internal)
            fail_msg("no role for command %s, or one that nobody uses", schema->name);
    }
    for (uint32_t type = 0; type < QUERY_NR; type++)
        if (query_schema(type) != NULL && query_schema(type)->needs.role < ROLE_VIEWER)
            fail_msg("no role for query %s", query_schema(type)->name);
    for (uint32_t special = SPECIAL_TSO; special <= SPECIAL_PARTICIPANTS; special++)
        assert_true(leader_call_needs(special).role >= ROLE_VIEWER);
    assert_int_equal(leader_call_needs(SPECIAL_PARTICIPANTS + 1).role, ROLE_UNSET);
    assert_int_equal(leader_call_needs(0).role, ROLE_UNSET);
}

/* Whoever changes something has logged in: a body is refused by the head of its request alone. */
static void what_is_open_to_everybody_takes_no_body(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < routes_n; i++)
        if (route_needs(&routes[i]).role == ROLE_PUBLIC)
            assert_false(route_has_body(&routes[i]));
}

/* As one node tells another; what is cut or goes on is no principal. */
static void a_principal_travels_whole(void **state)
{
    (void)state;
    struct principal p, copy;
    uint8_t room[PRINCIPAL_BYTES_MAX];
    uint64_t applied;
    principal_of("viewer@* operator@shop client@", &p);
    p.stored = true;
    memset(p.proof, 7, sizeof p.proof);
    const size_t size = principal_write(&p, UINT64_C(0x0102030405060708), room);
    assert_true(principal_read((struct assent_bytes){room, size}, &copy, &applied));
    assert_int_equal(applied, UINT64_C(0x0102030405060708));
    assert_string_equal(copy.name, "bob");
    assert_true(copy.known && copy.stored && !copy.anonymous && copy.grants == 3);
    assert_memory_equal(copy.proof, p.proof, sizeof p.proof);
    assert_int_equal(principal_role(&copy, REACH_NAMESPACE, bytes_of("shop")), ROLE_OPERATOR);
    assert_int_equal(principal_role(&copy, REACH_CLUSTER, bytes_of("shop")), ROLE_VIEWER);
    for (size_t cut = 0; cut < size; cut++)
        assert_false(principal_read((struct assent_bytes){room, cut}, &copy, &applied));
    assert_false(principal_read((struct assent_bytes){room, size + 1}, &copy, &applied));
}

#define BYTES(text) ((struct assent_bytes){(const uint8_t *)(text), sizeof(text) - 1})

/* What a command needs is read from its head; whoever writes it in another way than clients do gets
 * no further. */
static void the_head_of_a_command_tells_what_it_needs(void **state)
{
    (void)state;
    static const struct {
        struct assent_bytes bytes;
        bool query;
        enum role role;
        enum reach reach;
        const char *ns;
    } heads[] = {
        {BYTES("\x01\x93\x30\xc0\x90"), false, ROLE_CLIENT, REACH_NAMESPACE, ""}, /* txn_begin */
        {BYTES("\x01\x94\x30\xc0\xa4shop\x90"), false, ROLE_CLIENT, REACH_NAMESPACE, "shop"},
        {BYTES("\x01\x94\x30\xc0\xd9\x04shop\x90"), false, ROLE_CLIENT, REACH_NAMESPACE, "shop"},
        {BYTES("\x01\x94\x30\xc0\xda\x00\x04shop\x90"), false, ROLE_UNSET, REACH_CLUSTER, ""},
        {BYTES("\x01\x93\xcc\x30\xc0\x90"), false, ROLE_CLIENT, REACH_NAMESPACE, ""},
        {BYTES("\x01\x93\xcd\x00\x30\xc0\x90"), false, ROLE_UNSET, REACH_CLUSTER, ""},
        {BYTES("\x01\x93\x01\xc0\x90"), false, ROLE_UNSET, REACH_CLUSTER, ""}, /* a tick is the cluster's */
        {BYTES("\x01\x93\x49\xa1k\x90"), false, ROLE_OPERATOR, REACH_CLUSTER, ""}, /* settings_put */
        {BYTES("\x01\x93\x33\xc0\x90"), true, ROLE_VIEWER, REACH_NAMESPACE, ""},   /* txn_counts */
        {BYTES("\x01\x93\x33\xc0\x91\xc2"), true, ROLE_VIEWER, REACH_NAMESPACE, ""},
        {BYTES("\x01\x93\x33\xc0\x91\xc3"), true, ROLE_VIEWER, REACH_CLUSTER, ""}, /* all=true */
        {BYTES("\x01\x93\x33\xc0\xdc\x00\x01\xc3"), true, ROLE_VIEWER, REACH_CLUSTER, ""},
        {BYTES("\x01\x93\x33"), true, ROLE_UNSET, REACH_CLUSTER, ""},
        {BYTES("\x02\x93\x33\xc0\x90"), true, ROLE_UNSET, REACH_CLUSTER, ""},
        {BYTES(""), true, ROLE_UNSET, REACH_CLUSTER, ""},
    };
    for (size_t i = 0; i < sizeof heads / sizeof heads[0]; i++) {
        struct assent_bytes ns;
        struct need need = command_needs(heads[i].bytes, heads[i].query, &ns);
        if (need.role != heads[i].role || need.reach != heads[i].reach ||
            !bytes_equal(ns, bytes_of(heads[i].ns)))
            fail_msg("row %zu: role %s, reach %d, namespace %.*s", i, role_name(need.role), need.reach,
                     (int)ns.size, (const char *)ns.base);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_row_is_judged_as_written),
        cmocka_unit_test(nobody_is_all_powerful_but_the_anonymous_one_of_insecure),
        cmocka_unit_test(sealed_texts_open_for_clients_only),
        cmocka_unit_test(every_row_names_a_role),
        cmocka_unit_test(what_is_open_to_everybody_takes_no_body),
        cmocka_unit_test(a_principal_travels_whole),
        cmocka_unit_test(the_head_of_a_command_tells_what_it_needs),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
