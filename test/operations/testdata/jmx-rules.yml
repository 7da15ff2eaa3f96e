# For `promtool test rules`. Node a is the controller.
rule_files: [../../../docs/jmx-rules.yml, ../../../docs/alerts.yml]
tests:
  - name: traffic keeps its topic, and the broker's total has none
    interval: 1m
    input_series:
      - {series: 'millrace_topic_in_bytes_total{instance="a", topic="orders"}', values: 0+600x5}
      - {series: 'millrace_topic_in_bytes_total{instance="a", topic="(other)"}', values: 0+60x5}
      - {series: 'millrace_all_topics_in_bytes_total{instance="a"}', values: 0+660x5}
      - {series: 'millrace_topic_in_batches_total{instance="a", topic="orders"}', values: 7x5}
      - {series: 'millrace_topic_refused_batches_total{instance="a", topic="orders"}', values: 2x5}
      - {series: 'millrace_all_topics_in_batches_total{instance="a"}', values: 17x5}
      - {series: 'millrace_all_topics_refused_batches_total{instance="a"}', values: 3x5}
    promql_expr_test:
      - expr: irate(kafka_server_brokertopicmetrics_bytesin_total[5m])
        eval_time: 5m
        exp_samples:
          - {labels: '{instance="a", topic="orders"}', value: 10}
          - {labels: '{instance="a", topic="(other)"}', value: 1}
          - {labels: '{instance="a"}', value: 11}
      - expr: sum by (topic) (kafka_server_brokertopicmetrics_totalproducerequests_total)
        eval_time: 5m
        exp_samples: [{labels: '{topic="orders"}', value: 9}, {labels: '{}', value: 20}]

  - name: what every node knows is counted once, and directories are added up
    interval: 1m
    input_series:
      - {series: 'millrace_meta_leader{instance="a", kubernetes_pod_name="a"}', values: 1x5}
      - {series: 'millrace_meta_leader{instance="b", kubernetes_pod_name="b"}', values: 0x5}
      - {series: 'millrace_cluster_lease{instance="a", kubernetes_pod_name="a"}', values: 1x5}
      - {series: 'millrace_cluster_lease{instance="b", kubernetes_pod_name="b"}', values: 1x5}
      - {series: 'millrace_cluster_partitions_offline{instance="a", kubernetes_pod_name="a"}', values: 4x5}
      - {series: 'millrace_cluster_partitions_offline{instance="b", kubernetes_pod_name="b"}', values: 4x5}
      - {series: 'millrace_cluster_brokers{instance="a", kubernetes_pod_name="a"}', values: 3x5}
      - {series: 'millrace_cluster_brokers_fenced{instance="a", kubernetes_pod_name="a"}', values: 1x5}
      - {series: 'millrace_engine_failed{instance="a"}', values: 0x5}
      - {series: 'millrace_engine_failed{instance="b", directory="/one"}', values: 1x5}
      - {series: 'millrace_engine_failed{instance="b", directory="/two"}', values: 1x5}
    promql_expr_test:
      - {expr: sum(kafka_controller_kafkacontroller_activecontrollercount), eval_time: 5m, exp_samples: [{value: 1}]}
      - {expr: sum(kafka_controller_kafkacontroller_offlinepartitionscount), eval_time: 5m, exp_samples: [{value: 4}]}
      - {expr: sum(kafka_controller_kafkacontroller_activebrokercount), eval_time: 5m, exp_samples: [{value: 2}]}
      - expr: kafka_log_logmanager_offlinelogdirectorycount + 0
        eval_time: 5m
        exp_samples: [{labels: '{instance="a"}', value: 0}, {labels: '{instance="b"}', value: 2}]
    alert_rule_test:
      - eval_time: 5m
        alertname: MillracePartitionsOffline
        exp_alerts: [{exp_labels: {severity: critical}, exp_annotations: {<<: &MillracePartitionsOffline {
              description: "If `millrace cluster status` names a log that cannot be opened, repair it. Otherwise start a broker that is
                eligible to lead. If all are lost, start another replica, even with an empty disk. `millrace topic elect TOPIC
                --unclean --execute` then gives up the records that only they had.",
              manual: "docs/reference/damage.md#damaged-files"},
              summary: 4 partitions have no leader}}]

  - name: requests have Kafka's label, and an idle API has no quantile
    interval: 1m
    input_series:
      - {series: 'millrace_kafka_request_errors_total{api="Produce", error="NOT_ENOUGH_REPLICAS"}', values: 3x5}
      - {series: 'millrace_kafka_request_seconds_count{api="Fetch"}', values: 0+60x5}
      - {series: 'millrace_kafka_request_seconds_bucket{api="Fetch", le="0.5"}', values: 0+60x5}
      - {series: 'millrace_kafka_request_seconds_bucket{api="Fetch", le="+Inf"}', values: 0+60x5}
      - {series: 'millrace_kafka_request_seconds_bucket{api="Metadata", le="0.5"}', values: 9x5}
      - {series: 'millrace_kafka_request_seconds_bucket{api="Metadata", le="+Inf"}', values: 9x5}
    promql_expr_test:
      - expr: kafka_network_requestmetrics_errors_total + 0
        eval_time: 5m
        exp_samples: [{labels: '{request="Produce", error="NOT_ENOUGH_REPLICAS"}', value: 3}]
      - expr: kafka_network_requestmetrics_requests_total + 0
        eval_time: 5m
        exp_samples: [{labels: '{request="Fetch"}', value: 300}, {labels: '{request="FetchConsumer"}', value: 300}]
      - expr: sum by (request) (kafka_network_requestmetrics_totaltimems{quantile="0.50"})
        eval_time: 5m
        exp_samples: [{labels: '{request="Fetch"}', value: 250}, {labels: '{request="FetchConsumer"}', value: 250}]

  - name: the Metrics Reporter's names have the same figures, without a delay
    interval: 1m
    input_series:
      - {series: 'millrace_topic_in_bytes_total{topic="orders"}', values: 0+600x5}
      - {series: 'millrace_topic_out_bytes_total{topic="orders"}', values: 0+1200x5}
      - {series: 'millrace_topic_in_records_total{topic="orders"}', values: 0+180x5}
      - {series: 'millrace_topic_in_batches_total{topic="orders"}', values: 0+120x5}
      - {series: 'millrace_topic_refused_batches_total{topic="orders"}', values: 0+60x5}
      - {series: 'millrace_topic_reads_total{topic="orders"}', values: 0+240x5}
      - {series: 'millrace_topic_failed_reads_total{topic="orders"}', values: 0+300x5}
      - {series: 'millrace_cluster_unclean_elections_total{instance="a"}', values: 0x4 60}
    promql_expr_test:
      - expr: irate(kafka_server_brokertopicmetrics_bytesinpersec_total[5m])
        eval_time: 5m
        exp_samples: [{labels: '{topic="orders"}', value: 10}]
      - expr: irate(kafka_server_brokertopicmetrics_bytesoutpersec_total[5m])
        eval_time: 5m
        exp_samples: [{labels: '{topic="orders"}', value: 20}]
      - expr: irate(kafka_server_brokertopicmetrics_messagesinpersec_total[5m])
        eval_time: 5m
        exp_samples: [{labels: '{topic="orders"}', value: 3}]
      - expr: irate(kafka_server_brokertopicmetrics_totalproducerequestspersec_total[5m])
        eval_time: 5m
        exp_samples: [{labels: '{topic="orders"}', value: 3}]
      - expr: irate(kafka_server_brokertopicmetrics_failedproducerequestspersec_total[5m])
        eval_time: 5m
        exp_samples: [{labels: '{topic="orders"}', value: 1}]
      - expr: irate(kafka_server_brokertopicmetrics_totalfetchrequestspersec_total[5m])
        eval_time: 5m
        exp_samples: [{labels: '{topic="orders"}', value: 9}]
      - expr: irate(kafka_server_brokertopicmetrics_failedfetchrequestspersec_total[5m])
        eval_time: 5m
        exp_samples: [{labels: '{topic="orders"}', value: 5}]
      - expr: irate(kafka_controller_controllerstats_uncleanleaderelectionspersec_total[5m])
        eval_time: 5m
        exp_samples: [{labels: '{instance="a"}', value: 1}]
