find_package(Nghttp2 REQUIRED)

rutile_library(load
  SOURCES load/etcd_target.cc load/h2_client.cc load/h2_connection.cc load/histogram.cc
          load/raw_target.cc load/routes.cc load/runner.cc load/workload.cc
  DEPS base env proto transport_h2
  LIBS Nghttp2::nghttp2)

rutile_test(bench
  SOURCES load/h2_client_test.cc load/histogram_test.cc load/runner_test.cc load/workload_test.cc
  DEPS base load proto api_admin)
if(RUTILE_SANITIZE)
  # mold 1.10 starts this binary's RELRO segment before the page that contains it, and the loader rejects
  # that.
  target_link_options(bench_test PRIVATE -Wl,-z,norelro)
endif()

add_test(NAME comparison_test COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/comparison_test.py)

# The Raft core alone, for bench/compare-cores and bench/count-instructions.
add_executable(rutile_core_driver core/allocations.cc core/rutile_driver.cc core/trio.cc)
target_link_libraries(rutile_core_driver PRIVATE rutile_raft rutile_options rutile_warnings)

# Whole requests on three nodes, for bench/count-instructions.
add_executable(rutile_request_driver request/request_driver.cc)
target_link_libraries(rutile_request_driver PRIVATE rutile_node rutile_api rutile_engine rutile_env_sim
                      rutile_proto fmt::fmt rutile_options rutile_warnings)
rutile_allocator(rutile_request_driver)

# LD_PRELOAD libraries, for bench/slow-disk and bench/compare.
add_library(rutile_slow_sync MODULE fault/slow_sync.cc)
add_library(rutile_disk_model MODULE fault/disk_model.cc)
add_library(rutile_lock_timer MODULE fault/lock_timer.cc)
foreach(name slow_sync disk_model lock_timer)
  # They are never sanitized, because a sanitizer's symbolizer inherits them.
  target_link_libraries(rutile_${name} PRIVATE rutile_warnings dl)
  target_include_directories(rutile_${name} PRIVATE ${PROJECT_SOURCE_DIR})
  # The C library's checked wrappers would conflict with the functions that these define.
  target_compile_options(rutile_${name} PRIVATE -U_FORTIFY_SOURCE)
endforeach()

# Compares the WAL with a bare file and with RocksDB's WAL. The driver is used by bench/compare-logs.
find_package(CLI11 REQUIRED)
find_package(RocksDB REQUIRED CONFIG)
add_executable(rutile_log_bench log/log_bench.cc log/targets.cc)
target_link_libraries(rutile_log_bench PRIVATE rutile_wal rutile_env rutile_load CLI11::CLI11
                      $<IF:$<TARGET_EXISTS:RocksDB::rocksdb-shared>,RocksDB::rocksdb-shared,RocksDB::rocksdb>
                      fmt::fmt rutile_options rutile_warnings)
add_executable(rutile_log_driver log/rutile_driver.cc log/targets.cc)
target_link_libraries(rutile_log_driver PRIVATE rutile_wal rutile_env rutile_load CLI11::CLI11
                      fmt::fmt rutile_options rutile_warnings)

# Opening and purging a WAL that retains many small entries.
add_executable(rutile_kept_log_bench log/kept_bench.cc log/targets.cc)
target_link_libraries(rutile_kept_log_bench PRIVATE rutile_wal rutile_env rutile_load CLI11::CLI11
                      fmt::fmt rutile_options rutile_warnings)

# The cost of many regions in a store.
add_executable(rutile_regions_bench log/targets.cc regions/regions_bench.cc regions/store_group.cc)
target_link_libraries(rutile_regions_bench PRIVATE rutile_kv rutile_engine rutile_env rutile_load
                      CLI11::CLI11 fmt::fmt rutile_options rutile_warnings)
rutile_allocator(rutile_regions_bench)

# Compactions with and without the GC compaction filter.
add_executable(rutile_garbage_bench garbage/garbage_bench.cc)
target_link_libraries(rutile_garbage_bench PRIVATE rutile_kv rutile_engine rutile_mvcc
                      CLI11::CLI11 fmt::fmt rutile_options rutile_warnings)

# Lookups of a key's newest version.
add_executable(rutile_versions_bench versions/versions_bench.cc)
target_link_libraries(rutile_versions_bench PRIVATE rutile_engine rutile_mvcc CLI11::CLI11 fmt::fmt
                      rutile_options rutile_warnings)

# Reads of a key with many versions.
add_executable(rutile_busy_key_bench versions/busy_key_bench.cc)
target_link_libraries(rutile_busy_key_bench PRIVATE rutile_engine rutile_mvcc CLI11::CLI11 fmt::fmt
                      rutile_options rutile_warnings)

# Random reads of a data set that is much larger than the block cache.
add_executable(rutile_cache_bench cache/cache_bench.cc cache/random_reads.cc)
target_link_libraries(rutile_cache_bench PRIVATE rutile_engine rutile_env CLI11::CLI11 fmt::fmt
                      rutile_options rutile_warnings)

# Write and space amplification.
add_executable(rutile_rewrite_bench cache/rewrite_bench.cc cache/random_reads.cc)
target_link_libraries(rutile_rewrite_bench PRIVATE rutile_engine rutile_env CLI11::CLI11 fmt::fmt
                      rutile_options rutile_warnings)

# MVCC scans compared with a bare iterator.
add_executable(rutile_scan_bench scan/scan_bench.cc)
target_link_libraries(rutile_scan_bench PRIVATE rutile_engine rutile_mvcc CLI11::CLI11 fmt::fmt
                      rutile_options rutile_warnings)

# Coprocessor queries compared with a bare iterator.
add_executable(rutile_query_bench scan/query_bench.cc)
target_link_libraries(rutile_query_bench PRIVATE rutile_cop rutile_engine CLI11::CLI11 fmt::fmt
                      rutile_options rutile_warnings)
rutile_allocator(rutile_query_bench)

# Transactions compared with raw requests, for bench/transactions.
add_executable(rutile_txn_bench txn/session.cc txn/txn_bench.cc)
target_link_libraries(rutile_txn_bench PRIVATE rutile_load rutile_engine rutile_proto CLI11::CLI11
                      rutile_options rutile_warnings)
rutile_allocator(rutile_txn_bench)

# How long a split blocks writes, for bench/splits.
add_executable(rutile_gaps_bench split/gaps_bench.cc)
target_link_libraries(rutile_gaps_bench PRIVATE rutile_client_grpc rutile_proto CLI11::CLI11
                      rutile_options rutile_warnings)

# The latency and the cost of change feeds, for bench/feeds.
add_executable(rutile_feed_bench feed/feed_bench.cc)
target_link_libraries(rutile_feed_bench PRIVATE rutile_client_grpc rutile_load CLI11::CLI11 fmt::fmt
                      rutile_options rutile_warnings)
rutile_allocator(rutile_feed_bench)

# The scheduler's replica moves in a large cluster.
add_executable(rutile_plan_bench plan/plan_bench.cc
               ${PROJECT_SOURCE_DIR}/src/schedule/testing/planned_world.cc)
target_link_libraries(rutile_plan_bench PRIVATE rutile_schedule CLI11::CLI11 fmt::fmt rutile_options
                      rutile_warnings)
