# Prometheus recording rules that give millrace's series the names and labels of Kafka's JMX exporter, as Strimzi configures it,
# and those of Strimzi's Metrics Reporter that its Kafka dashboard reads.
# Evaluate them at the interval of the scrapes. monitoring.md says where the figures differ, and which have no counterpart.
groups:
  - name: millrace-jmx
    rules:
      # Traffic. As in Kafka, the series without a topic is the total of the broker.
      - record: kafka_server_brokertopicmetrics_bytesin_total
        expr: millrace_topic_in_bytes_total or millrace_all_topics_in_bytes_total
      - record: kafka_server_brokertopicmetrics_bytesout_total
        expr: millrace_topic_out_bytes_total or millrace_all_topics_out_bytes_total
      - record: kafka_server_brokertopicmetrics_messagesin_total
        expr: millrace_topic_in_records_total or millrace_all_topics_in_records_total
      - record: kafka_server_brokertopicmetrics_failedproducerequests_total
        expr: millrace_topic_refused_batches_total or millrace_all_topics_refused_batches_total
      - record: kafka_server_brokertopicmetrics_failedfetchrequests_total
        expr: millrace_topic_failed_reads_total or millrace_all_topics_failed_reads_total
      - record: kafka_server_brokertopicmetrics_totalproducerequests_total
        expr: >-
          (millrace_topic_in_batches_total + millrace_topic_refused_batches_total)
          or (millrace_all_topics_in_batches_total + millrace_all_topics_refused_batches_total)
      - record: kafka_server_brokertopicmetrics_totalfetchrequests_total
        expr: >-
          (millrace_topic_reads_total + millrace_topic_failed_reads_total)
          or (millrace_all_topics_reads_total + millrace_all_topics_failed_reads_total)
      - record: kafka_server_brokertopicmetrics_replicationbytesin_total
        expr: millrace_replication_received_bytes_total
      - record: kafka_server_brokertopicmetrics_replicationbytesout_total
        expr: millrace_replication_sent_bytes_total

      # Partitions
      - record: kafka_log_log_size
        expr: millrace_partition_size_bytes
      - record: kafka_log_log_logstartoffset
        expr: millrace_partition_log_start_offset
      - record: kafka_log_log_logendoffset
        expr: millrace_partition_log_end_offset
      - record: kafka_cluster_partition_replicascount
        expr: millrace_partition_replicas
      - record: kafka_cluster_partition_insyncreplicascount
        expr: millrace_partition_replicas_in_sync
      - record: kafka_cluster_partition_atminisr
        expr: millrace_partition_at_min_isr
      - record: kafka_cluster_partition_underminisr
        expr: millrace_partition_under_min_isr

      # Replicas of one broker
      - record: kafka_server_replicamanager_leadercount
        expr: millrace_replication_leaders
      - record: kafka_server_replicamanager_partitioncount
        expr: millrace_replication_replicas
      - record: kafka_server_replicamanager_underreplicatedpartitions
        expr: millrace_replication_leaders_under_replicated
      - record: kafka_server_replicamanager_atminisrpartitioncount
        expr: millrace_replication_leaders_at_min_isr
      - record: kafka_server_replicamanager_underminisrpartitioncount
        expr: millrace_replication_leaders_under_min_isr
      - record: kafka_server_replicamanager_isrshrinks_total
        expr: millrace_replication_isr_shrinks_total
      - record: kafka_server_replicamanager_isrexpands_total
        expr: millrace_replication_isr_expands_total
      - record: kafka_log_logmanager_offlinelogdirectorycount
        expr: sum without (directory) (millrace_engine_failed)

      # The cluster. Every node knows these, but dashboards add them up, so all but the controller report 0.
      - record: kafka_controller_kafkacontroller_activecontrollercount
        expr: millrace_meta_leader
      - record: kafka_controller_kafkacontroller_offlinepartitionscount
        expr: millrace_cluster_partitions_offline * millrace_meta_leader
      - record: kafka_controller_kafkacontroller_globaltopiccount
        expr: millrace_cluster_topics * millrace_meta_leader
      - record: kafka_controller_kafkacontroller_globalpartitioncount
        expr: millrace_cluster_partitions * millrace_meta_leader
      - record: kafka_controller_kafkacontroller_activebrokercount
        expr: (millrace_cluster_brokers - millrace_cluster_brokers_fenced) * millrace_meta_leader
      - record: kafka_controller_kafkacontroller_fencedbrokercount
        expr: millrace_cluster_brokers_fenced * millrace_meta_leader

      # Elections and Raft
      - record: kafka_controller_controllerstats_uncleanleaderelections_total
        expr: millrace_cluster_unclean_elections_total
      - record: kafka_server_raftmetrics_current_leader
        expr: millrace_meta_leader_id
      - record: kafka_server_raftmetrics_current_epoch
        expr: millrace_meta_term
      - record: kafka_server_raftmetrics_high_watermark
        expr: millrace_meta_commit_index + 1

      # Requests. Kafka counts a consumer's Fetch under two names, and followers here send none.
      - record: kafka_network_requestmetrics_errors_total
        expr: sum without (api) (label_replace(millrace_kafka_request_errors_total, "request", "$1", "api", "(.*)"))
      - record: kafka_network_requestmetrics_requests_total
        expr: >-
          sum without (api) (label_replace(millrace_kafka_request_seconds_count, "request", "$1", "api", "(.*)")
          or label_replace(millrace_kafka_request_seconds_count{api="Fetch"}, "request", "FetchConsumer", "", ""))
      # The quantiles cover five minutes. An API without requests in that time has none.
      - record: millrace:kafka_request_seconds_bucket:rate5m
        expr: >-
          sum without (api) (label_replace(rate(millrace_kafka_request_seconds_bucket[5m]), "request", "$1", "api", "(.*)")
          or label_replace(rate(millrace_kafka_request_seconds_bucket{api="Fetch"}[5m]), "request", "FetchConsumer", "", ""))
      - record: kafka_network_requestmetrics_totaltimems
        expr: 1000 * histogram_quantile(0.50, millrace:kafka_request_seconds_bucket:rate5m) >= 0
        labels: {quantile: "0.50"}
      - record: kafka_network_requestmetrics_totaltimems
        expr: 1000 * histogram_quantile(0.95, millrace:kafka_request_seconds_bucket:rate5m) >= 0
        labels: {quantile: "0.95"}
      - record: kafka_network_requestmetrics_totaltimems
        expr: 1000 * histogram_quantile(0.99, millrace:kafka_request_seconds_bucket:rate5m) >= 0
        labels: {quantile: "0.99"}

      # The process
      - record: kafka_server_socket_server_metrics_connection_count
        expr: millrace_net_listener_connections
      - record: kafka_server_kafkaserver_linux_disk_read_bytes
        expr: millrace_process_disk_read_bytes_total
      - record: kafka_server_kafkaserver_linux_disk_write_bytes
        expr: millrace_process_disk_written_bytes_total

      # Strimzi's Metrics Reporter keeps the "PerSec" that the JMX exporter drops. These rules read those above, so they come last.
      - record: kafka_server_brokertopicmetrics_bytesinpersec_total
        expr: kafka_server_brokertopicmetrics_bytesin_total
      - record: kafka_server_brokertopicmetrics_bytesoutpersec_total
        expr: kafka_server_brokertopicmetrics_bytesout_total
      - record: kafka_server_brokertopicmetrics_messagesinpersec_total
        expr: kafka_server_brokertopicmetrics_messagesin_total
      - record: kafka_server_brokertopicmetrics_totalproducerequestspersec_total
        expr: kafka_server_brokertopicmetrics_totalproducerequests_total
      - record: kafka_server_brokertopicmetrics_failedproducerequestspersec_total
        expr: kafka_server_brokertopicmetrics_failedproducerequests_total
      - record: kafka_server_brokertopicmetrics_totalfetchrequestspersec_total
        expr: kafka_server_brokertopicmetrics_totalfetchrequests_total
      - record: kafka_server_brokertopicmetrics_failedfetchrequestspersec_total
        expr: kafka_server_brokertopicmetrics_failedfetchrequests_total
      - record: kafka_controller_controllerstats_uncleanleaderelectionspersec_total
        expr: kafka_controller_controllerstats_uncleanleaderelections_total
