find_package(CURL REQUIRED)
find_package(nlohmann_json REQUIRED)
find_package(OpenSSL REQUIRED)
find_package(pugixml REQUIRED)
find_library(ZSTD zstd REQUIRED)

rutile_library(backup
  SOURCES archive.cc cluster.cc create.cc cut.cc folder_storage.cc layers.cc ranges.cc repository.cc restore.cc
          rules.cc target.cc upkeep.cc work.cc
          progress_records.cc
          s3/client.cc s3/config.cc s3/credential_chain.cc s3/credentials.cc s3/errors.cc s3/http.cc s3/profiles.cc
          s3/providers.cc s3/signing.cc s3/storage.cc s3/system.cc s3/xml.cc
          catalog.cc cipher.cc file_check.cc location_lock.cc process_id.cc prune.cc
  DEPS base codec env crypto pairs client client_grpc proto
  LIBS CURL::libcurl nlohmann_json::nlohmann_json OpenSSL::Crypto pugixml::pugixml ${ZSTD})

# What needs no cluster. Backups as people make them: tests/cluster/test_backup.py.
rutile_test(backup
  SOURCES layers_test.cc ranges_test.cc rules_test.cc
          s3/config_test.cc s3/credentials_test.cc s3/signing_test.cc s3/storage_test.cc
          catalog_test.cc cipher_test.cc location_lock_test.cc prune_test.cc
  DEPS backup base crypto env proto)
