/* Two real databases, PostgreSQL and MariaDB, between which workloads move money: what these
 * workloads share.
 *
 * PostgreSQL gives, MariaDB takes; a negative amount goes the other way.  Each transaction leaves
 * a marker, so the end of a run is judged row by row: a marker is in both or in none, as the
 * transaction was decided, and each account holds what its markers leave.  Nothing may be
 * prepared any more, no undo row be left, and anybody may write to every account. */
#ifndef JEPSEN_BANKS_H
#define JEPSEN_BANKS_H

#include "common.h"
#include "database.h"

#define BANKS 2
extern const char *const bank_names[BANKS];     /* of databases and branches */
extern const char *const bank_resources[BANKS]; /* the cluster executes SQL in the order of these names */

struct banks {
    struct run *run;
    struct pool pool;
    struct database *databases[BANKS];
    char missing[256];    /* why there are none; "": there are */
    uint32_t clean_s;     /* after the last transaction has ended it may take so long until nothing is left */
    bool at;              /* the cluster enrols the tables */
    const char *at_table; /* the one beside `account` */
    enum database_setup setup[BANKS];
    uint64_t crash_ns;
    bool crashing, registering, registered;
    uint32_t names; /* given by banks_name() */
};

/* Starts the databases; `stub` may be NULL. */
void banks_open(struct run *r, struct banks *b, struct stub *stub, uint32_t clean_s);
void banks_close(struct banks *b);
/* Nothing is prepared, held or locked in either database. */
bool banks_are_clean(struct banks *b);

/* Now and then a database is struck down.  `registers`: before all else the cluster learns where
 * the databases are.  False: ask something else. */
bool banks_next(struct run *r, struct banks *b, bool registers, struct op *invoke);
/* Performs "crash".  False: it is something else. */
bool banks_perform(struct run *r, struct banks *b, const struct op *invoke, struct op *done);
/* The value of a transfer: [account in PostgreSQL, account in MariaDB, amount]. */
json_t *banks_transfer(struct run *r, json_int_t amount);

/* A request; `body` is taken. */
bool banks_ask(const struct sut_node *node, const char *method, const char *path, json_t *body,
               struct op *done);
/* Register both databases, and enrol their tables if `at`.  May be repeated. */
bool banks_register(struct banks *b, const struct sut_node *node, struct op *done);
/* "register" has ended. */
void banks_registered(struct run *r, struct banks *b, struct op *done);

/* Writers and branches that no transaction knows leave markers of their own.  Their operations have
 * the key "all" and this value: [database, account that gives, account that takes, amount, name]. */
json_t *banks_aside(struct run *r, struct banks *b);

/* How every workload with these databases is judged. */
void banks_check(struct run *r, const struct history *h, struct verdict *v);

#endif
