/* The messages of etcd's v3 API that service discovery needs (etcd's api/etcdserverpb/rpc.proto), and the
 * entries that go-zero and Kratos store there.  No I/O. */
#ifndef NODE_ETCD_WIRE_H
#define NODE_ETCD_WIRE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/codec/service_url.h"
#include "node/base/json.h"

#define ETCD_RANGE        "/etcdserverpb.KV/Range"
#define ETCD_AUTHENTICATE "/etcdserverpb.Auth/Authenticate"
#define ETCD_PUT          "/etcdserverpb.KV/Put"
#define ETCD_LEASE_GRANT  "/etcdserverpb.Lease/LeaseGrant"
#define ETCD_LEASE_RENEW  "/etcdserverpb.Lease/LeaseKeepAlive"
#define ETCD_LEASE_REVOKE "/etcdserverpb.Lease/LeaseRevoke"
#define ETCD_ENTRIES_MAX  256

/* These append a request without its gRPC frame.  The first reads the keys that begin with `directory` and a
 * slash. */
void etcd_write_range(struct text *out, struct assent_bytes directory);
void etcd_write_login(struct text *out, struct assent_bytes user, struct assent_bytes password);
void etcd_write_put(struct text *out, struct assent_bytes key, struct assent_bytes value, uint64_t lease);
/* `number` is the lifetime in seconds for ETCD_LEASE_GRANT, and otherwise the id of the lease. */
void etcd_write_lease(struct text *out, uint64_t number);

/* The id in a response to ETCD_LEASE_GRANT; 0 if there is none. */
uint64_t etcd_read_lease(struct assent_bytes response);
/* Report each key in a response to ETCD_RANGE, borrowed until return.  False: the response is malformed. */
bool etcd_read_keys(struct assent_bytes response, void (*cb)(void *data, struct assent_bytes key),
                    void *data);

/* The token in a response to ETCD_AUTHENTICATE, borrowed; empty if there is none. */
struct assent_bytes etcd_read_token(struct assent_bytes response);

/* `address` is HOST:PORT, borrowed until return. */
typedef void (*etcd_instance_cb)(void *data, struct assent_bytes address, bool tls);
/* Report the instances of the service in a response to ETCD_RANGE; other entries are skipped.  False: the
 * response is malformed. */
bool etcd_read_instances(struct assent_bytes response, const struct service_url *service, etcd_instance_cb cb,
                         void *data);

#endif /* NODE_ETCD_WIRE_H */
