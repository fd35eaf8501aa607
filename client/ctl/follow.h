/* The stream of events, from whichever node is there (server-sent events, docs/modes/http.md). */
#ifndef CTL_FOLLOW_H
#define CTL_FOLLOW_H

#include "client/ctl/ctl.h"

#define EVENT_ID_BYTES 64

struct follow {
    const struct ctl *ctl;
    char path[2048];           /* with its query */
    char last[EVENT_ID_BYTES]; /* id to go on after; "": from now on */
    void *data;
    /* An event; `object` is its JSON text, `id` may be "".  False: stop. */
    bool (*take)(void *data, const char *type, const char *id, const char *object);
    /* About once a second, also when nothing comes.  False: stop. */
    bool (*turn)(void *data);
    /* private */
    const char *node; /* the endpoint that is asked */
    CURL *curl;
    bool connected; /* it answers with a stream */
    bool stopped;
    char *line; /* what has come of a line, or of the answer of a node that refuses */
    size_t size, room;
    char id[EVENT_ID_BYTES], type[32]; /* of the event that is coming */
    char *object;
};

/* Until somebody says stop (DONE), a node refuses, or none answers for the time limit of `ctl`; these are
 * shown.  `last` is then the last event that was taken. */
enum exit_code follow_events(struct follow *f);

/* ---- broker.c, or broker_missing.c without librabbitmq: `events --amqp` ---- */

struct broker_options {
    const char *url, *exchange, *ca_file, *position; /* a file; NULL: none is kept */
};
/* Publish events until SIGTERM or SIGINT, or until broker or nodes are away for the time limit.  Takes
 * what `f` says of path and start. */
enum exit_code broker_main(struct follow *f, const struct broker_options *options);

#endif /* CTL_FOLLOW_H */
