/* Requests that arrive as a method, a path and a body: decodes them, hands them to
 * node/api/request/request.h, and writes the JSON envelope of the native API. */
#ifndef NODE_REQUEST_HTTP_H
#define NODE_REQUEST_HTTP_H

#include "node/api/http/arguments.h"
#include "node/api/http/local.h"
#include "node/api/http/routes.h"
#include "node/api/request/request.h"

struct client;
struct request_door;

/* RFC 6585, 4; with Retry-After. */
#define HTTP_TOO_MANY 429

/* What a client sent, taken from HTTP.  The structure is borrowed until request_start() returns,
 * what it points to until `done`: a large body is read later, on another thread. */
struct request_input {
    const char *method;
    struct assent_bytes uri; /* path and query as written */
    struct assent_bytes body;
    const char *key;        /* Idempotency-Key; NULL: none */
    const char *ns;         /* X-Assent-Namespace; NULL: the default one */
    const char *last_event; /* Last-Event-ID; NULL: none */
    const char *cluster;    /* Assent-Cluster; NULL: any */
    const char *generation; /* Assent-Cluster-Generation; NULL: any */
    bool never_forward;     /* X-Assent-Forward: never */
    const char *foreign;    /* why it may change nothing (origin.h); NULL: it may */
    bool doors_only;        /* it came to an address that does not serve the native paths */
    uint8_t serves;         /* what that address serves (serves.h); 0: everything */
    struct client *address; /* whose limits the members of a batch count for; NULL: nobody's */
    /* Value of a header of the request, NULL: none; `headers` is its first argument.  May
     * be NULL. */
    const char *(*header)(const void *headers, const char *name);
    const void *headers;
    const struct request_door *const
        *doors; /* of a protocol that has its own; NULL: those of struct http_requests */
};

/* Paths of another door than the native one, whose rows are in routes.c. */
struct request_door {
    bool (*owns)(struct assent_bytes path);    /* without the query; also what it does not serve */
    bool (*changes)(struct assent_bytes path); /* does a GET of it change something? */
    /* May it be asked without a login?  All else takes any role, and each step asks for its own. */
    bool (*open)(struct assent_bytes path);
    /* r->response is complete (ANSWERED), or the first step is named (AGAIN). */
    enum request_next (*read)(struct request *r, const struct request_input *input, struct assent_bytes path,
                              struct assent_bytes query);
    /* Does read() look at the body?  A large one is then read on another thread, where read() may
     * use nothing but the request with its tools, the input, and what never changes. */
    bool (*takes_body)(const char *method, struct assent_bytes path);
};

/* A larger body is decoded by the worker (request_http.c): on the loop that would take more than
 * a few milliseconds, and several may come in one turn. */
#define REQUEST_LARGE_BYTES (16u * 1024)

/* What all such requests of a node share.  The owner sets every member and closes `arguments`. */
struct http_requests {
    const struct request_door *const *doors; /* static; ends with NULL */
    struct local_pages pages;
    struct arguments arguments; /* for decoding on the loop */
};

/* Take a request; `done` fires when response is complete, then `idle`. */
void request_start(struct request *r, struct node *node, const struct request_input *input,
                   request_done_cb done, request_idle_cb idle);

/* What decoding needs on another thread than the loop. */
struct request_decoder {
    struct arguments arguments;
    struct codec_writer writer;
    struct codec_arena arena;
};
void request_init_decoder(struct request_decoder *d);
void request_close_decoder(struct request_decoder *d);

/* On any thread: decode a small command, query or batch for `r->principal` and the feature level `level`.
 * It changes nothing outside `r`.  False: that is left to request_start(), as is every refusal.  True: one
 * of the next two functions follows on the loop. */
bool request_decode_ahead(struct request *r, struct node *node, const struct request_input *input,
                          uint32_t level, struct request_decoder *d);
/* As request_start().  The principal must act like the one that was assumed. */
void request_start_decoded(struct request *r, const struct request_input *input, request_done_cb done,
                           request_idle_cb idle);
void request_drop_decoded(struct request *r);

/* The answer in the native envelope: fills the response, which is TOO_LARGE when the data do
 * not fit. */
void request_answer(struct request *r, const struct codec_node *data);

/* The two parts of that envelope, for data that the caller writes between them. */
void response_begin_data(struct response *response);
void response_end_data(struct response *response);

/* The error body, for doors that refuse by themselves. */
void response_error(struct response *response, int code, struct assent_bytes detail);

#endif /* NODE_REQUEST_HTTP_H */
