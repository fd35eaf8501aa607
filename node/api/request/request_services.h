/* Refuses service URLs that only call-etcd could resolve on a node without that option.  Their calls would
 * fail for ever, and a saga could not even be compensated. */
#ifndef NODE_REQUEST_SERVICES_H
#define NODE_REQUEST_SERVICES_H

#include <stddef.h>

struct command;
struct config;

/* For a decoded command, on any thread.  INVALID: `why` has a message. */
int request_check_services(const struct config *config, const struct command *command, char *why,
                           size_t why_size);

#endif /* NODE_REQUEST_SERVICES_H */
