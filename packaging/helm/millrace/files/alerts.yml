# Alert rules for Prometheus. The annotation description says what to do, and manual names the pages that say more.
# `make docs` writes docs/reference/alerts.md from this file.
# Two jobs may scrape one node. So a sum keeps the labels of the target, and the single side of a join is aggregated first.
groups:
  - name: millrace
    rules:
      - alert: MillraceDown
        expr: up{job="millrace"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The broker {{ $labels.instance }} does not answer"
          description: >-
            Read the end of the log: `systemctl status millrace`.
      - alert: MillraceDiskFailed
        expr: increase(millrace_engine_sync_errors_total[5m]) > 0 or increase(millrace_engine_write_errors_total[5m]) > 0 or millrace_engine_failed == 1
        labels: {severity: critical}
        annotations:
          summary: "A write or fsync failed on {{ $labels.instance }}: its directory accepts no more writes"
          description: >-
            Check `/readyz` and `dmesg`. Fix the disk, then restart.
      - alert: MillraceDiskUnwritable
        expr: millrace_disk_unwritable == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.directory }} on {{ $labels.instance }} refuses writes although it is not full"
          description: >-
            `/readyz` names the cause: a read-only file system, or a lack of inodes, quota or file descriptors. Remove it, and the replicas
            return.
          manual: docs/reference/cluster.md#a-disk-that-refuses-writes
      - alert: MillraceDiskStalled
        expr: millrace_disk_stalled == 1 or millrace_disk_evacuated == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.directory }} on {{ $labels.instance }} does not respond"
          description: >-
            Check `/readyz`, `dmesg` and the disk or its network. In a cluster its replicas fail over.
          manual: docs/cluster.md#when-one-node-is-sick
      - alert: MillraceSpaceLow
        expr: millrace_engine_space_low == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} rejects records because its disk is full"
          description: >-
            Add space, lower `retention.ms` or run `millrace topic delete-records`. Writes resume without a restart, even if all nodes are
            full. If other disks have room, balance by bytes or drain the directory.
          manual: docs/disk-space.md#a-full-disk docs/storage.md#balance-by-bytes-or-traffic docs/storage.md#drain-a-directory
      - alert: MillraceDiskFilling
        expr: millrace_disk_free_bytes / millrace_disk_size_bytes < 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.directory }} on {{ $labels.instance }} is nearly full: {{ $value | humanizePercentage }} are free"
          description: >-
            Add space, lower `retention.ms` or run `millrace topic delete-records`. Writes resume without a restart, even if all nodes are
            full. If other disks have room, balance by bytes or drain the directory.
          manual: docs/disk-space.md#a-full-disk docs/storage.md#balance-by-bytes-or-traffic docs/storage.md#drain-a-directory
      - alert: MillraceDiskFullSoon
        expr: millrace_disk_full_seconds < 86400 and millrace_disk_full_seconds > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: >-
            The disk of {{ $labels.directory }} on {{ $labels.instance }} will be full in {{ $value | humanizeDuration }}, because of
            {{ range $i, $t := printf "max by (topic) (millrace_disk_filler_bytes{instance=%q, directory=%q})" $labels.instance $labels.directory
            | query | sortByLabel "topic" }}{{ if $i }}, {{ end }}{{ $t.Labels.topic }}{{ end }}
          description: >-
            Add space, or lower the retention of these topics to what `millrace diagnose` says would fit.
          manual: docs/disk-space.md#when-a-disk-will-be-full
      - alert: MillraceCompressionBehind
        expr: millrace_disk_compression_behind == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Compression of {{ $labels.directory }} on {{ $labels.instance }} does not keep up, so records take more space"
          description: >-
            It gets only spare CPU and disk time. Relieve what `millrace diagnose` finds saturated, or add a node.
          manual: docs/disk-space.md#when-a-disk-will-be-full
      - alert: MillraceDamage
        expr: >-
          millrace_engine_quarantined_shards > 0 or millrace_engine_uncleanable_shards > 0 or millrace_damage_tables > 0
          or sum without (state) (millrace_damage_ranges) > 0 or increase(millrace_kafka_corrupt_reads_total[10m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "Stored bytes on {{ $labels.instance }} are damaged"
          description: >-
            `millrace cluster status` names the records and the remedy. If a partition of one replica is offline, stop the broker and repair
            it.
          manual: docs/durability.md#damaged-records docs/reference/damage.md#damaged-files
      - alert: MillraceDamageMended
        expr: increase(millrace_damage_mended_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.directory }} on {{ $labels.instance }} had damaged records, which are repaired"
          description: >-
            Nothing is lost. Check `dmesg` and the disk's SMART data, and replace a disk that does this again.
      - alert: MillraceScrubberBehind
        expr: millrace_scrub_age_seconds > millrace_scrub_period_seconds and millrace_scrub_period_seconds > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Records in {{ $labels.directory }} on {{ $labels.instance }} are unverified for {{ $value | humanizeDuration }}"
          description: >-
            The disk is too busy or too large for `millrace.scrub.period.ms`. Raise it.
      - alert: MillraceNotLeader
        expr: millrace_meta_leader_id == -1 or millrace_cluster_lease == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no contact with a Raft leader: topics, groups and configs cannot be changed"
          description: >-
            Start or reconnect a majority of the voters. On a single broker, check the disk.
      - alert: MillraceSyncSlow
        expr: rate(millrace_engine_sync_seconds_sum[5m]) / rate(millrace_engine_sync_seconds_count[5m]) > 0.1 and rate(millrace_engine_sync_seconds_sum[5m]) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A batch of fsyncs takes {{ $value | humanizeDuration }} on {{ $labels.instance }}"
          description: >-
            The disk is saturated (`iostat -x 1`). Use a faster disk, or give up fsyncs (`flush.messages`, `millrace.acks.fsync`).
      - alert: MillraceBackpressure
        expr: rate(millrace_engine_backpressure_total[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} receives records faster than its disk can write them"
          description: >-
            The disk is saturated (`iostat -x 1`). Use a faster disk, or give up fsyncs (`flush.messages`, `millrace.acks.fsync`).
      - alert: MillraceConnectionsRefused
        expr: increase(millrace_net_connections_refused_total[5m]) > 0 or increase(millrace_net_connections_refused_address_total[5m]) > 0 or increase(millrace_net_connections_refused_rate_total[5m]) > 0 or increase(millrace_net_accept_pauses_total[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} rejects connections"
          description: >-
            Raise the limit that the log names: `max.connections`, `max.connections.per.ip` or open files.
      - alert: MillraceRequestsUnsupported
        expr: increase(millrace_kafka_unsupported_requests_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses a client's API or version"
          description: >-
            `millrace top` names the client and the API, and the log the reason. Upgrade or reconfigure the client.
          manual: docs/reference/compatibility.md#old-clients
      - alert: MillraceGroupsRefused
        expr: increase(millrace_group_refused_total[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} rejects group members because a limit is reached"
          description: >-
            Look for a client that joins in a loop.
          manual: docs/reference/limits.md#groups
      - alert: MillraceCompactionBehind
        expr: increase(millrace_engine_clean_errors_total[1h]) > 0 or increase(millrace_engine_clean_keys_full_total[1h]) > 10
        labels: {severity: warning}
        annotations:
          summary: "Compaction on {{ $labels.instance }} does not keep up"
          description: >-
            Raise `log.cleaner.dedupe.buffer.size` or `log.cleaner.io.max.bytes.per.second`.
      - alert: MillraceCertificateExpiring
        expr: millrace_tls_certificate_expires_seconds < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The certificate of listener {{ $labels.listener }} on {{ $labels.instance }} has less than 14 days left"
          description: >-
            Run `millrace secure --renew`, or replace the keystore. No restart is needed.
      - alert: MillraceCertificateUnusable
        expr: millrace_tls_reload_failing > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The keystore or truststore of listener {{ $labels.listener }} on {{ $labels.instance }} is expired or unreadable"
          description: >-
            Fix the file that the log names before the next restart. Until then the previous certificate is served.
      - alert: MillraceHalfSecured
        expr: millrace_cluster_brokers_unprotected > 0
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} sees {{ $value }} nodes that let clients bypass the cluster's logins or ACLs"
          description: >-
            Restart the named nodes with the secured settings, then check users and ACLs.
          manual: docs/security.md#close-an-open-broker
      - alert: MillraceLogDropped
        expr: increase(millrace_log_lines_dropped_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} drops log lines"
          description: >-
            Fix the journal or log shipper. If it closed the pipe, restart the broker.
      - alert: MillraceMetricsIncomplete
        expr: increase(promhttp_metric_handler_errors_total{job="millrace", cause="gathering"}[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot collect some of its metrics"
          description: >-
            A collector failed or took over 5 s. Check for a hung disk.
      - alert: MillraceGroupLag
        expr: >-
          max by (instance, group, topic)
          (sum without (partition) (millrace_group_lag) > 100000 and sum without (partition) (delta(millrace_group_lag[10m])) > 0)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} falls behind on {{ $labels.topic }}"
          description: >-
            Add consumers or speed them up.
      # A consumer that commits by batch may look stuck during a long one.
      - alert: MillraceGroupStuck
        expr: millrace_group_trouble{verdict=~"stuck|no_member"}
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} does not advance in {{ $labels.topic }}:{{ $labels.partition }}"
          description: >-
            `millrace group describe` names the cause, or the member in whose log to look for a poison record.
          manual: docs/poison-records.md
      # A group that keeps rebalancing may read for a moment in between.
      - alert: MillraceGroupRebalancing
        expr: max by (instance, group) (max_over_time(millrace_group_trouble{verdict="rebalancing"}[2m]))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Rebalances keep group {{ $labels.group }} from reading"
          description: >-
            Look for restarts or long pauses of the member that `millrace group describe` names.
      # Under a short retention, this waits until the records have used up half of their time.
      - alert: MillraceGroupRecordsExpiring
        expr: >-
          min by (instance, group, topic) (millrace_group_expiry_seconds < 4 * 3600
          unless millrace_group_expiry_seconds > on (instance, group) group_left max by (instance, group) (millrace_group_lag_seconds))
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "In {{ $value | humanizeDuration }}, retention deletes records of {{ $labels.topic }} that group {{ $labels.group }} has not read"
          description: >-
            Raise the topic's retention to gain time, and then start or mend the consumer. The group config `millrace.skipping.allowed`
            exempts a group.
      - alert: MillraceGroupRecordsSkipped
        expr: max by (instance, group, topic) (sum without (partition) (millrace_group_skipped_records))
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} records of {{ $labels.topic }} were deleted before group {{ $labels.group }} read them"
          description: >-
            The records are gone from the topic. Have their source send them again. `millrace group describe` says what deleted them.
      - alert: MillraceGroupLagUnshown
        expr: millrace_group_lag_unshown_live > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions of groups with members have no lag series"
          description: >-
            Bring offline partitions back. Beyond 20,000 series, the groups with the least lag have none; `/api/groups` shows them.
      # Raise the time if one record may take longer, with its retries.
      - alert: MillraceQueueStuck
        expr: (millrace_group_lag > 0 and changes(millrace_share_start_offset[5m]) == 0) or millrace_share_unavailable == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Share group {{ $labels.group }} does not finish its oldest record in {{ $labels.topic }}:{{ $labels.partition }}"
          description: >-
            Start a consumer, or restart the one that holds the oldest record.
          manual: docs/queues.md#watching-a-queue
      - alert: MillraceDeadLettersWaiting
        expr: millrace_share_dead_letters_waiting > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} dead letters on {{ $labels.instance }} cannot be written"
          description: >-
            Create or fix the dead-letter topic.
          manual: docs/queues.md#dead-letters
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
        annotations:
          summary: "{{ $value }} partitions have no leader"
          description: >-
            If `millrace cluster status` names a log that cannot be opened, repair it. Otherwise start a broker that is eligible to lead. If
            all are lost, start another replica, even with an empty disk. `millrace topic elect TOPIC --unclean --execute` then gives up the
            records that only they had.
          manual: docs/reference/damage.md#damaged-files
      - alert: MillraceUnderMinISR
        expr: >-
          (max without (instance, pod, kubernetes_pod_name) (millrace_cluster_partitions_under_min_isr and millrace_cluster_lease == 1)
          or max without (instance, pod, kubernetes_pod_name) (millrace_cluster_partitions_under_min_isr)) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions refuse acks=all"
          description: >-
            Bring a replica back, or run `millrace cluster remove` for a node that is gone for good. Lowering `min.insync.replicas` resumes
            writes with fewer copies.
      - alert: MillraceAtMinISR
        expr: >-
          (max without (instance, pod, kubernetes_pod_name) (millrace_cluster_partitions_at_min_isr and millrace_cluster_lease == 1)
          or max without (instance, pod, kubernetes_pod_name) (millrace_cluster_partitions_at_min_isr)) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions cannot afford to lose another replica"
          description: >-
            Bring the missing replicas back, and stop no other node until they are in sync.
      - alert: MillraceUnderReplicated
        expr: >-
          (max without (instance, pod, kubernetes_pod_name) (millrace_cluster_partitions_under_replicated and millrace_cluster_lease == 1)
          or max without (instance, pod, kubernetes_pod_name) (millrace_cluster_partitions_under_replicated)) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions have replicas out of sync"
          description: >-
            Start the follower if it is down. If `millrace_replication_lag_records` is not falling, check the follower's log, disk and
            replication throttle.
      - alert: MillraceFollowerStalled
        expr: millrace_replication_stalled_follower_partitions > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.replica }} stalls, and has left the ISR of {{ $value }} partitions led by {{ $labels.instance }}"
          description: >-
            Check the disk and CPU of that node, and its link to the one that reports it.
      - alert: MillraceControllerLinkLost
        expr: millrace_cluster_controller_link_lost == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is fenced: its link to the controller, node {{ $labels.peer }}, is lost or slow"
          description: >-
            Check routes, firewalls and packet loss between the two nodes that it names. Both are running. The fenced one also raises
            MillraceNotLeader.
      - alert: MillraceClockSkewed
        expr: millrace_cluster_clock_skewed == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.instance }} differs from those of the other nodes"
          description: >-
            Check NTP on that node, before it refuses records for their timestamps.
      - alert: MillraceBrokerFenced
        expr: >-
          (max without (instance, pod, kubernetes_pod_name) (millrace_cluster_brokers_fenced and millrace_cluster_lease == 1)
          or max without (instance, pod, kubernetes_pod_name) (millrace_cluster_brokers_fenced)) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} brokers are down or cut off"
          description: >-
            Start or reconnect the broker. If it is gone for good, run `millrace cluster remove ID`. Add a node first if none is left to
            take its replicas, or pass `--lower-replication-factor`.
      - alert: MillraceReassignmentSlow
        expr: >-
          (max without (instance, pod, kubernetes_pod_name) (millrace_cluster_partitions_reassigning and millrace_cluster_lease == 1)
          or max without (instance, pod, kubernetes_pod_name) (millrace_cluster_partitions_reassigning)) > 0
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: "Partitions have been moving for six hours"
          description: >-
            Start the target broker, or repeat the command with a `--throttle` above the produce rate. `millrace cluster balance --cancel`
            cancels the moves.
      - alert: MillraceTooFewRacks
        expr: >-
          (max without (instance, pod, kubernetes_pod_name) (millrace_cluster_partitions_too_few_racks and millrace_cluster_lease == 1)
          or max without (instance, pod, kubernetes_pod_name) (millrace_cluster_partitions_too_few_racks)) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions could be spread over more racks"
          description: >-
            Run `millrace cluster balance --execute` once all nodes are up. If a rack lacks room, it says how much.
      # A rolling restart takes each follower out once, so stops count for each follower alone. A reset is the leader's own restart.
      - alert: MillraceISRFlapping
        expr: >-
          changes(millrace_replication_isr_unplanned_exits_total[30m]) > 5 or max without (replica)
          (changes(millrace_replication_isr_exits_total[30m]) - resets(millrace_replication_isr_exits_total[30m])) > 5
        labels: {severity: warning}
        annotations:
          summary: "Followers of {{ $labels.instance }} keep leaving the ISR"
          description: >-
            Look for a follower that keeps restarting or has a saturated disk or network; `millrace_replication_isr_exits_total` names it. A
            rolling restart or a reassignment does not fire it.
      - alert: MillraceRaftUnstable
        expr: increase(millrace_meta_leader_changes_total[15m]) - increase(millrace_meta_leader_handovers_total[15m]) > 5
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} sees frequent Raft elections"
          description: >-
            Look for packet loss, slow fsyncs or CPU throttling on the voters. Rolling restarts do not fire it.
      - alert: MillraceStateDiverged
        expr: increase(millrace_meta_audit_mismatches_total[15m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "The cluster state of {{ $labels.instance }} differs from another voter's"
          description: >-
            Save each node's `meta/`, follow the advice in the log of the node that differs, and report a bug.

  - name: millrace-transactions
    rules:
      # Raise the age if transactions are meant to last longer, as with long checkpoint intervals of Flink.
      - alert: MillraceTransactionOld
        expr: millrace_transactions_held_oldest_seconds > 300
        labels: {severity: warning}
        annotations:
          summary: "A transaction has held up read_committed consumers on {{ $labels.instance }} for {{ $value | humanizeDuration }}"
          description: >-
            Restart its producer, or abort it.
          manual: docs/transactions.md#find-and-end-one
      - alert: MillraceTransactionHanging
        expr: millrace_transactions_overdue_partitions > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions on {{ $labels.instance }} have a transaction open beyond transaction.max.timeout.ms"
          description: >-
            Bring back the coordinator and the partition's replicas, or run the command that `millrace transaction find-hanging` prints.
      - alert: MillraceTransactionCannotEnd
        expr: millrace_transactions_oldest_owed_seconds > 60
        labels: {severity: critical}
        annotations:
          summary: "A decided transaction has waited {{ $value | humanizeDuration }} for its marker to be written"
          description: >-
            The coordinator's log names a partition that accepts no writes. Check its leader, ISR and disk space.
      - alert: MillraceTransactionsTimingOut
        expr: increase(millrace_transactions_ended_total{outcome="timeout"}[15m]) > 5
        labels: {severity: warning}
        annotations:
          summary: "Transactions keep timing out"
          description: >-
            Look for a producer that crashes or stalls, or raise its `transaction.timeout.ms`.

  - name: millrace-mirror
    rules:
      - alert: MillraceMirrorBehind
        expr: millrace_mirror_behind_seconds > 300 or millrace_mirror_sync_age_seconds > 300
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The mirror on {{ $labels.instance }} last caught up with its source {{ $value | humanizeDuration }} ago"
          description: >-
            This is normal during the first copy. Otherwise fix the fault that `millrace mirror status` names, or raise `--throttle`.
      - alert: MillraceMirrorDiffers
        expr: millrace_mirror_topics{state="stopped"} > 0 or millrace_mirror_missed_records > 0 or millrace_mirror_stray_records > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A mirror topic is stopped, or lacks records of its source"
          description: >-
            A topic stopped, or missed records, or a producer still writes to the source. Run `millrace mirror status`.
          manual: docs/reference/mirror.md#failures

  - name: millrace-mqtt
    rules:
      - alert: MillraceMQTTBacklogGrowing
        expr: millrace_mqtt_lag_records > 100000 and delta(millrace_mqtt_lag_records[10m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "MQTT subscribers on {{ $labels.instance }} are falling behind"
          description: >-
            Speed up the subscriber, raise its Receive Maximum, or add members to its shared subscription.
      - alert: MillraceMQTTRecordsMissed
        expr: increase(millrace_mqtt_overtaken_records_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Records were deleted before MQTT subscribers on {{ $labels.instance }} read them"
          description: >-
            Retention deleted records before a session read them. Raise the retention of the topic that the log names.
      # Compares with the earlier maximum, because a new coordinator reports 0 until it has counted.
      - alert: MillraceMQTTOfflinePastRetention
        expr: >-
          max without (instance, pod, kubernetes_pod_name) (millrace_mqtt_offline_overtaken_sessions)
          - max without (instance, pod, kubernetes_pod_name) (max_over_time(millrace_mqtt_offline_overtaken_sessions[1h] offset 1h)) > 0
        labels: {severity: warning}
        annotations:
          summary: "Retention has overtaken {{ $value }} more offline MQTT sessions"
          description: >-
            Raise the retention, or lower `millrace.mqtt.session.expiry.max` if the sessions are abandoned.
      - alert: MillraceMemoryBudget
        expr: millrace_budget_bytes > 0.75 * millrace_budget_limit_bytes
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has used three quarters of its memory for {{ $labels.budget }}"
          description: >-
            Stop the client that the log names, or give the broker more memory. A full budget `compression` only leaves links uncompressed.
          manual: docs/operations.md#memory-budgets docs/zones.md#when-a-link-does-not-compress
      - alert: MillraceMemoryBudgetRefusing
        expr: increase(millrace_budget_refusals_total{budget!="compression"}[5m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses requests because its memory for {{ $labels.budget }} is full"
          description: >-
            Stop the client that the log names, or give the broker more memory.
          manual: docs/operations.md#memory-budgets
      - alert: MillraceMQTTLimit
        expr: millrace_mqtt_sessions > 0.9 * millrace_mqtt_sessions_limit or increase(millrace_mqtt_retained_overflows_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is running out of room for MQTT sessions or retained messages"
          description: >-
            Raise `millrace.mqtt.sessions.max` or `millrace.mqtt.retained.index.bytes.max`.
      - alert: MillraceStoreFailing
        expr: avg_over_time(millrace_store_failing[5m]) > 0.5
        labels: {severity: warning}
        annotations:
          summary: "The object store fails on {{ $labels.instance }}: tiered topics stay on its disks"
          description: >-
            Fix the cause that `millrace cluster status` names. Uploads and evictions resume automatically.
      - alert: MillraceStoreFenced
        expr: millrace_store_fenced == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} uploads nothing: it is not the owner of its object store"
          description: >-
            Correct the node's `millrace.tier.url`, stop a cluster that was restored elsewhere, or recover an old copy.
          manual: docs/reference/object-store.md#old-copies
      - alert: MillraceUploadBehind
        expr: millrace_tier_pending_seconds > 2 * millrace_store_upload_interval_seconds + 300
        labels: {severity: warning}
        annotations:
          summary: "Records on {{ $labels.instance }} have waited {{ $value | humanizeDuration }} for their upload"
          description: >-
            Raise `remote.log.manager.copy.max.bytes.per.second`. If CPU is short, set `millrace.tier.compression=none`.
      - alert: MillraceUploadFillsDisk
        expr: >-
          predict_linear(millrace_disk_free_bytes[15m], 6 * 3600) < 0 and ignoring (directory) (
          avg_over_time(millrace_store_failing[5m]) > 0.5 or millrace_store_fenced == 1
          or millrace_tier_pending_bytes > sum without (directory) (millrace_disk_free_bytes) / 10)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Uploads do not keep up, and {{ $labels.directory }} on {{ $labels.instance }} will be full within six hours"
          description: >-
            Get uploads working, slow the producers with a quota, or add disk space.
      - alert: MillraceBackupOld
        expr: millrace_store_state_age_seconds > 900
        labels: {severity: warning}
        annotations:
          summary: "The cluster state has had no backup for {{ $value | humanizeDuration }}"
          description: >-
            Fix the cause that `millrace cluster status` names. Uploads and evictions resume automatically.
