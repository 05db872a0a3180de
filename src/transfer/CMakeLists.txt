find_package(nlohmann_json REQUIRED)
find_library(RE2 re2 REQUIRED)
find_library(ZSTD zstd REQUIRED)

# The formats of the CLI's key files.
rutile_library(transfer_formats
  SOURCES
    formats/csv.cc
    formats/doubts.cc
    formats/inspected_reader.cc
    formats/key_counter.cc
    formats/odd_pairs.cc
    formats/other_formats.cc
    formats/pair_csv.cc
    formats/pair_json.cc
    formats/pair_lines.cc
    formats/raw_scan_dump.cc
    formats/text.cc
  DEPS base codec env crypto
  LIBS nlohmann_json::nlohmann_json ${RE2})

rutile_test(formats
  SOURCES
    formats/dumps_test.cc
    formats/inspected_reader_test.cc
    formats/key_counter_test.cc
    formats/pair_lines_test.cc
  DEPS transfer_formats)

rutile_library(transfer
  SOURCES
    backup/cluster_calls.cc
    backup/create.cc
    backup/progress_records.cc
    backup/recorded_backup.cc
    backup/selection.cc
    backup/snapshot.cc
    bulk/bulk_job.cc
    bulk/load.cc
    cluster_jobs/backup_schedule.cc
    cluster_jobs/job_table.cc
    cluster_jobs/leased_process.cc
    cluster_jobs/run.cc
    cluster_jobs/scheduling.cc
    cluster_jobs/supervisor.cc
    copy/cluster_side.cc
    copy/comparison.cc
    copy/copy.cc
    copy/expiry.cc
    copy/fingerprint_files.cc
    copy/fingerprints.cc
    copy/follow/cutover.cc
    copy/follow/first_timestamp.cc
    copy/follow/follow.cc
    copy/follow/follow_status.cc
    copy/follow/replicator.cc
    copy/ingester.cc
    copy/passes.cc
    copy/raw_side.cc
    copy/segments.cc
    copy/session.cc
    copy/state.cc
    copy/txn_side.cc
    fence/fence.cc
    log_backup/change_stream.cc
    log_backup/commit_export.cc
    log_backup/feed_copier.cc
    log_backup/log_backup.cc
    log_backup/log_backup_loop.cc
    log_backup/segment_writer.cc
    migration/migration.cc
    migration/survey.cc
    repository/bulk_changes.cc
    repository/catalog.cc
    repository/cipher.cc
    repository/file_check.cc
    repository/layers.cc
    repository/location_lock.cc
    repository/prune.cc
    repository/ranges.cc
    repository/repository.cc
    repository/verify.cc
    repository/wall_times.cc
    restore/restore.cc
    restore/restore_plan.cc
    restore/row_source.cc
    restore/rules.cc
    restore/sst_target.cc
    restore/state_restore.cc
    restore/target.cc
    rollback/rollback.cc
    standby/failover.cc
    standby/key_stream.cc
    standby/standby_run.cc
  DEPS base codec codec_pairs env crypto client external_storage job proto
  LIBS nlohmann_json::nlohmann_json ${ZSTD})

# These tests need no cluster. Whole backups and copies are tested in tests/cluster.
rutile_test(transfer
  SOURCES
    copy/comparison_test.cc
    copy/expiry_test.cc
    copy/fingerprints_test.cc
    copy/follow/follow_status_test.cc
    copy/follow/replicator_test.cc
    copy/segments_test.cc
    copy/state_test.cc
    log_backup/feed_copier_test.cc
    repository/bulk_changes_test.cc
    repository/catalog_test.cc
    repository/cipher_test.cc
    repository/layers_test.cc
    repository/location_lock_test.cc
    repository/prune_test.cc
    repository/ranges_test.cc
    repository/wall_times_test.cc
    restore/rules_test.cc
    restore/sst_target_test.cc
  DEPS transfer proto)
