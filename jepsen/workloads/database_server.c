/* The servers behind a database, and what happens to them; see database.h. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>

#include "common.h"
#include "database_private.h"
#include "free_port.h"

#define START_S 60

/* Only processes are killed, so what the operating system holds is durable enough. */
static const char *const pq_options[] = {"-c", "max_prepared_transactions=500", "-c", "max_connections=250",
                                         NULL};
/* Not so with MariaDB: on tmpfs it maps its log, and a kill can then lose commits that were not flushed. */
static const char *const mariadb_options[] = {
    "--innodb-flush-log-at-trx-commit=1",
    "--innodb-use-native-aio=0", /* a machine has only so many contexts of it for all */
    "--max-connections=300", "--log-bin-trust-function-creators", NULL};

static bool is_pq_pair(const struct database *d)
{
    return d->setup == DATABASE_STANDBY || d->setup == DATABASE_LAGGING;
}

static bool is_mariadb_pair(const struct database *d)
{
    return d->setup == DATABASE_REPLICA || d->setup == DATABASE_SEMI_SYNC;
}

static struct guard_server *get_primary(struct database *d)
{
    if (is_mariadb_pair(d))
        return &d->mariadb_pair.server[d->mariadb_pair.primary];
    return is_pq_pair(d) ? &d->pq_pair.server[d->pq_pair.primary] : &d->server;
}

/* ---- the keeper ---- */

static void *run_keeper(void *user)
{
    struct database *d = user;
    pthread_mutex_lock(&d->lock);
    while (!d->closing) {
        if (d->job == NULL) {
            pthread_cond_wait(&d->changed, &d->lock);
            continue;
        }
        pthread_mutex_unlock(&d->lock);
        d->job(d);
        pthread_mutex_lock(&d->lock);
        d->job = NULL;
        pthread_cond_broadcast(&d->changed);
    }
    pthread_mutex_unlock(&d->lock);
    return NULL;
}

static void run_job(struct database *d, void (*job)(struct database *d))
{
    pthread_mutex_lock(&d->lock);
    while (d->job != NULL)
        pthread_cond_wait(&d->changed, &d->lock);
    d->job = job;
    pthread_cond_broadcast(&d->changed);
    while (d->job == job)
        pthread_cond_wait(&d->changed, &d->lock);
    pthread_mutex_unlock(&d->lock);
}

/* ---- jobs ---- */

/* Start the server until it answers, and give the connection: after a crash the old one's memory may be in
 * the way for a while. */
static void *await_server(struct database *d, struct guard_server *s, const char *user, const char *database)
{
    const char *const *options = s == &d->pooler ? NULL : d->mariadb ? mariadb_options : pq_options;
    for (int i = 0; i < START_S * 20; i++, nap_ms(50)) {
        if (s->pid <= 0 || waitpid(s->pid, NULL, WNOHANG) == s->pid)
            guard_server_restart(s, options);
        void *c = d->kind->connect(s->socket, user, database);
        if (c != NULL)
            return c;
    }
    guard_server_fail(s, "the server does not answer");
}

static void start_servers(struct database *d)
{
    static const char *const users[] = {DATABASE_LOGIN, NULL};
    if (is_mariadb_pair(d)) {
        const uint16_t ports[2] = {free_port(), free_port()};
        mariadb_pair_start(&d->mariadb_pair, ports, mariadb_options);
    } else if (is_pq_pair(d)) {
        postgresql_pair_start(&d->pq_pair, pq_options);
    } else {
        guard_server_create(&d->server, d->mariadb ? GUARD_SERVER_MARIADB : GUARD_SERVER_POSTGRESQL);
    }
    void *c = await_server(d, get_primary(d), d->kind->admin, d->kind->admin_database);
    for (const char *const *sql = d->kind->create; *sql != NULL; sql++)
        if (d->kind->run(c, *sql, NULL) != 0)
            guard_server_fail(get_primary(d), *sql);
    if (d->setup == DATABASE_UNUSUAL && d->kind->run(c, d->kind->unusual, NULL) != 0)
        guard_server_fail(get_primary(d), d->kind->unusual);
    d->kind->disconnect(c);
    if (d->setup == DATABASE_SEMI_SYNC)
        mariadb_pair_synchronize(&d->mariadb_pair);
    if (is_pq_pair(d))
        postgresql_pair_follow(&d->pq_pair, d->setup == DATABASE_STANDBY);
    if (d->setup == DATABASE_POOLED) {
        pooler_start(&d->pooler, d->server.socket, users, "", "max_client_conn = 500");
        d->kind->disconnect(await_server(d, &d->pooler, DATABASE_LOGIN, DATABASE_NAME));
    }
    d->socket = is_mariadb_pair(d)            ? d->mariadb_pair.socket
                : d->setup == DATABASE_POOLED ? d->pooler.socket
                : is_pq_pair(d)               ? d->pq_pair.socket
                                              : d->server.socket;
}

static void crash_server(struct database *d)
{
    struct guard_server *s = d->setup == DATABASE_POOLED ? &d->pooler : &d->server;
    guard_server_crash(s);
    void *c =
        await_server(d, s, d->setup == DATABASE_POOLED ? DATABASE_LOGIN : d->kind->admin, DATABASE_NAME);
    if (d->setup == DATABASE_UNUSUAL &&
        d->kind->run(c, d->kind->unusual, NULL) != 0) /* MariaDB forgets them */
        guard_server_fail(s, d->kind->unusual);
    d->kind->disconnect(c);
}

static void cut_standby(struct database *d)
{
    if (d->mariadb)
        mariadb_pair_cut(&d->mariadb_pair);
    else
        postgresql_pair_cut(&d->pq_pair);
}

static void change_primary(struct database *d)
{
    if (d->setup == DATABASE_SEMI_SYNC)
        mariadb_pair_fail_over(&d->mariadb_pair);
    else if (d->mariadb)
        mariadb_pair_switch(&d->mariadb_pair);
    else
        postgresql_pair_fail_over(&d->pq_pair);
}

static void add_standby(struct database *d)
{
    postgresql_pair_follow(&d->pq_pair, d->setup == DATABASE_STANDBY);
}

/* ---- the interface ---- */

struct database *database_open(enum database_kind kind, enum database_setup setup, char *why, size_t why_size)
{
    const bool mariadb = kind == DATABASE_MARIADB;
    const struct database_kind_of *of = mariadb ? &database_mariadb : &database_pq;
    const char *missing = NULL;
    if (!guard_server_installed(mariadb ? GUARD_SERVER_MARIADB : GUARD_SERVER_POSTGRESQL))
        missing = of->package;
    else if (setup == DATABASE_POOLED && !guard_server_installed(GUARD_SERVER_PGBOUNCER))
        missing = "pgbouncer";
    if (missing != NULL) {
        snprintf(why, why_size, "a server is not installed (apt-get install %s)", missing);
        return NULL;
    }
    struct database *d = calloc(1, sizeof *d);
    if (d == NULL)
        abort();
    d->kind = of;
    d->mariadb = mariadb;
    d->setup = setup;
    pthread_mutex_init(&d->lock, NULL);
    pthread_cond_init(&d->changed, NULL);
    if (pthread_create(&d->keeper, NULL, run_keeper, d) != 0)
        abort();
    run_job(d, start_servers);
    if (!database_create_tables(d))
        guard_server_fail(get_primary(d), "the tables cannot be created");
    return d;
}

void database_close(struct database *d)
{
    if (d == NULL)
        return;
    database_drop_idle(d);
    guard_server_stop(&d->pooler);
    guard_server_stop(&d->server);
    postgresql_pair_stop(&d->pq_pair);
    mariadb_pair_stop(&d->mariadb_pair);
    pthread_mutex_lock(&d->lock);
    d->closing = true;
    pthread_cond_broadcast(&d->changed);
    pthread_mutex_unlock(&d->lock);
    pthread_join(d->keeper, NULL);
    free(d);
}

void database_crash(struct database *d)
{
    run_job(d, crash_server);
    database_drop_idle(d);
}

void database_pause(struct database *d, bool paused)
{
    const pid_t pid = get_primary(d)->pid;
    if (pid > 0)
        kill(pid, paused ? SIGSTOP : SIGCONT);
}

void database_cut_standby(struct database *d)
{
    run_job(d, cut_standby);
}

void database_change_primary(struct database *d)
{
    run_job(d, change_primary);
    database_drop_idle(d);
}

void database_add_standby(struct database *d)
{
    run_job(d, add_standby);
}
