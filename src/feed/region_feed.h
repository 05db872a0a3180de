#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "feed/context.h"
#include "feed/leader_check.h"
#include "feed/lock_tracker.h"
#include "feed/registration.h"
#include "feed/replica_view.h"
#include "kv/changes/change_tap.h"

namespace rutile::feed {

// Turns what one replica applies into rows and resolved timestamps for the registrations of its
// region, at one epoch version.
//
// It moves from one snapshot of the replica to the next. The tap says which keys have changed in
// between, and their rows are read from the later snapshot. Only then may the resolved timestamp
// advance, to a bound that the leader has confirmed and that the snapshot's locks allow. A region
// that has applied nothing needs no snapshot.
class RegionFeed {
 public:
  // REQUIRES: the region has just been watched in the taps, which returned `start`.
  RegionFeed(Context& context, const store::Region& region, kv::ChangeTaps::Position start);
  ~RegionFeed();
  RegionFeed(const RegionFeed&) = delete;
  RegionFeed& operator=(const RegionFeed&) = delete;

  std::uint64_t version() const { return version_; }
  // Returns whether all registrations had ended in the last Advance().
  bool is_unused() const { return registrations_.empty(); }
  // Returns whether a lock that is a few seconds old holds the resolved timestamp back.
  bool IsHeldByLock() const;

  void Add(std::shared_ptr<Registration> registration);
  void OnConfirmed(const Confirmation& confirmation);
  // Does a bounded amount of work. Returns whether more is left that no new command will announce.
  bool Advance(Instant now);
  void EndAll(const EndReason& reason);

 private:
  // The way from the previous snapshot to `view`.
  struct Step {
    ReplicaView view = {};
    std::vector<std::string> versions =
        {};  // The engine keys of new versions, and the next to read.
    std::size_t next = 0;
    std::size_t read_ahead = 0;  // The versions before this one have been passed to the read pool.
    std::optional<mvcc::Timestamp> confirmed = {};
    bool has_later_commands = false;
    bool deletes_range = false;
  };

  struct Pending : Confirmation {
    Instant arrived_at = {};
  };

  void DropEndedRegistrations();
  // These return whether more work is left.
  Result<bool> AdvanceToSnapshot(Instant now);
  Result<bool> FinishStep(const Step& step, Instant now);
  Result<std::optional<Step>> BeginStep(Instant now);
  // Offers the next rows of the step, up to a limit.
  Status OfferRows(Step& step);
  // Has the read pool load the next rows of the step, unless they are cached.
  void ReadAhead(Step& step, std::size_t end);
  // Ends the registrations whose changes GC may have removed.
  Status CheckSafePoint();
  // Removes the confirmations that hold at `applied`, and returns their highest bound.
  std::optional<mvcc::Timestamp> TakeConfirmed(Index applied, Instant now);
  void Resolve(mvcc::Timestamp confirmed, Instant now);
  // Deals with a replica that lags behind its leader or has none.
  void CheckProgress(Instant now);

  Context& context_;
  const RegionId region_;
  const std::uint64_t version_;
  const Index first_index_;  // The tap has the commands after it.
  std::vector<std::shared_ptr<Registration>> registrations_;
  bool has_waiting_ = false;  // A registration may not have started yet.
  std::unique_ptr<Step> step_;
  LockTracker locks_;
  mvcc::Timestamp flashback_bound_ = mvcc::kMaxTimestamp;
  std::vector<Pending> confirmations_;  // The replica has not reached their indexes yet.
  Instant confirmed_at_;
  Instant catch_up_at_;              // When the replica was last asked to catch up.
  mvcc::Timestamp raw_resolved_ts_;  // Locks and flashbacks do not concern raw keys.
  mvcc::Timestamp resolved_ts_;
};

}  // namespace rutile::feed
