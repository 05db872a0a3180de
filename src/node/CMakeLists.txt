find_package(nlohmann_json REQUIRED)

rutile_library(node
  SOURCES
    admission_control.cc
    bootstrap/checked_file.cc
    bootstrap/cluster_conflicts.cc
    bootstrap/cluster_spec.cc
    bootstrap/engine_reset.cc
    bootstrap/founder.cc
    bootstrap/founding_record.cc
    bootstrap/identity.cc
    bootstrap/known_nodes.cc
    bootstrap/run_history.cc
    bootstrap/run_registry.cc
    feeds_json.cc
    fence_keeper.cc
    health/brief_status.cc
    health/health.cc
    health/health_monitor.cc
    health/health_report.cc
    health/region_survey.cc
    health/survival.cc
    node.cc
    peer_router.cc
    status/cluster_builder.cc
    status/node_builder.cc
    status/health_status.cc
    status/listed_fences.cc
    status/restorable.cc
    status/status_codec.cc
  DEPS base codec codec_crc env raft wal engine admission store kv feed placement schedule
  LIBS nlohmann_json::nlohmann_json)

rutile_test(node
  SOURCES
    bootstrap/cluster_conflicts_test.cc
    bootstrap/cluster_spec_test.cc
    bootstrap/engine_reset_test.cc
    bootstrap/founder_test.cc
    bootstrap/identity_test.cc
    bootstrap/known_nodes_test.cc
    bootstrap/run_registry_test.cc
    feeds_json_test.cc
    fence_keeper_test.cc
    health/brief_status_test.cc
    health/health_report_test.cc
    health/health_test.cc
    health/region_survey_test.cc
    peer_router_test.cc
    status/status_codec_test.cc
  DEPS base codec env engine_testing feed kv node placement store)
