/* Named parameters in SQL, and their values out of a JSON payload. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "node/databases/named.h"
#include "node/databases/names.h"
#include "node/databases/payload.h"

/* The statement with placeholders, then the names: "a = $1|x". */
static const char *parsed(const char *sql, struct named_rules rules)
{
    static char out[4096];
    struct text text;
    struct named named;
    text_init(&text, 2048);
    const char *error = named_parse(&text, &named, bytes_of(sql), &rules);
    int n = snprintf(out, sizeof out, "%.*s", (int)text.size, text.base != NULL ? text.base : "");
    for (uint32_t i = 0; i < named.n; i++)
        n += snprintf(out + n, sizeof out - (size_t)n, "|%.*s", (int)named.name[i].size,
                      (const char *)named.name[i].base);
    text_close(&text);
    return error != NULL ? error : out;
}

#define ENDS  "a statement may not begin or end a transaction"
#define NAMES "parameters of statements have names: write :name"

static void parameters_are_found_and_nothing_else(void **state)
{
    (void)state;
    static const struct {
        const char *sql, *postgresql, *mariadb;
    } rows[] = {
        {"set a = a - :n where b = :from and a >= :n", "set a = a - $1 where b = $2 and a >= $3|n|from|n",
         "set a = a - ? where b = ? and a >= ?|n|from|n"},
        {"':a' \":b\" :c", "':a' \":b\" $1|c", "':a' \":b\" ?|c"},
        {"'it''s :a' :b", "'it''s :a' $1|b", "'it''s :a' ?|b"},
        {"'\\' :a ' :b", "'\\' $1 ' :b|a", "'\\' :a ' ?|b"},
        {"E'\\' :a ' :b", "E'\\' :a ' $1|b", "E'\\' :a ' ?|b"},
        {"-- :a\n:b --:c", "-- :a\n$1 --:c|b", "-- :a\n? --?|b|c"},
        {"/* :a /* :b */ :c */ :d", "/* :a /* :b */ :c */ $1|d", "/* :a /* :b */ ? */ ?|c|d"},
        {"$$ :a $$ :b", "$$ :a $$ $1|b", "$$ ? $$ ?|a|b"},
        {"$x$ :a $$ $x$ :b", "$x$ :a $$ $x$ $1|b", "$x$ ? $$ $x$ ?|a|b"},
        {":a::numeric", "$1::numeric|a", "?::numeric|a"},
        {"a::text :b", "a::text $1|b", "a::text ?|b"},
        {"@x := :a", "@x := $1|a", "@x := ?|a"},
        {"limit:a", "limit $1|a", "limit ?|a"},
        {"a[1 : 2]", "a[1 : 2]", "a[1 : 2]"},
        {"`:a` # :b\n:c", "`$1` # $2\n$3|a|b|c", "`:a` # :b\n?|c"},
        {"a = $1", NAMES, "a = $1"},
        {"a ? 'b'", "a ? 'b'", NAMES},
        {"commit", ENDS, ENDS},
        {" /* x */ Rollback", ENDS, ENDS},
        {"update commit", "update commit", "update commit"},
        {"'open :a", "'open :a", "'open :a"},
        {"", "", ""},
        {":", ":", ":"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        assert_string_equal(parsed(rows[i].sql, (struct named_rules){.postgresql = true}),
                            rows[i].postgresql);
        assert_string_equal(parsed(rows[i].sql, (struct named_rules){.backslashes = true}), rows[i].mariadb);
    }
}

/* Pieces of known kind in any order: exactly the parameters among them are found. */
static void any_order_of_pieces_has_its_parameters(void **state)
{
    (void)state;
    static const char *const quoted[] = {"':q'",   "\":q\"", "/* :q */", "-- :q\n", "::q",
                                         "''':q'", "':q'''", "= 7",      "/* ' */", "-- '\n"};
    static const char *const postgresql[] = {"$$:q'$$", "$t$:q$$$t$", "E'\\':q'", "/*/*:q*/:q*/"};
    static const char *const mariadb[] = {"`:q`", "#:q'\n", "'\\':q'", "\"\\\":q\""};
    unsigned seed = 20261218;
    for (int run = 0; run < 20000; run++) {
        char sql[512] = "select", names[512] = "";
        bool pg = run % 2 == 0;
        int n = 1 + rand_r(&seed) % 12, size = 6, named = 0;
        for (int i = 0; i < n; i++) {
            int kind = rand_r(&seed) % 18;
            char piece[32];
            snprintf(piece, sizeof piece, ":p%d", i);
            const char *const *own = pg ? postgresql : mariadb;
            const char *text = piece;
            if (kind < 10)
                text = quoted[kind];
            else if (kind < 14)
                text = own[kind - 10];
            size += snprintf(sql + size, sizeof sql - (size_t)size, " %s", text);
            if (text == piece)
                named += snprintf(names + named, sizeof names - (size_t)named, "|%s", piece + 1);
        }
        const char *out = parsed(sql, (struct named_rules){.postgresql = pg, .backslashes = !pg});
        const char *bar = strchr(out, '|');
        if (strcmp(bar != NULL ? bar : "", names) != 0)
            fail_msg("run %d: %s\ngives %s\nnot %s", run, sql, out, names);
    }
}

static const char *value(const char *payload, const char *name)
{
    static char out[CONN_ERROR_BYTES_MAX];
    static const char *const types[] = {"null", "text", "number", "boolean"};
    struct conn_value v;
    char error[CONN_ERROR_BYTES_MAX];
    if (!payload_value(bytes_of(payload), bytes_of(name), &v, error)) {
        snprintf(out, sizeof out, "%s", error);
        return out;
    }
    snprintf(out, sizeof out, "%s %.*s", types[v.type], (int)v.text.size,
             v.text.base != NULL ? (const char *)v.text.base : "");
    payload_free(&v);
    return out;
}

static void values_keep_every_digit(void **state)
{
    (void)state;
    static const struct {
        const char *json, *value;
    } rows[] = {
        {"12345678901234567890.123456789012345678", "number 12345678901234567890.123456789012345678"},
        {"0.10", "number 0.10"},
        {"-0", "number -0"},
        {"1e3", "number 1000"},
        {"1.25E+1", "number 12.5"},
        {"0.5e1", "number 5"},
        {"-1.5e-3", "number -0.0015"},
        {"100e-2", "number 1.00"},
        {"12e-1", "number 1.2"},
        {"0e0", "number 0"},
        {"1e401", "the payload's member \"a\" is too large a number"},
        {"true", "boolean true"},
        {"null", "null "},
        {"\"o'\\\\ \\u00e9\"", "text o'\\ \xc3\xa9"},
        {"\"a\\u0000b\"", "the payload's member \"a\" is no text that a database takes"},
        {"{\"b\": [1.0]}", "text {\"b\": [1.0]}"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char payload[256];
        snprintf(payload, sizeof payload, " {\"x\": {\"a\": 1}, \"a\" : %s , \"b\": 2}", rows[i].json);
        assert_string_equal(value(payload, "a"), rows[i].value);
    }
}

static void a_missing_member_is_named(void **state)
{
    (void)state;
    static const char *const payloads[] = {"{}",    "{\"b\": {\"a\": 1}}", "[\"a\", 1]", "",
                                           "\"a\"", "{\"A\": 1}"};
    for (size_t i = 0; i < sizeof payloads / sizeof payloads[0]; i++)
        assert_string_equal(value(payloads[i], "a"), "the payload has no member \"a\"");
    assert_string_equal(value("{\"a\": 1, \"\\u0061\": 2}", "a"), "number 2");
}

/* A payload may be any text, and numbers are written into MariaDB's statements as they are. */
static void a_value_that_is_not_json_is_refused(void **state)
{
    (void)state;
    static const char *const payloads[] = {"{\"a\": 1+1}", "{\"a\": 1;select/**/2}", "{\"a\": -}",
                                           "{\"a\": tea}", "{\"a\": none}",          "{\"a\":"};
    for (size_t i = 0; i < sizeof payloads / sizeof payloads[0]; i++)
        assert_string_equal(value(payloads[i], "a"), "the payload's member \"a\" is not valid JSON");
}

static void behind_a_pooler_settings_are_local(void **state)
{
    (void)state;
    static const char *const rows[][2] = {
        {"set work_mem = 64", "set local  work_mem = 64"},
        {"SET /* a */ SESSION role x", "SET local  role x"},
        {"set session authorization x", "set local  session authorization x"},
        {"set session.user_id = 1", "set local  session.user_id = 1"},
        {"set localized = 1", "set local  localized = 1"},
        {"set local a = 1", "set local a = 1"},
        {"set constraints all deferred", "set constraints all deferred"},
        {"update t set a = 1", "update t set a = 1"},
        {"set", "set local "},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        assert_string_equal(parsed(rows[i][0], (struct named_rules){.postgresql = true, .pooled = true}),
                            rows[i][1]);
        assert_string_equal(parsed(rows[i][0], (struct named_rules){.postgresql = true}), rows[i][0]);
    }
}

static void the_name_of_a_statement_depends_on_its_text_only(void **state)
{
    (void)state;
    static struct names a, b;
    const int debit = names_place(&a, "debit"), credit = names_place(&a, "credit");
    assert_string_equal(b.name[names_place(&b, "credit")], a.name[credit]);
    assert_string_equal(b.name[names_place(&b, "debit")], a.name[debit]);
    assert_string_not_equal(a.name[debit], a.name[credit]);
    names_forget(&a);
    names_forget(&b);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(parameters_are_found_and_nothing_else),
        cmocka_unit_test(any_order_of_pieces_has_its_parameters),
        cmocka_unit_test(values_keep_every_digit),
        cmocka_unit_test(a_missing_member_is_named),
        cmocka_unit_test(a_value_that_is_not_json_is_refused),
        cmocka_unit_test(behind_a_pooler_settings_are_local),
        cmocka_unit_test(the_name_of_a_statement_depends_on_its_text_only),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
