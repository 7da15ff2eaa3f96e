# For `promtool test rules`.
rule_files: [../../../docs/alerts.yml]
tests:
  - name: a partition that stays stuck alerts, and one that recovers does not
    interval: 1m
    input_series:
      - {series: 'millrace_group_trouble{instance="a", group="g", topic="t", partition="7", verdict="stuck"}', values: 1x20}
      - {series: 'millrace_group_trouble{instance="a", group="h", topic="t", partition="0", verdict="stuck"}', values: 1x12 stale}
      - {series: 'millrace_group_trouble{instance="a", group="i", topic="t", partition="0", verdict="falling_behind"}', values: 1x20}
    alert_rule_test:
      - eval_time: 12m
        alertname: MillraceGroupStuck
      - eval_time: 16m
        alertname: MillraceGroupStuck
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, group: g, topic: t, partition: "7", verdict: stuck}
            exp_annotations: {<<: &MillraceGroupStuck {
              description: "`millrace group describe` names the cause, or the member in whose log to look for a poison record.",
              manual: "docs/poison-records.md"},
              summary: Group g does not advance in t:7}
  - name: rebalances alert once for a group, even if it reads in between
    interval: 1m
    input_series:
      - {series: 'millrace_group_trouble{instance="a", group="g", topic="t", partition="0", verdict="rebalancing"}', values: 1 1 stale 1 1 stale 1 1}
      - {series: 'millrace_group_trouble{instance="a", group="g", topic="t", partition="1", verdict="rebalancing"}', values: 1 1 stale 1 1 stale 1 1}
      - {series: 'millrace_group_trouble{instance="a", group="once", topic="t", partition="0", verdict="rebalancing"}', values: 1 1 stale}
    alert_rule_test:
      - eval_time: 6m
        alertname: MillraceGroupRebalancing
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, group: g}
            exp_annotations: {<<: &MillraceGroupRebalancing {
              description: "Look for restarts or long pauses of the member that `millrace group describe` names."},
              summary: Rebalances keep group g from reading}
  - name: records that are about to expire, and those that have
    interval: 1m
    input_series:
      - {series: 'millrace_group_expiry_seconds{instance="a", group="g", topic="t", partition="0"}', values: 780-60x5}
      - {series: 'millrace_group_expiry_seconds{instance="a", group="later", topic="t", partition="0"}', values: 500000x5}
      - {series: 'millrace_group_lag_seconds{instance="a", group="g"}', values: 2820+60x5}
      - {series: 'millrace_group_expiry_seconds{instance="a", group="long-batch", topic="t", partition="0"}', values: 3480-60x5}
      - {series: 'millrace_group_lag_seconds{instance="a", group="long-batch"}', values: 120+60x5}
      - {series: 'millrace_group_skipped_records{instance="a", group="g", topic="t", partition="0"}', values: 5000x5}
      - {series: 'millrace_group_skipped_records{instance="a", group="g", topic="t", partition="1"}', values: 683x5}
    alert_rule_test:
      - eval_time: 3m
        alertname: MillraceGroupRecordsExpiring
        exp_alerts:
          - exp_labels: {severity: critical, instance: a, group: g, topic: t}
            exp_annotations: {<<: &MillraceGroupRecordsExpiring {
              description: "Raise the topic's retention to gain time, and then start or mend the consumer. The group config `millrace.skipping.allowed` exempts a group."},
              summary: "In 10m 0s, retention deletes records of t that group g has not read"}
      - eval_time: 1m
        alertname: MillraceGroupRecordsSkipped
        exp_alerts:
          - exp_labels: {severity: critical, instance: a, group: g, topic: t}
            exp_annotations: {<<: &MillraceGroupRecordsSkipped {
              description: "The records are gone from the topic. Have their source send them again. `millrace group describe` says what deleted them."},
              summary: 5683 records of t were deleted before group g read them}
  - name: a node that two jobs scrape breaks no rule, and counts once
    interval: 1m
    input_series:
      - {series: 'millrace_group_expiry_seconds{job="one", instance="a", group="g", topic="t", partition="0"}', values: 1800-60x20}
      - {series: 'millrace_group_expiry_seconds{job="two", instance="a", group="g", topic="t", partition="0"}', values: 1800-60x20}
      - {series: 'millrace_group_lag_seconds{job="one", instance="a", group="g"}', values: 2820+60x20}
      - {series: 'millrace_group_lag_seconds{job="two", instance="a", group="g"}', values: 2820+60x20}
      - {series: 'millrace_group_skipped_records{job="one", instance="a", group="g", topic="t", partition="0"}', values: 5000x20}
      - {series: 'millrace_group_skipped_records{job="two", instance="a", group="g", topic="t", partition="0"}', values: 5000x20}
      - {series: 'millrace_group_lag{job="one", instance="a", group="g", topic="t", partition="0"}', values: 60000+10x20}
      - {series: 'millrace_group_lag{job="two", instance="a", group="g", topic="t", partition="0"}', values: 60000+10x20}
      - {series: 'millrace_group_lag{job="one", instance="a", group="far", topic="t", partition="0"}', values: 60000+10x20}
      - {series: 'millrace_group_lag{job="one", instance="a", group="far", topic="t", partition="1"}', values: 60000x20}
    alert_rule_test:
      - eval_time: 20m
        alertname: MillraceGroupRecordsExpiring
        exp_alerts:
          - exp_labels: {severity: critical, instance: a, group: g, topic: t}
            exp_annotations: {<<: *MillraceGroupRecordsExpiring,
              summary: "In 10m 0s, retention deletes records of t that group g has not read"}
      - eval_time: 20m
        alertname: MillraceGroupRecordsSkipped
        exp_alerts:
          - exp_labels: {severity: critical, instance: a, group: g, topic: t}
            exp_annotations: {<<: *MillraceGroupRecordsSkipped, summary: 5000 records of t were deleted before group g read them}
      - eval_time: 20m
        alertname: MillraceGroupLag
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, group: far, topic: t}
            exp_annotations: {description: Add consumers or speed them up., summary: Group far falls behind on t}
