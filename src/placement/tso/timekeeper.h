#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

#include "base/diagnostics/problem.h"
#include "codec/clock_errors.h"
#include "placement/cluster/store_tracker.h"
#include "placement/command.h"
#include "placement/tso/clock_sync.h"
#include "placement/tso/timestamp_lead.h"
#include "placement/tso/tso.h"

namespace rutile::placement {

// Returns the time with which a cluster starts. `saved_ms` is the last time that it has replicated,
// or zero. Without a majority that agrees, the result errs toward the past, where nothing expires.
std::uint64_t ChooseStartTime(const ClockReadings& clocks, std::uint64_t saved_ms, bool is_held);

// The cluster time for decisions that last, such as whether a key or a safe point has expired.
//
// It shows the ClusterClock, but becomes unknown again while ClockSync distrusts that clock after a
// suspend. So a caller must not assume that a time which it has found known stays known.
//
// Thread-safe.
class TrustedClock final : public Clock {
 public:
  TrustedClock(const ClusterClock& clock, const ClockSync& sync) : clock_(clock), sync_(sync) {}

  Instant Now() const override { return clock_.Now(); }
  std::uint64_t WallMillis() const override { return clock_.WallMillis(); }
  bool IsWallTimeKnown() const override {
    return sync_.is_established() ? sync_.IsTrusted() : clock_.IsWallTimeKnown();
  }

 private:
  const ClusterClock& clock_;
  const ClockSync& sync_;
};

// Decides the cluster time on the placement leader; docs/internals/placement.md has the rules.
//
// It establishes the time when all nodes have restarted, and then steers it toward the
// MajorityTime. A single node has no second witness, and neither has a time that was chosen among
// disagreeing clocks. Such a time is held: it makes a large step only through Accept(). If a
// single node's time is held because of a long downtime, a steady TimestampLead keeps timestamps
// with its clock. The timekeeper also replicates the codec::ClockErrors, and gives up the
// leadership if this node's clock is wrong.
//
// Tick() runs on the executor. The other methods are thread-safe.
class Timekeeper {
 public:
  // The references must outlive the object and the tasks that it posts.
  struct Deps {
    RaftGroup& group;
    const Leadership& leadership;
    const Membership& membership;
    const StoreTracker& stores;
    ClockSync& sync;
    Tso& tso;
    const ClusterClock& clock;
    Executor& executor;
    std::function<void()> announce;  // Sends a store heartbeat soon.
    std::function<void(PeerId)> transfer_leadership;
  };

  explicit Timekeeper(Deps deps);

  // Calls Tick() from now on.
  void Start();
  void Tick();

  // Steps the cluster time to that of the wall clocks. It fails with kUnavailable unless this node
  // leads, and with kFailedPrecondition unless a majority of the clocks agrees.
  void Accept(UniqueFunction<void(Status)> done);

  const Clock& trusted_clock() const { return trusted_clock_; }
  // Returns the cluster time for unsafe recovery. If it is unknown, the result is the time with
  // which the reachable nodes would start as a cluster of their own, or a later one that both this
  // machine and the operator's have reached. `operator_ms` is zero if that clock is unknown.
  std::uint64_t RecoveryMillis(std::uint64_t operator_ms) const;

  std::vector<Problem> Problems() const { return problems_.All(); }

 private:
  // What a leader knows within one term.
  struct Tenure {
    Term term = {};
    Instant began = {};
    codec::ClockErrors errors = {};  // The replicated record follows this one.
    // These count the consecutive ticks at which a step, or a leader transfer, was called for.
    int step_ticks = 0;
    int skewed_ticks = 0;
    // The lead that must be replicated before the time is established.
    std::optional<TimestampLead> downtime = {};
  };

  void OnTimer();
  bool IsLeading() const { return deps_.group.LeaderTerm() == tenure_.term; }
  void BeginTenure();
  void Lead();
  // Returns false if it waits for more clocks, or for the record of a downtime.
  bool Establish(const State& state, const ClockReadings& clocks);
  // Returns how far `ms` is ahead of the majority, not counting what network delay may explain.
  std::int64_t ErrorOf(std::uint64_t ms, const MajorityTime& majority) const;
  void ObserveError(const State& state, const MajorityTime& majority);
  void Steer(const State& state, const MajorityTime& majority, bool is_alone);
  // If a proposal fails, the next tick repeats it.
  void Propose(const Command& command);
  void ProposeLead(const State& state, const TimestampLead& lead);
  void Replicate(const State& state, const std::optional<MajorityTime>& majority);
  void HandOverIfSkewed();
  Status AcceptNow();

  const Deps deps_;
  const TrustedClock trusted_clock_;
  Instant known_at_;  // The last tick at which the time was known, or else the start.
  ProblemRegistry problems_;
  Tenure tenure_;
  bool is_confirming_ = false;
};

}  // namespace rutile::placement
