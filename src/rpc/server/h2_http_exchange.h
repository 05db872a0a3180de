#pragma once

#include <string_view>

#include "base/quota.h"
#include "rpc/server/server_connection.h"
#include "transport/http/message.h"

namespace rutile::rpc {

// Carries a plain HTTP request from an HTTP/2 stream to the port's HttpServer, and the response
// back. Over TLS, most HTTP clients choose HTTP/2.
//
// Not thread-safe: owned by the stream and used on the connection's loop.
class H2HttpExchange {
 public:
  // Adds a header to `headers` if the HTTP routes read it.
  static void KeepHeader(std::string_view name, std::string_view value,
                         decltype(HttpRequest::headers)* headers);

  // `request` has everything but its body. It is rejected immediately if its header is too large.
  H2HttpExchange(ServerConnection& connection, transport::H2Stream& stream, HttpRequest request);

  void AppendBody(std::string_view bytes);
  // Passes the complete request to the HTTP server.
  void Finish();

 private:
  void Reject(int status);

  ServerConnection& connection_;
  transport::H2Stream& stream_;
  HttpRequest request_;
  // A connection can have any number of streams, so their bodies share one quota.
  QuotaCharge charge_;
  bool is_rejected_ = false;
};

}  // namespace rutile::rpc
