#include "console/assets.h"

#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "base/check.h"

namespace rutile::rpc {

// The path and the content of each file. cmake/embed.cmake generates the definition.
extern const std::span<const std::pair<std::string_view, std::string_view>> kConsoleFiles;

namespace {

const char* AssetContentType(std::string_view path) {
  if (path.ends_with(".html")) return "text/html; charset=utf-8";
  if (path.ends_with(".css")) return "text/css; charset=utf-8";
  if (path.ends_with(".svg")) return "image/svg+xml";
  RUTILE_CHECK(path.ends_with(".js"), "a file of the console has an unknown type");
  return "text/javascript; charset=utf-8";
}

}  // namespace

void AddConsolePages(HttpRouter& router) {
  for (const auto& [path, content] : kConsoleFiles) {
    const HttpHandler serve = [type = AssetContentType(path), body = content](const HttpRequest&) {
      return HttpResponse{.content_type = type, .body = std::string(body)};
    };
    router.Add({.method = "GET", .pattern = "/console/" + std::string(path), .handler = serve});
    if (path != "index.html") continue;
    for (const char* alias : {"/", "/node", "/console", "/console/"}) {
      router.Add({.method = "GET", .pattern = alias, .handler = serve});
    }
  }
}

}  // namespace rutile::rpc
