/* The tables on which the coordinator's own tries are tested. */
#ifndef TESTS_TRY_WORLD_H
#define TESTS_TRY_WORLD_H

#include "databases_world.h"

#include <stdio.h>
#include <string.h>

#include "common/codec/bytes.h"

#define TAKE "update account set balance = balance - :amount where id = :from and balance >= :amount"

static inline struct branch debit(const char *xid, const char *payload)
{
    return (struct branch){.xid = xid, .branch = "debit", .payload = payload, .statements = TAKE};
}

static inline void expect(const struct got *got, enum sm_outcome outcome, const char *error)
{
    bool silent = outcome != SM_OUTCOME_SUCCESS || got->error[0] == 0;
    if (got->outcome != outcome || strstr(got->error, error) == NULL || !silent)
        fail_msg("outcome %d: %s", got->outcome, got->error);
}

static inline const char *balance(const char *id)
{
    static char text[256];
    char sql[320];
    snprintf(sql, sizeof sql, "select balance from account where id = '%s'", id);
    snprintf(text, sizeof text, "%s", world_run(sql)->cell[0]);
    return text;
}

static inline void account(const char *id, const char *amount)
{
    world_exec("delete from account where id = '%s'", id);
    world_exec("insert into account values ('%s', %s)", id, amount);
}

static inline void nothing_is_prepared(void)
{
    struct got got = {.done = false};
    databases_scan(world_db, bytes_of("bank"), 10, 20000, on_got, &got);
    world_wait(&got);
    if (got.rows != 0)
        fail_msg("%s is still prepared", got.cell[0]);
}

static inline int open_world(void **state)
{
    (void)state;
    world_open(TEST_KIND);
    world_exec("create table account (id varchar(20) primary key, balance decimal(40, 10) not null, "
               "check (balance >= 0))");
    world_exec("create table notes (n int, b %s, o text)", PG("boolean", "int"));
    return 0;
}

#endif /* TESTS_TRY_WORLD_H */
