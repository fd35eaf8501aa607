/* Transactions with the same xid, and the spellings of drivers, against a real server. */
#include "databases_world.h"

#include <stdio.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "world_at.h"

#define DEBIT   "update account set balance = balance - 1"
#define GUARDED "{\"guard\": \"assent_branch\"}"
#define IN(ns)  ns "\x1f"

static const struct incarnation first = {100, 1}, second = {300, 1}, elsewhere = {100, 2};

static void expect(enum sm_op op, const struct branch *b, enum databases_heuristic heuristic)
{
    const struct got *got = world_call(op, b);
    if (got->outcome != SM_OUTCOME_SUCCESS || got->heuristic != heuristic)
        fail_msg("%s: outcome %d, heuristic %d: %s", b->xid, got->outcome, got->heuristic, got->error);
}

static long spent(void)
{
    return -world_number("select balance from account");
}

static int reset_balance(void **state)
{
    (void)state;
    world_exec("update account set balance = 0");
    return 0;
}

static void each_transaction_of_an_xid_has_its_effect(void **state)
{
    char longest[200];
    snprintf(longest, sizeof longest, IN("%047d") "%0128d", 0, 0);
    const struct branch all[] = {
        {.xid = "order-1"}, /* begun before the upgrade */
        {.xid = IN("shop") "order-1"},
        {.xid = "order-1", .incarnation = first},
        {.xid = "order-1", .incarnation = second},
        {.xid = "order-1", .incarnation = elsewhere},
        {.xid = IN("shop") "order-1", .incarnation = {101, 1}},
        {.xid = "shop@order-1", .incarnation = {102, 1}},
        {.xid = IN("支付") "订单-1", .incarnation = {103, 1}},
        {.xid = longest, .incarnation = {104, 1}},
    };
    for (int at = 0; at < (world_mysql ? 1 : 2); at++) {
        if (at)
            world_enrol("account");
        reset_balance(state);
        for (size_t i = 0; i < sizeof all / sizeof all[0]; i++) {
            struct branch b = all[i];
            b.branch = "debit";
            b.statements = DEBIT;
            b.at = at;
            expect(SM_OP_TRY, &b, DATABASES_AS_DECIDED);
            expect(SM_OP_CONFIRM, &b, DATABASES_AS_DECIDED);
            expect(SM_OP_TRY, &b, DATABASES_AS_DECIDED); /* repeated by a new leader */
            expect(SM_OP_CONFIRM, &b, DATABASES_AS_DECIDED);
            b.incarnation = (struct incarnation){1000 + i, 1}; /* once more, and its try never comes */
            expect(SM_OP_CANCEL, &b, DATABASES_AS_DECIDED);
            assert_int_equal(world_call(SM_OP_TRY, &b)->outcome, SM_OUTCOME_FAILURE);
            assert_int_equal(spent(), i + 1);
        }
    }
}

/* `name` as SQL has it. */
static void prepare_as(const char *name, const char *work)
{
    if (world_postgresql)
        world_exec("begin; %s; prepare transaction %s", work, name);
    else
        world_exec("xa start %s; %s; xa end %s; xa prepare %s", name, work, name, name);
    world_await_detach();
}

/* The name of the only prepared branch, as the orphan scan gets it; "" if there is none. */
static const char *scan(void)
{
    static struct got got;
    got = (struct got){.done = false};
    assert_non_null(databases_scan(world_db, bytes_of("bank"), 10, 20000, on_got, &got));
    world_wait(&got);
    assert_int_equal(got.outcome, SM_OUTCOME_SUCCESS);
    assert_true(got.rows <= 1);
    return got.rows > 0 ? got.cell[0] : "";
}

/* As pgjdbc and psycopg's xid() do on PostgreSQL, and SQLAlchemy on MariaDB. */
static void prepare_as_a_driver(const char *xid, struct incarnation incarnation, bool guarded)
{
    struct prepared_name name;
    char work[256] = DEBIT;
    char base64[PREPARED_LISTED_BYTES_MAX + 1], quoted[sizeof base64 + 2];
    assert_true(
        prepared_write(&name, WORLD_TAG, bytes_of(""), bytes_of(xid), incarnation, bytes_of("debit")));
    prepared_write_base64(base64, &name);
    snprintf(quoted, sizeof quoted, "'%s'", PG(base64, name.gid));
    if (guarded)
        snprintf(work, sizeof work,
                 DEBIT "; insert into assent_branch (xid, branch, state, token) values ('%s', 'debit', 1, 0)",
                 xid);
    prepare_as(quoted, work);
}

static void a_branch_is_finished_in_its_drivers_spelling(void **state)
{
    (void)state;
    long commits = 0;
    for (unsigned i = 0; i < 12; i++) {
        const bool commit = i % 2, composed = i / 2 % 2, orphan = i / 4 == 1, guarded = i / 4 == 2;
        char xid[16];
        snprintf(xid, sizeof xid, "driver-%u", i);
        struct branch b = {.xid = xid, .branch = "debit", .incarnation = first};
        prepare_as_a_driver(xid, composed ? (struct incarnation){0, 0} : first, guarded);
        if (orphan)
            b = (struct branch){.xid = xid, .branch = "debit", .found = scan()};
        if (guarded) /* then the commit is sent before the list is read */
            b.payload = GUARDED;
        expect(commit ? SM_OP_CONFIRM : SM_OP_CANCEL, &b, DATABASES_AS_DECIDED);
        commits += commit;
        assert_string_equal(scan(), "");
        assert_int_equal(spent(), commits);
    }
}

static void another_incarnations_branch_stays_prepared(void **state)
{
    (void)state;
    struct branch old = {.xid = "stays", .branch = "debit", .incarnation = first}, again = old;
    again.incarnation = second;
    prepare_as_a_driver(old.xid, first, false);
    expect(SM_OP_CANCEL, &again, DATABASES_AS_DECIDED);
    assert_string_not_equal(scan(), "");
    expect(SM_OP_CONFIRM, &old, DATABASES_AS_DECIDED);
    assert_int_equal(spent(), 1);
}

static void insert_row(const char *xid, int state, int token)
{
    world_exec("insert into assent_branch (xid, branch, state, token) values ('%s', 'b', %d, %d)", xid, state,
               token);
}

/* The branch is gone; what the application's guard has left tells how it ended. */
static void only_its_own_guard_row_shows_a_commit(void **state)
{
    static const struct {
        const char *prefix; /* of the plain row's xid; NULL: there is no such row */
        int token, scoped_state;
        bool committed;
    } rows[] = {
        {"", 0, 0, true},         {"", 300, 0, true}, {"shop@", 0, 0, true}, {"", 1, 5, true},
        {NULL, 0, 1, true},       {"", 1, 1, true},   {"", 1, 0, false},     {"", 299, 0, false},
        {"shop@", 299, 0, false}, {"", 1, 6, false},  {NULL, 0, 0, false},
    };
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char xid[16], stored[32], key[INCARNATION_KEY_BYTES], scope[INCARNATION_DIGITS + 1];
        snprintf(xid, sizeof xid, "row-%zu", i);
        snprintf(stored, sizeof stored, IN("shop") "%s", xid);
        const struct branch b = {.xid = stored, .branch = "b", .payload = GUARDED, .incarnation = second};
        if (rows[i].prefix != NULL) {
            snprintf(key, sizeof key, "%s%s", rows[i].prefix, xid);
            insert_row(key, 1, rows[i].token);
        }
        incarnation_write_key(key, bytes_of(xid), incarnation_write(scope, second));
        if (rows[i].scoped_state != 0)
            insert_row(key, rows[i].scoped_state, 0);
        expect(SM_OP_CONFIRM, &b, rows[i].committed ? DATABASES_AS_DECIDED : DATABASES_ROLLED_BACK_BEFORE);
        expect(SM_OP_CANCEL, &b, rows[i].committed ? DATABASES_COMMITTED_BEFORE : DATABASES_AS_DECIDED);
    }
}

static void a_rollback_bars_an_applications_late_try(void **state)
{
    (void)state;
    struct branch b = {.xid = IN("shop") "late", .branch = "b", .incarnation = first};
    expect(SM_OP_CANCEL, &b, DATABASES_AS_DECIDED);
    assert_int_equal(world_number("select count(*) from assent_branch where xid = 'late'"), 0);
    b.payload = GUARDED;
    expect(SM_OP_CANCEL, &b, DATABASES_AS_DECIDED);
    assert_int_equal(world_number("select state from assent_branch where xid = 'late' and token = 1"), 4);
    assert_int_equal(world_number("select state from assent_branch where xid = 'late\x1f"
                                  "0000100000000034'"),
                     4);
}

/* The libraries of 0.5 have prepared such messages, and a cluster may still store them. */
static void a_stored_message_follows_its_senders_row(void **)
{
    char identity[256], scope[INCARNATION_SCOPE_BYTES], key[INCARNATION_KEY_BYTES];
    struct branch b = {.xid = "sent", .branch = SM_WHOLE, .payload = "another", .incarnation = first};
    world_identifies = true;
    world_reopen();
    assert_non_null(strstr(world_call(SM_OP_QUERY, &b)->error, "another database than the sender's"));
    snprintf(identity, sizeof identity, "%s", world_run("select identity from assent_database")->cell[0]);
    b.payload = identity;
    incarnation_write_scope(scope, first, bytes_of(""), bytes_of(b.xid));
    incarnation_write_key(key, bytes_of(b.xid), scope);
    world_exec("insert into assent_branch (xid, branch, state, token) values ('%s', '00', 1, 0)", key);
    assert_string_equal(world_call(SM_OP_QUERY, &b)->error, "");
    b.xid = "unsent";
    assert_int_equal(world_call(SM_OP_QUERY, &b)->outcome, SM_OUTCOME_FAILURE);
    assert_int_equal(world_number("select state from assent_branch where xid like 'unsent%'"), 4);
}

static int open_world(void **state)
{
    (void)state;
    world_open(TEST_KIND);
    world_exec("create table account (id int primary key, balance bigint not null)");
    world_exec("insert into account values (1, 0)");
    return 0;
}

int main(void)
{
#define T(f) cmocka_unit_test_setup(f, reset_balance)
    const struct CMUnitTest tests[] = {
        T(each_transaction_of_an_xid_has_its_effect),  T(a_branch_is_finished_in_its_drivers_spelling),
        T(another_incarnations_branch_stays_prepared), T(only_its_own_guard_row_shows_a_commit),
        T(a_rollback_bars_an_applications_late_try),   T(a_stored_message_follows_its_senders_row),
    };
    return cmocka_run_group_tests(tests, open_world, world_teardown);
}
