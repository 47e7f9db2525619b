# Prometheus alerts for a tutti cluster. docs/ops/monitoring.md has a runbook for each.
# Only the leader exports the counts of objects, so "or max_over_time" bridges a change of leader.
groups:
  - name: tutti
    rules:
      - alert: TuttiNoLeader
        expr: max by (job) (tutti_raft_has_leader) == 0 or max by (job) (up{job=~"tutti.*"}) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: No server of {{ $labels.job }} has a leader, or none responds; writes are unavailable.
      - alert: TuttiServerDown
        expr: up{job=~"tutti.*"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is unreachable."
      - alert: TuttiQuorumAtRisk
        expr: (count by (job) (tutti_raft_has_leader == 1 and tutti_raft_is_voter == 1 unless ignoring (thread) tutti_raft_stall_seconds >= 10) or 0 * max by (job) (tutti_raft_voters)) <= floor(max by (job) (tutti_raft_voters) / 2) + 1 and max by (job) (tutti_raft_voters) > 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} loses quorum if one more server fails."
      - alert: TuttiQuorumStalled
        expr: count by (job) (tutti_raft_is_voter == 1 and ignoring (thread) tutti_raft_stall_seconds >= 10) >= max by (job) (tutti_raft_voters) / 2
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} servers of {{ $labels.job }} are stalled; writes are unavailable."
      - alert: TuttiServerStalled
        expr: tutti_raft_stall_seconds >= 10
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.thread }} thread of {{ $labels.instance }} has made no progress for {{ $value | humanizeDuration }}."
      - alert: TuttiMaintenanceStalled
        expr: tutti_maintenance_stall_seconds > 300
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.task }} task of {{ $labels.instance }} has not completed for {{ $value | humanizeDuration }}."
      - alert: TuttiServerBehind
        expr: max by (job) (tutti_raft_commit_index) - on (job) group_right () tutti_raft_applied_index > 10000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is {{ $value }} entries behind."
      - alert: TuttiClusterPaused
        expr: max by (job) (tutti_cluster_paused) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The cluster is paused after a restore and waits for tuttictl cluster resume."
      - alert: TuttiControllersDisabled
        expr: max by (job) (tutti_controllers_disabled) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "A server has run with disabled controllers for an hour."
      - alert: TuttiEncryptionKeyMismatch
        expr: tutti_encryption_key_mismatch > 0 or (tutti_encryption_key_missing > 0 and on (job) tutti_encryption_key_missing == 0)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} lacks the cluster's encryption key."
      - alert: TuttiObjectQuarantined
        expr: max by (job) (tutti_quarantines) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Controllers have crashed a server {{ $value }} times."
      - alert: TuttiControllerPaused
        expr: max by (job) (tutti_quarantine_pauses) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Controllers are paused after a crash."
      - alert: TuttiControllerStuck
        expr: max by (job, controller) (tutti_workqueue_longest_running_seconds) > 120
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A pass of the {{ $labels.controller }} controller has been running for {{ $value | humanizeDuration }}."
      - alert: TuttiControllerThreadStuck
        expr: max by (job, thread) (tutti_reconcile_lag_seconds) > 120
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The {{ $labels.thread }} thread has not observed changes for {{ $value | humanizeDuration }}."
      - alert: TuttiControllerBehind
        expr: max by (job, controller) (tutti_workqueue_oldest_wait_seconds) > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "An object has waited {{ $value | humanizeDuration }} for the {{ $labels.controller }} controller."
      - alert: TuttiControllerFailing
        expr: max by (job, controller) (tutti_workqueue_failing_keys) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.controller }} controller fails repeatedly on {{ $value }} objects."
      - alert: TuttiWebhookFailing
        expr: max by (job) (tutti_webhook_consecutive_failures) >= 5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} calls of an admission or conversion webhook have failed in a row."
      - alert: TuttiObjectContested
        expr: max by (job, controller) (tutti_reconcile_contested) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Another writer keeps reverting the writes of the {{ $labels.controller }} controller."
      - alert: TuttiEffectsQueued
        expr: max by (job, class) (tutti_effect_oldest_wait_seconds) > 120
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "An external call of class {{ $labels.class }} has been queued for {{ $value | humanizeDuration }}."
      - alert: TuttiEffectsSlow
        expr: max by (job, class) (tutti_effect_longest_running_seconds{class!~"check|.*-watch"}) > 1800
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "An external call of class {{ $labels.class }} has been running for {{ $value | humanizeDuration }}."
      - alert: TuttiEffectsFailing
        expr: sum by (job, class) (rate(tutti_effect_errors_total[15m])) > 0.5 * sum by (job, class) (rate(tutti_effect_duration_seconds_count[15m]))
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "More than half of the external calls of class {{ $labels.class }} fail."
      - alert: TuttiGitFetchesQueued
        expr: max by (job) (tutti_git_fetch_oldest_wait_seconds) > 300
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A fetch of a GitRepository has been queued for {{ $value | humanizeDuration }}."
      - alert: TuttiEventsDelayed
        expr: max by (job) (tutti_subscription_oldest_event_seconds) > 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "An event has awaited delivery for {{ $value | humanizeDuration }}."
      - alert: TuttiComplianceScanStuck
        expr: tutti_compliance_scan_running_seconds > 600 or tutti_compliance_scan_failing == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The compliance scan of {{ $labels.instance }} hangs or fails."
      - alert: TuttiObjectsNotReady
        expr: max by (job, kind) (tutti_objects_not_ready{kind!~"CustomResource|Job|Pod|ReplicaSet|Site"} or max_over_time(tutti_objects_not_ready{kind!~"CustomResource|Job|Pod|ReplicaSet|Site"}[1m])) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} objects of kind {{ $labels.kind }} are not ready."
      - alert: TuttiSiteUnreachable
        expr: max by (job) (tutti_sites{status="Unreachable"} or max_over_time(tutti_sites{status="Unreachable"}[1m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} sites of {{ $labels.job }} have stopped sending heartbeats."
      - alert: TuttiCredentialSourceFailing
        expr: max by (job) (tutti_credential_sources_failing) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} CredentialSources of {{ $labels.job }} cannot issue, renew or revoke credentials."
      - alert: TuttiAutoscalerFailing
        expr: max by (job) (tutti_horizontalpodautoscalers{state="Failing"} or max_over_time(tutti_horizontalpodautoscalers{state="Failing"}[1m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} HorizontalPodAutoscalers of {{ $labels.job }} cannot scale."
      - alert: TuttiAutoscalerAtMaximum
        expr: max by (job) (tutti_horizontalpodautoscalers{state="AtMaximum"} or max_over_time(tutti_horizontalpodautoscalers{state="AtMaximum"}[1m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} HorizontalPodAutoscalers of {{ $labels.job }} need more than maxReplicas."
      - alert: TuttiPodsUnschedulable
        expr: max by (job) (tutti_unschedulable_pods or max_over_time(tutti_unschedulable_pods[1m])) > 0
        for: 20m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} pods of {{ $labels.job }} fit on no node."
      - alert: TuttiNodePressure
        expr: max by (job, condition) (tutti_nodes_under_pressure) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} nodes of {{ $labels.job }} report {{ $labels.condition }}."
      - alert: TuttiBudgetExceeded
        expr: max by (job) (tutti_budgets{state="Exceeded"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} Budgets of {{ $labels.job }} are spent."
      - alert: TuttiSlowDisk
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(tutti_wal_fsync_duration_seconds_bucket[5m]))) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "One in a hundred log syncs on {{ $labels.instance }} takes {{ $value | humanizeDuration }} or more."
      - alert: TuttiSlowCommits
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(tutti_raft_commit_duration_seconds_bucket[5m]))) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "One in a hundred commits on {{ $labels.instance }} takes {{ $value | humanizeDuration }} or more."
      - alert: TuttiDiskFilling
        expr: tutti_disk_free_bytes > 0 and tutti_disk_free_bytes < 2 * 1024 * 1024 * 1024
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B of disk left."
      - alert: TuttiInodesLow
        expr: tutti_disk_free_inodes < 10000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} free inodes."
      - alert: TuttiDiskFull
        expr: tutti_disk_pressure == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} rejects new objects: its disk is nearly full."
      - alert: TuttiAuditLogOverflow
        expr: max by (job) (increase(tutti_audit_records_total{chain="overflow"}[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "A tenant of {{ $labels.job }} exceeds its share of the audit log."
      - alert: TuttiAuditRecordsMissing
        expr: tutti_audit_missing_records > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} lacks audit records and cannot fetch them."
      - alert: TuttiMemoryLow
        expr: min_over_time(tutti_memory_headroom_bytes[5m]) == 0 or increase(tutti_memory_waits_total[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is low on memory and is shedding load."
      - alert: TuttiMemoryUnknown
        expr: tutti_memory_read_error == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot read its memory limit or usage."
      - alert: TuttiStoreFilling
        expr: max by (job) (tutti_store_usage_bytes / tutti_store_limit_bytes) > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The store of {{ $labels.job }} is at {{ $value | humanizePercentage }} of its limit."
      - alert: TuttiStoreFull
        expr: max by (job) (tutti_store_usage_bytes / tutti_store_limit_bytes) > 0.97
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} is about to reject new objects, or already does: its store is full."
      - alert: TuttiNamespaceFilling
        expr: max by (job, namespace) (tutti_namespace_store_usage_bytes / tutti_namespace_store_limit_bytes) > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Namespace {{ $labels.namespace }} is at {{ $value | humanizePercentage }} of its share of the store."
      - alert: TuttiLeaderChanges
        expr: changes(tutti_raft_term[15m]) > 3
        labels: {severity: warning}
        annotations:
          summary: The leader changed {{ $value }} times in 15 minutes, as {{ $labels.instance }} saw it.
      - alert: TuttiRequestsFail
        expr: sum by (job, verb) (rate(tutti_api_requests_total{code="5xx", verb!="connect"}[5m])) > 0.01 * (1 + sum by (job, verb) (rate(tutti_api_requests_total{code=~"[235]xx"}[5m])))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize }} {{ $labels.verb }} requests per second to {{ $labels.job }} fail with a server error."
      - alert: TuttiSlowWrites
        expr: histogram_quantile(0.99, sum by (job, le) (rate(tutti_api_request_duration_seconds_bucket{verb=~"create|update|patch"}[5m]))) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: One in a hundred writes to {{ $labels.job }} takes {{ $value | humanizeDuration }} and more.
      - alert: TuttiCertificateExpiring
        expr: tutti_certificate_expiration_timestamp_seconds - time() < 6 * 3600 and tutti_certificate_expiration_timestamp_seconds > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }} and was not renewed.
      - alert: TuttiCAExpiring
        expr: min by (job) (tutti_ca_expiration_timestamp_seconds > 0) - time() < 30 * 24 * 3600
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: The CA of {{ $labels.job }} expires in {{ $value | humanizeDuration }}, and every certificate with it.
      - alert: TuttiBackupFailing
        expr: tutti_backup_overdue_seconds > 1800 or min_over_time(tutti_backup_consecutive_failures[30m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The scheduled backup of {{ $labels.instance }} is failing or overdue.
      - alert: TuttiBackupMissing
        expr: max by (job) (tutti_backup_age_seconds) < 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: No server of {{ $labels.job }} has a scheduled backup.
      - alert: TuttiClockSkew
        expr: abs(tutti_clock_skew_seconds) > 2
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The clocks of {{ $labels.instance }} and {{ $labels.peer }} differ by {{ $value | humanizeDuration }}.
      - alert: TuttiClockOffset
        expr: abs(tutti_time_seconds - timestamp(tutti_time_seconds)) > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The clocks of {{ $labels.instance }} and Prometheus differ by {{ $value | humanizeDuration }}.
      - alert: TuttiVersionsDiffer
        expr: count by (job) (count by (job, version) (tutti_build_info)) > 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: The servers of {{ $labels.job }} run different versions; an upgrade was not finished.
