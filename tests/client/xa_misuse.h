/* What xa_misuse.c uses of the fixture in test_xa.c, whose servers it shares. */
#ifndef TESTS_XA_MISUSE_H
#define TESTS_XA_MISUSE_H

#include <libpq-fe.h>
#include <mysql.h>

#include "assent/xa.h"

extern struct assent_xa *xa;
extern PGconn *pg, *pg_other;
extern MYSQL *my, *my_other;

void assert_balances(long in_pq, long in_my);
void join_both(void);
void move_money(void);
void assert_free(void);
int fresh(void **state);
int done(void **state);

#define CLAIM(name) cmocka_unit_test_setup_teardown(name, fresh, done)

/* Returns the number of failures. */
int run_misuse_tests(void);

#endif /* TESTS_XA_MISUSE_H */
