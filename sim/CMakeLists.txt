find_package(nlohmann_json REQUIRED)
set(RUTILE_TEST_LABEL world)

# The oracle, which checks the safety of Raft cores and does not depend on the rest of the simulator.
rutile_library(sim_oracle
  SOURCES
    checkers/oracle_group.cc
    checkers/oracle_lease.cc
    checkers/oracle_log.cc
    checkers/oracle_start.cc
    trace/trace_conf.cc
    trace/trace_event.cc
    trace/trace_group.cc
    trace/trace_log.cc
    trace/trace_recorder.cc
  DEPS base codec codec_crc raft
  LIBS nlohmann_json::nlohmann_json)

rutile_test(sim_oracle
  SOURCES
    checkers/oracle_lease_test.cc
    checkers/oracle_test.cc
    trace/trace_test.cc
  DEPS base codec raft raft_testing sim_oracle)

# Visualizes a run, as an HTML page or as a diagram for the documentation.
rutile_embed(page_files rutile::sim
  kPageHtml=page/page.html kPageCss=page/page.css kPageRunJs=page/run.js kPageLanesJs=page/lanes.js
  kPageJs=page/page.js)
rutile_library(sim_picture
  SOURCES
    ${page_files}
    report/markup.cc
    report/page.cc
    report/timeline.cc
    report/timeline_observer.cc
    report/timeline_svg.cc
  DEPS base raft
  LIBS nlohmann_json::nlohmann_json)

rutile_test(sim_picture
  SOURCES report/timeline_test.cc
  DEPS base raft raft_testing sim_picture
  LIBS nlohmann_json::nlohmann_json)

rutile_library(sim
  SOURCES
    checkers/feed_protocol_checker.cc
    checkers/gc_notice_checker.cc
    checkers/health_checker.cc
    checkers/history.cc
    checkers/layout_checker.cc
    checkers/linearizability.cc
    checkers/merge_checker.cc
    checkers/monitor.cc
    checkers/oracle.cc
    checkers/snapshot_isolation.cc
    checkers/watch_checker.cc
    cluster/client_network.cc
    cluster/client_streams.cc
    cluster/cluster.cc
    cluster/cluster_damage.cc
    cluster/cluster_nodes.cc
    cluster/status_lookups.cc
    faults/bit_rot.cc
    faults/compactions.cc
    faults/drills.cc
    faults/fault_script.cc
    faults/membership_changer.cc
    faults/nemesis.cc
    faults/overload.cc
    faults/recovery_operator.cc
    faults/redundancy.cc
    faults/splits.cc
    faults/topology.cc
    faults/turnover.cc
    minimize.cc
    named_options.cc
    options.cc
    report/simulation_report.cc
    run_file.cc
    scenario/cluster/scenario_cluster.cc
    scenario/cluster/scenario_cluster_damage.cc
    scenario/cluster/scenario_cluster_imports.cc
    scenario/cluster/scenario_cluster_nodes.cc
    scenario/cluster/scenario_cluster_recovery.cc
    scenario/cluster/scenario_cluster_regions.cc
    scenario/cluster/scenario_cluster_scale.cc
    scenario/cluster/scenario_cluster_transactions.cc
    scenario/cluster/scenario_cluster_verbs.cc
    scenario/core/reference_model.cc
    scenario/core/scenario_core.cc
    scenario/core/scenario_core_conditions.cc
    scenario/core/scenario_core_faults.cc
    scenario/core/scenario_core_members.cc
    scenario/core/scenario_core_verbs.cc
    scenario/scenario_level.cc
    scenario/scenario_run.cc
    scenario/scenario_text.cc
    scenario/scenario_words.cc
    simulation.cc
    workloads/coprocessor_read.cc
    workloads/feed_consumer.cc
    workloads/feed_workload.cc
    workloads/gc_workload.cc
    workloads/mistaken_resolver.cc
    workloads/pipelined_commit.cc
    workloads/register_workload.cc
    workloads/service_probe.cc
    workloads/sql_workload.cc
    workloads/table_import.cc
    workloads/table_rows.cc
    workloads/time_workload.cc
    workloads/timestamp_workload.cc
    workloads/transaction_records.cc
    workloads/transaction_workload.cc
  DEPS base codec env env_sim raft raft_testing wal engine mvcc cop store kv feed placement client node proto
       api api_txn_status transport sim_oracle sim_picture recovery)

rutile_test(sim
  SOURCES
    checkers/gc_notice_checker_test.cc
    checkers/layout_checker_test.cc
    checkers/linearizability_test.cc
    checkers/merge_checker_test.cc
    checkers/snapshot_isolation_test.cc
    checkers/watch_checker_test.cc
    faults/bit_rot_test.cc
    faults/redundancy_test.cc
    run_file_test.cc
    simulation_test.cc
    system_tests/background_traffic_test.cc
    system_tests/balance_test.cc
    system_tests/bounds_test.cc
    system_tests/caches_test.cc
    system_tests/change_feed_test.cc
    system_tests/control_test.cc
    system_tests/divergence_test.cc
    system_tests/health_test.cc
    system_tests/hot_ranges_test.cc
    system_tests/join_test.cc
    system_tests/learners_test.cc
    system_tests/membership_test.cc
    system_tests/overload_test.cc
    system_tests/range_deletion_test.cc
    system_tests/reset_timestamp_test.cc
    system_tests/scenario_test.cc
    system_tests/scheduler_pause_test.cc
    system_tests/large_rows_test.cc
    system_tests/slow_link_test.cc
    system_tests/space_test.cc
    system_tests/wrong_clock_test.cc
    system_tests/zones_test.cc
    workloads/transaction_records_test.cc
  DEPS base client codec engine mvcc sim)

rutile_test(jobs
  SOURCES jobs/admin_test.cc jobs/br_log_test.cc jobs/bulk_jobs_test.cc jobs/cluster_jobs_test.cc
          jobs/jobs_test.cc jobs/testing/sim_runners.cc
          jobs/testing/job_world.cc jobs/testing/sim_process.cc system_tests/broken_link_test.cc
  DEPS admin api_admin api_br sim transfer)

rutile_test(majority_loss
  SOURCES system_tests/majority_loss_test.cc
  DEPS base client codec engine recovery sim)

# Runs simulated nodes on RocksDB.
rutile_test(blob_files
  SOURCES system_tests/blob_files_test.cc
  DEPS base codec engine engine_testing env kv node store)

# Runs whole simulations on RocksDB. The job rocks-cluster of scripts/soak runs the other seeds.
rutile_test(rocks_cluster
  SOURCES system_tests/rocks_cluster_test.cc
  DEPS base engine engine_faults engine_testing sim)
set_tests_properties(rocks_cluster PROPERTIES ENVIRONMENT GTEST_FILTER=RocksCluster.*)

# Runs the scenario files in tests/scenarios.
rutile_test(scenarios
  SOURCES scenario/scenario_files_test.cc scenario/scenario_language_test.cc
  DEPS base sim testing)

# The slow cases of these two binaries run in later tiers. In the first, the tests sim_seeds and sim_scenarios run the
# same seeds and scenarios through the faster `rutile` binary.
set(slow_cases Simulation.*:Membership.*AtEveryStep:Seeds/Balance.*)
set(slowest_cases Zones.Thirty*:Simulation.SwarmOfFaults:Seeds/Balance.SplitRegionsAreScattered*)
foreach(repetition RANGE 2 7)
  string(APPEND slowest_cases :Seeds/*/${repetition})
endforeach()
set_tests_properties(sim PROPERTIES ENVIRONMENT GTEST_FILTER=-${slow_cases}:${slowest_cases}:BackgroundTraffic.*)
set_tests_properties(scenarios PROPERTIES ENVIRONMENT GTEST_FILTER=-All/ScenarioFiles.*)
add_test(NAME sim_slow_cases COMMAND sim_test --gtest_filter=${slow_cases}-${slowest_cases})
add_test(NAME sim_slowest_cases COMMAND sim_test --gtest_filter=${slowest_cases})
add_test(NAME sim_background_traffic COMMAND sim_test --gtest_filter=BackgroundTraffic.*)
add_test(NAME scenarios_twice COMMAND scenarios_test --gtest_filter=All/ScenarioFiles.*)
set_tests_properties(sim_slow_cases PROPERTIES LABELS "world;extended")
set_tests_properties(sim_slowest_cases sim_background_traffic scenarios_twice PROPERTIES LABELS "world;soak")

# Planted bugs prove that the scenarios can fail. This test checks that their patches still apply.
add_test(NAME planted_fit
         COMMAND Python3::Interpreter ${PROJECT_SOURCE_DIR}/tests/scenarios/plant --fit)
