/* The end of a process, and of one that could not start. */
#include <assert.h>
#include <stdlib.h>
#include <unistd.h>

#include "node/api/dtm/dtm.h"
#include "node/api/dtm/dtm_registry.h"
#include "node/api/grpc/grpc.h"
#include "node/api/http/http.h"
#include "node/api/http/request_http.h"
#include "node/api/http/stream.h"
#include "node/api/rpc/rpc.h"
#include "node/api/seata/seata.h"
#include "node/archive/writer.h"
#include "node/databases/databases.h"
#include "node/executor/executor.h"
#include "node/executor/transport/networks.h"
#include "node/leader/archived_ends.h"
#include "node/leader/checks/proposal.h"
#include "node/leader/checks/throttle.h"
#include "node/leader/development/development.h"
#include "node/leader/forward.h"
#include "node/leader/manager_call.h"
#include "node/leader/orphans.h"
#include "node/leader/outbox/relay.h"
#include "node/leader/reads/read_gate.h"
#include "node/leader/reads/tso_service.h"
#include "node/leader/resources/failover_check.h"
#include "node/leader/resources/pruning.h"
#include "node/leader/resources/resource_call.h"
#include "node/node_private.h"
#include "node/replica/comparison.h"
#include "node/seal/seal.h"
#include "node/security/access/access.h"
#include "node/security/certificates.h"
#include "node/security/clients.h"
#include "node/telemetry/alert.h"
#include "node/telemetry/outcomes.h"
#include "node/telemetry/spans.h"
#include "node/telemetry/utilization.h"

#define STOP_POLL_MS 10
#define REPLIES_MS   1000 /* for requests under way, when calls to participants took all of `drain-ms` */
#define BIT(n)       (1u << (n))

static const uint8_t node_next[NODE_STATE_NR] = {
    [NODE_RUNNING] = BIT(NODE_HANDING_OVER),
    [NODE_HANDING_OVER] = BIT(NODE_DRAINING),
    [NODE_DRAINING] = BIT(NODE_CLOSING),
    [NODE_CLOSING] = BIT(NODE_CLOSED),
};

static void move(struct node *node, enum node_state to)
{
    assert(node_next[node->state] & BIT(to));
    node->state = to;
}

static void free_parts(struct node *node)
{
    free(node->requests);
    node->requests = NULL;
    networks_close(node->networks);
    seal_close(node->seal);
    node->networks = NULL;
    node->seal = NULL;
}

static void stop_poll(struct node *node);

static void on_stop_timer(uv_timer_t *timer)
{
    stop_poll(timer->data);
}

static void on_transfer(struct raftlog_member *req, int status, const char *detail)
{
    struct node *node = req->data;
    node->transfer_pending = false;
    log_write(&node->logger, LOG_INFO, "leadership_handed_over", "status=%s detail=%s",
              assent_error_name(status), detail != NULL ? detail : "");
}

/* Calls under way are cut off from here on: the next leader makes them again. */
static void hand_over(struct node *node)
{
    struct raftlog_status status;
    orphans_role(node->orphans, false);
    pruning_set_role(node->pruning, false);
    failover_checks_set_role(node->failover_checks, false);
    archived_ends_set_role(node->archived_ends, false);
    relay_set_role(node->relay, false);
    archive_writer_set_role(node->archive_writer, false);
    node->calls_ending = false;
    node->handed_over_ms = uv_now(node->loop);
    if (node->executor != NULL)
        executor_stop(node->executor);
    if (node->brokers != NULL)
        brokers_stop_publishing(node->brokers);
    raftlog_status(node->log, &status);
    if (status.role == RAFTLOG_LEADER && status.servers_n > 1) {
        node->transfer.data = node;
        node->transfer_pending =
            raftlog_member(node->log, &node->transfer, RAFTLOG_TRANSFER, 0, NULL, on_transfer) == ASSENT_OK;
    }
}

/* Nobody new is served from here on. */
static void shut_doors(struct node *node)
{
    node->leaving = false;
    move(node, NODE_HANDING_OVER);
    http_quiesce(node->http);
    rpc_quiesce(node->rpc);
    seata_quiesce(node->seata);
    grpc_quiesce(node->grpc);
    streams_shutdown(node->streams);
    node->stop_started_ms = uv_now(node->loop);
    node->calls_ending = node->executor != NULL && !executor_drained(node->executor);
    if (node->calls_ending)
        executor_drain(node->executor);
    else
        hand_over(node);
    uv_timer_start(&node->stop_timer, on_stop_timer, STOP_POLL_MS, STOP_POLL_MS);
}

static void on_left(uv_timer_t *timer)
{
    shut_doors(timer->data);
}

void node_stop(struct node *node)
{
    const uint64_t delay_ms = node->config->stop_delay_ms;
    if (node_stops(node))
        return;
    if (delay_ms == 0) {
        log_write(&node->logger, LOG_INFO, "stopping", "%s", "");
        shut_doors(node);
        return;
    }
    log_write(&node->logger, LOG_INFO, "stopping", "serves_ms=%llu", (unsigned long long)delay_ms);
    node->leaving = true;
    uv_timer_start(&node->stop_timer, on_left, delay_ms, 0);
}

static void forget(void *data)
{
    (void)data;
}

/* Fail the requests that wait for admission, a database or a broker, and close the connections. */
static void close_databases(struct node *node)
{
    throttle_close(node->throttle);
    orphans_close(node->orphans);
    pruning_close(node->pruning);
    failover_checks_set_role(node->failover_checks, false);
    archived_ends_close(node->archived_ends);
    relay_close(node->relay);
    archive_writer_close(node->archive_writer);
    archive_reader_stop(&node->requests->archive);
    resource_calls_fail(node, ASSENT_SHUTDOWN);
    proposal_close_registry(node->proposals);
    manager_calls_close(node->manager_calls);
    node->manager_calls = NULL;
    if (node->databases != NULL)
        databases_close(node->databases, forget, NULL);
    node->databases = NULL;
    if (node->brokers != NULL)
        brokers_close(node->brokers);
    node->brokers = NULL;
}

static void close_certificates(struct node *node)
{
    if (node->certificates != NULL)
        certificates_close(node->certificates);
    node->certificates = NULL;
}

/* What asks, and what the loop calls.  The handles end with its next turn. */
static void close_handles(struct node *node)
{
    requests_close(node->requests);
    arguments_close(&node->http_requests->arguments);
    tso_service_close(node->tso);
    upgrade_close(&node->upgrade);
    comparison_close(node->comparison);
    utilization_close(node->utilization);
    seal_watch_close(&node->seal_watch);
    access_stop(node->access);
    turns_close(&node->turns);
    uv_close((uv_handle_t *)&node->turn, NULL);
    uv_close((uv_handle_t *)&node->awake, NULL);
    uv_close((uv_handle_t *)&node->due_timer, NULL);
    uv_close((uv_handle_t *)&node->keep_timer, NULL);
    uv_close((uv_handle_t *)&node->stop_timer, NULL);
}

static void on_log_closed(void *data)
{
    struct node *node = data;
    node->log = NULL;
    development_close(node->development);
    node->development = NULL;
    close_databases(node);
    read_gate_turn(node->reads); /* who waits is told */
    forward_abandon(node->forward, true);
    tso_service_fail(node->tso, ASSENT_SHUTDOWN);
    read_gate_turn(node->reads);
    requests_shutdown(node->requests);
    http_close(node->http);
    node->http = NULL;
    streams_close(node->streams);
    rpc_close(node->rpc);
    node->rpc = NULL;
    seata_close(node->seata);
    node->seata = NULL;
    grpc_close(node->grpc);
    node->grpc = NULL;
    close_certificates(node);
    close_handles(node);
    move(node, NODE_CLOSED);
}

static void close_log(void *data)
{
    struct node *node = data;
    node->executor = NULL;
    raftlog_close(node->log, on_log_closed, node);
}

/* One step further when its time has come. */
static void stop_poll(struct node *node)
{
    uint64_t now_ms = uv_now(node->loop), waited_ms = now_ms - node->stop_started_ms;
    uint64_t drain_ms = node->config->drain_ms, replies_ms = drain_ms < REPLIES_MS ? drain_ms : REPLIES_MS;
    bool late = waited_ms >= drain_ms;
    if (node->calls_ending) {
        if (!late && !executor_drained(node->executor))
            return;
        hand_over(node);
    }
    uint64_t handing_ms = now_ms - node->handed_over_ms;
    /* clients of Seata do not ask again when a connection closes: the next leader does what they wait for */
    const bool answered = seata_busy(node->seata) == 0 || handing_ms >= replies_ms;
    if (node->state == NODE_HANDING_OVER && answered &&
        (!node->transfer_pending || handing_ms >= 3 * node->config->election_ms)) {
        move(node, NODE_DRAINING);
        requests_wake(node->requests); /* held ones are refused now */
    }
    bool idle = http_busy(node->http) == 0 && rpc_busy(node->rpc) == 0 && grpc_busy(node->grpc) == 0 &&
                seata_busy(node->seata) == 0 && node->forward->jobs == 0 &&
                !dtm_registry_is_busy(node->dtm_registry);
    if (node->state == NODE_DRAINING && (idle || (late && handing_ms >= replies_ms))) {
        move(node, NODE_CLOSING);
        uv_timer_stop(&node->stop_timer);
        uv_timer_stop(&node->due_timer);
        uv_timer_stop(&node->keep_timer);
        dtm_registry_close(node->dtm_registry);
        node->dtm_registry = NULL;
        alerts_close(node->alerts);
        spans_close(node->spans);
        outcomes_close(node->outcomes);
        if (node->executor != NULL)
            executor_close(node->executor, close_log, node);
        else
            close_log(node);
    }
}

void node_close(struct node *node)
{
    assert(node->state == NODE_CLOSED);
    sm_close(node->sm, true);
    dtm_close(node->dtm);
    event_watches_close(&node->watches);
    events_close(&node->events);
    clients_close(node->clients);
    forward_close(node->forward);
    read_gate_close(node->reads);
    access_close(node->access);
    pthread_mutex_destroy(&node->sm_mutex);
    free_parts(node);
    codec_arena_close(&node->answers);
    free(node->batch);
    close(node->lock_fd);
    log_write(&node->logger, LOG_INFO, "stopped", "%s", "");
}

void node_unwind(struct node *node)
{
    dtm_registry_close(node->dtm_registry);
    alerts_close(node->alerts);
    spans_close(node->spans);
    outcomes_close(node->outcomes);
    if (node->executor != NULL)
        executor_close(node->executor, forget, NULL);
    if (node->log != NULL)
        raftlog_close(node->log, forget, NULL);
    close_databases(node);
    if (node->http != NULL)
        http_close(node->http);
    if (node->rpc != NULL)
        rpc_close(node->rpc);
    if (node->seata != NULL)
        seata_close(node->seata);
    if (node->grpc != NULL)
        grpc_close(node->grpc);
    close_certificates(node);
    streams_close(node->streams);
    close_handles(node);
    uv_run(node->loop, UV_RUN_DEFAULT);
    clients_close(node->clients);
    forward_close(node->forward);
    read_gate_close(node->reads);
    if (node->sm != NULL) {
        sm_close(node->sm, true);
        dtm_close(node->dtm);
        event_watches_close(&node->watches);
        events_close(&node->events);
    }
    access_close(node->access);
    if (node->lock_fd >= 0)
        close(node->lock_fd);
    pthread_mutex_destroy(&node->sm_mutex);
    free_parts(node);
    codec_arena_close(&node->answers);
}
