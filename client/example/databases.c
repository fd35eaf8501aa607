/* Moves money from a PostgreSQL to a MariaDB database, in both or in neither.
 *
 * An operator has registered the two databases with the cluster as bank-a and bank-b
 * (docs/modes/xa.md#xa-in-c).  With installed libraries:
 *
 *     libraries="assent-xa-pq assent-xa-mariadb libpq libmariadb"
 *     cc -o databases databases.c $(pkg-config --cflags --libs $libraries)
 *     ./databases 127.0.0.1:7080 "dbname=bank" /run/mysqld/mysqld.sock 25 */
#include <assent/client.h>
#include <assent/xa.h>
#include <libpq-fe.h>
#include <mysql.h>
#include <stdio.h>
#include <stdlib.h>

/* Both statements must have found their row.  On MariaDB, a failed one would not prevent the commit. */
static bool move_money(PGconn *pg, MYSQL *my, int amount)
{
    char sql[128];
    snprintf(sql, sizeof sql, "update account set balance = balance - %d where name = 'alice'", amount);
    PGresult *taken = PQexec(pg, sql);
    bool good = strtol(PQcmdTuples(taken), NULL, 10) == 1;
    PQclear(taken);
    snprintf(sql, sizeof sql, "update account set balance = balance + %d where name = 'bob'", amount);
    return good && mysql_query(my, sql) == 0 && mysql_affected_rows(my) == 1;
}

static int transfer(struct assent_xa *xa, PGconn *pg, MYSQL *my, int amount)
{
    int rc = assent_xa_begin(xa);
    if (rc == ASSENT_OK)
        rc = assent_xa_pq_join(xa, "bank-a", "debit", pg);
    if (rc == ASSENT_OK)
        rc = assent_xa_mariadb_join(xa, "bank-b", "credit", my);
    if (rc == ASSENT_OK && !move_money(pg, my, amount)) {
        assent_xa_rollback(xa);
        return ASSENT_NOT_FOUND;
    }
    if (rc == ASSENT_OK)
        rc = assent_xa_commit(xa);
    for (int i = 0; i < 5 && rc == ASSENT_UNKNOWN_OUTCOME && assent_xa_lost(xa) == NULL; i++)
        rc = assent_xa_commit(xa); /* asks the cluster what it decided */
    return rc;
}

int main(int argc, char **argv)
{
    struct assent_options options;
    struct assent_client *client;
    struct assent_xa *xa;
    if (argc != 5)
        return 2;
    PGconn *pg = PQconnectdb(argv[2]);
    MYSQL *my = mysql_init(NULL);
    if (PQstatus(pg) != CONNECTION_OK ||
        mysql_real_connect(my, NULL, NULL, NULL, "bank", 0, argv[3], 0) == NULL) {
        fprintf(stderr, "%s%s\n", PQerrorMessage(pg), mysql_error(my));
        return 2;
    }
    assent_options_init(&options);
    options.endpoints = argv[1];
    assent_options_environment(&options); /* ASSENT_CA_FILE: by TLS */
    if (assent_open(&client, &options) != ASSENT_OK || assent_xa_open(&xa, client) != ASSENT_OK)
        return 2;
    int rc = transfer(xa, pg, my, atoi(argv[4]));
    printf("%s %s%s\n", assent_xa_xid(xa),
           rc == ASSENT_OK ? "committed" : "rolled back: ", assent_xa_detail(xa));
    assent_xa_close(xa);
    assent_close(client);
    PQfinish(pg);
    mysql_close(my);
    return rc == ASSENT_OK ? 0 : 1;
}
