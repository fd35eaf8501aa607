/* Finds the numbers that PostgreSQL would compare with each other as texts; typing.c says how. */
#ifndef NODE_TYPING_H
#define NODE_TYPING_H

#include "node/databases/conn.h"
#include "node/databases/named.h"

#define TYPING_KEY_BYTES 16
#define TYPING_CACHE_MAX 256

/* The results for one resource.  A new entry replaces the oldest. */
struct typing_cache {
    uint8_t keys[TYPING_CACHE_MAX][TYPING_KEY_BYTES];
    struct conn_parameters numeric[TYPING_CACHE_MAX];
    uint64_t added;
};

/* The search of one request.  Positions count in its script. */
struct typing {
    uint32_t first;                /* the position of the first statement that has not run */
    uint32_t at;                   /* of the statement that is examined */
    uint32_t parameter;            /* the next one to try */
    struct conn_parameters text;   /* those that the server takes for texts */
    struct conn_parameters trial;  /* those that are tried as numeric; none: the first description */
    uint32_t failed_at[NAMED_MAX]; /* 1 + the position of the error that `numeric` has caused; 0: none */
};

#endif /* NODE_TYPING_H */
