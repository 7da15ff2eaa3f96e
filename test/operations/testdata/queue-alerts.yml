# For `promtool test rules`.
rule_files: [../../../docs/alerts.yml]
tests:
  - name: only a queue with lag whose start offset stands still is stuck
    interval: 1m
    input_series:
      - {series: 'millrace_group_lag{instance="a", group="stuck", topic="t", partition="0"}', values: 0x10 3x30}
      - {series: 'millrace_share_start_offset{instance="a", group="stuck", topic="t", partition="0"}', values: 7x41}
      - {series: 'millrace_group_lag{instance="a", group="busy", topic="t", partition="0"}', values: 3x41}
      - {series: 'millrace_share_start_offset{instance="a", group="busy", topic="t", partition="0"}', values: 7+1x41}
      - {series: 'millrace_group_lag{instance="a", group="idle", topic="t", partition="0"}', values: 0x41}
      - {series: 'millrace_share_start_offset{instance="a", group="idle", topic="t", partition="0"}', values: 7x41}
      - {series: 'millrace_group_lag{instance="a", group="consumer", topic="t", partition="0"}', values: 3x41}
    alert_rule_test:
      - {eval_time: 24m, alertname: MillraceQueueStuck, exp_alerts: []}
      - eval_time: 30m
        alertname: MillraceQueueStuck
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, group: stuck, topic: t, partition: "0"}
            exp_annotations: {<<: &MillraceQueueStuck {
              description: "Start a consumer, or restart the one that holds the oldest record.",
              manual: "docs/queues.md#watching-a-queue"},
              summary: Share group stuck does not finish its oldest record in t:0}
  - name: a queue that cannot load is stuck, though it has no lag to show
    interval: 1m
    input_series:
      - {series: 'millrace_share_unavailable{instance="a", group="broken", topic="t", partition="0"}', values: 1x20}
    alert_rule_test:
      - {eval_time: 10m, alertname: MillraceQueueStuck, exp_alerts: []}
      - eval_time: 20m
        alertname: MillraceQueueStuck
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, group: broken, topic: t, partition: "0"}
            exp_annotations: {<<: *MillraceQueueStuck, summary: Share group broken does not finish its oldest record in t:0}
  - name: dead letters that wait, unlike those on their way
    interval: 1m
    input_series:
      - {series: 'millrace_share_dead_letters_waiting{instance="a"}', values: 0 2x10}
      - {series: 'millrace_share_dead_letters_waiting{instance="b"}', values: 1 1 0 1 1 1 0 1 1 1 1}
    alert_rule_test:
      - eval_time: 10m
        alertname: MillraceDeadLettersWaiting
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations: {<<: &MillraceDeadLettersWaiting {
              description: "Create or fix the dead-letter topic.",
              manual: "docs/queues.md#dead-letters"},
              summary: 2 dead letters on a cannot be written}
