rutile_library(txn
  SOURCES
    actions/check_secondary_locks.cc
    actions/check_status.cc
    actions/commit.cc
    actions/commit_record.cc
    actions/flashback.cc
    actions/heartbeat.cc
    actions/key_lock.cc
    actions/outcome.cc
    actions/pessimistic_check.cc
    actions/pessimistic_lock.cc
    actions/pessimistic_rollback.cc
    actions/prewrite.cc
    actions/resolve.cc
    actions/rollback.cc
    concurrency_manager.cc
    deadlock_detector.cc
    latches.cc
    memory_locks.cc
    status_cache.cc
  DEPS base engine mvcc)

rutile_test(txn
  SOURCES
    actions/actions_random_test.cc
    actions/actions_test.cc
    actions/source_test.cc
    concurrency_manager_test.cc
    deadlock_detector_test.cc
    latches_test.cc
    memory_locks_test.cc
    status_cache_test.cc
  DEPS txn engine_testing testing)
