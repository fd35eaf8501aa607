/* Turns the command of a client into the one that is proposed.  Every protocol and the outbox's relay do so
 * here:
 *
 *     check its service URLs --> spell its words as the log does --> name who sent it --> encrypt its secrets
 *
 * Any thread. */
#ifndef NODE_API_REQUEST_PREPARE_H
#define NODE_API_REQUEST_PREPARE_H

#include "common/codec/command.h"

struct node;
struct principal;

/* All borrowed. */
struct prepare_input {
    struct assent_bytes bytes;
    const struct command *decoded;     /* from `bytes`; NULL: it has no URL or word of a client */
    const struct principal *principal; /* NULL: nobody has logged in */
    const char *application;           /* the name that the client gives itself, or NULL */
};

struct prepared_command {
    struct assent_bytes bytes; /* in `memory`, or else those of the input */
    void *memory;              /* free() it, also after an error */
    bool is_sealed;
};

/* After an error, `why` has a message. */
[[nodiscard]] int prepare_command(const struct node *node, const struct prepare_input *input,
                                  struct prepared_command *out, char *why, size_t why_size);

#endif /* NODE_API_REQUEST_PREPARE_H */
