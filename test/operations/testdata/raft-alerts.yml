# For `promtool test rules`.
rule_files: [../../../docs/alerts.yml]
tests:
  - name: leaders that stop in turn are no instability, but leaders that fail are
    interval: 1m
    input_series:
      - {series: 'millrace_meta_leader_changes_total{instance="rolling"}', values: 1+1x7 8x23}
      - {series: 'millrace_meta_leader_handovers_total{instance="rolling"}', values: 0+1x7 7x23}
      - {series: 'millrace_meta_leader_changes_total{instance="failing"}', values: 1+1x7 8x23}
      - {series: 'millrace_meta_leader_handovers_total{instance="failing"}', values: 0x31}
    alert_rule_test:
      - eval_time: 8m
        alertname: MillraceRaftUnstable
        exp_alerts: [{exp_labels: {severity: warning, instance: failing}, exp_annotations: {<<: &MillraceRaftUnstable {
              description: "Look for packet loss, slow fsyncs or CPU throttling on the voters. Rolling restarts do not fire it."},
              summary: failing sees frequent Raft elections}}]
      - {eval_time: 30m, alertname: MillraceRaftUnstable, exp_alerts: []}
