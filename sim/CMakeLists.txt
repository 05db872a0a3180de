find_package(nlohmann_json REQUIRED)
include(${PROJECT_SOURCE_DIR}/cmake/embed.cmake)
set(RUTILE_TEST_LABEL world)

# Who looks on at consensus cores, and knows nothing of the rest.
rutile_library(sim_oracle
  SOURCES oracle_group.cc oracle_lease.cc oracle_log.cc oracle_start.cc
          trace_conf.cc trace_event.cc trace_group.cc trace_log.cc trace_recorder.cc
  DEPS base codec raft
  LIBS nlohmann_json::nlohmann_json)

rutile_test(sim_oracle
  SOURCES oracle_lease_test.cc oracle_test.cc trace_test.cc
  DEPS base codec raft raft_testing sim_oracle)

# What happened, as pictures: a page for a browser, and one for the documentation.
rutile_embed(page_files rutile::sim
  kPageHtml=page/page.html kPageCss=page/page.css kPageRunJs=page/run.js kPageLanesJs=page/lanes.js
  kPageJs=page/page.js)
rutile_library(sim_picture
  SOURCES markup.cc page.cc timeline.cc timeline_svg.cc timeline_watch.cc ${page_files}
  DEPS base raft
  LIBS nlohmann_json::nlohmann_json)

rutile_test(sim_picture
  SOURCES timeline_test.cc
  DEPS base raft raft_testing sim_picture
  LIBS nlohmann_json::nlohmann_json)

rutile_library(sim
  SOURCES bit_rot.cc client_network.cc cluster.cc cluster_nodes.cc compactions.cc fault_script.cc garbage_workload.cc history.cc linearizability.cc merge_judge.cc minimize.cc monitor.cc
          named_options.cc nemesis.cc notice_judge.cc operator.cc options.cc register_workload.cc run_file.cc oracle.cc simulation.cc
          simulation_picture.cc snapshot_isolation.cc splits.cc timestamp_workload.cc transaction_records.cc transaction_workload.cc turnover.cc
          scenario_cluster.cc scenario_cluster_nodes.cc scenario_cluster_regions.cc scenario_cluster_scale.cc scenario_cluster_verbs.cc scenario_core.cc scenario_core_conditions.cc
          scenario_core_faults.cc scenario_core_members.cc scenario_core_verbs.cc scenario_level.cc scenario_run.cc
          scenario_text.cc scenario_twin.cc scenario_words.cc
          health_judge.cc
          cluster_damage.cc scenario_cluster_damage.cc
          recovery_operator.cc scenario_cluster_recovery.cc
  DEPS base codec env raft raft_testing wal engine mvcc store kv placement client node rpc_services sim_oracle
       sim_picture recovery)

rutile_test(sim
  SOURCES bit_rot_test.cc bounds_test.cc linearizability_test.cc balance_test.cc hot_ranges_test.cc join_test.cc membership_test.cc merge_judge_test.cc notice_judge_test.cc run_file_test.cc scenario_test.cc simulation_test.cc
          snapshot_isolation_test.cc space_test.cc transaction_records_test.cc
          control_test.cc
          health_test.cc
  DEPS base codec engine mvcc sim)

rutile_test(majority_loss
  SOURCES majority_loss_test.cc
  DEPS base client codec engine recovery sim)

# The files of tests/scenarios.
rutile_test(scenarios
  SOURCES scenario_files_test.cc scenario_language_test.cc
  DEPS base sim testing)

# That they can fail is shown by changes of the code, which have to follow it.
find_package(Python3 REQUIRED COMPONENTS Interpreter)
add_test(NAME planted_fit
         COMMAND Python3::Interpreter ${PROJECT_SOURCE_DIR}/tests/scenarios/plant --fit)
