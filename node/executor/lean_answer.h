/* An answer of HTTP/1.1, read as it comes: plain ones only, the others are told apart for libcurl. */
#ifndef NODE_LEAN_ANSWER_H
#define NODE_LEAN_ANSWER_H

#include "node/executor/caller.h"

#define LEAN_VALUE_MAX 64

enum lean_verdict {
    LEAN_GOING, /* more has to come */
    LEAN_COMPLETE,
    LEAN_ENOUGH,     /* caller_piece() wants no more */
    LEAN_HEAD_LARGE, /* `call->head` says so too */
    LEAN_NO_HTTP,    /* no status line */
    LEAN_BROKEN,     /* `error` says how */
    LEAN_REDIRECTED, /* to `location`, and the call follows */
    LEAN_ODD         /* something only libcurl can judge; nothing of a body was read */
};

/* Zero it first; lean_answer_begin() before each answer, lean_answer_close() after it. */
struct lean_answer {
    struct caller_call *call;
    enum lean_verdict verdict;
    char error[100];
    int status;
    bool begun;           /* a byte has come */
    bool keep;            /* the connection may be used again */
    uint64_t read, whole; /* bytes of the body as it travels; `whole`: UINT64_MAX when it does not say */
    char *location;       /* NULL: none */
    char retry_after[LEAN_VALUE_MAX];
    /* private from here on */
    uint8_t state;
    uint32_t seen; /* headers, a bit each */
    bool chunked, zipped, unzipped;
    uint64_t left; /* of the body or the chunk */
    char *line;    /* the beginning of one that goes on in the next piece */
    size_t line_size, line_room;
    void *zip;
};

void lean_answer_begin(struct lean_answer *a, struct caller_call *call);
/* Read on until there is a verdict.  Returns how much of `data` was read. */
size_t lean_answer_take(struct lean_answer *a, const char *data, size_t size);
/* The connection was closed: a verdict other than LEAN_GOING is certain. */
void lean_answer_end(struct lean_answer *a);
/* Seconds to wait, as the answer says; 0: it does not. */
uint64_t lean_answer_retry_after_s(const struct lean_answer *a);
/* Free what it holds. */
void lean_answer_close(struct lean_answer *a);

#endif /* NODE_LEAN_ANSWER_H */
