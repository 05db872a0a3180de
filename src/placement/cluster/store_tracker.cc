#include "placement/cluster/store_tracker.h"

#include <fmt/core.h>

#include <memory>
#include <utility>

#include "base/text.h"
#include "codec/reserved_keys.h"
#include "raft/quorum.h"
#include "store/admin/membership.h"

namespace rutile::placement {
namespace {

// After a longer gap between its heartbeats, a store may have missed region reports.
constexpr Duration kMaxHeartbeatGap = Seconds(3);
// A store sends a heartbeat with every region report. If its reports continue for this long without
// one, it was downgraded to a release that has no store heartbeats.
constexpr Duration kMaxHeartbeatLag = Seconds(5);

}  // namespace

std::optional<Labels> StoreStatus::ConfiguredLabels() const {
  if (heartbeat.store.IsZero() || heartbeat_age > kMaxHeartbeatGap) return std::nullopt;
  return heartbeat.labels;
}

std::string StoreStatus::RutileVersion() const {
  const ProcessInfo& process = heartbeat.process_info;
  if (!process.version.empty()) return process.version;
  // A current build sends health reports, and has no process info until it has opened its ports.
  const bool is_starting = heartbeat.abilities.reports_health && process.started_ms == 0;
  return heartbeat_age && !is_starting ? kOlderRutileVersion : "";
}

std::string VersionAgreement::ExplainBelow(std::uint64_t needed) const {
  if (is_on_hold) {
    return fmt::format(
        "the cluster is held at version {}, and this needs version {}: run `rutile "
        "upgrade finalize`",
        version, needed);
  }
  return fmt::format("the cluster is held at version {} by node {}, and this needs version {}",
                     version, held_by, needed) +
         (is_known ? ": upgrade that node and run it without --cluster-version"
                   : ": that node has not sent a heartbeat yet; start it, or run `rutile recover " +
                         held_by + "` if it is permanently lost");
}

bool StoreTracker::OnStoreHeartbeat(const StoreHeartbeat& heartbeat, Instant now) {
  if (heartbeat.has_transactional_keys) has_transactional_keys_ = true;
  MutexLock lock(mutex_);
  const LastHeartbeat previous =
      std::exchange(heartbeats_[heartbeat.store], {.heartbeat = heartbeat, .at = now});
  return previous.heartbeat.process != heartbeat.process || now - previous.at > kMaxHeartbeatGap;
}

void StoreTracker::OnRegionReport(const StoreInfo& sender, Instant now) {
  MutexLock lock(mutex_);
  reports_[sender.id] = {.sender = sender, .at = now};
  excluded_.erase(sender.id);
}

std::vector<StoreStatus> StoreTracker::Stores(bool with_tombstones) const {
  const std::shared_ptr<const State> state = group_.View();
  std::vector<StoreInfo> stores = membership_.ListStores(*state, with_tombstones);
  const Instant now = clock_.Now();
  std::vector<StoreStatus> all;
  all.reserve(stores.size());
  MutexLock lock(mutex_);
  for (StoreInfo& info : stores) {
    const StoreId id = info.id;
    StoreStatus status{.info = std::move(info),
                       .state = state->StateOf(id),
                       .clock_skew = clock_sync_.SkewOf(id, now)};
    if (const auto last = reports_.find(id); last != reports_.end()) {
      status.heartbeat_age = now - last->second.at;
    }
    if (const auto last = heartbeats_.find(id); last != heartbeats_.end()) {
      status.heartbeat = last->second.heartbeat;
    }
    // The record may be newer than an old heartbeat, and older than a recent one.
    StoreLabels labels = state->LabelsOf(id);
    if (!state->store_labels.contains(id) || status.ConfiguredLabels()) {
      labels.Configure(status.heartbeat.labels);
    }
    status.labels = std::move(labels.effective);
    all.push_back(std::move(status));
  }
  return all;
}

std::vector<StoreInfo> StoreTracker::Reporters() const {
  std::vector<StoreInfo> all;
  MutexLock lock(mutex_);
  all.reserve(reports_.size());
  for (const auto& [id, report] : reports_) all.push_back(report.sender);
  return all;
}

std::size_t StoreTracker::CountReporters() const {
  MutexLock lock(mutex_);
  return reports_.size();
}

bool StoreTracker::HearsFromRegion(const Route& route) const {
  const Instant now = clock_.Now();
  std::set<PeerId> heard;
  MutexLock lock(mutex_);
  for (const store::Peer& peer : route.region.peers) {
    const auto last = reports_.find(peer.store);
    if (peer.store == membership_.self().id ||
        (last != reports_.end() && now - last->second.at <= kMaxHeartbeatGap)) {
      heard.insert(peer.id);
    }
  }
  const auto is_heard = [&heard](PeerId peer) -> std::uint64_t { return heard.count(peer); };
  return route.leader && heard.contains(route.leader->id) &&
         raft::QuorumReached(store::ConfigurationOf(route.region), is_heard) != 0;
}

VersionAgreement StoreTracker::AgreedVersion() const {
  const std::shared_ptr<const State> state = group_.View();
  std::set<StoreId> stores;
  for (const auto& [store, info] : state->stores) stores.insert(store);
  VersionAgreement agreed{.version = cluster_version::kNewest};
  MutexLock lock(mutex_);
  for (const auto& [store, report] : reports_) stores.insert(store);
  for (const StoreId store : excluded_) stores.erase(store);
  std::erase_if(stores, [&](StoreId id) { return state->StateOf(id) == StoreState::kTombstone; });
  for (const StoreId store : stores) {
    const auto report = reports_.find(store);
    const auto last = heartbeats_.find(store);
    const bool has_reported = report != reports_.end();
    const bool has_heartbeat =
        last != heartbeats_.end() &&
        (!has_reported || report->second.at - last->second.at <= kMaxHeartbeatLag);
    const std::uint64_t version =
        has_heartbeat ? last->second.heartbeat.cluster_version : cluster_version::kFirst;
    if (version >= agreed.version) continue;
    const std::optional<Member> node = membership_.FindNode(store);
    agreed = {.version = version,
              .held_by = node ? node->name : ToString(store),
              .is_known = has_heartbeat || has_reported};
  }
  state->etcd.Visit(EtcdKeyRange::WithPrefix(codec::kUpgradeHoldPrefix), EtcdStore::kNewest,
                    [&](const EtcdKeyValuePtr& hold) {
                      const std::uint64_t version =
                          ParseInteger<std::uint64_t>(hold->value).value_or(state->cluster_version);
                      if (version < agreed.version) {
                        agreed.version = version;
                        agreed.is_known = agreed.is_on_hold = true;
                      }
                      return true;
                    });
  return agreed;
}

void StoreTracker::ExcludeFromAgreement(StoreId store) {
  MutexLock lock(mutex_);
  excluded_.insert(store);
}

}  // namespace rutile::placement
