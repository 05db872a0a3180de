find_library(PROFILER profiler REQUIRED)
find_library(RE2 re2 REQUIRED)
find_package(nlohmann_json REQUIRED)

rutile_library(server
  SOURCES
    bootstrap/changed_list.cc
    bootstrap/directory_check.cc
    bootstrap/election_timeout_file.cc
    bootstrap/founding.cc
    bootstrap/identify_client.cc
    bootstrap/joining.cc
    bootstrap/loopback_check.cc
    bootstrap/own_address.cc
    bootstrap/own_cluster.cc
    bootstrap/startup.cc
    diagnostics/diagnostics_service.cc
    diagnostics/host_facts.cc
    diagnostics/history_recorder.cc
    diagnostics/log_search.cc
    diagnostics/machine_facts.cc
    diagnostics/machine_load.cc
    diagnostics/server_info.cc
    drain.cc
    events/event_log.cc
    events/event_replicator.cc
    events/node_watcher.cc
    gc_runner.cc
    jobs/node_jobs.cc
    jobs/storage_setting.cc
    peers/identity_guard.cc
    peers/membership.cc
    peers/peer_finder.cc
    peers/peer_network.cc
    peers/reconnect_check.cc
    ports/client_port.cc
    ports/console.cc
    ports/console_backend.cc
    ports/cpu_usage.cc
    ports/diagnosis.cc
    ports/profiles.cc
    ports/status_port.cc
    security/certificate_watch.cc
    security/secrets.cc
    security/security.cc
    server.cc
    server_threads.cc
    settings/flag_publisher.cc
    settings/node_settings.cc
    settings/settings.cc
    settings/validation.cc
    sizing.cc
    storage/data_directory.cc
    storage/data_encryption.cc
    storage/deleted_files.cc
    storage/foreign_data.cc
    storage/storage.cc
  DEPS base codec codec_crc env crypto wal engine txn store kv placement schedule transport transport_h2 client
       access monitoring node transport_http api rpc api_admin api_br api_txn_status status_port console config
       recovery proto external_storage job transfer
  LIBS nlohmann_json::nlohmann_json ${PROFILER} ${RE2})

# These tests need no running node. Whole servers are tested in tests/cluster.
rutile_test(server
  SOURCES
    bootstrap/startup_test.cc
    diagnostics/diagnostics_test.cc
    drain_test.cc
    events/node_watcher_test.cc
    gc_runner_test.cc
    peers/membership_test.cc
    peers/reconnect_check_test.cc
    ports/cpu_usage_test.cc
    ports/status_port_test.cc
    security/security_test.cc
    settings/flag_publisher_test.cc
    settings/settings_test.cc
    sizing_test.cc
    storage/data_directory_test.cc
    storage/foreign_data_test.cc
    storage/storage_test.cc
  DEPS server)
# GoogleTest declares a MessageLite that it never defines. clang-tidy mistakes that for an error in
# transport/caller.h unless it has seen protobuf's own declaration first.
target_compile_options(server_test PRIVATE
  "$<$<CXX_COMPILER_ID:Clang>:SHELL:-include google/protobuf/message_lite.h>")
