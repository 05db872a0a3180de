find_package(nlohmann_json REQUIRED)
find_library(ZSTD zstd REQUIRED)

rutile_library(backup
  SOURCES
    cluster.cc
    create.cc
    log_backup.cc
    progress_records.cc
    ranges.cc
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
    ranges_test.cc
    repository/catalog_test.cc
    repository/cipher_test.cc
    repository/layers_test.cc
    repository/location_lock_test.cc
    repository/prune_test.cc
    rules_test.cc
  DEPS backup base crypto env proto)
