/* Where raftlog, the executor and the state machine meet: what each calls when it has something
 * for the others. */
#include "node/node_app.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "common/codec/bytes.h"
#include "common/codec/conceal.h"
#include "common/codec/text.h"
#include "node/api/http/stream.h"
#include "node/capacity.h"
#include "node/exhaustion.h"
#include "node/leader/development/development.h"
#include "node/leader/forward.h"
#include "node/leader/manager_call.h"
#include "node/leader/resources/binder.h"
#include "node/replica/cluster.h"
#include "node/replica/comparison.h"
#include "node/replica/node_time.h"
#include "node/replica/rebuild.h"
#include "node/telemetry/outcomes.h"
#include "node/telemetry/spans.h"
#include "node/telemetry/utilization.h"
#include "statemachine/archive.h"
#include "statemachine/disk_space.h"
#include "statemachine/outbox.h"

/* With less room left, a failed write is told as what it most likely is. */
#define FULL_BYTES (1024ull * 1024)
/* One call of apply ends after this time.  It waits up to twice as long for the end of a log entry. */
#define APPLY_NS UINT64_C(5000000)
/* What Seata's own server allows for a second phase. */
#define SEATA_TIMEOUT_MS 15000

/* ---- what raftlog calls ---- */

/* The tag of generated xids is the raft cluster id: the one number all replicas share, joiners
 * too, that two clusters of one name do not.  It is agreed before any entry arrives, so no
 * replica applies without it. */
static void app_cluster(void *data, uint64_t cluster_id)
{
    struct node *node = data;
    const uint64_t owner = rebuild_claim_state(node->config->data, cluster_id, node->applied_index == 0);
    if (owner != 0 && owner != cluster_id) {
        log_write(
            &node->logger, LOG_ERROR, "broken",
            "reason=\"the folder state belongs to cluster %016llx, but the log to cluster %016llx: delete "
            "that folder, and the next start rebuilds it\"",
            (unsigned long long)owner, (unsigned long long)cluster_id);
        _exit(NODE_EXIT_BROKEN);
    }
    sm_set_cluster_tag(node->sm, cluster_id);
    node->tagged = true;
}

void node_app_restored(struct node *node)
{
    uint64_t applied = sm_applied_index(node->sm);
    if (applied <= node->applied_index)
        return;
    node->applied_index = applied;
    node->applied_end = (struct event_id){sm_event_end(node->sm), UINT32_MAX};
    events_gap(&node->events, applied);
    events_begin_after(&node->events, node->applied_end);
}

static bool is_apply_overdue(void *data, bool ends_entry)
{
    const uint64_t *started_ns = data;
    return uv_hrtime() - *started_ns >= (ends_entry ? APPLY_NS : 2 * APPLY_NS);
}

static uint32_t app_apply(void *data, struct raftlog_command *commands, uint32_t n, uint64_t index)
{
    struct node *node = data;
    assert(node->tagged);
    node_app_restored(node);
    if (n > node->batch_capacity) {
        struct sm_command *batch = realloc(node->batch, n * sizeof *batch);
        if (batch == NULL)
            abort();
        node->batch = batch;
        node->batch_capacity = n;
    }
    for (uint32_t i = 0; i < n; i++) {
        node->batch[i] = (struct sm_command){.index = commands[i].index,
                                             .slot = commands[i].slot,
                                             .time_us = commands[i].time_us,
                                             .wall_us = commands[i].wall_us,
                                             .command = commands[i].command,
                                             .awaited = commands[i].awaited};
    }
    uint64_t started_ns = uv_hrtime();
    n = sm_apply_some(node->sm, node->batch, n, index, is_apply_overdue, &started_ns);
    for (uint32_t i = 0; i < n; i++)
        commands[i].result = node->batch[i].result;
    node->applied_index = sm_applied_index(node->sm);
    node->applied_end = (struct event_id){sm_event_end(node->sm), UINT32_MAX};
    node->events.foreign = sm_get_foreign_events(node->sm);
    if (node->log == NULL)
        return n; /* still opening */
    for (uint32_t i = 0; i < n; i++)
        namespace_load_count(&node->utilization->namespaces, commands[i].command);
    upgrade_applied(&node->upgrade);
    room_look(node);
    node_arm_due(node);
    if (events_pending(&node->events) || event_watches_are_woken(&node->watches))
        node_wake(node);
    if (node->executor != NULL)
        executor_kick(node->executor);
    return n;
}

static void *app_pin(void *data, uint64_t index)
{
    struct node *node = data;
    assert(sm_applied_index(node->sm) == index);
    return sm_pin(node->sm);
}

static int app_dump(void *data, void *pin, const char *path, struct raftlog_snapshot *out)
{
    struct node *node = data;
    if (path == NULL) {
        sm_unpin(node->sm, pin);
        return ASSENT_OK;
    }
    return sm_dump(node->sm, pin, path, &out->size, &out->digest);
}

static int app_restore(void *data, const struct raftlog_snapshot *snapshot)
{
    struct node *node = data;
    char err[512] = "";
    pthread_mutex_lock(&node->sm_mutex);
    int status = snapshot->size > 0 ? sm_restore(node->sm, snapshot->path, err, sizeof err)
                                    : sm_restore_checkpoint(node->sm, snapshot->path, err, sizeof err);
    if (status == ASSENT_OK && sm_applied_index(node->sm) != snapshot->index) {
        status = ASSENT_CORRUPT;
        snprintf(err, sizeof err, "it holds the state of another index");
    }
    pthread_mutex_unlock(&node->sm_mutex);
    log_write(&node->logger, status == ASSENT_OK ? LOG_INFO : LOG_ERROR, "snapshot_restored",
              "index=%llu size=%llu status=%s reason=%s", (unsigned long long)snapshot->index,
              (unsigned long long)snapshot->size, assent_error_name(status), err);
    char cause[512];
    if (status != ASSENT_OK && exhaustion_explain(err, cause, sizeof cause))
        node_app_state_broken(node, err); /* the log would take the snapshot for damaged */
    return status;
}

/* The files count too, so that the value falls only once a compaction has freed their space. */
static uint64_t app_state_bytes(void *data)
{
    const struct node *node = data;
    return MAX(sm_space(node->sm).used, sm_measure_files(node->sm));
}

/* A state on another file system takes nothing from the log's, but makes it count as full with its own. */
static uint64_t app_reserve_space(void *data, uint64_t log_bytes)
{
    const struct node *node = data;
    char dir[1024];
    struct stat log_info, state_info;
    struct statvfs fs;
    snprintf(dir, sizeof dir, "%s/state", node->config->data);
    if (stat(node->config->data, &log_info) != 0 || stat(dir, &state_info) != 0 ||
        log_info.st_dev == state_info.st_dev)
        return sm_reserve_space(node->sm, log_bytes);
    const uint64_t needed = sm_reserve_space(node->sm, log_bytes);
    const bool full = statvfs(dir, &fs) == 0 && (uint64_t)fs.f_bavail * fs.f_frsize < needed;
    return full ? INT64_MAX : log_bytes;
}

static bool app_is_behind(void *data)
{
    const struct node *node = data;
    return sm_is_behind(node->sm);
}

static bool app_has_waiters(void *data)
{
    const struct node *node = data;
    return node->watches.n + node->watches.expected > 0 || node->streams->open > 0;
}

static bool app_prefers_checkpoint(void *data)
{
    const struct node *node = data;
    return node->can_link_state && sm_prefers_checkpoint(node->sm);
}

static void app_hold(void *data)
{
    const struct node *node = data;
    sm_hold(node->sm);
}

static int app_write_checkpoint(void *data, const char *path)
{
    const struct node *node = data;
    return sm_write_checkpoint(node->sm, path);
}

/* Whoever follows events learns of the gap now, not with the next entry. */
static void app_restored(void *data, uint64_t index)
{
    struct node *node = data;
    assert(sm_applied_index(node->sm) == index);
    node_app_restored(node);
    upgrade_applied(&node->upgrade);
    raftlog_time_from(node->log, sm_time_us(node->sm));
    node_arm_due(node);
    node_wake(node);
}

/* All nodes were down, and this is the first to lead again.  Does the time since the newest entry count? */
static void count_outage(struct node *node)
{
    int64_t away_us = node_now_us() - sm_wall_us(node->sm), time_us = sm_time_us(node->sm) + away_us;
    bool counts = node->config->count_outages || sm_counts_outages(node->sm);
    if (counts && sm_time_us(node->sm) != 0 && time_us > node_elapsed_us(node))
        raftlog_time_from(node->log, time_us);
}

static void app_role(void *data, enum raftlog_role role, uint64_t term, uint64_t leader, bool ready)
{
    static const char *const names[] = {"follower", "candidate", "leader", "stopped"};
    struct node *node = data;
    node->role = role;
    node->term = term;
    node->leader = leader;
    node->ready = ready;
    node->role_changed = true;
    log_write(&node->logger, LOG_INFO, "role", "role=%s term=%llu leader=%llu ready=%d", names[role],
              (unsigned long long)term, (unsigned long long)leader, ready);
    if (role == RAFTLOG_LEADER && ready && !node->settled)
        count_outage(node);
    if (role == RAFTLOG_LEADER && ready && !node->settled && node->config->development) /* it may have skipped */
        raftlog_set_wall_lead(node->log, MAX(sm_wall_us(node->sm) - node_now_us(), 0));
    if (role == RAFTLOG_LEADER ? ready : leader != 0)
        node->settled = true;
    upgrade_role(&node->upgrade);
    node_wake(node);
}

static void app_post(void *data, uint64_t from, struct assent_bytes message)
{
    struct node *node = data;
    if (!comparison_receive(node->comparison, from, message))
        forward_receive(node->forward, from, message);
}

static void app_event(void *data, int level, const char *event, const char *details)
{
    struct node *node = data;
    log_write(&node->logger, (enum log_level)level, event, "%s", details);
}

/* The replica cannot go on.  The next start continues from what the store has flushed. */
static void app_broken(void *data, const char *reason)
{
    struct node *node = data;
    char cause[512];
    log_write(&node->logger, LOG_ERROR, "broken", "reason=%s",
              exhaustion_explain(reason, cause, sizeof cause) ? cause : reason);
    _exit(NODE_EXIT_BROKEN);
}

void node_app_state_broken(void *data, const char *sentence)
{
    struct node *node = data;
    struct statvfs fs;
    char reason[512];
    bool full = statvfs(node->config->data, &fs) == 0 && (uint64_t)fs.f_bavail * fs.f_frsize < FULL_BYTES;
    snprintf(reason, sizeof reason, "%s%s", sentence,
             full ? "; the disk is full: free some space, then start this node again" : "");
    app_broken(node, reason);
}

struct raftlog_app node_app(struct node *node)
{
    return (struct raftlog_app){.data = node,
                                .apply = app_apply,
                                .pin = app_pin,
                                .dump = app_dump,
                                .restore = app_restore,
                                .restored = app_restored,
                                .is_behind = app_is_behind,
                                .has_waiters = app_has_waiters,
                                .reserve_space = app_reserve_space,
                                .prefers_checkpoint = app_prefers_checkpoint,
                                .hold = app_hold,
                                .write_checkpoint = app_write_checkpoint,
                                .state_bytes = app_state_bytes,
                                .role = app_role,
                                .post = app_post,
                                .event = app_event,
                                .broken = app_broken,
                                .cluster = app_cluster};
}

/* ---- what the executor calls ---- */

/* A command with reports of the executor's on its way into the log. */
struct report {
    struct raftlog_propose propose;
    struct node *node;
    void *ticket;
};

static void on_report(struct raftlog_propose *propose, int status, struct assent_bytes bytes)
{
    struct report *report = propose->data;
    struct codec_arena *arena = &report->node->answers;
    struct result result = {.code = status};
    if (status == ASSENT_OK && !result_decode(arena, bytes, &result))
        result.code = ASSENT_MALFORMED;
    uint64_t counted = result.code == ASSENT_OK ? codec_as_uint(codec_get(result.data, "counted")) : 0;
    executor_reported(report->node->executor, report->ticket, result.code, counted);
    free(report);
}

static int report_propose(void *data, struct assent_bytes command, void *ticket)
{
    struct node *node = data;
    struct report *report = malloc(sizeof *report);
    if (report == NULL)
        return ASSENT_NOMEM;
    *report = (struct report){.propose.data = report, .node = node, .ticket = ticket};
    int status = upgrade_check(&node->upgrade, command);
    if (status == ASSENT_OK)
        status = raftlog_propose(node->log, &report->propose, command, on_report);
    if (status != ASSENT_OK)
        free(report);
    return status;
}

static void report_failed(void *data, const struct executor_failure *f)
{
    struct node *node = data;
    struct assent_bytes ns, xid = scoped_name(f->xid, &ns);
    log_write(&node->logger, f->ongoing ? LOG_DEBUG : LOG_WARNING,
              f->ongoing ? "branch_call_ongoing" : "branch_call_failed",
              "txn=%.*s ?ns=%.*s branch=%.*s op=%s attempt=%u err=%.*s", (int)xid.size,
              (const char *)xid.base, (int)ns.size, (const char *)ns.base, (int)f->branch.size,
              (const char *)f->branch.base, f->op, f->attempt,
              (int)text_cut(conceal_response(bytes_of(f->error)), LOG_LINE_BYTES_MAX / 2).size, f->error);
}

static void fault_simulated(void *data, const struct executor_fault *f)
{
    struct node *node = data;
    struct assent_bytes ns, xid = scoped_name(f->xid, &ns);
    log_write(&node->logger, LOG_WARNING, "fault_simulated",
              "txn=%.*s ?ns=%.*s branch=%.*s op=%s fault=%s rule=%u", (int)xid.size, (const char *)xid.base,
              (int)ns.size, (const char *)ns.base, (int)f->branch.size, (const char *)f->branch.base, f->op,
              f->fault, f->rule + 1);
    if (f->crash)
        _Exit(NODE_EXIT_SIMULATED); /* as a power cut would */
}

static const char *get_mark(void *data)
{
    return cluster_get_mark(data);
}

static int64_t elapsed_us(void *data)
{
    return node_elapsed_us(data);
}

static int64_t wall_us(void *data)
{
    (void)data;
    return node_now_us();
}

static void heuristic_found(void *data, const struct executor_failure *f)
{
    struct node *node = data;
    struct assent_bytes ns, xid = scoped_name(f->xid, &ns);
    log_write(&node->logger, LOG_ERROR, "heuristic_outcome", "txn=%.*s ?ns=%.*s branch=%.*s op=%s err=%s",
              (int)xid.size, (const char *)xid.base, (int)ns.size, (const char *)ns.base, (int)f->branch.size,
              (const char *)f->branch.base, f->op, f->error);
}

static void call_ended(void *data, const struct executor_called *call)
{
    struct node *node = data;
    spans_called(node->spans, call);
}

static void count_call(void *data, struct assent_bytes xid, struct assent_bytes business_type,
                       struct assent_bytes host, enum sm_outcome outcome, int64_t took_us)
{
    struct node *node = data;
    struct breakdown_labels labels = {.business_type = business_type, .detail = host};
    (void)scoped_name(xid, &labels.ns);
    outcomes_count_call(node->outcomes, labels, outcome, took_us);
}

static void record_message(void *data, const struct sm_work *work)
{
    const struct node *node = data;
    development_record_message(node->development, work);
}

static void *manager_start(void *data, const struct sm_work *work, uint32_t timeout_ms,
                           executor_manager_cb cb, void *call)
{
    struct node *node = data;
    return manager_call_start(node->manager_calls, work, timeout_ms, cb, call);
}

static void manager_drop(void *data, void *request)
{
    (void)data;
    manager_call_drop(request);
}

struct caller_config node_app_caller(const struct node *node)
{
    const struct config *c = node->config;
    return (struct caller_config){.ca_file = c->tls_ca_file,
                                  .cert_file = c->tls_call_cert_file,
                                  .key_file = c->tls_call_key_file,
                                  .networks = node->networks,
                                  .insecure = c->branch_insecure};
}

struct executor_config node_app_executor(struct node *node)
{
    const struct config *c = node->config;
    return (struct executor_config){
        .loop = node->loop,
        .sm = node->sm,
        .in_flight_max = (uint32_t)c->branch_calls,
        .per_host_max = (uint32_t)c->branch_calls_per_host,
        .capacity = capacity_compute(c, capacity_read_limits(), &node->logger),
        .timeout_ms = (uint32_t)c->branch_timeout_ms,
        .manager_timeout_ms = SEATA_TIMEOUT_MS,
        .breaker_failures = (uint32_t)c->branch_breaker_failures,
        .breaker_open_ms = (uint32_t)c->branch_breaker_open_ms,
        .ca_file = c->tls_ca_file,
        .cert_file = c->tls_call_cert_file,
        .key_file = c->tls_call_key_file,
        .networks = node->networks,
        .verify_nobody = c->branch_insecure,
        .discovery = {c->call_etcd.item, c->call_etcd.n, c->call_etcd_login_file, c->call_etcd_prefix},
        .simulated = fault_simulated,
        .report_lazy_ms = (uint32_t)c->branch_report_lazy_ms,
        .data = node,
        .propose = report_propose,
        .databases = node->databases,
        .brokers = node->brokers,
        .publish = brokers_publish,
        .drop_publication = brokers_drop,
        .manager_call = manager_start,
        .manager_drop = manager_drop,
        .seal = node->seal,
        .failed = report_failed,
        .heuristic = heuristic_found,
        .called = c->spans_url != NULL ? call_ended : NULL,
        .count_call = count_call,
        .sending = c->development ? record_message : NULL,
        .get_mark = get_mark,
        .span_sample = (uint32_t)c->spans_sample,
        .now_us = elapsed_us,
        .wall_us = wall_us};
}

/* ---- what the databases ask for ---- */

static bool resource_of(void *data, struct assent_bytes name, struct sm_resource *out)
{
    struct node *node = data;
    if (!node_sm_enter(node))
        return false;
    bool found = sm_resource(node->sm, name, out);
    node_sm_leave(node);
    return found;
}

static uint64_t tag_of(void *data)
{
    struct node *node = data;
    if (!node_sm_enter(node))
        return 0;
    uint64_t tag = sm_resources_tag(node->sm);
    node_sm_leave(node);
    return tag;
}

static void list_statements(void *data, struct assent_bytes resource, sm_statement_cb cb, void *cb_data)
{
    struct node *node = data;
    if (!node_sm_enter(node))
        return;
    sm_resource_statements(node->sm, resource, cb, cb_data);
    node_sm_leave(node);
}

static bool has_outbox_or_archive(void *data, struct assent_bytes resource)
{
    struct node *node = data;
    struct sm_archive archive;
    struct sm_outbox outbox = {};
    if (!node_sm_enter(node))
        return false;
    bool found = sm_archive_load(node->sm, &archive) && bytes_equal(archive.resource, resource);
    while (!found && sm_outbox_next(node->sm, &outbox))
        found = bytes_equal(bytes_of(outbox.resource), resource);
    node_sm_leave(node);
    return found;
}

static bool is_isolated(void *data)
{
    return node_is_isolated(data);
}

struct databases_config node_app_databases(struct node *node)
{
    return (struct databases_config){.loop = node->loop,
                                     .ca_file = node->config->tls_ca_file,
                                     .redacts = node->seal != NULL,
                                     .data = node,
                                     .resource = resource_of,
                                     .tag = tag_of,
                                     .is_isolated = is_isolated,
                                     .statements = list_statements,
                                     .load_binding = binder_load,
                                     .bind = binder_report,
                                     .has_branches = binder_has_branches,
                                     .has_outbox_or_archive = has_outbox_or_archive};
}
