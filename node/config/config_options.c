/* The table of options: flags, environment, file, help and manual come from its rows. */
#include <assert.h>
#include <string.h>

#include "node/config/config_private.h"

#define FIELD(name)      offsetof(struct config, name)
#define TEXT(field)      OPTION_TEXT, FIELD(field)
#define UINT(field)      OPTION_UINT, FIELD(field)
#define FLAG(field)      OPTION_BOOL, FIELD(field)
#define LISTENERS(field) OPTION_LISTENERS, FIELD(field)
#define LIST(field)      OPTION_LIST, FIELD(field)
#define RULES(field)     OPTION_RULES, FIELD(field)

const struct option_def config_options[] = {
    {"config", TEXT(config), NULL, 0, 0, "file", "YAML file that sets any of these options by name."},
    {"id", UINT(id), NULL, 1, UINT64_MAX >> 16, NULL,
     "Number of this node, 1 or more. Never use it again for another data directory."},
    {"name", TEXT(name), NULL, 0, 0, NULL, "Name of this node for people; default node-<id>."},
    {"data", TEXT(data), NULL, 0, 0, "directory", "Directory of the log, the snapshots and the state."},
    {"cluster", TEXT(cluster), NULL, 0, 0, "id=host:port,...",
     "The first voters of the cluster and where they reach each other; the same list on every node."},
    {"cluster-name", TEXT(cluster_name), "assent", 0, 0, NULL,
     "Name of the cluster. Nodes of clusters with different names refuse each other."},
    {"join", FLAG(join), NULL, 0, 0, NULL,
     "Do not form a cluster: wait until the leader of a running one adds this node."},
    {"raft-listen", TEXT(raft_listen), NULL, 0, 0, "host:port",
     "Address to listen on for the other nodes; default this node's address in --cluster."},
    {"raft-advertise", TEXT(raft_advertise), NULL, 0, 0, "host:port",
     "Where the other nodes reach this one, when that is no longer its address in --cluster."},
    {"http", LISTENERS(http), "127.0.0.1:8080", 0, 0, "host:port",
     "Address to serve HTTP on; may be given several times. With =public,operator,metrics,dtm behind it, or "
     "some of these, it serves that alone."},
    {"rpc", LISTENERS(rpc), "127.0.0.1:7080", 0, 0, "host:port",
     "Address to serve the native protocol on; may be given several times. With =public behind it, it takes "
     "no commands of operators."},
    {"host", TEXT(host), NULL, 0, 0, "host",
     "Host by which clients and nodes reach this node when it listens on all addresses."},
    {"http-advertise", TEXT(http_advertise), NULL, 0, 0, "host:port",
     "HTTP address that others are told; default --host with the port of --http, or the first --http."},
    {"rpc-advertise", TEXT(rpc_advertise), NULL, 0, 0, "host:port",
     "Native address that others are told; default --host with the port of --rpc, or the first --rpc."},
    {"http-origin", LIST(http_origin), NULL, 0, 0, "origin",
     "Let web pages of this origin change things, as https://ops.example.com; also the Host that a proxy on "
     "this machine sends. May be given several times."},
    {"tls-cert-file", TEXT(tls_cert_file), NULL, 0, 0, "file",
     "Serve HTTPS in place of HTTP, with the certificate in this PEM file; those of its authorities follow "
     "it. New files count within seconds."},
    {"tls-key-file", TEXT(tls_key_file), NULL, 0, 0, "file",
     "PEM file of the certificate's private key, without a password."},
    {"tls-client-ca-file", TEXT(tls_client_ca_file), NULL, 0, 0, "file",
     "Serve HTTPS only to clients with a certificate that an authority in this PEM file has signed."},
    {"peer-tls", TEXT(peer_tls), NULL, 0, 0, "off|both|required",
     "TLS between the nodes. With both, a node also talks to nodes without it. Default off with --insecure, "
     "else required."},
    {"peer-ca-file", TEXT(peer_ca_file), NULL, 0, 0, "file",
     "PEM file of the authorities that sign the certificates of the nodes; default --tls-client-ca-file."},
    {"rpc-tls", TEXT(rpc_tls), NULL, 0, 0, "off|both|required",
     "TLS of the native protocol. With both, clients choose. Default required, but with --insecure both when "
     "there is a certificate."},
    {"admin-token-file", TEXT(admin_token_file), NULL, 0, 0, "file",
     "File with a token of 20 bytes or more: who sends it has the role admin for all namespaces. It makes "
     "the first identities."},
    {"jwt-key-file", LIST(jwt_key_file), NULL, 0, 0, "file",
     "Let in who has a JSON Web Token signed by a key in this file: public keys as PEM or JWKS, for RS256 "
     "and ES256. May be given several times."},
    {"jwt-secret-file", LIST(jwt_secret_file), NULL, 0, 0, "file",
     "The same for HS256: a secret of 32 bytes or more."},
    {"jwt-issuer", TEXT(jwt_issuer), NULL, 0, 0, NULL,
     "Whose tokens count (iss); default anybody's who has a key."},
    {"jwt-audience", LIST(jwt_audience), NULL, 0, 0, NULL,
     "Whom tokens must be meant for (aud). Without it tokens that name somebody are refused."},
    {"jwt-roles-claim", TEXT(jwt_roles_claim), "assent", 0, 0, NULL,
     "Claim with the roles: a list of ROLE, or ROLE@NAMESPACE. A dot leads into an object."},
    {"insecure", FLAG(insecure), NULL, 0, 0, NULL,
     "Let everybody who reaches this node do everything, and serve without TLS where none is set up: for "
     "development, and for private networks."},
    {"seal-key-file", TEXT(seal_key_file), NULL, 0, 0, "file",
     "Seal payloads, headers and custom data with the newest key in this file, so that log, state and "
     "back-ups hold no clear text. The same file on every node; changes count within seconds."},
    {"heartbeat-ms", UINT(heartbeat_ms), "30", 20, 1000, "ms",
     "How often the leader tells the other nodes that it is alive."},
    {"election-ms", UINT(election_ms), "300", 200, 60000, "ms",
     "Start an election after hearing nothing from the leader for this long (randomised up to twice that); "
     "at least 10 heartbeats."},
    {"inflight-entries", UINT(inflight_entries), "512", 16, 4096, NULL,
     "Log entries that may be sent to one follower before it confirms them."},
    {"max-skew-ms", UINT(max_skew_ms), "500", 10, 3600000, "ms",
     "Warn when the leader's clock is further ahead of this node's clock than this."},
    {"count-outages", FLAG(count_outages), NULL, 0, 0, NULL,
     "Let time limits go on while all nodes are down. The wall clocks must be right when the nodes start."},
    {"snapshot-log-mb", UINT(snapshot_log_mb), "256", 1, 1 << 20, "MiB",
     "Take a snapshot when the log has grown by this much."},
    {"snapshot-log-entries", UINT(snapshot_log_entries), "500000", 100, UINT32_MAX, NULL,
     "Take a snapshot when the log has grown by this many entries."},
    {"snapshot-trailing", UINT(snapshot_trailing), "20000", 0, UINT32_MAX, NULL,
     "Log entries kept when a snapshot is taken, so that slow followers need not load it."},
    {"snapshot-chunk-kb", UINT(snapshot_chunk_kb), "1024", 16, 4096, "KiB",
     "Size of the pieces in which a node loads a snapshot from another."},
    {"log-map-gb", UINT(log_map_gb), "16", 1, 1 << 14, "GiB",
     "Largest size of the log. This reserves address space, not disk space."},
    {"log-presize-mb", UINT(log_presize_mb), "64", 0, 1 << 16, "MiB",
     "Size of the log's file when it is created, so that commits need not make it grow."},
    {"state-map-gb", UINT(state_map_gb), "1024", 1, 1 << 14, "GiB",
     "Largest size of the state. Beyond it nothing new begins (NO_SPACE). This reserves address space, not "
     "disk space."},
    {"queue-mb", UINT(queue_mb), "64", 1, 1 << 16, "MiB",
     "Largest total size of commands that are not committed yet. Beyond it requests get BUSY."},
    {"min-free-mb", UINT(min_free_mb), "64", 0, 1 << 20, "MiB",
     "Refuse commands with NO_SPACE when the file system has less free space than this."},
    {"hold-ms", UINT(hold_ms), "3000", 0, 60000, "ms",
     "How long an HTTP request waits for a leader before it gets 503."},
    {"request-timeout-ms", UINT(request_timeout_ms), "10000", 100, 600000, "ms",
     "How long an HTTP request may take in all before it gets 504."},
    {"stop-delay-ms", UINT(stop_delay_ms), "0", 0, 600000, "ms",
     "How long a node that is asked to stop goes on serving, while /readyz says 503, so that load balancers "
     "turn to others."},
    {"drain-ms", UINT(drain_ms), "5000", 0, 600000, "ms",
     "How long a graceful stop waits for calls to participants, and for requests, in progress."},
    {"events-kept", UINT(events_kept), "65536", 16, 1 << 24, NULL,
     "Events of transactions kept in memory for readers that reconnect; never more than 64 MiB."},
    {"branch-report-lazy-ms", UINT(branch_report_lazy_ms), "5", 0, 1000, "ms",
     "How long the result of a call may wait to be logged together with others, when no client waits for it. "
     "While many calls are in progress, the others wait up to a fifth of it, and those of databases all of "
     "it. 0: "
     "not at all."},
    {"branch-calls", UINT(branch_calls), "256", 1, 4096, NULL,
     "Calls to branches in progress at once, in all."},
    {"branch-calls-per-host", UINT(branch_calls_per_host), "32", 1, 1024, NULL,
     "Calls to branches in progress at once to one host and port."},
    {"branch-timeout-ms", UINT(branch_timeout_ms), "10000", 1, 600000, "ms",
     "Time limit of a call when its transaction sets none (3000 for clients of DTM)."},
    {"branch-breaker-failures", UINT(branch_breaker_failures), "5", 0, 1000000, NULL,
     "Stop calling a host for a while after this many calls in a row without an answer; 0: never."},
    {"branch-breaker-open-ms", UINT(branch_breaker_open_ms), "5000", 1, 3600000, "ms",
     "How long such a host is not called. Then a single call tries it again."},
    {"orphan-after-ms", UINT(orphan_after_ms), "60000", 100, 86400000, "ms",
     "Roll back a branch that is prepared in a registered database after this long, when no transaction of "
     "its name is known."},
    {"tls-ca-file", TEXT(tls_ca_file), NULL, 0, 0, "file",
     "PEM file of the authorities that certificates of https branches must be signed by, in place of the "
     "system's."},
    {"tls-call-cert-file", TEXT(tls_call_cert_file), NULL, 0, 0, "file",
     "Show the certificate in this PEM file to https branches and alert receivers that ask for one; those of "
     "its authorities follow it."},
    {"tls-call-key-file", TEXT(tls_call_key_file), NULL, 0, 0, "file",
     "PEM file of that certificate's private key, without a password."},
    {"call-allow", LIST(call_allow), NULL, 0, 0, "network",
     "Let calls to branches, receivers and the alert URL go to this network, as 10.0.0.0/8, an address or "
     "all. May be given several times; of call-allow and call-deny the narrowest network decides."},
    {"call-deny", LIST(call_deny), NULL, 0, 0, "network",
     "Refuse such calls to this network. Link-local ones (169.254.0.0/16 and fe80::/10) are refused unless "
     "call-allow names them."},
    {"branch-insecure", FLAG(branch_insecure), NULL, 0, 0, NULL,
     "Accept any certificate of https branches. Needs --insecure."},
    {"branch-secret", LIST(branch_secret), NULL, 0, 0, "url-prefix=file",
     "Sign calls to URLs that begin like this, with the key in the file; may be given several times."},
    {"simulate", RULES(simulate), NULL, 0, 0, "rule",
     "Inject faults into calls to branches, for tests; may be given several times."},
    {"simulate-seed", UINT(simulate_seed), "1", 0, UINT64_MAX, NULL,
     "Seed of the random choices of --simulate."},
    {"allow-simulated-faults", FLAG(allow_simulated_faults), NULL, 0, 0, NULL,
     "Allow --simulate. It needs --insecure too."},
    {"event-streams", UINT(event_streams), "256", 0, 100000, NULL,
     "Streams of events (GET /api/v1/events) open at once. Beyond it requests get 503."},
    {"event-heartbeat-ms", UINT(event_heartbeat_ms), "15000", 40, 600000, "ms",
     "Send a comment on a stream of events after this long without an event."},
    {"alert-url", TEXT(alert_url), NULL, 0, 0, "URL",
     "URL to which the leader posts alerts about transactions that fail repeatedly or for good."},
    {"alert-after", UINT(alert_after), "3", 1, 1000000, NULL,
     "Send an alert when this many calls of a transaction have failed in a row, and for each further one."},
    {"spans-url", TEXT(spans_url), NULL, 0, 0, "URL",
     "URL to which the leader posts spans of transactions and calls, as OTLP in JSON: "
     "http://collector:4318/v1/traces."},
    {"spans-sample", UINT(spans_sample), "100", 0, 100, "%",
     "How many of the transactions are traced that came without a traceparent. One that came with it says so "
     "itself."},
    {"http-connections", UINT(http_connections), "4096", 1, 100000, NULL, "HTTP connections open at once."},
    {"http-idle-s", UINT(http_idle_s), "75", 1, 86400, "s",
     "Close an HTTP connection after this long without a request."},
    {"http-read-s", UINT(http_read_s), "20", 1, 3600, "s",
     "Longest time an HTTP request, or a frame of the native protocol, may take to arrive."},
    {"http-body-mb", UINT(http_body_mb), "256", 8, 1 << 20, "MiB",
     "Largest total size of the bodies of HTTP requests and of what GETs answer in memory, and likewise of "
     "native requests. Beyond it large ones get 503, or their native connection is closed."},
    {"rpc-connections", UINT(rpc_connections), "1024", 1, 100000, NULL, "Native connections open at once."},
    {"rpc-inflight", UINT(rpc_inflight), "16384", 1, 1 << 20, NULL,
     "Native requests in progress on one connection. Beyond it the node stops reading from the connection."},
    {"client-requests-per-s", UINT(client_requests_per_s), "0", 0, 1000000, NULL,
     "Requests a second that one client address may make, HTTP and native together. Beyond it requests get "
     "429. 0: no limit."},
    {"client-connections", UINT(client_connections), "0", 0, 100000, NULL,
     "Connections that one client address may have open, HTTP and native together. 0: no limit."},
    {"client-body-mb", UINT(client_body_mb), "0", 0, 1 << 20, "MiB",
     "Largest total size of the request bodies of one client address in memory. Beyond it large requests get "
     "429. 0: no limit but http-body-mb."},
    {"client-exempt", LIST(client_exempt), NULL, 0, 0, "address",
     "An address, or a range like 10.0.0.0/8, that the limits for clients do not count: a proxy's. May be "
     "given several times; default 127.0.0.0/8 and ::1."},
    {"identity-requests-per-s", UINT(identity_requests_per_s), "0", 0, 1000000, NULL,
     "Requests a second that one identity may make on this node, whatever its addresses. Beyond it requests "
     "get 429. 0: no limit."},
    {"identity-inflight", UINT(identity_inflight), "0", 0, 100000, NULL,
     "HTTP requests of one identity in progress at once, event streams among them. Beyond it requests get "
     "429. 0: no limit."},
    {"identity-body-mb", UINT(identity_body_mb), "0", 0, 1 << 20, "MiB",
     "Largest total size of the HTTP request bodies of one identity in memory. Beyond it large requests get "
     "429. 0: no limit but http-body-mb."},
    {"dtm-http", LISTENERS(dtm_http), NULL, 0, 0, "host:port",
     "Further address to serve HTTP on, for clients of DTM (they expect port 36789); may be given several "
     "times."},
    {"dtm-grpc", LISTENERS(dtm_grpc), NULL, 0, 0, "host:port",
     "Address to serve gRPC on, for clients of DTM (they expect port 36790); may be given several times."},
    {"dtm-namespace", TEXT(dtm_namespace), NULL, 0, 0, NULL,
     "Namespace of transactions that clients of DTM begin, because they cannot name one; default none."},
    {"dtm-retry-interval-s", UINT(dtm_retry_interval_s), "10", 1, 86400, "s",
     "Clients of DTM: wait before a failed call is first repeated, when they set none."},
    {"dtm-retry-cap-s", UINT(dtm_retry_cap_s), "300", 1, 86400, "s",
     "Clients of DTM: longest wait between repeated calls, unless the first wait is longer."},
    {"dtm-timeout-to-fail-s", UINT(dtm_timeout_to_fail_s), "35", 1, 2592000, "s",
     "Clients of DTM: time after which a tcc or xa is rolled back and the sender of a msg is asked, when "
     "they set none."},
    {"dtm-request-timeout-s", UINT(dtm_request_timeout_s), "3", 1, 600, "s",
     "Clients of DTM: time limit of a call, when they set none."},
    {"seata", LISTENERS(seata), NULL, 0, 0, "host:port",
     "Address to serve clients of Seata on (they expect port 8091); may be given several times."},
    {"seata-advertise", TEXT(seata_advertise), NULL, 0, 0, "host:port",
     "Address of this node as clients of Seata know it, which stands in the xids they get; default the one "
     "they reached."},
    {"seata-login-file", TEXT(seata_login_file), NULL, 0, 0, "file",
     "File with a line 'ACCESS-KEY TOKEN' for each access key that clients of Seata log in with; the token "
     "is their secret key."},
    {"dtm-environment", FLAG(dtm_environment), NULL, 0, 0, NULL,
     "Take options that are set nowhere else from the environment under DTM's names "
     "(docs/how-to/migrate-from-dtm.md lists "
     "them)."},
    {"log-format", TEXT(log_format), "json", 0, 0, "json|text", "Format of the log on standard error."},
    {"log-level", TEXT(log_level), "info", 0, 0, "debug|info|warning|error", "Lowest level that is logged."},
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

static const char *kind_hint(const struct option_def *o)
{
    return o->unit != NULL ? o->unit : o->kind == OPTION_UINT ? "number" : "text";
}

void config_help(FILE *out)
{
    fprintf(
        out,
        "assentd: one node of a replicated transaction coordinator and clock service\n\n"
        "  assentd --id 1 --data DIR --cluster 1=HOST:PORT,2=HOST:PORT,3=HOST:PORT --insecure [option...]\n"
        "  assentd recover --help      make a node the only voter after the majority was lost for good\n"
        "  assentd restore --help      build a new cluster's data directory from a back-up\n"
        "  assentd manual              this table as the manual holds it\n\n"
        "Each option may also stand in the environment (ASSENT_HTTP_IDLE_S for --http-idle-s) or in the\n"
        "YAML file of --config (http-idle-s: 30).  A flag wins over the environment, that over the "
        "file.\n\n");
    for (uint32_t i = 0; i < config_options_n; i++) {
        const struct option_def *o = &config_options[i];
        char left[64];
        snprintf(left, sizeof left, "--%s%s%s", o->name, o->kind == OPTION_BOOL ? "" : " ",
                 o->kind == OPTION_BOOL ? "" : kind_hint(o));
        fprintf(out, "  %-38s %s", left, o->sentence);
        if (o->absent != NULL)
            fprintf(out, " [%s]", o->absent);
        fputc('\n', out);
    }
    fprintf(out, "  %-38s %s\n  %-38s %s\n", "--help", "Print this.", "--version", "Print the version.");
}

void config_manual(FILE *out)
{
    fprintf(out, "| option | value | default | meaning |\n|---|---|---|---|\n");
    for (uint32_t i = 0; i < config_options_n; i++) {
        const struct option_def *o = &config_options[i];
        fprintf(out, "| `%s` | ", o->name);
        if (o->kind == OPTION_UINT)
            fprintf(out, "%llu to %llu%s%s", (unsigned long long)o->min, (unsigned long long)o->max,
                    o->unit ? " " : "", o->unit ? o->unit : "");
        else
            for (const char *c = o->kind == OPTION_BOOL ? "true or false" : kind_hint(o); *c != 0; c++)
                fprintf(out, *c == '|' ? " or " : "%c", *c);
        fprintf(out, " | %s | %s |\n", o->absent ? o->absent : "", o->sentence);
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
