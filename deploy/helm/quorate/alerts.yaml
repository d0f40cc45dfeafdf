# Alerts for Prometheus. Add the file to `rule_files`, or use its content as the `spec` of a PrometheusRule.
#
# Give each cluster a scrape job whose name ends in `quorate` or `quorate-nodes`. Only this name identifies a node that has never
# reported metrics.
#
# `runbook_url` is a path in this repository. To open it from an alert, put the address of your copy of the documentation in front.
groups:
  - name: quorate
    rules:
      # Symptoms: people and agents notice these.
      - alert: QuorateDown
        # `absent` alone is silent while another cluster reports metrics.
        expr: |
          (
            group by (namespace, job) (up{job=~".*quorate(-nodes)?"} or last_over_time(quorate_build_info[1h]))
              unless on (namespace, job) quorate_build_info
          ) or on () absent(quorate_build_info)
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: No Quorate node{{ with $labels.job }} of job {{ . }}{{ end }} reports metrics
          runbook_url: docs/operators/runbooks.md#no-node-answers

      - alert: QuorateCallsFail
        expr: |
          sum by (namespace, job) (rate(quorate_tool_calls_total{outcome=~"retry|internal"}[5m]))
            / sum by (namespace, job) (rate(quorate_tool_calls_total[5m])) > 0.05
          and sum by (namespace, job) (increase(quorate_tool_calls_total{outcome=~"retry|internal"}[5m])) > 5
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the calls fail"
          runbook_url: docs/operators/runbooks.md#calls-fail

      - alert: QuorateCallsSlow
        # Without the tools that can wait for a model.
        expr: |
          histogram_quantile(0.99, sum by (namespace, job, le) (
            rate(quorate_tool_call_duration_seconds_bucket{tool!~".*submit|decide"}[5m]))) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: One of 100 calls takes more than {{ $value | humanizeDuration }}
          runbook_url: docs/operators/runbooks.md#calls-are-slow

      - alert: QuorateGroupWithoutLeader
        expr: max by (namespace, job, group) (quorate_group_leads) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Group {{ $labels.group }} has no leader, so that calls about its runs fail
          runbook_url: docs/operators/runbooks.md#a-group-has-no-leader

      - alert: QuorateSignInFails
        expr: |
          sum by (namespace, job) (increase(quorate_auth_refusals_total{reason="issuer unavailable"}[5m])) > 0
            or max by (namespace, job) (quorate_token_issuer_failing{reason="unavailable"}) == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: Nobody can sign in, because the keys of a token issuer cannot be fetched
          runbook_url: docs/operators/runbooks.md#nobody-can-sign-in

      - alert: QuorateTokensRefused
        expr: quorate_token_issuer_failing{reason="refused"} == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} refuses all tokens of {{ $labels.issuer }}"
          runbook_url: docs/operators/runbooks.md#a-node-refuses-valid-tokens

      - alert: QuorateNotificationsStuck
        expr: max by (namespace, job, group) ({__name__=~"quorate_outbox_oldest_age_seconds|quorate_notices_unsent_age_seconds"}) > 900
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Operator alerts of shard {{ $labels.group }} have waited for {{ $value | humanizeDuration }}
          runbook_url: docs/operators/runbooks.md#notifications-are-not-sent

      - alert: QuorateWebhookStuck
        expr: max by (namespace, job, process, webhook) (quorate_webhook_oldest_age_seconds) > 900
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A message of the webhook {{ $labels.webhook }} of {{ $labels.process }} has waited for {{ $value | humanizeDuration }}
          runbook_url: docs/operators/runbooks.md#messages-of-a-webhook-wait

      - alert: QuorateWebhookDropped
        expr: sum by (namespace, job, process, webhook) (quorate_webhook_messages_dropped) > 0
        labels: { severity: warning }
        annotations:
          summary: The webhook {{ $labels.webhook }} of {{ $labels.process }} has dropped messages
          runbook_url: docs/operators/runbooks.md#messages-of-a-webhook-were-dropped

      - alert: QuorateWebhookRefuses
        expr: max by (namespace, job, process, webhook) (quorate_webhook_refusals_in_a_row) >= 5
        labels: { severity: warning }
        annotations:
          summary: The webhook {{ $labels.webhook }} of {{ $labels.process }} keeps refusing deliveries
          runbook_url: docs/operators/runbooks.md#a-webhook-keeps-refusing

      - alert: QuorateNoticesRefused
        # The second part sees a refusal before the first scrape.
        expr: |
          increase(quorate_notice_messages_abandoned_total[1h]) > 0
            or (quorate_notice_messages_abandoned_total > 0 unless quorate_notice_messages_abandoned_total offset 1h)
        labels: { severity: warning }
        annotations:
          summary: A channel or the mail server refuses the notifications of {{ $labels.instance }}
          runbook_url: docs/operators/runbooks.md#a-receiver-refuses-notices

      - alert: QuorateWorkUnclaimed
        expr: max by (namespace, job, organization, process) (quorate_ready_steps_oldest_age_seconds) > 3600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A step of process {{ $labels.process }} has waited for an agent for {{ $value | humanizeDuration }}
          runbook_url: docs/operators/runbooks.md#no-agent-takes-the-work

      - alert: QuorateCallUnsettled
        expr: sum by (namespace, job, organization, process) (max_over_time(quorate_unsettled_calls[5m])) > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: A failed or unknown tool call of process {{ $labels.process }} waits for a person
          runbook_url: docs/operators/runbooks.md#a-tool-call-waits-for-a-person

      # Causes: nobody notices these yet.
      - alert: QuorateBackupFails
        # While the store fails, the age starts at 0 again after each restart and each change of the leader.
        # The last part is for a leader that stores its groups elsewhere, with another key, or not at all.
        expr: |
          max by (namespace, job, group) (quorate_backup_age_seconds) > 3600
          or (
            sum by (namespace, job) (increase(quorate_backup_errors_total[5m])) > 0
              and sum by (namespace, job) (increase(quorate_backup_bytes_total[1h])) == 0
          )
          or on (namespace, job) quorate_backup_oldest_age_seconds > 3600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: >-
            {{ if $labels.group }}The backup of group {{ $labels.group }} has had no new data for {{ $value | humanizeDuration }}
            {{- else if $labels.instance }}{{ $labels.instance }} has found no restorable backup of some group for {{ $value | humanizeDuration }}
            {{- else }}The backup fails, and has stored nothing in the last hour{{ end }}
          runbook_url: docs/operators/runbooks.md#the-backup-fails

      - alert: QuorateAnnouncementsFail
        expr: |
          max by (namespace, job, reason) (quorate_blocked{reason=~"store_fails|earlier_store|store_emptied|no_create_only"}) == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: Actions wait, because their intent records cannot be written to the store of the backup ({{ $labels.reason }})
          runbook_url: docs/operators/runbooks.md#announcements-fail

      - alert: QuorateClusterUnconfirmed
        expr: max by (namespace, job) (quorate_blocked{reason="unconfirmed"}) == 1
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: Schedules, messages and steps with writing tools wait, because a store has not answered since a node started
          runbook_url: docs/operators/runbooks.md#the-cluster-has-started-without-its-store

      - alert: QuorateStoreWaived
        expr: max by (namespace, job) (quorate_blocked{reason="store_waived"}) == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Calls are executed without intent records, so a restore could duplicate them
          runbook_url: docs/operators/runbooks.md#the-store-is-waived

      - alert: QuorateRestoredRunsWait
        expr: |
          sum by (namespace, job) (max by (namespace, job, group) (max_over_time(quorate_restored_runs[2m]))) > 0
            unless on (namespace, job) quorate_held == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Runs that write nothing after a restore, until an owner confirms them: at least {{ $value }}"
          runbook_url: docs/operators/runbooks.md#restored-runs-wait

      # These two metrics equal the reasons of quorate_blocked.
      - alert: QuorateClusterHeld
        expr: max by (namespace, job) (quorate_held) == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: After a restore or a recovery, schedules, messages and steps with writing tools wait for an operator
          runbook_url: docs/operators/runbooks.md#the-cluster-is-held

      - alert: QuorateClusterReplaced
        expr: max by (namespace, job) (quorate_replaced) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: A restored cluster has taken over the stores of this one, which takes no more writes
          runbook_url: docs/operators/runbooks.md#the-cluster-was-replaced

      - alert: QuorateDeletionPaused
        expr: max by (namespace, job) (quorate_retention_paused unless quorate_held == 1) == 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: Expired runs and old backups are not deleted until an operator confirms it
          runbook_url: docs/operators/runbooks.md#deletion-is-paused

      - alert: QuorateScheduleFails
        expr: max by (namespace, job, state) (quorate_schedules{state=~"late|refused"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Schedules whose start is {{ $labels.state }}: {{ $value }}"
          runbook_url: docs/operators/runbooks.md#a-schedule-fails

      - alert: QuorateJobFails
        # The backup and the scrub have alerts of their own.
        expr: quorate_job_failing_seconds{name!~"backup|scrub"} > 900 or quorate_job_panicked == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: The background job {{ $labels.name }} fails on {{ $labels.instance }}
          runbook_url: docs/operators/runbooks.md#a-background-job-fails

      - alert: QuorateScrubOverdue
        expr: quorate_scrub_overdue == 1
        # A node tries again every hour.
        for: 3h
        labels: { severity: warning }
        annotations:
          summary: Deleted data are still on the disk of {{ $labels.instance }}
          runbook_url: docs/operators/runbooks.md#deleted-data-stay-on-a-disk

      - alert: QuorateSettingsUnequal
        expr: max by (namespace, job) (quorate_settings_unequal) > 0
        # Each rolling change has a difference for a while.
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: The nodes have different settings, keys or stores
          runbook_url: docs/operators/runbooks.md#the-settings-differ

      - alert: QuorateNodeDown
        # A node that has not joined the cluster is nobody's peer.
        expr: |
          max by (namespace, job, peer) (quorate_peer_connected) == 0
          or on (namespace, job) (up{job=~".*quorate(-nodes)?"} == 0 and on (namespace, job) quorate_build_info)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: >-
            {{ if $labels.peer }}No other node reaches node {{ $labels.peer }}
            {{- else }}The node at {{ $labels.instance }} reports no metrics{{ end }}
          runbook_url: docs/operators/runbooks.md#a-node-is-down

      - alert: QuorateReplicasMissing
        expr: max by (namespace, job) (quorate_group_replicas_missing) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: A shard lacks {{ $value }} of the replicas that replication_factor asks for
          runbook_url: docs/operators/runbooks.md#replicas-are-missing

      - alert: QuorateReplicaDamaged
        expr: quorate_group_stopped == 1 or quorate_group_state_mismatch == 1 or quorate_node_unfit{reason="damaged"} == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: >-
            {{ if $labels.group }}The replica of group {{ $labels.group }} on {{ $labels.instance }} has stopped or differs from the others
            {{- else }}A file of the store on {{ $labels.instance }} is damaged{{ end }}
          runbook_url: docs/operators/runbooks.md#a-replica-is-damaged

      - alert: QuorateDiskSpaceLow
        expr: quorate_disk_free_bytes < 2 * quorate_disk_free_min_bytes
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Only {{ $value | humanize1024 }}B are free on the disk of {{ $labels.instance }}
          runbook_url: docs/operators/runbooks.md#the-disk-is-nearly-full

      - alert: QuorateDiskSlow
        expr: quorate_node_unfit{reason="slow"} == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The disk of {{ $labels.instance }} is too slow
          runbook_url: docs/operators/runbooks.md#the-disk-is-slow

      - alert: QuorateClockWrong
        # A node is also unfit while it reaches too few others to compare its clock. Then it reports no difference.
        expr: >
          (quorate_node_unfit{reason="clock"} == 1 and ignoring (reason) quorate_clock_ahead_ms)
          or ignoring (reason) abs(quorate_clock_jump_ms) > 3600 * 1000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The clock of {{ $labels.instance }} is wrong
          runbook_url: docs/operators/runbooks.md#a-clock-is-wrong

      - alert: QuorateCertificateExpires
        expr: quorate_certificate_expiry_seconds - time() < 7 * 24 * 3600 or quorate_listener_certificate_expiry_seconds - time() < 7 * 24 * 3600
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}
          runbook_url: docs/operators/runbooks.md#a-certificate-expires

      - alert: QuorateNodeCannotRestart
        expr: quorate_cannot_restart == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has invalid TLS files or settings, and cannot restart"
          runbook_url: docs/operators/runbooks.md#a-node-cannot-restart

      # Gateways. Scrape their --metrics-listen in a job whose name does not end like that of the nodes.
      - alert: QuorateToolServerDown
        expr: min by (namespace, job, server) (quorate_gateway_server_up) == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A gateway has no connection to the tool server {{ $labels.server }}
          runbook_url: docs/operators/runbooks.md#a-tool-server-is-down

      - alert: QuorateToolsChanged
        expr: max by (namespace, job, server) (quorate_gateway_changed_tools) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The tool server {{ $labels.server }} has changed or removed {{ $value }} of its accepted tools
          runbook_url: docs/operators/runbooks.md#tools-have-changed
