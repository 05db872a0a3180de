# Prometheus rules for the nodes of one cluster, scraped as the job "rutile". Each alert has a
# section in docs/operate/alerts.md. A standby cluster is recognized by its job, which is always
# named "standby".
groups:
  - name: rutile
    rules:
      - alert: RutileUnhealthy
        expr: min(rutile_healthy) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The cluster is not healthy; see rutile status"
          runbook: docs/operate/alerts.md#rutileunhealthy
      - alert: RutileKeysUnavailable
        expr: min(sum by (instance) (rutile_health_problems{kind=~"region_unavailable|keys_unrouted"})) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Some keys have no leader and cannot be read or written"
          runbook: docs/operate/alerts.md#rutilekeysunavailable
      - alert: RutileUnderReplicated
        expr: min(rutile_health_problems{kind="under_replicated"}) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Regions have fewer replicas than configured"
          runbook: docs/operate/alerts.md#rutileunderreplicated
      - alert: RutileSinglePointOfFailure
        expr: max by (domain) (rutile_survives_loss) == 0 and max by (domain) (rutile_failure_domains) > 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The cluster may not survive the loss of one {{ $labels.domain }}; see rutile status"
          runbook: docs/operate/alerts.md#rutilesinglepointoffailure
      - alert: RutileOperationStuck
        expr: max(rutile_health_problems{kind="operation_stuck"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A move, merge, drain or removal makes no progress"
          runbook: docs/operate/alerts.md#rutileoperationstuck
      - alert: RutileNodeNotReady
        expr: rutile_ready == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not ready; do not stop another node"
          runbook: docs/operate/alerts.md#rutilenodenotready
      - alert: RutileNodeDown
        expr: up{job="rutile"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is down"
          runbook: docs/operate/alerts.md#rutilenodedown
      - alert: RutileSeveralNodesDown
        expr: count(up{job="rutile"} == 0) > 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} nodes are down; regions may have lost their quorum"
          runbook: docs/operate/alerts.md#rutileseveralnodesdown
      - alert: RutileNodeSilent
        expr: max by (member) (rutile_member_silent_seconds) > 20
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Other nodes receive no heartbeats from {{ $labels.member }}"
          runbook: docs/operate/alerts.md#rutilenodesilent
      - alert: RutilePlacementHasNoLeader
        expr: sum(rutile_placement_is_leader) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: Placement has no leader, so no transaction can begin
          runbook: docs/operate/alerts.md#rutileplacementhasnoleader
      - alert: RutileDiskFillsUp
        expr: predict_linear(rutile_disk_free_bytes[6h], 24 * 3600) < 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "At this rate the disk of {{ $labels.instance }} will be full within a day"
          runbook: docs/operate/alerts.md#rutilediskfillsup
      - alert: RutileDiskFull
        expr: rutile_disk_refuses_growth == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} rejects writes because its disk is full"
          runbook: docs/operate/alerts.md#rutilediskfull
      - alert: RutileDiskSlow
        expr: histogram_quantile(0.99, rate(rutile_log_sync_seconds_bucket[5m])) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The p99 WAL sync latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}"
          runbook: docs/operate/alerts.md#rutilediskslow
      - alert: RutileFrequentElections
        expr: sum(increase(rutile_events_total{kind="election",reason!~"split|leader transfer"}[5m])) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Regions have kept electing new leaders for half an hour"
          runbook: docs/operate/alerts.md#rutilefrequentelections
      - alert: RutileRequestsSlow
        expr: histogram_quantile(0.99, sum by (instance, type, le) (rate(tikv_grpc_msg_duration_seconds_bucket{type=~"raw_get|raw_put|kv_get|kv_prewrite|kv_commit"}[5m]))) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The p99 latency of {{ $labels.type }} on {{ $labels.instance }} is {{ $value | humanizeDuration }}"
          runbook: docs/operate/alerts.md#rutilerequestsslow
      - alert: RutileRegionErrors
        expr: sum by (instance) (rate(rutile_region_errors_total[5m])) / (sum by (instance) (rate(tikv_grpc_msg_duration_seconds_count[5m])) > 1) > 0.1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} answers {{ $value | humanizePercentage }} of its requests with a region error"
          runbook: docs/operate/alerts.md#rutileregionerrors
      - alert: RutileDeadlocks
        expr: sum(rate(tikv_lock_manager_error_counter{type="deadlock"}[5m])) > 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize }} transactions per second are aborted because of deadlocks"
          runbook: docs/operate/alerts.md#rutiledeadlocks
      - alert: RutileEngineStalls
        expr: rate(tikv_engine_stall_micro_seconds[5m]) / 1e6 > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "RocksDB on {{ $labels.instance }} delays writes {{ $value | humanizePercentage }} of the time"
          runbook: docs/operate/alerts.md#rutileenginestalls
      - alert: RutileEngineStopsWrites
        expr: avg_over_time(rutile_engine{name="writes_stopped"}[5m]) > 0.2
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "RocksDB on {{ $labels.instance }} is stalling writes"
          runbook: docs/operate/alerts.md#rutileenginestopswrites
      - alert: RutileWritesRefused
        expr: rate(rutile_log_memory_refused_writes_total[2m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} rejects writes because the Raft log memory limit is reached"
          runbook: docs/operate/alerts.md#rutilewritesrefused
      - alert: RutileConnectionsRunOut
        expr: rutile_server_connections / (rutile_server_connections_limit > 0) > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is at {{ $value | humanizePercentage }} of its connection limit"
          runbook: docs/operate/alerts.md#rutileconnectionsrunout
      - alert: RutileDataDamaged
        expr: rutile_damaged_files > 0
        for: 1h
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has damaged data that has not been repaired from another replica"
          runbook: docs/operate/alerts.md#rutiledatadamaged
      - alert: RutileReplicasDiffer
        expr: increase(rutile_replica_differences_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "The consistency check found differing replicas in a region that {{ $labels.instance }} leads"
          runbook: docs/operate/alerts.md#rutilereplicasdiffer
      - alert: RutileReplicaPoisoned
        expr: rutile_poisoned_replicas > 0
        labels: {severity: critical}
        annotations:
          summary: "A replica on {{ $labels.instance }} has stopped after an invariant violation"
          runbook: docs/operate/alerts.md#rutilereplicapoisoned
      - alert: RutileReplicaImpaired
        expr: rutile_impaired_replicas > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A replica on {{ $labels.instance }} lost log entries and has not caught up yet"
          runbook: docs/operate/alerts.md#rutilereplicaimpaired
      - alert: RutileGarbageStays
        expr: sum(increase(rutile_gc_rounds_total{outcome="failed"}[30m])) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: GC rounds keep failing
          runbook: docs/operate/alerts.md#rutilegarbagestays
      - alert: RutileFeedLags
        expr: tikv_cdc_min_resolved_ts_lag / 1000 > 60
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A change feed on {{ $labels.instance }} is {{ $value | humanizeDuration }} behind"
          runbook: docs/operate/alerts.md#rutilefeedlags
      - alert: RutileCertificateExpires
        expr: ((rutile_certificate_chain_expiry_timestamp_seconds or rutile_certificate_expiry_timestamp_seconds) > 0) - time() < 14 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The certificate or the CA of {{ $labels.instance }} expires within two weeks"
          runbook: docs/operate/alerts.md#rutilecertificateexpires
      - alert: RutileBackupMissing
        expr: absent(rutile_backup_last_success_timestamp_seconds) and on () count(rutile_placement_is_leader) unless on () rutile_job_healthy{name="standby"}
        for: 2h
        labels: {severity: warning}
        annotations:
          summary: "The cluster has no record of a successful backup"
          runbook: docs/operate/alerts.md#rutilebackupmissing
      - alert: RutileBackupOld
        expr: time() - max(rutile_backup_last_success_timestamp_seconds) > 26 * 3600
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The last successful backup is {{ $value | humanizeDuration }} old"
          runbook: docs/operate/alerts.md#rutilebackupold
      - alert: RutileBackupNotRestorable
        expr: (max by (location) (rutile_backup_verified_timestamp_seconds) unless on (location) rutile_backup_restorable_to_timestamp_seconds) and on () rutile_backup_last_success_timestamp_seconds
        for: 2h
        labels: {severity: warning}
        annotations:
          summary: "Backups to {{ $labels.location }} are scheduled, but nothing can be restored from there"
          runbook: docs/operate/alerts.md#rutilebackupnotrestorable
      - alert: RutileBackupUnverified
        expr: time() - max by (location) (rutile_backup_verified_timestamp_seconds) > 7 * 86400
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: "The verification of the backups in {{ $labels.location }} is a day overdue"
          runbook: docs/operate/alerts.md#rutilebackupunverified
      - alert: RutileLogBackupLags
        expr: time() - max by (location) (rutile_log_backup_checkpoint_timestamp_seconds) > 10 * 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The log backup to {{ $labels.location }} is {{ $value | humanizeDuration }} behind"
          runbook: docs/operate/alerts.md#rutilelogbackuplags
      - alert: RutileLogBackupGap
        expr: max by (location) (rutile_log_backup_gap) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The log backup to {{ $labels.location }} has a gap, so its newest changes cannot be restored"
          runbook: docs/operate/alerts.md#rutilelogbackupgap
      - alert: RutileLogBackupStalled
        expr: time() - max by (location) (rutile_log_backup_checkpoint_timestamp_seconds) > 3 * 3600
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The log backup to {{ $labels.location }} is {{ $value | humanizeDuration }} behind and may get a gap"
          runbook: docs/operate/alerts.md#rutilelogbackupstalled
      - alert: RutileJobUnhealthy
        expr: max by (name) (rutile_job_healthy) == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The job {{ $labels.name }} fails, lags, is paused or has no node; see rutile job list"
          runbook: docs/operate/alerts.md#rutilejobunhealthy
      - alert: RutileStandbyLags
        expr: time() - max(rutile_standby_checkpoint_timestamp_seconds) > 5 * 60
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The standby is {{ $value | humanizeDuration }} behind its primary"
          runbook: docs/operate/alerts.md#rutilestandbylags
      - alert: RutileWritesFenced
        expr: min(rutile_write_fences) > 0 unless on () rutile_job_healthy{name="standby"}
        for: 2h
        labels: {severity: warning}
        annotations:
          summary: "A fence has kept applications from writing some keys for two hours; see rutile fence list"
          runbook: docs/operate/alerts.md#rutilewritesfenced
