find_package(CLI11 REQUIRED)
find_library(LIBEDIT edit REQUIRED)
find_package(OpenSSL 3 REQUIRED)
find_library(RE2 re2 REQUIRED)
find_package(nlohmann_json REQUIRED)

rutile_library(cmd SOURCES
  admin/access_command.cc
  admin/config_command.cc
  admin/config_import.cc
  admin/gc.cc
  admin/import_report.cc
  admin/keyspace.cc
  admin/limit_command.cc
  admin/node_settings.cc
  admin/upgrade_command.cc
  backup/backup_command.cc
  backup/backup_events.cc
  backup/backup_text.cc
  backup/copy_command.cc
  backup/copy_flags.cc
  backup/copy_follow.cc
  backup/location_flags.cc
  backup/migrate_command.cc
  backup/migration_plan.cc
  backup/migration_status.cc
  client_session.cc
  cluster/comparison_report.cc
  cluster/debug_bundle.cc
  cluster/event_reader.cc
  cluster/events_command.cc
  cluster/health_text.cc
  cluster/node_command.cc
  cluster/recover.cc
  cluster/region.cc
  cluster/region_check.cc
  cluster/region_key.cc
  cluster/region_list.cc
  cluster/replica_comparison.cc
  cluster/rule_command.cc
  cluster/rule_warnings.cc
  cluster/status.cc
  credentials.cc
  doctor/doctor.cc
  doctor/examine.cc
  doctor/rules.cc
  flag_units.cc
  help/catalog.cc
  help/command_info.cc
  help/completion.cc
  help/help_commands.cc
  help/help_text.cc
  help/invocation.cc
  help/man_page.cc
  help/suggest.cc
  jobs/job_command.cc
  jobs/job_session.cc
  jobs/job_text.cc
  jobs/rollback_command.cc
  jobs/schedule_command.cc
  jobs/standby_command.cc
  kv/bench.cc
  kv/key_commands.cc
  kv/line_editor.cc
  kv/lock_wait_reporter.cc
  kv/pair_limits.cc
  kv/shell_history.cc
  kv/txn_shell.cc
  kv/watch_command.cc
  kv/watch_printer.cc
  main.cc
  options.cc
  output.cc
  pd_http.cc
  secure/authority.cc
  secure/cluster_directory.cc
  secure/init_command.cc
  serve/config_file.cc
  serve/free_port.cc
  serve/log_file.cc
  serve/playground.cc
  serve/serve.cc
  serve/serve_flags.cc
  serve/stale_access_control.cc
  serve/stderr_log.cc
  serve/tidb.cc
  serve/tikv_file.cc
  sim/sim_command.cc
  wal/wal_command.cc
  wal/wal_dump.cc
  wal/wal_stats.cc
  wal/wal_transfer.cc
  DEPS admin client client_grpc cop node proto server transfer transfer_formats
  LIBS rutile_load CLI11::CLI11 nlohmann_json::nlohmann_json ${LIBEDIT} ${RE2} OpenSSL::Crypto)

# The first copy of a template instantiation wins, so the modules on the data path precede the less optimized ones.
set(modules base codec env crypto raft wal engine mvcc txn cop store kv feed placement proto transport
            transport_h2 access api rpc rpc_dispatch client client_grpc job transfer api_br load cmd)
list(TRANSFORM modules PREPEND rutile_)
add_executable(rutile sim/sim_launcher.cc)
target_link_libraries(rutile PRIVATE ${modules} rutile_warnings)
rutile_allocator(rutile)
rutile_record_commit(rutile)

# `rutile sim` executes this binary, which is the same program with the simulator in it.
add_executable(rutile-sim sim/sim_dispatch.cc sim/sim_jobs.cc sim/sim_run.cc sim/sim_scenarios.cc sim/sim_totals.cc)
target_link_libraries(rutile-sim PRIVATE ${modules} rutile_sim rutile_warnings nlohmann_json::nlohmann_json)
rutile_optimization(cmd optimization)
rutile_compile(rutile-sim OPTIMIZATION ${optimization} USES sim)
rutile_allocator(rutile-sim)
rutile_record_commit(rutile-sim)
# `rutile sim` rebuilds it if it is the older of the two.
add_dependencies(rutile-sim rutile)
set_property(TARGET rutile-sim PROPERTY LINK_DEPENDS $<TARGET_FILE:rutile>)

# These tests need no cluster. The commands are tested end to end in tests/cluster.
rutile_test(cmd
  SOURCES
    doctor/rules.cc
    doctor/rules_test.cc
    kv/watch_printer.cc
    kv/watch_printer_test.cc
  DEPS base env proto transfer_formats
  LIBS nlohmann_json::nlohmann_json)
