/* Claims about what resource managers of Seata's clients ask: branches, reports, and rows that are held.  The
 * answers are those that Seata's own server gave (tests/golden/seata/hand-made-frames.txt). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/codec/bytes.h"
#include "nodes.h"
#include "peer.h"

const struct nodes nodes = {.n = 2, .options = {"--seata", "127.0.0.1:0", "--drain-ms", "200"}};

static struct peer rm, tm;

static int start(void **state)
{
    nodes_start(state);
    peer_open(&rm, &h, 1, "probe", "jdbc:probe");
    peer_open(&tm, &h, 0, "probe", NULL);
    return 0;
}

static int stop(void **state)
{
    peer_close(&rm);
    peer_close(&tm);
    return nodes_stop(state);
}

static const struct seata_message *ask(uint32_t type, const char *xid, const char *locks, const char *data)
{
    return peer_ask(&rm, &(struct seata_message){.type = type,
                                                 .xid = bytes_of(xid),
                                                 .resource = bytes_of("jdbc:probe"),
                                                 .lock_key = bytes_of(locks),
                                                 .application_data = bytes_of(data)});
}

/* 0: it is registered; else why not. */
static int64_t branch(const char *xid, const char *locks)
{
    const struct seata_message *m = ask(SEATA_BRANCH_REGISTER, xid, locks, "");
    assert_int_equal(m->type, SEATA_BRANCH_REGISTER + 1);
    assert_int_equal(m->branch_id > 0, m->result == SEATA_SUCCESS);
    return m->result == SEATA_SUCCESS ? 0 : m->failure;
}

static bool lockable(const char *xid, const char *locks)
{
    const struct seata_message *m = ask(SEATA_LOCK_QUERY, xid, locks, "");
    assert_int_equal(m->type, SEATA_LOCK_QUERY + 1);
    assert_int_equal(m->result, SEATA_SUCCESS);
    return m->lockable != 0;
}

static void rows_are_held_for_one_transaction(void **state)
{
    (void)state;
    char a[128], b[128];
    peer_begin(&tm, 60000, a);
    peer_begin(&tm, 60000, b);
    assert_int_equal(branch(a, "t:1,2"), 0);
    const uint64_t entries = fake_proposed(h.node[0].log);
    assert_int_equal(branch(b, "t:2,3"), SEATA_FAILURE_LOCK_CONFLICT);
    assert_int_equal(fake_proposed(h.node[0].log), entries); /* whoever waits asks again every 10 ms */
    assert_int_equal(branch(b, "t:3"), 0);                   /* nothing of the refused set was kept */
    assert_int_equal(branch(b, "T:1"), 0);                   /* names of tables are bytes */
    assert_int_equal(branch(a, "t:1"), 0);                   /* its own */
    assert_int_equal(branch(a, "t:5_1,5_2;u:7"), 0);
    assert_int_equal(branch(b, "nonsense"), 0); /* no lock at all */
    assert_false(lockable(b, "t:1"));
    assert_true(lockable(a, "t:1"));
    assert_true(lockable(b, "t:99"));
    assert_false(lockable("", "t:1")); /* @GlobalLock outside of a transaction */
    assert_true(lockable("", "t:99"));
    /* free with the decision */
    assert_true(peer_status(&tm, SEATA_COMMIT, a) == SEATA_GLOBAL_COMMITTED);
    assert_int_equal(branch(b, "t:1,2;u:7"), 0);
    (void)peer_status(&tm, SEATA_COMMIT, b);
}

/* Rows `from` to `to` - 1 of a table; with `width` digits each. */
static void put_rows(struct text *out, const char *table, int from, int to, int width)
{
    text_printf(out, "%s%s:", out->size > 0 ? ";" : "", table);
    for (int row = from; row < to; row++)
        text_printf(out, "%s%0*d", row > from ? "," : "", width, row);
}

static const char *terminate(struct text *t)
{
    text_char(t, 0);
    assert_false(t->overflow);
    return t->base;
}

static void many_rows_are_locked_in_parts_and_all_or_none(void **state)
{
    (void)state;
    char a[128], b[128];
    struct text rows;
    text_init(&rows, 1 << 20);
    put_rows(&rows, "wide", 0, 900, 400); /* more bytes than a command takes */
    put_rows(&rows, "many", 0, 4500, 1);
    put_rows(&rows, "many", 0, 4501, 1);
    const char *all = terminate(&rows);
    peer_begin(&tm, 600000, a);
    peer_begin(&tm, 600000, b);
    assert_true(lockable(a, all));
    assert_int_equal(branch(b, "many:4500"), 0);
    assert_false(lockable(a, all));
    assert_int_equal(branch(a, all), SEATA_FAILURE_LOCK_CONFLICT);
    assert_true(lockable(b, all)); /* nothing was kept */
    assert_int_equal(peer_status(&tm, SEATA_COMMIT, b), SEATA_GLOBAL_COMMITTED);
    const uint64_t entries = fake_proposed(h.node[0].log);
    assert_int_equal(branch(a, all), 0);
    assert_true(fake_proposed(h.node[0].log) >= entries + 9);
    char path[200];
    snprintf(path, sizeof path, "/api/v1/transaction/%s", a);
    reply_expect(http_call(&h, 0, "GET", path, NULL, NULL), 200, "\"branchCount\":1,");
    for (int row = 0; row <= 4500; row += 125) {
        snprintf(path, sizeof path, "many:%d", row);
        assert_false(lockable("", path));
    }
    assert_int_equal(peer_status(&tm, SEATA_COMMIT, a), SEATA_GLOBAL_COMMITTED);
    assert_true(lockable("", all));
    text_close(&rows);
}

static void rows_that_no_command_can_hold_are_refused(void **state)
{
    (void)state;
    char xid[128];
    struct text rows, body;
    text_init(&rows, 1 << 20);
    text_init(&body, 1 << 20);
    peer_begin(&tm, 600000, xid);
    put_rows(&rows, "fine", 0, 2000, 1);
    text_cstr(&rows, ",\xff");
    assert_int_equal(branch(xid, terminate(&rows)), SEATA_FAILURE_BRANCH_REGISTER);
    text_reset(&rows);
    text_cstr(&rows, "fine:1,");
    for (int i = 0; i < 300000; i++)
        text_char(&rows, 'k');
    assert_int_equal(branch(xid, terminate(&rows)), SEATA_FAILURE_BRANCH_REGISTER);
    assert_true(lockable("", "fine:1"));
    text_reset(&rows);
    put_rows(&rows, "fine", 0, 8193, 1);
    text_printf(&body,
                "{\"xid\":\"%s\",\"branch\":\"1\",\"confirmUrl\":\"\",\"cancelUrl\":\"seata://probe/AT/"
                "db\",\"locks\":\"",
                xid);
    text_cstr(&body, terminate(&rows));
    text_cstr(&body, "\"}");
    struct reply reply = http_call(&h, 0, "POST", "/api/v1/transaction/branch", NULL, terminate(&body));
    assert_has(reply.body, "a request may name 8192 new rows");
    reply_free(&reply);
    text_close(&rows);
    text_close(&body);
}

static void unknown_ones_have_their_own_numbers(void **state)
{
    (void)state;
    char xid[128];
    assert_int_equal(branch("127.0.0.1:8091:4711", "t:9"), SEATA_FAILURE_NO_TRANSACTION);
    assert_int_equal(branch("", "t:9"), SEATA_FAILURE_NO_TRANSACTION);
    peer_begin(&tm, 60000, xid);
    const struct seata_message report = {.type = SEATA_BRANCH_REPORT,
                                         .xid = bytes_of(xid),
                                         .branch_id = 4711,
                                         .branch_status = SEATA_BRANCH_ONE_DONE};
    const struct seata_message *m = peer_ask(&rm, &report);
    assert_int_equal(m->type, SEATA_BRANCH_REPORT + 1);
    assert_int_equal(m->result, SEATA_FAILED);
    assert_int_equal(m->failure, SEATA_FAILURE_NO_BRANCH);
    assert_int_equal(peer_status(&tm, SEATA_ROLLBACK, xid), SEATA_GLOBAL_ROLLBACKED);
    assert_int_equal(branch(xid, "t:9"), SEATA_FAILURE_NOT_ACTIVE);
}

static void a_branch_that_did_nothing_is_not_called(void **state)
{
    (void)state;
    static const int64_t statuses[] = {SEATA_BRANCH_ONE_FAILED, SEATA_BRANCH_ONE_READ_ONLY,
                                       SEATA_BRANCH_ONE_PREPARE_FAILED};
    for (size_t i = 0; i < sizeof statuses / sizeof statuses[0]; i++) {
        char xid[128];
        peer_begin(&tm, 60000, xid);
        const struct seata_message xa = {.type = SEATA_BRANCH_REGISTER,
                                         .xid = bytes_of(xid),
                                         .branch_type = SEATA_XA,
                                         .resource = bytes_of("jdbc:probe")};
        const struct seata_message *m = peer_ask(&rm, &xa); /* its report has the default type, AT */
        assert_int_equal(m->result, SEATA_SUCCESS);
        const struct seata_message report = {.type = SEATA_BRANCH_REPORT,
                                             .xid = bytes_of(xid),
                                             .branch_id = m->branch_id,
                                             .branch_status = statuses[i]};
        assert_int_equal(peer_ask(&rm, &report)->result, SEATA_SUCCESS);
        assert_int_equal(peer_status(&tm, SEATA_ROLLBACK, xid), SEATA_GLOBAL_ROLLBACKED);
        assert_int_equal(peer_ask(&rm, &report)->result, SEATA_SUCCESS); /* too late to matter */
    }
}

/* It would wait for a row while it keeps the holder's rollback out of the database.  Each client has a
 * number of its own for that. */
static void who_hinders_a_rollback_is_told_to_give_up(void **state)
{
    (void)state;
    char a[128], b[128];
    struct peer decides;
    peer_begin(&tm, 60000, a);
    peer_begin(&tm, 60000, b);
    assert_int_equal(branch(a, "t:30"), 0);
    peer_open(&decides, &h, 0, "probe", NULL);
    peer_send(&decides, SEATA_REQUEST, &(struct seata_message){.type = SEATA_ROLLBACK, .xid = bytes_of(a)});
    harness_settle(&h);
    const struct seata_message *m = ask(SEATA_BRANCH_REGISTER, b, "t:30", "{\"autoCommit\":false}");
    assert_int_equal(m->result, SEATA_FAILED);
    assert_int_equal(m->failure, 20); /* of 2.0.0 */
    assert_int_equal(branch(b, "t:30"), SEATA_FAILURE_LOCK_CONFLICT);
    struct text rows;
    text_init(&rows, 1 << 20);
    put_rows(&rows, "free", 0, 2000, 1);
    put_rows(&rows, "t", 30, 31, 1);
    assert_int_equal(ask(SEATA_BRANCH_REGISTER, b, terminate(&rows), "{\"autoCommit\":false}")->failure, 20);
    assert_int_equal(branch(b, rows.base), SEATA_FAILURE_LOCK_CONFLICT);
    text_close(&rows);
    peer_close(&decides);
}

/* It may have been deposed without knowing it. */
static void a_leader_that_is_cut_off_says_nothing(void **state)
{
    (void)state;
    static const uint32_t types[] = {SEATA_COMMIT, SEATA_STATUS, SEATA_LOCK_QUERY, SEATA_BRANCH_REGISTER};
    struct peer p[sizeof types / sizeof types[0]];
    char xid[128];
    peer_begin(&tm, 60000, xid);
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++)
        peer_open(&p[i], &h, 0, "probe", "jdbc:probe");
    fake_hold(h.node[0].log);
    fake_cut(h.node[0].log, true);
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++)
        peer_send(&p[i], SEATA_REQUEST,
                  &(struct seata_message){.type = types[i],
                                          .xid = bytes_of(xid),
                                          .resource = bytes_of("jdbc:probe"),
                                          .lock_key = bytes_of("t:40")});
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++)
        assert_true(client_hears_nothing(&p[i].c, 25));
    fake_cut(h.node[0].log, false);
    fake_release(h.node[0].log, ASSENT_NOT_LEADER);
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
        assert_true(peer_next(&p[i]));
        assert_int_equal(p[i].m.type, types[i] + 1);
        peer_close(&p[i]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(rows_are_held_for_one_transaction),
        cmocka_unit_test(many_rows_are_locked_in_parts_and_all_or_none),
        cmocka_unit_test(rows_that_no_command_can_hold_are_refused),
        cmocka_unit_test(unknown_ones_have_their_own_numbers),
        cmocka_unit_test(a_branch_that_did_nothing_is_not_called),
        cmocka_unit_test(who_hinders_a_rollback_is_told_to_give_up),
        cmocka_unit_test(a_leader_that_is_cut_off_says_nothing),
    };
    return cmocka_run_group_tests(tests, start, stop);
}
