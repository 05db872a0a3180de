// PD's min-resolved-ts routes, from which clients learn how recent a stale read may be.
//
// TiKV's stores report their resolved timestamps to PD all the time. Rutile's stores compute them
// only on demand, so that idle regions can hibernate. These routes therefore ask the stores.

#include <algorithm>
#include <cstdint>
#include <future>
#include <map>
#include <memory>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "base/mutex.h"
#include "proto/kvrpcpb.pb.h"
#include "rpc/pd_api/pd_json.h"
#include "rpc/pd_api/pd_routes.h"

namespace rutile::rpc {
namespace {

using ResolvedByStore = std::map<StoreId, std::uint64_t>;

// PD's value for a store that does not count: it is unknown, down, or has no regions.
constexpr std::uint64_t kStoreDoesNotCount = UINT64_MAX;

// Queries stores for their resolved timestamps. Thread-safe.
class ResolvedTsCollector {
 public:
  ResolvedTsCollector(node::Node& node, client::Connect connect)
      : node_(node), connect_(std::move(connect)) {}

  // Returns an entry for each of `ids`, which is 0 if the store has none yet or does not respond.
  // It blocks for about a second at most.
  ResolvedByStore Collect(const std::vector<StoreId>& ids) {
    ResolvedByStore resolved;
    for (const StoreId id : ids) resolved[id] = kStoreDoesNotCount;
    std::vector<placement::StoreInfo> pending;
    for (const placement::StoreStatus& store : node_.placement().Stores()) {
      const bool is_down =
          store.heartbeat_age && *store.heartbeat_age > schedule::kDisconnectedAfter;
      if (!resolved.contains(store.info.id) || is_down || store.heartbeat.replicas == 0U) continue;
      resolved[store.info.id] = 0;
      pending.push_back(store.info);
    }
    // A store replies with its current value, and starts to resolve a newer timestamp. If it has
    // not been queried for a while, the newer one is worth a short wait.
    for (int round = 0; round < kMaxRounds && !pending.empty(); ++round) {
      if (round > 0) std::this_thread::sleep_for(kRoundInterval);
      const ResolvedByStore replies = QueryStores(pending);
      for (const auto& [id, timestamp] : replies) resolved[id] = timestamp;
      std::erase_if(pending, [&](const placement::StoreInfo& store) {
        const auto reply = replies.find(store.id);
        if (reply == replies.end()) return true;
        return reply->second != 0 && (round > 0 || IsRecent(reply->second));
      });
    }
    return resolved;
  }

 private:
  static constexpr int kMaxRounds = 10;
  static constexpr Duration kRoundInterval = Milliseconds(30);
  static constexpr Duration kCallTimeout = Milliseconds(500);

  bool IsRecent(std::uint64_t timestamp) const {
    constexpr int kLogicalBits = 18;
    constexpr std::uint64_t kRecentMs = 5000;
    return (timestamp >> kLogicalBits) + kRecentMs >= node_.cluster_clock().WallMillis();
  }

  // Returns the timestamps of the stores that replied.
  ResolvedByStore QueryStores(const std::vector<placement::StoreInfo>& stores) {
    ResolvedByStore replies;
    std::map<StoreId, std::future<Result<std::uint64_t>>> calls;
    for (const placement::StoreInfo& store : stores) {
      if (store.id == node_.placement().self()) {
        replies[store.id] = node_.txn().MinResolvedTs("", "").value();
      } else if (connect_) {
        calls[store.id] = QueryStore(store.address);
      }
    }
    for (auto& [id, call] : calls) {
      if (call.wait_for(kCallTimeout) != std::future_status::ready) continue;
      if (const Result<std::uint64_t> reply = call.get(); reply.ok()) replies[id] = reply.value();
    }
    return replies;
  }

  std::future<Result<std::uint64_t>> QueryStore(const std::string& address) {
    const auto promise = std::make_shared<std::promise<Result<std::uint64_t>>>();
    auto future = promise->get_future();
    ChannelTo(address).Call(
        "/tikvpb.Tikv/GetStoreSafeTS", kvrpcpb::StoreSafeTSRequest().SerializeAsString(),
        kCallTimeout, [promise](Status status, const std::string& bytes) {
          if (!status.ok()) return promise->set_value(std::move(status));
          kvrpcpb::StoreSafeTSResponse response;
          promise->set_value(response.ParseFromString(bytes) ? response.safe_ts() : 0);
        });
    return future;
  }

  client::Channel& ChannelTo(const std::string& address) {
    MutexLock lock(mutex_);
    std::unique_ptr<client::Channel>& channel = channels_[address];
    if (channel == nullptr) channel = connect_(address);
    return *channel;
  }

  node::Node& node_;
  const client::Connect connect_;
  Mutex mutex_;
  // Entries are never removed, so a reference to a channel stays valid without the lock.
  std::map<std::string, std::unique_ptr<client::Channel>> channels_ GUARDED_BY(mutex_);
};

std::uint64_t MinResolvedTs(const ResolvedByStore& resolved) {
  std::uint64_t min = kStoreDoesNotCount;
  for (const auto& [id, timestamp] : resolved) min = std::min(min, timestamp);
  return min;
}

Result<HttpResponse> GetMinResolvedTs(const placement::Placement& placement,
                                      ResolvedTsCollector& collector, const std::string& scope) {
  const bool is_cluster = scope.empty() || scope == "cluster";
  std::vector<StoreId> ids;
  if (is_cluster) {
    for (const placement::StoreStatus& store : placement.Stores()) ids.push_back(store.info.id);
  } else {
    for (const std::string_view text : SplitAt(scope, ',')) {
      RUTILE_ASSIGN_OR_RETURN(const std::uint64_t id, ParseUnsignedParam("a store id", text));
      ids.emplace_back(id);
    }
  }
  const ResolvedByStore resolved = collector.Collect(ids);
  std::uint64_t min = MinResolvedTs(resolved);
  // Some callers use the cluster's value without checking for the placeholder.
  if (is_cluster && min == kStoreDoesNotCount) min = 0;
  return HttpResponse{.body = PdMinResolvedTs(min, scope.empty() ? nullptr : &resolved)};
}

}  // namespace

void AddPdResolvedTsRoutes(PdApi& api, node::Node& node) {
  const auto collector = std::make_shared<ResolvedTsCollector>(node, api.options().connect);
  api.Get(
      "min-resolved-ts",
      [&node, collector](const HttpRequest& request) {
        return GetMinResolvedTs(node.placement(), *collector, request.Param("scope").value_or(""));
      },
      RouteCost::kBlocking);
  api.Get(
      "min-resolved-ts/{}",
      [collector](const HttpRequest& request) -> Result<HttpResponse> {
        RUTILE_ASSIGN_OR_RETURN(const std::uint64_t id,
                                ParseUnsignedParam("the store id", request.captures[0]));
        const std::uint64_t resolved = MinResolvedTs(collector->Collect({StoreId(id)}));
        return HttpResponse{.body = PdMinResolvedTs(resolved, nullptr)};
      },
      RouteCost::kBlocking);
}

}  // namespace rutile::rpc
