/* JSON-RPC 2.0 as DTM's participants speak it: docs/modes/participants.md. */
#ifndef NODE_JSONRPC_H
#define NODE_JSONRPC_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "statemachine/statemachine.h"

/* One call; all borrowed until return. */
struct jsonrpc_call {
    struct assent_bytes url;     /* its query parameter `method` names the method */
    struct assent_bytes payload; /* a JSON object or nothing; its members come first in `params` */
    struct assent_bytes gid, branch_id, op;
    const char *trans_type;
    uint64_t token;   /* with `attempt`: the id */
    uint32_t attempt; /* 0 for the first */
    bool envelope;    /* the payload is our own object around results: valid, however deep */
};

/* DTM's rule: a URL without "method" is called as plain HTTP whatever the protocol. */
bool jsonrpc_wanted(struct assent_bytes url);
/* The request's body, from malloc; NULL with a sentence in `why` (static): no method, or a payload that is no
 * object. */
char *jsonrpc_request(const struct jsonrpc_call *call, size_t *size, const char **why);

#endif /* NODE_JSONRPC_H */
