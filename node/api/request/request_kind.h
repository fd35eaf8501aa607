/* Where a request, or one step of it, is performed. */
#ifndef NODE_REQUEST_KIND_H
#define NODE_REQUEST_KIND_H

enum route_kind {
    ROUTE_COMMAND, /* a command of the log */
    ROUTE_QUERY,   /* a linearizable query, or a stale one when asked for */
    ROUTE_LEADER,  /* special: the leader performs it, others forward it */
    ROUTE_LOCAL,   /* special: answered by this node at once, in the envelope */
    ROUTE_PLAIN,   /* special: answered by this node at once, its own text and type */
    ROUTE_STREAM,  /* special: answered by this node for as long as the client listens */
};

/* Size of the buffer for the message of a refused request. */
#define ARGUMENT_WHY_MAX 256

#endif /* NODE_REQUEST_KIND_H */
