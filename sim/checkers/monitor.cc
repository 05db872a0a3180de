#include "sim/checkers/monitor.h"

#include <fmt/core.h>

#include <algorithm>
#include <bit>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "codec/crc64.h"
#include "codec/keys.h"
#include "engine/kv_engine.h"
#include "env/disk_wait.h"
#include "kv/changes/raw_history.h"
#include "kv/consistency/shared_data.h"
#include "kv/gc/safe_point.h"
#include "store/apply/apply_queue.h"
#include "store/region/region.h"
#include "store/store.h"

namespace rutile::sim {
namespace {

// The number of key-value pairs that may be hashed per applied index, on average.
constexpr std::uint64_t kCheapPairs = 16;

// Returns the descriptors of all groups that have data in `snapshot`.
std::vector<store::Region> RegionsOf(const engine::Snapshot& snapshot) {
  std::vector<store::Region> regions;
  const auto iterator =
      snapshot.NewIterator(engine::ColumnFamily::kMeta,
                           {.lower = codec::RegionKeysBegin(), .upper = codec::RegionKeysEnd()});
  for (iterator->Seek(codec::RegionKeysBegin()); iterator->Valid(); iterator->Next()) {
    if (codec::RegionOfDescriptorKey(iterator->key()) == RegionId()) continue;
    auto region = store::DecodeRegion(iterator->value());
    if (region.ok()) regions.push_back(std::move(region).value());
  }
  return regions;
}

bool IsUserRegion(const store::Region& region) { return region.id >= store::kFirstUserRegion; }

// Returns the regions that hold user keys, sorted by start key.
std::vector<store::Region> SortedUserRegions(std::vector<store::Region> regions) {
  std::erase_if(regions, [](const store::Region& region) { return !IsUserRegion(region); });
  std::ranges::sort(regions, {}, &store::Region::start_key);
  return regions;
}

// Describes a gap or overlap in `regions`. Returns an empty string if they cover each key once.
std::string FindCoverageGap(std::vector<store::Region> regions) {
  std::string covered;
  for (const store::Region& region : SortedUserRegions(std::move(regions))) {
    if (region.start_key != covered) {
      return "there is a gap or an overlap before " + ToString(region);
    }
    covered = region.end_key;
  }
  return covered.empty() ? "" : "no region covers the end of the key space";
}

// Hashes a group's replicated data and adds the number of hashed pairs to `*pairs`. Returns nullopt
// if some of the data is damaged on disk.
std::optional<std::uint64_t> HashOf(const engine::Snapshot& snapshot, const store::Region& region,
                                    std::uint64_t* pairs) {
  const bool is_placement = !IsUserRegion(region);
  const engine::Bounds data = store::BoundsOf(region);
  const std::string begin = is_placement ? codec::PlacementKeysBegin() : data.lower;
  const std::string end = is_placement ? codec::PlacementKeysEnd() : data.upper;
  using engine::ColumnFamily;
  const std::vector<ColumnFamily> families =
      is_placement ? std::vector{ColumnFamily::kMeta}
                   : std::vector{ColumnFamily::kDefault, ColumnFamily::kLock, ColumnFamily::kWrite};
  std::uint64_t hash = 0;
  const auto safe_point = kv::SafePointOf({.snapshot = snapshot, .region = region});
  kv::SharedRecords records(safe_point.ok() ? safe_point.value() : mvcc::Timestamp());
  for (const ColumnFamily family : families) {
    const auto iterator = snapshot.NewIterator(family, {.lower = begin, .upper = end});
    for (iterator->Seek(begin); iterator->Valid(); iterator->Next()) {
      if (family == ColumnFamily::kWrite && !records.Has(iterator->key(), iterator->value()))
        continue;
      hash = codec::Crc64(iterator->key(), hash) * 31;
      hash = codec::Crc64(iterator->value(), hash) * 31;
      ++*pairs;
    }
    if (!iterator->status().ok()) return std::nullopt;
    hash = hash * 31 + 1;
  }
  if (is_placement) return hash;
  // The history metadata is left out, because an ingestion writes it ahead of the applied index.
  const auto history = snapshot.NewIterator(
      ColumnFamily::kWrite, kv::RawHistoryBounds({region.start_key, region.end_key}));
  for (history->Seek(""); history->Valid(); history->Next()) {
    hash = codec::Crc64(history->key(), hash) * 31;
    hash = codec::Crc64(history->value(), hash) * 31;
    ++*pairs;
  }
  if (!history->status().ok()) return std::nullopt;
  return hash;
}

std::optional<LogId> AppliedOf(const engine::Snapshot& snapshot, RegionId group) {
  const auto stored = snapshot.Get(engine::ColumnFamily::kMeta, codec::AppliedKey(group));
  if (!stored.ok() || !stored.value()) return std::nullopt;
  const auto applied = store::DecodeApplied(*stored.value());
  return applied.ok() ? std::optional(applied.value()) : std::nullopt;
}

// Returns whether the region has several voters, none of them on a `lost` node.
bool CanRepair(const store::Region& region, const std::set<std::size_t>& lost) {
  std::size_t voters = 0;
  for (const store::Peer& peer : region.peers) {
    if (peer.role == store::PeerRole::kLearner) continue;
    if (lost.contains(peer.store.value() - 1)) return false;
    ++voters;
  }
  return voters > 1;
}

}  // namespace

Monitor::Monitor(World& world, Cluster& cluster, Duration interval, Duration notice)
    : world_(world), cluster_(cluster), interval_(interval), notice_(notice) {
  cluster_.AddWriteObserver([this](std::size_t node, const engine::WriteBatch& batch) {
    const mvcc::Timestamp max_read_ts = cluster_.is_up(node)
                                            ? cluster_.node(node)->txn().concurrency().max_ts()
                                            : mvcc::Timestamp();
    if (const auto violation = merge_.OnWrite(cluster_.store(node), batch, max_read_ts))
      ReportProblem(*violation);
  });
}

void Monitor::Start() {
  world_.After(interval_, [this] {
    Poll();
    Start();
  });
}

void Monitor::MarkLost(std::size_t node) {
  lost_.insert(node);
  leaders_.clear();
  states_.clear();
}

void Monitor::Poll() {
  ++polls_;
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    if (cluster_.is_up(i))
      notice_.RecordSafePoint(*cluster_.node(i)->placement().View(), world_.Now());
  }
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    if (!cluster_.is_up(i) || lost_.contains(i)) continue;
    CheckEngine(i);
    if (cluster_.node(i)->consistency_checker().totals().differences > 0) {
      ReportProblem(fmt::format(
          "SM: the consistency check on node {} has found replicas that differ", i + 1));
    }
    if (!checks_raft_) continue;
    cluster_.node(i)->store().CollectStatus(
        [this, i, poll = polls_,
         boot = cluster_.machine(i).boots()](const std::vector<store::ReplicaStatus>& replicas) {
          // Responses can arrive out of order, because each waits for every replica that existed at
          // the request, including one that is being destroyed.
          std::uint64_t& newest = last_answered_poll_[i];
          if (poll < newest) return;
          newest = poll;
          for (const store::ReplicaStatus& status : replicas) OnStatus(i, boot, status);
        });
  }
}

void Monitor::CheckReplicaState(std::size_t node, RegionId group) {
  // A region executor calls this, but the reads are not the node's own.
  struct Unrestricted final : DiskPolicy {
    Unrestricted() : DiskPolicy(Mode::kAllow) {}
  };
  const Unrestricted policy;
  if (!cluster_.is_up(node)) return;
  const auto snapshot = cluster_.node(node)->engine().GetSnapshot();
  const auto stored = snapshot->Get(engine::ColumnFamily::kMeta, codec::RegionKey(group));
  if (!stored.ok() || !stored.value()) return;
  const auto region = store::DecodeRegion(*stored.value());
  if (!region.ok()) return;
  CompareState(node, region.value(), *snapshot);
  CheckMerge(node, region.value());
}

void Monitor::CheckMerge(std::size_t node, const store::Region& region) {
  if (const auto violation = merge_.OnStoredRegion(cluster_.store(node), region))
    ReportProblem(*violation);
  if (region.merges == 0) return;
  const kv::TxnKv& txn = cluster_.node(node)->txn();
  const auto lease = cluster_.node(node)->store().GetLeaseState(region.id);
  if (!lease || !lease->is_leader || !txn.max_timestamp_sync().IsSynced(*lease)) return;
  if (const auto violation = merge_.OnMaxTsSynced(*lease->region, txn.concurrency().max_ts()))
    ReportProblem(*violation);
}

void Monitor::CheckEngine(std::size_t node) {
  const auto snapshot = cluster_.node(node)->engine().GetSnapshot();
  const std::vector<store::Region> regions = RegionsOf(*snapshot);
  std::erase_if(applied_, [&](const auto& one) {
    return one.first.second == node &&
           std::ranges::find(regions, one.first.first, &store::Region::id) == regions.end();
  });
  for (const store::Region& region : regions) {
    CompareState(node, region, *snapshot);
    if (!IsUserRegion(region)) continue;
    CheckMerge(node, region);
    const auto safe_point = kv::SafePointOf({.snapshot = *snapshot, .region = region});
    if (!safe_point.ok()) continue;  // Other checks detect damage.
    if (const auto violation = notice_.Check(safe_point.value(), world_.Now())) {
      ReportProblem(fmt::format("node {}: {}", node + 1, *violation));
    }
  }
  const std::vector<store::Region> in_order = SortedUserRegions(regions);
  for (std::size_t i = 1; i < in_order.size(); ++i) {
    const store::Region& before = in_order[i - 1];
    if (!before.end_key.empty() && before.end_key <= in_order[i].start_key) continue;
    ReportProblem(fmt::format("R1: node {} has overlapping regions {} and {}", node + 1,
                              ToString(before), ToString(in_order[i])));
  }
}

void Monitor::CompareState(std::size_t node, const store::Region& region,
                           const engine::Snapshot& snapshot, bool always) {
  const RegionId group = region.id;
  // A removed peer keeps its old state until it is destroyed.
  if (region.PeerOn(cluster_.store(node)) == nullptr) return;
  // While a snapshot is being installed, the engine holds parts of two states and serves no reads.
  const auto lease = cluster_.node(node)->store().GetLeaseState(group);
  if (lease && !lease->has_consistent_data) return;
  const std::optional<LogId> applied = AppliedOf(snapshot, group);
  if (!applied) {
    applied_.erase({group, node});  // The node has no replica of the group, or no longer has one.
    return;
  }
  LogId& before = applied_[{group, node}];
  if (before == *applied && !always) return;
  before = *applied;
  // Hashing a large state at every index would take most of a run's time. The stride is shared, so
  // all nodes are sampled at the same indexes.
  std::uint64_t& stride = strides_[group];
  if (!always && stride > 1 && applied->index.value() % stride != 0) return;
  std::uint64_t pairs = 0;
  const std::optional<std::uint64_t> hash = HashOf(snapshot, region, &pairs);
  if (!hash) return;
  const Applied now{.term = applied->term, .hash = *hash};
  stride = std::bit_floor(std::max<std::uint64_t>(pairs / kCheapPairs, 1));
  const auto [seen, is_new] = states_.try_emplace({group, applied->index}, now);
  if (is_new) return;
  if (seen->second.term != now.term) {
    ReportProblem(fmt::format(
        "SM: group {}: at index {} entries of terms {} and {} were applied; node {} has the latter",
        ToString(group), ToString(applied->index), ToString(seen->second.term), ToString(now.term),
        node + 1));
  } else if (seen->second.hash != now.hash) {
    ReportProblem(
        fmt::format("SM: group {}: after applying {}, the state of node {} differs from that of "
                    "another replica",
                    ToString(group), ToString(*applied), node + 1));
  }
}

void Monitor::OnStatus(std::size_t node, std::uint64_t boot, const store::ReplicaStatus& status) {
  const RegionId group = status.region.id;
  const auto replica = [&] { return fmt::format("node {} group {}", node + 1, ToString(group)); };
  if (!status.poisoned.empty() && !poisoned_.contains(status.self)) {
    ReportProblem(replica() + " is poisoned: " + status.poisoned);
  }
  if (status.role == raft::Role::kLeader) {
    const auto [leader, is_new] = leaders_.try_emplace({group, status.term}, status.self);
    if (!is_new && leader->second != status.self) {
      ReportProblem(replica() + ": peers " + ToString(leader->second) + " and " +
                    ToString(status.self) + " both lead in term " + ToString(status.term));
    }
  }
  if (status.applied > status.committed || status.committed > status.last) {
    ReportProblem(replica() + ": applied " + ToString(status.applied) + ", committed " +
                  ToString(status.committed) + ", last " + ToString(status.last));
  }
  auto& [known_boot, committed] = committed_[{group, status.self}];
  // A replica that is being rebuilt starts out empty, and may then get an old snapshot.
  const bool is_rebuilt = status.region.IsUninitialized() || status.impaired_until;
  if (known_boot == boot && status.committed < committed && !is_rebuilt) {
    ReportProblem(replica() + ": committed went back from " + ToString(committed) + " to " +
                  ToString(status.committed));
  }
  known_boot = boot;
  committed = status.committed;
}

std::map<RegionId, store::Region> Monitor::NewestDescriptors() const {
  std::map<RegionId, store::Region> newest;
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    if (!cluster_.is_up(i)) continue;
    for (store::Region& region : RegionsOf(*cluster_.node(i)->engine().GetSnapshot())) {
      const auto [known, is_new] = newest.try_emplace(region.id, region);
      const store::RegionEpoch &epoch = region.epoch, &before = known->second.epoch;
      const bool is_later = std::pair(epoch.version, epoch.conf_version) >
                            std::pair(before.version, before.conf_version);
      if (is_later) known->second = std::move(region);
    }
  }
  return newest;
}

bool Monitor::MembersAgree(const store::Region& region, const std::set<std::size_t>& lost,
                           bool can_repair) {
  const RegionId group = region.id;
  const auto not_yet = [&](const std::string& why) {
    divergence_ = "group " + ToString(group) + ": " + why;
    return false;
  };
  if (region.pending_merge)
    return not_yet("the merge is neither committed nor rolled back: " + ToString(region));
  if (region.joint) return not_yet("still in a joint configuration: " + ToString(region));
  std::optional<LogId> first;
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    const std::string name = fmt::format("node {}", i + 1);
    if (!cluster_.is_up(i)) {
      if (lost.contains(i)) continue;
      return not_yet(name + " is down");
    }
    const auto applied = applied_.find({group, i});
    const auto lease = cluster_.node(i)->store().GetLeaseState(group);
    const store::Peer* peer = region.PeerOn(cluster_.store(i));
    if (peer == nullptr) {
      if (applied == applied_.end() && !lease) continue;
      return not_yet(name + " still has a replica, which is not a member of " + ToString(region));
    }
    if (!lease || lease->self != peer->id) {
      return not_yet(name + " lacks peer " + ToString(peer->id) + " of " + ToString(region));
    }
    if (applied == applied_.end()) return not_yet(name + " has applied nothing");
    // Without enough other replicas, a damaged one has to wait for them and may be unable to apply
    // anything.
    const bool is_damaged = cluster_.unrepaired_damage(i) > 0;
    if (is_damaged && !can_repair) continue;
    if (is_damaged) return not_yet(name + " has damaged data");
    if (!lease->has_consistent_data) return not_yet(name + " is replacing its data");
    if (!first) first = applied->second;
    if (applied->second != *first) {
      return not_yet(name + " is at " + ToString(applied->second) + ", others at " +
                     ToString(*first));
    }
  }
  return true;
}

void Monitor::CheckOrphanedData(std::size_t node, const engine::Snapshot& snapshot) {
  const std::vector<store::Region> regions = SortedUserRegions(RegionsOf(snapshot));
  using engine::ColumnFamily;
  for (const ColumnFamily family :
       {ColumnFamily::kDefault, ColumnFamily::kLock, ColumnFamily::kWrite}) {
    const auto iterator = snapshot.NewIterator(family, {});
    for (iterator->Seek(""); iterator->Valid(); iterator->Next()) {
      const Result<kv::RawHistoryKeyParts> history = kv::SplitRawHistoryKey(iterator->key());
      const std::string_view key =
          history.ok() ? std::string_view(history.value().key) : codec::UserKey(iterator->key());
      const auto after = std::ranges::upper_bound(regions, key, {}, &store::Region::start_key);
      if (after != regions.begin() && std::prev(after)->Contains(key)) continue;
      return ReportProblem(
          fmt::format("node {} has data that belongs to none of its regions", node + 1));
    }
  }
}

bool Monitor::HasConverged(const std::set<std::size_t>& lost) {
  Poll();
  const std::map<RegionId, store::Region> newest = NewestDescriptors();
  const bool can_repair =
      std::ranges::all_of(newest, [&](const auto& one) { return CanRepair(one.second, lost); });
  std::vector<store::Region> all;
  for (const auto& [id, region] : newest) {
    if (!MembersAgree(region, lost, can_repair)) return false;
    all.push_back(region);
  }
  divergence_ = FindCoverageGap(std::move(all));
  if (!divergence_.empty()) return false;
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    if (lost.contains(i) && !cluster_.is_up(i)) continue;
    const auto snapshot = cluster_.node(i)->engine().GetSnapshot();
    for (const store::Region& region : RegionsOf(*snapshot)) {
      CompareState(i, region, *snapshot, /*always=*/true);
    }
    CheckOrphanedData(i, *snapshot);
  }
  return true;
}

std::string Monitor::DescribeLeaderless() const {
  std::string text;
  std::vector<store::Region> all;
  for (const auto& [id, region] : NewestDescriptors()) {
    all.push_back(region);
    bool has_leader = false;
    std::string held;
    for (std::size_t i = 0; i < cluster_.size(); ++i) {
      const auto lease =
          cluster_.is_up(i) ? cluster_.node(i)->store().GetLeaseState(id) : std::nullopt;
      if (!lease) continue;
      has_leader = has_leader || lease->is_leader;
      held += fmt::format(" {}/{}@{}{}", ToString(lease->self), i + 1, ToString(lease->term),
                          lease->has_consistent_data ? "" : " (inconsistent data)");
    }
    if (!has_leader) text += "; no leader for " + ToString(region) + ", replicas:" + held;
  }
  const std::string gap = FindCoverageGap(std::move(all));
  return gap.empty() ? text : text + "; " + gap;
}

std::string Monitor::Describe() const {
  std::string text = divergence_;
  for (const auto& [where, applied] : applied_) {
    text += fmt::format("{}{} on node {} at {}{}", text.empty() ? "group " : ", group ",
                        ToString(where.first), where.second + 1, ToString(applied),
                        cluster_.is_up(where.second) ? "" : " (down)");
  }
  return text;
}

void Monitor::ReportProblem(const std::string& what) {
  if (problems_.size() < 20) {
    problems_.push_back("at " + std::to_string(ToSeconds(world_.Now())) + " s: " + what);
  }
}

}  // namespace rutile::sim
