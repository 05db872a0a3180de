find_package(CLI11 REQUIRED)
find_library(LIBEDIT edit REQUIRED)
find_library(PROFILER profiler REQUIRED)
find_package(nlohmann_json REQUIRED)

# CLI11's header is by far the most expensive one, and half of the files declare options.
add_executable(rutile
  bench.cc client_session.cc cluster_table.cc config_file.cc copy_pairs.cc fail.cc free_port.cc gc.cc gc_life.cc
  hot_table.cc key_commands.cc keyspace.cc line_editor.cc lock_waits.cc main.cc make_room.cc node_command.cc node_status.cc options.cc
  output.cc own_cluster.cc pair_lines.cc playground.cc progress.cc read_file.cc recover.cc region.cc region_key.cc
  region_operator.cc replica_table.cc serve.cc server.cc
  shell_history.cc sim_command.cc sim_jobs.cc sim_run.cc sim_scenarios.cc sim_totals.cc status.cc
  stderr_log.cc text.cc text_lines.cc times_to_live.cc txn_shell.cc wal_command.cc wal_dump.cc
  wal_stats.cc wal_transfer.cc
  access_command.cc backup_command.cc backup_text.cc certificate_watch.cc config_command.cc data_encryption.cc
  debug_bundle.cc diagnosis.cc node_settings.cc profiles.cc secrets.cc serve_flags.cc settings.cc tidb.cc
  setting_range.cc stale_access_control.cc election_timeout_file.cc node_names.cc
  server_threads.cc cluster_health.cc changed_list.cc joining.cc loopback_check.cc own_address.cc peer_finder.cc
  archive_loop.cc client_files.cc
  directory_check.cc founding.cc identify_client.cc identity_guard.cc deleted_files.cc)
target_link_libraries(rutile PRIVATE
  rutile_backup rutile_cop rutile_load rutile_sim rutile_recovery rutile_rpc rutile_node rutile_client rutile_client_grpc rutile_options rutile_warnings
  CLI11::CLI11 nlohmann_json::nlohmann_json ${LIBEDIT} ${PROFILER})
target_precompile_headers(rutile PRIVATE <CLI/CLI.hpp>)
rutile_allocator(rutile)

# What needs no cluster. Commands as people use them: tests/cluster.
rutile_test(cmd
  SOURCES pair_lines.cc pair_lines_test.cc read_file.cc text.cc text_lines.cc text_lines_test.cc
  DEPS base
  LIBS nlohmann_json::nlohmann_json)
