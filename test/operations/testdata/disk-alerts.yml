# For `promtool test rules`.
rule_files: [../../../docs/alerts.yml]
tests:
  - name: a disk that is full within a day names its topics, unlike one that lasts, has a brief surge or is full already
    interval: 30s
    input_series:
      - {series: 'millrace_disk_full_seconds{instance="soon", directory="/a"}', values: 90000x3 72000x20}
      - {series: 'millrace_disk_filler_bytes{instance="soon", directory="/a", topic="logs"}', values: _x4 9x20}
      - {series: 'millrace_disk_filler_bytes{instance="soon", directory="/a", topic="clicks"}', values: _x4 3x20}
      - {series: 'millrace_disk_full_seconds{instance="soon", directory="/b"}', values: Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf}
      - {series: 'millrace_disk_full_seconds{instance="brief", directory="/a"}', values: 900000x6 600 900000x20}
      - {series: 'millrace_disk_full_seconds{instance="full", directory="/a"}', values: 0x20}
      - {series: 'millrace_disk_filler_bytes{instance="full", directory="/a", topic="other"}', values: 9x20}
    alert_rule_test:
      - {eval_time: 2m, alertname: MillraceDiskFullSoon, exp_alerts: []}
      - eval_time: 4m
        alertname: MillraceDiskFullSoon
        exp_alerts:
          - exp_labels: {severity: warning, instance: soon, directory: /a}
            exp_annotations:
              summary: "The disk of /a on soon will be full in 20h 0m 0s, because of clicks, logs"
              description: "Add space, or lower the retention of these topics to what `millrace diagnose` says would fit."
              manual: docs/disk-space.md#when-a-disk-will-be-full
  - name: compression that stays behind is reported, unlike the backlog of a burst
    interval: 1m
    input_series:
      - {series: 'millrace_disk_compression_behind{instance="saturated", directory="/a"}', values: 0x4 1x30}
      - {series: 'millrace_disk_compression_behind{instance="burst", directory="/a"}', values: 0x9 1x7 0x20}
    alert_rule_test:
      - eval_time: 17m
        alertname: MillraceCompressionBehind
        exp_alerts:
          - exp_labels: {severity: warning, instance: saturated, directory: /a}
            exp_annotations:
              summary: "Compression of /a on saturated does not keep up, so records take more space"
              description: "It gets only spare CPU and disk time. Relieve what `millrace diagnose` finds saturated, or add a node."
              manual: docs/disk-space.md#when-a-disk-will-be-full
