/* `assentd dev`: the options, the directory and the output of a development node. */
#ifndef NODE_DEV_COMMAND_H
#define NODE_DEV_COMMAND_H

#include <limits.h>

#include "node/config/config.h"
#include "node/replica/development_files.h"

struct node;

struct dev_command {
    bool has_failed; /* after the node has opened */
    /* private */
    struct node *node;
    bool json, watches_stdin, is_temporary;
    const char *port;
    char dir[PATH_MAX], key[DEVELOPMENT_KEY_BYTES];
};

/* Read the arguments after `dev`, and prepare the directory.  CONFIG_HELP: the help has been printed.
 * After any answer, call dev_command_close() and config_close(). */
enum config_answer dev_command_open(struct dev_command *dev, struct config *config, int argc, char **argv,
                                    char *err, size_t err_size);
/* The node is open, and SIGTERM stops it: announce it when it is ready, and watch standard input. */
void dev_command_attach(struct dev_command *dev, struct node *node);
/* Removes a temporary directory. */
void dev_command_close(struct dev_command *dev);

#endif /* NODE_DEV_COMMAND_H */
