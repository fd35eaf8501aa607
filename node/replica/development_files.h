/* The file `development`, which marks the data directory of a development node and holds its propagation key.
 * Such a node's clock may have been skipped, and its reset deletes everything, so neither kind of node opens
 * the directory of the other.
 *
 * Both functions return an assent_error, and write a sentence to `err`. */
#ifndef NODE_REPLICA_DEVELOPMENT_FILES_H
#define NODE_REPLICA_DEVELOPMENT_FILES_H

#include <stddef.h>

static constexpr size_t DEVELOPMENT_KEY_BYTES = 33; /* with its terminator */

/* Read the key of a marked directory.  One that is missing or empty is created and marked first. */
[[nodiscard]] int development_files_open(const char *dir, char key[DEVELOPMENT_KEY_BYTES], char *err,
                                         size_t err_size);
/* CONFLICT if the directory is marked. */
[[nodiscard]] int development_files_check_absent(const char *dir, char *err, size_t err_size);

#endif /* NODE_REPLICA_DEVELOPMENT_FILES_H */
