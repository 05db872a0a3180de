# Set CMAKE_PREFIX_PATH to use another RocksDB than the system's.
find_package(RocksDB REQUIRED CONFIG)
if(RocksDB_VERSION VERSION_LESS 7.8 OR RocksDB_VERSION VERSION_GREATER_EQUAL 12)
  message(FATAL_ERROR "Rutile needs RocksDB 7.8 to 11, but ${RocksDB_DIR} has version ${RocksDB_VERSION}. "
                      "Install a supported version, and add its directory to CMAKE_PREFIX_PATH.")
endif()
set(RUTILE_ROCKSDB_ARCHIVE "" CACHE FILEPATH "Another build of the same RocksDB version, to link instead")
if(RUTILE_ROCKSDB_ARCHIVE)
  get_target_property(rocksdb_dependencies RocksDB::rocksdb INTERFACE_LINK_LIBRARIES)
  set(rocksdb ${RUTILE_ROCKSDB_ARCHIVE} ${rocksdb_dependencies})
elseif(TARGET RocksDB::rocksdb-shared AND (RUTILE_SANITIZE OR NOT TARGET RocksDB::rocksdb))
  set(rocksdb RocksDB::rocksdb-shared)
else()
  # The static library is faster: in the shared one, each key comparison looks up thread-local counters.
  set(rocksdb RocksDB::rocksdb)
endif()
set(RUTILE_ROCKSDB ${rocksdb} PARENT_SCOPE)  # The br module reads and writes TiKV's SSTs.

rutile_library(engine
  SOURCES
    cache/cached_snapshot.cc
    cache/caching_engine.cc
    cache/gap_iterator.cc
    cache/newest_version_cursor.cc
    cache/page_iterator.cc
    cache/range_cache.cc
    cache/read_cache.cc
    cache/resident_records.cc
    cache/row_cache.cc
    cache/span_map.cc
    delete_range.cc
    deletion_tracker.cc
    kv_engine.cc
    lost_ranges.cc
    memory/damaged_engine.cc
    memory/image.cc
    memory/memory_engine.cc
    memory/memory_sst.cc
    memory/simulated_misses.cc
    pausable_snapshot.cc
    preloaded_snapshot.cc
    range_guard.cc
    refill_journal.cc
    rocks/blob/blob_catalog.cc
    rocks/blob/blob_files.cc
    rocks/blob/blob_omitting_iterator.cc
    rocks/blob/rocks_blobs.cc
    rocks/block_cache.cc
    rocks/damage/rocks_bad_blocks.cc
    rocks/damage/rocks_blob_damage.cc
    rocks/damage/rocks_damage.cc
    rocks/damage/rocks_health.cc
    rocks/damage/rocks_manifest_guard.cc
    rocks/damage/rocks_meta_copies.cc
    rocks/damage/rocks_orphans.cc
    rocks/damage/rocks_sst_dropper.cc
    rocks/rocks_backlog.cc
    rocks/rocks_batch.cc
    rocks/rocks_block_reuse.cc
    rocks/rocks_boundaries.cc
    rocks/rocks_compaction_filter.cc
    rocks/rocks_crc.cc
    rocks/rocks_disk_waits.cc
    rocks/rocks_encryption.cc
    rocks/rocks_engine.cc
    rocks/rocks_flush_trigger.cc
    rocks/rocks_iterator_pool.cc
    rocks/rocks_listener.cc
    rocks/rocks_log.cc
    rocks/rocks_range_tombstones.cc
    rocks/rocks_read.cc
    rocks/rocks_read_meter.cc
    rocks/rocks_reclaimer.cc
    rocks/rocks_settings.cc
    rocks/rocks_space.cc
    rocks/rocks_sst_writer.cc
    rocks/rocks_status.cc
    rocks/rocks_string_env.cc
    rocks/rocks_value_sizes.cc
    rocks/rocks_versions.cc
    sorted_map.cc
  DEPS base codec codec_crc codec_sst env crypto
  LIBS ${rocksdb})
if(rocksdb STREQUAL "RocksDB::rocksdb")
  set(crc _ZN7rocksdb6crc32c6ExtendEjPKcm)  # See rocks/rocks_crc.cc.
  target_link_options(rutile_engine INTERFACE LINKER:--wrap=${crc},--undefined=__wrap_${crc})
  # See rocks/rocks_block_reuse.h.
  foreach(call ZSTD_compress_usingDict ZSTD_decompress_usingDict ZSTD_compress2 ZSTD_decompressDCtx)
    target_link_options(rutile_engine INTERFACE LINKER:--wrap=${call},--undefined=__wrap_${call})
  endforeach()
  set_property(DIRECTORY APPEND PROPERTY COMPILE_DEFINITIONS RUTILE_WRAPS_ZSTD)
endif()

# Engines in temporary directories, for the tests of this module and of those that depend on it.
rutile_library(engine_testing
  SOURCES testing/engines.cc testing/model.cc
  DEPS base crypto engine env)

# A simulated disk for RocksDB, and a model of what may survive its faults.
rutile_library(engine_faults
  SOURCES testing/crash_model.cc testing/rocks_disk.cc
  DEPS base codec crypto engine env env_sim
  LIBS ${rocksdb})

rutile_test(rocks_faults
  SOURCES rocks/damage/rocks_manifest_guard_test.cc rocks/rocks_faults_test.cc
  DEPS engine engine_faults engine_testing
  LIBS ${rocksdb})

rutile_test(engine
  SOURCES
    cache/read_cache_test.cc
    cache/resident_records_test.cc
    cached_reads_test.cc
    contract_random_test.cc
    contract_test.cc
    delete_range_test.cc
    lost_ranges_test.cc
    memory/memory_crash_test.cc
    memory/memory_engine_test.cc
    pausable_snapshot_test.cc
    rocks/blob/rocks_blobs_test.cc
    rocks/damage/rocks_damage_test.cc
    rocks/rocks_block_reuse_test.cc
    rocks/rocks_boundaries_test.cc
    rocks/rocks_engine_test.cc
    rocks/rocks_exchange_test.cc
    rocks/rocks_iterator_pool_test.cc
    rocks/rocks_space_test.cc
    rocks/rocks_writers_test.cc
  DEPS engine engine_testing
  LIBS ${rocksdb})
