/* Enrols tables by way of the wing, as the node does. */
#include "world_at.h"

#include <stdio.h>

#include "common/codec/bytes.h"
#include "databases_world.h"
#include "node/databases/at/at.h"

/* The statements that enrol a table. */
static struct {
    bool done;
    char error[DATABASES_ERROR_BYTES_MAX];
    uint32_t n;
    char sql[16][32768];
} given;

static void on_given(void *data, const struct databases_answer *a)
{
    (void)data;
    given.done = true;
    snprintf(given.error, sizeof given.error, "%s", a->error);
    given.n = a->rows;
    for (uint32_t i = 0; i < a->rows; i++)
        snprintf(given.sql[i], sizeof given.sql[i], "%s", (const char *)a->cells[i].base);
}

static void run_all(const struct assent_bytes *sql, uint32_t n)
{
    struct got got = {.done = false};
    databases_run(world_db, bytes_of("bank"), sql, n, NULL, 0, 1, 60000, on_got, &got);
    world_wait(&got);
    if (got.outcome != SM_OUTCOME_SUCCESS)
        fail_msg("%s", got.error);
}

void world_install(const char *const *sql, uint32_t n)
{
    struct assent_bytes statements[128];
    assert_true(n <= 128);
    for (uint32_t i = 0; i < n; i++)
        statements[i] = bytes_of(sql[i]);
    run_all(statements, n);
}

void world_enrol_table(const char *table)
{
    const struct assent_bytes sql = bytes_of(at_sql(world_resource.kind)->enrol), arg = bytes_of(table);
    struct assent_bytes statements[16];
    given.done = false;
    databases_run(world_db, bytes_of("bank"), &sql, 1, &arg, 1, 16, 20000, on_given, NULL);
    while (!given.done)
        world_turn();
    assert_string_equal(given.error, "");
    for (uint32_t i = 0; i < given.n; i++)
        statements[i] = bytes_of(given.sql[i]);
    if (given.n > 0) /* PostgreSQL needs none */
        run_all(statements, given.n);
}

void world_enrol(const char *table)
{
    const struct at_sql *texts = at_sql(world_resource.kind);
    world_install(texts->install, texts->install_count);
    world_enrol_table(table);
}
