/* A response as it arrives by either HTTP version: the headers that matter, and the decoded body. */
#ifndef NODE_CALLER_RESPONSE_H
#define NODE_CALLER_RESPONSE_H

#include "node/executor/transport/caller.h"
#include "node/executor/transport/decoder.h"

#define RESPONSE_FAILURE_BYTES 256

/* Zero it, then set `keep_max`, `read_all` and `grpc`. */
struct caller_response {
    uint32_t keep_max;
    bool read_all, grpc;
    bool sent, unreachable; /* see caller.h */
    int status;
    char failure[RESPONSE_FAILURE_BYTES]; /* why there is no complete response; empty: there is one */
    uint64_t retry_after_s;
    enum reported_work work;
    char *location;     /* NULL: none */
    char *grpc_message; /* likewise */
    int grpc_status;    /* counts only with `has_grpc_status` */
    bool has_grpc_status;
    bool is_html, is_text; /* by its Content-Type */
    bool head_ended;
    size_t head_size; /* of all status lines, headers and trailers */
    uint64_t size;    /* of the decoded body */
    uint64_t encoded; /* size of the body as it travels */
    char *body;       /* its beginning: `keep_max` bytes, but at least CALLER_BODY_KEPT */
    size_t kept, capacity;
    bool is_cut_off;
    bool has[CALLER_WORD_NR], has_result_word, has_nul;
    uint64_t since_result;           /* visible bytes since the body's start or its last "result" */
    uint64_t recent;                 /* the last bytes of the body, to find words across pieces */
    enum decoder_coding grpc_coding; /* of a compressed message */
    enum decoder_coding coding;
    struct decoder *decoder; /* NULL until the first encoded byte */
};

/* Free what it holds and make it ready for another response to the same call. */
void response_reset(struct caller_response *r);
/* A status line; it replaces the headers of an interim response. */
void response_begin(struct caller_response *r, int status);
/* Count `size` bytes of status line or header.  False: too many; `failure` says so. */
bool response_count_head(struct caller_response *r, size_t size);
/* A header or, once `head_ended` is set, a trailer. */
void response_add_header(struct caller_response *r, struct assent_bytes name, struct assent_bytes value);
/* A piece of the body as it travels.  False: it takes no more, because of `is_cut_off` or `failure`. */
bool response_add_body(struct caller_response *r, const void *data, size_t size);
/* Nothing more will come.  Sets `failure` if the head or the encoded body is incomplete.  A gRPC reply
 * that is kept becomes one uncompressed message, or a `failure`. */
void response_end(struct caller_response *r);
/* Does it take no more? */
bool response_is_closed(const struct caller_response *r);

#endif /* NODE_CALLER_RESPONSE_H */
