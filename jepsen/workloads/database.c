/* Connections to the judge's databases, and transactions in them; see database.h. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/mariadb_detach.h"
#include "database_private.h"

enum database_kind database_kind(const struct database *d)
{
    return d->mariadb ? DATABASE_MARIADB : DATABASE_POSTGRESQL;
}

const char *database_address(const struct database *d)
{
    return d->socket;
}

/* ---- connections ---- */

void *database_acquire(struct database *d)
{
    pthread_mutex_lock(&d->lock);
    void *c = d->idle_n > 0 ? d->idle[--d->idle_n] : NULL;
    pthread_mutex_unlock(&d->lock);
    if (c != NULL)
        return c;
    c = d->kind->connect(d->socket, DATABASE_LOGIN, DATABASE_NAME);
    /* Behind a pooler the settings would reach the cluster's transactions. */
    if (c == NULL || d->setup == DATABASE_POOLED || d->kind->run(c, d->kind->settings, NULL) == 0)
        return c;
    d->kind->disconnect(c);
    return NULL;
}

void database_release(struct database *d, void *c, bool reusable)
{
    if (c == NULL)
        return;
    pthread_mutex_lock(&d->lock);
    const bool kept = reusable && d->idle_n < DATABASE_IDLE_MAX;
    if (kept)
        d->idle[d->idle_n++] = c;
    pthread_mutex_unlock(&d->lock);
    if (!kept)
        d->kind->disconnect(c);
}

void database_drop_idle(struct database *d)
{
    pthread_mutex_lock(&d->lock);
    while (d->idle_n > 0)
        d->kind->disconnect(d->idle[--d->idle_n]);
    pthread_mutex_unlock(&d->lock);
}

/* ---- statements ---- */

int database_run(const struct database *d, void *c, json_t *rows, const char *format, ...)
{
    char sql[512];
    va_list args;
    va_start(args, format);
    vsnprintf(sql, sizeof sql, format, args);
    va_end(args);
    return d->kind->run(c, sql, rows);
}

/* A statement with the name put in.  What the cluster names in MariaDB has the number of
 * docs/modes/xa.md#prepare-branches-in-the-application, and two parts. */
static int run_for(const struct database *d, void *c, const char *statement, const char *name)
{
    char sql[400];
    const char *at = strstr(statement, "%s"), *colon = strrchr(name, ':');
    if (at == NULL)
        return d->kind->run(c, statement, NULL);
    if (d->mariadb && colon != NULL)
        snprintf(sql, sizeof sql, "%.*s'%.*s', '%s', 1634956148%s", (int)(at - statement), statement,
                 (int)(colon - name), name, colon + 1, at + 2);
    else
        snprintf(sql, sizeof sql, "%.*s'%s'%s", (int)(at - statement), statement, name, at + 2);
    return d->kind->run(c, sql, NULL);
}

int database_xa(const struct database *d, void *c, enum database_xa_step step, const char *name)
{
    const char *const statements[] = {d->kind->begin, d->kind->prepare, d->kind->commit, d->kind->rollback};
    const int e = step == DATABASE_XA_PREPARE && d->mariadb ? run_for(d, c, "xa end %s", name) : 0;
    return e != 0 ? e : run_for(d, c, statements[step], name);
}

bool database_create_tables(struct database *d)
{
    void *c = database_acquire(d);
    bool made =
        c != NULL &&
        database_run(d, c, NULL,
                     "create table account (id int primary key, balance bigint check (balance >= 0))") == 0 &&
        database_run(d, c, NULL, "create table marker (xid varchar(64) primary key, stands int)") == 0;
    for (int i = 0; made && i < DATABASE_ACCOUNTS; i++)
        made = database_run(d, c, NULL, "insert into account values (%d, %d)", i, DATABASE_INITIAL) == 0;
    database_release(d, c, made);
    return made;
}

/* ---- transactions ---- */

enum database_answer database_prepare(struct database *d, const char *name, const char *xid, int account,
                                      int64_t amount, void **kept)
{
    void *c = database_acquire(d);
    if (c == NULL)
        return DATABASE_REFUSED; /* nothing was begun */
    int e = database_xa(d, c, DATABASE_XA_BEGIN, name);
    e = e != 0 ? e : database_run(d, c, NULL, "insert into marker values ('%s', 1)", xid);
    e = e != 0 ? e
               : database_run(d, c, NULL, "update account set balance = balance + %lld where id = %d",
                              (long long)amount, account);
    enum database_answer answer = DATABASE_REFUSED; /* what is not prepared ends with its connection */
    if (e == 0) {
        e = database_xa(d, c, DATABASE_XA_PREPARE, name);
        answer = e == 0 ? DATABASE_DONE : e == DATABASE_EREFUSED ? DATABASE_REFUSED : DATABASE_UNKNOWN;
    }
    if (kept != NULL && answer == DATABASE_DONE)
        *kept = c;
    else
        d->kind->disconnect(c); /* MariaDB leaves what is prepared to others only then */
    return answer;
}

enum database_answer database_write(struct database *d, const char *name, int from, int to, int64_t amount)
{
    void *c = database_acquire(d);
    if (c == NULL)
        return DATABASE_REFUSED;
    json_t *seen = json_array(); /* the transaction's snapshot is older than its writes */
    int e = d->kind->run(c, d->kind->plain, NULL);
    e = e != 0 ? e : d->kind->run(c, "select sum(balance) from account", seen);
    e = e != 0 ? e : database_run(d, c, NULL, "insert into marker values ('%s', 1)", name);
    e = e != 0 ? e
               : database_run(d, c, NULL, "update account set balance = balance - %lld where id = %d",
                              (long long)amount, from);
    e = e != 0 ? e
               : database_run(d, c, NULL, "update account set balance = balance + %lld where id = %d",
                              (long long)amount, to);
    enum database_answer answer = DATABASE_REFUSED;
    if (e == 0)
        answer = d->kind->run(c, "commit", NULL) == 0 ? DATABASE_DONE : DATABASE_UNKNOWN;
    json_decref(seen);
    d->kind->disconnect(c);
    return answer;
}

/* Read the transaction's marker: 1 it committed, 0 it was rolled back, -1 there is none, -2
 * nobody knows. */
static int marker(const struct database *d, void *c, const char *xid)
{
    json_t *rows = json_array();
    int stands = database_run(d, c, rows, "select stands from marker where xid = '%s'", xid) != 0 ? -2 : -1;
    if (stands == -1 && json_array_size(rows) == 1)
        stands = atoi(json_string_value(json_array_get(rows, 0)));
    json_decref(rows);
    return stands;
}

/* Make sure that nothing of the transaction stays, and that nothing of it can come later. */
static enum database_answer bar(const struct database *d, void *c, const char *xid)
{
    int e = database_run(d, c, NULL, "insert into marker values ('%s', 0)", xid);
    bool in_place = e == 0 || (e == DATABASE_EXISTS && marker(d, c, xid) == 0);
    return in_place ? DATABASE_DONE : DATABASE_UNKNOWN;
}

/* False: sessions kept closing, or the server does not tell. */
static bool wait_for_closing_sessions(const struct database *d, void *c)
{
    int quiet = d->mariadb ? 0 : MARIADB_DETACH_QUIET_POLLS;
    for (int i = 0; i < MARIADB_DETACH_POLLS_MAX && quiet < MARIADB_DETACH_QUIET_POLLS; i++) {
        json_t *rows = json_array();
        const bool none = d->kind->run(c, MARIADB_DETACH_PAUSE, NULL) == 0 &&
                          d->kind->run(c, MARIADB_DETACH_POLL, rows) == 0 &&
                          strcmp(json_string_value(json_array_get(rows, 0)), "0") == 0;
        quiet = none ? quiet + 1 : 0;
        json_decref(rows);
    }
    return quiet == MARIADB_DETACH_QUIET_POLLS;
}

/* A transaction that the database does not know was finished before, or never came: the marker
 * tells.  After a rollback a row is written, which also makes the rollback durable: MariaDB
 * does not flush an XA ROLLBACK, and if it is killed at once the transaction is
 * prepared again. */
enum database_answer database_finish(struct database *d, const char *xid, bool commit)
{
    void *c = database_acquire(d);
    if (c == NULL)
        return DATABASE_UNKNOWN;
    int e = wait_for_closing_sessions(d, c)
                ? database_xa(d, c, commit ? DATABASE_XA_COMMIT : DATABASE_XA_ROLLBACK, xid)
                : DATABASE_EOTHER;
    enum database_answer answer = DATABASE_UNKNOWN;
    if (commit)
        answer =
            (e == 0 || e == DATABASE_ENOTHERE) && marker(d, c, xid) == 1 ? DATABASE_DONE : DATABASE_UNKNOWN;
    else if (e == 0 || e == DATABASE_ENOTHERE)
        answer = bar(d, c, xid);
    database_release(d, c, answer == DATABASE_DONE);
    return answer;
}

json_t *database_state(struct database *d, bool at)
{
    json_t *balances = json_array(), *stand = json_array(), *prepared = json_array(), *undo = json_array(),
           *numbers = json_array(), *text;
    size_t i;
    void *c = database_acquire(d);
    bool read = c != NULL && d->kind->run(c, "select balance from account order by id", balances) == 0 &&
                d->kind->run(c, "select xid from marker where stands = 1 order by xid", stand) == 0 &&
                d->kind->run(c, d->kind->prepared, prepared) == 0 &&
                (!at || d->kind->run(c, d->kind->undo, undo) == 0),
         writable = read && d->kind->run(c, "update account set balance = balance", NULL) == 0;
    database_release(d, c, false);
    json_array_foreach(balances, i, text)
    {
        json_array_append_new(numbers, json_integer(atoll(json_string_value(text))));
    }
    json_decref(balances);
    json_int_t left = at && read ? atoll(json_string_value(json_array_get(undo, 0))) : 0;
    json_decref(undo);
    json_t *state = json_pack("{s:o,s:o,s:o,s:I,s:b}", "balances", numbers, "stand", stand, "prepared",
                              prepared, "undo", left, "free", writable);
    if (!read) {
        json_decref(state);
        state = NULL;
    }
    return state;
}
