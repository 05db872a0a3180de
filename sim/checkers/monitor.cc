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
#include "kv/consistency/shared_data.h"
#include "kv/gc/safe_point.h"
#include "store/apply/apply_queue.h"
#include "store/region/region.h"

namespace rutile::sim {
namespace {

constexpr std::uint64_t kCheapPairs = 16;

// Of all groups that have data there.
std::vector<store::Region> RegionsOf(const engine::Snapshot& snapshot) {
  std::vector<store::Region> regions;
  const auto iterator = snapshot.NewIterator(
      engine::Family::kMeta, {.lower = codec::RegionKeysBegin(), .upper = codec::RegionKeysEnd()});
  for (iterator->Seek(codec::RegionKeysBegin()); iterator->Valid(); iterator->Next()) {
    if (codec::RegionOfDescriptorKey(iterator->key()) == RegionId()) continue;
    auto region = store::DecodeRegion(iterator->value());
    if (region.ok()) regions.push_back(std::move(region).value());
  }
  return regions;
}

bool IsOfUsers(const store::Region& region) { return region.id >= store::kFirstUserRegion; }

// Those of users' keys, by where they begin.
std::vector<store::Region> InOrder(std::vector<store::Region> regions) {
  std::erase_if(regions, [](const store::Region& region) { return !IsOfUsers(region); });
  std::ranges::sort(regions, {}, &store::Region::start_key);
  return regions;
}

// Why these do not have each key once; empty: they do.
std::string GapIn(std::vector<store::Region> regions) {
  std::string covered;
  for (const store::Region& region : InOrder(std::move(regions))) {
    if (region.start_key != covered) {
      return "no region, or more than one, has what is before " + ToString(region);
    }
    covered = region.end_key;
  }
  return covered.empty() ? "" : "no region has the last keys";
}

// Of what a group has replicated; `*pairs`: how much that is. Nothing: the disk has damaged some.
std::optional<std::uint64_t> HashOf(const engine::Snapshot& snapshot, const store::Region& region,
                                    std::uint64_t* pairs) {
  const bool is_placement = !IsOfUsers(region);
  const engine::Bounds data = store::BoundsOf(region);
  const std::string begin = is_placement ? codec::PlacementKeysBegin() : data.lower;
  const std::string end = is_placement ? codec::PlacementKeysEnd() : data.upper;
  using engine::Family;
  const std::vector<Family> families =
      is_placement ? std::vector{Family::kMeta}
                   : std::vector{Family::kDefault, Family::kLock, Family::kWrite};
  std::uint64_t hash = 0;
  const auto safe_point = kv::SafePointOf({.snapshot = snapshot, .region = region});
  kv::SharedRecords records(safe_point.ok() ? safe_point.value() : mvcc::Timestamp());
  for (const Family family : families) {
    const auto iterator = snapshot.NewIterator(family, {.lower = begin, .upper = end});
    for (iterator->Seek(begin); iterator->Valid(); iterator->Next()) {
      if (family == Family::kWrite && !records.Has(iterator->key(), iterator->value())) continue;
      hash = codec::Crc64(iterator->key(), hash) * 31;
      hash = codec::Crc64(iterator->value(), hash) * 31;
      ++*pairs;
    }
    if (!iterator->status().ok()) return std::nullopt;
    hash = hash * 31 + 1;
  }
  return hash;
}

std::optional<LogId> AppliedOf(const engine::Snapshot& snapshot, RegionId group) {
  const auto stored = snapshot.Get(engine::Family::kMeta, codec::AppliedKey(group));
  if (!stored.ok() || !stored.value()) return std::nullopt;
  const auto applied = store::DecodeApplied(*stored.value());
  return applied.ok() ? std::optional(applied.value()) : std::nullopt;
}

}  // namespace

Monitor::Monitor(World& world, Cluster& cluster, Duration every, Duration notice)
    : world_(world), cluster_(cluster), every_(every), notice_(notice) {
  cluster_.AddWriteObserver([this](std::size_t node, const engine::WriteBatch& batch) {
    const mvcc::Timestamp read_up_to = cluster_.is_up(node)
                                           ? cluster_.node(node)->txn().concurrency().max_ts()
                                           : mvcc::Timestamp();
    if (const auto wrong = merge_.OnWrite(cluster_.store(node), batch, read_up_to)) Problem(*wrong);
  });
}

void Monitor::Start() {
  world_.After(every_, [this] {
    Look();
    Start();
  });
}

void Monitor::Lose(std::size_t node) {
  lost_.insert(node);
  leaders_.clear();
  states_.clear();
}

void Monitor::Look() {
  ++looks_;
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    if (cluster_.is_up(i)) notice_.Hear(*cluster_.node(i)->placement().View(), world_.Now());
  }
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    if (!cluster_.is_up(i) || lost_.contains(i)) continue;
    LookAtEngine(i);
    if (cluster_.node(i)->comparison().totals().differences > 0) {
      Problem(fmt::format("SM: node {} has found replicas to differ", i + 1));
    }
    cluster_.node(i)->store().CollectStatus(
        [this, i, look = looks_,
         boot = cluster_.machine(i).boots()](const std::vector<store::ReplicaStatus>& replicas) {
          // The answer waits for every replica that was there, one that is being destroyed
          // included.
          std::uint64_t& newest = answered_[i];
          if (look < newest) return;
          newest = look;
          for (const store::ReplicaStatus& status : replicas) OnStatus(i, boot, status);
        });
  }
}

void Monitor::LookAtState(std::size_t node, RegionId group) {
  if (!cluster_.is_up(node)) return;
  const auto snapshot = cluster_.node(node)->engine().GetSnapshot();
  const auto stored = snapshot->Get(engine::Family::kMeta, codec::RegionKey(group));
  if (!stored.ok() || !stored.value()) return;
  const auto region = store::DecodeRegion(*stored.value());
  if (!region.ok()) return;
  Compare(node, region.value(), *snapshot);
  LookAtMerge(node, region.value());
}

void Monitor::LookAtMerge(std::size_t node, const store::Region& region) {
  if (const auto wrong = merge_.OnHeld(cluster_.store(node), region)) Problem(*wrong);
  if (region.merges == 0) return;
  const kv::TxnKv& txn = cluster_.node(node)->txn();
  const auto gate = cluster_.node(node)->store().Gate(region.id);
  if (!gate || !gate->is_leader || !txn.max_timestamp_sync().IsCovered(*gate)) return;
  if (const auto wrong = merge_.OnChoosing(*gate->region, txn.concurrency().max_ts()))
    Problem(*wrong);
}

void Monitor::LookAtEngine(std::size_t node) {
  const auto snapshot = cluster_.node(node)->engine().GetSnapshot();
  const std::vector<store::Region> regions = RegionsOf(*snapshot);
  std::erase_if(applied_, [&](const auto& one) {
    return one.first.second == node &&
           std::ranges::find(regions, one.first.first, &store::Region::id) == regions.end();
  });
  for (const store::Region& region : regions) {
    Compare(node, region, *snapshot);
    if (!IsOfUsers(region)) continue;
    LookAtMerge(node, region);
    const auto safe_point = kv::SafePointOf({.snapshot = *snapshot, .region = region});
    if (!safe_point.ok()) continue;  // Damage is others' to notice.
    if (const auto wrong = notice_.Judge(safe_point.value(), world_.Now())) {
      Problem(fmt::format("node {}: {}", node + 1, *wrong));
    }
  }
  const std::vector<store::Region> in_order = InOrder(regions);
  for (std::size_t i = 1; i < in_order.size(); ++i) {
    const store::Region& before = in_order[i - 1];
    if (!before.end_key.empty() && before.end_key <= in_order[i].start_key) continue;
    Problem(fmt::format("R1: node {} has keys that are both of {} and of {}", node + 1,
                        ToString(before), ToString(in_order[i])));
  }
}

void Monitor::Compare(std::size_t node, const store::Region& region,
                      const engine::Snapshot& snapshot, bool always) {
  const RegionId group = region.id;
  // Who was removed keeps what it had, and goes.
  if (region.PeerOn(cluster_.store(node)) == nullptr) return;
  // Nobody reads while a snapshot is installed: the engine holds parts of two states.
  const auto gate = cluster_.node(node)->store().Gate(group);
  if (gate && !gate->whole) return;
  const std::optional<LogId> applied = AppliedOf(snapshot, group);
  if (!applied) {
    applied_.erase({group, node});  // It has none, or none any more.
    return;
  }
  LogId& before = applied_[{group, node}];
  if (before == *applied && !always) return;
  before = *applied;
  // To hash all of a large state at each index would take most of a run's time. All nodes look at
  // the same indexes.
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
    Problem(fmt::format(
        "SM: group {}: at index {} entries of terms {} and {} were applied; node {} has the latter",
        ToString(group), ToString(applied->index), ToString(seen->second.term), ToString(now.term),
        node + 1));
  } else if (seen->second.hash != now.hash) {
    Problem(
        fmt::format("SM: group {}: after {} node {} holds another state than was seen elsewhere",
                    ToString(group), ToString(*applied), node + 1));
  }
}

void Monitor::OnStatus(std::size_t node, std::uint64_t boot, const store::ReplicaStatus& status) {
  const RegionId group = status.region.id;
  const std::string who = fmt::format("node {} group {}", node + 1, ToString(group));
  if (!status.poisoned.empty()) Problem(who + " is poisoned: " + status.poisoned);
  if (status.role == raft::Role::kLeader) {
    const auto [leader, is_new] = leaders_.try_emplace({group, status.term}, status.self);
    if (!is_new && leader->second != status.self) {
      Problem(who + ": peers " + ToString(leader->second) + " and " + ToString(status.self) +
              " both lead in term " + ToString(status.term));
    }
  }
  if (status.applied > status.committed || status.committed > status.last) {
    Problem(who + ": applied " + ToString(status.applied) + ", committed " +
            ToString(status.committed) + ", last " + ToString(status.last));
  }
  auto& [known_boot, committed] = committed_[{group, status.self}];
  // Who starts over has nothing at first.
  if (known_boot == boot && status.committed < committed && !status.region.IsWaiting()) {
    Problem(who + ": committed went back from " + ToString(committed) + " to " +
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
                           bool may_heal) {
  const RegionId group = region.id;
  const auto not_yet = [&](const std::string& why) {
    why_not_ = "group " + ToString(group) + ": " + why;
    return false;
  };
  if (region.frozen) return not_yet("neither absorbed nor thawed: " + ToString(region));
  if (region.joint) return not_yet("between two configurations: " + ToString(region));
  std::optional<LogId> first;
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    const std::string name = fmt::format("node {}", i + 1);
    if (!cluster_.is_up(i)) {
      if (lost.contains(i)) continue;
      return not_yet(name + " is down");
    }
    const auto applied = applied_.find({group, i});
    const auto gate = cluster_.node(i)->store().Gate(group);
    const store::Peer* peer = region.PeerOn(cluster_.store(i));
    if (peer == nullptr) {
      if (applied == applied_.end() && !gate) continue;
      return not_yet(name + " still has a replica, which is not a member of " + ToString(region));
    }
    if (!gate || gate->self != peer->id) {
      return not_yet(name + " lacks peer " + ToString(peer->id) + " of " + ToString(region));
    }
    if (applied == applied_.end()) return not_yet(name + " has applied nothing");
    // Where others are missing it has to wait for them, and may be unable to apply anything.
    const bool is_damaged = cluster_.damaged_records(i) > 0;
    if (is_damaged && !may_heal) continue;
    if (is_damaged) return not_yet(name + " has damaged data");
    if (!first) first = applied->second;
    if (applied->second != *first) {
      return not_yet(name + " is at " + ToString(applied->second) + ", others at " +
                     ToString(*first));
    }
  }
  return true;
}

void Monitor::CheckLeftovers(std::size_t node, const engine::Snapshot& snapshot) {
  const std::vector<store::Region> regions = InOrder(RegionsOf(snapshot));
  using engine::Family;
  for (const Family family : {Family::kDefault, Family::kLock, Family::kWrite}) {
    const auto iterator = snapshot.NewIterator(family, {});
    for (iterator->Seek(""); iterator->Valid(); iterator->Next()) {
      const std::string_view key = codec::UserKey(iterator->key());
      const auto after = std::ranges::upper_bound(regions, key, {}, &store::Region::start_key);
      if (after != regions.begin() && std::prev(after)->Contains(key)) continue;
      return Problem(fmt::format("node {} has data, and no region that they are of", node + 1));
    }
  }
}

bool Monitor::HasConverged(const std::set<std::size_t>& lost) {
  Look();
  const std::map<RegionId, store::Region> newest = NewestDescriptors();
  const bool may_heal = lost.empty() && std::ranges::all_of(newest, [](const auto& one) {
                          return std::ranges::count(one.second.peers, store::PeerRole::kVoter,
                                                    &store::Peer::role) > 2;
                        });
  std::vector<store::Region> all;
  for (const auto& [id, region] : newest) {
    if (!MembersAgree(region, lost, may_heal)) return false;
    all.push_back(region);
  }
  why_not_ = GapIn(std::move(all));
  if (!why_not_.empty()) return false;
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    if (lost.contains(i) && !cluster_.is_up(i)) continue;
    const auto snapshot = cluster_.node(i)->engine().GetSnapshot();
    for (const store::Region& region : RegionsOf(*snapshot)) {
      Compare(i, region, *snapshot, /*always=*/true);
    }
    CheckLeftovers(i, *snapshot);
  }
  return true;
}

std::string Monitor::Leaderless() const {
  std::string text;
  std::vector<store::Region> all;
  for (const auto& [id, region] : NewestDescriptors()) {
    all.push_back(region);
    bool is_led = false;
    std::string held;
    for (std::size_t i = 0; i < cluster_.size(); ++i) {
      const auto gate = cluster_.is_up(i) ? cluster_.node(i)->store().Gate(id) : std::nullopt;
      if (!gate) continue;
      is_led = is_led || gate->is_leader;
      held += fmt::format(" {}/{}@{}{}", ToString(gate->self), i + 1, ToString(gate->term),
                          gate->whole ? "" : " (not whole)");
    }
    if (!is_led) text += "; nobody leads " + ToString(region) + ", held by" + held;
  }
  const std::string gap = GapIn(std::move(all));
  return gap.empty() ? text : text + "; " + gap;
}

std::string Monitor::Describe() const {
  std::string text = why_not_;
  for (const auto& [where, applied] : applied_) {
    text += fmt::format("{}{} on node {} at {}{}", text.empty() ? "group " : ", group ",
                        ToString(where.first), where.second + 1, ToString(applied),
                        cluster_.is_up(where.second) ? "" : " (down)");
  }
  return text;
}

void Monitor::Problem(const std::string& what) {
  if (problems_.size() < 20) {
    problems_.push_back("at " + std::to_string(ToSeconds(world_.Now())) + " s: " + what);
  }
}

}  // namespace rutile::sim
