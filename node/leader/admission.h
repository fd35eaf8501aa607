/* The checks that a client's command passes before the leader proposes it, whatever its protocol. */
#ifndef NODE_ADMISSION_H
#define NODE_ADMISSION_H

#include "common/codec/bytes.h"

struct node;

/* ASSENT_OK, or the refusal of the encoded command.  A refusal may set `*why` to a static text. */
int admission_check(struct node *node, struct assent_bytes command, const char **why);

#endif /* NODE_ADMISSION_H */
