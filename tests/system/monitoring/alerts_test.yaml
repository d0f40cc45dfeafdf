# Tests of the alerts: promtool test rules alerts_test.yaml
rule_files: [../../../deploy/monitoring/alerts.yaml]
evaluation_interval: 30s
tests:
  - name: A healthy cluster causes no alert
    interval: 30s
    input_series: &healthy
      - { series: 'quorate_build_info{job="q", instance="a", version="1"}', values: 1x60 }
      - { series: 'quorate_tool_calls_total{job="q", instance="a", tool="claim", outcome="ok"}', values: 0+300x60 }
      - { series: 'quorate_tool_calls_total{job="q", instance="a", tool="claim", outcome="retry"}', values: 0+3x60 }
      - { series: 'quorate_tool_call_duration_seconds_bucket{job="q", instance="a", tool="claim", le="0.5"}', values: 0+303x60 }
      - { series: 'quorate_tool_call_duration_seconds_bucket{job="q", instance="a", tool="claim", le="2.5"}', values: 0+303x60 }
      - { series: 'quorate_tool_call_duration_seconds_bucket{job="q", instance="a", tool="claim", le="+Inf"}', values: 0+303x60 }
      - { series: 'quorate_tool_call_duration_seconds_bucket{job="q", instance="a", tool="submit", le="0.5"}', values: 0x60 }
      - { series: 'quorate_tool_call_duration_seconds_bucket{job="q", instance="a", tool="submit", le="+Inf"}', values: 0+303x60 }
      - { series: 'quorate_group_leads{job="q", instance="a", group="0"}', values: 1x60 }
      - { series: 'quorate_backup_age_seconds{job="q", instance="a", group="0"}', values: 60x60 }
      - { series: 'quorate_group_leads{job="q", instance="b", group="0"}', values: 0x60 }
      - { series: 'quorate_auth_refusals_total{job="q", instance="a", reason="no token"}', values: 0+10x60 }
      - { series: 'quorate_outbox_oldest_age_seconds{job="q", instance="a", group="0"}', values: 20x60 }
      - { series: 'quorate_peer_connected{job="q", instance="a", peer="2"}', values: 0x60 }
      - { series: 'quorate_peer_connected{job="q", instance="b", peer="2"}', values: 1x60 }
      - { series: 'quorate_group_stopped{job="q", instance="a", group="0"}', values: 0x60 }
      - { series: 'quorate_group_state_mismatch{job="q", instance="a", group="0"}', values: 0x60 }
      - { series: 'quorate_disk_free_bytes{job="q", instance="a"}', values: 5000000000x60 }
      - { series: 'quorate_disk_free_min_bytes{job="q", instance="a"}', values: 1073741824x60 }
      - { series: 'quorate_node_unfit{job="q", instance="a", reason="slow"}', values: 0x60 }
      - { series: 'quorate_node_unfit{job="q", instance="a", reason="drained"}', values: 1x60 }
      - { series: 'quorate_certificate_expiry_seconds{job="q", instance="a"}', values: 2000000x60 }
    promql_expr_test:
      - { expr: 'count(ALERTS) or vector(0)', eval_time: 25m, exp_samples: [{ labels: '{}', value: 0 }] }

  - name: Each fault causes its alert, and no other
    interval: 30s
    input_series:
      - { series: 'quorate_build_info{job="q", instance="a", version="1"}', values: 1x60 _x20 }
      - { series: 'quorate_tool_calls_total{job="q", instance="a", tool="claim", outcome="ok"}', values: 0+300x150 }
      - { series: 'quorate_tool_calls_total{job="q", instance="a", tool="claim", outcome="retry"}', values: 0+30x150 }
      - { series: 'quorate_tool_call_duration_seconds_bucket{job="q", instance="a", tool="claim", le="0.5"}', values: 0+300x150 }
      - { series: 'quorate_tool_call_duration_seconds_bucket{job="q", instance="a", tool="claim", le="2.5"}', values: 0+330x150 }
      - { series: 'quorate_tool_call_duration_seconds_bucket{job="q", instance="a", tool="claim", le="+Inf"}', values: 0+330x150 }
      - { series: 'quorate_group_leads{job="q", instance="a", group="0"}', values: 0x150 }
      - { series: 'quorate_group_leads{job="q", instance="b", group="0"}', values: 0x150 }
      - { series: 'quorate_auth_refusals_total{job="q", instance="a", reason="issuer unavailable"}', values: 0+10x150 }
      - { series: 'quorate_outbox_oldest_age_seconds{job="q", instance="a", group="0"}', values: 1000x150 }
      - { series: 'quorate_backup_age_seconds{job="q", instance="a", group="0"}', values: 4000x150 }
      - { series: 'quorate_peer_connected{job="q", instance="a", peer="2"}', values: 0x150 }
      - { series: 'quorate_peer_connected{job="q", instance="b", peer="2"}', values: 0x150 }
      - { series: 'quorate_group_stopped{job="q", instance="a", group="0"}', values: 1x150 }
      - { series: 'quorate_disk_free_bytes{job="q", instance="a"}', values: 2000000000x150 }
      - { series: 'quorate_disk_free_min_bytes{job="q", instance="a"}', values: 1073741824x150 }
      - { series: 'quorate_node_unfit{job="q", instance="a", reason="slow"}', values: 1x150 }
      - { series: 'quorate_node_unfit{job="q", instance="a", reason="clock"}', values: 1x150 }
      - { series: 'quorate_clock_ahead_ms{job="q", instance="a"}', values: 1500x150 }
      - { series: 'quorate_certificate_expiry_seconds{job="q", instance="a"}', values: 600000x150 }
    alert_rule_test:
      - alertname: QuorateDown
        eval_time: 75m
        exp_alerts:
          - exp_labels: { severity: critical, job: q }
            exp_annotations:
              summary: No Quorate node of job q reports metrics
              runbook_url: docs/operators/runbooks.md#no-node-answers
      - alertname: QuorateCallsFail
        eval_time: 25m
        exp_alerts:
          - exp_labels: { severity: critical, job: q }
            exp_annotations:
              summary: 9.091% of the calls fail
              runbook_url: docs/operators/runbooks.md#calls-fail
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 65m
        exp_samples:
          - { labels: '{alertname="QuorateBackupFails"}', value: 1 }
          - { labels: '{alertname="QuorateCallsFail"}', value: 1 }
          - { labels: '{alertname="QuorateCallsSlow"}', value: 1 }
          - { labels: '{alertname="QuorateCertificateExpires"}', value: 1 }
          - { labels: '{alertname="QuorateClockWrong"}', value: 1 }
          - { labels: '{alertname="QuorateDiskSlow"}', value: 1 }
          - { labels: '{alertname="QuorateDiskSpaceLow"}', value: 1 }
          - { labels: '{alertname="QuorateDown"}', value: 1 }
          - { labels: '{alertname="QuorateGroupWithoutLeader"}', value: 1 }
          - { labels: '{alertname="QuorateNodeDown"}', value: 1 }
          - { labels: '{alertname="QuorateNotificationsStuck"}', value: 1 }
          - { labels: '{alertname="QuorateReplicaDamaged"}', value: 1 }
          - { labels: '{alertname="QuorateSignInFails"}', value: 1 }

  - name: A backup that has stored data within the last hour may fail for a while
    interval: 1m
    input_series:
      - { series: 'quorate_backup_bytes_total{job="q", instance="a"}', values: 0+100x10 1000x80 }
      - { series: 'quorate_backup_errors_total{job="q", instance="a"}', values: 0x10 1+1x80 }
    alert_rule_test:
      - { alertname: QuorateBackupFails, eval_time: 65m, exp_alerts: [] }
      - alertname: QuorateBackupFails
        eval_time: 80m
        exp_alerts:
          - exp_labels: { severity: warning, job: q }
            exp_annotations:
              summary: The backup fails, and has stored nothing in the last hour
              runbook_url: docs/operators/runbooks.md#the-backup-fails

  - name: Announcements that keep failing cause an alert, and a single failure does not
    interval: 1m
    input_series:
      - { series: 'quorate_blocked{job="q", instance="a", reason="store_fails"}', values: 1x20 }
      - { series: 'quorate_blocked{job="well", instance="b", reason="store_fails"}', values: 0x8 1x2 0x8 }
    alert_rule_test:
      - alertname: QuorateAnnouncementsFail
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: critical, job: q, reason: store_fails }
            exp_annotations:
              summary: Actions wait, because their intent records cannot be written to the store of the backup (store_fails)
              runbook_url: docs/operators/runbooks.md#announcements-fail

  - name: Missing replicas cause one alert, also while the leader changes
    interval: 1m
    input_series:
      - { series: 'quorate_group_replicas_missing{job="q", instance="a", group="0"}', values: 1x9 stale }
      - { series: 'quorate_group_replicas_missing{job="q", instance="b", group="0"}', values: _x10 1x10 }
      - { series: 'quorate_group_replicas_missing{job="well", instance="c", group="0"}', values: 1x5 0x15 }
    alert_rule_test:
      - alertname: QuorateReplicasMissing
        eval_time: 18m
        exp_alerts:
          - exp_labels: { severity: warning, job: q }
            exp_annotations:
              summary: A shard lacks 1 of the replicas that replication_factor asks for
              runbook_url: docs/operators/runbooks.md#replicas-are-missing

  - name: A node finds no backup of a group, although its leader reports none as old
    interval: 1m
    input_series:
      - { series: 'quorate_backup_age_seconds{job="q", instance="b", group="0"}', values: 30x20 }
      - { series: 'quorate_backup_oldest_age_seconds{job="q", instance="a"}', values: 7200x20 }
    alert_rule_test:
      - alertname: QuorateBackupFails
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, job: q, instance: a }
            exp_annotations:
              summary: a has found no restorable backup of some group for 2h 0m 0s
              runbook_url: docs/operators/runbooks.md#the-backup-fails

  - name: A dead node causes one alert, and the targets of other jobs cause none
    interval: 1m
    input_series:
      - { series: 'quorate_build_info{job="a-quorate-nodes", instance="a"}', values: 1x10 }
      - { series: 'quorate_peer_connected{job="a-quorate-nodes", instance="a", peer="2"}', values: 0x10 }
      - { series: 'up{job="a-quorate-nodes", instance="b"}', values: 0x10 }
      - { series: 'quorate_build_info{job="pods", instance="c"}', values: 1x10 }
      - { series: 'up{job="pods", instance="d"}', values: 0x10 }
      - { series: 'up{job="quorate-worker", instance="e"}', values: 0x10 }
    alert_rule_test:
      - { alertname: QuorateDown, eval_time: 10m, exp_alerts: [] }
      - alertname: QuorateNodeDown
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, job: a-quorate-nodes, peer: "2" }
            exp_annotations:
              summary: No other node reaches node 2
              runbook_url: docs/operators/runbooks.md#a-node-is-down

  - name: An unsettled call alerts after an hour, also if its shard had no leader for a moment
    interval: 1m
    input_series:
      - { series: 'quorate_unsettled_calls{instance="a", process="p"}', values: 1x30 stale }
      - { series: 'quorate_unsettled_calls{instance="b", process="p"}', values: _x32 1x40 }
      - { series: 'quorate_unsettled_calls{instance="b", process="settled"}', values: 1x30 0x40 }
    promql_expr_test:
      - expr: count by (process) (ALERTS{alertstate="firing", alertname="QuorateCallUnsettled"})
        eval_time: 62m
        exp_samples:
          - { labels: '{process="p"}', value: 1 }

  - name: The alerts of a webhook continue on a new leader
    interval: 1m
    input_series:
      - { series: 'quorate_webhook_oldest_age_seconds{instance="a", process="p", webhook="erp"}', values: 1000x3 stale }
      - { series: 'quorate_webhook_oldest_age_seconds{instance="b", process="p", webhook="erp"}', values: _x4 1200x3 }
      - { series: 'quorate_webhook_oldest_age_seconds{instance="b", process="p", webhook="crm"}', values: 60x7 }
      - { series: 'quorate_webhook_messages_dropped{instance="b", process="p", webhook="erp"}', values: _x4 1x3 }
    promql_expr_test:
      - expr: count by (alertname, webhook) (ALERTS{alertstate="firing", process="p"})
        eval_time: 6m
        exp_samples:
          - { labels: '{alertname="QuorateWebhookStuck", webhook="erp"}', value: 1 }
          - { labels: '{alertname="QuorateWebhookDropped", webhook="erp"}', value: 1 }

  - name: Each blocker causes one alert, also beside older nodes, and restored runs cause one after the release
    interval: 1m
    input_series:
      - { series: 'quorate_blocked{job="store_fails", instance="a", reason="store_fails"}', values: 1x20 }
      - { series: 'quorate_blocked{job="earlier_store", instance="a", reason="earlier_store"}', values: 1x20 }
      - { series: 'quorate_blocked{job="store_emptied", instance="a", reason="store_emptied"}', values: 1x20 }
      - { series: 'quorate_blocked{job="no_create_only", instance="a", reason="no_create_only"}', values: 1x20 }
      - { series: 'quorate_blocked{job="unconfirmed", instance="a", reason="unconfirmed"}', values: 1x20 }
      - { series: 'quorate_blocked{job="store_waived", instance="a", reason="store_waived"}', values: 1x20 }
      - { series: 'quorate_announcements_total{job="store_fails", instance="old", outcome="failed"}', values: 0+1x20 }
      - { series: 'quorate_held{job="held", instance="old"}', values: 1x20 }
      - { series: 'quorate_replaced{job="replaced", instance="old"}', values: 1x20 }
      - { series: 'quorate_restored_runs{job="held", instance="a", group="0"}', values: 1x20 }
      - { series: 'quorate_restored_runs{job="released", instance="a", group="0"}', values: 7x9 stale }
      - { series: 'quorate_restored_runs{job="released", instance="b", group="0"}', values: _x11 7x9 }
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing", job!=""})
        eval_time: 18m
        exp_samples:
          - { labels: '{alertname="QuorateAnnouncementsFail", job="store_fails"}', value: 1 }
          - { labels: '{alertname="QuorateAnnouncementsFail", job="earlier_store"}', value: 1 }
          - { labels: '{alertname="QuorateAnnouncementsFail", job="store_emptied"}', value: 1 }
          - { labels: '{alertname="QuorateAnnouncementsFail", job="no_create_only"}', value: 1 }
          - { labels: '{alertname="QuorateClusterUnconfirmed", job="unconfirmed"}', value: 1 }
          - { labels: '{alertname="QuorateStoreWaived", job="store_waived"}', value: 1 }
          - { labels: '{alertname="QuorateClusterHeld", job="held"}', value: 1 }
          - { labels: '{alertname="QuorateClusterReplaced", job="replaced"}', value: 1 }
          - { labels: '{alertname="QuorateRestoredRunsWait", job="released"}', value: 1 }
