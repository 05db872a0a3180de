find_package(Nghttp2 REQUIRED)
find_package(OpenSSL 3 REQUIRED)
find_package(ZLIB REQUIRED)

# The interfaces of calls and streams, which simulated nodes implement too.
rutile_library(transport
  SOURCES byte_chain.cc message_text.cc received_error.cc stream.cc
  DEPS base
  LIBS protobuf::libprotobuf)
rutile_install(transport IN client CLIENT tls_files.h unary_channel.h)

# gRPC over HTTP/2 with TLS: the code that both ends of a connection share, and the calling end.
rutile_library(transport_h2
  SOURCES
    h2/buffered_socket.cc
    h2/certificate.cc
    h2/certificate_advice.cc
    h2/connector.cc
    h2/grpc_framing.cc
    h2/h2_channel.cc
    h2/h2_connection.cc
    h2/h2_sender.cc
    h2/h2_stream.cc
    h2/inflater.cc
    h2/keepalive_monitor.cc
    h2/listen_address.cc
    h2/message_reader.cc
    h2/protocol_detector.cc
    h2/routed_channel.cc
    h2/tls.cc
  DEPS base env proto transport
  LIBS Nghttp2::nghttp2 OpenSSL::SSL ZLIB::ZLIB)
rutile_install(transport_h2 IN client)

rutile_test(transport
  SOURCES
    byte_chain_test.cc
    h2/buffered_socket_test.cc
    h2/keepalive_monitor_test.cc
    h2/message_reader_test.cc
    h2/protocol_detector_test.cc
    h2/transfer_meter_test.cc
  DEPS base env proto transport_h2
  LIBS ZLIB::ZLIB)

if(NOT PROJECT_IS_TOP_LEVEL)
  return()
endif()
find_package(nlohmann_json REQUIRED)
find_package(Boost 1.81 CONFIG REQUIRED)  # Only the header-only parser of Beast.

# The HTTP stack of both ports. It knows no routes.
rutile_library(transport_http
  SOURCES
    http/content_coding.cc
    http/http1_codec.cc
    http/http1_connection.cc
    http/message.cc
    http/router.cc
    http/server.cc
    http/worker_pool.cc
  DEPS base env transport_h2
  LIBS Boost::headers fmt::fmt nlohmann_json::nlohmann_json ZLIB::ZLIB)
set_source_files_properties(http/http1_codec.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)

rutile_test(http
  SOURCES
    http/http1_codec_test.cc
    http/router_test.cc
    http/server_test.cc
  DEPS base env transport_http
  LIBS ZLIB::ZLIB)
