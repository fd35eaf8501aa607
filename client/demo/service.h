/* What every participant of the demonstrations is: an HTTP server over a ledger, with a gate.
 *
 *   GET  /accounts      what each account holds
 *   GET  /ledger?xid=   the guard rows: what was called how often
 *   GET  /gate          {"closed","waiting"}
 *   POST /gate          {"closed":"confirm"}, or "" to open it
 *
 * A closed gate makes the calls of one operation wait, so that a demonstration can act in the
 * middle of one.  Every connection has a thread, so that a waiting call holds up nobody; the
 * ledger orders what they do.
 *
 *     assent-demo KIND --listen HOST:PORT --data DIR [--name NAME] [--accounts
 *                 alice=100000,...] [--gate OP] */
#ifndef DEMO_SERVICE_H
#define DEMO_SERVICE_H

#include <jansson.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

#include "client/demo/ledger.h"

struct MHD_Connection;
struct service;

/* One request; borrowed.  `xid`, `op` and `token` are the coordinator's headers, NULL where absent. */
struct service_call {
    struct service *service;
    struct MHD_Connection *connection;
    const char *xid, *op, *token;
    const json_t *body; /* NULL: not a JSON object */
};
struct service_reply {
    int status;   /* 0: the answer is lost on the way */
    json_t *body; /* taken */
};
struct service_reply service_failed(int status, const char *why);
/* 200, or 409 with `why` for a refusal. */
struct service_reply service_outcome(enum ledger_outcome outcome, const char *why);
/* A name a ledger takes. */
bool service_name_ok(const char *name);

/* The branch that a request is about, as the ledger takes it. */
struct service_branch {
    char xid[LEDGER_NAME_MAX + 1], name[LEDGER_NAME_MAX + 1];
    uint64_t token;
};
/* Read it from the coordinator's headers or, if `own`, from `xid`, `branch` and `incarnation` in the
 * body of an application's request.  False: one is missing or invalid. */
bool service_find_branch(const struct service_call *call, const char *op, bool own,
                         struct service_branch *out);

/* Answer the coordinator's second call of a branch: confirm, cancel or compensate. */
struct service_reply service_settle(const struct service_call *call, enum ledger_op op);
/* Answer the first call of a branch: move `amount` onto the account.  It is the coordinator's
 * if the headers name the branch, or an application's own, with `xid` and `branch` in
 * the body. */
struct service_reply service_act(const struct service_call *call, const char *account, long long amount);

struct service_route {
    const char *method, *path;
    enum ledger_op op; /* waits at the gate while that is closed; 0: never waits */
    struct service_reply (*run)(const struct service_call *call);
};

struct service {
    const char *kind, *unit; /* "bank", "cents" */
    const struct service_route *routes;
    size_t routes_n;
    bool stateless; /* without a ledger: --data and --accounts are unknown */
    /* A further option; false: unknown.  May be NULL. */
    bool (*option)(struct service *s, const char *name, const char *value);
    void *data;            /* of option and routes */
    struct ledger *ledger; /* private from here on */
    const char *host, *port, *dir, *accounts, *name;
    char listen[128];
    pthread_mutex_t mutex; /* of the gate */
    pthread_cond_t changed;
    char closed[16]; /* operation that waits; "": none */
    uint32_t waiting;
};

/* Serve until SIGTERM; the exit code.  Prints "NAME listens on HOST:PORT" once it does. */
int service_main(struct service *s, int argc, char **argv);

#endif /* DEMO_SERVICE_H */
