# TiKV clients compare the key hashes in deadlock errors with their own FarmHash fingerprints.
find_library(FARMHASH farmhash REQUIRED)

rutile_library(kv
  SOURCES
    bulk/duplicate_scan.cc
    bulk/export_page.cc
    bulk/imports.cc
    bulk/raw_export.cc
    bulk/raw_snapshots.cc
    bulk/txn_export.cc
    consistency/check_message.cc
    consistency/check_pass.cc
    consistency/consistency_checker.cc
    consistency/shared_data.cc
    gc/compaction_filter.cc
    gc/gc_worker.cc
    gc/region_gc.cc
    gc/safe_point.cc
    key_count.cc
    kv_state_machine.cc
    lock/deadlock_leader.cc
    lock/deadlock_report.cc
    lock/lock_handover.cc
    lock/lock_waits.cc
    lock/pessimistic_locks.cc
    lock/region_resolver.cc
    raw/raw_kv.cc
    raw/raw_value.cc
    region_metadata.cc
    split_keys.cc
    timestamp/max_timestamp_sync.cc
    timestamp/max_ts_limit.cc
    timestamp/resolved_timestamps.cc
    txn/async_prewrite.cc
    txn/range_commands.cc
    txn/range_removal.cc
    txn/region_flashback.cc
    txn/txn_commands.cc
    txn/txn_kv.cc
    txn/txn_read_admission.cc
    txn/txn_reads.cc
    txn/txn_scan.cc
    txn/txn_scheduler.cc
    txn/txn_validator.cc
  DEPS base codec env pairs engine mvcc txn store
  LIBS ${FARMHASH})

rutile_test(kv
  SOURCES
    bulk/imports_test.cc
    bulk/raw_snapshots_test.cc
    bulk/txn_export_test.cc
    consistency/check_pass_test.cc
    consistency/consistency_checker_test.cc
    full_disk_test.cc
    gc/compaction_filter_test.cc
    gc/gc_worker_test.cc
    key_count_test.cc
    lock/deadlock_test.cc
    lock/lock_handover_test.cc
    lock/lock_waits_test.cc
    lock/pessimistic_counters_test.cc
    lock/pessimistic_locks_test.cc
    lock/shared_locks_test.cc
    metadata_cache_test.cc
    raw/raw_kv_test.cc
    request_cost_test.cc
    split_keys_test.cc
    timestamp/max_ts_limit_test.cc
    timestamp/resolved_timestamps_test.cc
    timestamp/timestamp_verifier_test.cc
    txn/async_prewrite_test.cc
    txn/destroy_range_test.cc
    txn/range_removal_test.cc
    txn/read_admission_test.cc
    txn/region_flashback_test.cc
    txn/time_limit_test.cc
    txn/txn_async_test.cc
    txn/txn_kv_test.cc
    txn/txn_scan_test.cc
    txn/txn_validator_test.cc
  DEPS kv engine_testing)
set_tests_properties(kv PROPERTIES COST 100)  # It is the slowest suite, so it starts first.
