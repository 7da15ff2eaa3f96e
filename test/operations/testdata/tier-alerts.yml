# For promtool test rules. Each instance is one situation.
rule_files: [../../../docs/alerts.yml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      # A second's failure now and then, beside a disk that fills for other reasons.
      - {series: 'millrace_store_failing{instance="flapping"}', values: '0 0 0 0 0 1 0 0 0 0 0 0 1 0x60'}
      - {series: 'millrace_disk_free_bytes{instance="flapping",directory="d"}', values: '3000e8-1e9x70'}
      - {series: 'millrace_tier_pending_bytes{instance="flapping"}', values: '6e7x70'}
      - {series: 'millrace_tier_pending_seconds{instance="flapping"}', values: '0+60x14 0+60x14 0+60x14 0+60x14 0+60x14'}
      - {series: 'millrace_store_upload_interval_seconds{instance="flapping"}', values: '900x70'}
      # An outage from minute 10 on; the disk has room for five hours.
      - {series: 'millrace_store_failing{instance="outage"}', values: '0x9 1x60'}
      - {series: 'millrace_disk_free_bytes{instance="outage",directory="d"}', values: '3000e8x9 3000e8-1e9x60'}
      - {series: 'millrace_store_state_age_seconds{instance="outage"}', values: '30x9 60+60x60'}
      # An outage with room for weeks.
      - {series: 'millrace_store_failing{instance="roomy"}', values: '0x9 1x60'}
      - {series: 'millrace_disk_free_bytes{instance="roomy",directory="d"}', values: '3000e8-1e7x70'}
      # Nothing fails, but the upload is slower than the producers.
      - {series: 'millrace_disk_free_bytes{instance="slow",directory="d"}', values: '3000e8-1e9x70'}
      - {series: 'millrace_tier_pending_bytes{instance="slow"}', values: '0+1e9x70'}
      - {series: 'millrace_tier_pending_seconds{instance="slow"}', values: '0+60x70'}
      - {series: 'millrace_store_upload_interval_seconds{instance="slow"}', values: '900x70'}
      - {series: 'millrace_store_fenced{instance="replaced"}', values: '0x29 1x40'}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 11m, exp_samples: []}
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="MillraceStoreFailing",instance="outage"}', value: 1}
          - {labels: '{alertname="MillraceStoreFailing",instance="roomy"}', value: 1}
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 45m
        exp_samples:
          - {labels: '{alertname="MillraceStoreFailing",instance="outage"}', value: 1}
          - {labels: '{alertname="MillraceStoreFailing",instance="roomy"}', value: 1}
          - {labels: '{alertname="MillraceBackupOld",instance="outage"}', value: 1}
          - {labels: '{alertname="MillraceUploadFillsDisk",instance="outage"}', value: 1}
          - {labels: '{alertname="MillraceUploadFillsDisk",instance="slow"}', value: 1}
          - {labels: '{alertname="MillraceUploadBehind",instance="slow"}', value: 1}
          - {labels: '{alertname="MillraceStoreFenced",instance="replaced"}', value: 1}
