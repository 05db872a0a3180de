#include "store/repair/damage_repair.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/diagnostics/event.h"
#include "base/diagnostics/probe.h"
#include "codec/keys.h"
#include "codec/raw_history_keys.h"

namespace rutile::store {
namespace {

constexpr Duration kScrubInterval = Seconds(4);
constexpr Duration kRepairRetryInterval = Milliseconds(200);
// A damaged replica asks for a new confirmation every second.
constexpr Duration kConfirmationLifetime = Seconds(5);

// Returns the user keys whose raw history or data may lie in the engine keys [begin, end).
std::vector<KeyRange> UserKeysBetween(const std::string& begin, const std::string& end) {
  std::vector<KeyRange> ranges;
  if (auto keys = codec::UserKeysOfRawHistory(begin, end)) ranges.push_back(*std::move(keys));
  const auto add = [&](codec::RawCf cf) {
    const std::string first = std::max(begin, codec::DataKey("", cf));
    const std::string last = codec::DataEndKey("", cf);
    if (first >= end || first >= last) return;
    ranges.push_back({std::string(codec::UserKey(first, cf)),
                      std::string(end >= last ? "" : codec::UserKey(end, cf))});
  };
  add(codec::RawCf::kDefault);
  // A range that begins in the raw history is in the write CF, which has no other raw keys.
  if (!begin.starts_with(codec::kRawHistoryPrefix)) std::ranges::for_each(codec::kExtraRawCfs, add);
  return ranges;
}

// Returns whether any of the user keys `keys` may lie in the engine keys [begin, end).
bool HasKeysBetween(const KeyRange& keys, const std::string& begin, const std::string& end) {
  return std::ranges::any_of(UserKeysBetween(begin, end),
                             [&](const KeyRange& range) { return !keys.Intersect(range).empty(); });
}

// Returns the ranges of the engine that hold the data and the raw history of the region's keys.
std::vector<DataRange> UserDataOf(const Region& region) {
  std::vector<DataRange> ranges;
  for (const engine::ColumnFamily family : engine::kAllColumnFamilies) {
    if (family == engine::ColumnFamily::kMeta) continue;
    ranges.push_back({family, codec::DataKey(region.start_key), codec::DataEndKey(region.end_key)});
  }
  ranges.push_back({engine::ColumnFamily::kWrite, codec::RawHistoryStartKey(region.start_key),
                    codec::RawHistoryEndKey(region.end_key)});
  for (const codec::RawCf cf : codec::kExtraRawCfs) {
    ranges.push_back({engine::ColumnFamily::kDefault, codec::DataKey(region.start_key, cf),
                      codec::DataEndKey(region.end_key, cf)});
  }
  return ranges;
}

}  // namespace

DamageRepair::DamageRepair(Deps deps)
    : deps_(std::move(deps)),
      scrubber_({.engine = deps_.engine,
                 .executor = deps_.executor,
                 .clock = deps_.clock,
                 .on_failed_read = [this] { FindDamage(); }}) {}

void DamageRepair::Start() {
  ReserveUnownedRanges();
  deps_.executor.Post([this] { Scrub(); });
}

void DamageRepair::OnDefect(RegionId region) {
  deps_.executor.Post([this, region] {
    // The failed read has told the engine which SST to verify.
    if (watched_.insert(region).second) FindDamage();
    Advance();
  });
}

void DamageRepair::OnIntactCopy(RegionId region) {
  deps_.executor.Post([this, region] {
    confirmed_[region] = deps_.clock.Now();
    ScheduleAdvance();
  });
}

void DamageRepair::RunIfIntact(std::shared_ptr<const Region> region, Task task) {
  if (region->id < kFirstUserRegion) return task();  // It has no user keys.
  deps_.executor.Post([this, region = std::move(region), task = std::move(task)]() mutable {
    if (!scrubber_.EnsureScrubbed(*region, UserDataOf(*region))) return;
    if (pending_scrubs_ > 0) return;
    // A replica that has just been started or split off does not know of its damage yet.
    const KeyRange keys{region->start_key, region->end_key};
    for (const engine::UnreadableRange& lost : deps_.engine.LostRanges()) {
      if (HasKeysBetween(keys, lost.begin, lost.end)) return;
    }
    for (const engine::Damage& sst : ssts_) {
      if (sst.family == engine::ColumnFamily::kMeta) continue;
      if (HasKeysBetween(keys, sst.first, sst.last + '\0')) return;
    }
    task();
  });
}

void DamageRepair::Discard(RegionId region, std::vector<DataRange> ranges, Task done) {
  // This write separates the snapshots that may read the replica from later ones.
  engine::WriteBatch batch;
  batch.Delete(engine::ColumnFamily::kMeta, codec::AppliedKey(region));
  if (Status status = deps_.engine.Write(batch); !status.ok()) return deps_.on_failure(status);
  deletions_.push_back({.ranges = std::move(ranges),
                        .since = deps_.engine.WrittenSequence(),
                        .what = "the replica of region " + ToString(region) + " is being rebuilt",
                        .done = std::move(done)});
  if (Status status = RunDeletions(); !status.ok()) return deps_.on_failure(status);
  ScheduleAdvance();
}

Status DamageRepair::Abandon(RegionId region, const std::vector<DataRange>& ranges) {
  RUTILE_SOMETIMES(true, "store: a damaged SST blocks the deletion of a replica");
  for (const DataRange& range : ranges) {
    if (range.family == engine::ColumnFamily::kMeta) {
      RUTILE_RETURN_IF_ERROR(deps_.engine.Discard(range.family, range.begin, range.end));
    } else {
      RUTILE_RETURN_IF_ERROR(deps_.engine.MarkLost(
          {range.family, range.begin, range.end,
           "a damaged SST delays deleting the old data of region " + ToString(region)}));
    }
  }
  return {};
}

std::vector<std::string> DamageRepair::Describe() const {
  MutexLock lock(mutex_);
  return lines_;
}

void DamageRepair::Scrub() {
  deps_.executor.PostAfter(kScrubInterval, [this] { Scrub(); });
  scrubber_.Expire();
  if (pending_scrubs_ == 0) FindDamage();
}

void DamageRepair::FindDamage() {
  if (pending_scrubs_ > 0) {
    pending_scrubs_ = 2;
    return;
  }
  pending_scrubs_ = 1;
  (deps_.scrub_executor != nullptr ? *deps_.scrub_executor : deps_.executor).Post([this] {
    deps_.executor.Post(
        [this, found = deps_.engine.FindDamage()]() mutable { OnDamageFound(std::move(found)); });
  });
}

void DamageRepair::OnDamageFound(std::vector<engine::Damage> found) {
  std::set<std::string> known;
  for (engine::Damage& sst : std::exchange(ssts_, std::move(found)))
    known.insert(std::move(sst.what));
  for (const engine::Damage& sst : ssts_) {
    if (!known.insert(sst.what).second) continue;
    RUTILE_EVENT(deps_.logger, kError, kRepair, "the disk has damaged data", "damaged SST",
                 {"what", sst.what}, {"do", "check the disk"});
  }
  std::exchange(pending_scrubs_, 0) > 1 ? FindDamage() : Advance();
}

void DamageRepair::ScheduleAdvance() {
  if (std::exchange(is_advance_scheduled_, true)) return;
  deps_.executor.PostAfter(kRepairRetryInterval, [this] {
    is_advance_scheduled_ = false;
    Advance();
  });
}

void DamageRepair::Advance() {
  if (pending_scrubs_ > 0) return;
  std::erase_if(confirmed_, [now = deps_.clock.Now()](const auto& one) {
    return now - one.second > kConfirmationLifetime;
  });
  Status status = DropSsts();
  if (status.ok()) {
    ReserveUnownedRanges();
    status = RunDeletions();
  }
  if (!status.ok()) {
    return deps_.on_failure(std::move(status).WithContext("repair of damaged data"));
  }
  PublishStates();
}

Status DamageRepair::DropSsts() {
  for (auto sst = ssts_.begin(); sst != ssts_.end();) {
    Status status = MayDrop(*sst) ? deps_.engine.DropDamaged(*sst)
                                  : Status(Code::kUnavailable, "a region may need the SST");
    if (status.code() == Code::kUnavailable) {
      ++sst;
      continue;
    }
    RUTILE_RETURN_IF_ERROR(status);
    RUTILE_EVENT(deps_.logger, kWarn, kRepair,
                 sst->is_blob ? "dropped a damaged value; other nodes have intact copies"
                              : "dropped a damaged SST; other nodes have intact copies",
                 "damaged SST", {"what", sst->what});
    sst = ssts_.erase(sst);
  }
  return {};
}

bool DamageRepair::MayDrop(const engine::Damage& sst) {
  // No peer has this store's metadata. The engine restores such an SST from its own copy.
  if (sst.family == engine::ColumnFamily::kMeta) return false;
  const std::vector<RegionId> owners = OwnersOf(sst.first, sst.last + '\0');
  RUTILE_SOMETIMES(owners.size() > 1, "store: a damaged SST has keys of several regions");
  return std::ranges::all_of(owners, [this](RegionId region) {
    const ReplicaInfo replica = deps_.inspect(region);
    return !replica.has_data || (!replica.is_leader && confirmed_.contains(region));
  });
}

void DamageRepair::ReserveUnownedRanges() {
  const std::vector<engine::UnreadableRange> lost = deps_.engine.LostRanges();
  if (lost.empty()) return;
  std::vector<Region> reserved;
  deps_.with_regions([&](RegionMap& regions) {
    for (const engine::UnreadableRange& range : lost) {
      for (const KeyRange& keys : UserKeysBetween(range.begin, range.end)) {
        for (Region& gap : regions.Gaps(keys.lower, keys.upper)) {
          gap.id = RegionId(next_placeholder_--);
          regions.Claim(gap);
          reserved.push_back(std::move(gap));
        }
      }
    }
  });
  for (const Region& gap : reserved) {
    RUTILE_SOMETIMES(true, "store: a lost range has keys that belong to no replica");
    deletions_.push_back({.ranges = UserDataOf(gap),
                          .since = deps_.engine.WrittenSequence(),
                          .done = [this, id = gap.id] {
                            deps_.with_regions([id](RegionMap& regions) { regions.Release(id); });
                          }});
  }
}

Status DamageRepair::RunDeletions() {
  for (auto deletion = deletions_.begin(); deletion != deletions_.end();) {
    if (deps_.engine.HasSnapshotBefore(deletion->since)) {
      ScheduleAdvance();
      ++deletion;
      continue;
    }
    Status status = Delete(deletion->ranges);
    if (status.code() == Code::kCorruption) {
      // The next scrub step reports the SST that blocks the deletion, and tries again.
      RUTILE_SOMETIMES(true, "store: a deletion waits for a damaged SST to be dropped");
      ++deletion;
      continue;
    }
    RUTILE_RETURN_IF_ERROR(status);
    deps_.executor.Post(std::move(deletion->done));
    deletion = deletions_.erase(deletion);
  }
  return {};
}

Status DamageRepair::Delete(const std::vector<DataRange>& ranges) {
  for (const DataRange& range : ranges) {
    // The range of an SST can reach just beyond the last user key.
    std::string end = range.end == codec::DataEndKey("") ? std::string() : range.end;
    // It can also span the unused keys between the raw history and the data.
    if (end == codec::RawHistoryEndKey("")) end = codec::DataKey("");
    RUTILE_RETURN_IF_ERROR(deps_.engine.Discard(range.family, range.begin, end));
  }
  return {};
}

void DamageRepair::PublishStates() {
  std::set<std::string> lines;
  std::map<RegionId, DataState> states;
  for (const RegionId region : std::exchange(watched_, {})) states[region] = DataState::kIntact;
  for (const engine::UnreadableRange& range : deps_.engine.LostRanges()) {
    lines.insert(range.what);
    for (const RegionId region : OwnersOf(range.begin, range.end)) {
      states[region] = DataState::kLost;
    }
  }
  for (const engine::Damage& sst : ssts_) {
    if (sst.family == engine::ColumnFamily::kMeta) {
      lines.insert(sst.what + "; this is metadata without an intact copy, so restart the node");
      continue;
    }
    lines.insert(sst.what);
    for (const RegionId region : OwnersOf(sst.first, sst.last + '\0')) {
      states[region] = DataState::kDamaged;
    }
  }
  for (auto& [region, state] : states) {
    ReplicaInfo replica = deps_.inspect(region);
    if (!replica.defect.empty()) {
      lines.insert(std::move(replica.defect));
      if (state == DataState::kIntact || !replica.has_data) state = DataState::kLost;
    } else if (!replica.has_data) {
      state = DataState::kIntact;
    }
    if (state != DataState::kIntact) watched_.insert(region);
    deps_.set_state(region, state);
  }
  for (const Deletion& deletion : deletions_) {
    if (!deletion.what.empty()) lines.insert(deletion.what);
  }
  MutexLock lock(mutex_);
  lines_.assign(lines.begin(), lines.end());
}

std::vector<RegionId> DamageRepair::OwnersOf(const std::string& begin,
                                             const std::string& end) const {
  std::vector<RegionId> owners;
  const std::vector<KeyRange> ranges = UserKeysBetween(begin, end);
  deps_.with_regions([&](RegionMap& regions) {
    for (const KeyRange& keys : ranges) {
      std::ranges::copy(regions.Overlapping(keys.lower, keys.upper), std::back_inserter(owners));
    }
  });
  std::ranges::sort(owners);
  owners.erase(std::ranges::unique(owners).begin(), owners.end());
  return owners;
}

}  // namespace rutile::store
