/* The application that dies between its last prepare and the decision. */
#include "client/demo/mover.h"

#include <libpq-fe.h>
#include <mysql.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "assent/client.h"
#include "assent/xa.h"
#include "client/demo/databases.h"

static int told; /* where the xid goes */

/* The linker leads the library's last question here: it asks for the commit once everything is
 * prepared. */
int __wrap_assent_xa_coordinator_commit(struct assent_client *client, const char *xid, bool own,
                                        char *detail);
int __wrap_assent_xa_coordinator_commit(struct assent_client *client, const char *xid, bool own, char *detail)
{
    (void)client, (void)own, (void)detail;
    if (write(told, xid, strlen(xid)) < 0)
        _exit(1);
    for (;;)
        pause();
}

static int work(struct assent_xa *xa, PGconn *pg, MYSQL *my, const char *const resources[2], long long amount)
{
    char sql[128];
    int rc = assent_xa_begin(xa);
    if (rc == ASSENT_OK)
        rc = assent_xa_pq_join(xa, resources[DATABASE_POSTGRESQL], "debit", pg);
    if (rc == ASSENT_OK)
        rc = assent_xa_mariadb_join(xa, resources[DATABASE_MARIADB], "credit", my);
    if (rc != ASSENT_OK)
        return rc;
    snprintf(sql, sizeof(sql), "update account set balance = balance - %lld where id = 'alice'", amount);
    PQclear(PQexec(pg, sql)); /* a statement that fails makes the commit fail */
    snprintf(sql, sizeof(sql), "update account set balance = balance + %lld where id = 'bob'", amount);
    if (mysql_query(my, sql) != 0)
        fprintf(stderr, "%s\n", mysql_error(my));
    return assent_xa_commit(xa);
}

void mover_run(const char *nodes, const char *const resources[2], long long amount, int out)
{
    struct assent_options options;
    struct assent_client *client;
    struct assent_xa *xa;
    PGconn *pg = database_connect_postgresql(DATABASE_USER);
    MYSQL *my = database_connect_mariadb(DATABASE_USER);
    told = out;
    assent_options_init(&options);
    options.endpoints = nodes;
    assent_options_environment(&options);
    if (pg == NULL || my == NULL || assent_open(&client, &options) != ASSENT_OK ||
        assent_xa_open(&xa, client) != ASSENT_OK) {
        fprintf(stderr, "the application cannot connect\n");
        return;
    }
    assent_xa_set_timeout(xa, MOVER_TIMEOUT_MS);
    int rc = work(xa, pg, my, resources, amount);
    fprintf(stderr, "the application: %s: %s\n", assent_error_sentence(rc), assent_xa_detail(xa));
}
