#include "transport/http/router.h"

#include <algorithm>
#include <optional>
#include <string_view>
#include <utility>

#include "base/text.h"

namespace rutile::rpc {
namespace {

Status ParseQuery(HttpRequest* request) {
  std::string_view rest = request->target;
  TakeField(&rest, '?');
  while (!rest.empty()) {
    std::string_view pair = TakeField(&rest, '&');
    if (pair.empty()) continue;
    RUTILE_ASSIGN_OR_RETURN(std::string name, UnescapeQuery(TakeField(&pair, '=')));
    RUTILE_ASSIGN_OR_RETURN(std::string value, UnescapeQuery(pair));
    request->query.emplace(std::move(name), std::move(value));
  }
  return {};
}

// Returns the captures if `path` matches. REQUIRES: all escapes in `path` are well-formed.
std::optional<std::vector<std::string>> MatchPattern(std::string_view pattern,
                                                     std::string_view path) {
  std::vector<std::string> captures;
  for (const std::string_view expected : SplitAt(pattern.substr(1), '/')) {
    if (path.empty()) return std::nullopt;
    path.remove_prefix(1);  // The slash.
    if (expected == "{...}") {
      captures.emplace_back(path);
      return captures;
    }
    const std::string_view segment = path.substr(0, path.find('/'));
    path.remove_prefix(segment.size());
    if (expected == "{}" && !segment.empty()) {
      captures.push_back(UnescapePath(segment).value());
    } else if (expected != segment) {
      return std::nullopt;
    }
  }
  if (!path.empty()) return std::nullopt;
  return captures;
}

}  // namespace

void HttpRouter::Add(HttpRoute route) { routes_.push_back(std::move(route)); }

Result<const HttpRoute*> HttpRouter::Match(HttpRequest* request) const {
  const std::string_view path = request->path();
  if (!path.starts_with('/')) {
    return Status(Code::kInvalidArgument, "the request's target must begin with '/'");
  }
  RUTILE_RETURN_IF_ERROR(UnescapePath(path).status());
  RUTILE_RETURN_IF_ERROR(ParseQuery(request));
  const std::string method = request->is_read() ? "GET" : request->method;
  for (const HttpRoute& route : routes_) {
    if (route.method != method) continue;
    if (auto captures = MatchPattern(route.pattern, path)) {
      request->captures = *std::move(captures);
      return &route;
    }
  }
  return static_cast<const HttpRoute*>(nullptr);
}

}  // namespace rutile::rpc
