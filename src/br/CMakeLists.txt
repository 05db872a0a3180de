find_library(ISAL isal REQUIRED)
find_package(OpenSSL REQUIRED)
find_library(LZ4 lz4 REQUIRED)
find_library(SNAPPY snappy REQUIRED)
find_library(ZSTD zstd REQUIRED)
find_package(RocksDB REQUIRED CONFIG)

rutile_library(br
  SOURCES
    allowed_storage.cc
    backup/backup_call.cc
    backup/backup_job.cc
    backup/backup_reporter.cc
    backup/backup_spec.cc
    backup/backup_stream.cc
    backup/piece_writer.cc
    backup/range_planner.cc
    backup/range_scanner.cc

    format/cipher.cc
    format/raw_record.cc
    format/sst_block.cc
    format/sst_reader.cc
    format/sst_writer.cc
    format/tikv_properties.cc
    format/write_record.cc

    restore/download.cc
    restore/download_limiter.cc
    restore/download_queue.cc
    restore/file_contents.cc
    restore/file_converter.cc
    restore/key_rewriter.cc
    restore/restore_calls.cc

    storage_policy.cc
  DEPS base codec env crypto pairs engine mvcc txn store kv external node transport rpc_services proto
  LIBS ${ISAL} ${RUTILE_ROCKSDB} OpenSSL::Crypto ${LZ4} ${SNAPPY} ${ZSTD})

rutile_test(br
  SOURCES
    backup/backup_stream_test.cc
    backup/range_planner_test.cc
    backup/range_scanner_test.cc

    format/cipher_test.cc
    format/records_test.cc
    format/sst_test.cc

    restore/download_queue_test.cc
    restore/file_converter_test.cc

    storage_policy_test.cc
  DEPS base br codec crypto engine_testing env external kv mvcc proto
  LIBS ${RUTILE_ROCKSDB})
