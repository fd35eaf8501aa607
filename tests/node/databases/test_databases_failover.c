/* Connections follow the writable server.  The world's server is the first primary, and a second server the
 * next one; they do not replicate.  Built once for each kind of server. */
#include "databases_world.h"

#include <arpa/inet.h>
#include <dlfcn.h>
#include <netdb.h>
#include <stdio.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "free_port.h"
#include "skip.h"

/* A name of this test only: first a silent address, then the second server's. */
#define NAME   "primary.test"
#define SILENT "127.0.0.2"

static struct guard_server second;
static uint16_t port; /* of the second server */
static char link_path[128], address[400];

int getaddrinfo(const char *name, const char *service, const struct addrinfo *req, struct addrinfo **pai)
{
    int (*real)(const char *, const char *, const struct addrinfo *, struct addrinfo **);
    *(void **)&real = dlsym(RTLD_NEXT, "getaddrinfo");
    if (name != NULL && strcmp(name, "missing.test") == 0)
        return EAI_NONAME;
    if (name == NULL || strcmp(name, NAME) != 0)
        return real(name, service, req, pai);
    int status = real(SILENT, service, req, pai);
    return status != 0 ? status : real("127.0.0.1", service, req, &(*pai)->ai_next);
}

static void use_address(const char *first, const char *other)
{
    snprintf(address, sizeof address, "%s%s%s", first, other != NULL ? "," : "", other != NULL ? other : "");
    world_resource.address = bytes_of(address);
    world_resource.revision++;
}

/* Through a second instance of the module, so that the connections under test stay as they are. */
static const char *admin_address;

static bool find_admin_resource(void *data, struct assent_bytes name, struct sm_resource *out)
{
    (void)data, (void)name;
    *out = world_resource;
    out->address = bytes_of(admin_address);
    return true;
}

static const struct got *run_on(const struct guard_server *server, const char *sql)
{
    static struct got got;
    const struct databases_config config = {.loop = &world_loop, .resource = find_admin_resource};
    const struct assent_bytes statement = bytes_of(sql);
    struct databases *db;
    admin_address = server->socket;
    got = (struct got){.done = false};
    uv_update_time(&world_loop);
    assert_int_equal(databases_open(&db, &config), 0);
    databases_run(db, bytes_of("admin"), &statement, 1, NULL, 0, 1, 20000, on_got, &got);
    world_wait(&got);
    databases_close(db, NULL, NULL);
    return &got;
}

static void expect(const struct got *got, enum sm_outcome outcome, const char *error)
{
    if (got->outcome != outcome || strstr(got->error, error) == NULL)
        fail_msg("outcome %d: %s", got->outcome, got->error);
}

static const char *ask(const struct guard_server *server, const char *sql)
{
    const struct got *got = run_on(server, sql);
    expect(got, SM_OUTCOME_SUCCESS, "");
    return got->cell[0];
}

static void await_detach(const struct guard_server *server)
{
    wait_until(strcmp(ask(server, WORLD_ATTACHED), "0") == 0);
}

static void set_read_only(const struct guard_server *server, bool on)
{
    if (!world_postgresql) {
        ask(server, on ? "set global read_only = 1" : "set global read_only = 0");
        return;
    }
    ask(server, on ? "alter system set default_transaction_read_only = on"
                   : "alter system reset default_transaction_read_only");
    ask(server, "select pg_reload_conf()");
    wait_until(strcmp(ask(server, "show transaction_read_only"), on ? "on" : "off") == 0);
}

static void point_link_at(const struct guard_server *server)
{
    unlink(link_path);
    assert_int_equal(symlink(server->socket, link_path), 0);
}

static struct branch branch_of(const char *xid, const char *statements)
{
    return (struct branch){.xid = xid, .branch = "b", .payload = "{}", .statements = statements};
}

#define INSERT "insert into work values (1)"

static void commit_branch(const char *xid, const char *statements)
{
    const struct branch b = branch_of(xid, statements);
    expect(world_call(SM_OP_TRY, &b), SM_OUTCOME_SUCCESS, "");
    expect(world_call(SM_OP_CONFIRM, &b), SM_OUTCOME_SUCCESS, "");
}

static void expect_rows(const char *on_first, const char *on_second)
{
    assert_string_equal(ask(&world_server, "select count(*) from work"), on_first);
    assert_string_equal(ask(&second, "select count(*) from work"), on_second);
}

static int reset_servers(void **state)
{
    (void)state;
    world_reopen();
    world_resource.user = bytes_of(PG("guard", "root"));
    set_read_only(&world_server, false);
    set_read_only(&second, false);
    ask(&world_server, "delete from work");
    ask(&second, "delete from work");
    point_link_at(&world_server);
    use_address(link_path, NULL);
    return 0;
}

/* The account is an administrator's, which MariaDB lets write to a read-only server. */
static void kept_connections_leave_a_former_primary(void **state)
{
    (void)state;
    commit_branch("before", INSERT);
    set_read_only(&world_server, true);
    point_link_at(&second);
    commit_branch("after", INSERT);
    set_read_only(&world_server, false);
    set_read_only(&second, true);
    point_link_at(&world_server);
    commit_branch("back", "select 1;" INSERT); /* MariaDB gets these one by one */
    expect_rows("2", "1");
}

static void a_commit_leaves_a_former_primary(void **state)
{
    (void)state;
    only_for(!world_postgresql, "MariaDB"); /* PostgreSQL finishes branches with a read-only default */
    const struct branch b = branch_of("moved", INSERT);
    char sql[1024];
    ask(&world_server, "create user teller; grant all on bank.* to teller");
    ask(&second, "create user teller; grant all on bank.* to teller");
    world_resource.user = bytes_of("teller");
    expect(world_call(SM_OP_TRY, &b), SM_OUTCOME_SUCCESS, "");
    world_resource.user = bytes_of("root"); /* for run_on(); the pool keeps its definition */
    const char *name = world_name(&b);
    snprintf(sql, sizeof sql, "xa start %s; " INSERT "; xa end %s; xa prepare %s", name, name, name);
    ask(&second, sql); /* as replication would */
    await_detach(&second);
    set_read_only(&world_server, true);
    point_link_at(&second);
    for (int i = 0; world_call(SM_OP_CONFIRM, &b)->outcome != SM_OUTCOME_SUCCESS; i++)
        assert_true(i < 100);
    expect_rows("0", "1");
    snprintf(sql, sizeof sql, "xa rollback %s", name);
    await_detach(&world_server);
    ask(&world_server, sql);
}

static void a_read_only_server_is_not_asked_about_branches(void **state)
{
    (void)state;
    const struct branch b = branch_of("unknown", INSERT);
    struct got got = {.done = false};
    set_read_only(&world_server, true);
    expect(world_call(SM_OP_TRY, &b), SM_OUTCOME_ERROR, "read-only");
    expect(world_call(SM_OP_CONFIRM, &b), SM_OUTCOME_ERROR, "read-only");
    expect(world_call(SM_OP_CANCEL, &b), SM_OUTCOME_ERROR, "read-only");
    databases_test(world_db, bytes_of("bank"), 20000, on_got, &got);
    expect(world_wait(&got), SM_OUTCOME_FAILURE, PG("default_transaction_read_only", "(read_only)"));
    set_read_only(&world_server, false);
    commit_branch("writable-again", INSERT);
}

static void the_writable_server_of_a_list_is_found(void **state)
{
    (void)state;
    char list[256];
    set_read_only(&world_server, true);
    snprintf(list, sizeof list, "missing.test:1,%s/none,%s", world_server.dir, world_server.socket);
    use_address(list, second.socket);
    commit_branch("list-1", INSERT);
    set_read_only(&world_server, false);
    set_read_only(&second, true);
    commit_branch("list-2", INSERT);
    expect_rows("1", "1");
    use_address("missing.test:1", NULL);
    expect(world_run("select 1"), SM_OUTCOME_ERROR, "missing.test has no address");
}

static void a_silent_address_does_not_block_the_next(void **state)
{
    (void)state;
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_port = htons(port)};
    struct got got = {.done = false};
    char name[64];
    const int silent = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), on = 1;
    /* The previous owner of the port may have left connections to this address in TIME_WAIT. */
    assert_int_equal(setsockopt(silent, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on), 0);
    assert_int_equal(inet_pton(AF_INET, SILENT, &at.sin_addr), 1);
    assert_int_equal(bind(silent, (struct sockaddr *)&at, sizeof at), 0);
    assert_int_equal(listen(silent, 8), 0);
    snprintf(name, sizeof name, NAME ":%u", port);
    use_address(name, NULL);
    commit_branch("silent", INSERT);
    expect_rows("0", "1");
    snprintf(name, sizeof name, SILENT ":%u", port);
    use_address(name, NULL);
    databases_test(world_db, bytes_of("bank"), 100, on_got, &got);
    expect(world_wait(&got), SM_OUTCOME_ERROR, "does not answer");
    assert_true(got.unreachable);
    close(silent);
}

#define STATUS(name)                                                                                         \
    "select variable_value from information_schema.global_status where variable_name = '" name "'"

/* On another server the id of the abandoned session is an unrelated client's. */
static void an_abandoned_statement_is_killed_on_its_own_server_only(void **state)
{
    (void)state;
    only_for(!world_postgresql, "MariaDB");
    const struct assent_bytes sql = bytes_of("select sleep(60)");
    struct got got = {.done = false};
    ask(&world_server, "create user sleeper; grant select on bank.* to sleeper");
    ask(&second, "set global userstat = 1; create user sleeper; grant select on bank.* to sleeper");
    world_resource.user = bytes_of("sleeper");
    struct databases_request *r =
        databases_run(world_db, bytes_of("bank"), &sql, 1, NULL, 0, 1, 20000, on_got, &got);
    world_resource.user = bytes_of("root");
    while (*ask(&world_server,
                "select id from information_schema.processlist where info like 'select sleep%'") == 0)
        guard_server_wait(&world_server);
    point_link_at(&second);
    databases_drop(r);
    while (*ask(&second,
                "select 1 from information_schema.user_statistics where user = 'sleeper' and "
                "not exists (select 1 from information_schema.processlist where user = 'sleeper')") == 0)
        guard_server_wait(&second);
    assert_string_equal(ask(&second, STATUS("Com_kill")), "0");
}

static int open_world(void **state)
{
    (void)state;
    char option[32];
    world_open(TEST_KIND);
    port = free_port();
    snprintf(option, sizeof option, PG("port=%u", "--port=%u"), port);
    snprintf(link_path, sizeof link_path, "%s/primary", world_server.dir);
    guard_server_create(&second, world_server.kind);
    if (world_postgresql) /* the socket's name has the port */
        guard_server_restart(&second, (const char *const[]){"-h", "127.0.0.1", "-c", option, NULL});
    else
        guard_server_restart(
            &second, (const char *const[]){"--skip-networking=0", "--bind-address=127.0.0.1", option, NULL});
    if (world_postgresql) {
        char from[32], to[160];
        snprintf(from, sizeof from, ".s.PGSQL.%u", port);
        snprintf(to, sizeof to, "%s/.s.PGSQL.5432", second.dir);
        assert_int_equal(symlink(from, to), 0);
    }
    const struct assent_bytes database = world_resource.database;
    world_resource.database = bytes_of(PG("postgres", "mysql"));
    while (run_on(&second, PG("select 1", "create database bank"))->outcome != SM_OUTCOME_SUCCESS)
        guard_server_wait(&second);
    world_resource.database = database;
    ask(&world_server, "create table work (n int)");
    ask(&second, "create table work (n int)");
    return 0;
}

static int close_world(void **state)
{
    guard_server_stop(&second);
    return world_teardown(state);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(kept_connections_leave_a_former_primary, reset_servers),
        cmocka_unit_test_setup(a_commit_leaves_a_former_primary, reset_servers),
        cmocka_unit_test_setup(a_read_only_server_is_not_asked_about_branches, reset_servers),
        cmocka_unit_test_setup(the_writable_server_of_a_list_is_found, reset_servers),
        cmocka_unit_test_setup(a_silent_address_does_not_block_the_next, reset_servers),
        cmocka_unit_test_setup(an_abandoned_statement_is_killed_on_its_own_server_only, reset_servers),
    };
    return cmocka_run_group_tests(tests, open_world, close_world);
}
