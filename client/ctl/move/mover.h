/* One run of `namespace move`: its two clusters, and the requests to them.  Private to client/ctl/move/. */
#ifndef CTL_MOVE_MOVER_H
#define CTL_MOVE_MOVER_H

#include "client/ctl/ctl.h"

struct side {
    const char *name; /* "source" or "target" */
    struct ctl ctl;
    json_t *state; /* its latest response about the move */
};

struct mover {
    struct side source, target;
    const char *announce; /* the target's endpoints for clients; NULL: those of --to */
    json_t *sequences;    /* name -> 0 */
    json_t *without; /* name -> 0: resources, identities and URL prefixes that the namespace does not need */
    json_t *same;    /* name -> 0: resources that lead to the same thing, although their settings differ */
    json_t *record;  /* `by` and `reason` */
    uint64_t wait_ms;
    json_int_t page_bytes, lag_ms; /* of the latest page */
    bool could_omit;               /* --without would remove a problem */
    bool follow, no_follow, dry_run, abandon, force, discard;
    bool repairs; /* the namespace goes to a restored target once more */
    /* After the first failure, which has been reported, no request is sent. */
    enum exit_code code;
};

const char *mover_get_text(const json_t *object, const char *key); /* "" if absent */
json_int_t mover_get_number(const json_t *object, const char *key);
bool mover_has_status(const struct side *side, const char *status);

/* Send a request that may be repeated, to a path below /api/v1.  Takes `body`, which may be NULL.  The caller
 * closes `a`; a failure is not reported. */
void mover_try(const struct ctl *ctl, const char *method, const char *path, json_t *body, struct answer *a);
/* The same for one that must succeed.  Gives the response's data; NULL after a failure. */
json_t *mover_send(struct mover *m, const struct side *side, const char *method, const char *path,
                   json_t *body);
/* Gives the member `list` of all pages. */
json_t *mover_list(struct mover *m, const struct side *side, const char *path, const char *list);
/* The first row whose `key` has this text; borrowed. */
json_t *mover_find_row(const json_t *rows, const char *key, const char *text);
bool mover_has_text(const json_t *list, const json_t *text);
/* Returns `body` with the fields for the audit log. */
json_t *mover_add_record(const struct mover *m, json_t *body);

/* The arguments for "%lld transaction%s". */
#define COUNTED(n) (n), (n) == 1 ? "" : "s"

/* These wrap their lines.  With --json, the first prints nothing. */
__attribute__((format(printf, 2, 3))) void mover_say(const struct mover *m, const char *format, ...);
__attribute__((format(printf, 2, 3))) void mover_fail(struct mover *m, const char *format, ...);

/* ---- check.c ---- */

/* Append a sentence to `problems` for everything that prevents the move, and to `notes` for what the operator
 * should know. */
void move_check_clusters(struct mover *m, json_t *problems, json_t *notes);
/* Only the part that still applies once the namespace is sealed. */
/* What a name means to the namespace in a cluster.  Its own sequences move by themselves. */
enum sequence_scope { SEQUENCE_ABSENT, SEQUENCE_OWN, SEQUENCE_SHARED };
enum sequence_scope move_find_sequence(struct mover *m, const struct side *side, const char *name);
void move_check_sequences(struct mover *m, json_t *problems, json_t *notes);

/* ---- settings.c ---- */

/* For all its namespaces, the target gets the longer retention, and the call limits that it lacks. */
void move_copy_limits(struct mover *m);
/* The quota and the pauses, once the namespace is sealed. */
void move_copy_restrictions(struct mover *m);

#endif /* CTL_MOVE_MOVER_H */
