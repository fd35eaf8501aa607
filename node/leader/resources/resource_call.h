/* What the leader asks a registered database for somebody: does it work, what is prepared
 * there, and which tables are enrolled for AT mode?  Used by leader_call.c. */
#ifndef NODE_RESOURCE_CALL_H
#define NODE_RESOURCE_CALL_H

#include <stdint.h>

#include "common/codec/commands/all.h"
#include "common/codec/prepared.h"

struct at_sql;
struct broker_request;
struct databases_request;
struct evidence;
struct node;
struct resource_call;

/* Longest name of a table, with its schema. */
#define RESOURCE_TABLE_BYTES_MAX 160

/* ASSENT_OK: `result` holds the data of a result (result_open()); the callback closes it.  Else it
 * is NULL, and `detail` a sentence: UNREACHABLE; CONFLICT: the database has to be set up otherwise;
 * SHUTDOWN. */
typedef void (*resource_call_cb)(struct resource_call *call, int status, struct codec_writer *result,
                                 const char *detail);

/* Embed it; it must outlive `cb`. */
struct resource_call {
    void *data; /* the caller's */
    /* private */
    struct node *node;
    resource_call_cb cb;
    struct databases_request *request;
    struct broker_request *broker;          /* in its place, in the test of a broker */
    struct resource_call *next, *prev;      /* all of the node */
    char name[PREPARED_PART_BYTES_MAX + 1]; /* of the resource */
    uint64_t started_us;
    const struct at_sql *at; /* the texts for its kind; NULL: it has no AT mode */
    char table[RESOURCE_TABLE_BYTES_MAX + 1];
    uint32_t skipped;          /* statements of the installation that need not run again */
    uint64_t prune_age_s;      /* of the rows that are being pruned */
    bool may_prune_others;     /* they may include those of another cluster */
    struct evidence *evidence; /* of evidence_collect(); one block of memory */
};

/* Log in anew, and see whether it can prepare transactions: {resource, version, tookUs, warnings}, and
 * perhaps `advice`.  Of a broker: log in anew.
 * Non-zero, with `cb` never called: NOT_FOUND, BUSY, NOMEM; CONFLICT sets `*why`. */
int resource_call_test(struct resource_call *call, struct node *node, struct assent_bytes resource,
                       resource_call_cb cb, const char **why);
/* What is prepared there: {resource, prepared: [...], more}, the rows as
 * docs/operate/databases.md shows
 * them.  Likewise. */
int resource_call_prepared(struct resource_call *call, struct node *node, struct assent_bytes resource,
                           resource_call_cb cb);

/* Bring AT mode of the database up to date and enrol a table, or take it out again: {resource, table}.
 * What the time does not suffice for is left to the next call.  Likewise; UNSUPPORTED: this kind of
 * database has no AT mode. */
int resource_call_enrol(struct resource_call *call, struct node *node, struct assent_bytes resource,
                        struct assent_bytes table, resource_call_cb cb);
int resource_call_drop(struct resource_call *call, struct node *node, struct assent_bytes resource,
                       struct assent_bytes table, resource_call_cb cb);
/* What is wrong with enrolled tables: {resource, problems: [{table, problem}]}.  Likewise. */
int resource_call_verify(struct resource_call *call, struct node *node, struct assent_bytes resource,
                         resource_call_cb cb);
/* The tables of a schema (empty: the default one) that are meant for enrolment: {resource, tables: [{table}],
 * more}.  Likewise. */
int resource_call_list_tables(struct resource_call *call, struct node *node, struct assent_bytes resource,
                              struct assent_bytes schema, resource_call_cb cb);

/* Give up the rollback of the AT transaction that has this branch, and let go of its rows: {resource,
 * preparedId}.  Likewise; INVALID and CONFLICT set `*why`. */
int resource_call_release(struct resource_call *call, struct node *node, struct assent_bytes resource,
                          struct assent_bytes prepared_id, resource_call_cb cb, const char **why);

/* The arguments of a pruning, after the resource. */
enum { RESOURCE_PRUNE_OLDER_THAN_MS = 1, RESOURCE_PRUNE_EXCLUSIVE, RESOURCE_PRUNE_AFTER, RESOURCE_PRUNE_BY };
/* Delete guard rows that are older than every transaction of the cluster: {resource, olderThanMs, examined,
 * deleted}, and `after` if the time did not suffice.  Likewise. */
int resource_call_prune(struct resource_call *call, struct node *node, const struct codec_node *args,
                        resource_call_cb cb, const char **why);

/* For evidence.c: while a call is on the node's list, resource_calls_fail() ends it and its `request`. */
void resource_call_enlist(struct resource_call *call, struct node *node, resource_call_cb cb);
void resource_call_unlist(struct resource_call *call);
/* The node closes: all that are under way end with this status. */
void resource_calls_fail(struct node *node, int status);

#endif /* NODE_RESOURCE_CALL_H */
