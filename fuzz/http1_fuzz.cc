// Fuzzes an HTTP/1 request on its way to a handler: parsing, routing and decompression.
//
// The first byte is the size of the pieces in which the rest arrives. The request must stay within
// the limits, and must be the same whether it arrives whole or in pieces.

#include <cstdint>
#include <optional>
#include <string_view>

#include "base/check.h"
#include "fuzz/input.h"
#include "transport/http/content_coding.h"
#include "transport/http/http1_codec.h"
#include "transport/http/router.h"

namespace rutile::fuzz {
namespace {

constexpr rpc::HttpLimits kLimits{.max_header_bytes = 256, .max_body_bytes = 512};

std::optional<rpc::HttpRequest> Parse(std::string_view bytes, std::size_t piece) {
  using Progress = rpc::Http1Parser::Progress;
  rpc::Http1Parser parser(kLimits);
  for (std::size_t at = 0; at < bytes.size(); at += piece) {
    const Progress progress = parser.Feed(bytes.substr(at, piece));
    if (progress == Progress::kComplete) return parser.TakeRequest();
    if (progress == Progress::kFailed) {
      RUTILE_CHECK(parser.rejection().status / 100 == 4, "a bad request is the client's error");
      break;
    }
  }
  return std::nullopt;
}

void Check(std::string_view bytes, std::size_t piece) {
  std::optional<rpc::HttpRequest> request = Parse(bytes, bytes.size());
  const std::optional<rpc::HttpRequest> pieced = Parse(bytes, piece);
  RUTILE_CHECK(request.has_value() == pieced.has_value(), "the outcome depends on the pieces");
  if (!request) return;
  RUTILE_CHECK(request->target == pieced->target && request->headers == pieced->headers &&
                   request->body == pieced->body,
               "the request depends on the pieces");
  RUTILE_CHECK(request->target.size() <= kLimits.max_header_bytes, "the target is too large");

  rpc::HttpRouter router;
  router.Add({.method = "GET", .pattern = "/key/{...}"});
  router.Add({.method = "POST", .pattern = "/store/{}/state"});
  const Result<const rpc::HttpRoute*> route = router.Match(&*request);
  if (route.ok() && route.value() != nullptr) {
    RUTILE_CHECK(request->captures.size() == 1, "each placeholder has one capture");
  }
  rpc::DecompressRequest(kLimits.max_body_bytes, &*request);
  RUTILE_CHECK(request->body.size() <= kLimits.max_body_bytes, "the body is too large");
}

}  // namespace
}  // namespace rutile::fuzz

int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size < 2) return 0;
  rutile::fuzz::Check(rutile::fuzz::AsStringView(data + 1, size - 1),
                      std::size_t{1} + data[0] % 16);
  return 0;
}
