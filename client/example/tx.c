/* Moves money between two databases with the calls of X/Open TX.
 *
 * ASSENT_TX_FILE names a configuration with the resources bank-a (postgresql) and bank-b
 * (mariadb): docs/modes/xa.md#xopen-tx.  With installed libraries:
 *
 *     libraries="assent-tx assent-xa-pq assent-xa-mariadb libpq libmariadb"
 *     cc -o tx tx.c $(pkg-config --cflags --libs $libraries)
 *     ASSENT_TX_FILE=bank.conf ./tx 25 */
#include <assent/tx.h>
#include <libpq-fe.h>
#include <mysql.h>
#include <stdio.h>
#include <stdlib.h>
#include <tx.h>

/* Both statements must have found their row.  A failed one makes the commit fail by itself. */
static int move_money(int amount)
{
    PGconn *pg = assent_xa_pq_connection(assent_tx_rmid("bank-a"));
    MYSQL *my = assent_xa_mariadb_connection(assent_tx_rmid("bank-b"));
    char sql[128];
    snprintf(sql, sizeof sql, "update account set balance = balance - %d where name = 'alice'", amount);
    PGresult *taken = PQexec(pg, sql);
    int rows = atoi(PQcmdTuples(taken));
    PQclear(taken);
    snprintf(sql, sizeof sql, "update account set balance = balance + %d where name = 'bob'", amount);
    return rows == 1 && mysql_query(my, sql) == 0 && mysql_affected_rows(my) == 1;
}

int main(int argc, char **argv)
{
    if (argc != 2)
        return 2;
    if (tx_open() != TX_OK || tx_begin() != TX_OK) {
        fprintf(stderr, "%s\n", assent_tx_detail());
        return 2;
    }
    int rc = move_money(atoi(argv[1])) ? tx_commit() : (tx_rollback(), TX_ROLLBACK);
    printf("%s %s\n",
           rc == TX_OK         ? "committed"
           : rc == TX_ROLLBACK ? "rolled back"
                               : "not known yet",
           assent_tx_detail());
    tx_close();
    return rc == TX_OK ? 0 : 1;
}
