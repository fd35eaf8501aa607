/* The XA switch of PostgreSQL.  Its open string is one of libpq's: "host=.. dbname=..". */
#include <libpq-fe.h>

#include <stdio.h>
#include <string.h>

#include "assent/tx.h"
#include "client/xa/switch.h"

static void *pq_connect(const char *info, struct assent_guard_result *said)
{
    PGconn *conn = PQconnectdb(info);
    if (conn != NULL && PQstatus(conn) == CONNECTION_OK)
        return conn;
    (void)assent_guard_pq_error(conn, NULL, said);
    PQfinish(conn);
    return NULL;
}

static void pq_disconnect(void *conn)
{
    PQfinish(conn);
}

static int pq_get_socket(void *conn)
{
    return PQsocket(conn);
}

/* A physical copy has the identity of its original, as a promoted standby has.  But only the standby takes
 * over the configured address, which may be a list. */
static void pq_locate(void *conn, char out[XA_LOCATION_BYTES])
{
    static const char *const keywords[] = {"host", "hostaddr", "port"};
    const char *values[] = {NULL, NULL, NULL};
    PQconninfoOption *options = PQconninfo(conn);
    for (const PQconninfoOption *option = options; option != NULL && option->keyword != NULL; option++)
        for (size_t i = 0; i < sizeof keywords / sizeof keywords[0]; i++)
            if (strcmp(option->keyword, keywords[i]) == 0)
                values[i] = option->val;
    PGresult *answer =
        PQexecParams(conn,
                     "select encode(sha256(convert_to(concat_ws(' ', (" XA_PQ_LOCATION_SQL "), "
                     "$1::text, $2::text, $3::text), 'UTF8')), 'hex')",
                     3, NULL, values, NULL, NULL, 0);
    PQconninfoFree(options);
    if (PQntuples(answer) == 1)
        snprintf(out, XA_LOCATION_BYTES, "%s", PQgetvalue(answer, 0, 0));
    PQclear(answer);
}

static int pq_prepared(void *conn, struct assent_guard_result *said,
                       void (*found)(void *data, const char *gtrid, size_t gtrid_size, const char *bqual,
                                     size_t bqual_size),
                       void *data)
{
    int rc = ASSENT_OK;
    PGresult *answer = PQexec(conn, "select gid from pg_prepared_xacts where database = current_database() "
                                    "and gid like '" XA_SWITCH_PREFIX "%' order by prepared");
    if (PQresultStatus(answer) != PGRES_TUPLES_OK)
        rc = assent_guard_pq_error(conn, answer, said);
    for (int i = 0; rc == ASSENT_OK && i < PQntuples(answer); i++) {
        const char *gid = PQgetvalue(answer, i, 0), *colon = strrchr(gid, ':');
        found(data, gid, (size_t)(colon - gid), colon + 1, strlen(colon + 1));
    }
    PQclear(answer);
    return rc;
}

static const struct xa_kind pq_kind = {
    .driver = &assent_xa_pq_driver,
    .connect = pq_connect,
    .disconnect = pq_disconnect,
    .get_socket = pq_get_socket,
    .locate = pq_locate,
    .prepared = pq_prepared,
};

static int pq_open(char *info, int rmid, long flags)
{
    return assent_xa_switch_open(&pq_kind, info, rmid, flags);
}

extern const struct xa_switch_t assent_xa_pq_switch;
const struct xa_switch_t assent_xa_pq_switch = {
    .name = "assent PostgreSQL", .xa_open_entry = pq_open, XA_SWITCH_REST};

struct pg_conn *assent_xa_pq_connection(int rmid)
{
    return assent_xa_switch_connection(&pq_kind, rmid);
}
