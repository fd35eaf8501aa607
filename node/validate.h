/* `assentd check`: tests a configuration without starting a node.
 *
 * It reads the options, and the files that they name, with the functions that a start uses.  It does not
 * touch the data directory, resolve a name or open a socket, so it can run beside the node itself.
 *
 * It tests each value, options that contradict each other, listeners that share a port, and the contents
 * of all certificate, key, token and login files.  A start can still fail because a port is in use, a
 * name does not resolve, or the data directory does not fit `id`, `cluster` and `join`.
 *
 * The exit status is 0 if the configuration is valid.  Otherwise it is 1, and standard error has the
 * first error.  Warnings, such as for a key file that everybody can read, do not change the status. */
#ifndef NODE_VALIDATE_H
#define NODE_VALIDATE_H

#include <stdbool.h>
#include <stddef.h>

struct config;

/* Takes what config_load() has accepted, and logs the warnings of a start to standard error.  False: `err`
 * describes the first error. */
bool validate_config(const struct config *config, char **env, char *err, size_t err_size);

#endif /* NODE_VALIDATE_H */
