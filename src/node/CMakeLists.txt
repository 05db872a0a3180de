find_package(nlohmann_json REQUIRED)

rutile_library(node
  SOURCES balancer.cc cluster_json.cc cluster_spec.cc drawn_cluster.cc identity.cc known_nodes.cc
          leader_handover.cc load_watch.cc node.cc placement_group.cc region_order.cc region_splitter.cc
          hot_ranges.cc merge_message.cc region_merger.cc status_json.cc
          move_history.cc peer_disks.cc stuck_operations.cc
          health.cc health_json.cc health_monitor.cc health_report.cc region_survey.cc
          engine_reset.cc
          checked_file.cc cluster_conflicts.cc founder.cc founding_record.cc run_history.cc run_registry.cc
  DEPS base codec env raft wal engine store kv placement
  LIBS nlohmann_json::nlohmann_json)

rutile_test(node
  SOURCES cluster_spec_test.cc identity_test.cc known_nodes_test.cc leader_handover_test.cc load_watch_test.cc
          hot_ranges_test.cc merge_message_test.cc placement_group_test.cc region_order_test.cc
          leader_tenure_test.cc move_history_test.cc stuck_operations_test.cc
          health_report_test.cc health_test.cc region_survey_test.cc
          cluster_conflicts_test.cc founder_test.cc run_registry_test.cc
          engine_reset_test.cc
  DEPS base codec env node placement store)
