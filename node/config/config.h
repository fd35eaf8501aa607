/* What one node is told at its start: one table of options drives flags, environment, file,
 * help and manual.
 *
 * Precedence: flag, then ASSENT_<NAME> in the environment, then the YAML file of --config, then
 * (with --dtm-environment) what DTM calls it in the environment, then the default.  An unknown
 * flag or file key is an error with a sentence. */
#ifndef NODE_CONFIG_H
#define NODE_CONFIG_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#include "raftlog/raftlog.h"

#define CONFIG_LISTENERS_MAX 8
#define CONFIG_LIST_MAX      64 /* values of a list that is not one of listeners */
#define CONFIG_ERROR_BYTES   512

/* What an address serves; docs/operate/tls.md#listeners says which paths each has. */
enum config_serves {
    SERVES_PUBLIC = 1,   /* applications, and reading */
    SERVES_OPERATOR = 2, /* what operators do */
    SERVES_METRICS = 4,
    SERVES_DTM = 8, /* clients of DTM */
};

struct config_list {
    char *item[CONFIG_LIST_MAX]; /* of listeners: host:port alone */
    uint32_t n;
    uint8_t serves[CONFIG_LISTENERS_MAX]; /* of listeners: bits of enum config_serves; 0: not said */
};

/* The value of an option that was not given, where 0 has a meaning of its own. */
#define CONFIG_AUTOMATIC UINT64_MAX

/* Built once in main.c, then const.  Strings are owned by the struct; NULL: not given. */
struct config {
    char *config, *name, *data, *cluster, *cluster_name, *raft_listen, *raft_advertise;
    struct config_list http, rpc, http_origin;
    char *host, *http_advertise, *rpc_advertise, *log_format, *log_level;
    bool insecure, join, count_outages;
    bool development; /* no option: `assentd dev` sets it */
    struct config_list branch_secret, simulate;
    struct config_list call_allow, call_deny, call_proxy_bypass;
    char *call_proxy;
    struct config_list call_etcd;
    char *call_etcd_login_file, *call_etcd_prefix;
    char *tls_ca_file, *tls_call_cert_file, *tls_call_key_file;
    char *tls_cert_file, *tls_key_file, *tls_client_ca_file, *tls_priority;
    char *peer_tls, *peer_ca_file, *rpc_tls; /* the modes: off, both, required */
    struct config_list peer_name;
    char *admin_token_file;
    struct config_list jwt_key_file, jwt_secret_file, jwt_audience;
    char *jwt_issuer, *jwt_roles_claim;
    char *seal_key_file;
    bool branch_insecure, allow_simulated_faults;
    uint64_t branch_calls, branch_calls_per_host, branch_timeout_ms;
    uint64_t branch_breaker_failures, branch_breaker_open_ms, simulate_seed;
    uint64_t orphan_after_ms;
    uint64_t id;
    uint64_t heartbeat_ms, election_ms, inflight_entries, max_skew_ms;
    uint64_t snapshot_log_mb, snapshot_log_entries, snapshot_trailing, snapshot_chunk_kb;
    uint64_t log_map_gb, log_presize_mb, state_map_gb, state_memory_mb, queue_mb, min_free_mb;
    uint64_t hold_ms, request_timeout_ms, stop_delay_ms, drain_ms;
    uint64_t branch_report_lazy_ms;
    char *alert_url;
    uint64_t alert_after;
    char *spans_url;
    uint64_t spans_sample;
    uint64_t events_kept, event_streams, event_heartbeat_ms;
    struct config_list dtm_http, dtm_grpc;
    char *dtm_namespace, *dtm_register, *dtm_advertise;
    struct config_list seata;
    char *seata_advertise, *seata_login_file;
    struct config_list seata_nacos;
    char *seata_nacos_namespace, *seata_nacos_group, *seata_nacos_service, *seata_nacos_cluster;
    char *seata_nacos_login_file;
    uint64_t seata_undo_days;
    bool dtm_environment;
    uint64_t dtm_retry_interval_s, dtm_retry_cap_s, dtm_timeout_to_fail_s, dtm_request_timeout_s;
    uint64_t http_threads; /* or CONFIG_AUTOMATIC */
    uint64_t http_connections, http_idle_s, http_read_s, http_body_mb, rpc_connections, rpc_inflight;
    uint64_t client_requests_per_s, client_connections, client_body_mb;
    struct config_list client_exempt;
    uint64_t identity_requests_per_s, identity_inflight, identity_body_mb;
    struct raftlog_server servers[ASSENT_NODES_MAX]; /* --cluster taken apart */
    uint32_t servers_n;
};

enum config_answer {
    CONFIG_RUN,     /* `config` is complete */
    CONFIG_HELP,    /* --help was asked for */
    CONFIG_VERSION, /* --version was asked for */
    CONFIG_ERROR    /* `err` says what is wrong and what to do */
};

/* Read everything.  `env` is environ's shape.  After any answer config_close() frees what
 * is there. */
enum config_answer config_load(struct config *config, int argc, char **argv, char **env, char *err,
                               size_t err_size);
void config_close(struct config *config);

/* Names of the options that differ, separated by commas; what does not fit is left out.  Of two complete
 * ones. */
void config_differences(const struct config *a, const struct config *b, char *out, size_t size);

/* The text of --help, and the table of docs/reference/options.md. */
void config_help(FILE *out);
void config_manual(FILE *out);

#endif /* NODE_CONFIG_H */
