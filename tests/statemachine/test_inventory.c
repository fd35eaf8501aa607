/* What there is of clocks, versions and sequences: their lists, page by page, and their end. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "common/codec/bytes.h"
#include "sm_harness.h"
#include "statemachine/clocks/domain.h"
#include "statemachine/restore_state.h"

#define ok(type, args)     assert_int_equal(sm_run(h, type, args), ASSENT_OK)
#define asked(query, args) assert_int_equal(sm_ask(h, query, args), ASSENT_OK)

static void make_all(struct sm_harness *h)
{
    static const char *const names[] = {"b", "a", "ab", "a b"}; /* one begins as another */
    char args[160];
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        snprintf(args, sizeof args, "{'clock':'%s','count':%zu}", names[i], i + 1);
        ok(COMMAND_LAMPORT_TICK, args);
        snprintf(args, sizeof args, "{'name':'%s','count':%zu}", names[i], i + 1);
        ok(COMMAND_SEQUENCE_NEXT, args);
        for (int k = 0; k < 3; k++) {
            snprintf(args, sizeof args, "{'clock':'%s','node':'m%d'}", names[i], k);
            ok(COMMAND_VECTOR_TICK, args);
            snprintf(args, sizeof args, "{'object':'%s','node':'m%d','value':%d}", names[i], k, k);
            ok(COMMAND_VERSION_INCREMENT, args);
        }
        snprintf(args, sizeof args, "{'clock':'%s','node':'m2'}", names[i]);
        ok(COMMAND_VECTOR_RETIRE, args);
    }
}

static const char *const kinds[] = {"lamport", "vector", "version", "sequence"};
#define KINDS (sizeof kinds / sizeof kinds[0])

static void each_name_is_listed_once(void **state)
{
    struct sm_harness *h = *state;
    char args[200];
    make_all(h);
    for (size_t i = 0; i < KINDS; i++) {
        char seen[64] = "", after[32] = "";
        do {
            snprintf(args, sizeof args, "{'kind':'%s','limit':1%s%s%s}", kinds[i],
                     after[0] ? ",'after':'" : "", after, after[0] ? "'" : "");
            asked(QUERY_INVENTORY, args);
            assert_int_equal(sm_count(h, "names"), 1);
            snprintf(seen + strlen(seen), sizeof seen - strlen(seen), "%s;", sm_text(h, "names.0.name"));
            snprintf(after, sizeof after, "%s", sm_text(h, "next"));
        } while (after[0] != '\0');
        assert_string_equal(seen, "a;a b;ab;b;");
        snprintf(args, sizeof args, "{'kind':'%s','prefix':'a'}", kinds[i]);
        asked(QUERY_INVENTORY, args);
        assert_int_equal(sm_count(h, "names"), 3);
        assert_string_equal(sm_text(h, "next"), "");
    }
    asked(QUERY_INVENTORY, "{'kind':'lamport'}");
    assert_int_equal(sm_uint(h, "names.1.value"), 4);
    assert_int_equal(sm_ask(h, QUERY_INVENTORY, "{'kind':'tso'}"), ASSENT_INVALID);
    assert_int_equal(sm_ask(h, QUERY_INVENTORY, "{'kind':'vector','limit':0}"), ASSENT_INVALID);
}

static void what_is_removed_begins_anew_and_nothing_else_is_touched(void **state)
{
    struct sm_harness *h = *state;
    char args[200];
    make_all(h);
    for (size_t i = 0; i < KINDS; i++) {
        snprintf(args, sizeof args, "{'kind':'%s','name':'a','by':'ann','reason':'old'}", kinds[i]);
        ok(COMMAND_INVENTORY_REMOVE, args);
        assert_int_equal(sm_run(h, COMMAND_INVENTORY_REMOVE, args), ASSENT_NOT_FOUND);
        snprintf(args, sizeof args, "{'kind':'%s'}", kinds[i]);
        asked(QUERY_INVENTORY, args);
        assert_string_equal(sm_text(h, "names.0.name"), "a b");
        assert_int_equal(sm_count(h, "names"), 3);
    }
    sm_reincarnate(h);
    asked(QUERY_AUDIT, "{}");
    assert_int_equal(sm_count(h, "acts"), KINDS);
    assert_string_equal(sm_text(h, "acts.3.subject"), "lamport a");
    assert_int_equal(sm_ask(h, QUERY_VECTOR, "{'clock':'a'}"), ASSENT_NOT_FOUND);
    assert_int_equal(sm_ask(h, QUERY_VERSION, "{'object':'a'}"), ASSENT_NOT_FOUND);
    ok(COMMAND_SEQUENCE_NEXT, "{'name':'a'}");
    assert_int_equal(sm_uint(h, "first"), 1);
    ok(COMMAND_VECTOR_TICK, "{'clock':'a','node':'m2'}"); /* retired in the one that is gone */
    assert_int_equal(sm_uint(h, "epoch"), 0);
    ok(COMMAND_VERSION_INCREMENT, "{'object':'a','node':'m0','value':9}");
    asked(QUERY_VERSION_HISTORY, "{'object':'a'}");
    assert_int_equal(sm_uint(h, "recorded"), 1);
    asked(QUERY_VERSION_HISTORY, "{'object':'a b'}");
    assert_int_equal(sm_uint(h, "recorded"), 3);
}

/* Events are stamped by it, so it never goes back. */
static void the_clock_of_events_stays(void **state)
{
    struct sm_harness *h = *state;
    ok(COMMAND_LAMPORT_TICK, "{}");
    assert_int_equal(sm_run(h, COMMAND_INVENTORY_REMOVE, "{'kind':'lamport','name':'default'}"),
                     ASSENT_CONFLICT);
    ok(COMMAND_SEQUENCE_NEXT, "{'name':'default'}");
    ok(COMMAND_INVENTORY_REMOVE, "{'kind':'sequence','name':'default'}");
}

static void begin_incarnation(struct sm_harness *h, unsigned level, uint64_t incarnation)
{
    char args[160];
    snprintf(args, sizeof args, "{'level':%u,'draw':9,'cluster':8,'incarnation':%llu,'wallUs':7}", level,
             (unsigned long long)incarnation);
    ok(COMMAND_FEATURE_LEVEL, args);
}

static void held_counters_wait_until_all_pages_are_advanced(void **state)
{
    struct sm_harness *h = *state;
    char args[200], after[32];
    begin_incarnation(h, LEVEL_RELEASE_0_6 - 1, 1);
    make_all(h);
    for (int i = 0; i < 1200; i++) {
        snprintf(args, sizeof args, "{'name':'s%d'}", i);
        ok(COMMAND_SEQUENCE_NEXT, args);
    }
    ok(COMMAND_LAMPORT_SYNC, "{'clock':'full','received':9223372036854775800}");
    assert_int_equal(sm_run(h, COMMAND_CLOCKS_ADVANCE, "{}"), ASSENT_CONFLICT);
    begin_incarnation(h, LEVEL_RELEASE_0_6 - 1, 2);
    assert_int_equal(sm_load_counter_status(h->sm), SM_COUNTERS_STALE);
    ok(COMMAND_SEQUENCE_NEXT, "{'name':'b'}");
    sm_advance(h, 3600000);
    begin_incarnation(h, LEVEL_NEWEST, 3);
    ok(COMMAND_NAMESPACE_CONFIRM, "{'all':true}");
    assert_int_equal(sm_run(h, COMMAND_CLOCKS_ADVANCE, "{'after':'9'}"), ASSENT_INVALID);
    ok(COMMAND_CLOCKS_ADVANCE, "{}");
    assert_int_equal(sm_uint(h, "margin"), 136000000); /* a power of ten, and an hour at 10,000 a second */
    assert_int_equal(sm_uint(h, "sequences"), 1000);
    snprintf(after, sizeof after, "%s", sm_text(h, "next"));
    assert_int_equal(sm_run(h, COMMAND_SEQUENCE_NEXT, "{'name':'new'}"), ASSENT_CONFLICT);
    assert_int_equal(sm_run(h, COMMAND_LAMPORT_TICK, "{}"), ASSENT_CONFLICT);
    assert_int_equal(sm_run(h, COMMAND_VECTOR_TICK, "{'clock':'a','node':'m0'}"), ASSENT_CONFLICT);
    snprintf(args, sizeof args, "{'after':'%s'}", after);
    ok(COMMAND_CLOCKS_ADVANCE, args);
    assert_int_equal(sm_uint(h, "sequences"), 204);
    assert_int_equal(sm_uint(h, "lamportClocks"), 5);
    assert_int_equal(sm_uint(h, "vectorClocks"), 4);
    assert_string_equal(sm_text(h, "next"), "");
    assert_int_equal(sm_load_counter_status(h->sm), SM_COUNTERS_CURRENT);
    ok(COMMAND_SEQUENCE_NEXT, "{'name':'b'}");
    assert_int_equal(sm_uint(h, "first"), 136000003);
    ok(COMMAND_SEQUENCE_NEXT, "{'name':'s999'}");
    assert_int_equal(sm_uint(h, "first"), 136000002);
    assert_int_equal(sm_run(h, COMMAND_LAMPORT_TICK, "{'clock':'full'}"), ASSENT_OVERFLOW);
    ok(COMMAND_LAMPORT_TICK, "{'clock':'a b'}");
    assert_int_equal(sm_uint(h, "value"), 136000005);
    ok(COMMAND_VECTOR_TICK, "{'clock':'ab','node':'m1'}");
    assert_int_equal(sm_uint(h, "vector.m1"), 136000002);
    assert_int_equal(sm_run(h, COMMAND_CLOCKS_ADVANCE, "{}"), ASSENT_CONFLICT);
}

static void retire_new_member(struct sm_harness *h, unsigned number)
{
    char args[64];
    snprintf(args, sizeof args, "{'clock':'v','node':'n%u'}", number);
    ok(COMMAND_VECTOR_JOIN, args);
    ok(COMMAND_VECTOR_RETIRE, args);
}

static int compare_with_epoch(struct sm_harness *h, unsigned epoch)
{
    char args[64];
    snprintf(args, sizeof args, "{'clock':'v','a':{'m':1},'epochA':%u}", epoch);
    return sm_ask(h, QUERY_VECTOR_COMPARE, args);
}

/* The backup is in epoch 1, and the lost cluster has reached epoch 2. */
static void retire_around_restore(struct sm_harness *h, unsigned level)
{
    begin_incarnation(h, level, 1);
    ok(COMMAND_VECTOR_TICK, "{'clock':'v','node':'m'}");
    retire_new_member(h, 0);
    begin_incarnation(h, level, 2);
    ok(COMMAND_CLOCKS_ADVANCE, "{'margin':100}");
    ok(COMMAND_VECTOR_TICK, "{'clock':'v','node':'m'}");
    assert_int_equal(sm_uint(h, "epoch"), 1);
    sm_reincarnate(h);
    retire_new_member(h, 1);
}

static void a_lost_epoch_is_not_used_again(void **state)
{
    struct sm_harness *h = *state;
    retire_around_restore(h, 25);
    assert_int_equal(sm_uint(h, "epoch"), 102);
    assert_int_equal(compare_with_epoch(h, 2), ASSENT_EPOCH_FORGOTTEN);
    assert_int_equal(sm_ask(h, QUERY_VECTOR_COMPARE, "{'clock':'v','a':{},'epochA':0,'b':{},'epochB':2}"),
                     ASSENT_EPOCH_FORGOTTEN);
    for (unsigned i = 2; i < DOMAIN_EPOCHS_KEPT; i++)
        retire_new_member(h, i);
    assert_int_equal(compare_with_epoch(h, 0), ASSENT_OK);
    assert_string_equal(sm_text(h, "order"), "BEFORE");
    retire_new_member(h, DOMAIN_EPOCHS_KEPT);
    assert_int_equal(compare_with_epoch(h, 0), ASSENT_EPOCH_FORGOTTEN);
    assert_int_equal(compare_with_epoch(h, 1), ASSENT_OK);
    retire_new_member(h, DOMAIN_EPOCHS_KEPT + 1);
    assert_int_equal(compare_with_epoch(h, 1), ASSENT_EPOCH_FORGOTTEN);
    assert_int_equal(compare_with_epoch(h, 102), ASSENT_OK);
}

static void below_level_25_it_is(void **state)
{
    retire_around_restore(*state, 24);
    assert_int_equal(sm_uint(*state, "epoch"), 2);
}

static void select_namespace(struct sm_harness *h, const char *ns)
{
    h->session.ns = bytes_of(ns);
}

/* Uses the one of each kind with this name, and expects it to be the use with this number. */
static void use_all(struct sm_harness *h, const char *name, const char *more, uint64_t number)
{
    char args[200];
    snprintf(args, sizeof args, "{'name':'%s'%s}", name, more);
    ok(COMMAND_SEQUENCE_NEXT, args);
    assert_int_equal(sm_uint(h, "first"), number);
    assert_string_equal(sm_text(h, "name"), name);
    snprintf(args, sizeof args, "{'clock':'%s'%s}", name, more);
    ok(COMMAND_LAMPORT_TICK, args);
    assert_int_equal(sm_uint(h, "value"), number);
    assert_string_equal(sm_text(h, "clock"), name);
    snprintf(args, sizeof args, "{'clock':'%s','node':'n'%s}", name, more);
    ok(COMMAND_VECTOR_TICK, args);
    assert_int_equal(sm_uint(h, "vector.n"), number);
    assert_string_equal(sm_text(h, "clock"), name);
    snprintf(args, sizeof args, "{'object':'%s','node':'n','value':7%s}", name, more);
    ok(COMMAND_VERSION_INCREMENT, args);
    assert_int_equal(sm_uint(h, "dot.n"), number);
    assert_string_equal(sm_text(h, "object"), name);
}

static uint64_t count_stored_bytes(struct sm_harness *h, const char *ns)
{
    select_namespace(h, ns);
    asked(QUERY_QUOTA, "{}");
    return sm_uint(h, "usage.storedBytes");
}

static void upgrade_with_shared_ones(struct sm_harness *h)
{
    begin_incarnation(h, LEVEL_NAMESPACE_CLOCKS - 1, 1);
    select_namespace(h, "north");
    use_all(h, "old", "", 1);
    select_namespace(h, "south");
    use_all(h, "old", "", 2);
    begin_incarnation(h, LEVEL_NAMESPACE_CLOCKS, 1);
}

static void new_ones_belong_to_their_namespace(void **state)
{
    static const char *const namespaces[] = {"", "north", "old"};
    struct sm_harness *h = *state;
    char args[100];
    upgrade_with_shared_ones(h);
    for (uint64_t i = 0; i < 6; i++) {
        select_namespace(h, namespaces[i % 3]);
        use_all(h, "old", "", 3 + i);
        use_all(h, "new", ",'confined':true", 1 + i / 3);
        use_all(h, "young", "", 1 + i / 3);
    }
    for (size_t i = 0; i < KINDS; i++) {
        select_namespace(h, "north");
        snprintf(args, sizeof args, "{'kind':'%s','limit':2}", kinds[i]);
        asked(QUERY_INVENTORY, args);
        assert_string_equal(sm_text(h, "names.0.name"), "new");
        assert_false(sm_bool(h, "names.0.shared"));
        assert_true(sm_bool(h, "names.1.shared"));
        assert_string_equal(sm_text(h, "next"), "old");
        snprintf(args, sizeof args, "{'kind':'%s','after':'old'}", kinds[i]);
        asked(QUERY_INVENTORY, args);
        assert_int_equal(sm_count(h, "names"), 1);
        snprintf(args, sizeof args, "{'kind':'%s','name':'new','confined':true}", kinds[i]);
        ok(COMMAND_INVENTORY_REMOVE, args);
        assert_int_equal(sm_run(h, COMMAND_INVENTORY_REMOVE, args), ASSENT_NOT_FOUND);
    }
    use_all(h, "new", "", 1);
    select_namespace(h, "");
    use_all(h, "new", "", 3);
}

/* The code of a query by a caller with this role for all namespaces, and whether the result has `text`. */
static int ask_as(struct sm_harness *h, enum role role, uint32_t type, const char *args, const char *text,
                  bool has_text)
{
    struct codec_writer query;
    struct codec_arena arena;
    struct result result;
    codec_writer_init(&query);
    codec_arena_init(&arena);
    const struct assent_bytes bytes =
        sm_query_as(h->sm, sm_encode(&query, true, type, &h->session, args), role);
    assert_true(result_decode(&arena, bytes, &result));
    assert_int_equal(bytes_contain(bytes, text), has_text);
    codec_arena_close(&arena);
    codec_writer_close(&query);
    return result.code;
}

static void shared_ones_need_a_role_for_all_namespaces(void **state)
{
    struct sm_harness *h = *state;
    upgrade_with_shared_ones(h);
    use_all(h, "new", "", 1);
    assert_int_equal(sm_run(h, COMMAND_SEQUENCE_NEXT, "{'name':'old','confined':true}"), ASSENT_FORBIDDEN);
    assert_int_equal(sm_run(h, COMMAND_VECTOR_RETIRE, "{'clock':'old','node':'n','confined':true}"),
                     ASSENT_FORBIDDEN);
    assert_int_equal(sm_run(h, COMMAND_INVENTORY_REMOVE, "{'kind':'lamport','name':'old','confined':true}"),
                     ASSENT_FORBIDDEN);
    assert_int_equal(ask_as(h, ROLE_PUBLIC, QUERY_VERSION, "{'object':'old'}", "siblings", false),
                     ASSENT_FORBIDDEN);
    assert_int_equal(ask_as(h, ROLE_PUBLIC, QUERY_VECTOR_COMPARE, "{'clock':'old','a':{}}", "order", false),
                     ASSENT_FORBIDDEN);
    assert_int_equal(ask_as(h, ROLE_PUBLIC, QUERY_VERSION, "{'object':'new'}", "***", false), ASSENT_OK);
    assert_int_equal(ask_as(h, ROLE_VIEWER, QUERY_VERSION, "{'object':'old'}", "***", true), ASSENT_OK);
    assert_int_equal(ask_as(h, ROLE_CLIENT, QUERY_VERSION, "{'object':'old'}", "***", false), ASSENT_OK);
    assert_int_equal(ask_as(h, ROLE_PUBLIC, QUERY_INVENTORY, "{'kind':'sequence'}", "old", false), ASSENT_OK);
    assert_int_equal(ask_as(h, ROLE_VIEWER, QUERY_INVENTORY, "{'kind':'sequence'}", "old", true), ASSENT_OK);
}

static void the_owner_pays_for_a_clock(void **state)
{
    struct sm_harness *h = *state;
    upgrade_with_shared_ones(h);
    const uint64_t shared = count_stored_bytes(h, "");
    assert_int_equal(count_stored_bytes(h, "north"), 0);
    use_all(h, "new", "", 1);
    assert_true(count_stored_bytes(h, "north") > 0);
    assert_int_equal(count_stored_bytes(h, ""), shared);
    ok(COMMAND_QUOTA_PUT, "{'storedBytes':1}");
    select_namespace(h, "north");
    use_all(h, "new", "", 2);
    assert_int_equal(sm_run(h, COMMAND_SEQUENCE_NEXT, "{'name':'old'}"), ASSENT_QUOTA_EXCEEDED);
}

static void events_use_the_clock_of_the_default_namespace(void **state)
{
    struct sm_harness *h = *state;
    begin_incarnation(h, LEVEL_NAMESPACE_CLOCKS, 1);
    ok(COMMAND_LAMPORT_TICK, "{'count':5}");
    assert_int_equal(sm_run(h, COMMAND_INVENTORY_REMOVE, "{'kind':'lamport','name':'default'}"),
                     ASSENT_CONFLICT);
    select_namespace(h, "north");
    ok(COMMAND_TIMESTAMP_EVENT, "{}");
    assert_int_equal(sm_uint(h, "lamport"), 6);
    ok(COMMAND_LAMPORT_TICK, "{'confined':true}");
    assert_int_equal(sm_uint(h, "value"), 1);
    ok(COMMAND_INVENTORY_REMOVE, "{'kind':'lamport','name':'default'}");
}

/* The page ends at a name of the greatest length, in a namespace of the greatest length. */
static void a_restore_advances_every_namespace(void **state)
{
    struct sm_harness *h = *state;
    char ns[NAMESPACE_BYTES_MAX + 1], args[300];
    struct codec_writer command;
    struct codec_arena arena;
    struct command decoded;
    upgrade_with_shared_ones(h);
    use_all(h, "new", "", 1);
    snprintf(ns, sizeof ns, "%047d", 0);
    select_namespace(h, ns);
    for (int i = 0; i < 1000; i++) {
        snprintf(args, sizeof args, "{'name':'%0128d'}", i);
        ok(COMMAND_SEQUENCE_NEXT, args);
    }
    begin_incarnation(h, LEVEL_NAMESPACE_CLOCKS, 2);
    ok(COMMAND_NAMESPACE_CONFIRM, "{'all':true}");
    assert_int_equal(sm_run(h, COMMAND_SEQUENCE_NEXT, args), ASSENT_CONFLICT);
    ok(COMMAND_CLOCKS_ADVANCE, "{'margin':100}");
    snprintf(args, sizeof args, "{'margin':100,'after':'0%s\\u001f%0128d'}", ns, 999);
    assert_int_equal(strlen(sm_text(h, "next")), 1 + NAMESPACE_BYTES_MAX + 1 + ASSENT_NAME_BYTES_MAX);
    ok(COMMAND_CLOCKS_ADVANCE, args);
    assert_int_equal(sm_uint(h, "sequences"), 2);
    select_namespace(h, "south");
    use_all(h, "new", "", 102);
    use_all(h, "old", "", 103);
    codec_writer_init(&command);
    codec_arena_init(&arena);
    assert_int_equal(command_decode(&arena, sm_encode(&command, false, COMMAND_CLOCKS_ADVANCE, NULL, args),
                                    false, true, &decoded, NULL, 0),
                     ASSENT_OK);
    codec_arena_close(&arena);
    codec_writer_close(&command);
}

int main(void)
{
#define T(f) cmocka_unit_test_setup_teardown(f, sm_harness_setup, sm_harness_teardown)
    const struct CMUnitTest tests[] = {
        T(each_name_is_listed_once),           T(what_is_removed_begins_anew_and_nothing_else_is_touched),
        T(the_clock_of_events_stays),          T(held_counters_wait_until_all_pages_are_advanced),
        T(a_lost_epoch_is_not_used_again),     T(below_level_25_it_is),
        T(new_ones_belong_to_their_namespace), T(shared_ones_need_a_role_for_all_namespaces),
        T(the_owner_pays_for_a_clock),         T(events_use_the_clock_of_the_default_namespace),
        T(a_restore_advances_every_namespace),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
