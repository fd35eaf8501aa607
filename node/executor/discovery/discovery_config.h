/* The etcd cluster in which gRPC participants are registered (options call-etcd*). */
#ifndef NODE_DISCOVERY_CONFIG_H
#define NODE_DISCOVERY_CONFIG_H

#include <stdint.h>

/* All strings are borrowed. */
struct discovery_config {
    char *const *endpoints; /* "http://host:port" or "https://host:port" */
    uint32_t endpoints_n;
    const char *login_file; /* holds "USER:PASSWORD"; NULL: no authentication */
    const char *prefix;     /* of Kratos's keys; NULL: DISCOVERY_PREFIX */
};
#define DISCOVERY_PREFIX "/microservices"

#endif /* NODE_DISCOVERY_CONFIG_H */
