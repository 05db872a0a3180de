find_package(OpenSSL REQUIRED)
find_package(RocksDB REQUIRED CONFIG)

rutile_library(br
  SOURCES
    backup/backup_call.cc

    restore/restore_calls.cc

    storage_policy.cc
  DEPS base codec env crypto pairs engine mvcc txn store kv external node transport rpc_services proto
  LIBS ${RUTILE_ROCKSDB} OpenSSL::Crypto)
