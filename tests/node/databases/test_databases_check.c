/* `resource test` against a real server: the login, unsafe settings and missing privileges.  Built once for
 * each kind of server. */
#include "databases_world.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/codec/bytes.h"
#include "world_at.h"

static struct databases *db; /* logs in as clerk */
static char password_file[128];
static char lines[8192]; /* of the last answer, each ended by a newline */

static bool find_resource(void *data, struct assent_bytes name, struct sm_resource *out)
{
    (void)data, (void)name;
    *out = world_resource;
    out->user = bytes_of("clerk");
    out->password_file = bytes_of(password_file);
    out->pool = 1;
    return true;
}

static bool find_owner(void *data, struct assent_bytes name, struct sm_resource *out)
{
    (void)data, (void)name;
    *out = world_resource;
    return true;
}

static bool has_outbox, has_business_types = true;

static bool find_outbox(void *data, struct assent_bytes resource)
{
    (void)data, (void)resource;
    return has_outbox;
}

static void list_statements(void *data, struct assent_bytes resource, sm_statement_cb cb, void *cb_data)
{
    if (!has_business_types)
        return;
    const char *const rows[][2] = {
        {"read", "select * from account where id = :id"},
        {"debit", "update account set balance = balance - :amount where id = :id"},
        {"log", "insert into journal values (1)"},
        {"lost", "delete from missing"},
        {"ends", "CALL ends(:id)"},
        {"stays", "call stays(:id)"},
        {"quoted", PG("call \"two words\"(:id)", "call `two words`(:id)")},
        {"unreadable", PG("call U&\"stays\"(:id)", "call stays(:id)")},
        {"at-journal", "insert  into journal(n) values (1)"},
        {"at-account", "update account set balance = 0"},
    };
    (void)data, (void)resource;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        cb(cb_data, &(struct sm_statement){bytes_of("shop"), bytes_of("pay"), bytes_of(rows[i][0]),
                                           bytes_of(rows[i][1]), strncmp(rows[i][0], "at-", 3) == 0});
}

static void on_tested(void *data, const struct databases_answer *a)
{
    size_t n = 0;
    lines[0] = 0;
    for (uint32_t i = 0; i < a->rows && n < sizeof lines; i++)
        n += (size_t)snprintf(lines + n, sizeof lines - n, "%s\n",
                              a->cells[i].base != NULL ? (const char *)a->cells[i].base : "(null)");
    on_got(data, a);
}

static const struct got *test_resource(void)
{
    static struct got got;
    got = (struct got){.done = false};
    databases_test(db, bytes_of("bank"), 20000, on_tested, &got);
    return world_wait(&got);
}

static void expect_line(const char *part, bool wanted)
{
    if ((strstr(lines, part) != NULL) != wanted)
        fail_msg("%s '%s' in:\n%s", wanted ? "no" : "unexpected", part, lines);
}

static void pass_test(void)
{
    const struct got *got = test_resource();
    if (got->outcome != SM_OUTCOME_SUCCESS)
        fail_msg("%s", got->error);
}

static void write_password(void)
{
    FILE *file = fopen(password_file, "w");
    assert_non_null(file);
    fputs("secret\n", file);
    fclose(file);
}

static void every_test_logs_in(void **state)
{
    (void)state;
    pass_test();
    assert_int_equal(unlink(password_file), 0);
    const struct got *got = test_resource();
    write_password();
    assert_int_equal(got->outcome, SM_OUTCOME_ERROR);
    assert_non_null(strstr(got->error, "the password cannot be read"));
}

static void missing_privileges_on_guard_rows_are_named(void **state)
{
    (void)state;
    struct got got = {.done = false};
    pass_test();
    expect_line(
        PG("lacks CREATE for the missing table assent_branch", "lacks SELECT, INSERT, UPDATE, DELETE"), true);
    databases_test(world_db, bytes_of("bank"), 20000, on_got, &got); /* an administrator creates it */
    world_wait(&got);
    world_exec("grant select, update on assent_branch to clerk");
    pass_test();
    expect_line("lacks INSERT, DELETE on the table assent_branch", true);
    world_exec("grant insert, delete on assent_branch to clerk");
    pass_test();
    expect_line("assent_branch", false);
}

static void statements_of_the_catalogue_are_checked_but_not_run(void **state)
{
    (void)state;
    pass_test();
    expect_line("branch read", false);
    expect_line("branch log", false);
    expect_line(PG("shop/pay, branch debit: permission denied for table account (42501); the account lacks "
                   "UPDATE on account\n",
                   "shop/pay, branch debit: UPDATE command denied"),
                true);
    expect_line("branch lost", true);
    world_exec("grant update on account to clerk");
    pass_test();
    expect_line("branch debit", false);
    assert_int_equal(world_number("select count(*) from journal"), 0);
}

/* Other accounts see neither the body of a procedure nor the triggers on MariaDB. */
static void procedures_that_commit_and_tables_without_triggers_are_named(void **state)
{
    (void)state;
    struct got got = {.done = false};
    struct databases *owner;
    const struct databases_config config = {
        .loop = &world_loop, .resource = find_owner, .statements = list_statements};
    world_exec("%s", PG("create procedure ends(n int) language plpgsql as 'begin commit; end'",
                        "create procedure ends(n int) begin commit; end"));
    world_exec("%s",
               PG("create procedure stays(n int) language plpgsql as 'begin perform 1 as commit_id; end'",
                  "create procedure stays(n int) begin select 1 as commit_id; end"));
    world_exec("%s", PG("create procedure \"two words\"(n int) language plpgsql as 'begin commit; end'",
                        "create procedure `two words`(n int) begin commit; end"));
    world_enrol("account");
    world_exec("create table fee (id int primary key)");
    world_enrol_table("fee");
    world_exec("alter table fee rename to former; create table fee (id int primary key)");
    assert_int_equal(databases_open(&owner, &config), ASSENT_OK);
    databases_test(owner, bytes_of("bank"), 60000, on_tested, &got);
    assert_int_equal(world_wait(&got)->outcome, SM_OUTCOME_SUCCESS);
    databases_close(owner, NULL, NULL);
    expect_line("branch ends: the procedure ends commits", true);
    expect_line("branch at-journal: the table journal is not enrolled", true);
    expect_line("AT mode, table fee", true);
    expect_line("branch quoted: the procedure two words commits", true);
    expect_line("branch unreadable: the statement could not be examined", world_postgresql);
    expect_line("branch stays", false);
    expect_line("branch log", false);
    expect_line("branch at-account", false);
}

static void unsafe_settings_are_named(void **state)
{
    (void)state;
    static const char *const postgresql[] = {"-c", "fsync=on", "-c", "synchronous_commit=off", NULL};
    static const char *const mariadb[] = {"--log-bin=binlog", "--sync-binlog=0", "--binlog-format=row", NULL};
    pass_test();
    expect_line("fsync is off", world_postgresql);
    world_crash();
    world_restart(world_postgresql ? postgresql : mariadb);
    pass_test();
    expect_line("sync", false); /* commits are made durable, or their loss is flagged */
    expect_line("binlog_format", false);
    expect_line("the account has", false);
    if (world_postgresql)
        return;
    world_exec("grant super on *.* to clerk");
    pass_test();
    expect_line("the account has SUPER", true);
}

static void a_server_of_another_kind_is_named(void **state)
{
    (void)state;
    pass_test();
    expect_line("kind=", false);
    if (world_postgresql)
        return;
    world_resource.kind = bytes_of(world_mysql ? "mariadb" : "mysql");
    world_resource.revision++;
    pass_test();
    expect_line(world_mysql ? "with kind=mysql" : "with kind=mariadb", true);
}

static void mysql_needs_no_xa_privilege_for_an_outbox(void **state)
{
    (void)state;
    if (!world_mysql)
        return;
    world_exec("revoke xa_recover_admin on *.* from clerk");
    has_outbox = true;
    assert_non_null(strstr(test_resource()->error, "grant xa_recover_admin")); /* for the business types */
    has_business_types = false;
    pass_test();
    expect_line("an outbox can use this database, but XA branches cannot", true);
    has_outbox = false;
    assert_non_null(strstr(test_resource()->error, "grant xa_recover_admin"));
    world_exec("grant xa_recover_admin on *.* to clerk");
}

static int open_world(void **state)
{
    (void)state;
    const struct databases_config config = {.loop = &world_loop,
                                            .resource = find_resource,
                                            .statements = list_statements,
                                            .has_outbox_or_archive = find_outbox};
    world_open(TEST_KIND);
    world_exec("%s", PG("create role clerk login", "create user clerk identified by 'secret'"));
    if (world_mysql)
        world_exec("grant xa_recover_admin on *.* to clerk");
    world_exec("create table account (id int primary key, balance int); create table journal (n int); "
               "grant select on account to clerk; grant insert on journal to clerk");
    snprintf(password_file, sizeof password_file, "%s/password", world_server.dir);
    write_password();
    return databases_open(&db, &config);
}

static int close_world(void **state)
{
    databases_close(db, NULL, NULL);
    return world_teardown(state);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_test_logs_in),
        cmocka_unit_test(missing_privileges_on_guard_rows_are_named),
        cmocka_unit_test(statements_of_the_catalogue_are_checked_but_not_run),
        cmocka_unit_test(procedures_that_commit_and_tables_without_triggers_are_named),
        cmocka_unit_test(unsafe_settings_are_named),
        cmocka_unit_test(mysql_needs_no_xa_privilege_for_an_outbox),
        cmocka_unit_test(a_server_of_another_kind_is_named),
    };
    return cmocka_run_group_tests(tests, open_world, close_world);
}
