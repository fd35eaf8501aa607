/* RocksDB and LMDB in memory, with the interfaces of statemachine/store/rocks.h and live.h.
 *
 * The simulator links them under the real store.  Both are persistent trees: an iterator, a checkpoint and
 * a kept directory are each a root, and writing copies the path it changes.  Directories and checkpoints
 * live in the process under their path, until sim_store_reset(). */
#ifndef TESTS_SIM_STORE_H
#define TESTS_SIM_STORE_H

/* Forget every directory and image; no store may be open. */
void sim_store_reset(void);
/* One image under another path too. */
void sim_store_copy(const char *from, const char *to);
/* Forget the image at `path`, if there is one. */
void sim_store_unlink(const char *path);

#endif /* TESTS_SIM_STORE_H */
