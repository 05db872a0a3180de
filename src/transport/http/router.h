#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "base/status.h"
#include "transport/http/message.h"

namespace rutile::rpc {

// An error that a handler returns is converted by HttpError.
using HttpHandler = std::function<Result<HttpResponse>(const HttpRequest&)>;

// Says where a handler runs, so that slow routes cannot hold up fast ones.
enum class RouteCost : std::uint8_t {
  kInstant,   // Runs on the event loop. For health checks.
  kCompute,   // Uses the CPU for a while, but waits for nothing.
  kBlocking,  // Waits for a disk, another node or a timer.
};

struct HttpRoute {
  std::string method = {};
  // A path in which "{}" matches one non-empty segment, which is captured decoded. A final "{...}"
  // matches the rest of the path, which is captured as it was sent.
  std::string pattern = {};
  RouteCost cost = RouteCost::kCompute;
  HttpHandler handler = {};
  bool takes_large_body = false;  // See HttpLimits::max_large_body_bytes.
};

// Finds the route for a request. A GET route also serves HEAD.
//
// Match is thread-safe once all routes are added.
class HttpRouter {
 public:
  // Earlier routes take precedence.
  void Add(HttpRoute route);

  // Fills the request's query and captures. Returns null if no route matches, and kInvalidArgument
  // if the target is malformed.
  Result<const HttpRoute*> Match(HttpRequest* request) const;

 private:
  std::vector<HttpRoute> routes_;
};

}  // namespace rutile::rpc
