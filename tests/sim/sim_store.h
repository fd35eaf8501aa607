/* RocksDB and LMDB in memory, with the interfaces of statemachine/store/rocks.h and live.h.
 *
 * The simulator links them under the real store.  Both are persistent trees: an iterator, a checkpoint and
 * a kept directory are each a root, and writing copies the path it changes.  Directories and checkpoints
 * live in the process under their path, until sim_store_reset(). */
#ifndef TESTS_SIM_STORE_H
#define TESTS_SIM_STORE_H

#include <stdbool.h>
#include <stdint.h>

/* Forget every directory and image; no store may be open. */
void sim_store_reset(void);
/* One image under another path too. */
void sim_store_copy(const char *from, const char *to);
/* Forget the image at `path`, if there is one. */
void sim_store_unlink(const char *path);
/* Make rocks_is_behind() true, or false again, for the directory that ends in "/NODE". */
void sim_store_fall_behind(uint32_t node, bool behind);

#endif /* TESTS_SIM_STORE_H */
