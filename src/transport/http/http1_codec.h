#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "transport/http/limits.h"
#include "transport/http/message.h"

namespace rutile::rpc {

// Parses one HTTP/1 request from bytes that arrive in pieces, and enforces the size limits.
// Boost.Beast does the parsing. A request with neither Content-Length nor chunks has no body.
//
// Not thread-safe.
class Http1Parser {
 public:
  enum class Progress : std::uint8_t { kNeedMore, kComplete, kFailed };

  explicit Http1Parser(const HttpLimits& limits);
  ~Http1Parser();
  Http1Parser(const Http1Parser&) = delete;
  Http1Parser& operator=(const Http1Parser&) = delete;

  // Lets `admit` decide about a body above max_body_bytes, like HttpServer::AdmitLargeBody().
  using AdmitLargeBody = std::function<std::optional<HttpResponse>(HttpRequest*, std::uint64_t)>;
  void AllowLargeBody(AdmitLargeBody admit);

  // Consumes `bytes`. Whatever follows the end of the request is ignored.
  // REQUIRES: every earlier call returned kNeedMore.
  Progress Feed(std::string_view bytes);
  // Returns true once if the client waits for "100 Continue" before it sends the body.
  bool TakeExpectation();
  // The request is incomplete unless Feed has returned kComplete.
  HttpRequest TakeRequest();
  // Returns the response that rejects the request. REQUIRES: Feed returned kFailed.
  const HttpResponse& rejection() const;

 private:
  class Impl;
  const std::unique_ptr<Impl> impl_;
};

// Returns the status line and headers of `response`. They announce that the connection closes.
std::string EncodeHttp1Head(const HttpResponse& response);

}  // namespace rutile::rpc
