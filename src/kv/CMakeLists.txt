# Whose hash of a key TiKV's clients compare with their own.
find_library(FARMHASH farmhash REQUIRED)

rutile_library(kv
  SOURCES comparison_message.cc comparison_pass.cc deadlock_judge.cc deadlock_report.cc garbage_collector.cc
          garbage_filter.cc kv_state_machine.cc lock_handover.cc lock_waits.cc max_timestamp_sync.cc
          pessimistic_locks.cc raw_kv.cc raw_value.cc region_collection.cc region_flashback.cc region_marks.cc
          region_resolver.cc replica_comparison.cc resolved_timestamps.cc safe_point.cc shared_data.cc split_keys.cc txn_kv.cc
          export_page.cc imports.cc raw_cuts.cc raw_export.cc txn_export.cc txn_read_admission.cc txn_scheduler.cc txn_walk.cc
          duplicate_scan.cc
          max_ts_limit.cc range_removal.cc
  DEPS base codec env pairs engine mvcc txn store
  LIBS ${FARMHASH})

rutile_test(kv
  SOURCES comparison_pass_test.cc deadlock_test.cc destroy_range_test.cc full_disk_test.cc garbage_collector_test.cc
          garbage_filter_test.cc lock_handover_test.cc lock_waits_test.cc marks_cache_test.cc
          pessimistic_counters_test.cc pessimistic_locks_test.cc raw_kv_test.cc read_admission_test.cc
          region_flashback_test.cc replica_comparison_test.cc resolved_timestamps_test.cc shared_locks_test.cc split_keys_test.cc
          imports_test.cc raw_cuts_test.cc txn_export_test.cc time_limit_test.cc txn_async_test.cc txn_kv_test.cc
          request_cost_test.cc
          max_ts_limit_test.cc
  DEPS kv engine_testing)
set_tests_properties(kv PROPERTIES COST 100)  # It takes longest, so it begins first.
