# What the alerts report for series that a healthy cluster does not have: promtool test rules.
rule_files: [../../docs/ops/monitoring/alerts.yml]
tests:
  - name: every server is down
    interval: 30s
    input_series:
      - {series: 'up{job="tutti-prod", instance="s1"}', values: 0x20}
      - {series: 'up{job="tutti-prod", instance="s2"}', values: 0x20}
      - {series: 'up{job="another", instance="a"}', values: 0x20}
    alert_rule_test:
      - eval_time: 2m
        alertname: TuttiNoLeader
        exp_alerts:
          - exp_labels: {severity: critical, job: tutti-prod}
            exp_annotations: {summary: "No server of tutti-prod has a leader, or none responds; writes are unavailable."}
  - name: one of two servers is down
    interval: 30s
    input_series:
      - {series: 'up{job="tutti-prod", instance="s1"}', values: 0x20}
      - {series: 'up{job="tutti-prod", instance="s2"}', values: 1x20}
      - {series: 'tutti_raft_has_leader{job="tutti-prod", instance="s2"}', values: 1x20}
    alert_rule_test:
      - {eval_time: 2m, alertname: TuttiNoLeader, exp_alerts: []}
  - name: a spare is no vote, so of three voters and two spares one voter more may not go
    interval: 1m
    input_series:
      - {series: 'tutti_raft_voters{job="tutti-prod", instance="s1"}', values: 3x20}
      - {series: 'tutti_raft_has_leader{job="tutti-prod", instance="s1"}', values: 1x20}
      - {series: 'tutti_raft_has_leader{job="tutti-prod", instance="s2"}', values: 1x20}
      - {series: 'tutti_raft_has_leader{job="tutti-prod", instance="s4"}', values: 1x20}
      - {series: 'tutti_raft_has_leader{job="tutti-prod", instance="s5"}', values: 1x20}
      - {series: 'tutti_raft_is_voter{job="tutti-prod", instance="s1"}', values: 1x20}
      - {series: 'tutti_raft_is_voter{job="tutti-prod", instance="s2"}', values: 1x20}
      - {series: 'tutti_raft_is_voter{job="tutti-prod", instance="s4"}', values: 0x20}
      - {series: 'tutti_raft_is_voter{job="tutti-prod", instance="s5"}', values: 0x20}
    alert_rule_test:
      - eval_time: 10m
        alertname: TuttiQuorumAtRisk
        exp_alerts:
          - exp_labels: {severity: critical, job: tutti-prod}
            exp_annotations: {summary: tutti-prod loses quorum if one more server fails.}
  - name: a stalled voter does not count toward the quorum
    interval: 1m
    input_series:
      - {series: 'tutti_raft_voters{job="tutti", instance="s1"}', values: 3x20}
      - {series: 'tutti_raft_has_leader{job="tutti", instance="s1"}', values: 1x20}
      - {series: 'tutti_raft_has_leader{job="tutti", instance="s2"}', values: 1x20}
      - {series: 'tutti_raft_has_leader{job="tutti", instance="s3"}', values: 1x20}
      - {series: 'tutti_raft_is_voter{job="tutti", instance="s1"}', values: 1x20}
      - {series: 'tutti_raft_is_voter{job="tutti", instance="s2"}', values: 1x20}
      - {series: 'tutti_raft_is_voter{job="tutti", instance="s3"}', values: 1x20}
      - {series: 'tutti_raft_stall_seconds{job="tutti", instance="s3", thread="core"}', values: 1x20}
      - {series: 'tutti_raft_stall_seconds{job="tutti", instance="s3", thread="log"}', values: 0x9 60+60x10}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 9m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 16m
        exp_samples:
          - {labels: '{alertname="TuttiQuorumAtRisk"}', value: 1}
          - {labels: '{alertname="TuttiServerStalled"}', value: 1}
  - name: a maintenance task that hangs raises an alert, and a short one does not
    interval: 1m
    input_series:
      - {series: 'tutti_maintenance_stall_seconds{job="tutti", instance="s1", task="audit"}', values: 0+60x10}
      - {series: 'tutti_maintenance_stall_seconds{job="tutti", instance="s1", task="snapshot"}', values: 0+60x3 0x6}
    alert_rule_test:
      - eval_time: 8m
        alertname: TuttiMaintenanceStalled
        exp_alerts:
          - exp_labels: {severity: warning, job: tutti, instance: s1, task: audit}
            exp_annotations: {summary: The audit task of s1 has not completed for 8m 0s.}
  - name: one server is down and the others stall
    interval: 1m
    input_series:
      - {series: 'tutti_raft_voters{job="tutti", instance="s1"}', values: 3x20}
      - {series: 'tutti_raft_has_leader{job="tutti", instance="s1"}', values: 1x20}
      - {series: 'tutti_raft_has_leader{job="tutti", instance="s2"}', values: 1x20}
      - {series: 'tutti_raft_is_voter{job="tutti", instance="s1"}', values: 1x20}
      - {series: 'tutti_raft_is_voter{job="tutti", instance="s2"}', values: 1x20}
      - {series: 'tutti_raft_stall_seconds{job="tutti", instance="s1", thread="log"}', values: 60x20}
      - {series: 'tutti_raft_stall_seconds{job="tutti", instance="s2", thread="log"}', values: 60x20}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing", severity="critical"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="TuttiQuorumAtRisk"}', value: 1}
          - {labels: '{alertname="TuttiQuorumStalled"}', value: 1}
  - name: only the affected servers and verbs fire alerts
    interval: 1m
    input_series:
      - {series: 'tutti_time_seconds{job="tutti", instance="s1"}', values: 9+60x20}
      - {series: 'tutti_time_seconds{job="tutti", instance="s2"}', values: 900+60x20}
      - {series: 'tutti_encryption_key_missing{job="tutti", instance="s1"}', values: 0x20}
      - {series: 'tutti_encryption_key_missing{job="tutti", instance="s3"}', values: 1x20}
      - {series: 'tutti_encryption_key_missing{job="tutti-keyless", instance="s4"}', values: 1x20}
      - {series: 'tutti_api_requests_total{job="tutti", verb="connect", code="5xx"}', values: 0+60x20}
      - {series: 'tutti_api_requests_total{job="tutti", verb="create", code="5xx"}', values: 0+60x20}
      - {series: 'tutti_api_requests_total{job="tutti", verb="create", code="4xx"}', values: 0+60000x20}
      - {series: 'tutti_api_requests_total{job="tutti", verb="other", code="2xx"}', values: 0+60000x20}
    promql_expr_test:
      - expr: count by (alertname, instance, verb) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="TuttiClockOffset", instance="s2"}', value: 1}
          - {labels: '{alertname="TuttiEncryptionKeyMismatch", instance="s3"}', value: 1}
          - {labels: '{alertname="TuttiRequestsFail", verb="create"}', value: 1}
  - name: a change of leader does not restart the wait of an alert on objects
    interval: 30s
    input_series:
      - {series: 'tutti_unschedulable_pods{job="tutti", instance="s1"}', values: 1x19 stale}
      - {series: 'tutti_unschedulable_pods{job="tutti", instance="s2"}', values: _x21 1x30}
    promql_expr_test:
      - expr: count(ALERTS{alertstate="firing"})
        eval_time: 21m
        exp_samples: [{value: 1}]
  - name: a certificate ends three hours after the beginning of time
    interval: 1m
    input_series:
      - {series: 'tutti_certificate_expiration_timestamp_seconds{job="tutti-prod", instance="s1"}', values: 10800x20}
      - {series: 'tutti_certificate_expiration_timestamp_seconds{job="tutti-prod", instance="s2"}', values: 108000x20}
    alert_rule_test:
      - eval_time: 15m
        alertname: TuttiCertificateExpiring
        exp_alerts:
          - exp_labels: {severity: critical, job: tutti-prod, instance: s1}
            exp_annotations: {summary: The certificate of s1 expires in 2h 45m 0s and was not renewed.}
  - name: the CA expires within 30 days
    interval: 1m
    input_series:
      - {series: 'tutti_ca_expiration_timestamp_seconds{job="tutti-prod", instance="s1"}', values: 2592000x200}
      - {series: 'tutti_ca_expiration_timestamp_seconds{job="tutti-prod", instance="s2"}', values: 2592000x200}
      - {series: 'tutti_ca_expiration_timestamp_seconds{job="another", instance="a"}', values: 259200000x200}
      - {series: 'tutti_ca_expiration_timestamp_seconds{job="unknown", instance="a"}', values: 0x200}
    alert_rule_test:
      - eval_time: 2h
        alertname: TuttiCAExpiring
        exp_alerts:
          - exp_labels: {severity: warning, job: tutti-prod}
            exp_annotations: {summary: "The CA of tutti-prod expires in 29d 22h 0m 0s, and every certificate with it."}
  - name: a namespace approaches its share while the store has room
    interval: 1m
    input_series:
      - {series: 'tutti_store_usage_bytes{job="tutti-prod", instance="s1"}', values: 500x10}
      - {series: 'tutti_store_limit_bytes{job="tutti-prod", instance="s1"}', values: 1000x10}
      - {series: 'tutti_namespace_store_usage_bytes{job="tutti-prod", instance="s1", namespace="shop"}', values: 90x10}
      - {series: 'tutti_namespace_store_limit_bytes{job="tutti-prod", instance="s1", namespace="shop"}', values: 100x10}
    alert_rule_test:
      - {eval_time: 8m, alertname: TuttiStoreFilling, exp_alerts: []}
      - eval_time: 8m
        alertname: TuttiNamespaceFilling
        exp_alerts:
          - exp_labels: {severity: warning, job: tutti-prod, namespace: shop}
            exp_annotations: {summary: Namespace shop is at 90% of its share of the store.}
  - name: provider calls hang, and only long waits alert
    interval: 1m
    input_series:
      - {series: 'tutti_effect_oldest_wait_seconds{job="tutti-prod", instance="s1", class="program"}', values: 0+60x20}
      - {series: 'tutti_effect_oldest_wait_seconds{job="tutti-prod", instance="s2", class="program"}', values: 0x20}
      - {series: 'tutti_effect_oldest_wait_seconds{job="tutti-prod", instance="s1", class="dns"}', values: 2x20}
      - {series: 'tutti_workqueue_longest_running_seconds{job="tutti-prod", instance="s1", controller="stack"}', values: 0+60x20}
    alert_rule_test:
      - eval_time: 10m
        alertname: TuttiEffectsQueued
        exp_alerts:
          - exp_labels: {severity: warning, job: tutti-prod, class: program}
            exp_annotations: {summary: "An external call of class program has been queued for 10m 0s."}
      - eval_time: 5m
        alertname: TuttiControllerStuck
        exp_alerts:
          - exp_labels: {severity: critical, job: tutti-prod, controller: stack}
            exp_annotations: {summary: "A pass of the stack controller has been running for 5m 0s."}
  - name: work outside the controllers' queues is stuck
    interval: 1m
    input_series:
      - {series: 'tutti_git_fetch_oldest_wait_seconds{job="tutti-prod", instance="s1"}', values: 0+60x30}
      - {series: 'tutti_subscription_oldest_event_seconds{job="tutti-prod", instance="s1"}', values: 3600+60x30}
      - {series: 'tutti_compliance_scan_running_seconds{job="tutti-prod", instance="s1"}', values: 0+60x30}
      - {series: 'tutti_compliance_scan_failing{job="tutti-prod", instance="s2"}', values: 1x30}
      - {series: 'tutti_compliance_scan_failing{job="tutti-prod", instance="s3"}', values: 1x5 0x25}
    alert_rule_test:
      - eval_time: 20m
        alertname: TuttiGitFetchesQueued
        exp_alerts:
          - exp_labels: {severity: warning, job: tutti-prod}
            exp_annotations: {summary: "A fetch of a GitRepository has been queued for 20m 0s."}
      - eval_time: 20m
        alertname: TuttiEventsDelayed
        exp_alerts:
          - exp_labels: {severity: warning, job: tutti-prod}
            exp_annotations: {summary: "An event has awaited delivery for 1h 20m 0s."}
      - eval_time: 30m
        alertname: TuttiComplianceScanStuck
        exp_alerts:
          - exp_labels: {severity: warning, job: tutti-prod, instance: s1}
            exp_annotations: {summary: The compliance scan of s1 hangs or fails.}
          - exp_labels: {severity: warning, job: tutti-prod, instance: s2}
            exp_annotations: {summary: The compliance scan of s2 hangs or fails.}
  - name: a budget is spent, and pods wait only briefly for new nodes
    interval: 1m
    input_series:
      - {series: 'tutti_budgets{job="tutti-prod", instance="s1", state="Exceeded"}', values: 2x30}
      - {series: 'tutti_unschedulable_pods{job="tutti-prod", instance="s1"}', values: 5x10 0x5 5x15}
    alert_rule_test:
      - {eval_time: 25m, alertname: TuttiPodsUnschedulable, exp_alerts: []}
      - eval_time: 25m
        alertname: TuttiBudgetExceeded
        exp_alerts:
          - exp_labels: {severity: warning, job: tutti-prod}
            exp_annotations: {summary: 2 Budgets of tutti-prod are spent.}
  - name: a node stays under pressure
    interval: 1m
    input_series:
      - {series: 'tutti_nodes_under_pressure{job="tutti-prod", instance="s1", condition="DiskPressure"}', values: 2x10}
    alert_rule_test:
      - {eval_time: 1m, alertname: TuttiNodePressure, exp_alerts: []}
      - eval_time: 3m
        alertname: TuttiNodePressure
        exp_alerts:
          - exp_labels: {severity: warning, job: tutti-prod, condition: DiskPressure}
            exp_annotations: {summary: 2 nodes of tutti-prod report DiskPressure.}
  - name: a credential source keeps failing
    interval: 1m
    input_series:
      - {series: 'tutti_credential_sources_failing{job="tutti-prod", instance="s1"}', values: 2x10}
    alert_rule_test:
      - {eval_time: 4m, alertname: TuttiCredentialSourceFailing, exp_alerts: []}
      - eval_time: 6m
        alertname: TuttiCredentialSourceFailing
        exp_alerts:
          - exp_labels: {severity: warning, job: tutti-prod}
            exp_annotations: {summary: "2 CredentialSources of tutti-prod cannot issue, renew or revoke credentials."}
  - name: values beyond the thresholds fire their alerts
    interval: 1m
    input_series:
      - {series: 'up{job="tutti"}', values: 0x70}
      - {series: 'tutti_workqueue_oldest_wait_seconds{job="tutti"}', values: 61x70}
      - {series: 'tutti_workqueue_failing_keys{job="tutti"}', values: 1x70}
      - {series: 'tutti_webhook_consecutive_failures{job="tutti"}', values: 5x70}
      - {series: 'tutti_reconcile_contested{job="tutti"}', values: 1x70}
      - {series: 'tutti_reconcile_lag_seconds{job="tutti"}', values: 121x70}
      - {series: 'tutti_quarantines{job="tutti"}', values: 1x70}
      - {series: 'tutti_quarantine_pauses{job="tutti"}', values: 1x70}
      - {series: 'tutti_cluster_paused{job="tutti"}', values: 1x70}
      - {series: 'tutti_encryption_key_mismatch{job="tutti"}', values: 1x70}
      - {series: 'tutti_controllers_disabled{job="tutti"}', values: 1x70}
      - {series: 'tutti_sites{job="tutti", status="Unreachable"}', values: 1x70}
      - {series: 'tutti_objects_not_ready{job="tutti", kind="Stack"}', values: 1x70}
      - {series: 'tutti_audit_missing_records{job="tutti"}', values: 1x70}
      - {series: 'tutti_audit_records_total{job="tutti", chain="overflow"}', values: 0+1x70}
      - {series: 'tutti_raft_term{job="tutti"}', values: 0+1x70}
      - {series: 'tutti_backup_overdue_seconds{job="tutti"}', values: 1801x70}
      - {series: 'tutti_backup_age_seconds{job="tutti"}', values: -1x70}
      - {series: 'tutti_memory_headroom_bytes{job="tutti"}', values: 0x70}
      - {series: 'tutti_memory_read_error{job="tutti"}', values: 1x70}
      - {series: 'tutti_store_usage_bytes{job="tutti"}', values: 98x70}
      - {series: 'tutti_store_limit_bytes{job="tutti"}', values: 100x70}
      - {series: 'tutti_build_info{job="tutti", version="1"}', values: 1x70}
      - {series: 'tutti_build_info{job="tutti", version="2"}', values: 1x70}
      - {series: 'tutti_raft_commit_index{job="tutti"}', values: 10002x70}
      - {series: 'tutti_raft_applied_index{job="tutti"}', values: 1x70}
      - {series: 'tutti_horizontalpodautoscalers{job="tutti", state="Failing"}', values: 1x70}
      - {series: 'tutti_horizontalpodautoscalers{job="tutti", state="AtMaximum"}', values: 1x70}
      - {series: 'tutti_disk_free_bytes{job="tutti"}', values: 1x70}
      - {series: 'tutti_disk_free_inodes{job="tutti"}', values: 0x70}
      - {series: 'tutti_disk_pressure{job="tutti"}', values: 1x70}
      - {series: 'tutti_clock_skew_seconds{job="tutti"}', values: -3x70}
      - {series: 'tutti_effect_longest_running_seconds{job="tutti", class="dns"}', values: 1801x70}
      - {series: 'tutti_effect_errors_total{job="tutti"}', values: 0+6x70}
      - {series: 'tutti_effect_duration_seconds_count{job="tutti"}', values: 0+10x70}
      - {series: 'tutti_api_requests_total{job="tutti", code="5xx"}', values: 0+9x70}
      - {series: 'tutti_api_requests_total{job="tutti", code="2xx"}', values: 0+200x70}
      - {series: 'tutti_wal_fsync_duration_seconds_bucket{job="tutti", le="0.1"}', values: 0x70}
      - {series: 'tutti_wal_fsync_duration_seconds_bucket{job="tutti", le="1"}', values: 0+9x70}
      - {series: 'tutti_wal_fsync_duration_seconds_bucket{job="tutti", le="+Inf"}', values: 0+9x70}
      - {series: 'tutti_raft_commit_duration_seconds_bucket{job="tutti", le="0.1"}', values: 0x70}
      - {series: 'tutti_raft_commit_duration_seconds_bucket{job="tutti", le="1"}', values: 0+9x70}
      - {series: 'tutti_raft_commit_duration_seconds_bucket{job="tutti", le="+Inf"}', values: 0+9x70}
      - {series: 'tutti_api_request_duration_seconds_bucket{job="tutti", verb="create", le="0.1"}', values: 0x70}
      - {series: 'tutti_api_request_duration_seconds_bucket{job="tutti", verb="create", le="1"}', values: 0+9x70}
      - {series: 'tutti_api_request_duration_seconds_bucket{job="tutti", verb="create", le="+Inf"}', values: 0+9x70}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 65m
        exp_samples:
          - {labels: '{alertname="TuttiAuditLogOverflow"}', value: 1}
          - {labels: '{alertname="TuttiAuditRecordsMissing"}', value: 1}
          - {labels: '{alertname="TuttiAutoscalerAtMaximum"}', value: 1}
          - {labels: '{alertname="TuttiAutoscalerFailing"}', value: 1}
          - {labels: '{alertname="TuttiBackupFailing"}', value: 1}
          - {labels: '{alertname="TuttiBackupMissing"}', value: 1}
          - {labels: '{alertname="TuttiClockSkew"}', value: 1}
          - {labels: '{alertname="TuttiClusterPaused"}', value: 1}
          - {labels: '{alertname="TuttiControllerBehind"}', value: 1}
          - {labels: '{alertname="TuttiControllerFailing"}', value: 1}
          - {labels: '{alertname="TuttiControllerThreadStuck"}', value: 1}
          - {labels: '{alertname="TuttiControllersDisabled"}', value: 1}
          - {labels: '{alertname="TuttiDiskFilling"}', value: 1}
          - {labels: '{alertname="TuttiDiskFull"}', value: 1}
          - {labels: '{alertname="TuttiInodesLow"}', value: 1}
          - {labels: '{alertname="TuttiEffectsFailing"}', value: 1}
          - {labels: '{alertname="TuttiEncryptionKeyMismatch"}', value: 1}
          - {labels: '{alertname="TuttiEffectsSlow"}', value: 1}
          - {labels: '{alertname="TuttiLeaderChanges"}', value: 1}
          - {labels: '{alertname="TuttiNoLeader"}', value: 1}
          - {labels: '{alertname="TuttiObjectContested"}', value: 1}
          - {labels: '{alertname="TuttiObjectQuarantined"}', value: 1}
          - {labels: '{alertname="TuttiControllerPaused"}', value: 1}
          - {labels: '{alertname="TuttiObjectsNotReady"}', value: 1}
          - {labels: '{alertname="TuttiRequestsFail"}', value: 1}
          - {labels: '{alertname="TuttiServerBehind"}', value: 1}
          - {labels: '{alertname="TuttiMemoryLow"}', value: 1}
          - {labels: '{alertname="TuttiMemoryUnknown"}', value: 1}
          - {labels: '{alertname="TuttiServerDown"}', value: 1}
          - {labels: '{alertname="TuttiSiteUnreachable"}', value: 1}
          - {labels: '{alertname="TuttiSlowCommits"}', value: 1}
          - {labels: '{alertname="TuttiSlowDisk"}', value: 1}
          - {labels: '{alertname="TuttiSlowWrites"}', value: 1}
          - {labels: '{alertname="TuttiStoreFilling"}', value: 1}
          - {labels: '{alertname="TuttiStoreFull"}', value: 1}
          - {labels: '{alertname="TuttiVersionsDiffer"}', value: 1}
          - {labels: '{alertname="TuttiWebhookFailing"}', value: 1}
  - name: values within the thresholds and long health checks fire no alert
    interval: 1m
    input_series:
      - {series: 'up{job="tutti"}', values: 1x70}
      - {series: 'tutti_workqueue_oldest_wait_seconds{job="tutti"}', values: 60x70}
      - {series: 'tutti_workqueue_failing_keys{job="tutti"}', values: 0x70}
      - {series: 'tutti_webhook_consecutive_failures{job="tutti"}', values: 4x70}
      - {series: 'tutti_reconcile_contested{job="tutti"}', values: 0x70}
      - {series: 'tutti_reconcile_lag_seconds{job="tutti"}', values: 120x70}
      - {series: 'tutti_quarantines{job="tutti"}', values: 0x70}
      - {series: 'tutti_quarantine_pauses{job="tutti"}', values: 0x70}
      - {series: 'tutti_cluster_paused{job="tutti"}', values: 0x70}
      - {series: 'tutti_encryption_key_mismatch{job="tutti"}', values: 0x70}
      - {series: 'tutti_controllers_disabled{job="tutti"}', values: 0x70}
      - {series: 'tutti_sites{job="tutti", status="Unreachable"}', values: 0x70}
      - {series: 'tutti_objects_not_ready{job="tutti", kind="Stack"}', values: 0x70}
      - {series: 'tutti_audit_missing_records{job="tutti"}', values: 0x70}
      - {series: 'tutti_audit_records_total{job="tutti", chain="overflow"}', values: 5x70}
      - {series: 'tutti_raft_term{job="tutti"}', values: 2x70}
      - {series: 'tutti_backup_overdue_seconds{job="tutti"}', values: 1800x70}
      - {series: 'tutti_backup_age_seconds{job="tutti", instance="s1"}', values: -1x70}
      - {series: 'tutti_backup_age_seconds{job="tutti", instance="s2"}', values: 0x70}
      - {series: 'tutti_memory_headroom_bytes{job="tutti"}', values: 1x70}
      - {series: 'tutti_memory_read_error{job="tutti"}', values: 0x70}
      - {series: 'tutti_store_usage_bytes{job="tutti"}', values: 80x70}
      - {series: 'tutti_store_limit_bytes{job="tutti"}', values: 100x70}
      - {series: 'tutti_build_info{job="tutti", version="1"}', values: 1x70}
      - {series: 'tutti_raft_commit_index{job="tutti"}', values: 10001x70}
      - {series: 'tutti_raft_applied_index{job="tutti"}', values: 1x70}
      - {series: 'tutti_horizontalpodautoscalers{job="tutti", state="Failing"}', values: 0x70}
      - {series: 'tutti_horizontalpodautoscalers{job="tutti", state="AtMaximum"}', values: 0x70}
      - {series: 'tutti_disk_free_bytes{job="tutti"}', values: 2147483648x70}
      - {series: 'tutti_disk_free_inodes{job="tutti"}', values: 10000x70}
      - {series: 'tutti_disk_pressure{job="tutti"}', values: 0x70}
      - {series: 'tutti_clock_skew_seconds{job="tutti"}', values: 2x70}
      - {series: 'tutti_effect_longest_running_seconds{job="tutti", class="dns"}', values: 1800x70}
      - {series: 'tutti_effect_longest_running_seconds{job="tutti", class="check"}', values: 4000x70}
      - {series: 'tutti_effect_errors_total{job="tutti"}', values: 0+4x70}
      - {series: 'tutti_effect_duration_seconds_count{job="tutti"}', values: 0+10x70}
      - {series: 'tutti_api_requests_total{job="tutti", code="5xx"}', values: 0+1x70}
      - {series: 'tutti_api_requests_total{job="tutti", code="2xx"}', values: 0+200x70}
      - {series: 'tutti_wal_fsync_duration_seconds_bucket{job="tutti", le="0.1"}', values: 0+9x70}
      - {series: 'tutti_wal_fsync_duration_seconds_bucket{job="tutti", le="1"}', values: 0+9x70}
      - {series: 'tutti_wal_fsync_duration_seconds_bucket{job="tutti", le="+Inf"}', values: 0+9x70}
      - {series: 'tutti_raft_commit_duration_seconds_bucket{job="tutti", le="0.1"}', values: 0+9x70}
      - {series: 'tutti_raft_commit_duration_seconds_bucket{job="tutti", le="1"}', values: 0+9x70}
      - {series: 'tutti_raft_commit_duration_seconds_bucket{job="tutti", le="+Inf"}', values: 0+9x70}
      - {series: 'tutti_api_request_duration_seconds_bucket{job="tutti", verb="create", le="0.1"}', values: 0+9x70}
      - {series: 'tutti_api_request_duration_seconds_bucket{job="tutti", verb="create", le="1"}', values: 0+9x70}
      - {series: 'tutti_api_request_duration_seconds_bucket{job="tutti", verb="create", le="+Inf"}', values: 0+9x70}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 65m
        exp_samples: []
