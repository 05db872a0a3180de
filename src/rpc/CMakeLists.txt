find_package(Nghttp2 REQUIRED)
find_package(nlohmann_json REQUIRED)
find_package(OpenSSL 3 REQUIRED)
find_package(ZLIB REQUIRED)

# What calls and streams are for those who make them and those who answer them: headers only.
rutile_library(rpc_seam DEPS base client)
rutile_install(rpc_seam IN client)

# gRPC over HTTP/2: what both ends share, and the end of who calls. Without the rooms of a store, so
# that a client's program can have it.
rutile_library(rpc_wire
  SOURCES wire/certificate.cc wire/connector.cc wire/grpc_framing.cc wire/h2_channel.cc wire/h2_connection.cc
          wire/h2_sender.cc wire/inflater.cc wire/listen_address.cc wire/message_reader.cc wire/tls.cc
  DEPS base env client proto rpc_seam
  LIBS Nghttp2::nghttp2 OpenSSL::SSL ZLIB::ZLIB)
rutile_install(rpc_wire IN client)
if(NOT PROJECT_IS_TOP_LEVEL)  # The rest is for nodes.
  return()
endif()

find_package(Boost 1.81 CONFIG REQUIRED)  # Only the header-only parser of Beast.

# The HTTP stack of both ports. It knows no routes.
rutile_library(rpc_http
  SOURCES http/content_coding.cc http/http1_codec.cc http/http1_connection.cc http/message.cc http/router.cc
          http/server.cc http/worker_pool.cc
  DEPS base env rpc_wire
  LIBS Boost::headers nlohmann_json::nlohmann_json ZLIB::ZLIB)
set_source_files_properties(http/http1_codec.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)

rutile_test(http
  SOURCES http/http1_codec_test.cc http/router_test.cc http/server_test.cc
  DEPS base env rpc_http
  LIBS ZLIB::ZLIB)

# What a call means. Knows no wire, no threads and no clock but what it is given: simulated nodes have
# these services too.
rutile_library(rpc_services
  SOURCES services/batch_answers.cc services/batch_service.cc services/convert.cc services/etcd_convert.cc
          services/etcd_lease.cc services/etcd_service.cc services/etcd_watch.cc services/keyspace_calls.cc
          services/meta_storage_calls.cc services/methods.cc services/placement_service.cc
          services/query_region.cc services/raw_service.cc services/safe_point_calls.cc services/served.cc
          services/coprocessor_calls.cc services/import_service.cc services/resource_groups.cc services/slow_requests.cc
          services/store_service.cc services/tso_stream.cc services/txn_errors.cc services/txn_requests.cc
          services/txn_safe_point.cc services/txn_service.cc services/value_stream.cc
          services/refused_calls.cc services/unsupported_calls.cc services/global_config_calls.cc
          services/duplicate_stream.cc
          services/keyspace_gc_update.cc
  DEPS base codec env mvcc txn cop store kv placement proto rpc_seam)

rutile_library(rpc
  SOURCES access_calls.cc backup_calls.cc guard.cc
          cluster_page.cc connection_limit.cc forwarder.cc garbage_report.cc h2_server.cc health.cc http_status.cc listener.cc
          membership_calls.cc node_changes.cc node_metrics.cc node_service.cc page_frame.cc pd_api.cc pd_json.cc
          pd_routes.cc peer_transport.cc h2_http_exchange.cc server_connection.cc split_calls.cc status_page.cc
          pd_keyspace_routes.cc pd_node_routes.cc pd_region_routes.cc pd_requests.cc pd_resolved_ts_routes.cc
          pd_rule_routes.cc element_count.cc
          replacement_guard.cc
          backup_metrics.cc
          waiting_server.cc
  DEPS base codec env crypto pairs raft wal engine store kv placement client access node proto rpc_http rpc_seam rpc_services
       rpc_wire
  LIBS Nghttp2::nghttp2 nlohmann_json::nlohmann_json)

rutile_test(rpc
  SOURCES api_version_test.cc batch_service_test.cc connection_limit_test.cc dead_transaction_test.cc
          etcd_service_test.cc etcd_watch_test.cc garbage_report_test.cc http_status_test.cc
          keyspace_calls_test.cc meta_storage_calls_test.cc pd_routes_test.cc placement_service_test.cc safe_point_calls_test.cc
          shared_lock_test.cc store_service_test.cc tso_stream_test.cc txn_assertion_test.cc
          txn_context_test.cc txn_errors_test.cc txn_flashback_test.cc txn_flush_test.cc txn_old_reads_test.cc
          txn_service_test.cc txn_store_calls_test.cc unsupported_calls_test.cc pd_requests_test.cc
  DEPS base env engine client node placement proto rpc)

# Queries in a simulated world.
rutile_test(queries
  SOURCES coprocessor_calls_test.cc duplicate_detect_test.cc
  DEPS cop engine_testing kv proto rpc_services)

# The way of a call from one process to another: on its own because the thread sanitizer runs it,
# and tested against the library that defines the protocol, at either end.
rutile_test(wire
  SOURCES testing/certificates.cc testing/grpc_channel.cc testing/grpc_server.cc testing/grpc_wire.cc
          testing/send_queue.cc call_test.cc forwarder_test.cc message_reader_test.cc peer_transport_test.cc
          server_test.cc split_calls_test.cc stream_test.cc tls_test.cc wire_test.cc request_limits_test.cc
  DEPS base env proto rpc
  LIBS gRPC::grpc++ Nghttp2::nghttp2 OpenSSL::SSL ZLIB::ZLIB)
