/* The thread that inserts batches into RocksDB's memtable, one at a time.  Private to rocks.c. */
#ifndef STATEMACHINE_ROCKS_WRITER_H
#define STATEMACHINE_ROCKS_WRITER_H

#include <rocksdb/c.h>
#include <stdbool.h>

struct rocks_writer;

/* Borrows both.  NULL: there is no memory for the thread. */
struct rocks_writer *rocks_writer_open(rocksdb_t *db, const rocksdb_writeoptions_t *options);
/* Waits for the batch in progress.  `writer` may be NULL. */
void rocks_writer_close(struct rocks_writer *writer);

/* Borrows `batch` until rocks_writer_finish() returns true. */
void rocks_writer_start(struct rocks_writer *writer, rocksdb_writebatch_t *batch);
/* Has the write ended?  `*error` then gets RocksDB's message, or NULL. */
bool rocks_writer_finish(struct rocks_writer *writer, bool wait, char **error);

#endif /* STATEMACHINE_ROCKS_WRITER_H */
