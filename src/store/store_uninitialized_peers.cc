// Peers of this store whose data are not here: how it shows whether a split brings them or a
// snapshot (see Newcomer), and how a replica begins that waits for a snapshot.
//
// No replica is made for a region whose keys another one has here. So a member that has not split
// yet makes no promise for a part of its region; what came for it last is given to the part when it
// begins. A log may be older than its data, though: where the power went, the engine is back before
// a split that it had applied, and the log of a part is not. It has promises, and waits likewise.

#include <utility>

#include "base/diagnostics/probe.h"
#include "store/repair/log_repair.h"
#include "store/store.h"

namespace rutile::store {
namespace {

constexpr Duration kAskAgain = Milliseconds(300);
// Who is not spoken to any more is not wanted, or has been told that it was removed.
constexpr Duration kForget = Seconds(60);
// Of a message that waits. What has more comes again.
constexpr std::size_t kMostHeldBytes = std::size_t{64} << 10;

std::size_t SizeOf(const LogSlice& slice) {
  std::size_t bytes = 0;
  for (const Entry& entry : slice.entries) bytes += entry.size_bytes();
  return bytes;
}

bool IsNewer(const Region& region, const Region& than) {
  if (than.IsWaiting()) return !region.IsWaiting();
  return region.epoch.version >= than.epoch.version &&
         region.epoch.conf_version >= than.epoch.conf_version;
}

}  // namespace

void Store::Welcome(StoreId from, RaftEnvelope envelope) {
  const RegionId region = envelope.region;
  raft::Message& message = envelope.message;
  bool is_buried = false;
  {
    MutexLock lock(mutex_);
    if (stopped_ || !started_ || replicas_.contains(region)) return;
    const auto tombstone = tombstones_.find(region);
    is_buried = tombstone != tombstones_.end() && message.to <= tombstone->second.peer;
    if (!is_buried) {
      Newcomer& newcomer = newcomers_[region];
      newcomer.from = from;
      newcomer.heard = parts_.clock.Now();
      // The promises of an earlier peer are not those of a later one: it goes first.
      if (!newcomer.recovered) newcomer.self = std::max(newcomer.self, message.to);
      if (newcomer.self == message.to && SizeOf(message.slice) <= kMostHeldBytes) {
        newcomer.message = std::move(message);
      }
    }
  }
  if (is_buried) {
    RUTILE_SOMETIMES(true, "store: a tombstone refuses a message");
    return TellWhatIsKnown(from, region, message.from);
  }
  OpenNewcomer(region, /*may_ask=*/true);
}

void Store::LearnOfNewcomer(MembershipNews news) {
  const RegionId region = news.region.id;
  {
    MutexLock lock(mutex_);
    const auto found = newcomers_.find(region);
    if (found == newcomers_.end() || !IsNewer(news.region, found->second.known)) return;
    found->second.known = std::move(news.region);
  }
  OpenNewcomer(region, /*may_ask=*/false);
}

void Store::OpenNewcomer(RegionId region, bool may_ask) {
  Newcomer opened;
  StoreId ask;
  bool has_place = false;
  {
    MutexLock lock(mutex_);
    const auto found = newcomers_.find(region);
    if (stopped_ || found == newcomers_.end() || found->second.is_opened) return;
    Newcomer& newcomer = found->second;
    const Region& known = newcomer.known;
    const bool is_removed = !known.IsWaiting() && known.HasRemoved(newcomer.self);
    if (is_removed && !newcomer.recovered) {
      newcomers_.erase(found);  // It has promised nothing.
      return;
    }
    has_place = known.FindPeer(newcomer.self) != nullptr && region_map_.IsFree(known);
    RUTILE_SOMETIMES(!known.IsWaiting() && !region_map_.IsFree(known),
                     "store: a part of a region is spoken to before the split is applied");
    // Its log may have a split, too, and those parts get their data only by way of this one.
    const bool may_go =
        is_removed && (newcomer.recovered->replay_to.IsZero() || region_map_.IsFree(known));
    if (!may_go && !has_place) {
      const Instant now = parts_.clock.Now();
      if (!may_ask || now - newcomer.asked < kAskAgain) return;
      newcomer.asked = now;
      ask = newcomer.from;
    } else {
      if (has_place) region_map_.Claim(known);
      newcomer.is_opened = true;
      opened = newcomer;
    }
  }
  if (!opened.is_opened) {
    return parts_.transport.Send(ask, Encode(MembershipQuery{.region = region, .peer = {}}));
  }
  RUTILE_SOMETIMES(!opened.recovered, "store: a message creates a replica");
  RUTILE_SOMETIMES(opened.recovered.has_value(),
                   "store: a replica that waits for its first snapshot starts again");
  RUTILE_LOG(parts_.logger, kInfo, "a replica waits for its first snapshot",
             {"region", ToString(region)}, {"peer", ToString(opened.self)});
  if (!opened.recovered) return BeginWaiting({.id = region}, opened.self, {.fresh = true});
  if (opened.brought && has_place) {
    return BeginWaiting(*opened.brought, opened.self, *std::move(opened.recovered));
  }
  // What it has acknowledged is of no use without the data that it is about.
  const wal::RegionLog& log = opened.recovered->log;
  Result<raft::HardState> state =
      log.state.empty() ? raft::HardState{.term = log.last.term} : DecodeHardState(log.state);
  if (!state.ok()) return OnFailure(state.status());
  if (log.last == LogId()) return BeginAnew(region, opened.self, state.value());
  RUTILE_SOMETIMES(true, "store: the log of a part is given up, since others split without it");
  const raft::HardState left = WithoutLog(std::move(state).value(), log.last);
  EmptyLog(region, opened.self, left,
           [this, region, self = opened.self, left] { BeginAnew(region, self, left); });
}

void Store::BeginWaiting(const Region& region, PeerId self, RecoveredReplica recovered) {
  std::shared_ptr<Replica> replica, old;
  std::optional<Newcomer> newcomer;
  {
    MutexLock lock(mutex_);
    if (stopped_) return;
    // Without any promises it is somebody's first message, and others may have been quicker.
    if (recovered.fresh && replicas_.contains(region.id)) return;
    Result<std::shared_ptr<Replica>> opened = MakeReplica(region, self, std::move(recovered));
    if (!opened.ok()) return OnFailure(opened.status());
    replica = std::move(opened).value();
    differences_.erase(region.id);
    old = std::exchange(replicas_[region.id], replica);
    if (auto known = newcomers_.extract(region.id)) newcomer = std::move(known.mapped());
  }
  replica->Start();
  if (!newcomer) return;
  if (newcomer->message) replica->OnMessage(newcomer->from, *std::move(newcomer->message));
  // It may have been removed meanwhile.
  if (newcomer->recovered) replica->OnNews(std::move(newcomer->known));
}

void Store::LookAfterNewcomers() {
  std::vector<std::pair<RegionId, PeerId>> silent;
  {
    MutexLock lock(mutex_);
    const Instant now = parts_.clock.Now();
    std::erase_if(newcomers_, [&](const auto& one) {
      return !one.second.recovered && now - one.second.heard > kForget;
    });
    for (const auto& [region, newcomer] : newcomers_) {
      if (newcomer.recovered && !newcomer.is_opened) silent.emplace_back(region, newcomer.self);
    }
  }
  for (const auto& [region, self] : silent) AskMembers(region, self, {});
}

bool Store::ClaimSnapshot(const SnapshotPart& part) {
  const Result<Region> brought =
      ReadDescriptor(SnapshotFile(parts_.files, part.region, part.meta.id), part.region);
  if (!brought.ok()) return false;
  MutexLock lock(mutex_);
  const auto found = replicas_.find(part.region);
  if (found == replicas_.end()) return false;
  // What it has stays its own until the snapshot has taken its place.
  if (!found->second->gate().region->IsWaiting()) {
    return region_map_.IsFree(brought.value(), /*but_for=*/brought.value().absorbed);
  }
  // An earlier one may still be on its way into the engine.
  return region_map_.Widen(brought.value());
}

}  // namespace rutile::store
