/* What RocksDB has left to flush and compact. */
#ifndef STATEMACHINE_STORE_BACKLOG_H
#define STATEMACHINE_STORE_BACKLOG_H

#include <stdint.h>

struct store_backlog {
    uint64_t unflushed_memtables, level0_files, uncompacted_bytes;
    uint64_t flushes, compactions; /* that are running */
};

struct store;

struct store_backlog store_read_backlog(const struct store *store);

#endif /* STATEMACHINE_STORE_BACKLOG_H */
