/* The page that Prometheus reads.
 *
 * Names are written here without "assent_", which every line gets when it is printed: to find
 * the source of assent_log_reads_total, search for log_reads_total. */
#include "node/metrics.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "node/api/dtm/dtm.h"
#include "node/api/grpc/grpc.h"
#include "node/api/http/http.h"
#include "node/api/http/request_http.h"
#include "node/api/http/stream.h"
#include "node/api/rpc/rpc.h"
#include "node/api/seata/seata.h"
#include "node/archive/writer.h"
#include "node/databases/databases.h"
#include "node/executor/executor.h"
#include "node/executor/simulate.h"
#include "node/leader/checks/throttle.h"
#include "node/leader/forward.h"
#include "node/leader/orphans.h"
#include "node/leader/outbox/relay.h"
#include "node/leader/reads/tso_service.h"
#include "node/node.h"
#include "node/replica/comparison.h"
#include "node/security/access/access.h"
#include "node/security/clients.h"
#include "node/telemetry/alert.h"
#include "node/telemetry/outcomes.h"
#include "node/telemetry/quota_metrics.h"
#include "node/telemetry/spans.h"
#include "node/telemetry/utilization.h"
#include "statemachine/backlog.h"

/* ---- lines ---- */

static void head(struct text *out, const char *name, const char *type, const char *help)
{
    text_printf(out, "# HELP assent_%s %s\n# TYPE assent_%s %s\n", name, help, name, type);
}

static void single(struct text *out, const char *name, const char *type, const char *help, uint64_t value)
{
    head(out, name, type, help);
    text_printf(out, "assent_%s %llu\n", name, (unsigned long long)value);
}

static void counter(struct text *out, const char *name, const char *help, uint64_t value)
{
    single(out, name, "counter", help, value);
}

static void gauge(struct text *out, const char *name, const char *help, uint64_t value)
{
    single(out, name, "gauge", help, value);
}

/* Label values: backslash, quote and newline are escaped. */
static void label(struct text *out, struct assent_bytes value)
{
    for (size_t i = 0; i < value.size; i++) {
        char c = (char)value.base[i];
        if (c == '\\' || c == '"')
            text_char(out, '\\');
        if (c == '\n')
            text_cstr(out, "\\n");
        else
            text_char(out, c);
    }
}

/* Buckets in struct raftlog_histogram count events by the smallest bound that holds them. */
void metrics_histogram(struct text *out, const char *name, const char *labels,
                       const struct raftlog_histogram *h)
{
    uint64_t below = 0;
    const char *comma = *labels ? "," : "";
    for (uint32_t i = 0; i + 1 < RAFTLOG_BUCKETS; i++) {
        below += h->bucket[i];
        text_printf(out, "assent_%s_bucket{%s%sle=\"%g\"} %llu\n", name, labels, comma,
                    raftlog_bucket_us[i] / 1e6, (unsigned long long)below);
    }
    text_printf(out, "assent_%s_bucket{%s%sle=\"+Inf\"} %llu\n", name, labels, comma,
                (unsigned long long)h->count);
    const char *open = *labels ? "{" : "", *close = *labels ? "}" : "";
    text_printf(out, "assent_%s_sum%s%s%s %.6f\n", name, open, labels, close, (double)h->sum_us / 1e6);
    text_printf(out, "assent_%s_count%s%s%s %llu\n", name, open, labels, close, (unsigned long long)h->count);
}

static void histogram(struct text *out, const char *name, const char *help, const struct raftlog_histogram *h)
{
    head(out, name, "histogram", help);
    metrics_histogram(out, name, "", h);
}

/* ---- parts ---- */

static void put_raft(struct node *node, struct text *out)
{
    static const char *const roles[] = {"follower", "candidate", "leader", "stopped"};
    struct raftlog_status s;
    raftlog_status(node->log, &s);
    head(out, "raft_role", "gauge", "1 for the current role of this node.");
    for (int i = RAFTLOG_FOLLOWER; i <= RAFTLOG_STOPPED; i++)
        text_printf(out, "assent_raft_role{role=\"%s\"} %d\n", roles[i], (int)s.role == i);
    gauge(out, "feature_level", "Feature level of the cluster.", node->upgrade.holds);
    gauge(out, "feature_level_newest", "Newest feature level this node supports.", LEVEL_NEWEST);
    gauge(out, "raft_ready", "1 when this node is the leader and serves requests.", s.ready);
    gauge(out, "raft_term", "Current term.", s.term);
    gauge(out, "raft_leader_id", "Id of the known leader; 0 if there is none.", s.leader);
    gauge(out, "raft_first_index", "Oldest entry in the log.", s.first_index);
    gauge(out, "raft_last_index", "Newest entry in the log.", s.last_index);
    gauge(out, "raft_stored_index", "Newest durable entry.", s.stored_index);
    gauge(out, "raft_commit_index", "Newest committed entry.", s.commit_index);
    gauge(out, "raft_applied_index", "Newest applied entry.", s.applied_index);
    gauge(out, "raft_snapshot_index", "Last entry of the newest snapshot.", s.snapshot_index);
    gauge(out, "raft_snapshot_bytes", "Size of the newest snapshot, or of the state if that is a checkpoint.",
          s.snapshot_size);
    gauge(out, "raft_snapshot_failures", "Consecutive failed snapshots.", s.snapshot_failures);
    gauge(out, "raft_memory_bytes", "Size of the retained log entries; snapshots reduce it.", s.memory_bytes);
    gauge(out, "raft_memory_limit_bytes",
          "Retained size at which new entries are refused while snapshots fail; otherwise the limit is four "
          "times this.",
          s.memory_limit);
    gauge(out, "raft_resident_bytes", "Size of the retained log entries that are in memory.",
          s.resident_bytes);
    gauge(out, "disk_free_bytes", "Free space on the file system of the data directory.", s.free_bytes);
    gauge(out, "disk_reserve_bytes", "Free space below which commands are refused; at least min-free-mb.",
          s.reserve_bytes);
    gauge(out, "disk_stalled", "1 while a write of the log has not completed for seconds.",
          s.disk_stalled_ms > 0);
    gauge(out, "raft_no_space", "1 when the disk has less free space than its reserve.", s.no_space);
    gauge(out, "raft_installing", "1 while a snapshot is being installed.", s.installing);
    gauge(out, "raft_queued_bytes", "Size of the queued and uncommitted commands.", s.queued_bytes);
    head(out, "clock_leader_ahead_seconds", "gauge",
         "Clock skew: the leader's latest timestamp minus this node's clock.");
    text_printf(out, "assent_clock_leader_ahead_seconds %.6f\n", (double)s.leader_ahead_us / 1e6);
    head(out, "raft_peer_lag_entries", "gauge", "Replication lag of a peer; reported by the leader only.");
    struct raftlog_peer p;
    for (uint32_t i = 0; s.role == RAFTLOG_LEADER && raftlog_member_at(node->log, i, &p); i++)
        text_printf(
            out, "assent_raft_peer_lag_entries{peer=\"%llu\"} %llu\n", (unsigned long long)p.id,
            (unsigned long long)(p.self || p.match_index > s.last_index ? 0 : s.last_index - p.match_index));
    head(out, "raft_peer_connected", "gauge", "1 when the peer is connected.");
    for (uint32_t i = 0; raftlog_member_at(node->log, i, &p); i++)
        text_printf(out, "assent_raft_peer_connected{peer=\"%llu\"} %d\n", (unsigned long long)p.id,
                    p.self || p.connected);
}

static void put_log(struct node *node, struct text *out)
{
    const struct raftlog_metrics *m = raftlog_metrics(node->log);
    histogram(out, "log_disk_commit_seconds", "Duration of a group commit, including its fsync.",
              &m->disk_commit);
    histogram(out, "log_quorum_commit_seconds", "Time from proposal to apply, on the leader.",
              &m->quorum_commit);
    histogram(out, "log_read_round_seconds", "Duration of the leadership checks for linearizable reads.",
              &m->read_round);
    counter(out, "log_entries_appended_total", "Entries written.", m->entries_appended);
    counter(out, "log_entries_recalled_total", "Entries read from disk for lagging followers.",
            m->entries_recalled);
    counter(out, "log_bytes_appended_total", "Bytes written.", m->bytes_appended);
    counter(out, "disk_stalls_total", "Writes of the log that did not complete for seconds.", m->disk_stalls);
    counter(out, "log_disk_commits_total", "Group commits.", m->disk_commits);
    head(out, "apply_paused_seconds_total", "counter",
         "Time in which the store was behind and nothing was applied.");
    text_printf(out, "assent_apply_paused_seconds_total %.3f\n", (double)m->apply_paused_ms / 1000);
    gauge(out, "admission_waiting", "New transactions that wait because the leader is overloaded.",
          node->throttle->waiting);
    head(out, "admission_wait_seconds_total", "counter",
         "Time that new transactions have waited for admission.");
    text_printf(out, "assent_admission_wait_seconds_total %.3f\n", (double)node->throttle->waited_ms / 1000);
    counter(out, "admission_refused_total", "New transactions refused because the leader was overloaded.",
            node->throttle->refused);
    counter(out, "log_commands_proposed_total", "Commands proposed here.", m->commands_proposed);
    counter(out, "log_commands_applied_total", "Commands applied here.", m->commands_applied);
    counter(out, "log_reads_total", "Linearizable reads.", m->reads);
    counter(out, "log_read_rounds_total", "Leadership checks for linearizable reads.", m->read_rounds);
    counter(out, "raft_elections_started_total", "Elections this node started.", m->elections_started);
    counter(out, "raft_leader_changes_total", "Changes of the known leader.", m->leader_changes);
    counter(out, "raft_messages_sent_total", "Messages to peers.", m->messages_sent);
    counter(out, "raft_messages_received_total", "Messages from peers.", m->messages_received);
    counter(out, "raft_messages_refused_total", "Peer messages rejected as foreign, stale or malformed.",
            m->messages_refused);
    counter(out, "raft_bytes_sent_total", "Bytes to peers.", m->bytes_sent);
    counter(out, "raft_bytes_received_total", "Bytes from peers.", m->bytes_received);
    counter(out, "raft_snapshots_taken_total", "Snapshots taken.", m->snapshots_taken);
    counter(out, "raft_snapshot_bytes_written_total", "Size of all snapshots taken.",
            m->snapshot_bytes_written);
    counter(out, "raft_snapshots_failed_total", "Snapshots that could not be taken.", m->snapshots_failed);
    counter(out, "raft_snapshots_installed_total", "Snapshots installed.", m->snapshots_installed);
    counter(out, "raft_snapshot_chunks_sent_total", "Snapshot chunks sent.", m->snapshot_chunks_sent);
    counter(out, "raft_entries_refused_skew_total",
            "Entries from a leader whose clock is ahead by more than max-skew-ms; they are still accepted.",
            m->entries_refused_skew);
    head(out, "raft_guard_total", "counter", "Times a workaround for libraft took effect.");
    for (size_t i = 1; i < sizeof m->guard / sizeof m->guard[0]; i++)
        text_printf(out, "assent_raft_guard_total{guard=\"G%zu\"} %llu\n", i,
                    (unsigned long long)m->guard[i]);
}

static void put_state(struct node *node, struct text *out)
{
    if (!node_sm_enter(node))
        return; /* a snapshot is being restored */
    struct sm_metrics m;
    sm_metrics(node->sm, &m);
    counter(out, "apply_commands_total", "Commands applied by the state machine.", m.commands);
    counter(out, "apply_refusals_total", "Commands refused by the state machine.", m.refusals);
    counter(out, "apply_replies_repeated_total", "Retries answered from the stored reply.",
            m.replies_repeated);
    counter(out, "apply_timers_fired_total", "Timers that fired.", m.timers_fired);
    counter(out, "timestamp_events_total", "Timestamp events recorded.", m.timestamp_events);
    counter(out, "clock_conflicts_total",
            "Object writes and synced events that were concurrent with a known update.", m.clock_conflicts);
    gauge(out, "state_bytes", "Size of the state store.", m.store_bytes);
    const struct store_backlog backlog = sm_read_backlog(node->sm);
    gauge(out, "state_unflushed_memtables", "Full memtables of the store; applying pauses at 2.",
          backlog.unflushed_memtables);
    gauge(out, "state_level0_files", "Files in level 0 of the store; applying pauses at 24.",
          backlog.level0_files);
    gauge(out, "state_uncompacted_bytes", "Estimate of what the store's compactions have left to rewrite.",
          backlog.uncompacted_bytes);
    gauge(out, "state_flushes_running", "Flushes of the store that are in progress.", backlog.flushes);
    gauge(out, "state_compactions_running", "Compactions of the store that are in progress.",
          backlog.compactions);
    gauge(out, "state_used_bytes", "Size of the rows in the state store.", node->room.used);
    gauge(out, "state_limit_bytes", "State size at which new transactions are refused (state-map-gb).",
          node->room.limit);
    counter(out, "state_full_refused_total", "Commands refused because the state was full.",
            node->room.refused);
    gauge(out, "state_found_damaged", "1 when the stored state failed its checksum and was rebuilt.",
          node->state_damaged);
    gauge(out, "state_digest_low", "Low 32 bits of the running digest; equal on nodes at one applied index.",
          sm_digest(node->sm) & UINT32_MAX);
    gauge(out, "state_confirmed_index",
          "Newest index at which a majority of the voters had this node's digest.",
          node->comparison->confirmed_index);
    gauge(out, "state_disputed", "1 while the digests of the nodes differ and none has a majority.",
          node->comparison->disputed);
    head(out, "apply_command_total", "counter", "Commands by type.");
    for (uint32_t i = 0; i < sizeof m.command_count / sizeof m.command_count[0]; i++) {
        const struct schema *schema = m.command_count[i] > 0 ? command_schema(i) : NULL;
        if (schema != NULL)
            text_printf(out, "assent_apply_command_total{command=\"%s\"} %llu\n", schema->name,
                        (unsigned long long)m.command_count[i]);
    }
    node_sm_leave(node);
}

/* How many have a status, of all modes. */
static uint64_t in_status(const struct codec_node *counts, const char *status)
{
    uint64_t n = 0;
    for (uint32_t i = 0; i < codec_size(counts); i++) {
        struct assent_bytes name = codec_as_bytes(codec_get(codec_at(counts, i), "status"));
        if (bytes_equal(name, bytes_of(status)))
            n += codec_as_uint(codec_get(codec_at(counts, i), "count"));
    }
    return n;
}

/* What an operator should look at, of all namespaces. */
static void put_attention(const struct codec_node *data, int64_t wall_us, struct text *out)
{
    const struct codec_node *counts = codec_get(data, "counts");
    int64_t oldest_us = codec_as_int(codec_get(data, "oldestUnfinishedUs"));
    int64_t age_us = oldest_us != 0 ? wall_us - oldest_us : 0;
    gauge(out, "transactions_suspended", "Transactions that wait for an operator.",
          in_status(counts, "SUSPENDED"));
    gauge(out, "transactions_stopped", "Retained transactions that an operator has stopped.",
          in_status(counts, "STOPPED"));
    head(out, "transactions_unresolved", "gauge",
         "Transactions that are in doubt, or whose heuristic or unverified outcome has not been reviewed.");
    const struct codec_node *outcomes = codec_get(data, "outcomes");
    for (uint32_t i = 0; i < codec_size(outcomes); i++) {
        const struct assent_bytes name = codec_as_bytes(codec_key_at(outcomes, i));
        text_printf(out, "assent_transactions_unresolved{outcome=\"%.*s\"} %llu\n", (int)name.size,
                    (const char *)name.base, (unsigned long long)codec_as_uint(codec_value_at(outcomes, i)));
    }
    head(out, "transaction_oldest_unfinished_seconds", "gauge",
         "Age of the oldest unfinished transaction; 0 if there is none.");
    text_printf(out, "assent_transaction_oldest_unfinished_seconds %.3f\n",
                age_us > 0 ? (double)age_us / 1e6 : 0);
    gauge(out, "freezes_held", "Locks held, counted once per holder.",
          codec_as_uint(codec_get(data, "freezesHeld")));
    gauge(out, "freezes_waiting", "Lock requests that are waiting.",
          codec_as_uint(codec_get(data, "freezesWaiting")));
    gauge(out, "ordering_keys_blocked", "Ordering keys whose first message is failing, suspended or overdue.",
          codec_as_uint(codec_get(data, "orderingKeysBlocked")));
}

/* The rows of QUERY_TXN_COUNTS: [{mode, status, count}, ...] under "counts". */
static void put_transactions(struct node *node, struct text *out)
{
    struct codec_writer w;
    struct codec_arena arena;
    struct result result;
    struct command_session none = {.kind = SESSION_NONE};
    codec_writer_init(&w);
    codec_arena_init(&arena);
    command_begin(&w, QUERY_TXN_COUNTS, &none, 1);
    codec_bool(&w, true); /* of all namespaces */
    if (node_sm_enter(node)) {
        if (result_decode(&arena, sm_query(node->sm, codec_written(&w)), &result) &&
            result.code == ASSENT_OK) {
            const struct codec_node *counts = codec_get(result.data, "counts");
            gauge(out, "branch_calls_pending", "Participant calls that are planned and not yet completed.",
                  codec_as_uint(codec_get(result.data, "callsPending")));
            head(out, "transactions", "gauge", "Retained transactions by mode and status.");
            for (uint32_t i = 0; i < codec_size(counts); i++) {
                const struct codec_node *row = codec_at(counts, i);
                text_cstr(out, "assent_transactions{mode=\"");
                label(out, codec_as_bytes(codec_get(row, "mode")));
                text_cstr(out, "\",status=\"");
                label(out, codec_as_bytes(codec_get(row, "status")));
                text_printf(out, "\"} %llu\n", (unsigned long long)codec_as_uint(codec_get(row, "count")));
            }
            put_attention(result.data, node_wall_us(node), out);
            head(out, "transaction_overdue_seconds", "gauge",
                 "Longest time for which a transaction's work has been due; planned waits do not count.");
            text_printf(out, "assent_transaction_overdue_seconds %.3f\n",
                        (double)sm_measure_overdue_us(node->sm, node_elapsed_us(node)) / 1e6);
        }
        node_sm_leave(node);
    }
    codec_arena_close(&arena);
    codec_writer_close(&w);
}

static void put_call_histogram(struct text *out, const char *name, const char *help,
                               const uint64_t buckets[EXECUTOR_BUCKETS + 1], uint64_t sum_us)
{
    unsigned long long below = 0;
    head(out, name, "histogram", help);
    for (int i = 0; i < EXECUTOR_BUCKETS; i++) {
        below += buckets[i];
        text_printf(out, "assent_%s_bucket{le=\"%g\"} %llu\n", name, (double)(1u << i) / 1e3, below);
    }
    below += buckets[EXECUTOR_BUCKETS];
    text_printf(out, "assent_%s_bucket{le=\"+Inf\"} %llu\nassent_%s_sum %.6f\nassent_%s_count %llu\n", name,
                below, name, (double)sum_us / 1e6, name, below);
}

static void put_executor(struct node *node, struct text *out)
{
    if (node->executor == NULL)
        return;
    struct executor_metrics m;
    executor_metrics(node->executor, &m);
    uint64_t backlog = m.queued;
    if (node_sm_enter(node)) {
        backlog = executor_count_backlog(node->executor);
        node_sm_leave(node);
    }
    counter(out, "executor_calls_total", "Completed participant calls.", m.calls);
    counter(out, "executor_failures_total", "Participant calls that did not succeed.", m.failures);
    counter(out, "executor_refusals_total", "Participant calls that ended with FAILURE.", m.refusals);
    counter(out, "executor_reports_retried_total", "Call results that had to be proposed again.",
            m.reports_retried);
    counter(out, "executor_report_commands_total", "Commands that carried call results.", m.report_commands);
    gauge(out, "executor_in_flight", "Participant calls in progress.", m.in_flight);
    gauge(out, "executor_queued", "Due calls that have not started.", backlog);
    gauge(out, "executor_overloaded_paths", "Paths whose concurrency is lowered because of overload.",
          m.routes_overloaded);
    gauge(out, "executor_reporting", "Completed calls whose result is not applied yet.", m.reporting);
    head(out, "executor_hosts", "gauge",
         "Hosts with pending calls or recent failures, by circuit breaker state. While breakers of single "
         "paths are open, further series with scope=path count those.");
    text_printf(out,
                "assent_executor_hosts{breaker=\"closed\"} %u\nassent_executor_hosts{breaker=\"open\"} %u\n"
                "assent_executor_hosts{breaker=\"half-open\"} %u\n",
                m.hosts - m.hosts_open - m.hosts_half_open, m.hosts_open - m.paths_open,
                m.hosts_half_open - m.paths_half_open);
    if (m.paths_open + m.paths_half_open > 0)
        text_printf(out,
                    "assent_executor_hosts{breaker=\"open\",scope=\"path\"} %u\n"
                    "assent_executor_hosts{breaker=\"half-open\",scope=\"path\"} %u\n",
                    m.paths_open, m.paths_half_open);
    counter(out, "executor_breaker_opened_total", "Times a circuit breaker opened.", m.breaker_opened);
    head(out, "simulated_faults_total", "counter", "Faults injected by --simulate.");
    for (int i = SIMULATE_NONE + 1; i < SIMULATE_FAULT_NR; i++)
        text_printf(out, "assent_simulated_faults_total{fault=\"%s\"} %llu\n",
                    simulate_fault_name((enum simulate_fault)i), (unsigned long long)m.simulated[i]);
    put_call_histogram(out, "executor_call_seconds", "Duration of participant calls.", m.latency,
                       m.latency_sum_us);
    put_call_histogram(out, "executor_queue_seconds", "Time from when a call was due until it started.",
                       m.delay, m.delay_sum_us);
}

static void put_http(struct node *node, struct text *out)
{
    struct http_metrics h;
    http_metrics(node->http, &h);
    gauge(out, "http_connections", "Open HTTP connections.", h.connections);
    gauge(out, "http_in_flight", "HTTP requests in progress.", h.exchanges);
    counter(out, "http_accepted_total", "HTTP connections accepted.", h.accepted);
    counter(out, "http_refused_total", "HTTP connections refused at the limit.", h.refused);
    counter(out, "http_slow_closed_total", "HTTP connections closed because they were too slow.",
            h.slow_closed);
    counter(out, "http_crowded_out_total", "HTTP requests shed at the limit of connections or http-body-mb.",
            h.crowded_out);
    counter(out, "http_malformed_total", "HTTP requests rejected as ambiguous (request smuggling).",
            h.malformed);
    gauge(out, "http_bodies_bytes", "Memory used by large HTTP request bodies.", h.bodies_bytes);
    if (h.certificate_expires_s != 0)
        gauge(out, "http_certificate_expires_seconds", "Expiry of the HTTPS certificate, as Unix time.",
              (uint64_t)h.certificate_expires_s);
    gauge(out, "http_held", "Requests that wait for a leader.", node->requests->held);
    counter(out, "alerts_sent_total", "Alerts delivered.", node->alerts->sent);
    counter(out, "alerts_failed_total", "Alerts abandoned after the last retry.", node->alerts->failed);
    counter(out, "alerts_dropped_total", "Alerts dropped because the queue was full.", node->alerts->dropped);
    gauge(out, "alerts_queued", "Alerts queued or being sent.", node->alerts->queued);
    counter(out, "spans_sent_total", "Trace spans delivered.", node->spans->sent);
    counter(out, "spans_failed_total", "Trace spans abandoned after the last retry.", node->spans->failed);
    counter(out, "spans_dropped_total", "Trace spans dropped because the queue was full.",
            node->spans->dropped);
    gauge(out, "event_streams", "Open event streams.", node->streams->open);
    counter(out, "event_streams_refused_total", "Event streams refused at the limit.",
            node->streams->refused);
    counter(out, "event_streams_slow_total", "Event streams closed because the reader was too slow.",
            node->streams->overtaken);
    counter(out, "event_gaps_total", "Gaps in the event buffer caused by installing a snapshot.",
            node->events.gaps);
    head(out, "http_requests_total", "counter", "HTTP requests by route and code.");
    for (uint32_t r = 0; r < METRICS_ROUTES_MAX; r++) {
        for (uint32_t c = 0; c < METRICS_CODES; c++) {
            uint64_t n = node->metrics.http[r][c];
            if (n > 0)
                text_printf(
                    out, "assent_http_requests_total{method=\"%s\",route=\"%s%s\",code=\"%d\"} %llu\n",
                    r < routes_n ? routes[r].method : "", r < routes_n && !routes[r].root ? ROUTES_BASE : "",
                    r < routes_n ? routes[r].pattern : "none", metrics_codes[c], (unsigned long long)n);
        }
    }
    static const char *const kinds[] = {"kind=\"command\"", "kind=\"query\"", "kind=\"other\""};
    head(out, "http_request_seconds", "histogram",
         "Time from the complete request to the complete response.");
    for (int i = 0; i < 3; i++)
        metrics_histogram(out, "http_request_seconds", kinds[i], &node->metrics.http_latency[i]);
}

static void put_grpc(struct node *node, struct text *out)
{
    struct grpc_metrics m;
    grpc_metrics(node->grpc, &m);
    gauge(out, "grpc_connections", "Open gRPC connections.", m.connections);
    gauge(out, "grpc_in_flight", "gRPC requests in progress.", m.in_flight);
    counter(out, "grpc_accepted_total", "gRPC connections accepted.", m.accepted);
    counter(out, "grpc_refused_total", "gRPC connections refused at the limit.", m.refused);
    counter(out, "grpc_malformed_total", "gRPC connections closed for protocol errors.", m.malformed);
    counter(out, "grpc_slow_closed_total", "gRPC connections closed because they were too slow.",
            m.slow_closed);
    counter(out, "grpc_calls_total", "Completed gRPC requests.", m.calls);
    counter(out, "grpc_failed_total", "gRPC requests with a status other than OK.", m.failed);
}

static void put_rpc(struct node *node, struct text *out)
{
    struct rpc_metrics m;
    rpc_metrics(node->rpc, &m);
    gauge(out, "rpc_connections", "Open native connections.", m.connections);
    gauge(out, "rpc_in_flight", "Native requests in progress.", m.in_flight);
    counter(out, "rpc_accepted_total", "Native connections accepted.", m.accepted);
    counter(out, "rpc_refused_total", "Native connections refused at the limit.", m.refused);
    counter(out, "rpc_malformed_total", "Native connections closed for protocol errors.", m.malformed);
    counter(out, "rpc_crowded_out_total", "Native connections closed at the limit of http-body-mb.",
            m.crowded_out);
    counter(out, "rpc_slow_closed_total", "Native connections closed because they were too slow.",
            m.slow_closed);
    counter(out, "rpc_commands_total", "Native commands.", m.commands);
    counter(out, "rpc_queries_total", "Native queries.", m.queries);
    counter(out, "rpc_tso_total", "Native requests for timestamps.", m.tso);
    counter(out, "rpc_failed_total", "Native requests that failed with an operating error.", m.failed);
    counter(out, "rpc_bytes_received_total", "Bytes from native clients.", m.bytes_in);
    counter(out, "rpc_bytes_sent_total", "Bytes to native clients.", m.bytes_out);
}

static void put_seata(struct node *node, struct text *out)
{
    struct seata_metrics m;
    seata_metrics(node->seata, &m);
    gauge(out, "dtm_other_coordinators", "Entries of other coordinators that etcd lists under dtm-register.",
          node->other_dtm_coordinators);
    gauge(out, "seata_connections", "Open Seata connections.", m.connections);
    gauge(out, "seata_managers", "Open connections of Seata resource managers.", m.managers);
    gauge(out, "seata_other_coordinators",
          "Instances of other coordinators that Nacos lists under the same service.",
          node->other_coordinators);
    gauge(out, "seata_in_flight", "Seata frames in progress.", m.in_flight);
    counter(out, "seata_accepted_total", "Seata connections accepted.", m.accepted);
    counter(out, "seata_refused_total", "Seata connections and registrations refused.", m.refused);
    counter(out, "seata_malformed_total", "Seata connections closed for protocol errors.", m.malformed);
    counter(out, "seata_slow_closed_total", "Seata connections closed because they were idle.",
            m.slow_closed);
    counter(out, "seata_ignored_total", "Seata frames ignored.", m.ignored);
    counter(out, "seata_requests_total", "Seata requests.", m.requests);
    counter(out, "seata_failed_total", "Seata requests that failed.", m.failed);
    counter(out, "seata_unanswered_total",
            "Seata frames left unanswered because their outcome was not known.", m.unanswered);
    counter(out, "seata_asked_total", "Branch commits and rollbacks sent to Seata resource managers.",
            m.asked);
    counter(out, "seata_asked_failed_total",
            "Branch commits and rollbacks that a resource manager did not answer.", m.asked_failed);
}

static void put_clients(struct node *node, struct text *out)
{
    struct clients_metrics m;
    clients_metrics(node->clients, &m);
    gauge(out, "clients_known", "Client addresses and identities tracked for rate limits.", m.known);
    counter(out, "client_connections_refused_total", "Connections above client-connections.",
            m.connections_refused);
    counter(out, "client_requests_refused_total", "Requests above client-requests-per-s.",
            m.requests_refused);
    counter(out, "client_bodies_refused_total", "Large requests above client-body-mb.", m.bodies_refused);
    counter(out, "logins_refused_total", "Requests and connections with invalid credentials.",
            access_refused(node->access));
    counter(out, "requests_forbidden_total", "Requests denied for their role, credentials or web origin.",
            access_forbidden_count(node->access));
    counter(out, "identity_requests_refused_total", "Requests above a limit of their identity.",
            m.names_refused);
}

static void put_process(struct node *node, struct text *out)
{
    process_write_metrics(out);
    utilization_write_metrics(node->utilization, out);
    gauge(out, "process_uptime_seconds", "Time since start.", (uv_now(node->loop) - node->started_ms) / 1000);
    head(out, "build_info", "gauge", "Version of this node.");
    text_printf(out, "assent_build_info{version=\"%s\"} 1\n", NODE_VERSION);
    histogram(out, "loop_turn_seconds", "Duration of event loop iterations.", &node->turns.took);
    gauge(out, "loop_turn_longest_microseconds", "Longest event loop iteration since startup.",
          node->turns.longest_us);
    counter(out, "log_lines_lost_total", "Log lines that could not be written.", log_lost());
    counter(out, "tso_granted_total", "Timestamps granted.", node->tso->granted);
    counter(out, "tso_batches_total", "Confirmed batches of timestamp requests.", node->tso->batches);
    counter(out, "tso_windows_total", "Timestamp windows committed.", node->tso->windows);
    counter(out, "forward_sent_total", "Requests forwarded to the leader.", node->forward->sent);
    counter(out, "forward_served_total", "Requests that other nodes forwarded to this one.",
            node->forward->served);
    counter(out, "forward_malformed_total", "Malformed messages from other nodes.", node->forward->malformed);
}

static void put_databases(struct node *node, struct text *out)
{
    struct databases_metrics m;
    const struct orphans_metrics *o = &node->orphans->metrics;
    if (node->databases == NULL)
        return;
    databases_metrics(node->databases, &m);
    counter(out, "database_calls_total", "Completed calls to registered databases.", m.calls);
    counter(out, "database_failures_total", "Calls to registered databases that did not succeed.",
            m.failures);
    counter(out, "database_heuristics_total", "Database branches with a heuristic or unverified outcome.",
            m.heuristics);
    gauge(out, "database_connections", "Open connections to databases.", m.connections);
    gauge(out, "database_waiting", "Requests that wait for a database connection.", m.waiting);
    gauge(out, "database_prepared",
          "Prepared or pending AT branches of this cluster at the leader's last scan.", o->prepared);
    gauge(out, "database_orphans", "Prepared branches without a transaction at the leader's last scan.",
          o->orphans);
    head(out, "database_prepared_oldest_seconds", "gauge", "Age of the oldest prepared branch.");
    text_printf(out, "assent_database_prepared_oldest_seconds %.3f\n", (double)o->oldest_ms / 1e3);
    head(out, "database_orphans_finished_total", "counter",
         "Orphaned branches that the leader committed or rolled back.");
    text_printf(out,
                "assent_database_orphans_finished_total{decision=\"commit\"} %llu\n"
                "assent_database_orphans_finished_total{decision=\"rollback\"} %llu\n",
                (unsigned long long)o->committed, (unsigned long long)o->rolled_back);
    counter(out, "database_scan_failures_total",
            "Failed database scans, and orphaned branches that could not be finished.", o->failures);
}

static void put_outboxes(struct node *node, struct text *out)
{
    const struct relay_metrics m = relay_get_metrics(node->relay);
    head(out, "outbox_rows", "gauge", "Rows of outbox tables that are not messages yet, on the leader.");
    for (enum outbox_state state = OUTBOX_READY; state < OUTBOX_SUBMITTED; state++)
        text_printf(out, "assent_outbox_rows{state=\"%s\"} %llu\n", outbox_state_name(state),
                    (unsigned long long)m.rows[state]);
    head(out, "outbox_oldest_seconds", "gauge", "Age of the oldest outbox row that is not a message yet.");
    text_printf(out, "assent_outbox_oldest_seconds %.3f\n", (double)m.oldest_ms / 1e3);
    gauge(out, "outbox_failing_tables", "Outbox tables that the leader fails to drain.", m.failing);
    counter(out, "outbox_submitted_total", "Rows of outbox tables that this node has made messages of.",
            m.submitted);
}

static void put_archive(struct node *node, struct text *out)
{
    const struct archive_writer *w = node->archive_writer;
    struct archive_health h;
    if (!archive_read_health(node, &h))
        return;
    gauge(out, "archive_enabled", "1 when an archive is configured.", h.enabled);
    gauge(out, "archive_failing", "1 when the last write to the archive failed.", h.failing);
    gauge(out, "archive_backlog_records", "Records that wait to be written to the archive.", h.backlog);
    head(out, "archive_lag_seconds", "gauge", "How long the oldest record of the backlog has waited.");
    text_printf(out, "assent_archive_lag_seconds %.3f\n", (double)h.lag_ms / 1e3);
    gauge(out, "archive_missing_records", "Records in the archive's unacknowledged gaps.", h.missing);
    counter(out, "archive_records_written_total", "Records that this node wrote to the archive.", w->records);
    counter(out, "archive_failures_total", "Failed attempts to write to the archive.", w->failures);
    counter(out, "archive_weeks_dropped_total", "Weeks that the archive's retention removed.",
            w->weeks_dropped);
}

/* ---- what a reader may see ---- */

/* A series of one namespace has that as its first label.  "*" stands for several. */
static bool may_read_line(const struct principal *reader, struct assent_bytes line)
{
    const struct assent_bytes opening = bytes_of("{txn_namespace=\"");
    uint8_t name[NAMESPACE_BYTES_MAX];
    struct assent_bytes ns = {name, 0};
    const uint8_t *at = memmem(line.base, line.size, opening.base, opening.size),
                  *end = line.base + line.size;
    if (at == NULL)
        return true;
    for (at += opening.size; at < end && *at != '"' && ns.size < sizeof name; at++) {
        at += *at == '\\' && at + 1 < end;
        name[ns.size++] = *at;
    }
    return !bytes_equal(ns, bytes_of("*")) && principal_role(reader, REACH_NAMESPACE, ns) >= ROLE_VIEWER;
}

static void remove_other_namespaces(const struct principal *reader, struct text *page)
{
    struct assent_bytes rest = {(const uint8_t *)page->base, page->size};
    page->size = 0;
    while (rest.size > 0) {
        const size_t before = rest.size;
        const struct assent_bytes line = bytes_take_to(&rest, '\n');
        if (!may_read_line(reader, line))
            continue;
        memmove(page->base + page->size, line.base, before - rest.size);
        page->size += before - rest.size;
    }
}

void metrics_page(struct node *node, const struct principal *reader, struct text *out)
{
    const bool sees_all =
        principal_role(reader, REACH_CLUSTER, (struct assent_bytes){NULL, 0}) >= ROLE_VIEWER;
    put_process(node, out);
    put_http(node, out);
    put_rpc(node, out);
    put_seata(node, out);
    put_grpc(node, out);
    put_clients(node, out);
    put_state(node, out);
    outcomes_put_namespaces(node->outcomes, out);
    quota_metrics_put(node, out);
    if (sees_all) {
        put_transactions(node, out);
        outcomes_put(node->outcomes, out);
        put_executor(node, out);
        put_databases(node, out);
        put_outboxes(node, out);
        put_archive(node, out);
        dtm_metrics_put(node->dtm, out);
    }
    if (node->log != NULL) {
        put_raft(node, out);
        put_log(node, out);
    }
    if (!sees_all)
        remove_other_namespaces(reader, out);
}
