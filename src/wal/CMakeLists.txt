find_library(LZ4 lz4 REQUIRED)

rutile_library(wal
  SOURCES
    excess.cc
    format/entry_block.cc
    format/format.cc
    format/read_extent.cc
    format/segment_files.cc
    log_streams.cc
    log_usage.cc
    log_writer.cc
    purge.cc
    read.cc
    recovery/finding.cc
    recovery/recovery.cc
    recovery/recovery_table.cc
    recovery/segment_scan.cc
    region_copy.cc
    region_index.cc
    wal.cc
    write.cc
  DEPS base codec codec_crc env
  LIBS ${LZ4})

rutile_test(wal
  SOURCES
    concurrency_test.cc
    excess_test.cc
    format/entry_block_test.cc
    format/format_test.cc
    format/segment_files_test.cc
    log_streams_test.cc
    log_writer_test.cc
    purge_test.cc
    recovery/crash_test.cc
    recovery/damage_test.cc
    recovery/findings_test.cc
    recovery/lost_entries_test.cc
    recovery/recovery_table_test.cc
    region_copy_test.cc
    resource_shortage_test.cc
    testing/log_model.cc
    testing/rig.cc
    wal_test.cc
  DEPS wal)
if(RUTILE_SANITIZE)
  target_compile_definitions(wal_test PRIVATE RUTILE_SANITIZED)
endif()
