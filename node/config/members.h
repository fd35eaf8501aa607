/* A list of members that does not come from the options. */
#ifndef NODE_CONFIG_MEMBERS_H
#define NODE_CONFIG_MEMBERS_H

#include "node/config/config.h"

/* Use `list` (copied) in place of --cluster.  False: a sentence in `err`. */
bool config_replace_members(struct config *config, const char *list, char *err, size_t err_size);

#endif /* NODE_CONFIG_MEMBERS_H */
