rutile_library(schedule
  SOURCES
    balance/balancer.cc
    balance/cluster_info.cc
    balance/move_history.cc
    balance/operator_step.cc
    balance/peer_disks.cc
    balance/stuck_operations.cc
    load/hot_ranges.cc
    load/load_monitor.cc
    plan/leader_handover.cc
    plan/placement_group.cc
    plan/planner.cc
    plan/planner_ranges.cc
    plan/scheduling_rules.cc
    region/merge_message.cc
    region/region_merger.cc
    region/region_splitter.cc
    scheduler.cc
  DEPS base codec env engine store kv placement)

rutile_test(schedule
  SOURCES
    balance/leader_tenure_test.cc
    balance/move_history_test.cc
    balance/operator_step_test.cc
    balance/stuck_operations_test.cc
    load/hot_ranges_test.cc
    load/load_monitor_test.cc
    plan/leader_handover_test.cc
    plan/placement_group_test.cc
    plan/planner_ranges_test.cc
    plan/planner_test.cc
    plan/scheduling_rules_test.cc
    region/merge_message_test.cc
    testing/planned_world.cc
  DEPS base codec env placement schedule store)
