# Alert rules for Prometheus. docs/reference/alerts.md says what to do on each.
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
        annotations: {summary: "A write or fsync failed on {{ $labels.instance }}: its directory accepts no more writes"}
      - alert: MillraceDiskUnwritable
        expr: millrace_disk_unwritable == 1
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.directory }} on {{ $labels.instance }} refuses writes although it is not full"}
      - alert: MillraceDiskStalled
        expr: millrace_disk_stalled == 1 or millrace_disk_evacuated == 1
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.directory }} on {{ $labels.instance }} does not respond"}
      - alert: MillraceSpaceLow
        expr: millrace_engine_space_low == 1
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} rejects records because its disk is full"}
      - alert: MillraceDiskFilling
        expr: millrace_disk_free_bytes / millrace_disk_size_bytes < 0.1
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "The disk of {{ $labels.directory }} on {{ $labels.instance }} is nearly full: {{ $value | humanizePercentage }} are free"}
      - alert: MillraceDamage
        expr: >-
          millrace_engine_quarantined_shards > 0 or millrace_engine_uncleanable_shards > 0 or millrace_damage_tables > 0
          or sum without (state) (millrace_damage_ranges) > 0 or increase(millrace_kafka_corrupt_reads_total[10m]) > 0
        labels: {severity: critical}
        annotations: {summary: "Stored bytes on {{ $labels.instance }} are damaged"}
      - alert: MillraceDamageMended
        expr: increase(millrace_damage_mended_total[1h]) > 0
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.directory }} on {{ $labels.instance }} had damaged records, which are repaired"}
      - alert: MillraceScrubberBehind
        expr: millrace_scrub_age_seconds > millrace_scrub_period_seconds and millrace_scrub_period_seconds > 0
        for: 1h
        labels: {severity: warning}
        annotations: {summary: "Records in {{ $labels.directory }} on {{ $labels.instance }} are unverified for {{ $value | humanizeDuration }}"}
      - alert: MillraceNotLeader
        expr: millrace_meta_leader_id == -1 or millrace_cluster_lease == 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} has no contact with a Raft leader: topics, groups and configs cannot be changed"}
      - alert: MillraceSyncSlow
        expr: rate(millrace_engine_sync_seconds_sum[5m]) / rate(millrace_engine_sync_seconds_count[5m]) > 0.1 and rate(millrace_engine_sync_seconds_sum[5m]) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "A batch of fsyncs takes {{ $value | humanizeDuration }} on {{ $labels.instance }}"}
      - alert: MillraceBackpressure
        expr: rate(millrace_engine_backpressure_total[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} receives records faster than its disk can write them"}
      - alert: MillraceConnectionsRefused
        expr: increase(millrace_net_connections_refused_total[5m]) > 0 or increase(millrace_net_connections_refused_address_total[5m]) > 0 or increase(millrace_net_connections_refused_rate_total[5m]) > 0 or increase(millrace_net_accept_pauses_total[5m]) > 0
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} rejects connections"}
      - alert: MillraceRequestsUnsupported
        expr: increase(millrace_kafka_unsupported_requests_total[15m]) > 0
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} refuses a client's API or version"}
      - alert: MillraceGroupsRefused
        expr: increase(millrace_group_refused_total[5m]) > 0
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} rejects group members because a limit is reached"}
      - alert: MillraceCompactionBehind
        expr: increase(millrace_engine_clean_errors_total[1h]) > 0 or increase(millrace_engine_clean_keys_full_total[1h]) > 10
        labels: {severity: warning}
        annotations: {summary: "Compaction on {{ $labels.instance }} does not keep up"}
      - alert: MillraceCertificateExpiring
        expr: millrace_tls_certificate_expires_seconds < 14 * 86400
        labels: {severity: warning}
        annotations: {summary: "The certificate of listener {{ $labels.listener }} on {{ $labels.instance }} has less than 14 days left"}
      - alert: MillraceCertificateUnusable
        expr: millrace_tls_reload_failing > 0
        for: 5m
        labels: {severity: critical}
        annotations: {summary: "The keystore or truststore of listener {{ $labels.listener }} on {{ $labels.instance }} is expired or unreadable"}
      - alert: MillraceHalfSecured
        expr: millrace_cluster_brokers_unprotected > 0
        for: 15m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} sees {{ $value }} nodes that let clients bypass the cluster's logins or ACLs"}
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
      - alert: MillraceGroupStuck
        expr: millrace_group_trouble{verdict=~"stuck|no_member"}
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "Group {{ $labels.group }} does not advance in {{ $labels.topic }}:{{ $labels.partition }}"}
      # A group that keeps rebalancing may read for a moment in between.
      - alert: MillraceGroupRebalancing
        expr: max by (instance, group) (max_over_time(millrace_group_trouble{verdict="rebalancing"}[2m]))
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "Rebalances keep group {{ $labels.group }} from reading"}
      - alert: MillraceGroupRecordsExpiring
        expr: min by (instance, group, topic) (millrace_group_expiry_seconds) < 4 * 3600
        for: 2m
        labels: {severity: critical}
        annotations: {summary: "In {{ $value | humanizeDuration }}, retention deletes records of {{ $labels.topic }} that group {{ $labels.group }} has not read"}
      - alert: MillraceGroupRecordsSkipped
        expr: sum by (instance, group, topic) (millrace_group_skipped_records)
        labels: {severity: critical}
        annotations: {summary: "{{ $value }} records of {{ $labels.topic }} were deleted before group {{ $labels.group }} read them"}
      - alert: MillraceGroupLagUnshown
        expr: millrace_group_lag_unshown_live > 0
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "{{ $value }} partitions of groups with members have no lag series"}
      # Raise the time if one record may take longer, with its retries.
      - alert: MillraceQueueStuck
        expr: (millrace_group_lag > 0 and changes(millrace_share_start_offset[5m]) == 0) or millrace_share_unavailable == 1
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "Share group {{ $labels.group }} does not finish its oldest record in {{ $labels.topic }}:{{ $labels.partition }}"}
      - alert: MillraceDeadLettersWaiting
        expr: millrace_share_dead_letters_waiting > 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "{{ $value }} dead letters on {{ $labels.instance }} cannot be written"}
  # Every node counts the partitions and brokers of the whole cluster; the counts of a node without a lease may be stale.
  # Without a quorum no node has a lease. The last known counts then stand in, so that a further failure resolves no alert.
  - name: millrace-cluster
    rules:
      - alert: MillracePartitionsOffline
        expr: >-
          (max without (instance, pod, kubernetes_pod_name) (millrace_cluster_partitions_offline and millrace_cluster_lease == 1)
          or max without (instance, pod, kubernetes_pod_name) (millrace_cluster_partitions_offline)) > 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "{{ $value }} partitions have no leader"}
      - alert: MillraceUnderMinISR
        expr: >-
          (max without (instance, pod, kubernetes_pod_name) (millrace_cluster_partitions_under_min_isr and millrace_cluster_lease == 1)
          or max without (instance, pod, kubernetes_pod_name) (millrace_cluster_partitions_under_min_isr)) > 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "{{ $value }} partitions refuse acks=all"}
      - alert: MillraceAtMinISR
        expr: >-
          (max without (instance, pod, kubernetes_pod_name) (millrace_cluster_partitions_at_min_isr and millrace_cluster_lease == 1)
          or max without (instance, pod, kubernetes_pod_name) (millrace_cluster_partitions_at_min_isr)) > 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "{{ $value }} partitions cannot afford to lose another replica"}
      - alert: MillraceUnderReplicated
        expr: >-
          (max without (instance, pod, kubernetes_pod_name) (millrace_cluster_partitions_under_replicated and millrace_cluster_lease == 1)
          or max without (instance, pod, kubernetes_pod_name) (millrace_cluster_partitions_under_replicated)) > 0
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "{{ $value }} partitions have replicas out of sync"}
      - alert: MillraceFollowerStalled
        expr: millrace_replication_stalled_follower_partitions > 0
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "Node {{ $labels.replica }} stalls, and has left the ISR of {{ $value }} partitions led by {{ $labels.instance }}"}
      - alert: MillraceControllerLinkLost
        expr: millrace_cluster_controller_link_lost == 1
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} is fenced: its link to the controller, node {{ $labels.peer }}, is lost or slow"}
      - alert: MillraceClockSkewed
        expr: millrace_cluster_clock_skewed == 1
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "The clock of {{ $labels.instance }} differs from those of the other nodes"}
      - alert: MillraceBrokerFenced
        expr: >-
          (max without (instance, pod, kubernetes_pod_name) (millrace_cluster_brokers_fenced and millrace_cluster_lease == 1)
          or max without (instance, pod, kubernetes_pod_name) (millrace_cluster_brokers_fenced)) > 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "{{ $value }} brokers are down or cut off"}
      - alert: MillraceReassignmentSlow
        expr: >-
          (max without (instance, pod, kubernetes_pod_name) (millrace_cluster_partitions_reassigning and millrace_cluster_lease == 1)
          or max without (instance, pod, kubernetes_pod_name) (millrace_cluster_partitions_reassigning)) > 0
        for: 6h
        labels: {severity: warning}
        annotations: {summary: "Partitions have been moving for six hours"}
      - alert: MillraceTooFewRacks
        expr: >-
          (max without (instance, pod, kubernetes_pod_name) (millrace_cluster_partitions_too_few_racks and millrace_cluster_lease == 1)
          or max without (instance, pod, kubernetes_pod_name) (millrace_cluster_partitions_too_few_racks)) > 0
        for: 1h
        labels: {severity: warning}
        annotations: {summary: "{{ $value }} partitions could be spread over more racks"}
      # A rolling restart takes each follower out once, so stops count for each follower alone. A reset is the leader's own restart.
      - alert: MillraceISRFlapping
        expr: >-
          changes(millrace_replication_isr_unplanned_exits_total[30m]) > 5 or max without (replica)
          (changes(millrace_replication_isr_exits_total[30m]) - resets(millrace_replication_isr_exits_total[30m])) > 5
        labels: {severity: warning}
        annotations: {summary: "Followers of {{ $labels.instance }} keep leaving the ISR"}
      - alert: MillraceRaftUnstable
        expr: increase(millrace_meta_leader_changes_total[15m]) - increase(millrace_meta_leader_handovers_total[15m]) > 5
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} sees frequent Raft elections"}
      - alert: MillraceStateDiverged
        expr: increase(millrace_meta_audit_mismatches_total[15m]) > 0
        labels: {severity: critical}
        annotations: {summary: "The cluster state of {{ $labels.instance }} differs from another voter's"}

  - name: millrace-transactions
    rules:
      # Raise the age if transactions are meant to last longer, as with long checkpoint intervals of Flink.
      - alert: MillraceTransactionOld
        expr: millrace_transactions_held_oldest_seconds > 300
        labels: {severity: warning}
        annotations: {summary: "A transaction has held up read_committed consumers on {{ $labels.instance }} for {{ $value | humanizeDuration }}"}
      - alert: MillraceTransactionHanging
        expr: millrace_transactions_overdue_partitions > 0
        for: 5m
        labels: {severity: critical}
        annotations: {summary: "{{ $value }} partitions on {{ $labels.instance }} have a transaction open beyond transaction.max.timeout.ms"}
      - alert: MillraceTransactionCannotEnd
        expr: millrace_transactions_oldest_owed_seconds > 60
        labels: {severity: critical}
        annotations: {summary: "A decided transaction has waited {{ $value | humanizeDuration }} for its marker to be written"}
      - alert: MillraceTransactionsTimingOut
        expr: increase(millrace_transactions_ended_total{outcome="timeout"}[15m]) > 5
        labels: {severity: warning}
        annotations: {summary: "Transactions keep timing out"}

  - name: millrace-mirror
    rules:
      - alert: MillraceMirrorBehind
        expr: millrace_mirror_behind_seconds > 300 or millrace_mirror_sync_age_seconds > 300
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "The mirror on {{ $labels.instance }} last caught up with its source {{ $value | humanizeDuration }} ago"}
      - alert: MillraceMirrorDiffers
        expr: millrace_mirror_topics{state="stopped"} > 0 or millrace_mirror_missed_records > 0 or millrace_mirror_stray_records > 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "A mirror topic is stopped, or lacks records of its source"}

  - name: millrace-mqtt
    rules:
      - alert: MillraceMQTTBacklogGrowing
        expr: millrace_mqtt_lag_records > 100000 and delta(millrace_mqtt_lag_records[10m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "MQTT subscribers on {{ $labels.instance }} are falling behind"}
      - alert: MillraceMQTTRecordsMissed
        expr: increase(millrace_mqtt_overtaken_records_total[15m]) > 0
        labels: {severity: warning}
        annotations: {summary: "Records were deleted before MQTT subscribers on {{ $labels.instance }} read them"}
      # Compares with the earlier maximum, because a new coordinator reports 0 until it has counted.
      - alert: MillraceMQTTOfflinePastRetention
        expr: >-
          max without (instance, pod, kubernetes_pod_name) (millrace_mqtt_offline_overtaken_sessions)
          - max without (instance, pod, kubernetes_pod_name) (max_over_time(millrace_mqtt_offline_overtaken_sessions[1h] offset 1h)) > 0
        labels: {severity: warning}
        annotations: {summary: "Retention has overtaken {{ $value }} more offline MQTT sessions"}
      - alert: MillraceMemoryBudget
        expr: millrace_budget_bytes > 0.75 * millrace_budget_limit_bytes
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} has used three quarters of its memory for {{ $labels.budget }}"}
      - alert: MillraceMemoryBudgetRefusing
        expr: increase(millrace_budget_refusals_total{budget!="compression"}[5m]) > 0
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} refuses requests because its memory for {{ $labels.budget }} is full"}
      - alert: MillraceMQTTLimit
        expr: millrace_mqtt_sessions > 0.9 * millrace_mqtt_sessions_limit or increase(millrace_mqtt_retained_overflows_total[15m]) > 0
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} is running out of room for MQTT sessions or retained messages"}
      - alert: MillraceStoreFailing
        expr: avg_over_time(millrace_store_failing[5m]) > 0.5
        labels: {severity: warning}
        annotations: {summary: "The object store fails on {{ $labels.instance }}: tiered topics stay on its disks"}
      - alert: MillraceStoreFenced
        expr: millrace_store_fenced == 1
        for: 2m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} uploads nothing: it is not the owner of its object store"}
      - alert: MillraceUploadBehind
        expr: millrace_tier_pending_seconds > 2 * millrace_store_upload_interval_seconds + 300
        labels: {severity: warning}
        annotations: {summary: "Records on {{ $labels.instance }} have waited {{ $value | humanizeDuration }} for their upload"}
      - alert: MillraceUploadFillsDisk
        expr: >-
          predict_linear(millrace_disk_free_bytes[15m], 6 * 3600) < 0 and ignoring (directory) (
          avg_over_time(millrace_store_failing[5m]) > 0.5 or millrace_store_fenced == 1
          or millrace_tier_pending_bytes > sum without (directory) (millrace_disk_free_bytes) / 10)
        for: 2m
        labels: {severity: critical}
        annotations: {summary: "Uploads do not keep up, and {{ $labels.directory }} on {{ $labels.instance }} will be full within six hours"}
      - alert: MillraceBackupOld
        expr: millrace_store_state_age_seconds > 900
        labels: {severity: warning}
        annotations: {summary: "The cluster state has had no backup for {{ $value | humanizeDuration }}"}
