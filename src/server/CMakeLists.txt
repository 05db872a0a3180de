find_library(PROFILER profiler REQUIRED)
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
    bootstrap/node_names.cc
    bootstrap/own_address.cc
    bootstrap/own_cluster.cc
    peers/identity_guard.cc
    peers/peer_finder.cc
    ports/diagnosis.cc
    ports/profiles.cc
    security/certificate_watch.cc
    security/secrets.cc
    server.cc
    server_threads.cc
    settings/node_settings.cc
    settings/setting_range.cc
    settings/settings.cc
    storage/data_encryption.cc
    storage/deleted_files.cc
    storage/disk_space_wait.cc
  DEPS base codec env crypto wal engine txn store kv placement schedule transport transport_h2 client access node
       rpc_services rpc recovery proto
  LIBS nlohmann_json::nlohmann_json ${PROFILER})
