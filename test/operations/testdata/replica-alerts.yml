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
          - {exp_labels: {severity: warning, instance: turns}, exp_annotations: {<<: &MillraceISRFlapping {
              description: "Look for a follower that keeps restarting or has a saturated disk or network;
                `millrace_replication_isr_exits_total` names it. A rolling restart or a reassignment does not fire it."},
              summary: Followers of turns keep leaving the ISR}}
          - {exp_labels: {severity: warning, instance: loop}, exp_annotations: {<<: *MillraceISRFlapping, summary: Followers of loop keep leaving the ISR}}
          - {exp_labels: {severity: warning, instance: both}, exp_annotations: {<<: *MillraceISRFlapping, summary: Followers of both keep leaving the ISR}}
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
        exp_alerts: [{exp_labels: {severity: critical}, exp_annotations: {<<: &MillracePartitionsOffline {
              description: "If `millrace cluster status` names a log that cannot be opened, repair it. Otherwise start a broker that is
                eligible to lead. If all are lost, start another replica, even with an empty disk. `millrace topic elect TOPIC
                --unclean --execute` then gives up the records that only they had.",
              manual: "docs/reference/damage.md#damaged-files"},
              summary: 2 partitions have no leader}}]
      - eval_time: 39m
        alertname: MillracePartitionsOffline
        exp_alerts: [{exp_labels: {severity: critical}, exp_annotations: {<<: *MillracePartitionsOffline, summary: 2 partitions have no leader}}]
      - eval_time: 20m
        alertname: MillraceUnderMinISR
        exp_alerts: [{exp_labels: {severity: critical}, exp_annotations: {<<: &MillraceUnderMinISR {
              description: "Bring a replica back, or run `millrace cluster remove` for a node that is gone for good. Lowering
                `min.insync.replicas` resumes writes with fewer copies."},
              summary: 2 partitions refuse acks=all}}]
      - eval_time: 39m
        alertname: MillraceUnderMinISR
        exp_alerts: [{exp_labels: {severity: critical}, exp_annotations: {<<: *MillraceUnderMinISR, summary: 2 partitions refuse acks=all}}]
      - eval_time: 20m
        alertname: MillraceAtMinISR
        exp_alerts: [{exp_labels: {severity: warning}, exp_annotations: {<<: &MillraceAtMinISR {
              description: "Bring the missing replicas back, and stop no other node until they are in sync."},
              summary: 2 partitions cannot afford to lose another replica}}]
      - eval_time: 20m
        alertname: MillraceUnderReplicated
        exp_alerts: [{exp_labels: {severity: warning}, exp_annotations: {<<: &MillraceUnderReplicated {
              description: "Start the follower if it is down. If `millrace_replication_lag_records` is not falling, check the follower's
                log, disk and replication throttle."},
              summary: 2 partitions have replicas out of sync}}]
      - eval_time: 20m
        alertname: MillraceBrokerFenced
        exp_alerts: [{exp_labels: {severity: warning}, exp_annotations: {<<: &MillraceBrokerFenced {
              description: "Start or reconnect the broker. If it is gone for good, run `millrace cluster remove ID`. Add a node first if
                none is left to take its replicas, or pass `--lower-replication-factor`."},
              summary: 2 brokers are down or cut off}}]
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
