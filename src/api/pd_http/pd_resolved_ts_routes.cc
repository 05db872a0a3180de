// PD's min-resolved-ts routes, from which clients learn how recent a stale read may be.
//
// TiKV's stores report their resolved timestamps to PD all the time. Rutile's stores compute them
// only on demand, so that idle regions can hibernate. These routes therefore ask the stores.

#include <algorithm>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "api/pd_http/pd_json.h"
#include "api/pd_http/pd_routes.h"
#include "placement/tso/timestamp_lead.h"
#include "proto/kvrpcpb.pb.h"

namespace rutile::rpc {
namespace {

using ResolvedByStore = std::map<StoreId, std::uint64_t>;

// PD's value for a store that does not count: it is unknown, down, or has no regions.
constexpr std::uint64_t kStoreDoesNotCount = UINT64_MAX;

constexpr int kMaxResolveRounds = 10;
constexpr Duration kResolveInterval = Milliseconds(30);
constexpr Duration kResolveTimeout = Milliseconds(500);

bool IsRecent(std::uint64_t timestamp, node::Node& node) {
  constexpr int kLogicalBits = 18;
  constexpr std::uint64_t kRecentMs = 5000;
  const placement::TimestampLead lead =
      placement::ReadTimestampLead(*node.placement().View()->settings);
  return (timestamp >> kLogicalBits) + kRecentMs >=
         lead.ToPhysical(node.cluster_clock().WallMillis());
}

kvrpcpb::StoreSafeTSResponse LocalResolvedTs(node::Node& node,
                                             const kvrpcpb::StoreSafeTSRequest& /*request*/) {
  kvrpcpb::StoreSafeTSResponse response;
  response.set_safe_ts(node.txn().MinResolvedTs("", "").value());
  return response;
}

// Returns an entry for each of `ids`, which is 0 if the store has none yet or does not respond. It
// blocks for about a second at most.
ResolvedByStore CollectResolvedTs(StoreCaller& stores, const std::vector<StoreId>& ids) {
  ResolvedByStore resolved;
  for (const StoreId id : ids) resolved[id] = kStoreDoesNotCount;
  std::map<StoreId, kvrpcpb::StoreSafeTSRequest> pending;
  for (const placement::StoreStatus& store : stores.placement().Stores()) {
    const bool is_down = store.heartbeat_age && *store.heartbeat_age > schedule::kDisconnectedAfter;
    if (!resolved.contains(store.info.id) || is_down || store.heartbeat.replicas == 0U) continue;
    resolved[store.info.id] = 0;
    pending.try_emplace(store.info.id);
  }
  // A store replies with its current value, and starts to resolve a newer timestamp. If it has not
  // been queried for a while, the newer one is worth a short wait.
  for (int round = 0; round < kMaxResolveRounds && !pending.empty(); ++round) {
    if (round > 0) std::this_thread::sleep_for(kResolveInterval);
    const auto replies = stores.Call("/tikvpb.Tikv/GetStoreSafeTS", std::exchange(pending, {}),
                                     kResolveTimeout, LocalResolvedTs);
    for (const auto& [id, reply] : replies) {
      resolved[id] = reply.safe_ts();
      const bool is_final =
          reply.safe_ts() != 0 && (round > 0 || IsRecent(reply.safe_ts(), stores.node()));
      if (!is_final) pending.try_emplace(id);
    }
  }
  return resolved;
}

std::uint64_t MinResolvedTs(const ResolvedByStore& resolved) {
  std::uint64_t min = kStoreDoesNotCount;
  for (const auto& [id, timestamp] : resolved) min = std::min(min, timestamp);
  return min;
}

Result<HttpResponse> GetMinResolvedTs(StoreCaller& stores, const std::string& scope) {
  const bool is_cluster = scope.empty() || scope == "cluster";
  std::vector<StoreId> ids;
  if (is_cluster) {
    for (const placement::StoreStatus& store : stores.placement().Stores()) {
      ids.push_back(store.info.id);
    }
  } else {
    for (const std::string_view text : SplitAt(scope, ',')) {
      RUTILE_ASSIGN_OR_RETURN(const std::uint64_t id, ParseUnsignedParam("a store id", text));
      ids.emplace_back(id);
    }
  }
  const ResolvedByStore resolved = CollectResolvedTs(stores, ids);
  std::uint64_t min = MinResolvedTs(resolved);
  // Some callers use the cluster's value without checking for the placeholder.
  if (is_cluster && min == kStoreDoesNotCount) min = 0;
  return HttpResponse{.body = PdMinResolvedTs(min, scope.empty() ? nullptr : &resolved)};
}

}  // namespace

void AddPdResolvedTsRoutes(PdApi& api, const std::shared_ptr<StoreCaller>& stores) {
  api.GetBlocking("min-resolved-ts", [stores](const HttpRequest& request) {
    return GetMinResolvedTs(*stores, request.Param("scope").value_or(""));
  });
  api.GetBlocking(
      "min-resolved-ts/{}", [stores](const HttpRequest& request) -> Result<HttpResponse> {
        RUTILE_ASSIGN_OR_RETURN(const std::uint64_t id,
                                ParseUnsignedParam("the store id", request.captures[0]));
        const std::uint64_t resolved = MinResolvedTs(CollectResolvedTs(*stores, {StoreId(id)}));
        return HttpResponse{.body = PdMinResolvedTs(resolved, nullptr)};
      });
}

}  // namespace rutile::rpc
