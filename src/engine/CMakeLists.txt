# Any RocksDB that CMake finds will do: set CMAKE_PREFIX_PATH for another one than the system's.
find_package(RocksDB REQUIRED CONFIG)
# The archive is faster: in the shared library each comparison of keys looks up thread-local counters.
if(TARGET RocksDB::rocksdb-shared AND (RUTILE_SANITIZE OR NOT TARGET RocksDB::rocksdb))
  set(rocksdb RocksDB::rocksdb-shared)
else()
  set(rocksdb RocksDB::rocksdb)
endif()

rutile_library(engine
  SOURCES
    delete_range.cc kv_engine.cc
    memory/damaged_engine.cc memory/image.cc memory/memory_engine.cc memory/memory_table.cc
    memory/sorted_map.cc
    rocks/block_cache.cc rocks/rocks_encryption.cc
    rocks/rocks_batch.cc rocks/rocks_borders.cc rocks/rocks_damage.cc rocks/rocks_engine.cc rocks/rocks_filter.cc rocks/rocks_health.cc
    rocks/rocks_listener.cc rocks/rocks_log.cc rocks/rocks_old_ranges.cc rocks/rocks_orphans.cc rocks/rocks_read.cc
    rocks/rocks_settings.cc rocks/rocks_space.cc rocks/rocks_status.cc rocks/rocks_tables.cc
    lost_ranges.cc range_guard.cc rocks/rocks_meta_copies.cc rocks/rocks_sst_dropper.cc
  DEPS base codec env crypto
  LIBS ${rocksdb})

# Engines in directories of their own, for the tests of this room and of those above it.
rutile_library(engine_testing
  SOURCES testing/engines.cc testing/model.cc
  DEPS base crypto engine env
  LIBS fmt::fmt)

rutile_test(engine
  SOURCES
    contract_test.cc contract_random_test.cc
    memory/memory_crash_test.cc memory/memory_engine_test.cc
    delete_range_test.cc rocks/rocks_borders_test.cc rocks/rocks_damage_test.cc rocks/rocks_engine_test.cc rocks/rocks_space_test.cc
    lost_ranges_test.cc
  DEPS engine engine_testing
  LIBS ${rocksdb})
