# Alerts of a cluster, for Prometheus.  Its job is named "assent", or begins so: see prometheus.yaml.
#
# severity   critical: clients are refused, or data is at stake; warning: somebody should look today.
# runbook    the section of the manual that says more.
groups:
  - name: assent-nodes
    rules:
      - alert: AssentNodeDown
        expr: up{job=~"assent.*"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} does not answer.
          description: >-
            Three nodes survive the loss of one, not of two. Start the node again. If its disk is lost, replace it
            under a new number.
          runbook: docs/how-to/membership.md#replace-a-node
      - alert: AssentNoLeader
        expr: max by (job, namespace) (assent_raft_ready) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: No node leads, so commands are refused.
          description: >-
            Start the nodes that are down: a majority must run and reach each other. The reason is in the answer of
            /readyz and in the logs (peer_unreachable, disk_full).
          runbook: docs/how-to/troubleshooting.md#no-leader
      - alert: AssentLeaderChanges
        expr: max by (job, namespace) (increase(assent_raft_leader_changes_total[1h])) > 6
        labels: {severity: warning}
        annotations:
          summary: The leader changed {{ printf "%.0f" $value }} times within an hour.
          description: >-
            Without restarts that is too often: a network or a disk is slow for moments. Compare the disks' commit
            times, or raise election-ms.
          runbook: docs/how-to/troubleshooting.md#no-leader
      - alert: AssentNodesApart
        expr: >-
          min by (job, namespace) (assent_raft_peer_connected) == 0
          unless on (job, namespace) up{job=~"assent.*"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Two nodes that run do not reach each other.
          description: >-
            The event peer_unreachable or peer_refused in their logs has the reason: a firewall, a name, a
            certificate, or another version.
          runbook: docs/how-to/monitoring.md#what-to-watch
      - alert: AssentNodeLags
        expr: max by (job, namespace, peer) (assent_raft_peer_lag_entries) > 10000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.peer }} is {{ printf "%.0f" $value }} entries behind.
          description: >-
            While it lags it cannot stand in for another one. Look at its disk and its network; a node that was away
            for long catches up by a snapshot.
          runbook: docs/how-to/troubleshooting.md#high-latency
      - alert: AssentClockDrift
        expr: >-
          assent_clock_leader_ahead_seconds > 0.25
          or max_over_time(assent_clock_leader_ahead_seconds[10m]) < -0.25
          and changes(assent_clock_leader_ahead_seconds[10m]) > 3
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The clocks of {{ $labels.instance }} and of the leader are {{ printf "%.2f" $value }} s apart.
          description: >-
            Look at NTP on both machines. No time limit depends on these clocks; the times that people see do.
          runbook: docs/internals/time.md#time
      - alert: AssentFeatureLevelWaits
        expr: assent_feature_level < assent_feature_level_newest
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} could work at a newer feature level than the cluster's."
          description: >-
            An upgrade is not complete. The event feature_level_waits in the leader's log names the member that
            holds it up: upgrade, start or remove it.
          runbook: docs/how-to/rolling-upgrade.md#upgrade
      - alert: AssentCertificateExpires
        expr: assent_http_certificate_expires_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: The certificate of {{ $labels.instance }} expires in {{ humanizeDuration $value }}.
          description: >-
            Then clients and the other nodes refuse it. Put a new one in the place of the old files; the node reads
            them within seconds.
          runbook: docs/how-to/monitoring.md#what-to-watch

  - name: assent-transactions
    rules:
      - alert: AssentParticipantDown
        expr: sum by (job, namespace) (assent_executor_hosts{breaker=~"open|half-open"}) > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "Participants that do not answer: {{ $value }}."
          description: >-
            Their transactions wait and go on by themselves when they are back. The page Participants of the console
            and GET /api/v1/participants name them: start them again.
          runbook: docs/how-to/stuck-transactions.md#unreachable-participants
      - alert: AssentCallsFail
        expr: >-
          sum by (job, namespace) (rate(assent_executor_failures_total[5m]) - rate(assent_executor_refusals_total[5m]))
          / sum by (job, namespace) (rate(assent_executor_calls_total[5m])) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ humanizePercentage $value }} of the calls to participants fail, refusals left aside."
          description: >-
            `assentctl txn list failing=true` shows the transactions, `assentctl events --type call` the errors.
          runbook: docs/how-to/stuck-transactions.md#unreachable-participants
      - alert: AssentTransactionsFail
        expr: >-
          sum by (job, namespace) (rate(assent_transactions_ended_total{outcome=~"gave_up|stopped"}[10m]))
          / sum by (job, namespace) (rate(assent_transactions_ended_total[10m])) > 0.01
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ humanizePercentage $value }} of the transactions end because a limit or an operator gave up."
          description: >-
            `assentctl txn list status=ROLLED_BACK` shows them with the reason. Mend the participant, or give them
            more time and tries.
          runbook: docs/how-to/stuck-transactions.md#find-them
      - alert: AssentTransactionsSuspended
        expr: max by (job, namespace) (assent_transactions_suspended) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Transactions that wait for an operator: {{ $value }}."
          description: >-
            They do nothing until somebody resumes, corrects or ends them: `assentctl txn list status=SUSPENDED`.
          runbook: docs/how-to/stuck-transactions.md#operator-actions
      - alert: AssentTransactionsInDoubt
        expr: max by (job, namespace) (assent_transactions_unresolved{outcome="IN_DOUBT"}) > 0
        labels: {severity: critical}
        annotations:
          summary: "Transactions whose decision a restore may have lost: {{ $value }}."
          description: >-
            They hold their locks until you settle them: `assentctl txn list outcome=IN_DOUBT`.
          runbook: docs/how-to/backup-restore.md#after-a-restore-or-recover
      - alert: AssentOutcomesNotReviewed
        expr: max by (job, namespace, outcome) (assent_transactions_unresolved{outcome!="IN_DOUBT"}) > 0
        labels: {severity: warning}
        annotations:
          summary: "Transactions with the outcome {{ $labels.outcome }}: {{ $value }}."
          description: >-
            Their data may disagree with their status. Check those of `assentctl txn list
            outcome={{ $labels.outcome }}`, then run `assentctl txn settle XID --decision reviewed`.
          runbook: docs/how-to/register-databases.md#heuristic-outcomes
      - alert: AssentTransactionHangs
        expr: max by (job, namespace) (assent_transaction_oldest_unfinished_seconds) > 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A transaction has not ended for {{ humanizeDuration $value }}.
          description: >-
            Its calls have been failing for long, or nobody decides: `assentctl txn list order=oldest
            olderThanMs=3600000` shows which. Raise the limit of this alert if yours may take longer.
          runbook: docs/how-to/stuck-transactions.md#operator-actions
      - alert: AssentCallsQueue
        expr: max by (job, namespace) (assent_executor_queued) > 1000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Calls to participants that are due and wait for a slot: {{ $value }}."
          description: >-
            Participants are slower than transactions arrive. Look for the slowest on the page Participants of the
            console, or raise branch-calls and branch-calls-per-host.
          runbook: docs/how-to/troubleshooting.md#high-latency
      - alert: AssentOrphans
        expr: max by (job, namespace) (assent_database_orphans) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Branches prepared in databases that no transaction knows: {{ $value }}."
          description: >-
            They hold locks. The page Databases of the console names them, and why they could not be ended.
          runbook: docs/how-to/monitoring.md#what-to-watch
      - alert: AssentPreparedLong
        expr: max by (job, namespace) (assent_database_prepared_oldest_seconds) > 900
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A branch has been prepared in a database for {{ humanizeDuration $value }}.
          description: >-
            It holds locks and keeps PostgreSQL from cleaning up. Decide its transaction, or make its database
            reachable.
          runbook: docs/how-to/monitoring.md#what-to-watch
      - alert: AssentHeuristicOutcome
        expr: sum by (job, namespace) (increase(assent_database_heuristics_total[1h])) > 0
        labels: {severity: critical}
        annotations:
          summary: Somebody ended a branch in its database against the decision.
          description: >-
            The databases disagree now. `assentctl events --type call` and the alert `heuristic` name the branch:
            mend its rows by hand.
          runbook: docs/how-to/monitoring.md#what-to-watch

  - name: assent-requests
    rules:
      - alert: AssentHttpErrors
        expr: >-
          sum by (job, namespace) (rate(assent_http_requests_total{code=~"5..",route!~"/livez|/readyz"}[5m]))
          / sum by (job, namespace) (rate(assent_http_requests_total{route!~"/livez|/readyz"}[5m])) > 0.05
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ humanizePercentage $value }} of the HTTP requests get an error of the server."
          description: >-
            503: no leader, or too much at once. 504: slow. 507: no space. The panel "Errors by code" of the
            dashboard tells which.
          runbook: docs/how-to/troubleshooting.md#high-latency
      - alert: AssentNativeErrors
        expr: >-
          sum by (job, namespace) (rate(assent_rpc_failed_total[5m]))
          / sum by (job, namespace) (rate(assent_rpc_commands_total[5m]) + rate(assent_rpc_queries_total[5m])
          + rate(assent_rpc_tso_total[5m])) > 0.05
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ humanizePercentage $value }} of the requests by the native protocol fail."
          description: >-
            Programs with the C library are refused. Look for a leader first, then for space.
          runbook: docs/how-to/troubleshooting.md#high-latency
      - alert: AssentSlowWrites
        expr: >-
          histogram_quantile(0.99, sum by (job, namespace, le) (rate(assent_log_quorum_commit_seconds_bucket[5m])))
          > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: One write in a hundred takes longer than {{ printf "%.2f" $value }} s.
          description: >-
            Each write waits for the disks of a majority and the network between them. Find the slow one.
          runbook: docs/how-to/troubleshooting.md#high-latency
      - alert: AssentSlowDisk
        expr: >-
          histogram_quantile(0.99, sum by (job, namespace, instance, le)
          (rate(assent_log_disk_commit_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: One sync in a hundred takes longer than {{ printf "%.2f" $value }} s on {{ $labels.instance }}.
          description: >-
            Something else uses the disk, or it is failing. Give the data directory a disk of its own.
          runbook: docs/how-to/troubleshooting.md#high-latency
      - alert: AssentCommandsQueue
        expr: max by (job, namespace) (assent_raft_queued_bytes) > 33554432
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Commands of {{ humanize1024 $value }}B wait to be committed.
          description: >-
            At queue-mb (64) requests get BUSY. The disks or the network are slower than the clients write.
          runbook: docs/how-to/troubleshooting.md#high-latency

  - name: assent-space
    rules:
      - alert: AssentDiskFills
        expr: assent_disk_free_bytes < 2 * assent_raft_snapshot_bytes + 1073741824
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ humanize1024 $value }}B of free space left."
          description: >-
            Log and snapshots need room for two more snapshots and 1 GiB. Make room; no restart is needed.
          runbook: docs/how-to/troubleshooting.md#disk-space
      - alert: AssentDiskFull
        expr: assent_raft_no_space == 1
        labels: {severity: critical}
        annotations:
          summary: The disk of {{ $labels.instance }} is full.
          description: >-
            The node does not lead any more. When all nodes are short, commands are refused. Make room; no restart
            is needed.
          runbook: docs/how-to/troubleshooting.md#disk-space
      - alert: AssentStateFills
        expr: assent_state_used_bytes / assent_state_limit_bytes > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The state on {{ $labels.instance }} takes {{ humanizePercentage $value }} of its limit.
          description: >-
            At the limit nothing new begins. Raise state-map-gb node by node, or shorten the retention of
            transactions.
          runbook: docs/how-to/troubleshooting.md#disk-space
      - alert: AssentSnapshotsFail
        expr: assent_raft_snapshot_failures > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot take snapshots."
          description: >-
            The log grows meanwhile, until the node takes no more entries. The event
            snapshot_failed in its log says why; mostly there is no room for another snapshot.
          runbook: docs/how-to/troubleshooting.md#disk-space
      - alert: AssentSnapshotLate
        expr: assent_raft_memory_bytes / assent_raft_memory_limit_bytes > 0.5
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} holds twice as much log as there should be between snapshots."
          description: >-
            The last snapshot is too long ago: the disk is too slow to write one, or they fail. At the limit, or at four
            times as much while they succeed, the node takes no more entries.
          runbook: docs/how-to/troubleshooting.md#disk-space
      - alert: AssentSnapshotsOften
        expr: increase(assent_raft_snapshots_taken_total[1h]) > 30
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} took {{ printf \"%.0f\" $value }} snapshots within an hour."
          description: >-
            Each one writes the whole state. Raise snapshot-log-mb and snapshot-log-entries, so that more time lies
            between them.
          runbook: docs/how-to/troubleshooting.md#high-latency
      - alert: AssentStateDamaged
        expr: assent_state_found_damaged == 1
        labels: {severity: warning}
        annotations:
          summary: The disk of {{ $labels.instance }} changed bits of the state.
          description: >-
            The node noticed and built the state anew. A disk that did this once does it again: replace it.
          runbook: docs/how-to/disaster-recovery.md#corrupt-data
