rutile_library(store
  SOURCES admission.cc apply_group.cc apply_queue.cc command.cc disk_guard.cc load_samples.cc log_memory.cc log_metrics.cc log_repair.cc long_reads.cc
          member_change.cc membership.cc node_beat.cc peer_addresses.cc peer_message.cc proposals.cc read_admission.cc
          region.cc region_borders.cc region_error.cc region_map.cc replica.cc replica_collect.cc replica_lifecycle.cc replica_memory.cc
          replica_reads.cc replica_rebuild.cc replica_split.cc snapshot_file.cc snapshot_install.cc snapshot_receiver.cc snapshot_sender.cc split.cc store.cc
          store_lifecycle.cc store_memory.cc store_newcomers.cc store_reads.cc store_rebuild.cc store_recovery.cc
          store_split.cc merge.cc pledge.cc replica_merge.cc store_merge.cc replica_pledge.cc replica_sleep.cc ticker.cc tombstone.cc
          lease_guard.cc
          disk_monitor.cc stall_detector.cc
          damage_repair.cc
          salvage.cc store_fence.cc
  DEPS base codec env raft wal engine)

# With the keys' state machine, since regions need one.
rutile_test(store
  SOURCES admission_test.cc apply_queue_test.cc codec_test.cc disk_guard_test.cc late_log_test.cc log_memory_test.cc
          log_pressure_test.cc log_repair_test.cc long_reads_test.cc member_change_test.cc membership_test.cc
          node_beat_test.cc proposals_test.cc quiet_store_test.cc rebuild_test.cc region_map_test.cc slow_snapshot_test.cc snapshot_test.cc
          merge_test.cc split_test.cc ticker_test.cc lease_guard_test.cc
          stall_detector_test.cc
          store_fence_test.cc
  DEPS store kv engine_testing)
set_tests_properties(store PROPERTIES COST 90)
