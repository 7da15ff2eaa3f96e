# For `promtool test rules`.
rule_files: [../../../docs/alerts.yml]
tests:
  - name: a rolling restart of six nodes is no flapping, nor are three of them
    interval: 1m
    input_series:
      - {series: 'millrace_replication_isr_shrinks_total{instance="once"}', values: 0 4 8 12 0 4 8x24}
      - {series: 'millrace_replication_isr_unplanned_exits_total{instance="once"}', values: 0x30}
      - {series: 'millrace_replication_isr_exits_total{instance="once", replica="1"}', values: 0 4 4 4 0x26}
      - {series: 'millrace_replication_isr_exits_total{instance="once", replica="2"}', values: 0 0 4 4 0x26}
      - {series: 'millrace_replication_isr_exits_total{instance="once", replica="3"}', values: 0 0 0 4 0x26}
      - {series: 'millrace_replication_isr_exits_total{instance="once", replica="5"}', values: 0x4 4x25}
      - {series: 'millrace_replication_isr_exits_total{instance="once", replica="6"}', values: 0x5 4x24}
      - {series: 'millrace_replication_isr_exits_total{instance="thrice", replica="1"}', values: 0 4x2 0x2 4x2 0x2 4x2 0x14}
    alert_rule_test:
      - {eval_time: 10m, alertname: MillraceISRFlapping, exp_alerts: []}
      - {eval_time: 25m, alertname: MillraceISRFlapping, exp_alerts: []}

  - name: followers that fail in turn are flapping, and so is one that keeps restarting
    interval: 1m
    input_series:
      - {series: 'millrace_replication_isr_unplanned_exits_total{instance="turns"}', values: 0+4x6 24x40}
      - {series: 'millrace_replication_isr_exits_total{instance="turns", replica="1"}', values: 0 4 4 8 8 12 12x41}
      - {series: 'millrace_replication_isr_exits_total{instance="turns", replica="2"}', values: 0 0 4 4 8 8 12x41}
      - {series: 'millrace_replication_isr_unplanned_exits_total{instance="loop"}', values: 0x47}
      - {series: 'millrace_replication_isr_exits_total{instance="loop", replica="1"}', values: 0+4x6 24x40}
      - {series: 'millrace_replication_isr_unplanned_exits_total{instance="both"}', values: 0+4x6 24x40}
      - {series: 'millrace_replication_isr_exits_total{instance="both", replica="1"}', values: 0+4x6 24x40}
    alert_rule_test:
      - {eval_time: 5m, alertname: MillraceISRFlapping, exp_alerts: []}
      - eval_time: 6m
        alertname: MillraceISRFlapping
        exp_alerts:
          - {exp_labels: {severity: warning, instance: turns}, exp_annotations: {summary: Followers of turns keep leaving the ISR}}
          - {exp_labels: {severity: warning, instance: loop}, exp_annotations: {summary: Followers of loop keep leaving the ISR}}
          - {exp_labels: {severity: warning, instance: both}, exp_annotations: {summary: Followers of both keep leaving the ISR}}
      - {eval_time: 40m, alertname: MillraceISRFlapping, exp_alerts: []}

  - name: a second failure costs the quorum after 20 minutes and resolves nothing, until the nodes are back after 40
    interval: 1m
    input_series:
      - {series: 'millrace_cluster_lease{instance="a"}', values: 1x19 0x19 1x5}
      - {series: 'millrace_cluster_lease{instance="b"}', values: 1x19 stale}
      - {series: 'millrace_cluster_partitions_offline{instance="a"}', values: 2x39 0x5}
      - {series: 'millrace_cluster_partitions_under_min_isr{instance="a"}', values: 2x39 0x5}
      - {series: 'millrace_cluster_partitions_at_min_isr{instance="a"}', values: 2x39 0x5}
      - {series: 'millrace_cluster_partitions_under_replicated{instance="a"}', values: 2x39 0x5}
      - {series: 'millrace_cluster_brokers_fenced{instance="a"}', values: 2x39 0x5}
      - {series: 'millrace_cluster_partitions_offline{instance="b"}', values: 2x19 stale}
    alert_rule_test:
      - eval_time: 20m
        alertname: MillracePartitionsOffline
        exp_alerts: [{exp_labels: {severity: critical}, exp_annotations: {summary: 2 partitions have no leader}}]
      - eval_time: 39m
        alertname: MillracePartitionsOffline
        exp_alerts: [{exp_labels: {severity: critical}, exp_annotations: {summary: 2 partitions have no leader}}]
      - eval_time: 20m
        alertname: MillraceUnderMinISR
        exp_alerts: [{exp_labels: {severity: critical}, exp_annotations: {summary: 2 partitions refuse acks=all}}]
      - eval_time: 39m
        alertname: MillraceUnderMinISR
        exp_alerts: [{exp_labels: {severity: critical}, exp_annotations: {summary: 2 partitions refuse acks=all}}]
      - eval_time: 20m
        alertname: MillraceAtMinISR
        exp_alerts: [{exp_labels: {severity: warning}, exp_annotations: {summary: 2 partitions cannot afford to lose another replica}}]
      - eval_time: 20m
        alertname: MillraceUnderReplicated
        exp_alerts: [{exp_labels: {severity: warning}, exp_annotations: {summary: 2 partitions have replicas out of sync}}]
      - eval_time: 20m
        alertname: MillraceBrokerFenced
        exp_alerts: [{exp_labels: {severity: warning}, exp_annotations: {summary: 2 brokers are down or cut off}}]
      - {eval_time: 40m, alertname: MillracePartitionsOffline, exp_alerts: []}
      - {eval_time: 40m, alertname: MillraceUnderMinISR, exp_alerts: []}

  - name: the counts of a node that is cut off are ignored while another has a lease
    interval: 1m
    input_series:
      - {series: 'millrace_cluster_lease{instance="a"}', values: 1x5}
      - {series: 'millrace_cluster_lease{instance="far"}', values: 0x5}
      - {series: 'millrace_cluster_partitions_offline{instance="a"}', values: 0x5}
      - {series: 'millrace_cluster_partitions_offline{instance="far"}', values: 3x5}
    alert_rule_test:
      - {eval_time: 5m, alertname: MillracePartitionsOffline, exp_alerts: []}
