# Alert rules for Prometheus. docs/operations.md says what to do on each.
groups:
  - name: millrace
    rules:
      - alert: MillraceDown
        expr: up{job="millrace"} == 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "The broker {{ $labels.instance }} does not answer"}
      - alert: MillraceDiskFailed
        expr: increase(millrace_engine_sync_errors_total[5m]) > 0 or increase(millrace_engine_write_errors_total[5m]) > 0 or millrace_engine_failed == 1
        labels: {severity: critical}
        annotations: {summary: "A write or sync failed on {{ $labels.instance }}: its directory takes no more writes"}
      - alert: MillraceSpaceLow
        expr: millrace_engine_space_low == 1
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} refuses records for want of space"}
      - alert: MillraceDiskFilling
        expr: millrace_disk_free_bytes / millrace_disk_size_bytes < 0.1
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "The disk of {{ $labels.directory }} on {{ $labels.instance }} is nearly full: {{ $value | humanizePercentage }} are free"}
      - alert: MillraceDamage
        expr: millrace_engine_quarantined_shards > 0 or millrace_engine_uncleanable_shards > 0 or increase(millrace_kafka_corrupt_reads_total[10m]) > 0
        labels: {severity: critical}
        annotations: {summary: "Stored bytes on {{ $labels.instance }} are damaged"}
      - alert: MillraceNotLeader
        expr: millrace_meta_leader == 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} does not lead: topics, groups and configs cannot be changed"}
      - alert: MillraceSyncSlow
        expr: rate(millrace_engine_sync_seconds_sum[5m]) / rate(millrace_engine_sync_seconds_count[5m]) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "A batch of syncs takes {{ $value | humanizeDuration }} on {{ $labels.instance }}"}
      - alert: MillraceBackpressure
        expr: rate(millrace_engine_backpressure_total[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} is written to faster than its disk takes it"}
      - alert: MillraceConnectionsRefused
        expr: increase(millrace_net_connections_refused_total[5m]) > 0 or increase(millrace_net_connections_refused_address_total[5m]) > 0 or increase(millrace_net_connections_refused_rate_total[5m]) > 0 or increase(millrace_net_accept_pauses_total[5m]) > 0
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} turns connections away"}
      - alert: MillraceGroupsRefused
        expr: increase(millrace_group_refused_total[5m]) > 0
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} refuses members: a limit of groups is reached"}
      - alert: MillraceCompactionBehind
        expr: increase(millrace_engine_clean_errors_total[1h]) > 0 or increase(millrace_engine_clean_keys_full_total[1h]) > 10
        labels: {severity: warning}
        annotations: {summary: "Compaction on {{ $labels.instance }} does not keep up"}
      - alert: MillraceLogDropped
        expr: increase(millrace_log_lines_dropped_total[10m]) > 0
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} drops log lines"}
      - alert: MillraceMetricsIncomplete
        expr: increase(promhttp_metric_handler_errors_total{job="millrace", cause="gathering"}[10m]) > 0
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} cannot collect some of its metrics"}
      - alert: MillraceGroupLag
        expr: sum by (instance, group, topic) (millrace_group_lag) > 100000 and sum by (instance, group, topic) (delta(millrace_group_lag[10m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "Group {{ $labels.group }} falls behind on {{ $labels.topic }}"}
