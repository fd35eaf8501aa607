/* libassent-tx: the X/Open TX interface (assent/xopen/tx.h) over resource managers with an XA
 * switch, with the decisions in the log of an assent cluster.
 *
 *     #include <tx.h>                                  pkg-config --cflags --libs assent-tx
 *     tx_open();
 *     tx_begin();
 *     PGconn *pg = assent_xa_pq_connection(assent_tx_rmid("bank-a"));
 *     ...work, also with other resource managers...
 *     int rc = tx_commit();                            TX_OK: committed everywhere
 *     tx_close();
 *
 * Every thread that calls tx_open() has connections and transactions of its own.
 *
 * The configuration is a text, one statement a line, in the variable ASSENT_TX, or in the file
 * that the variable ASSENT_TX_FILE names:
 *
 *     # what begins with '#' is a comment
 *     nodes     10.0.0.1:7080,10.0.0.2:7080,10.0.0.3:7080
 *     name      shop
 *     resource  bank-a   postgresql                          host=/run/postgresql dbname=bank
 *     resource  bank-b   mariadb                             socket=/run/mysqld/mysqld.sock user=shop
 *     resource  ledger   /opt/vendor/lib/libxa.so:vendor_xa  DB=ledger,USER=shop
 *
 *   nodes     the cluster's native addresses, as in assent/client.h
 *   cluster-identity
 *             optional: the only cluster to use, as `assentctl status` shows it.  Without it, a
 *             process that starts at an emptied cluster rolls back what the earlier one had committed
 *   name      of the application: 1 to 16 of A-Z a-z 0-9 _ -.  All processes that work with the same
 *             resource managers have the same name, and no other application has it
 *   resource  a name, which program has its switch, and the rest of the line as its open string.
 *             `postgresql` and `mariadb` are the switches of assent-xa-pq and assent-xa-mariadb;
 *             any other one is library:symbol, or :symbol if the program itself has it.  Up to
 *             ASSENT_TX_RESOURCES_MAX
 *
 * What a process leaves prepared when it dies, the application's next tx_open() ends, in any of
 * its processes: it asks every resource manager what is prepared, and the cluster what was
 * decided. What nobody has decided is rolled back.  A process that lives on does the same for
 * its own branches, when it begins another transaction.
 *
 * Limits: a switch that registers itself dynamically (TMREGISTER) is refused, so take the
 * static one of the vendor. */
#ifndef ASSENT_TX_H
#define ASSENT_TX_H

#ifdef __cplusplus
extern "C" {
#endif

struct pg_conn;  /* libpq's PGconn */
struct st_mysql; /* libmariadb's MYSQL */

/* Most resource managers in a configuration. */
#define ASSENT_TX_RESOURCES_MAX 16

/* The number of a resource manager, by which its own functions know it (`rmid`).  -1 if there
 * is no such name, or before tx_open(). */
int assent_tx_rmid(const char *name);
/* What the last TX function of this thread that failed was about: a sentence for people, "" if
 * there is none.  The text is valid until the thread's next call. */
const char *assent_tx_detail(void);

/* The connection of the calling thread to a resource manager of the kind `postgresql` or
 * `mariadb`, between tx_open() and tx_close().  NULL if there is none.  Work on it, but do not
 * end its transactions or close it.  Ask anew in every transaction: a connection that was lost
 * is replaced by tx_begin().  (The libraries assent-xa-pq and assent-xa-mariadb.) */
struct pg_conn *assent_xa_pq_connection(int rmid);
struct st_mysql *assent_xa_mariadb_connection(int rmid);

#ifdef __cplusplus
}
#endif

#endif /* ASSENT_TX_H */
