/* An answer of HTTP/1.1, read as it comes: plain ones only, the others are told apart for libcurl. */
#ifndef NODE_LEAN_ANSWER_H
#define NODE_LEAN_ANSWER_H

#include "node/executor/transport/caller_response.h"

enum lean_verdict {
    LEAN_GOING, /* more has to come */
    LEAN_COMPLETE,
    LEAN_ENOUGH, /* the response takes no more */
    LEAN_BROKEN, /* `error` says how */
    LEAN_ODD     /* its head is malformed in a way that libcurl may tolerate */
};

/* Zero it first; lean_answer_begin() before each answer, lean_answer_close() after it. */
struct lean_answer {
    struct caller_response *response;
    enum lean_verdict verdict;
    char error[100];
    bool begun;     /* a byte has come */
    bool keep;      /* the connection may be used again */
    uint64_t whole; /* bytes of the body as it travels; UINT64_MAX when it does not say */
    /* private from here on */
    uint8_t state;
    bool chunked, closes;
    uint64_t left; /* of the body or the chunk */
    char *line;    /* the beginning of one that goes on in the next piece */
    size_t line_size, line_room;
};

void lean_answer_begin(struct lean_answer *a, struct caller_response *response);
/* Read on until there is a verdict.  Returns how much of `data` was read. */
size_t lean_answer_take(struct lean_answer *a, const char *data, size_t size);
/* The connection was closed: a verdict other than LEAN_GOING is certain. */
void lean_answer_end(struct lean_answer *a);
/* Free what it holds. */
void lean_answer_close(struct lean_answer *a);

#endif /* NODE_LEAN_ANSWER_H */
