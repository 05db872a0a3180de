// PD's routes that create, read and list keyspaces.

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "api/pd_http/pd_json.h"
#include "api/pd_http/pd_requests.h"
#include "api/pd_http/pd_routes.h"
#include "placement/keyspace/standby_check.h"

namespace rutile::rpc {
namespace {

Result<HttpResponse> PostKeyspace(node::Node& node, const HttpRequest& request) {
  using Kind = placement::KeyspaceOutcome::Kind;
  RUTILE_ASSIGN_OR_RETURN(const NewKeyspace keyspace, ParseNewKeyspace(request.body));
  const Status allowed = CheckMayCreateKeyspace(*node.placement().View(), /*task=*/0);
  if (!allowed.ok()) return HttpMessage(400, std::string(allowed.message()));
  const placement::CreateKeyspace command{.name = keyspace.name,
                                          .config = keyspace.config,
                                          .now_seconds = node.cluster_clock().WallMillis() / 1000};
  RUTILE_ASSIGN_OR_RETURN(const std::string result, AwaitCommand(node.placement(), command));
  RUTILE_ASSIGN_OR_RETURN(const auto outcome, placement::DecodeKeyspaceOutcome(result));
  if (outcome.kind == Kind::kDone) return HttpResponse{.body = PdKeyspace(outcome.keyspace)};
  return HttpMessage(400, outcome.kind == Kind::kExists
                              ? "keyspace already exists: " + keyspace.name
                              : "all keyspace IDs are in use");
}

Result<HttpResponse> GetKeyspaceByName(node::Node& node, const HttpRequest& request) {
  const std::string& name = request.captures[0];
  RUTILE_ASSIGN_OR_RETURN(const auto state, AwaitCurrentState(node.placement()));
  const placement::Keyspace* keyspace = FindKeyspace(state->keyspaces, name);
  if (keyspace == nullptr) return HttpMessage(404, "keyspace does not exist: " + name);
  return HttpResponse{.body = PdKeyspace(*keyspace)};
}

Result<HttpResponse> GetKeyspaceById(node::Node& node, const HttpRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t id,
                          ParseUnsignedParam("the keyspace id", request.captures[0]));
  RUTILE_ASSIGN_OR_RETURN(const auto state, AwaitCurrentState(node.placement()));
  const auto found = state->keyspaces.find(static_cast<std::uint32_t>(id));
  if (found == state->keyspaces.end() || found->first != id)
    return HttpMessage(404, "keyspace does not exist: " + std::to_string(id));
  return HttpResponse{.body = PdKeyspace(found->second)};
}

// A page token is the id of the first keyspace of its page.
Result<HttpResponse> ListKeyspacePage(node::Node& node, const PdApiOptions& options,
                                      const HttpRequest& request) {
  if (options.guard != nullptr) {
    constexpr char kMethod[] = "/keyspacepb.Keyspace/GetAllKeyspaces";
    if (auto denial = AuthorizeHttp(*options.guard, request, kMethod)) return *denial;
  } else if (options.has_access_control()) {
    return HttpMessage(403, "under access control, keyspaces are listed on the clients' port");
  }
  const auto number = [&request](const char* name) {
    const std::string text = request.Param(name).value_or("");
    return ParseUnsignedParam(name, text.empty() ? "0" : text);
  };
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t first, number("page_token"));
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t limit, number("limit"));
  if (first > UINT32_MAX) return HttpMessage(400, "page_token must be the id of a keyspace");
  RUTILE_ASSIGN_OR_RETURN(const auto state, AwaitCurrentState(node.placement()));
  std::vector<const placement::Keyspace*> page;
  auto next = state->keyspaces.lower_bound(static_cast<std::uint32_t>(first));
  for (; next != state->keyspaces.end() && (limit == 0 || page.size() < limit); ++next) {
    page.push_back(&next->second);
  }
  return HttpResponse{
      .body = PdKeyspaces(page, next == state->keyspaces.end() ? "" : std::to_string(next->first))};
}

}  // namespace

void AddPdKeyspaceRoutes(PdApi& api, node::Node& node) {
  api.ClientChange("POST", "/pd/api/v2/keyspaces", "/rutile.Node/CreateKeyspace",
                   [&node](const HttpRequest& request) { return PostKeyspace(node, request); });
  api.GetBlocking("/pd/api/v2/keyspaces",
                  std::bind_front(ListKeyspacePage, std::ref(node), api.options()));
  api.GetBlocking("/pd/api/v2/keyspaces/id/{}", std::bind_front(GetKeyspaceById, std::ref(node)));
  api.GetBlocking("/pd/api/v2/keyspaces/{}", std::bind_front(GetKeyspaceByName, std::ref(node)));
}

}  // namespace rutile::rpc
