/* The table of options: flags, environment, file, help and manual come from its rows. */
#include <assert.h>
#include <string.h>

#include "common/wrap.h"
#include "node/config/config_private.h"

#define FIELD(name)      offsetof(struct config, name)
#define TEXT(field)      OPTION_TEXT, FIELD(field)
#define UINT(field)      OPTION_UINT, FIELD(field)
#define FLAG(field)      OPTION_BOOL, FIELD(field)
#define LISTENERS(field) OPTION_LISTENERS, FIELD(field)
#define LIST(field)      OPTION_LIST, FIELD(field)
#define RULES(field)     OPTION_RULES, FIELD(field)

const struct option_def config_options[] = {
    {OPTIONS_NODE, "config", TEXT(config), NULL, 0, 0, "file",
     "YAML file that sets any of these options by name."},
    {OPTIONS_ESSENTIAL, "id", UINT(id), NULL, 1, UINT64_MAX >> 16, NULL,
     "Node id, 1 or more. Never give it to two nodes."},
    {OPTIONS_NODE, "name", TEXT(name), NULL, 0, 0, NULL, "Display name of this node. Default: node-<id>."},
    {OPTIONS_ESSENTIAL, "data", TEXT(data), NULL, 0, 0, "directory",
     "Data directory: holds the Raft log, the snapshots and the state."},
    {OPTIONS_ESSENTIAL, "cluster", TEXT(cluster), NULL, 0, 0, "id=host:port,...",
     "Ids and peer addresses of the initial voters. Must be the same on every node."},
    {OPTIONS_NODE, "cluster-name", TEXT(cluster_name), "assent", 0, 0, NULL,
     "Name of the cluster. Nodes with different cluster names reject each other."},
    {OPTIONS_NODE, "join", FLAG(join), NULL, 0, 0, NULL,
     "Join an existing cluster: wait until its leader adds this node. With TLS it needs --peer-name."},
    {OPTIONS_NODE, "raft-listen", TEXT(raft_listen), NULL, 0, 0, "host:port",
     "Listen address for peer connections. Default: this node's address in --cluster."},
    {OPTIONS_NODE, "raft-advertise", TEXT(raft_advertise), NULL, 0, 0, "host:port",
     "Peer address to advertise, if it differs from this node's address in --cluster."},
    {OPTIONS_ESSENTIAL, "http", LISTENERS(http), "127.0.0.1:8080", 0, 0, "host:port",
     "HTTP listen address; repeatable. A suffix of =public,operator,metrics,dtm, or a subset, restricts the "
     "routes that it serves."},
    {OPTIONS_ESSENTIAL, "rpc", LISTENERS(rpc), "127.0.0.1:7080", 0, 0, "host:port",
     "Listen address for the native protocol; repeatable. With the suffix =public it rejects operator "
     "commands."},
    {OPTIONS_ESSENTIAL, "host", TEXT(host), NULL, 0, 0, "host",
     "Host to advertise to clients and peers when the node listens on all addresses."},
    {OPTIONS_NODE, "http-advertise", TEXT(http_advertise), NULL, 0, 0, "host:port",
     "HTTP address to advertise. Default: --host with the port of --http, or the first --http."},
    {OPTIONS_NODE, "rpc-advertise", TEXT(rpc_advertise), NULL, 0, 0, "host:port",
     "Native protocol address to advertise. Default: --host with the port of --rpc, or the first --rpc."},
    {OPTIONS_SECURITY, "http-origin", LIST(http_origin), NULL, 0, 0, "origin",
     "Web origin that may send writes, such as https://ops.example.com, or the Host header that a proxy on "
     "this machine sends; repeatable."},
    {OPTIONS_ESSENTIAL, "tls-cert-file", TEXT(tls_cert_file), NULL, 0, 0, "file",
     "Serve HTTPS instead of HTTP with this PEM certificate chain. Changes are reloaded within seconds."},
    {OPTIONS_ESSENTIAL, "tls-key-file", TEXT(tls_key_file), NULL, 0, 0, "file",
     "Unencrypted PEM private key of --tls-cert-file."},
    {OPTIONS_SECURITY, "tls-client-ca-file", TEXT(tls_client_ca_file), NULL, 0, 0, "file",
     "Enable mutual TLS: HTTPS clients need a certificate signed by a CA in this PEM file."},
    {OPTIONS_SECURITY, "tls-priority", TEXT(tls_priority), NULL, 0, 0, NULL,
     "GnuTLS priority string that restricts the versions and ciphers of listeners and peer connections. "
     "Default: NORMAL."},
    {OPTIONS_SECURITY, "peer-tls", TEXT(peer_tls), NULL, 0, 0, "off|both|required",
     "TLS between nodes; both also accepts plaintext peers. Default: required, or off with --insecure."},
    {OPTIONS_ESSENTIAL, "peer-ca-file", TEXT(peer_ca_file), NULL, 0, 0, "file",
     "PEM file of the CAs that sign node certificates. Default: --tls-client-ca-file."},
    {OPTIONS_SECURITY, "peer-name", LIST(peer_name), NULL, 0, 0, "host",
     "Accept a peer whose certificate holds this host, besides the hosts of known members; repeatable."},
    {OPTIONS_SECURITY, "rpc-tls", TEXT(rpc_tls), NULL, 0, 0, "off|both|required",
     "TLS for the native protocol; both lets clients choose. Default: required, or both with --insecure and "
     "a certificate."},
    {OPTIONS_ESSENTIAL, "admin-token-file", TEXT(admin_token_file), NULL, 0, 0, "file",
     "File with a bootstrap token of at least 20 bytes. It grants the admin role in all namespaces, to "
     "create the first identities."},
    {OPTIONS_SECURITY, "jwt-key-file", LIST(jwt_key_file), NULL, 0, 0, "file",
     "Accept JSON Web Tokens (RS256, ES256) signed by a public key in this PEM or JWKS file; repeatable."},
    {OPTIONS_SECURITY, "jwt-secret-file", LIST(jwt_secret_file), NULL, 0, 0, "file",
     "Accept HS256 JSON Web Tokens signed with the secret in this file (at least 32 bytes); repeatable."},
    {OPTIONS_SECURITY, "jwt-issuer", TEXT(jwt_issuer), NULL, 0, 0, NULL,
     "Required iss claim of JWTs; --jwt-key-file needs it."},
    {OPTIONS_SECURITY, "jwt-audience", LIST(jwt_audience), NULL, 0, 0, NULL,
     "Accepted aud claim of JWTs; repeatable. If unset, tokens with an aud claim are rejected."},
    {OPTIONS_SECURITY, "jwt-roles-claim", TEXT(jwt_roles_claim), "assent", 0, 0, NULL,
     "JWT claim that lists the roles, as ROLE or ROLE@NAMESPACE. Dots select nested claims."},
    {OPTIONS_SECURITY, "insecure", FLAG(insecure), NULL, 0, 0, NULL,
     "Allow unauthenticated access to everything, and plaintext where TLS is not configured. For development "
     "and private networks."},
    {OPTIONS_SECURITY, "seal-key-file", TEXT(seal_key_file), NULL, 0, 0, "file",
     "Encryption at rest: encrypt payloads, headers and custom data in the log, state and backups with the "
     "newest key in this file. Must be the same on every node. Changes are reloaded within seconds."},
    {OPTIONS_CONSENSUS, "heartbeat-ms", UINT(heartbeat_ms), "30", 20, 1000, "ms",
     "Interval between the leader's heartbeats."},
    {OPTIONS_CONSENSUS, "election-ms", UINT(election_ms), "300", 200, 60000, "ms",
     "Election timeout, randomised up to twice this value. At least 10 heartbeats."},
    {OPTIONS_INTERNAL, "inflight-entries", UINT(inflight_entries), "512", 16, 4096, NULL,
     "Maximum unacknowledged log entries per follower."},
    {OPTIONS_CONSENSUS, "max-skew-ms", UINT(max_skew_ms), "500", 10, 3600000, "ms",
     "Warn when the leader's clock is ahead of this node's by more than this."},
    {OPTIONS_CONSENSUS, "count-outages", FLAG(count_outages), NULL, 0, 0, NULL,
     "Count the time during which all nodes were down towards timeouts. Requires correct wall clocks at "
     "startup."},
    {OPTIONS_INTERNAL, "snapshot-log-mb", UINT(snapshot_log_mb), NULL, 1, 1 << 20, "MiB",
     "Take a snapshot when the log has grown by this much. Default: 256; for an image, 256 per GiB of "
     "state and at least the size of the last one."},
    {OPTIONS_INTERNAL, "snapshot-log-entries", UINT(snapshot_log_entries), NULL, 100, UINT32_MAX, NULL,
     "Take a snapshot when the log has grown by this many entries. Default: 500000; for an image, that "
     "many per GiB of state, once the log has also grown by the size of the last one."},
    {OPTIONS_INTERNAL, "snapshot-trailing", UINT(snapshot_trailing), "20000", 0, UINT32_MAX, NULL,
     "Log entries to keep after a snapshot, so that slow followers can catch up without it."},
    {OPTIONS_INTERNAL, "snapshot-chunk-kb", UINT(snapshot_chunk_kb), "1024", 16, 4096, "KiB",
     "Chunk size of snapshot transfers."},
    {OPTIONS_INTERNAL, "log-map-gb", UINT(log_map_gb), "1024", 1, 1 << 14, "GiB",
     "Maximum size of the log; by default, a snapshot is due at a sixteenth of it. Reserves address space, "
     "not disk space."},
    {OPTIONS_INTERNAL, "log-presize-mb", UINT(log_presize_mb), "64", 0, 1 << 16, "MiB",
     "Initial size of the log file, preallocated so that commits need not extend it."},
    {OPTIONS_STORAGE, "state-map-gb", UINT(state_map_gb), "1024", 1, 1 << 14, "GiB",
     "Maximum size of the state; beyond it, new transactions get NO_SPACE. Reserves address space, not disk "
     "space."},
    {OPTIONS_STORAGE, "state-memory-mb", UINT(state_memory_mb), "256", 1, 1 << 20, "MiB",
     "Memory for the caches and write buffers of the state."},
    {OPTIONS_LIMITS, "queue-mb", UINT(queue_mb), "64", 1, 1 << 16, "MiB",
     "Maximum total size of uncommitted commands; beyond it, requests get BUSY."},
    {OPTIONS_STORAGE, "min-free-mb", UINT(min_free_mb), "64", 0, 1 << 20, "MiB",
     "Reject commands with NO_SPACE when the file system has less free space than this, or than flushes, "
     "compactions and snapshots of the present state can write."},
    {OPTIONS_LIMITS, "hold-ms", UINT(hold_ms), "3000", 0, 60000, "ms",
     "How long an HTTP request waits for a leader before it gets 503."},
    {OPTIONS_LIMITS, "request-timeout-ms", UINT(request_timeout_ms), "10000", 100, 600000, "ms",
     "Overall timeout of an HTTP request, after which it gets 504."},
    {OPTIONS_NODE, "stop-delay-ms", UINT(stop_delay_ms), "0", 0, 600000, "ms",
     "How long a stopping node keeps serving while /readyz returns 503, so that load balancers can remove "
     "it."},
    {OPTIONS_NODE, "drain-ms", UINT(drain_ms), "5000", 0, 600000, "ms",
     "How long a graceful shutdown waits for requests and participant calls in progress."},
    {OPTIONS_MONITORING, "events-kept", UINT(events_kept), "65536", 16, 1 << 24, NULL,
     "Transaction events buffered in memory for clients that reconnect; at most 64 MiB."},
    {OPTIONS_INTERNAL, "branch-report-lazy-ms", UINT(branch_report_lazy_ms), "5", 0, 1000, "ms",
     "Maximum delay for batching call results that no client waits for. Under load, awaited results are "
     "delayed by up to a fifth of this, and those of databases by all of it. 0 disables batching."},
    {OPTIONS_CALLS, "branch-calls", UINT(branch_calls), "0", 0, 32768, NULL,
     "Maximum concurrent participant calls. 0: as many as memory and file descriptors allow, up to 16384."},
    {OPTIONS_CALLS, "branch-calls-per-host", UINT(branch_calls_per_host), "0", 0, 32768, NULL,
     "Maximum concurrent participant calls per host and port. 0: an adaptive limit per path, and 32 per "
     "database."},
    {OPTIONS_CALLS, "branch-timeout-ms", UINT(branch_timeout_ms), "10000", 1, 600000, "ms",
     "Default timeout of a participant call (for DTM clients: 3000; for Seata clients: at least 15000)."},
    {OPTIONS_CALLS, "branch-breaker-failures", UINT(branch_breaker_failures), "5", 0, 1000000, NULL,
     "Open a host's circuit breaker after this many consecutive calls without a response. 0 disables it."},
    {OPTIONS_CALLS, "branch-breaker-open-ms", UINT(branch_breaker_open_ms), "5000", 1, 3600000, "ms",
     "How long a circuit breaker stays open before one call probes the host."},
    {OPTIONS_CALLS, "orphan-after-ms", UINT(orphan_after_ms), "60000", 100, 86400000, "ms",
     "Age at which a prepared branch in a registered database is rolled back if its transaction is unknown."},
    {OPTIONS_CALLS, "tls-ca-file", TEXT(tls_ca_file), NULL, 0, 0, "file",
     "PEM file of the CAs that verify HTTPS participants, instead of the system's CAs."},
    {OPTIONS_CALLS, "tls-call-cert-file", TEXT(tls_call_cert_file), NULL, 0, 0, "file",
     "PEM client certificate chain for participants and alert receivers that require mutual TLS."},
    {OPTIONS_CALLS, "tls-call-key-file", TEXT(tls_call_key_file), NULL, 0, 0, "file",
     "Unencrypted PEM private key of --tls-call-cert-file."},
    {OPTIONS_CALLS, "call-allow", LIST(call_allow), NULL, 0, 0, "network",
     "Allow calls to participants and the alert URL in this network: 10.0.0.0/8, an address, or all; "
     "repeatable. The most specific call-allow or call-deny rule wins."},
    {OPTIONS_CALLS, "call-deny", LIST(call_deny), NULL, 0, 0, "network",
     "Deny such calls to this network; repeatable. Link-local networks (169.254.0.0/16 and fe80::/10), "
     "100.100.100.200 and fd00:ec2::254 are denied unless call-allow names them."},
    {OPTIONS_CALLS, "call-proxy", TEXT(call_proxy), NULL, 0, 0, "URL",
     "HTTP proxy for calls to branches, the alert URL and the spans URL, as "
     "http://[USER:PASSWORD@]HOST:PORT."},
    {OPTIONS_CALLS, "call-proxy-bypass", LIST(call_proxy_bypass), NULL, 0, 0, "domain|network",
     "Call hosts in this domain or network without the proxy; repeatable."},
    {OPTIONS_CALLS, "call-etcd", LIST(call_etcd), NULL, 0, 0, "URL",
     "Endpoint of the etcd in which gRPC participants are registered, as http://HOST:PORT or "
     "https://HOST:PORT; repeatable."},
    {OPTIONS_CALLS, "call-etcd-login-file", TEXT(call_etcd_login_file), NULL, 0, 0, "file",
     "File with USER:PASSWORD for --call-etcd."},
    {OPTIONS_CALLS, "call-etcd-prefix", TEXT(call_etcd_prefix), "/microservices", 0, 0, NULL,
     "Key prefix under which Kratos registers services in etcd."},
    {OPTIONS_CALLS, "branch-insecure", FLAG(branch_insecure), NULL, 0, 0, NULL,
     "Do not verify the certificates of HTTPS participants. Requires --insecure."},
    {OPTIONS_CALLS, "branch-secret", LIST(branch_secret), NULL, 0, 0, "ns@url-prefix=file",
     "Sign a namespace's calls to URLs with this prefix, using the key in the file; * is all namespaces; "
     "repeatable."},
    {OPTIONS_TESTING, "simulate", RULES(simulate), NULL, 0, 0, "rule",
     "Inject faults into participant calls, for tests; repeatable."},
    {OPTIONS_TESTING, "simulate-seed", UINT(simulate_seed), "1", 0, UINT64_MAX, NULL,
     "Random seed of --simulate."},
    {OPTIONS_TESTING, "allow-simulated-faults", FLAG(allow_simulated_faults), NULL, 0, 0, NULL,
     "Allow --simulate, and changes of its rules at run time. Requires --insecure."},
    {OPTIONS_MONITORING, "event-streams", UINT(event_streams), "256", 0, 100000, NULL,
     "Maximum open event streams (GET /api/v1/events); beyond it, requests get 503."},
    {OPTIONS_INTERNAL, "event-heartbeat-ms", UINT(event_heartbeat_ms), "15000", 40, 600000, "ms",
     "Send a keep-alive comment on an event stream that has been idle this long."},
    {OPTIONS_MONITORING, "alert-url", TEXT(alert_url), NULL, 0, 0, "URL",
     "Webhook to which the leader posts alerts about transactions that fail repeatedly or permanently."},
    {OPTIONS_MONITORING, "alert-after", UINT(alert_after), "3", 1, 1000000, NULL,
     "Send an alert after this many consecutive failed calls of a transaction, and for each further "
     "failure."},
    {OPTIONS_MONITORING, "spans-url", TEXT(spans_url), NULL, 0, 0, "URL",
     "OTLP/JSON endpoint to which the leader posts trace spans, such as http://collector:4318/v1/traces."},
    {OPTIONS_MONITORING, "spans-sample", UINT(spans_sample), "100", 0, 100, "%",
     "Sampling rate of transactions without a traceparent. Others follow their traceparent's sampled flag."},
    {OPTIONS_LIMITS, "http-connections", UINT(http_connections), "4096", 1, 100000, NULL,
     "Maximum open HTTP connections."},
    {OPTIONS_LIMITS, "http-threads", UINT(http_threads), NULL, 0, 64, NULL,
     "Threads for HTTP's sockets, TLS and parsing; 0: the event loop does that work. Default: 0 with fewer "
     "than 4 "
     "available cores, else half of them, at most 4."},
    {OPTIONS_LIMITS, "http-idle-s", UINT(http_idle_s), "75", 1, 86400, "s",
     "Close an HTTP connection that has been idle this long."},
    {OPTIONS_LIMITS, "http-read-s", UINT(http_read_s), "20", 1, 3600, "s",
     "Timeout for receiving a request of any protocol."},
    {OPTIONS_LIMITS, "http-body-mb", UINT(http_body_mb), "256", 8, 1 << 20, "MiB",
     "Memory limit for HTTP request bodies and GET responses, and separately for each other protocol. Beyond "
     "it, large requests are refused or lose their connection."},
    {OPTIONS_LIMITS, "rpc-connections", UINT(rpc_connections), "1024", 1, 100000, NULL,
     "Maximum open connections of the native protocol, and separately of Seata clients."},
    {OPTIONS_INTERNAL, "rpc-inflight", UINT(rpc_inflight), "16384", 1, 1 << 20, NULL,
     "Maximum concurrent native requests per connection; at the limit, the node stops reading from it."},
    {OPTIONS_LIMITS, "client-requests-per-s", UINT(client_requests_per_s), "0", 0, 1000000, NULL,
     "Rate limit per client address, HTTP and native combined; beyond it, requests get 429. 0: no limit."},
    {OPTIONS_LIMITS, "client-connections", UINT(client_connections), "0", 0, 100000, NULL,
     "Maximum connections per client address, HTTP and native combined. 0: no limit."},
    {OPTIONS_LIMITS, "client-body-mb", UINT(client_body_mb), "0", 0, 1 << 20, "MiB",
     "Memory limit for request bodies per client address; beyond it, large requests get 429. 0: only "
     "http-body-mb applies."},
    {OPTIONS_LIMITS, "client-exempt", LIST(client_exempt), NULL, 0, 0, "address",
     "Address or network, such as a proxy's, that is exempt from the per-client limits; repeatable. Default: "
     "127.0.0.0/8 and ::1."},
    {OPTIONS_LIMITS, "identity-requests-per-s", UINT(identity_requests_per_s), "0", 0, 1000000, NULL,
     "Rate limit per identity on this node; beyond it, requests get 429. 0: no limit."},
    {OPTIONS_LIMITS, "identity-inflight", UINT(identity_inflight), "0", 0, 100000, NULL,
     "Maximum concurrent requests and event streams per identity; beyond it, requests get 429. 0: no "
     "limit."},
    {OPTIONS_LIMITS, "identity-body-mb", UINT(identity_body_mb), "0", 0, 1 << 20, "MiB",
     "Memory limit for request bodies per identity; beyond it, large requests get 429. 0: only "
     "http-body-mb applies."},
    {OPTIONS_DTM, "dtm-http", LISTENERS(dtm_http), NULL, 0, 0, "host:port",
     "Additional HTTP listen address for DTM clients, which expect port 36789; repeatable."},
    {OPTIONS_DTM, "dtm-grpc", LISTENERS(dtm_grpc), NULL, 0, 0, "host:port",
     "gRPC listen address for DTM clients, which expect port 36790; repeatable."},
    {OPTIONS_DTM, "dtm-register", TEXT(dtm_register), NULL, 0, 0, "URL",
     "Register --dtm-grpc in the etcd of --call-etcd: etcd:///KEY for go-zero, discovery:///NAME for "
     "Kratos."},
    {OPTIONS_DTM, "dtm-advertise", TEXT(dtm_advertise), NULL, 0, 0, "host:port",
     "Address that --dtm-register publishes. Default: --host with the port of --dtm-grpc."},
    {OPTIONS_DTM, "dtm-namespace", TEXT(dtm_namespace), NULL, 0, 0, NULL,
     "Namespace of the transactions of DTM clients, which cannot specify one. Default: the default "
     "namespace."},
    {OPTIONS_DTM, "dtm-retry-interval-s", UINT(dtm_retry_interval_s), "10", 1, 86400, "s",
     "DTM clients: default delay before the first retry of a failed call."},
    {OPTIONS_DTM, "dtm-retry-cap-s", UINT(dtm_retry_cap_s), "300", 1, 86400, "s",
     "DTM clients: maximum delay between retries, unless the first delay is longer."},
    {OPTIONS_DTM, "dtm-timeout-to-fail-s", UINT(dtm_timeout_to_fail_s), "35", 1, 2592000, "s",
     "DTM clients: default time after which a tcc or xa is rolled back and the sender of a msg is queried."},
    {OPTIONS_DTM, "dtm-request-timeout-s", UINT(dtm_request_timeout_s), "3", 1, 600, "s",
     "DTM clients: default timeout of a participant call."},
    {OPTIONS_SEATA, "seata", LISTENERS(seata), NULL, 0, 0, "host:port",
     "Listen address for Seata clients, which expect port 8091; repeatable."},
    {OPTIONS_SEATA, "seata-advertise", TEXT(seata_advertise), NULL, 0, 0, "host:port",
     "Address of this node in the xids of Seata clients and in their registries; at most 44 bytes. Default: "
     "in xids the address they connected to, in registries --host with the port of --seata."},
    {OPTIONS_SEATA, "seata-login-file", TEXT(seata_login_file), NULL, 0, 0, "file",
     "Credentials of Seata clients: one line 'ACCESS-KEY TOKEN' per access key. The token is the client's "
     "secret key."},
    {OPTIONS_SEATA, "seata-undo-days", UINT(seata_undo_days), "0", 0, 3650, "days",
     "Have Seata clients delete undo_log rows older than this, unless an unfinished transaction may need "
     "them. "
     "0: never."},
    {OPTIONS_SEATA, "seata-nacos", LIST(seata_nacos), NULL, 0, 0, "host:port|URL",
     "Nacos server with which this node registers for Seata clients; repeatable. The default path is "
     "/nacos."},
    {OPTIONS_SEATA, "seata-nacos-namespace", TEXT(seata_nacos_namespace), "public", 0, 0, "id",
     "Id of the Nacos namespace."},
    {OPTIONS_SEATA, "seata-nacos-group", TEXT(seata_nacos_group), "SEATA_GROUP", 0, 0, NULL,
     "Nacos group: the clients' registry.nacos.group."},
    {OPTIONS_SEATA, "seata-nacos-service", TEXT(seata_nacos_service), "seata-server", 0, 0, NULL,
     "Nacos service: the clients' registry.nacos.application."},
    {OPTIONS_SEATA, "seata-nacos-cluster", TEXT(seata_nacos_cluster), "default", 0, 0, NULL,
     "Nacos cluster: the value of the clients' vgroup-mapping."},
    {OPTIONS_SEATA, "seata-nacos-login-file", TEXT(seata_nacos_login_file), NULL, 0, 0, "file",
     "Credentials for Nacos: one line 'USER PASSWORD'."},
    {OPTIONS_DTM, "dtm-environment", FLAG(dtm_environment), NULL, 0, 0, NULL,
     "Read unset options from DTM's environment variables (see docs/migrate/dtm.md)."},
    {OPTIONS_MONITORING, "log-format", TEXT(log_format), "json", 0, 0, "json|text",
     "Format of the log on standard error."},
    {OPTIONS_MONITORING, "log-level", TEXT(log_level), "info", 0, 0, "debug|info|warning|error",
     "Lowest level that is logged."},
};
const uint32_t config_options_n = sizeof config_options / sizeof config_options[0];
static_assert(sizeof config_options / sizeof config_options[0] <= CONFIG_OPTIONS_MAX,
              "CONFIG_OPTIONS_MAX holds them all");

const struct option_def *config_option(const char *name)
{
    for (uint32_t i = 0; i < config_options_n; i++)
        if (strcmp(config_options[i].name, name) == 0)
            return &config_options[i];
    return NULL;
}

/* ---- what people read ---- */

static const char *const headings[OPTION_GROUP_NR] = {
    [OPTIONS_ESSENTIAL] = "Essentials of a secured cluster",
    [OPTIONS_NODE] = "Node and addresses",
    [OPTIONS_SECURITY] = "TLS, authentication and encryption",
    [OPTIONS_CONSENSUS] = "Consensus and time",
    [OPTIONS_STORAGE] = "Storage",
    [OPTIONS_CALLS] = "Calls to participants",
    [OPTIONS_LIMITS] = "Limits on requests",
    [OPTIONS_MONITORING] = "Logs, events, alerts and traces",
    [OPTIONS_DTM] = "DTM clients",
    [OPTIONS_SEATA] = "Seata clients",
    [OPTIONS_TESTING] = "Simulated faults",
};

static const char *kind_hint(const struct option_def *o)
{
    return o->unit != NULL ? o->unit : o->kind == OPTION_UINT ? "number" : "text";
}

#define INDENT 30 /* column of the descriptions in --help */

static void print_help_row(FILE *out, const struct option_def *o)
{
    char left[96], text[1024];
    snprintf(left, sizeof left, "--%s%s%s", o->name, o->kind == OPTION_BOOL ? "" : " ",
             o->kind == OPTION_BOOL ? "" : kind_hint(o));
    if (o->absent != NULL)
        snprintf(text, sizeof text, "%s [%s]", o->sentence, o->absent);
    wrap_print_row(out, left, o->absent != NULL ? text : o->sentence, INDENT);
}

static void print_manual_row(FILE *out, const struct option_def *o)
{
    fprintf(out, "| `%s` | ", o->name);
    if (o->kind == OPTION_UINT)
        fprintf(out, "%llu to %llu%s%s", (unsigned long long)o->min, (unsigned long long)o->max,
                o->unit ? " " : "", o->unit ? o->unit : "");
    else
        for (const char *c = o->kind == OPTION_BOOL ? "true or false" : kind_hint(o); *c != 0; c++)
            fprintf(out, *c == '|' ? " or " : "%c", *c);
    fprintf(out, " | %s | %s |\n", o->absent ? o->absent : "", o->sentence);
}

static void print_group(FILE *out, enum option_group group,
                        void (*print_row)(FILE *, const struct option_def *))
{
    for (uint32_t i = 0; i < config_options_n; i++)
        if (config_options[i].group == group)
            print_row(out, &config_options[i]);
}

void config_help(FILE *out)
{
    fputs("assentd: a node of the assent transaction coordinator and clock service\n\n"
          "  assentd --id 1 --data DIR --cluster 1=HOST:PORT,2=HOST:PORT,... [OPTION...]\n"
          "  assentd dev                 run one node for development; it has --help\n"
          "  assentd check [OPTION...]   test the options and their files, and exit\n"
          "  assentd recover --help      recover from the permanent loss of a majority\n"
          "  assentd restore --help      create a data directory from a backup\n"
          "  assentd verify FILE         check a backup and print what it contains\n"
          "  assentd manual              print the options as Markdown tables\n\n"
          "Each option can also be set in the environment (ASSENT_HTTP_IDLE_S for\n"
          "--http-idle-s) or in the YAML file of --config (http-idle-s: 30). Flags override\n"
          "the environment, which overrides the file. Defaults are in brackets.\n"
          "Durations and sizes may have a unit (90s, 2GiB), and a URL may be @FILE.\n",
          out);
    for (enum option_group group = 0; group < OPTION_GROUP_NR; group++) {
        fprintf(out, "\n%s:\n", headings[group]);
        print_group(out, group, print_help_row);
    }
    fputs("\nHelp:\n", out);
    wrap_print_row(out, "--help", "Print this help.", INDENT);
    wrap_print_row(out, "--version", "Print the version.", INDENT);
}

void config_manual(FILE *out)
{
    for (enum option_group group = 0; group < OPTION_GROUP_NR; group++) {
        fprintf(out, "%s## %s\n\n| option | value | default | meaning |\n|---|---|---|---|\n",
                group > 0 ? "\n" : "", headings[group]);
        print_group(out, group, print_manual_row);
    }
}

static bool same_text(const char *a, const char *b)
{
    return a == b || (a != NULL && b != NULL && strcmp(a, b) == 0);
}

static bool same(const struct option_def *o, const void *a, const void *b)
{
    if (o->kind == OPTION_TEXT)
        return same_text(*(char *const *)a, *(char *const *)b);
    if (o->kind == OPTION_UINT)
        return *(const uint64_t *)a == *(const uint64_t *)b;
    if (o->kind == OPTION_BOOL)
        return *(const bool *)a == *(const bool *)b;
    const struct config_list *x = a, *y = b;
    bool equal = x->n == y->n && memcmp(x->serves, y->serves, sizeof x->serves) == 0;
    for (uint32_t i = 0; equal && i < x->n; i++)
        equal = same_text(x->item[i], y->item[i]);
    return equal;
}

void config_differences(const struct config *a, const struct config *b, char *out, size_t size)
{
    size_t at = 0;
    out[0] = 0;
    for (uint32_t i = 0; i < config_options_n; i++) {
        const struct option_def *o = &config_options[i];
        const size_t length = strlen(o->name) + (at > 0);
        if (same(o, (const char *)a + o->offset, (const char *)b + o->offset) || at + length >= size)
            continue;
        (void)snprintf(out + at, size - at, "%s%s", at > 0 ? "," : "", o->name);
        at += length;
    }
}
