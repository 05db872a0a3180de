find_package(CURL REQUIRED)
find_library(ZSTD zstd REQUIRED)

rutile_library(backup
  SOURCES archive.cc cluster.cc create.cc cut.cc folder_storage.cc layers.cc ranges.cc repository.cc restore.cc
          rules.cc s3_storage.cc target.cc upkeep.cc work.cc
  DEPS base codec env crypto pairs client client_grpc proto
  LIBS CURL::libcurl ${ZSTD})

# What needs no cluster. Backups as people make them: tests/cluster/test_backup.py.
rutile_test(backup
  SOURCES layers_test.cc ranges_test.cc rules_test.cc
  DEPS backup base env proto)
