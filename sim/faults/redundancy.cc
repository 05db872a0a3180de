#include "sim/faults/redundancy.h"

#include <algorithm>
#include <functional>
#include <string>
#include <utility>

#include "codec/keys.h"
#include "codec/raw_history_keys.h"
#include "engine/range_guard.h"
#include "placement/cluster/replacement.h"
#include "store/apply/applied_position.h"
#include "store/repair/user_data.h"
#include "store/store.h"

namespace rutile::sim {
namespace {

constexpr Duration kLastCopyPollInterval = Seconds(10);

// Returns `region` after each learner on a `lost` store has replaced a surviving voter. That change
// may already be in a log, where it takes effect before any descriptor shows it.
store::Region AfterWorstPromotions(store::Region region, const std::set<StoreId>& lost) {
  for (store::Peer& learner : region.peers) {
    if (learner.role != store::PeerRole::kLearner || !lost.contains(learner.store)) continue;
    const auto voter = std::ranges::find_if(region.peers, [&](const store::Peer& peer) {
      return peer.role == store::PeerRole::kVoter && !lost.contains(peer.store);
    });
    if (voter != region.peers.end()) std::swap(learner.role, voter->role);
  }
  return region;
}

std::vector<store::DataRange> PartsIn(const std::vector<store::DataRange>& data,
                                      const std::vector<engine::UnreadableRange>& ranges) {
  std::vector<store::DataRange> parts;
  for (const store::DataRange& one : data) {
    for (const engine::UnreadableRange& range : ranges) {
      const KeyRange part = KeyRange{one.begin, one.end}.Intersect({range.begin, range.end});
      if (one.family != range.family || part.empty()) continue;
      parts.push_back({one.family, part.lower, part.upper});
    }
  }
  return parts;
}

// Returns what apply may give up if it cannot read `key`. A raw key's history has its old values.
std::vector<engine::UnreadableRange> DependentsOf(engine::ColumnFamily family,
                                                  std::string_view key) {
  std::vector<engine::UnreadableRange> ranges = {
      {family, std::string(key), std::string(key) + '\0'}};
  if (family == engine::ColumnFamily::kDefault && key.starts_with(codec::kDataPrefix)) {
    const std::string user_key(codec::UserKey(key));
    ranges.push_back({engine::ColumnFamily::kWrite, codec::RawHistoryStartKey(user_key),
                      codec::RawHistoryEndKey(user_key + '\0')});
  }
  return ranges;
}

}  // namespace

Redundancy::Redundancy(World& world, Cluster& cluster) : world_(world), cluster_(cluster) {
  cluster_.AddWriteObserver(
      [this](std::size_t, const engine::WriteBatch& batch) { OnWrite(batch); });
}

void Redundancy::OnWrite(const engine::WriteBatch& batch) {
  for (const engine::WriteBatch::Change& change : batch.changes()) {
    if (change.family != engine::ColumnFamily::kMeta ||
        change.kind != engine::WriteBatch::Kind::kPut ||
        codec::RegionOfDescriptorKey(change.key).IsZero()) {
      continue;
    }
    store::Region region = store::DecodeRegion(change.value).value();
    store::Region& known = regions_[region.id];
    if (region.epoch.conf_version >= known.epoch.conf_version) known = std::move(region);
  }
}

bool Redundancy::SurvivesLossOf(const std::set<std::size_t>& nodes) const {
  std::set<StoreId> lost, live;
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    (nodes.contains(i) ? lost : live).insert(cluster_.store(i));
  }
  std::vector<store::Region> regions;
  regions.reserve(regions_.size());
  for (const auto& [id, region] : regions_) regions.push_back(AfterWorstPromotions(region, lost));
  return placement::CheckMajoritiesWithout(regions, lost, live).ok();
}

// A replica has a copy of its readable keys if it can catch up without a snapshot.
bool Redundancy::HasCopyOfEachKey(const Replicas& replicas) const {
  const store::ReplicaStatus* newest = &replicas.begin()->second;
  Index compacted;
  for (const auto& [node, replica] : replicas) {
    compacted = std::max(compacted, replica.base);
    if (replica.applied > newest->applied) newest = &replica;
  }
  std::vector<std::vector<engine::UnreadableRange>> unreadable;
  bool has_voter = false;
  for (const auto& [node, replica] : replicas) {
    const store::Peer* peer = newest->region.FindPeer(replica.self);
    if (peer == nullptr || replica.committed < compacted) continue;
    has_voter = has_voter || peer->role != store::PeerRole::kLearner;
    if (cluster_.is_up(node)) unreadable.push_back(cluster_.UnreadableRanges(node));
  }
  if (!has_voter || unreadable.empty()) return false;
  std::vector<store::DataRange> missing = store::UserDataOf(newest->region);
  for (const std::vector<engine::UnreadableRange>& ranges : unreadable)
    missing = PartsIn(missing, ranges);
  return missing.empty();
}

void Redundancy::UpdateLostRanges() {
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    if (cluster_.is_up(i)) lost_[i] = cluster_.node(i)->engine().LostRanges();
  }
}

bool Redundancy::LacksKeyTwice() {
  UpdateLostRanges();
  for (const auto& [node, lost] : lost_) {
    if (!lost.empty() && expendable_.size() > expendable_.count(node)) return true;
    const auto unreadable = cluster_.is_up(node) ? cluster_.UnreadableRanges(node) : lost;
    for (const auto& [other, also_lost] : lost_) {
      if (other != node && !engine::Partition(unreadable, also_lost).inside.empty()) return true;
    }
  }
  return false;
}

bool Redundancy::MustKeep(std::size_t node, engine::ColumnFamily family, std::string_view key) {
  const std::vector<engine::UnreadableRange> wanted = DependentsOf(family, key);
  UpdateLostRanges();
  // A loss cannot be undone. After a second one, the last copy could be lost as well.
  for (const auto& [other, lost] : lost_) {
    if (other != node && !engine::Partition(wanted, lost).inside.empty()) return true;
  }
  const auto is_last_copy = [&](const auto& range) { return IsLastCopy(node, range); };
  if (protects_last_copies_ && std::ranges::any_of(wanted, is_last_copy)) return true;
  lost_[node].insert(lost_[node].end(), wanted.begin(), wanted.end());
  return false;
}

bool Redundancy::IsLastCopy(std::size_t node, const engine::UnreadableRange& wanted) const {
  const store::Region* region = nullptr;
  for (const auto& [id, one] : regions_) {
    const bool has_key =
        id >= store::kFirstUserRegion && !PartsIn(store::UserDataOf(one), {wanted}).empty();
    if (has_key && (region == nullptr || one.epoch.version > region->epoch.version)) region = &one;
  }
  if (region == nullptr || !cluster_.is_up(node)) return true;
  const auto applied_on = [&](std::size_t i) {
    return store::ReadApplied(cluster_.node(i)->engine(), region->id)
        .value()
        .value_or(LogId())
        .index;
  };
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    if (i == node || expendable_.contains(i) || !cluster_.is_up(i)) continue;
    const bool is_current = region->PeerOn(cluster_.store(i)) != nullptr &&
                            !applied_on(node).IsZero() && applied_on(i) >= applied_on(node);
    if (is_current && engine::Partition({wanted}, cluster_.UnreadableRanges(i)).inside.empty())
      return false;
  }
  return true;
}

void Redundancy::LimitLosses(std::set<std::size_t> expendable) {
  expendable_ = std::move(expendable);
  cluster_.RestoreSstsForApply(std::bind_front(&Redundancy::MustKeep, this));
  cluster_.KeepDamagedLogsIf(std::bind_front(&Redundancy::LacksKeyTwice, this));
}

void Redundancy::ProtectLastCopies(std::set<std::size_t> expendable) {
  protects_last_copies_ = true;
  // Apply gives up a key that it cannot read, so a later poll would be too late.
  LimitLosses(std::move(expendable));
  PollCopies();
}

void Redundancy::PollCopies() {
  const std::set<RegionId> before = std::exchange(endangered_, {});
  for (const auto& [id, replicas] : std::exchange(polled_, {})) {
    if (HasCopyOfEachKey(replicas)) continue;
    endangered_.insert(id);
    if (!before.contains(id)) continue;
    for (const auto& [node, replica] : replicas) cluster_.RestoreSsts(node);
  }
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    if (!cluster_.is_up(i)) continue;
    cluster_.node(i)->store().CollectStatus([this, i](const auto& replicas) {
      for (const store::ReplicaStatus& replica : replicas) {
        const store::Region& region = replica.region;
        if (region.id < store::kFirstUserRegion || region.IsUninitialized()) continue;
        polled_[region.id][i] = replica;
      }
    });
  }
  world_.After(kLastCopyPollInterval, [this] { PollCopies(); });
}

}  // namespace rutile::sim
