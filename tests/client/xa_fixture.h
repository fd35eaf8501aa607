/* The servers and connections that the tests of libassent-xa share. */
#ifndef TESTS_XA_FIXTURE_H
#define TESTS_XA_FIXTURE_H

#include "assent/xa.h"
#include "own_my.h"
#include "own_pq.h"

extern struct guard_server pq_server;
extern struct assent_xa *xa;
extern PGconn *pg, *pg_other;
extern MYSQL *my, *my_other;

void start_servers(int argc, char **argv);
void connect_through_pooler(void);
long prepared_in_pq(void);
long prepared_in_my(void);
void assert_balances(long in_pq, long in_my);
void join_both(void);
void move_money(void);
void assert_free(void);
int fresh(void **state);
int done(void **state);

#define CLAIM(name) cmocka_unit_test_setup_teardown(name, fresh, done)

/* They return the number of failures. */
int run_fault_tests(void);
int run_misuse_tests(void);

#endif /* TESTS_XA_FIXTURE_H */
