/* Queries with `waitMs`.  That for a transaction's lock responds when the transaction no longer waits for it,
 * and that for its status when it has ended or needs an operator.
 *
 * The query first runs as any other.  While its result names a transaction to wait for, the node runs it
 * again on its own state whenever it has applied a change of that transaction's status or the end of one of
 * its waits for a lock. */
#ifndef NODE_API_REQUEST_QUERY_WAIT_H
#define NODE_API_REQUEST_QUERY_WAIT_H

#include "common/codec/bytes.h"
#include "common/codec/commands/all.h"
#include "common/codec/commands/process.h"

/* 0 for any other query. */
static inline uint64_t query_wait_read_ms(const struct command *query)
{
    if (query->type == QUERY_TXN_STATUS)
        return arg_uint(query, QUERY_TXN_STATUS_WAIT_MS, 0);
    if (query->type == QUERY_PROCESS)
        return arg_uint(query, QUERY_PROCESS_WAIT_MS, 0);
    return query->type == QUERY_FREEZE ? arg_uint(query, QUERY_FREEZE_WAIT_MS, 0) : 0;
}

/* The xid to wait for, or nothing if the wait is over.  `data`: of the result of a query of this type. */
static inline struct assent_bytes query_wait_find_xid(uint32_t type, const struct codec_node *data)
{
    static const char *const unfinished[] = {"ACTIVE", "RUNNING", "PREPARING", "COMMITTING", "ROLLING_BACK"};
    bool waits = type == QUERY_FREEZE && codec_as_bytes(codec_get(data, "waitingFor")).size > 0;
    for (size_t i = 0; type != QUERY_FREEZE && i < sizeof unfinished / sizeof unfinished[0]; i++)
        waits |= bytes_equal(codec_as_bytes(codec_get(data, "status")), bytes_of(unfinished[i]));
    return codec_as_bytes(codec_get(data, waits ? "xid" : "unfinishedNested"));
}

#endif /* NODE_API_REQUEST_QUERY_WAIT_H */
