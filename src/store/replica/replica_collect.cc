// How much of its log a replica keeps.

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>

#include "base/diagnostics/buggify.h"
#include "base/diagnostics/probe.h"
#include "store/replica/replica.h"
#include "store/snapshot/snapshot_file.h"

namespace rutile::store {

void Replica::CollectLog() {
  const bool all = raft_.is_quiet() || RUTILE_BUGGIFY("buggify store: all that may be evicted is");
  parts_.log_memory.NoteEvicted(raft_.Evict(all ? 0 : options_.cached_log_bytes));
  NoteCachedLog();
  const std::uint64_t durable_sequence = parts_.engine.DurableSequence();
  while (!applied_at_.empty() && applied_at_.front().first <= durable_sequence) {
    flushed_applied_ = std::max(flushed_applied_, applied_at_.front().second);
    applied_at_.pop_front();
  }
  const raft::LogTail& tail = raft_.tail();
  const std::uint64_t last = tail.last().index.value();
  Index keep_from(last - std::min(last, options_.kept_log_entries));
  if (raft_.is_leader()) keep_from = std::max(keep_from, raft_.LowestMatch());
  // A group sleeps only when each member on a live store has the whole log.
  const bool all_have =
      raft_.is_quiet() && std::ranges::all_of(region_->peers, [this](const Peer& peer) {
        return peer.id == self_ || parts_.beat.IsLive(peer.store);
      });
  if (all_have) keep_from = tail.last().index;
  const Index target = std::min({flushed_applied_, keep_from, tail.durable(), tail.applied()});
  if (target <= tail.base().index) return;
  const Index wanted = KeepForSnapshots(target);
  if (wanted <= tail.base().index) return;
  raft_.CompactTo(wanted);
  {
    MutexLock lock(mutex_);
    ++log_writes_;
  }
  parts_.log_writer.Submit({.region = region_id_,
                            .peer = self_,
                            .term = raft_.term(),
                            .epoch = tail.epoch().value(),
                            .slice = {.prev = tail.last(), .entries = {}},
                            .compact = tail.base()},
                           WhileAlive([this] {
                             bool idle = false;
                             {
                               MutexLock lock(mutex_);
                               idle = --log_writes_ == 0 && awaits_log_;
                             }
                             // The core needs no answer; a retirement may wait for it.
                             if (idle) parts_.executor.Post(WhileAlive([this] { MaybeRetired(); }));
                           }));
}

// Whoever takes a snapshot goes on from the log behind it, however long that takes. If the log has
// no room for so much, that snapshot is given up: not the store.
Index Replica::KeepForSnapshots(Index target) {
  const Index kept_from = raft_.KeptFrom();
  if (kept_from.IsZero() || kept_from >= target) return target;
  const std::string reason = LackOfLog(kept_from);
  if (reason.empty()) return kept_from;
  RUTILE_SOMETIMES(!raft_.is_leader(), "store: a follower has no room to keep the log for others");
  for (const PeerId peer : raft_.StopKeeping(target)) {
    RUTILE_SOMETIMES(true, "store: a snapshot is given up, since the log has no room to wait");
    RUTILE_LOG(parts_.logger, kWarn,
               "a peer needs another snapshot: the log has no room to keep what follows this one",
               {"region", ToString(region_id_)}, {"peer", ToString(peer)}, {"reason", reason},
               {"kept_from", ToString(kept_from)}, {"last", ToString(raft_.tail().last())});
    host_.DropSnapshot(region_id_, peer);
  }
  return target;
}

std::string Replica::LackOfLog(Index kept_from) const {
  if (parts_.disk.refuses_growth()) return parts_.disk.reason();
  const std::map<RegionId, Index> pinning = parts_.wal.PinningRegions();
  const auto pinned = pinning.find(region_id_);
  if (pinned == pinning.end() || pinned->second <= kept_from) return {};
  return "the log has more segments than it may have";
}

// The log has come to where the snapshot would have brought it, so nobody will install this one.
void Replica::DropUnused(LogId snapshot) {
  if (installing_ || retired_ || snapshot.index > raft_.tail().committed()) return;
  // That one goes when its data are durable: see ApplyQueue.
  if (snapshot.index == installed()) return;
  parts_.background.Post(WhileAlive([this, snapshot] {
    const SnapshotFile file(parts_.files, region_id_, snapshot);
    if (!parts_.files.Exists(file.path())) return;
    RUTILE_SOMETIMES(true, "store: a snapshot that came for nothing is removed");
    // If this fails, the next start removes it.
    if (const Status status = file.Remove(); !status.ok()) {
      RUTILE_LOG(parts_.logger, kWarn, "a snapshot that is not needed could not be removed",
                 {"file", file.path()}, {"error", status.ToString()});
    }
  }));
}

}  // namespace rutile::store
