/* A demonstration that runs: what it says and claims, the cluster it talks to,
 * its participants.
 *
 * Every claim it prints is checked; the exit code is 0 only if all held. */
#ifndef DEMO_STAGE_H
#define DEMO_STAGE_H

#include <limits.h>
#include <sys/types.h>

#include "client/demo/demo.h"

#define STAGE_PEERS_MAX   4
#define STAGE_EFFECTS_MAX 8
#define STAGE_ERROR_MAX   512

struct stage;

/* One demonstration: a row of the table in plays.c. */
struct play {
    const char *name, *what;
    /* All of it, for a play that goes its own way; the other members then mean what it makes of
     * them.  NULL: play.c leads through it. */
    bool (*whole)(struct stage *s);
    struct {
        const char *kind, *name, *accounts;
        const char *gate; /* this operation waits at its gate when the leader is to be killed; or NULL */
    } peers[STAGE_PEERS_MAX];
    /* The play's own part, until the coordinator can go on alone.  It sets `xid`. */
    bool (*act)(struct stage *s);
    /* Further claims about the transaction as it has ended; may be NULL. */
    void (*verify)(struct stage *s, const json_t *transaction);
    /* The leader is killed during a call to this peer; NULL: right after `act`. */
    const char *held;
    const char *absent;                     /* peer that is down when act returns, and comes back; or NULL */
    bool outage;                            /* it goes down before act, and for the time of --down */
    const char *end;                        /* status */
    const char *effects[STAGE_EFFECTS_MAX]; /* "bank-a debit confirm": all guard rows in the end */
    struct {
        const char *account;
        int amounts, pieces; /* its change: times the amount, or pieces */
    } changes[4];
};

struct stage_options {
    const char *endpoints, *state, *ctl;
    const char *host; /* by which the nodes reach this machine; NULL: they run on it */
    long long amount, down_s;
    long patience_ms; /* for one step */
    bool kill_leader;
    bool mysql; /* in place of MariaDB */
};

struct stage {
    const struct play *play;
    struct stage_options o;
    struct endpoints cluster;
    struct peer peers[STAGE_PEERS_MAX];
    char dir[PATH_MAX];
    char xid[160];
    long long leader_before, leader_after, term_before, term_after;
    uint32_t wrong; /* claims that did not hold */
    int64_t started_ms;
};

/* Print a line with the time in front.  In a terminal long lines are broken between words. */
__attribute__((format(printf, 2, 3))) void say(const struct stage *s, const char *format, ...);
/* The same without the time, for what belongs to the line before. */
__attribute__((format(printf, 1, 2))) void show(const char *format, ...);
/* Print a claim and whether it holds.  Returns `holds`. */
__attribute__((format(printf, 3, 4))) bool claim(struct stage *s, bool holds, const char *format, ...);

long long stage_number(const json_t *object, const char *key);
const char *stage_text(const json_t *object, const char *key);

/* Send a POST to the cluster; takes `body`.  False: it failed, which counts as a wrong claim.
 * `*data` is the caller's. */
bool stage_post(struct stage *s, const char *path, json_t *body, json_t **data);
/* Send a POST to the cluster that begins a transaction, and keep the `xid` of the answer as the
 * stage's.  Takes `body`. */
bool stage_submit(struct stage *s, const char *path, json_t *body);
/* GET /transaction/{xid}; NULL: no answer. */
json_t *stage_transaction(struct stage *s, const char *xid);
/* The present time in microseconds since 1970, for names that nobody had before. */
long long stage_now_us(void);
/* Wait until the transaction has the status.  Returns it as it is then, or NULL when
 * patience ends. */
json_t *stage_wait(struct stage *s, const char *xid, const char *status);

/* Start all participants of the play. */
bool stage_peers_start(struct stage *s);
/* Start one (again). */
bool stage_peer_start(struct stage *s, struct peer *p);
struct peer *stage_peer(struct stage *s, const char *name);
json_t *stage_peer_get(const struct peer *p, const char *path);
/* Send a POST to a participant; takes `body`.  `error` (STAGE_ERROR_MAX) says what
 * came back. */
bool stage_peer_post(const struct peer *p, const char *path, json_t *body, char *error);
/* How many calls wait at the participant's gate; -1: no answer. */
long long stage_held(const struct peer *p);
/* Wait until more calls than so many wait there. */
bool stage_wait_held(const struct stage *s, const struct peer *p, long long more_than);

/* Who leads; false: nobody does. */
bool stage_leader_find(struct stage *s);
/* SIGKILL to the leader; waits for the next one. */
bool stage_leader_kill(struct stage *s);
/* Start the killed node again. */
void stage_leader_restart(struct stage *s);
/* Native addresses of the local cluster's nodes, with commas between them.  False: its file has
 * none. */
bool stage_native(const struct stage *s, char *out, size_t size);

#endif /* DEMO_STAGE_H */
