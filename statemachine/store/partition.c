/* Which rows are history.  Any choice gives the same results, but this one is part of the format of the
 * store's files.  test_store_partition checks the numbers against the owners of the keys. */
#include <string.h>

#include "statemachine/store/history.h"

#define TIMER_REMOVAL_BIT 0x80 /* timer.c */
#define REPLY_OF_SESSION  0    /* session.c */
#define REPLY_BY_TIME     2
/* txn_index.h and txn_status.h */
enum { INDEX_STATUS = 4, INDEX_BUSINESS_KEY = 6, INDEX_INCARNATION = 8 };
enum { STATUS_COMMITTED = 4, STATUS_ROLLED_BACK = 6, STATUS_STOPPED = 9 };

static const enum partition partitions[STORE_TABLE_NR] = {
    [STORE_REPLIES] = PARTITION_MIXED,       [STORE_TIMERS] = PARTITION_MIXED,
    [STORE_TXN_INDEX] = PARTITION_MIXED,     [STORE_AUDIT] = PARTITION_HISTORY,
    [STORE_EVENT_INDEX] = PARTITION_HISTORY, [STORE_EVENTS] = PARTITION_GROUPED,
    [STORE_TXNS] = PARTITION_GROUPED,        [STORE_BRANCHES] = PARTITION_GROUPED,
};

enum partition partition_classify_table(enum store_table table)
{
    return partitions[table];
}

uint8_t partition_find_queue(enum store_table table)
{
    return table == STORE_TIMERS ? TIMER_REMOVAL_BIT : table == STORE_REPLIES ? REPLY_BY_TIME : 0;
}

static bool is_history_index(struct assent_bytes key)
{
    if (key.base[0] != INDEX_STATUS)
        return key.base[0] == INDEX_BUSINESS_KEY || key.base[0] == INDEX_INCARNATION;
    const uint8_t *end = memchr(key.base, 0, key.size - 1); /* of the namespace */
    return end != NULL &&
           (end[1] == STATUS_COMMITTED || end[1] == STATUS_ROLLED_BACK || end[1] == STATUS_STOPPED);
}

bool partition_is_history(enum store_table table, struct assent_bytes key)
{
    if (partitions[table] != PARTITION_MIXED)
        return partitions[table] != PARTITION_LIVE;
    if (table == STORE_TIMERS)
        return (key.base[0] & TIMER_REMOVAL_BIT) != 0;
    return table == STORE_REPLIES ? key.base[0] != REPLY_OF_SESSION : is_history_index(key);
}
