# Alerts of a cluster, for Prometheus.  Its job is named "assent", or begins so: see prometheus.yaml.
#
# severity   critical: requests fail or data is at risk; warning: investigate within a day.
# runbook    the section of the manual that says more.
groups:
  - name: assent-nodes
    rules:
      - alert: AssentNodeDown
        expr: up{job=~"assent.*"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} is down.
          description: >-
            Three nodes tolerate only one failure. Restart the node, on an empty directory if its disk is lost.
          runbook: docs/operate/alerts.md#assentnodedown
      - alert: AssentClusterDown
        # Also if the targets have vanished, as deleted pods do.  The alert then ends after a day.
        expr: >-
          max by (job, namespace) (max_over_time(up{job=~"assent.*"}[1d]))
          unless max by (job, namespace) (up{job=~"assent.*"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No node of the cluster responds.
          description: >-
            Start the nodes. If they run, Prometheus cannot reach them: check its network, CA and token.
          runbook: docs/operate/alerts.md#assentclusterdown
      - alert: AssentNoLeader
        expr: max by (job, namespace) (assent_raft_ready) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: The cluster has no leader and rejects commands.
          description: >-
            A majority of nodes must be up and connected. See the response of /readyz and the logs (peer_unreachable,
            disk_full).
          runbook: docs/operate/alerts.md#assentnoleader
      - alert: AssentLeaderChanges
        expr: max by (job, namespace) (increase(assent_raft_leader_changes_total[1h])) > 6
        labels: {severity: warning}
        annotations:
          summary: The leader changed {{ printf "%.0f" $value }} times within an hour.
          description: >-
            Unless nodes were restarted, the network or a disk is stalling. Compare the disks' commit latency, or
            raise election-ms.
          runbook: docs/operate/alerts.md#assentleaderchanges
      - alert: AssentNodesApart
        expr: >-
          min by (job, namespace) (assent_raft_peer_connected) == 0
          unless on (job, namespace) up{job=~"assent.*"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Two running nodes cannot reach each other.
          description: >-
            The log event peer_unreachable or peer_refused gives the cause: firewall, DNS, certificate or version.
          runbook: docs/operate/alerts.md#assentnodesapart
      - alert: AssentNodeLags
        expr: max by (job, namespace, peer) (assent_raft_peer_lag_entries) > 10000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.peer }} is {{ printf "%.0f" $value }} entries behind.
          description: >-
            A lagging node cannot replace a failed one. Check its disk and network. After a long outage it catches up
            from a snapshot.
          runbook: docs/operate/alerts.md#assentnodelags
      - alert: AssentClockDrift
        # The gauge keeps its value while there are no writes, also after a repair.
        expr: >-
          assent_clock_leader_ahead_seconds > 0.25 and changes(assent_clock_leader_ahead_seconds[10m]) > 0
          or max_over_time(assent_clock_leader_ahead_seconds[10m]) < -0.25
          and changes(assent_clock_leader_ahead_seconds[10m]) > 3
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The clocks of {{ $labels.instance }} and of the leader are {{ printf "%.2f" $value }} s apart.
          description: >-
            Check NTP on both machines. Displayed times are affected; timeouts are not.
          runbook: docs/operate/alerts.md#assentclockdrift
      - alert: AssentFeatureLevelWaits
        expr: assent_feature_level < assent_feature_level_newest
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} supports a newer feature level than the cluster uses."
          description: >-
            An upgrade is incomplete. The leader's log event feature_level_waits names the member to upgrade, start or
            remove.
          runbook: docs/operate/alerts.md#assentfeaturelevelwaits
      - alert: AssentCertificateExpires
        expr: assent_http_certificate_expires_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: The certificate of {{ $labels.instance }} expires in {{ humanizeDuration $value }}.
          description: >-
            Clients and peers will then reject it. Replace the files; the node reloads them within seconds.
          runbook: docs/operate/alerts.md#assentcertificateexpires
      - alert: AssentOtherDtmCoordinator
        expr: max by (job, namespace) (assent_dtm_other_coordinators) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Other coordinators that etcd lists under this cluster's key: {{ $value }}."
          description: >-
            Clients may send parts of one transaction to each. The log event etcd_other_coordinator names the entry.
            Stop that server, unless you are in the middle of a switch from DTM.
          runbook: docs/operate/alerts.md#assentotherdtmcoordinator
      - alert: AssentOtherSeataCoordinator
        expr: max by (job, namespace) (assent_seata_other_coordinators) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Other coordinators that Nacos lists under this cluster's service name: {{ $value }}."
          description: >-
            Two AT transactions may lock the same row. The log event nacos_other_coordinator names the instance.
            Stop that server, unless you are in the middle of a switch from Seata.
          runbook: docs/operate/alerts.md#assentotherseatacoordinator

  - name: assent-transactions
    rules:
      - alert: AssentParticipantDown
        expr: sum by (job, namespace) (assent_executor_hosts{breaker=~"open|half-open"}) > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "Participant hosts or paths with an open circuit breaker: {{ $value }}."
          description: >-
            Their transactions resume when they are back. `assentctl participants` and the console list them.
          runbook: docs/operate/alerts.md#assentparticipantdown
      - alert: AssentCallsFail
        expr: >-
          sum by (job, namespace) (rate(assent_executor_failures_total[5m]) - rate(assent_executor_refusals_total[5m]))
          / sum by (job, namespace) (rate(assent_executor_calls_total[5m])) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ humanizePercentage $value }} of participant calls fail, not counting refusals."
          description: >-
            `assentctl txn list -A failing=true` shows the transactions, and
            `assentctl --namespace NAMESPACE events --type call` the errors in one namespace.
          runbook: docs/operate/alerts.md#assentcallsfail
      - alert: AssentTransactionsFail
        expr: >-
          sum by (job, namespace) (rate(assent_transactions_ended_total{outcome=~"gave_up|stopped"}[10m]))
          / sum by (job, namespace) (rate(assent_transactions_ended_total[10m])) > 0.01
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ humanizePercentage $value }} of transactions end by a timeout, a retry limit or a forced stop."
          description: >-
            `assentctl txn list -A status=ROLLED_BACK` shows the reasons. Fix the participant, or raise the timeouts and
            retry limits.
          runbook: docs/operate/alerts.md#assenttransactionsfail
      - alert: AssentTransactionsSuspended
        expr: max by (job, namespace) (assent_transactions_suspended) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Transactions that wait for an operator: {{ $value }}."
          description: >-
            They stay suspended until you resume, correct or stop them: `assentctl txn list -A status=SUSPENDED`.
          runbook: docs/operate/alerts.md#assenttransactionssuspended
      - alert: AssentTransactionsInDoubt
        expr: max by (job, namespace) (assent_transactions_unresolved{outcome="IN_DOUBT"}) > 0
        labels: {severity: critical}
        annotations:
          summary: "Transactions whose decision a restore may have lost: {{ $value }}."
          description: >-
            They hold their locks until you settle them: `assentctl txn list -A outcome=IN_DOUBT`.
          runbook: docs/operate/alerts.md#assenttransactionsindoubt
      - alert: AssentOutcomesNotReviewed
        expr: max by (job, namespace, outcome) (assent_transactions_unresolved{outcome!="IN_DOUBT"}) > 0
        labels: {severity: warning}
        annotations:
          summary: "Transactions with the outcome {{ $labels.outcome }}: {{ $value }}."
          description: >-
            Their data may disagree with their status. Check those of `assentctl txn list -A
            outcome={{ $labels.outcome }}`, then run `assentctl --namespace NAMESPACE txn settle XID --decision reviewed
            --by WHO --reason WHY`.
          runbook: docs/operate/alerts.md#assentoutcomesnotreviewed
      - alert: AssentTransactionHangs
        expr: max by (job, namespace) (assent_transaction_overdue_seconds) > 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A transaction's work has been due for {{ humanizeDuration $value }}.
          description: >-
            See what it waits for in `assentctl txn list -A order=oldest overdueMs=3600000`.
            Raise this threshold if your transactions may take longer.
          runbook: docs/operate/alerts.md#assenttransactionhangs
      - alert: AssentCallsQueue
        expr: max by (job, namespace) (assent_executor_queued) > 1000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Calls to participants that are due and wait for a slot: {{ $value }}."
          description: >-
            Participants are slower than transactions arrive. Look for the slowest on the page Participants of the
            console, and check `assentctl limit list`, branch-calls and branch-calls-per-host.
          runbook: docs/operate/alerts.md#assentcallsqueue
      - alert: AssentOrphans
        expr: max by (job, namespace) (assent_database_orphans) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Orphaned prepared branches in databases: {{ $value }}."
          description: >-
            They hold locks. `assentctl resource prepared NAME` and the console list them with their next action.
          runbook: docs/operate/alerts.md#assentorphans
      - alert: AssentPreparedLong
        expr: max by (job, namespace) (assent_database_prepared_oldest_seconds) > 900
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A branch has been prepared in a database for {{ humanizeDuration $value }}.
          description: >-
            It holds locks and blocks PostgreSQL's vacuum. Decide its transaction, or make its database reachable.
          runbook: docs/operate/alerts.md#assentpreparedlong
      - alert: AssentHeuristicOutcome
        # A heuristic outcome until it is reviewed; an unverified one for at most an hour.
        expr: >-
          max by (job, namespace) (assent_transactions_unresolved{outcome="HEURISTIC"}) > 0
          or max by (job, namespace) (assent_transactions_unresolved{outcome="UNVERIFIED"}) > 0
          and sum by (job, namespace) (increase(assent_database_heuristics_total[1h])) > 0
        labels: {severity: critical}
        annotations:
          summary: A database branch has a heuristic or unverified outcome.
          description: >-
            The databases may be inconsistent. `assentctl txn list -A outcome=HEURISTIC,UNVERIFIED` shows the
            transactions; check and repair their rows, then settle them as reviewed.
          runbook: docs/operate/alerts.md#assentheuristicoutcome

  - name: assent-requests
    rules:
      - alert: AssentHttpErrors
        expr: >-
          sum by (job, namespace) (rate(assent_http_requests_total{code=~"5..",route!~"/livez|/readyz"}[5m]))
          / sum by (job, namespace) (rate(assent_http_requests_total{route!~"/livez|/readyz"}[5m])) > 0.05
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ humanizePercentage $value }} of HTTP requests fail with a server error."
          description: >-
            503: no leader, or overload. 504: timeout. 507: no space. See the dashboard's panel "Errors by code".
          runbook: docs/operate/alerts.md#assenthttperrors
      - alert: AssentNativeErrors
        expr: >-
          sum by (job, namespace) (rate(assent_rpc_failed_total[5m]))
          / sum by (job, namespace) (rate(assent_rpc_commands_total[5m]) + rate(assent_rpc_queries_total[5m])
          + rate(assent_rpc_tso_total[5m])) > 0.05
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ humanizePercentage $value }} of native protocol requests fail."
          description: >-
            Programs that use the C library get errors. Check for a leader, then for disk space.
          runbook: docs/operate/alerts.md#assentnativeerrors
      - alert: AssentSlowWrites
        expr: >-
          histogram_quantile(0.99, sum by (job, namespace, le) (rate(assent_log_quorum_commit_seconds_bucket[5m])))
          > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The p99 write latency is {{ printf "%.2f" $value }} s.
          description: >-
            Each write waits for the disks of a majority and the network between them. Find the slow one.
          runbook: docs/operate/alerts.md#assentslowwrites
      - alert: AssentSlowDisk
        expr: >-
          histogram_quantile(0.99, sum by (job, namespace, instance, le)
          (rate(assent_log_disk_commit_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The p99 fsync latency on {{ $labels.instance }} is {{ printf "%.2f" $value }} s.
          description: >-
            The disk is shared or failing. Give the data directory its own disk.
          runbook: docs/operate/alerts.md#assentslowdisk
      - alert: AssentCommandsQueue
        expr: max by (job, namespace) (assent_raft_queued_bytes) > 33554432
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Commands of {{ humanize1024 $value }}B wait to be committed.
          description: >-
            At queue-mb (64) requests get BUSY. Clients write faster than the disks or the network allow.
          runbook: docs/operate/alerts.md#assentcommandsqueue
      - alert: AssentCapacityHigh
        # Only leaders report the ratio.  A former leader's samples leave the average within five minutes.
        expr: max by (job, namespace) (avg_over_time(assent_capacity_used_ratio[5m])) >= 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The leader uses {{ humanizePercentage $value }} of its capacity.
          description: >-
            `assentctl status` names the fullest resource and the busiest namespaces. Add to that resource, or move
            a namespace to another cluster.
          runbook: docs/operate/alerts.md#assentcapacityhigh

  - name: assent-space
    rules:
      - alert: AssentDiskFills
        expr: >-
          assent_disk_free_bytes < 2 * assent_raft_snapshot_bytes + 1073741824
          or assent_disk_free_bytes < 2 * assent_disk_reserve_bytes
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ humanize1024 $value }}B of free space left."
          description: >-
            A node needs space for two more snapshots plus 1 GiB, and for twice its reserve. Free some; no restart is
            needed.
          runbook: docs/operate/alerts.md#assentdiskfills
      - alert: AssentDiskStalled
        expr: assent_disk_stalled == 1
        labels: {severity: critical}
        annotations:
          summary: The disk of {{ $labels.instance }} completes no writes.
          description: >-
            The node cannot lead or count towards a majority. Check the device; the node returns by itself when the
            disk does.
          runbook: docs/operate/alerts.md#assentdiskstalled
      - alert: AssentDiskFull
        expr: assent_raft_no_space == 1
        labels: {severity: critical}
        annotations:
          summary: The disk of {{ $labels.instance }} is full.
          description: >-
            The node cannot lead. If all disks are full, commands are rejected. Free some space; no restart is needed.
          runbook: docs/operate/alerts.md#assentdiskfull
      - alert: AssentStateFills
        expr: assent_state_used_bytes / assent_state_limit_bytes > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The state on {{ $labels.instance }} uses {{ humanizePercentage $value }} of its limit.
          description: >-
            At the limit new transactions are rejected. Raise state-map-gb on each node, or shorten the retention.
          runbook: docs/operate/alerts.md#assentstatefills
      - alert: AssentSnapshotsFail
        expr: assent_raft_snapshot_failures > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot take snapshots."
          description: >-
            The log grows until the node accepts no more entries. The log event snapshot_failed gives the cause,
            usually a full disk.
          runbook: docs/operate/alerts.md#assentsnapshotsfail
      - alert: AssentSnapshotLate
        expr: assent_raft_memory_bytes / assent_raft_memory_limit_bytes > 0.5
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} retains twice the expected log between snapshots."
          description: >-
            Snapshots are slow or failing. The node stops accepting entries at the limit if they fail, and at four
            times the limit otherwise.
          runbook: docs/operate/alerts.md#assentsnapshotlate
      - alert: AssentSnapshotsOften
        expr: >-
          increase(assent_raft_snapshots_taken_total[1h]) > 30 unless
          increase(assent_raft_snapshot_bytes_written_total[1h]) <= 2 * increase(assent_log_bytes_appended_total[1h])
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} took {{ printf \"%.0f\" $value }} snapshots within an hour."
          description: >-
            Each one writes the whole state. Remove options that fix the snapshot interval, or free disk space.
          runbook: docs/operate/alerts.md#assentsnapshotsoften
      - alert: AssentStateDamaged
        expr: assent_state_found_damaged == 1
        labels: {severity: warning}
        annotations:
          summary: The state on {{ $labels.instance }} was corrupt.
          description: >-
            The node has rebuilt it. The disk is likely to corrupt data again: replace it.
          runbook: docs/operate/alerts.md#assentstatedamaged
      - alert: AssentStatesDiffer
        expr: max by (job, namespace) (assent_state_disputed) == 1
        labels: {severity: critical}
        annotations:
          summary: The states of the nodes differ, and none has a majority.
          description: >-
            At least one node gives wrong responses. Start every member, so that a majority can decide. Empty no directory yet.
          runbook: docs/operate/alerts.md#assentstatesdiffer

  - name: assent-archive
    rules:
      - alert: AssentOutboxBacklog
        expr: max by (job, namespace) (assent_outbox_oldest_seconds > 60 or assent_outbox_failing_tables > 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Rows of an outbox table do not become messages.
          description: >-
            A row is parked, or the leader cannot keep up or read the table. `assentctl outbox list` shows which.
          runbook: docs/operate/alerts.md#assentoutboxbacklog
      - alert: AssentArchiveLags
        # The minimum, because a node that is cut off sees an old backlog.
        expr: min by (job, namespace) (assent_archive_lag_seconds) > 60
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: The archive is {{ humanizeDuration $value }} behind.
          description: >-
            The backlog stays in the state, which grows towards its limit. `assentctl archive status` shows the error.
          runbook: docs/operate/alerts.md#assentarchivelags
      - alert: AssentArchiveGap
        expr: max by (job, namespace) (assent_archive_missing_records) > 0
        labels: {severity: critical}
        annotations:
          summary: "Records that the archive has lost: {{ $value }}."
          description: >-
            Its database was restored or failed over, and the cluster no longer has them. The table gaps says when.
          runbook: docs/operate/alerts.md#assentarchivegap
