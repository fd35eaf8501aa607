/* What database.c (connections and transactions) and database_server.c (servers) share. */
#ifndef JEPSEN_DATABASE_PRIVATE_H
#define JEPSEN_DATABASE_PRIVATE_H

#include <pthread.h>

#include "client/servers/mariadb_pair.h"
#include "client/servers/pooler.h"
#include "client/servers/postgresql_pair.h"
#include "database.h"

#define DATABASE_IDLE_MAX 64

struct database {
    const struct database_kind_of *kind;
    bool mariadb;
    enum database_setup setup;
    const char *socket; /* where clients connect */

    /* Those that the setup does not use stay zero. */
    struct guard_server server, pooler;
    struct postgresql_pair pq_pair;
    struct mariadb_pair mariadb_pair;

    /* A server dies with the thread that started it, so one that outlives the workers starts them all. */
    pthread_t keeper;
    pthread_mutex_t lock; /* of what follows */
    pthread_cond_t changed;
    void (*job)(struct database *d); /* the keeper's; NULL: it is idle */
    bool closing;
    void *idle[DATABASE_IDLE_MAX]; /* connections */
    uint32_t idle_n;
};

bool database_create_tables(struct database *d);
void database_drop_idle(struct database *d);

#endif
