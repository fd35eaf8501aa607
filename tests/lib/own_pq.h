/* Connections to a PostgreSQL of the test's own. */
#ifndef TESTS_OWN_PQ_H
#define TESTS_OWN_PQ_H

#include <libpq-fe.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
/* after the headers it needs */
#include <cmocka.h>

#include "client/servers/guard_server.h"

/* Connect as soon as the server lets anybody in. */
static inline PGconn *pq_open(struct guard_server *server)
{
    char text[300];
    snprintf(text, sizeof text, "host=%s user=guard dbname=postgres options='-c client_min_messages=error'",
             server->socket);
    for (;;) {
        PGconn *conn = PQconnectdb(text);
        if (PQstatus(conn) == CONNECTION_OK)
            return conn;
        PQfinish(conn);
        guard_server_wait(server);
    }
}

/* The first value of the first row, -1 without rows.  An error fails the test. */
static inline long pq_number(PGconn *conn, const char *sql)
{
    PGresult *r = PQexec(conn, sql);
    if (PQresultStatus(r) != PGRES_TUPLES_OK && PQresultStatus(r) != PGRES_COMMAND_OK)
        fail_msg("%s: %s", sql, PQerrorMessage(conn));
    long n = PQntuples(r) > 0 ? strtol(PQgetvalue(r, 0, 0), NULL, 10) : -1;
    PQclear(r);
    return n;
}

/* Connect through a pooler, which refuses the startup option of pq_open().  The pooler has three server
 * sessions afterwards, so that with server_round_robin consecutive transactions get different ones. */
static inline PGconn *pq_open_pooled(struct guard_server *pooler)
{
    char text[300];
    PGconn *conn[3];
    snprintf(text, sizeof text, "host=%s user=guard dbname=postgres", pooler->socket);
    for (int i = 0; i < 3; i++) {
        while (PQstatus(conn[i] = PQconnectdb(text)) != CONNECTION_OK) {
            PQfinish(conn[i]);
            guard_server_wait(pooler);
        }
        (void)pq_number(conn[i], "begin");
    }
    for (int i = 0; i < 3; i++)
        (void)pq_number(conn[i], "commit");
    PQfinish(conn[1]);
    PQfinish(conn[2]);
    long first = pq_number(conn[0], "select pg_backend_pid()");
    assert_int_not_equal(pq_number(conn[0], "select pg_backend_pid()"), first);
    return conn[0];
}

#endif /* TESTS_OWN_PQ_H */
