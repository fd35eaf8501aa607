/* A branch counts as committed only with evidence: sessions that are closing, and failover to a standby that
 * lags.  Built once for each kind of server. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/servers/mariadb_pair.h"
#include "client/servers/postgresql_pair.h"
#include "common/codec/bytes.h"
#include "databases_world.h"
#include "free_port.h"
#include "patience.h"
#include "skip.h"
#include "world_at.h"

#define GUARDED "{\"guard\": \"assent_branch\"}"

static void expect_success(const struct got *got, enum databases_heuristic heuristic)
{
    if (got->outcome != SM_OUTCOME_SUCCESS || got->heuristic != heuristic)
        fail_msg("outcome %d, heuristic %d: %s", got->outcome, got->heuristic, got->error);
}

static long count_rows(const struct branch *b)
{
    char sql[128];
    snprintf(sql, sizeof sql, "select count(*) from work where xid = '%s'", b->xid);
    return world_number(sql);
}

static const char *write_work(const struct branch *b)
{
    static char sql[256];
    const int size = snprintf(sql, sizeof sql, "insert into work values ('%s')", b->xid);
    if (b->payload != NULL && strstr(b->payload, "guard") != NULL)
        snprintf(sql + size, sizeof sql - (size_t)size,
                 "; insert into assent_branch (xid, branch, state, token) values ('%s', '%s', 1, 0)", b->xid,
                 b->branch);
    return sql;
}

static void use_account(const char *user)
{
    world_resource.user = bytes_of(user);
    world_resource.revision++;
}

static void use_server(const char *address)
{
    world_resource.address = bytes_of(address);
    world_resource.revision++;
    world_ready();
}

/* `resource test` makes the table of guard rows. */
static void create_tables(void)
{
    struct got got = {.done = false};
    world_exec("create table work (xid varchar(64) primary key)");
    databases_test(world_db, bytes_of("bank"), 20000, on_got, &got);
    assert_int_equal(world_wait(&got)->outcome, SM_OUTCOME_SUCCESS);
}

/* ---- a session that is closing ---- */

/* The server frees the variables of a session between the two steps that detach its branch. */
static void prepare_and_close_slowly(const struct branch *b, int variables)
{
    char *sql = NULL;
    size_t size = 0;
    FILE *out = open_memstream(&sql, &size);
    assert_non_null(out);
    world_exec("drop table if exists closing; create table closing (id bigint)");
    fputs("insert into closing values (connection_id()); set @v = 0", out);
    for (int i = 0; i < variables; i++)
        fprintf(out, "%s @v%d = 'some text of this session'", i % 500 == 0 ? "; set" : ",", i);
    const char *name = world_name(b);
    fprintf(out, "; xa start %s; %s; xa end %s; xa prepare %s", name, write_work(b), name, name);
    assert_int_equal(fclose(out), 0);
    struct got got = {.done = false};
    const struct assent_bytes statement = bytes_of(sql);
    databases_run(world_db, bytes_of("bank"), &statement, 1, NULL, 0, 1, 200000, on_got, &got);
    free(sql);
    if (world_wait(&got)->outcome != SM_OUTCOME_SUCCESS)
        fail_msg("%s", got.error);
    /* Another thread closes the connection.  A session that is still idle is not one that is closing. */
    step_until((void)0,
               world_number("select count(*) from information_schema.processlist join closing using (id) "
                            "where command not in ('Killed', 'Quit')") == 0);
}

/* `got`: the server has acknowledged the commit of a guarded branch without doing it. */
static void recover_lost_commit(const struct branch *b, const struct got *got)
{
    assert_non_null(strstr(got->error, "until the database server is restarted"));
    assert_string_equal(world_call(SM_OP_CONFIRM, b)->error, got->error);
    world_crash();
    world_restart(NULL);
    expect_success(world_call(SM_OP_CONFIRM, b), DATABASES_AS_DECIDED);
    assert_int_equal(count_rows(b), 1);
}

/* Without the wait nearly every commit is lost.  With it, one is lost only if the server's thread stalls
 * after it has left the process list, and the guard row must then reveal that. */
static void a_commit_waits_for_a_closing_session(void **state)
{
    (void)state;
    only_for(!world_postgresql && !world_mysql, "MariaDB");
    for (int i = 0, in_a_row = 0; in_a_row < 3; i++) {
        char xid[32];
        assert_true(i < 15);
        snprintf(xid, sizeof xid, "closing-%d", i);
        const struct branch b = {.xid = xid, .branch = "debit", .payload = GUARDED};
        prepare_and_close_slowly(&b, 100000);
        const struct got got = *world_finish(SM_OP_CONFIRM, &b);
        in_a_row = got.outcome == SM_OUTCOME_SUCCESS ? in_a_row + 1 : 0;
        assert_int_equal(count_rows(&b), in_a_row > 0);
        if (in_a_row == 0)
            recover_lost_commit(&b, &got);
    }
}

/* Waiting for its process list does not prevent a lost commit. */
static void an_ok_of_mysql_without_detaching_is_unverified(void **state)
{
    const struct branch b = {.xid = "attached", .branch = "debit"};
    (void)state;
    only_for(world_mysql, "MySQL");
    world_exec("set global xa_detach_on_prepare = off"); /* as before 8.0.29 */
    prepare_and_close_slowly(&b, 0);
    const struct got got = *world_finish(SM_OP_CONFIRM, &b);
    world_exec("set global xa_detach_on_prepare = on");
    expect_success(&got, DATABASES_WITHOUT_TRACE);
    assert_non_null(strstr(got.error, "xa_detach_on_prepare"));
}

static void create_limited_account(const char *user)
{
    world_exec("create user %s; grant all on bank.* to %s", user, user);
    if (world_mysql)
        world_exec("grant xa_recover_admin on *.* to %s", user);
}

static void an_ok_without_a_row_or_the_process_list_is_unverified(void **state)
{
    static const struct {
        struct branch b;
        bool process, verified;
    } rows[] = {
        {{.xid = "blind", .branch = "debit"}, false, false},
        {{.xid = "guarded", .branch = "debit", .payload = GUARDED}, false, true},
        {{.xid = "seeing", .branch = "debit"}, true, true},
    };
    (void)state;
    only_for(!world_postgresql, "MariaDB and MySQL");
    create_limited_account("clerk");
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const bool verified = rows[i].verified || world_mysql; /* its prepare detaches the branch */
        if (rows[i].process)
            world_exec("grant process on *.* to clerk");
        world_prepare(&rows[i].b, write_work(&rows[i].b));
        use_account("clerk");
        const struct got *got = world_finish(SM_OP_CONFIRM, &rows[i].b);
        expect_success(got, verified ? DATABASES_AS_DECIDED : DATABASES_WITHOUT_TRACE);
        assert_true(verified || strstr(got->error, "PROCESS privilege") != NULL);
        use_account("root");
        assert_int_equal(count_rows(&rows[i].b), 1);
    }
}

/* The account does not see the closing session, so sooner or later its commit is lost. */
static void a_lost_commit_is_repeated_until_the_server_shows_the_branch_again(void **state)
{
    char xid[32];
    const struct branch b = {.xid = xid, .branch = "debit", .payload = GUARDED};
    struct got got = {.outcome = SM_OUTCOME_SUCCESS};
    (void)state;
    only_for(!world_postgresql && !world_mysql, "MariaDB");
    create_limited_account("teller");
    for (int i = 0; got.outcome == SM_OUTCOME_SUCCESS; i++) {
        assert_true(i < 12);
        snprintf(xid, sizeof xid, "hidden-%d", i);
        prepare_and_close_slowly(&b, 300000 + 100000 * i);
        use_account("teller");
        got = *world_finish(SM_OP_CONFIRM, &b);
        use_account("root");
        assert_int_equal(count_rows(&b), got.outcome == SM_OUTCOME_SUCCESS);
    }
    recover_lost_commit(&b, &got);
}

/* ---- what verification accepts ---- */

struct inspection {
    struct got got;
    enum databases_evidence evidence;
    bool unproven;
};

static void on_inspected(void *data, const struct databases_answer *answer)
{
    struct inspection *i = data;
    i->evidence = answer->evidence;
    i->unproven = answer->unproven;
    on_got(&i->got, answer);
}

static struct inspection inspect(const struct branch *b, uint32_t timeout_ms)
{
    struct inspection i = {.got.done = false};
    const struct sm_work work = {.xid = bytes_of(b->xid),
                                 .branch = bytes_of(b->branch),
                                 .payload = bytes_of(b->payload != NULL ? b->payload : ""),
                                 .url = bytes_of(b->at ? "at://bank" : "xa://bank")};
    uv_update_time(&world_loop);
    assert_non_null(databases_inspect(world_db, &work, timeout_ms, on_inspected, &i));
    world_wait(&i.got);
    return i;
}

static void expect_unfinishable(const struct branch *b, const char *why)
{
    const struct inspection i = inspect(b, 20000);
    assert_int_equal(i.evidence, DATABASES_UNFINISHABLE);
    if (strstr(i.got.error, why) == NULL)
        fail_msg("%s", i.got.error);
}

static void a_payload_without_its_key_proves_nothing(void **state)
{
    const struct branch b = {.xid = "keyless", .branch = "debit", .payload = SEALED_MARK "2n:AAAA"};
    (void)state;
    const struct inspection i = inspect(&b, 20000);
    assert_int_equal(i.got.outcome, SM_OUTCOME_ERROR);
    assert_non_null(strstr(i.got.error, "cannot decrypt"));
}

static void a_branch_of_another_role_or_database_is_no_vote(void **state)
{
    const struct branch b = {.xid = "foreign", .branch = "debit"};
    (void)state;
    only_for(world_postgresql, "PostgreSQL");
    world_exec("create role clerk login");
    world_prepare(&b, write_work(&b));
    use_account("clerk");
    expect_unfinishable(&b, "by the role guard");
    world_resource.database = bytes_of("template1");
    use_account("guard");
    expect_unfinishable(&b, "in the database postgres");
    world_resource.database = bytes_of("postgres");
    use_account("guard");
    assert_int_equal(inspect(&b, 20000).evidence, DATABASES_PREPARED);
    expect_success(world_call(SM_OP_CANCEL, &b), DATABASES_AS_DECIDED);
}

static void the_servers_defaults_do_not_change_the_session(void **state)
{
    const struct branch overflow = {
        .xid = "overflow", .branch = "b", .statements = "insert into tiny values (999)"};
    const struct branch at = {
        .xid = "fresh", .branch = "b", .statements = "insert into tiny values (1)", .at = true};
    (void)state;
    only_for(!world_postgresql, "MariaDB and MySQL");
    world_exec("create table tiny (n tinyint primary key)");
    world_enrol("tiny");
    world_exec("set global sql_mode = '', global autocommit = 0, global completion_type = 'CHAIN'");
    world_exec("set global transaction isolation level read uncommitted");
    world_reopen();
    for (int i = 0; i < 2; i++) /* on a new session, and on one that was reset */
        assert_int_equal(world_call(SM_OP_TRY, &overflow)->outcome, SM_OUTCOME_FAILURE);
    assert_int_equal(inspect(&at, 20000).evidence, DATABASES_ABSENT);
    expect_success(world_call(SM_OP_TRY, &at), DATABASES_AS_DECIDED);
    assert_int_equal(inspect(&at, 20000).evidence, DATABASES_PREPARED);
    expect_success(world_call(SM_OP_CONFIRM, &at), DATABASES_AS_DECIDED);
    assert_int_equal(world_number("select @@autocommit and @@completion_type = 'NO_CHAIN'"), 1);
    assert_int_equal(world_number(world_mysql ? "select @@transaction_isolation = 'READ-COMMITTED'"
                                              : "select @@tx_isolation = 'READ-COMMITTED'"),
                     1);
    world_exec("set global transaction isolation level repeatable read");
    world_exec("set global sql_mode = default, global autocommit = 1, global completion_type = default");
}

/* ---- synchronous replication without a standby ---- */

static const char *const semi_sync[] = {"--log-bin=binlog", "--binlog-format=row",
                                        "--rpl-semi-sync-master-timeout=4000000000",
                                        "--rpl-semi-sync-master-wait-point=AFTER_SYNC", NULL};

static void require_standby(bool required)
{
    if (world_postgresql) {
        world_exec("alter system set synchronous_standby_names = '%s'", required ? "missing" : "");
        world_exec("select pg_reload_conf()");
        /* Sessions wait only after the checkpointer has read the setting. */
        while (world_number("select length(current_setting('synchronous_standby_names'))") !=
               (required ? 7 : 0))
            guard_server_wait(&world_server);
        world_exec("checkpoint");
    } else {
        world_exec("set global rpl_semi_sync_master_enabled = %d", required);
    }
    while (!required &&
           world_number(PG("select count(*) from pg_stat_activity where wait_event = 'SyncRep'",
                           "select count(*) from information_schema.processlist where info like 'commit%'")) >
               0)
        guard_server_wait(&world_server); /* abandoned barriers end */
    world_reopen();
}

/* The call is repeated until it has found the state of its first attempt and stops at the barrier. */
static void expect_wait_at_barrier(enum sm_op op, const struct branch *b)
{
    struct got got = {.done = false};
    for (uint32_t timeout_ms = 100; strstr(got.error, "no synchronous standby") == NULL; timeout_ms *= 2) {
        if (timeout_ms > 30000)
            fail_msg("%s: %s", b->xid, got.error);
        world_start(op, b, timeout_ms, &got);
        assert_int_equal(world_wait(&got)->outcome, SM_OUTCOME_ERROR);
    }
}

static void expect_unproven(const struct branch *b)
{
    struct inspection i = {.unproven = false};
    for (uint32_t timeout_ms = 100; !i.unproven; timeout_ms *= 2) {
        assert_true(timeout_ms < 60000);
        i = inspect(b, timeout_ms);
        assert_int_equal(i.got.outcome, SM_OUTCOME_ERROR);
    }
}

/* Make the server show what it has not replicated, as an operator's cancel does. */
static void interrupt_wait(void)
{
    long session;
    while ((session = world_number(
                PG("select coalesce(max(pid), 0) from pg_stat_activity where wait_event = 'SyncRep'",
                   "select coalesce(max(id), 0) from information_schema.processlist "
                   "where state like '%semi-sync%'"))) == 0)
        guard_server_wait(&world_server);
    world_interrupt(session);
}

static void a_state_that_is_only_visible_does_not_count(void **state)
{
    static const struct {
        struct branch b;
        enum sm_op op;
    } rows[] = {
        {{"prepare", "b", .statements = "insert into work values ('prepare')"}, SM_OP_TRY},
        {{"commit", "b", .statements = "insert into work values ('commit')"}, SM_OP_CONFIRM},
        {{"at", "b", .statements = "insert into undone values (1)", .at = true}, SM_OP_TRY},
    };
    (void)state;
    only_for(!world_mysql, "PostgreSQL and MariaDB");
    world_exec("create table undone (n int primary key)");
    world_enrol("undone");
    if (!world_postgresql) {
        world_exec("flush logs");
        world_crash();
        world_restart(semi_sync);
    }
    /* MariaDB's first AT branch also waits when it fills the cache of a sequence. */
    const struct branch warm = {"warm", "b", .statements = "insert into undone values (0)", .at = true};
    expect_success(world_call(SM_OP_TRY, &warm), DATABASES_AS_DECIDED);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct branch *b = &rows[i].b;
        struct got first;
        if (rows[i].op == SM_OP_CONFIRM)
            expect_success(world_call(SM_OP_TRY, b), DATABASES_AS_DECIDED);
        require_standby(true);
        struct databases_request *request = world_start(rows[i].op, b, 60000, &first);
        interrupt_wait();
        if (world_postgresql) /* MariaDB does not say that its wait was interrupted */
            assert_int_equal(world_wait(&first)->outcome, SM_OUTCOME_ERROR);
        else if (!first.done)
            databases_drop(request);
        expect_wait_at_barrier(rows[i].op, b);
        if (rows[i].op == SM_OP_TRY)
            expect_unproven(b);
        require_standby(false);
        expect_success(world_finish(rows[i].op, b), DATABASES_AS_DECIDED);
        expect_success(world_finish(SM_OP_CONFIRM, b), DATABASES_AS_DECIDED);
    }
    assert_int_equal(world_number("select count(*) from assent_branch where xid = ''"), 0);
}

/* After the case above, which has switched the binary log on. */
static void a_prepare_that_does_not_wait_for_the_replica_gets_a_barrier(void **state)
{
    const struct branch b = {
        .xid = "early", .branch = "b", .statements = "insert into work values ('early')"};
    (void)state;
    only_for(!world_postgresql && !world_mysql, "MariaDB");
    world_exec("set global rpl_semi_sync_master_wait_point = AFTER_COMMIT");
    require_standby(true);
    expect_wait_at_barrier(SM_OP_TRY, &b);
    world_crash();
    world_restart(semi_sync); /* which leaves it disabled */
    expect_success(world_finish(SM_OP_CANCEL, &b), DATABASES_AS_DECIDED);
}

/* ---- failover ---- */

struct numbered {
    struct branch b;
    char payload[96];
    long number;
};

/* Prepare a branch whose payload has the number of its transaction. */
static void prepare_numbered(struct numbered *n, const char *xid, bool guarded)
{
    char sql[768];
    n->b = (struct branch){.xid = xid, .branch = "debit", .payload = guarded ? GUARDED : NULL};
    snprintf(sql, sizeof sql, "begin; %s; select pg_current_xact_id(); prepare transaction %s",
             write_work(&n->b), world_name(&n->b));
    n->number = world_number(sql);
    snprintf(n->payload, sizeof n->payload, "{\"transaction\": \"%ld\"%s}", n->number,
             guarded ? ", \"guard\": \"assent_branch\"" : "");
    n->b.payload = n->payload;
}

static void a_reused_transaction_number_proves_no_commit(void **state)
{
    struct postgresql_pair pair;
    struct numbered kept, again, lost, lost_guarded;
    char sql[96];
    (void)state;
    only_for(world_postgresql, "PostgreSQL");
    postgresql_pair_start(&pair, NULL);
    use_server(pair.socket);
    create_tables();
    postgresql_pair_follow(&pair, false);
    prepare_numbered(&kept, "kept", false);
    prepare_numbered(&again, "again", true);
    postgresql_pair_cut(&pair);
    prepare_numbered(&lost, "lost", false);
    prepare_numbered(&lost_guarded, "lost-guarded", true);
    expect_success(world_call(SM_OP_CONFIRM, &again.b), DATABASES_AS_DECIDED);
    postgresql_pair_fail_over(&pair);
    use_server(pair.socket);
    for (int i = 0; i < 8; i++)
        world_exec("insert into work values ('other-%d')", i);
    snprintf(sql, sizeof sql, "select pg_xact_status('%ld'), pg_xact_status('%ld')", lost.number,
             lost_guarded.number);
    const struct got *got = world_run(sql);
    assert_string_equal(got->cell[0], "committed");
    assert_string_equal(got->cell[1], "committed");

    expect_success(world_call(SM_OP_CONFIRM, &lost.b), DATABASES_WITHOUT_TRACE);
    expect_success(world_call(SM_OP_CONFIRM, &lost_guarded.b), DATABASES_ROLLED_BACK_BEFORE);
    expect_success(world_call(SM_OP_CANCEL, &lost.b), DATABASES_AS_DECIDED);
    expect_success(world_call(SM_OP_CANCEL, &lost_guarded.b), DATABASES_AS_DECIDED);
    for (int i = 0; i < 2; i++) /* the second time as after a lost answer */
        expect_success(world_call(SM_OP_CONFIRM, &kept.b), DATABASES_AS_DECIDED);
    assert_int_equal(count_rows(&kept.b), 1);
    /* Only its commit was lost.  The orphan scan finds it, and does not know that it has a guard row. */
    again.b.payload = NULL;
    assert_int_equal(count_rows(&again.b), 0);
    expect_success(world_call(SM_OP_CONFIRM, &again.b), DATABASES_AS_DECIDED);
    assert_int_equal(count_rows(&again.b), 1);
    postgresql_pair_stop(&pair);
}

static void a_replica_that_lags_shows_what_it_has_lost(void **state)
{
    struct mariadb_pair pair;
    struct branch again = {.xid = "again", .branch = "debit", .payload = GUARDED};
    const struct branch kept = {.xid = "kept", .branch = "debit"}, lost = {.xid = "lost", .branch = "debit"},
                        lost_guarded = {.xid = "lost-guarded", .branch = "debit", .payload = GUARDED};
    char sql[400];
    (void)state;
    only_for(!world_postgresql && !world_mysql, "MariaDB");
    const uint16_t port = free_ports(2);
    mariadb_pair_start(&pair, (const uint16_t[]){port, (uint16_t)(port + 1)}, NULL);
    mariadb_pair_execute(&pair, 0, "create database bank");
    use_server(pair.server[0].socket);
    create_tables();
    world_prepare(&kept, write_work(&kept));
    world_prepare(&again, write_work(&again));
    snprintf(sql, sizeof sql, "do master_gtid_wait('%s', 60); stop slave",
             world_run("select @@gtid_binlog_pos")->cell[0]);
    mariadb_pair_execute(&pair, 1, sql);
    world_prepare(&lost, write_work(&lost));
    world_prepare(&lost_guarded, write_work(&lost_guarded));
    expect_success(world_finish(SM_OP_CONFIRM, &again), DATABASES_AS_DECIDED);
    guard_server_crash(&pair.server[0]);
    mariadb_pair_execute(&pair, 1, "reset slave all; set global read_only = 0");
    use_server(pair.server[1].socket);

    expect_success(world_call(SM_OP_CONFIRM, &lost), DATABASES_WITHOUT_TRACE);
    expect_success(world_call(SM_OP_CONFIRM, &lost_guarded), DATABASES_ROLLED_BACK_BEFORE);
    expect_success(world_call(SM_OP_CONFIRM, &kept), DATABASES_AS_DECIDED);
    assert_int_equal(count_rows(&kept), 1);
    again.payload = NULL; /* as the orphan scan calls it */
    assert_int_equal(count_rows(&again), 0);
    expect_success(world_call(SM_OP_CONFIRM, &again), DATABASES_AS_DECIDED);
    assert_int_equal(count_rows(&again), 1);
    mariadb_pair_stop(&pair);
}

static int open_world(void **state)
{
    (void)state;
    world_open(TEST_KIND);
    create_tables();
    if (!world_postgresql)
        world_exec("set global max_allowed_packet = 256 * 1024 * 1024");
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_commit_waits_for_a_closing_session),
        cmocka_unit_test(an_ok_of_mysql_without_detaching_is_unverified),
        cmocka_unit_test(an_ok_without_a_row_or_the_process_list_is_unverified),
        cmocka_unit_test(a_lost_commit_is_repeated_until_the_server_shows_the_branch_again),
        cmocka_unit_test(a_branch_of_another_role_or_database_is_no_vote),
        cmocka_unit_test(a_payload_without_its_key_proves_nothing),
        cmocka_unit_test(the_servers_defaults_do_not_change_the_session),
        cmocka_unit_test(a_state_that_is_only_visible_does_not_count),
        cmocka_unit_test(a_prepare_that_does_not_wait_for_the_replica_gets_a_barrier),
        /* These leave the resource at a server of their own. */
        cmocka_unit_test(a_reused_transaction_number_proves_no_commit),
        cmocka_unit_test(a_replica_that_lags_shows_what_it_has_lost),
    };
    return cmocka_run_group_tests(tests, open_world, world_teardown);
}
