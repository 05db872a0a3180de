find_package(Nghttp2 REQUIRED)
find_package(OpenSSL 3 REQUIRED)
find_package(ZLIB REQUIRED)

# The table of methods, and what is recorded about each call. Simulated nodes use it too.
rutile_library(rpc_dispatch
  SOURCES
    dispatch/call_metrics.cc
    dispatch/error_metrics.cc
    dispatch/methods.cc
    dispatch/slow_requests.cc
    dispatch/unsupported_calls.cc
  DEPS base env proto transport)

# The gRPC server and the transport between peers.
rutile_library(rpc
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
    server/unary_call.cc
    server/waiting_server.cc
  DEPS base env crypto access proto rpc_dispatch transport transport_h2 transport_http
  LIBS Nghttp2::nghttp2)

rutile_test(rpc
  SOURCES
    dispatch/call_metrics_test.cc
    dispatch/slow_requests_test.cc
    dispatch/unsupported_calls_test.cc
    server/connection_limit_test.cc
    server/guard_test.cc
  DEPS base env proto rpc)

if(NOT RUTILE_GRPC_TESTS)
  return()
endif()
# The path of a call between processes. The tests also run with the gRPC library as the server and as
# the client.
rutile_test(wire
  SOURCES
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
  DEPS base env proto rpc api_admin
  LIBS gRPC::grpc++ Nghttp2::nghttp2 OpenSSL::SSL ZLIB::ZLIB)
