/* What the files of this wing share: connections, and the requests that use them.
 *
 *   databases.c         opening, closing, which resources are in use
 *   pool.c              connections of one resource, and who waits for one
 *   task.c              one request, from its resource to its answer
 *   barrier.c           waits until what a request has found is replicated
 *   identify.c          checks that a connection leads to the database that has the branches
 *   call.c              branches: what is copied of the work
 *   call_identity.c     what a branch is called in its database
 *   call_resolve.c      confirm and cancel of xa://
 *   call_inspect.c      what a database knows of a branch
 *   call_try.c          try of xa://
 *   call_remains.c      finds the writes of a try that no rollback undoes
 *   interrupted.c       remembers the tries whose end is unknown
 *   typing.c            finds the numbers of a try that PostgreSQL would compare as texts
 *   call_admit.c        keeps some of max_prepared_transactions for transactions that have begun
 *   call_at.c           at://
 *   at_upgrade.c        keeps the SQL of AT mode in a database up to date
 *   at_waits.c          finds deadlocks between transactions in AT mode
 *   call_clear.c        confirm of at://, for many at a time
 *   outbox.c            the query of a prepared message
 *   outbox_table.c      the statements on an outbox table
 *   run.c               scan, run
 *   prune.c             deletes old guard rows
 *   check.c             test
 *   dialect.c           the statements for each kind of server
 *   script.c            several statements, while they are written
 *   dial.c              finds the writable server among the addresses
 *   conn_*.c            one connection
 *
 * A request is a chain of functions: each gets the answer to its statements, runs the next
 * ones and names the function that goes on. */
#ifndef NODE_DATABASES_PRIVATE_H
#define NODE_DATABASES_PRIVATE_H

#include <sys/queue.h>

#include "node/databases/at_upgrade.h"
#include "node/databases/at_waits.h"
#include "node/databases/attached.h"
#include "node/databases/conn.h"
#include "node/databases/databases.h"
#include "node/databases/dial.h"
#include "node/databases/dialect.h"
#include "node/databases/interrupted.h"
#include "node/databases/script.h"
#include "node/databases/typing.h"
#include "statemachine/binding.h"
#include "statemachine/try_options.h"

struct pool;
TAILQ_HEAD(slots, slot);
TAILQ_HEAD(pools, pool);
TAILQ_HEAD(requests, databases_request);

/* One connection, used by at most one request at a time. */
struct slot {
    TAILQ_ENTRY(slot) next;
    struct pool *pool;
    struct dial *dial;
    struct conn *conn;              /* the dial's; NULL until it is connected */
    struct databases_request *user; /* NULL: idle, or being cleaned */
    uint64_t revision;              /* of the resource when it was opened */
    enum dialect_kind kind;
    uint64_t opened_ms, idle_since_ms; /* loop time */
    bool used;                         /* by an earlier request: the server may have ended it since */
    bool cleaning, closed;
    bool clears; /* it has cleared branches last */
    bool holds;  /* MariaDB: it has prepared this branch, and only this connection can finish it */
    struct prepared_name held;
    struct sm_binding found; /* its database */
    bool identified;         /* `found` is complete */
};

/* Connections of one resource. */
struct pool {
    TAILQ_ENTRY(pool) next;
    struct databases *db;
    enum dialect_kind kind;
    struct conn_target target;
    uint64_t revision;
    bool defined;
    uint32_t max;
    uint64_t bare_until_ms; /* loop time; the account can neither write guard rows nor make their table */
    uint32_t open;          /* slots that are not closed */
    uint32_t tries;         /* of them used by requests that may wait for locks */
    uint64_t tenant;        /* of the last branch; 0: there was none */
    bool shared;            /* branches of several namespaces have used it */
    char instance[CONN_INSTANCE_BYTES]; /* of the newest connection to a writable server */
    struct slots slots;
    struct requests urgent, patient;  /* that wait for a connection */
    struct databases_request *clears; /* call_clear.c: clears branches, or is about to; NULL: nobody */
    struct requests gathered;         /* come along next time */
    struct typing_cache types;
    size_t name_size;
    char name[];
};

struct databases {
    struct databases_config config;
    struct pools pools;
    struct requests requests;
    uv_timer_t sweep; /* closes connections that were idle for long */
    uint32_t handles; /* that are not closed */
    bool closing;
    void (*closed)(void *data);
    void *closed_data;
    struct databases_metrics metrics;
    struct at_waits at_waits;
    struct interrupted interrupted;
    bool leads;
    uint64_t admitted, admitted_ended; /* tries that call_admit() has let in; of these, ended */
};

/* How often a call waits so, 10 ms each. */
#define PAUSES_MAX 5

typedef void (*task_step)(struct databases_request *r, const struct conn_answer *a);

enum task_state {
    TASK_WAITING, /* for a connection */
    TASK_CONNECTING,
    TASK_RUNNING,
    TASK_GATHERED, /* to be cleared with others */
    TASK_CARRIED,  /* another one runs for it */
    TASK_ENDED
};

/* What a request does about the identity of its database. */
enum task_identification {
    IDENTIFY_NEVER,
    IDENTIFY_REPORT, /* reads and reports it, and runs in any database */
    IDENTIFY_VERIFY, /* as the next, but leaves a database without one as it is, as a restore needs it */
    IDENTIFY_REQUIRE /* also creates it, and fails in another database than that of the open branches */
};

/* A branch that is called. */
struct task_call {
    enum sm_op op;
    struct sm_try_options options;
    bool admitted;
    uint64_t admitted_ended;     /* of the module, when the prepared transactions were counted */
    bool is_branch;              /* false for other requests, which use some of these fields too */
    bool at;                     /* at://, else xa:// */
    bool guarded;                /* its guard row is a part of it: without the row it has not committed */
    bool retried;                /* the table of guard rows was made meanwhile */
    bool noted;                  /* the coordinator has written a guard row itself */
    bool inspects;               /* it only reads what a confirm would find */
    bool checks_commit;          /* it inspects after a failover */
    bool marks;                  /* it inspects, and then writes a marker row */
    bool ran_statements;         /* MariaDB: they may have run, and what they have left is not known yet */
    bool is_repeated;            /* MariaDB: an earlier try may have been interrupted */
    bool acknowledged;           /* the database has answered OK to the commit or rollback */
    bool detaches;               /* the server detaches branches when it prepares them */
    uint32_t polls;              /* for closing sessions */
    uint32_t quiet_polls;        /* of these, the last ones that found none */
    uint32_t number;             /* of a statement, from 1 */
    uint8_t numbers[SCRIPT_MAX]; /* the same for each position of the list */
    uint32_t pauses;             /* so often it has waited for another session to end */
    uint32_t conflicts;          /* so often the try has begun again */
    uint32_t opening;            /* so many statements of the list come before those of the branch */
    task_step opened;            /* gets the answer if one of these ended the list */
    uint32_t closing;            /* the position of the first one that follows them */
    bool may_commit;             /* MariaDB: one of the branch's statements could end a transaction */
    struct interrupted_branch key;
    struct attached attached;
    struct typing typing;
    task_step remains; /* call_remains.c: goes on afterwards */
    task_step typed;   /* gets the answer to the whole list */
    struct prepared_name name;
    struct prepared_name alias;      /* the name without the incarnation, if a program may have used it */
    enum prepared_spelling spelling; /* of `name`, once the database has listed it */
    struct dialect_shared shared;
    char scoped[INCARNATION_KEY_BYTES], joined[INCARNATION_KEY_BYTES]; /* keys of guard rows */
    struct assent_bytes xid, branch, payload, statements;
    char table[128], transaction[24];
    uint64_t token;
};

struct databases_request {
    TAILQ_ENTRY(databases_request) all, waits;
    struct databases *db;
    struct pool *pool;
    struct slot *slot;
    enum task_state state;
    databases_cb cb;
    void *data;
    uv_timer_t timer;
    uint64_t ends_ms;    /* loop time */
    uint32_t timeout_ms; /* of the whole */
    task_step begin;     /* on a fresh connection; `a` is NULL */
    task_step next;
    bool patient;    /* may wait for locks of other branches, so it leaves connections to others */
    uint64_t tenant; /* a hash of a branch's namespace; 0 for the cluster's own requests */
    bool repeatable; /* may begin again when a kept connection was dead */
    enum task_identification identification;
    bool created_identity;
    bool fresh;             /* wants a new connection, for its login */
    bool accepts_read_only; /* runs on a read-only server too, if there is no other */
    bool hides_branches;    /* check.c: MySQL does not list prepared branches for the account */
    bool dirty;             /* the session has to be reset before somebody else uses it */
    bool asked;             /* a statement was answered on this connection */
    bool several;           /* a list of statements runs */
    bool starting;          /* within task_start() */
    bool broken;            /* the connection is lost */
    /* The result of the call is the server's own acknowledgement, or a barrier has followed it.  Otherwise
     * task_end() puts a barrier before a success. */
    bool replicated;
    struct {
        task_step next;
        bool waits, created_table;
    } barrier;
    uint32_t rows_max;
    struct rows out;       /* rows that are made here */
    struct rows catalogue; /* check.c: where a statement is from, and its text */
    struct script script;
    struct databases_answer answer;
    char error[DATABASES_ERROR_BYTES_MAX];
    struct task_call call;
    struct at_upgrade upgrade;
    struct requests carried; /* that it runs for */
    struct databases_request *carrier;
    bool alone;                 /* it runs for nobody else */
    struct conn_statement *run; /* of databases_run() */
    uint32_t run_n, run_at;
    char *copies; /* what the fields above borrow */
};

/* ---- pool.c ---- */

/* The pool of a resource as it is defined now.  NULL: `error` has a sentence. */
struct pool *pool_get(struct databases *db, struct assent_bytes name, char error[DATABASES_ERROR_BYTES_MAX]);
/* Wait for a connection; task_connected() follows, perhaps at once. */
void pool_enter(struct databases_request *r);
/* Give back the connection, or the place in the queue.  `broken`: it must not be used again. */
void pool_leave(struct databases_request *r, bool broken);
/* Give back the connection, and begin again on another one. */
void pool_exchange(struct databases_request *r);
/* Try once more on a new connection. */
void pool_renew(struct databases_request *r);
/* Close the connections that no request has. */
void pool_close_unused(struct pool *pool);
void pool_close(struct pool *pool);
/* Close what was idle for long, and free the pool if nobody needs it.  True: look again
 * soon. */
bool pool_sweep(struct pool *pool, uint64_t now_ms);
/* How long a connection holds a branch that it has prepared, for the decision to come. */
#define POOL_HOLD_MS 1000

/* ---- task.c    ---- */

/* NULL: no memory.  A resource that cannot be used is answered later, as every error. */
struct databases_request *task_new(struct databases *db, struct assent_bytes resource, uint32_t timeout_ms,
                                   databases_cb cb, void *data);
/* Let it begin, once it is complete. */
void task_start(struct databases_request *r, task_step begin);
/* Answer later with an error instead. */
void task_refuse(struct databases_request *r, enum sm_outcome outcome, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Limit what its state waits for. */
void task_limit(struct databases_request *r);
/* The connection stands (`a` NULL), or could not be made. */
void task_connected(struct databases_request *r, const struct conn_answer *a);
void task_run(struct databases_request *r, const struct conn_statement *list, uint32_t n, task_step next);
/* Write a text to the script, a statement a line. */
void task_write(struct databases_request *r, enum dialect_text text);
/* Run the script. */
void task_script(struct databases_request *r, task_step next);
/* Run a text without parameters. */
void task_sql(struct databases_request *r, enum dialect_text text, task_step next);
void task_reset(struct databases_request *r, task_step next);
/* Answer, give back the connection, free.  The success of a call may first wait for a barrier. */
void task_end(struct databases_request *r, enum sm_outcome outcome);
/* The same with rows: SUCCESS. */
void task_end_with_rows(struct databases_request *r, struct rows *rows);
/* The same with the error of a statement: ERROR. */
void task_fail(struct databases_request *r, const struct conn_answer *a);
void task_drop(struct databases_request *r);
/* Copy a text to `*at`, and step behind it. */
struct assent_bytes task_copy(char **at, struct assent_bytes text);
/* Set the sentence of the answer. */
void task_say(struct databases_request *r, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* ---- identify.c ---- */

/* Go on with r->begin if the connection's database is the right one; else end the request. */
void identify_database(struct databases_request *r);

/* ---- typing.c ---- */

/* As task_script(), for the list of a try on PostgreSQL. */
void typing_run_script(struct databases_request *r, task_step next);

/* ---- barrier.c ---- */

#define BARRIER_STALLED_ERROR "no synchronous standby acknowledges writes"
/* Wait until all that the connection has seen is replicated; `next` gets CONN_DONE then.  Rolls back an open
 * transaction, and replaces the rows of the last response. */
void barrier_await(struct databases_request *r, task_step next);
/* End the request after a barrier that failed. */
void barrier_fail(struct databases_request *r, const struct conn_answer *a);

/* ---- databases.c ---- */

void databases_unref(struct databases *db);
/* See to it that idle connections are closed; `soon`: one holds a branch. */
void databases_sweep(struct databases *db, bool soon);

/* ---- call_*.c ---- */

void call_resolve(struct databases_request *r, const struct conn_answer *a);
/* The branch is not prepared: answer by its transaction number and guard row. */
void call_read_traces(struct databases_request *r);
/* Write the marker row if the table allows it, and end the inspection. */
void call_write_marker(struct databases_request *r);
/* In place of task_start(). */
void call_query_outbox(struct databases_request *r, const struct sm_work *work);
void call_inspect(struct databases_request *r, const struct conn_answer *a);
void call_end_inspection(struct databases_request *r, enum databases_evidence evidence);
/* Go on with call_try() when the server has space for all branches of the transaction. */
void call_admit(struct databases_request *r);
void call_try(struct databases_request *r, const struct conn_answer *a);
/* Write the statements of a try behind what opens its transaction (perhaps nothing), then what prepares or
 * commits it, and run all.  `opened` gets the answer if something before the statements went wrong.  False:
 * they cannot be written; nothing runs, and the error says why. */
bool call_statements(struct databases_request *r, task_step opened);
/* Could one of the branch's statements end a transaction, as a procedure can on MariaDB? */
bool call_may_commit(const struct databases_request *r);
/* Append the statement that checks an AT try before its commit, if the server needs one.  False: no memory. */
bool call_at_write_check(struct databases_request *r);
/* A statement of an AT try has to be repeated.  True: that would never help, and the error says why. */
bool call_at_report_deadlock(struct databases_request *r, const struct conn_answer *a);
/* The check of an AT try has failed. */
void call_at_reject(struct databases_request *r, const struct conn_answer *a);
/* That why, as the end of the try. */
void call_refuse(struct databases_request *r);
/* Roll back what is open, then answer. */
void call_leave(struct databases_request *r, enum sm_outcome outcome);
/* The same after an error of the session, not of the statements: ERROR. */
void call_again(struct databases_request *r, const struct conn_answer *a);
/* MariaDB: roll back the statements of a try that has failed, and set `leaves_writes` in the answer. */
void call_roll_back_statements(struct databases_request *r, task_step next);
/* MariaDB: the session has written a table without transactions.  Set `leaves_writes`, unless that can only have
 * been a temporary or exempt one.  `next` gets the response of the catalog. */
void call_confirm_remains(struct databases_request *r, task_step next);
/* Go on with `next`.  If an earlier try of the branch may have been interrupted, first set
 * `may_leave_writes`. */
void call_check_earlier_tries(struct databases_request *r, task_step next);
/* All operations of at:// but confirm. */
void call_at(struct databases_request *r, const struct conn_answer *a);
/* Run one of the calls of AT mode. */
void call_at_run(struct databases_request *r, const char *sql, const struct conn_value *values, uint32_t n,
                 uint32_t rows_max, task_step next);
/* The same for one that carries out a decision, which no time limit of the account may interrupt. */
void call_at_finish(struct databases_request *r, const char *sql, const struct conn_value *values, uint32_t n,
                    uint32_t rows_max, task_step next);
/* Answer by its result; "": it gave none. */
void call_at_ended(struct databases_request *r, const struct conn_answer *a, const char *result);
void call_clear(struct databases_request *r, const struct conn_answer *a);
/* In place of task_start(). */
void clear_start(struct databases_request *r);
/* It has gathered long enough. */
void clear_lead(struct databases_request *r);
/* How long that is, if somebody else clears all the time. */
#define CLEAR_GATHER_MS 100
/* A request is about to end, and has ended; does nothing for most. */
void clear_leave(struct databases_request *r);
void clear_left(struct databases_request *r);
/* Set the prepared id and the keys of guard rows; `xid` is borrowed for as long as the call lasts.  False:
 * the name is too long. */
bool call_identify(struct task_call *c, const struct sm_work *work, struct assent_bytes xid, uint64_t tag);
/* Is the branch among these rows of DIALECT_LISTED?  Later statements name it as it is listed. */
bool call_is_listed(struct databases_request *r, const struct conn_answer *a);

#endif /* NODE_DATABASES_PRIVATE_H */
