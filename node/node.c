/* The process: one loop thread that owns the log, the state, the doors and the time.
 *
 * What callbacks of raftlog, sockets and timers find is queued where it belongs; the end of
 * each turn of the loop (on_turn) then does it for all at once: one resume of HTTP, one
 * confirmed read, one message per peer, one write per native connection. */
#include "node/node.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/call/signature.h"
#include "common/codec/bytes.h"
#include "node/api/dtm/dtm.h"
#include "node/api/dtm/dtm_registry.h"
#include "node/api/grpc/grpc.h"
#include "node/api/http/http.h"
#include "node/api/http/request_http.h"
#include "node/api/http/stream.h"
#include "node/api/rpc/rpc.h"
#include "node/api/seata/managers.h"
#include "node/api/seata/seata.h"
#include "node/archive/writer.h"
#include "node/base/address.h"
#include "node/config/secrets.h"
#include "node/config/variables.h"
#include "node/databases/databases.h"
#include "node/executor/executor.h"
#include "node/executor/simulate.h"
#include "node/executor/transport/networks.h"
#include "node/leader/archived_ends.h"
#include "node/leader/checks/throttle.h"
#include "node/leader/development/development.h"
#include "node/leader/forward.h"
#include "node/leader/manager_call.h"
#include "node/leader/orphans.h"
#include "node/leader/propose.h"
#include "node/leader/reads/read_gate.h"
#include "node/leader/reads/tso_service.h"
#include "node/leader/resources/failover_check.h"
#include "node/leader/resources/pruning.h"
#include "node/metrics.h"
#include "node/node_app.h"
#include "node/node_private.h"
#include "node/outbox_message.h"
#include "node/replica/comparison.h"
#include "node/replica/development_files.h"
#include "node/replica/node_time.h"
#include "node/replica/rebuild.h"
#include "node/replica/restore_files.h"
#include "node/seal/seal.h"
#include "node/security/access/access.h"
#include "node/security/certificates.h"
#include "node/security/clients.h"
#include "node/telemetry/alert.h"
#include "node/telemetry/outcomes.h"
#include "node/telemetry/spans.h"
#include "node/telemetry/utilization.h"

#define MIB (1024ull * 1024)
#define GIB (1024ull * MIB)

/* What node.h points to, in one piece of memory. */
struct parts {
    struct requests requests; /* the first: it is what is freed */
    struct http_requests http_requests;
    struct read_gate reads;
    struct tso_service tso;
    struct forward forward;
    struct dtm dtm;
    struct streams streams;
    struct alerts alerts;
    struct spans spans;
    struct orphans orphans;
    struct pruning pruning;
    struct failover_checks failover_checks;
    struct archived_ends archived_ends;
    struct relay relay;
    struct archive_writer archive_writer;
    struct outcomes outcomes;
    struct comparison comparison;
    struct proposal_registry proposals;
    struct throttle throttle;
    struct utilization utilization;
};

static void make_parts(struct node *node)
{
    struct parts *parts = calloc(1, sizeof *parts);
    if (parts == NULL)
        abort();
    node->requests = &parts->requests;
    node->http_requests = &parts->http_requests;
    node->reads = &parts->reads;
    node->tso = &parts->tso;
    node->forward = &parts->forward;
    node->dtm = &parts->dtm;
    node->streams = &parts->streams;
    node->alerts = &parts->alerts;
    node->spans = &parts->spans;
    node->orphans = &parts->orphans;
    node->pruning = &parts->pruning;
    node->failover_checks = &parts->failover_checks;
    node->archived_ends = &parts->archived_ends;
    node->relay = &parts->relay;
    node->archive_writer = &parts->archive_writer;
    node->outcomes = &parts->outcomes;
    node->comparison = &parts->comparison;
    node->proposals = &parts->proposals;
    node->throttle = &parts->throttle;
    node->utilization = &parts->utilization;
}

/* ---- adverts ---- */

static void make_advert(struct node *node)
{
    const struct config *c = node->config;
    char http[256], rpc[256], seata[256];
    address_advertise(c->http_advertise, c->host, http_address(node->http), http, sizeof http);
    address_advertise(c->rpc_advertise, c->host, rpc_address(node->rpc), rpc, sizeof rpc);
    snprintf(node->advert, sizeof node->advert, "name=%s\nhttp=%s\nrpc=%s\nversion=%s\n%s", c->name, http,
             rpc, NODE_VERSION, c->insecure ? "insecure=true\n" : "");
    if (c->seata.n > 0) {
        const size_t size = strlen(node->advert);
        address_advertise(c->seata_advertise, c->host, seata_address_at(node->seata, 0), seata, sizeof seata);
        snprintf(node->advert + size, sizeof node->advert - size, "seata=%s\n", seata);
    }
}

/* ---- the end of a turn ---- */

/* Everybody who works only for or with a leader learns of the change; outside raftlog's
 * callback, so that they may call it. */
static void tell_role(struct node *node)
{
    node->role_changed = false;
    tso_service_role(node->tso);
    if (node->leader != 0 && node->term != node->settled_term) {
        node->settled_term = node->term;
        forward_abandon(node->forward, false);
    }
    if (raftlog_removed(node->log)) /* nobody answers who is no member */
        forward_abandon(node->forward, true);
    if (node->calls_ending && node->role != RAFTLOG_LEADER)
        executor_stop(node->executor);
    const bool calls = node->role == RAFTLOG_LEADER && node->ready && !upgrade_holds_calls(&node->upgrade) &&
                       !node_is_isolated(node);
    if (node->executor != NULL && node->state == NODE_RUNNING) {
        databases_set_role(node->databases, calls, calls ? sm_time_us(node->sm) : 0);
        if (calls)
            executor_start(node->executor);
        else
            executor_stop(node->executor);
        if (!calls)
            brokers_stop_publishing(node->brokers);
    }
    orphans_role(node->orphans, calls && node->state == NODE_RUNNING);
    pruning_set_role(node->pruning, calls && node->state == NODE_RUNNING);
    failover_checks_set_role(node->failover_checks, calls && node->state == NODE_RUNNING);
    archived_ends_set_role(node->archived_ends, calls && node->state == NODE_RUNNING);
    relay_set_role(node->relay, calls && node->state == NODE_RUNNING);
    archive_writer_set_role(node->archive_writer, calls && node->state == NODE_RUNNING);
    requests_wake(node->requests);
}

static void tell_limits(struct node *node)
{
    struct clients_news news;
    if (node->clients != NULL && clients_news(node->clients, uv_now(node->loop), &news))
        log_write(&node->logger, LOG_WARNING, "limit_reached", "count=%llu client=%s option=%s",
                  (unsigned long long)news.count, news.client, news.option);
}

static void on_turn(uv_check_t *check)
{
    struct node *node = check->data;
    if (!node->awake_wanted)
        return;
    node->awake_wanted = false;
    if (node->role_changed) {
        tell_role(node);
        node_arm_due(node);
    }
    if (node->http != NULL)
        http_turn(node->http);
    tso_service_turn(node->tso);
    events_turn(&node->events);
    event_watches_turn(&node->watches);
    streams_turn(node->streams);
    tell_limits(node);
    read_gate_turn(node->reads);
    if (node->log != NULL)
        forward_turn(node->forward);
    if (node->rpc != NULL)
        rpc_turn(node->rpc);
    if (node->seata != NULL)
        seata_turn(node->seata);
    if (node->grpc != NULL)
        grpc_turn(node->grpc);
    if (!node->awake_wanted)
        uv_idle_stop(&node->awake);
}

/* ---- opening ---- */

/* One process per data directory, before anything in it is touched: opening the state replaces files. */
static int lock_directory(struct node *node, char *err, size_t err_size)
{
    char path[1024];
    const char *dir = node->config->data;
    if (mkdir(dir, 0750) != 0 && errno != EEXIST) {
        snprintf(err, err_size, "cannot make the data directory %.300s: %s", dir, strerror(errno));
        return ASSENT_IO;
    }
    snprintf(path, sizeof path, "%s/assentd.lock", dir);
    node->lock_fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0640);
    if (node->lock_fd < 0) {
        snprintf(err, err_size, "cannot write in the data directory %.300s: %s", dir, strerror(errno));
        return ASSENT_IO;
    }
    if (flock(node->lock_fd, LOCK_EX | LOCK_NB) != 0) {
        snprintf(err, err_size, "the data directory %.300s is in use by another assentd", dir);
        return ASSENT_BUSY;
    }
    return ASSENT_OK;
}

/* A state that was not kept is no loss: snapshot and log give it again.  Only a disk that
 * changes bits is something to look at. */
static void tell_rebuild(struct node *node)
{
    const char *reason = sm_rebuild_reason(node->sm, &node->state_damaged);
    if (reason != NULL)
        log_write(&node->logger, node->state_damaged ? LOG_WARNING : LOG_INFO, "state_rebuilt",
                  "from=\"snapshot and log\" reason=\"%s\"", reason);
}

static int report_rebuild_error(const struct node *node, int error, char *err, size_t err_size)
{
    if (error == 0)
        return ASSENT_OK;
    snprintf(err, err_size, "cannot rebuild the diverged replica in %.300s: %s", node->config->data,
             strerror(error));
    return ASSENT_IO;
}

static int open_state(struct node *node, char *err, size_t err_size)
{
    char dir[1024];
    sm_on_broken(node_app_state_broken, node);
    snprintf(dir, sizeof dir, "%s/state", node->config->data);
    if (mkdir(dir, 0750) != 0 && errno != EEXIST) {
        snprintf(err, err_size, "cannot make %.300s: %s", dir, strerror(errno));
        return ASSENT_IO;
    }
    struct sm_config config = {.dir = dir,
                               .map_bytes = node->config->state_map_gb * GIB,
                               .memory_bytes = node->config->state_memory_mb * MIB};
    int status = sm_open(&node->sm, &config, err, err_size);
    if (status == ASSENT_OK) {
        tell_rebuild(node);
        room_look(node);
        node->applied_index = sm_applied_index(node->sm);
        node->applied_end = (struct event_id){sm_event_end(node->sm), UINT32_MAX};
        events_init(&node->events, node->config->events_kept, node->applied_index);
        events_begin_after(&node->events, node->applied_end);
        event_watches_init(&node->watches, &node->events);
        outcomes_open(node->outcomes, node);
        sm_on_event(node->sm, events_record, &node->events);
        sm_on_lock_wait_end(node->sm, event_watches_wake, &node->watches);
        dtm_init(node->dtm, node);
    }
    return status;
}

/* A checkpoint consists of hard links, which cannot cross file systems. */
static bool can_link_state(const struct node *node)
{
    char from[1024], to[1024];
    snprintf(from, sizeof from, "%s/state/live.mdb", node->config->data);
    snprintf(to, sizeof to, "%s/snapshots/link", node->config->data);
    const bool linked = link(from, to) == 0 || errno == EEXIST;
    (void)unlink(to);
    return linked;
}

/* A node that has diverged joins without --join, and so may lack --peer-name. */
static void accept_initial_members(struct node *node, struct raftlog_config *config)
{
    uint16_t port;
    config->tls_names = node->initial_names;
    config->tls_names_n = 0;
    for (uint32_t i = 0; i < config->servers_n; i++)
        if (address_split(config->servers[i].address, node->initial_hosts[i], sizeof node->initial_hosts[i],
                          &port))
            node->initial_names[config->tls_names_n++] = node->initial_hosts[i];
}

static int open_log(struct node *node, bool diverged, char *err, size_t err_size)
{
    const struct config *c = node->config;
    struct raftlog_config config;
    raftlog_config_init(&config);
    config.id = c->id;
    config.dir = c->data;
    config.listen = c->raft_listen;
    config.advertise = c->raft_advertise;
    config.cluster_name = c->cluster_name;
    config.servers = c->servers;
    config.servers_n = c->servers_n;
    config.join = c->join || diverged;
    config.heartbeat_ms = (uint32_t)c->heartbeat_ms;
    config.election_ms = (uint32_t)c->election_ms;
    config.inflight_entries = (uint32_t)c->inflight_entries;
    config.snapshot_log_bytes = c->snapshot_log_mb * MIB;
    config.snapshot_log_entries = c->snapshot_log_entries;
    config.snapshot_trailing = (uint32_t)c->snapshot_trailing;
    config.snapshot_chunk_bytes = c->snapshot_chunk_kb * 1024;
    config.disk_map_bytes = c->log_map_gb * GIB;
    config.disk_presize_bytes = c->log_presize_mb * MIB;
    config.max_skew_us = (int64_t)c->max_skew_ms * 1000;
    config.queue_bytes_max = c->queue_mb * MIB;
    config.min_free_bytes = c->min_free_mb * MIB;
    config.applied = node->applied_index;
    config.level_oldest = LEVEL_OLDEST;
    config.level_newest = LEVEL_NEWEST;
    config.peer_level_min = LEVEL_PREVIOUS_RELEASE;
    config.level = node->applied_index == 0 ? 0 : sm_level(node->sm);
    config.advert = bytes_of(node->advert);
    if (node->certificates != NULL)
        config.tls = certificates_of_links(node->certificates);
    config.tls_names = c->peer_name.item;
    config.tls_names_n = c->peer_name.n;
    if (diverged && c->peer_name.n == 0)
        accept_initial_members(node, &config);
    config.tls_only = strcmp(c->peer_tls, "required") == 0;
    struct raftlog_app app = node_app(node);
    int status = raftlog_open(&node->log, node->loop, &config, &app, err, err_size);
    if (status != ASSENT_OK)
        node->log = NULL;
    else
        node_app_restored(node);
    if (status == ASSENT_OK) {
        sm_remove_predecessor(node->sm);
        node->can_link_state = can_link_state(node);
        upgrade_applied(&node->upgrade);
        raftlog_time_from(node->log, sm_time_us(node->sm));
    }
    return status;
}

static int open_databases(struct node *node)
{
    struct databases_config config = node_app_databases(node);
    static const struct manager_ops managers = {managers_call, managers_drop, managers_take, managers_number};
    int status = manager_calls_open(&node->manager_calls, node, &managers);
    return status == ASSENT_OK ? databases_open(&node->databases, &config) : status;
}

static int open_executor(struct node *node, char *err, size_t err_size)
{
    const struct config *c = node->config;
    if (!networks_open(&node->networks, c->call_allow.item, c->call_allow.n, c->call_deny.item,
                       c->call_deny.n, err, err_size) ||
        !networks_set_proxy(node->networks, c->call_proxy, c->call_proxy_bypass.item, c->call_proxy_bypass.n,
                            err, err_size))
        return ASSENT_INVALID;
    node->brokers = node_open_brokers(node);
    struct executor_config config = node_app_executor(node);
    if (!signature_open(&config.keys, c->branch_secret.item, c->branch_secret.n, err, err_size))
        return ASSENT_INVALID;
    if (!simulate_open(&config.simulate, c->simulate.item, c->simulate.n, c->simulate_seed, err, err_size)) {
        signature_close(config.keys);
        return ASSENT_INVALID;
    }
    if (c->simulate.n > 0)
        log_write(&node->logger, LOG_WARNING, "faults_will_be_simulated", "rules=%u seed=%llu", c->simulate.n,
                  (unsigned long long)c->simulate_seed);
    if (c->branch_insecure)
        log_write(&node->logger, LOG_WARNING, "branch_certificates_not_verified", "%s", "");
    return executor_open(&node->executor, &config);
}

static void init(struct node *node, uv_loop_t *loop, const struct config *config)
{
    memset(node, 0, sizeof *node);
    make_parts(node);
    node->loop = loop;
    node->config = config;
    node->lock_fd = -1;
    node->due_us = INT64_MAX;
    node->started_ms = uv_now(loop);
    node->logger = (struct log){.fd = STDERR_FILENO,
                                .json = strcmp(config->log_format, "json") == 0,
                                .level = (enum log_level)log_level_by_name(config->log_level),
                                .node = config->id};
    pthread_mutex_init(&node->sm_mutex, NULL);
    codec_arena_init(&node->answers);
    uv_check_init(loop, &node->turn);
    uv_idle_init(loop, &node->awake);
    uv_timer_init(loop, &node->due_timer);
    uv_timer_init(loop, &node->keep_timer);
    uv_timer_init(loop, &node->stop_timer);
    turns_open(&node->turns, loop, &node->logger);
    node->turn.data = node->awake.data = node->due_timer.data = node->stop_timer.data = node;
    node->keep_timer.data = node;
    uv_check_start(&node->turn, on_turn); /* before the log starts its own: uv calls the last one first */
    read_gate_init(node->reads, node);
    static const struct request_door *const doors[] = {&dtm_door, NULL};
    node->http_requests->doors = doors;
    node->http_requests->pages = (struct local_pages){metrics_page, dtm_openapi};
    arguments_init(&node->http_requests->arguments);
    requests_init(node->requests, node);
    streams_init(node->streams, node);
    forward_init(node->forward, node);
    tso_service_init(node->tso, node);
    proposal_init_registry(node->proposals, propose_checks);
    throttle_init(node->throttle, node);
    utilization_init(node->utilization, node, http_read_busy_ns);
    orphans_init(node->orphans, node);
    pruning_init(node->pruning, node);
    failover_checks_init(node->failover_checks, node);
    archived_ends_init(node->archived_ends, node);
    relay_init(node->relay, node, outbox_message_encode);
    archive_writer_init(node->archive_writer, node);
    upgrade_init(&node->upgrade, node);
    comparison_start(node->comparison, node);
}

static const struct request_door *const grpc_doors[] = {&dtm_grpc_door, NULL};

int node_open(struct node *node, uv_loop_t *loop, const struct config *config, char *err, size_t err_size)
{
    init(node, loop, config);
    err[0] = 0;
    secrets_look(config, &node->logger);
    if (!config->development)
        variables_log_unknown(environ, &node->logger);
    restore_files_read_digest(config->data, node->restored_digest);
    bool diverged = false;
    int status = restore_files_check_finished(config->data, err, err_size);
    if (status == ASSENT_OK && !config->development)
        status = development_files_check_absent(config->data, err, err_size);
    if (status == ASSENT_OK)
        status = lock_directory(node, err, err_size);
    if (status == ASSENT_OK)
        status = report_rebuild_error(node, rebuild_begin(config->data, &diverged), err, err_size);
    if (status == ASSENT_OK && config->tls_cert_file != NULL)
        status = certificates_open(&node->certificates, node, err, err_size);
    if (status == ASSENT_OK)
        status = access_open(&node->access, node, err, err_size);
    if (status == ASSENT_OK)
        access_watch(node->access);
    if (status == ASSENT_OK)
        status = clients_open(&node->clients, config, err, err_size);
    if (status == ASSENT_OK)
        status = seal_watch_open(&node->seal_watch, node, err, err_size);
    if (status == ASSENT_OK)
        status = http_open(&node->http, node, err, err_size);
    if (status == ASSENT_OK)
        status = rpc_open(&node->rpc, node, err, err_size);
    if (status == ASSENT_OK)
        status = grpc_open(&node->grpc, node, grpc_doors, err, err_size);
    if (status == ASSENT_OK)
        status = seata_open(&node->seata, node, err, err_size);
    if (status == ASSENT_OK)
        status = open_state(node, err, err_size);
    if (status == ASSENT_OK)
        status = open_databases(node);
    if (status == ASSENT_OK) {
        make_advert(node);
        status = open_executor(node, err, err_size);
    }
    const struct caller_config caller = node_app_caller(node);
    if (status == ASSENT_OK)
        status = alerts_open(node->alerts, node, &caller);
    if (status == ASSENT_OK)
        status = spans_open(node->spans, node, &caller);
    if (status == ASSENT_OK)
        status = seata_open_nacos(node->seata, &caller, err, err_size);
    if (status == ASSENT_OK)
        status = dtm_registry_open(&node->dtm_registry, node, grpc_address_at(node->grpc, 0), &caller, err,
                                   err_size);
    if (status == ASSENT_OK)
        status = open_log(node, diverged, err, err_size);
    if (status == ASSENT_OK && diverged) {
        node->state_damaged = true;
        log_write(&node->logger, LOG_WARNING, "state_rebuilt", "from=\"the leader\" reason=\"%s\"",
                  "the state differed from that of the majority; its files stay in the folders 'diverged'");
        status = report_rebuild_error(node, rebuild_finish(config->data), err, err_size);
    }
    if (status == ASSENT_OK)
        status = http_serve(node->http, err, err_size);
    if (status != ASSENT_OK) {
        if (err[0] == 0)
            snprintf(err, err_size, "%s", assent_error_sentence(status));
        node_unwind(node);
        return status;
    }
    if (config->development)
        node->development = development_open(node);
    rpc_serve(node->rpc);
    seata_serve(node->seata);
    grpc_serve(node->grpc);
    node_keep_time(node);
    log_write(&node->logger, LOG_INFO, "started", "version=%s name=%s data=%s raft=%s applied=%llu",
              NODE_VERSION, config->name, config->data, config->raft_listen,
              (unsigned long long)node->applied_index);
    node_wake(node);
    return ASSENT_OK;
}
