#include "console/api/views.h"

#include <fmt/core.h>

#include <algorithm>
#include <iterator>
#include <nlohmann/json.hpp>

#include "api/pd_http/pd_api.h"
#include "base/printable.h"

namespace rutile::rpc::console {

Result<std::uint64_t> NumberParam(const HttpRequest& request, std::string_view name,
                                  std::uint64_t fallback, std::uint64_t min, std::uint64_t max) {
  const std::string text = request.Param(name).value_or("");
  if (text.empty()) return fallback;
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t number, ParseUnsignedParam(name, text));
  if (number >= min && number <= max) return number;
  return Status(Code::kInvalidArgument,
                fmt::format("{} must be between {} and {}", name, min, max));
}

Result<StoreId> NodeParam(const HttpRequest& request, std::string_view name, node::Node& node) {
  const std::string wanted = request.Param(name).value_or("");
  if (wanted.empty()) return StoreId();
  for (const placement::StoreStatus& store : node.placement().Stores()) {
    if (store.info.name == wanted) return store.info.id;
  }
  return Status(Code::kNotFound, "the cluster has no node named " + Printable(wanted));
}

std::vector<placement::Route> AllRoutes(node::Node& node) {
  constexpr std::size_t kPageRoutes = 1024;
  std::vector<placement::Route> routes;
  std::string next;
  do {
    std::vector<placement::Route> page =
        node.placement().regions().ScanRoutes(next, "", kPageRoutes);
    next = page.empty() ? "" : page.back().region.end_key;
    std::ranges::move(page, std::back_inserter(routes));
  } while (!next.empty());
  return routes;
}

Json RegionOfKey(node::Node& node, std::string_view stored_key) {
  const std::optional<placement::Route> route = node.placement().regions().FindRoute(stored_key);
  return route ? Json(route->region.id.value()) : Json();
}

}  // namespace rutile::rpc::console
