/* Runs the wing of databases for tests. */
#include "databases_world.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "assent/error.h"
#include "common/codec/bytes.h"
#include "statemachine/binding.h"
#include "statemachine/store/row.h"

struct sm_resource world_resource;
struct databases *world_db;
struct guard_server world_server;
bool world_postgresql, world_mysql;
uv_loop_t world_loop;
char world_ca[128];

static bool find(void *data, struct assent_bytes name, struct sm_resource *out)
{
    (void)data;
    *out = world_resource;
    return bytes_equal(name, bytes_of("bank"));
}

static uint64_t tag(void *data)
{
    (void)data;
    return WORLD_TAG;
}

/* Without its client library a resource is refused with the name of the package. */
static void without_library(void)
{
    struct got got = {.done = false};
    databases_test(world_db, bytes_of("bank"), 1000, on_got, &got);
    world_wait(&got);
    fprintf(stderr, "SKIPPED: %s\n", got.error);
    exit(got.outcome == SM_OUTCOME_ERROR && strstr(got.error, "install the package lib") != NULL ? 77 : 1);
}

bool world_redacts, world_identifies;

static bool load_binding(void *, struct assent_bytes, struct sm_binding *out)
{
    *out = (struct sm_binding){};
    return true;
}

static bool accept_binding(void *, struct assent_bytes, uint64_t, const struct sm_binding *)
{
    return true;
}

static bool has_branches(void *, struct assent_bytes)
{
    return false;
}

static void wing_open(void)
{
    const struct databases_config config = {.loop = &world_loop,
                                            .ca_file = world_ca,
                                            .redacts = world_redacts,
                                            .resource = find,
                                            .tag = tag,
                                            .load_binding = world_identifies ? load_binding : NULL,
                                            .bind = world_identifies ? accept_binding : NULL,
                                            .has_branches = world_identifies ? has_branches : NULL};
    assert_int_equal(databases_open(&world_db, &config), ASSENT_OK);
}

static void on_closed(void *data)
{
    *(bool *)data = true;
}

static void wing_close(void)
{
    bool closed = false;
    databases_close(world_db, on_closed, &closed);
    while (!closed)
        world_turn();
}

void world_reopen(void)
{
    wing_close();
    wing_open();
}

void world_open(const char *kind)
{
    world_postgresql = strcmp(kind, "postgresql") == 0;
    world_mysql = strcmp(kind, "mysql") == 0;
    world_resource = (struct sm_resource){.name = bytes_of("bank"),
                                          .kind = bytes_of(kind),
                                          .address = bytes_of("/nonexistent"),
                                          .database = bytes_of(world_postgresql ? "postgres" : "mysql"),
                                          .user = bytes_of(world_postgresql ? "guard" : "root"),
                                          /* on by default in MySQL and MariaDB 11, and slows each login */
                                          .tls = bytes_of(world_postgresql ? "" : "disable"),
                                          .pool = 4,
                                          .revision = 1};
    uv_loop_init(&world_loop);
    wing_open();
    if (!databases_has(bytes_of(kind)))
        without_library();
    guard_server_start(&world_server, world_postgresql ? GUARD_SERVER_POSTGRESQL
                                      : world_mysql    ? GUARD_SERVER_MYSQL
                                                       : GUARD_SERVER_MARIADB);
    snprintf(world_ca, sizeof world_ca, "%s/ca.pem", world_server.dir);
    world_resource.address = bytes_of(world_server.socket);
    world_resource.revision++;
    world_ready();
    if (!world_postgresql) {
        world_exec("create database bank");
        world_resource.database = bytes_of("bank");
        world_resource.revision++;
        world_crash(); /* from here on what is committed has to outlive a crash */
        world_restart(NULL);
    }
}

void world_close(void)
{
    wing_close();
    assert_int_equal(uv_run(&world_loop, UV_RUN_DEFAULT), 0);
    assert_int_equal(uv_loop_close(&world_loop), 0);
    guard_server_stop(&world_server);
}

int world_teardown(void **state)
{
    (void)state;
    world_close();
    return 0;
}

void world_turn(void)
{
    assert_true(uv_run(&world_loop, UV_RUN_ONCE) != 0 || world_db != NULL);
}

void on_got(void *data, const struct databases_answer *a)
{
    struct got *got = data;
    assert_false(got->done);
    got->done = true;
    got->outcome = a->outcome;
    got->heuristic = a->heuristic;
    got->unreachable = a->unreachable;
    got->more = a->more;
    got->rows = a->rows;
    got->columns = a->columns;
    got->ran = a->done;
    snprintf(got->error, sizeof got->error, "%s", a->error);
    for (uint32_t i = 0; i < a->rows * a->columns && i < 16; i++)
        snprintf(got->cell[i], sizeof got->cell[i], "%s",
                 a->cells[i].base != NULL ? (const char *)a->cells[i].base : "(null)");
}

const struct got *world_wait(struct got *got)
{
    while (!got->done)
        world_turn();
    return got;
}

const struct got *world_run(const char *sql)
{
    static struct got got;
    const struct assent_bytes statement = bytes_of(sql);
    got = (struct got){.done = false};
    uv_update_time(&world_loop); /* time limits count from here, not from before a server was started */
    assert_non_null(
        databases_run(world_db, bytes_of("bank"), &statement, 1, NULL, 0, 16, 20000, on_got, &got));
    return world_wait(&got);
}

void world_exec(const char *format, ...)
{
    char sql[2048];
    va_list args;
    va_start(args, format);
    vsnprintf(sql, sizeof sql, format, args);
    va_end(args);
    const struct got *got = world_run(sql);
    if (got->outcome != SM_OUTCOME_SUCCESS)
        fail_msg("%s: %s", sql, got->error);
}

long world_number(const char *sql)
{
    const struct got *got = world_run(sql);
    if (got->outcome != SM_OUTCOME_SUCCESS || got->rows != 1)
        fail_msg("%s: %s", sql, got->error);
    return strtol(got->cell[0], NULL, 10);
}

long world_await_sleep(const char *name)
{
    char sql[200];
    long session;
    snprintf(sql, sizeof sql,
             PG("select coalesce(max(pid), 0) from pg_stat_activity "
                "where wait_event = 'PgSleep' and query like '%% as %s'",
                "select coalesce(max(id), 0) from information_schema.processlist "
                "where state = 'User sleep' and info like '%% as %s'"),
             name);
    while ((session = world_number(sql)) == 0)
        guard_server_wait(&world_server);
    return session;
}

void world_interrupt(long session)
{
    world_exec(PG("select pg_cancel_backend(%ld)", "kill query %ld"), session);
}

void world_await_detach(void)
{
    wait_until(world_postgresql || world_mysql || world_number(WORLD_ATTACHED) == 0);
}

void world_ready(void)
{
    while (world_run("select 1")->outcome != SM_OUTCOME_SUCCESS)
        guard_server_wait(&world_server);
}

void world_crash(void)
{
    guard_server_crash(&world_server);
}

void world_restart(const char *const *options)
{
    static const char *const written[] = {"--innodb-flush-log-at-trx-commit=2", NULL};
    guard_server_restart(&world_server, options == NULL && !world_postgresql ? written : options);
    world_ready();
}

/* ---- branches ---- */

static struct assent_bytes statements(const char *text, uint8_t *room, size_t size)
{
    struct row_writer w = {.base = room, .capacity = size};
    while (text != NULL && *text != 0) {
        size_t n = strcspn(text, ";");
        bool any = *text == '?';
        row_put_u8(&w, any);
        row_put_bytes(&w, (struct assent_bytes){(const uint8_t *)text + any, n - any});
        text += n + (text[n] != 0);
    }
    return row_written(&w);
}

struct databases_request *world_start(enum sm_op op, const struct branch *b, uint32_t timeout_ms,
                                      struct got *got)
{
    uint8_t room[4096];
    const struct sm_work work = {.xid = bytes_of(b->xid),
                                 .branch = bytes_of(b->branch),
                                 .op = op,
                                 .token = 7,
                                 .attempt = b->attempt,
                                 .incarnation = b->incarnation,
                                 .prepared_id = bytes_of(b->found != NULL ? b->found : ""),
                                 .url = bytes_of(b->at ? "at://bank" : "xa://bank"),
                                 .payload = bytes_of(b->payload != NULL ? b->payload : ""),
                                 .statements = statements(b->statements, room, sizeof room)};
    *got = (struct got){.done = false};
    uv_update_time(&world_loop);
    struct databases_request *r = databases_call(world_db, &work, timeout_ms, on_got, got);
    assert_non_null(r);
    assert_false(got->done); /* later, never inside the call */
    return r;
}

const struct got *world_call(enum sm_op op, const struct branch *b)
{
    static struct got got;
    world_start(op, b, 20000, &got);
    return world_wait(&got);
}

const struct got *world_finish(enum sm_op op, const struct branch *b)
{
    const struct got *got = world_call(op, b);
    for (int i = 0; i < 100 && strstr(got->error, "its connection has to end") != NULL; i++)
        got = world_call(op, b);
    return got;
}

const char *world_name(const struct branch *b)
{
    static char text[2 * PREPARED_BYTES_MAX];
    struct prepared_name name;
    assert_true(prepared_write(&name, WORLD_TAG, bytes_of(""), bytes_of(b->xid), b->incarnation,
                               bytes_of(b->branch)));
    if (world_postgresql)
        snprintf(text, sizeof text, "'%s'", name.gid);
    else
        snprintf(text, sizeof text, "'%.*s','%s',%d", (int)name.gtrid_size, name.gid, prepared_bqual(&name),
                 PREPARED_FORMAT_ID);
    return text;
}

void world_prepare(const struct branch *b, const char *work)
{
    const char *name = world_name(b);
    if (world_postgresql)
        world_exec("begin; %s; prepare transaction %s", work, name);
    else
        world_exec("xa start %s; %s; xa end %s; xa prepare %s", name, work, name, name);
    world_await_detach();
}
