find_package(CURL REQUIRED)
find_package(nlohmann_json REQUIRED)
find_package(OpenSSL REQUIRED)
find_package(pugixml REQUIRED)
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
    repository/local_storage.cc
    repository/location_lock.cc
    repository/process_id.cc
    repository/prune.cc
    repository/repository.cc
    repository/verify.cc
    restore.cc
    rules.cc
    s3/client.cc
    s3/config.cc
    s3/credential_chain.cc
    s3/credentials.cc
    s3/errors.cc
    s3/http.cc
    s3/profiles.cc
    s3/providers.cc
    s3/signing.cc
    s3/storage.cc
    s3/system.cc
    s3/xml.cc
    snapshot.cc
    sst_target.cc
    target.cc
    work.cc
  DEPS base codec env crypto pairs client client_grpc proto
  LIBS CURL::libcurl nlohmann_json::nlohmann_json OpenSSL::Crypto pugixml::pugixml ${ZSTD})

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
    s3/config_test.cc
    s3/credentials_test.cc
    s3/signing_test.cc
    s3/storage_test.cc
  DEPS backup base crypto env proto)
