# For `promtool test rules`.
rule_files: [../../../docs/alerts.yml]
tests:
  - name: a lost link names both its ends, unlike a brief loss or a lost quorum
    interval: 30s
    input_series:
      - {series: 'millrace_cluster_controller_link_lost{instance="far", peer="2"}', values: 0x20}
      - {series: 'millrace_cluster_controller_link_lost{instance="far", peer="3"}', values: 0x3 1x9 0x6}
      - {series: 'millrace_cluster_controller_link_lost{instance="brief", peer="3"}', values: 0x7 1 0x11}
      - {series: 'millrace_cluster_controller_link_lost{instance="alone", peer="3"}', values: 0x20}
      - {series: 'millrace_cluster_lease{instance="alone"}', values: 0x20}
    alert_rule_test:
      - {eval_time: 2m, alertname: MillraceControllerLinkLost, exp_alerts: []}
      - eval_time: 4m
        alertname: MillraceControllerLinkLost
        exp_alerts:
          - exp_labels: {severity: critical, instance: far, peer: "3"}
            exp_annotations: {<<: &MillraceControllerLinkLost {
              description: "Check routes, firewalls and packet loss between the two nodes that it names. Both are running. The fenced one
                also raises MillraceNotLeader."},
              summary: "far is fenced: its link to the controller, node 3, is lost or slow"}
      - {eval_time: 8m, alertname: MillraceControllerLinkLost, exp_alerts: []}
