#include "store/repair/damage_repair.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/diagnostics/event.h"
#include "base/diagnostics/probe.h"
#include "codec/keys.h"
#include "store/repair/check_record.h"
#include "store/repair/piece_reader.h"
#include "store/repair/user_data.h"

namespace rutile::store {
namespace {

constexpr Duration kScrubInterval = Seconds(4);
constexpr Duration kRepairRetryInterval = Milliseconds(200);
// A damaged replica asks for a new confirmation every second.
constexpr Duration kConfirmationLifetime = Seconds(5);

// Returns the parts of `range` that lie in the data of `region`.
std::vector<PeerRepair::Need> NeedsOf(const Region& region, const engine::UnreadableRange& range,
                                      bool is_lost) {
  std::vector<PeerRepair::Need> needs;
  for (const DataRange& data : UserDataOf(region)) {
    const KeyRange part = KeyRange{data.begin, data.end}.Intersect({range.begin, range.end});
    if (data.family != range.family || part.empty()) continue;
    needs.push_back({region.id, range.family, part.lower, part.upper, is_lost});
  }
  return needs;
}

// No peer has this store's metadata, so its damage affects no replica in particular.
std::vector<engine::UnreadableRange> UserRangesOf(const engine::Damage& sst) {
  std::vector<engine::UnreadableRange> ranges;
  if (sst.family == engine::ColumnFamily::kMeta) return ranges;
  for (const KeyRange& keys : sst.Ranges()) {
    ranges.push_back({sst.family, keys.lower, keys.upper, sst.what});
  }
  return ranges;
}

bool HasDiverged(const engine::KvEngine& engine, RegionId region) {
  const Result<CheckRecord> record = ReadCheckRecord(engine, region);
  return record.ok() && record.value().has_diverged();
}

}  // namespace

DamageRepair::DamageRepair(Deps deps)
    : deps_(std::move(deps)),
      scrubber_({.engine = deps_.engine,
                 .executor = deps_.executor,
                 .clock = deps_.clock,
                 .on_failed_read = [this] { FindDamage(); }}),
      peer_repair_({.engine = deps_.engine,
                    .executor = deps_.executor,
                    .clock = deps_.clock,
                    .logger = deps_.logger,
                    .peers = deps_.peers,
                    .on_progress = [this] { ScheduleAdvance(); },
                    .on_failure = deps_.on_failure}) {}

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
    for (const engine::UnreadableRange& range : Unreadable()) {
      for (const KeyRange& damaged : UserKeysIn(range)) {
        if (!keys.Intersect(damaged).empty()) return;
      }
    }
    task();
  });
}

void DamageRepair::OnPieceMessage(StoreId from, PieceMessage message) {
  if (auto* reply = std::get_if<PieceReply>(&message)) {
    return deps_.executor.Post([this, from, piece = std::move(*reply)]() mutable {
      peer_repair_.OnReply(from, std::move(piece));
    });
  }
  const PieceQuery& query = std::get<PieceQuery>(message);
  deps_.peers.request_view(query.region, [this, from, query](AppliedView view) {
    deps_.executor.Post([this, from, query, taken = std::move(view)] {
      if (!deps_.inspect(query.region).defect.empty()) return;
      const Result<PieceReply> reply = ReadPiece(query, taken, Unreadable());
      if (!reply.ok()) FindDamage();
      const PieceReply none{.number = query.number, .applied = taken.applied};
      deps_.peers.send(from, ToDatagram(reply.ok() ? reply.value() : none));
    });
  });
}

std::vector<engine::UnreadableRange> DamageRepair::Unreadable() const {
  std::vector<engine::UnreadableRange> ranges = deps_.engine.LostRanges();
  for (const engine::Damage& sst : ssts_)
    std::ranges::move(UserRangesOf(sst), std::back_inserter(ranges));
  return ranges;
}

void DamageRepair::Discard(RegionId region, std::vector<DataRange> ranges, Task done) {
  // What remains of the replica during the deletion is not the state of any applied index.
  engine::WriteBatch batch;
  batch.Delete(engine::ColumnFamily::kMeta, codec::AppliedKey(region));
  if (Status status = deps_.engine.Write(batch); !status.ok()) return deps_.on_failure(status);
  deletions_.push_back({.ranges = std::move(ranges),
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
  const bool is_paused =
      deps_.pacer != nullptr && deps_.pacer->RemainingPause(admission::Work::kScrub) > Duration();
  if (pending_scrubs_ == 0 && !is_paused) FindDamage();
}

void DamageRepair::FindDamage() {
  if (pending_scrubs_ > 0) {
    pending_scrubs_ = 2;
    return;
  }
  pending_scrubs_ = 1;
  (deps_.scrub_executor != nullptr ? *deps_.scrub_executor : deps_.executor).Post([this] {
    const Instant began = deps_.clock.Now();
    std::vector<engine::Damage> damage = deps_.engine.FindDamage();
    if (deps_.pacer != nullptr) deps_.pacer->Charge(admission::Work::kScrub, began);
    deps_.executor.Post(
        [this, found = std::move(damage)]() mutable { OnDamageFound(std::move(found)); });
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
  if (status.ok()) status = DiscardRangesWithoutUserKeys();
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
  for (const engine::UnreadableRange& range : UserRangesOf(sst)) {
    const std::vector<RegionId> owners = OwnersOf(range);
    RUTILE_SOMETIMES(owners.size() > 1, "store: a damaged SST has keys of several regions");
    for (const RegionId region : owners) {
      const ReplicaInfo replica = deps_.inspect(region);
      if (!replica.has_data || (!replica.is_leader && confirmed_.contains(region))) continue;
      const auto is_covered = [this](const auto& need) { return peer_repair_.IsCovered(need); };
      const auto needs = NeedsOf(*replica.region, range, /*is_lost=*/false);
      if (needs.empty() || !std::ranges::all_of(needs, is_covered)) return false;
    }
  }
  return true;
}

Status DamageRepair::DiscardRangesWithoutUserKeys() {
  for (const engine::UnreadableRange& range : deps_.engine.LostRanges()) {
    if (range.family == engine::ColumnFamily::kMeta || !UserKeysIn(range).empty()) continue;
    Status status = deps_.engine.Discard(range.family, range.begin, range.end);
    if (status.code() != Code::kCorruption) RUTILE_RETURN_IF_ERROR(status);
  }
  return {};
}

void DamageRepair::ReserveUnownedRanges() {
  const std::vector<engine::UnreadableRange> lost = deps_.engine.LostRanges();
  if (lost.empty()) return;
  std::vector<Region> reserved;
  deps_.with_regions([&](RegionMap& regions) {
    for (const engine::UnreadableRange& range : lost) {
      for (const KeyRange& keys : UserKeysIn(range)) {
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
    deletions_.push_back({.ranges = UserDataOf(gap), .done = [this, id = gap.id] {
                            deps_.with_regions([id](RegionMap& regions) { regions.Release(id); });
                          }});
  }
}

Status DamageRepair::RunDeletions() {
  for (auto deletion = deletions_.begin(); deletion != deletions_.end();) {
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
    RUTILE_RETURN_IF_ERROR(deps_.engine.Discard(range.family, range.begin, range.end));
  }
  // A crash must not bring a lost range back once a new replica has stored its keys there.
  return deps_.engine.Flush();
}

void DamageRepair::PublishStates() {
  std::set<std::string> lines;
  std::map<RegionId, DataState> states;
  for (const RegionId region : std::exchange(watched_, {})) states[region] = DataState::kIntact;
  std::set<PeerRepair::Need> needs;
  const auto add = [&](const engine::UnreadableRange& range, DataState state) {
    lines.insert(range.what);
    for (const RegionId region : OwnersOf(range)) {
      states[region] = state;
      const ReplicaInfo replica = deps_.inspect(region);
      // A replica with a defect needs a rebuild in any case.
      if (!replica.has_data || (state == DataState::kLost && !replica.defect.empty())) continue;
      std::ranges::move(NeedsOf(*replica.region, range, state == DataState::kLost),
                        std::inserter(needs, needs.end()));
    }
  };
  for (const engine::UnreadableRange& range : deps_.engine.LostRanges())
    add(range, DataState::kLost);
  for (const engine::Damage& sst : ssts_) {
    if (sst.family == engine::ColumnFamily::kMeta) {
      lines.insert(sst.what + "; this is metadata without an intact copy, so restart the node");
    }
    for (const engine::UnreadableRange& range : UserRangesOf(sst)) add(range, DataState::kDamaged);
  }
  peer_repair_.SetNeeds(needs);
  for (auto& [region, state] : states) {
    ReplicaInfo replica = deps_.inspect(region);
    if (!replica.defect.empty()) {
      lines.insert(std::move(replica.defect));
      if (state == DataState::kIntact || !replica.has_data) state = DataState::kLost;
    } else if (!replica.has_data) {
      state = DataState::kIntact;
    } else if (state == DataState::kLost && HasDiverged(deps_.engine, region)) {
      // The rest of the replica may be the last right copy, so only PeerRepair may restore it.
      state = DataState::kDamaged;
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

std::vector<RegionId> DamageRepair::OwnersOf(const engine::UnreadableRange& range) const {
  std::vector<RegionId> owners;
  const std::vector<KeyRange> ranges = UserKeysIn(range);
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
