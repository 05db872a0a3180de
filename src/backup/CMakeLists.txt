find_package(nlohmann_json REQUIRED)
find_library(ZSTD zstd REQUIRED)

rutile_library(backup
  SOURCES
    cluster.cc
    create.cc
    log/change_stream.cc
    log/commit_export.cc
    log/feed_copier.cc
    log/log_backup.cc
    log/segment_writer.cc
    progress_records.cc
    ranges.cc
    repository/bulk_changes.cc
    repository/catalog.cc
    repository/cipher.cc
    repository/file_check.cc
    repository/layers.cc
    repository/location_lock.cc
    repository/process_id.cc
    repository/prune.cc
    repository/repository.cc
    repository/verify.cc
    restore.cc
    restore_plan.cc
    rules.cc
    snapshot.cc
    sst_target.cc
    target.cc
    work.cc
  DEPS base codec env crypto pairs client client_grpc external proto
  LIBS nlohmann_json::nlohmann_json ${ZSTD})

# These tests need no cluster. End-to-end backups are tested in tests/cluster/test_backup.py.
rutile_test(backup
  SOURCES
    log/feed_copier_test.cc
    ranges_test.cc
    repository/bulk_changes_test.cc
    repository/catalog_test.cc
    repository/cipher_test.cc
    repository/layers_test.cc
    repository/location_lock_test.cc
    repository/prune_test.cc
    rules_test.cc
  DEPS backup base client crypto env pairs proto)
