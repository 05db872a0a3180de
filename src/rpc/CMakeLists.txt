find_package(Nghttp2 REQUIRED)
find_package(nlohmann_json REQUIRED)
find_package(OpenSSL 3 REQUIRED)
find_package(ZLIB REQUIRED)

find_package(Boost 1.81 CONFIG REQUIRED)  # Only the header-only parser of Beast.

# The HTTP stack of both ports. It knows no routes.
rutile_library(rpc_http
  SOURCES
    http/content_coding.cc
    http/http1_codec.cc
    http/http1_connection.cc
    http/message.cc
    http/router.cc
    http/server.cc
    http/worker_pool.cc
  DEPS base env transport_h2
  LIBS Boost::headers nlohmann_json::nlohmann_json ZLIB::ZLIB)
set_source_files_properties(http/http1_codec.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)

rutile_test(http
  SOURCES
    http/http1_codec_test.cc
    http/router_test.cc
    http/server_test.cc
  DEPS base env rpc_http
  LIBS ZLIB::ZLIB)

# The request handlers. They use only the transport, threads and clock that they are given, so
# simulated nodes run them too.
rutile_library(rpc_services
  SOURCES
    services/call_metrics.cc
    services/cdc/change_data_service.cc
    services/cdc/event_encoder.cc
    services/cdc/feed_stream.cc
    services/cdc/registration_table.cc
    services/cdc/request_conversion.cc
    services/convert.cc
    services/error_metrics.cc
    services/etcd/etcd_convert.cc
    services/etcd/etcd_lease.cc
    services/etcd/etcd_service.cc
    services/etcd/etcd_watch.cc
    services/etcd/watch_sender.cc
    services/exec_details.cc
    services/methods.cc
    services/pd/global_config_calls.cc
    services/pd/keyspace_calls.cc
    services/pd/keyspace_gc_update.cc
    services/pd/meta_storage_calls.cc
    services/pd/placement_service.cc
    services/pd/query_region.cc
    services/pd/resource_groups.cc
    services/pd/safe_point_calls.cc
    services/pd/tso_stream.cc
    services/request_validation.cc
    services/slow_requests.cc
    services/tikv/batch_responses.cc
    services/tikv/batch_service.cc
    services/tikv/coprocessor_calls.cc
    services/tikv/coprocessor_metrics.cc
    services/tikv/coprocessor_stream.cc
    services/tikv/coprocessor_task.cc
    services/tikv/duplicate_stream.cc
    services/tikv/import_service.cc
    services/tikv/pair_sinks.cc
    services/tikv/raw_service.cc
    services/tikv/store_service.cc
    services/txn/txn_errors.cc
    services/txn/txn_requests.cc
    services/txn/txn_safe_point.cc
    services/txn/txn_service.cc
    services/unsupported_calls.cc
  DEPS base codec env mvcc txn cop store kv feed placement proto transport)

# The gRPC server and the transport between peers.
rutile_library(rpc_server
  SOURCES
    peer/peer_transport.cc
    server/connection_limit.cc
    server/element_count.cc
    server/forwarder.cc
    server/guard.cc
    server/h2_http_exchange.cc
    server/h2_server.cc
    server/health.cc
    server/listener.cc
    server/server_connection.cc
    server/waiting_server.cc
  DEPS base env crypto access proto rpc_http rpc_services transport transport_h2
  LIBS Nghttp2::nghttp2)

# The static files of the web console, with its chart library from Debian's libjs-dygraphs.
find_file(RUTILE_DYGRAPHS dygraph.min.js PATHS /usr/share/javascript/dygraphs REQUIRED)
file(GLOB_RECURSE console_files CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR}/console/page
     console/page/*.css console/page/*.html console/page/*.js console/page/*.svg)
list(TRANSFORM console_files REPLACE "^(.+)$" "\\1=console/page/\\1")
rutile_embed_table(page_files rutile::rpc kConsoleFiles ${console_files} dygraph.min.js=${RUTILE_DYGRAPHS})

rutile_library(rpc
  SOURCES
    ${page_files}
    admin/access_calls.cc
    admin/backup_calls.cc
    admin/membership_calls.cc
    admin/node_changes.cc
    admin/node_service.cc
    admin/replacement_guard.cc
    admin/split_calls.cc
    console/api/activity_views.cc
    console/api/api.cc
    console/api/cluster_views.cc
    console/api/findings.cc
    console/api/gatherer.cc
    console/api/history_views.cc
    console/api/keys.cc
    console/api/local_parts.cc
    console/api/region_views.cc
    console/api/views.cc
    console/assets.cc
    console/login.cc
    console/sessions.cc
    pd_api/pd_affinity_routes.cc
    pd_api/pd_api.cc
    pd_api/pd_config_routes.cc
    pd_api/pd_hot_routes.cc
    pd_api/pd_json.cc
    pd_api/pd_keyspace_routes.cc
    pd_api/pd_node_routes.cc
    pd_api/pd_operator_routes.cc
    pd_api/pd_pause_routes.cc
    pd_api/pd_region_check_routes.cc
    pd_api/pd_region_json.cc
    pd_api/pd_region_routes.cc
    pd_api/pd_requests.cc
    pd_api/pd_resolved_ts_routes.cc
    pd_api/pd_routes.cc
    pd_api/pd_rule_routes.cc
    pd_api/pd_safe_point_routes.cc
    pd_api/pd_timestamp_routes.cc
    pd_api/region_operators.cc
    pd_api/region_statistics.cc
    pd_api/route_advice.cc
    pd_api/statistics_calls.cc
    pd_api/store_caller.cc
    status/backup_metrics.cc
    status/feed_metrics.cc
    status/gc_reporter.cc
    status/http_status.cc
    status/node_metrics.cc
  DEPS base codec env crypto pairs raft wal engine store kv feed placement schedule client access node proto rpc_http transport transport_h2
       rpc_server rpc_services monitoring
  LIBS nlohmann_json::nlohmann_json)

rutile_test(rpc
  SOURCES
    console/api/findings_test.cc
    console/sessions_test.cc
    pd_api/pd_region_json_test.cc
    pd_api/pd_requests_test.cc
    pd_api/pd_routes_test.cc
    server/connection_limit_test.cc
    services/call_metrics_test.cc
    services/cdc/conversion_test.cc
    services/etcd/etcd_service_test.cc
    services/etcd/etcd_watch_test.cc
    services/pd/keyspace_calls_test.cc
    services/pd/meta_storage_calls_test.cc
    services/pd/placement_service_test.cc
    services/pd/safe_point_calls_test.cc
    services/pd/tso_stream_test.cc
    services/slow_requests_test.cc
    services/tikv/api_version_test.cc
    services/tikv/batch_service_test.cc
    services/tikv/pair_sinks_test.cc
    services/tikv/store_service_test.cc
    services/txn/dead_transaction_test.cc
    services/txn/shared_lock_test.cc
    services/txn/txn_assertion_test.cc
    services/txn/txn_context_test.cc
    services/txn/txn_errors_test.cc
    services/txn/txn_flashback_test.cc
    services/txn/txn_flush_test.cc
    services/txn/txn_old_reads_test.cc
    services/txn/txn_service_test.cc
    services/txn/txn_store_calls_test.cc
    services/unsupported_calls_test.cc
    status/gc_reporter_test.cc
    status/http_status_test.cc
  DEPS base env engine client node placement proto rpc)

# Coprocessor queries, run in the simulator.
rutile_test(queries
  SOURCES services/tikv/coprocessor_calls_test.cc services/tikv/duplicate_detect_test.cc
  DEPS cop engine_testing kv proto rpc_services)

if(NOT RUTILE_GRPC_TESTS)
  return()
endif()
# The path of a call between processes. The tests also run with the gRPC library as the server and as
# the client.
rutile_test(wire
  SOURCES
    admin/split_calls_test.cc
    peer/peer_transport_test.cc
    server/call_test.cc
    server/forwarder_test.cc
    server/request_limits_test.cc
    server/server_test.cc
    server/stream_test.cc
    server/tls_test.cc
    server/wire_test.cc
    testing/certificates.cc
    testing/grpc_channel.cc
    testing/grpc_server.cc
    testing/grpc_wire.cc
    testing/send_queue.cc
  DEPS base env proto rpc
  LIBS gRPC::grpc++ Nghttp2::nghttp2 OpenSSL::SSL ZLIB::ZLIB)
