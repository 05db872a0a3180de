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
    bootstrap/stale_access_control.cc
    certificate_watch.cc
    data_encryption.cc
    deleted_files.cc
    diagnosis.cc
    disk_space_wait.cc
    identity_guard.cc
    node_settings.cc
    peer_finder.cc
    profiles.cc
    secrets.cc
    server.cc
    server_threads.cc
  DEPS base codec codec_crc32c env crypto wal engine txn cop store kv placement schedule transport_h2 client
       client_grpc node rpc recovery proto
  LIBS nlohmann_json::nlohmann_json ${PROFILER})
