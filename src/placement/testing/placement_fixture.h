#pragma once

#include <gtest/gtest.h>

#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "env/env.h"
#include "placement/cluster/membership.h"
#include "placement/cluster/store_tracker.h"
#include "placement/group/leader_relay.h"
#include "placement/group/leadership.h"
#include "placement/group/proposer.h"
#include "placement/group/raft_group.h"
#include "placement/state_machine.h"
#include "placement/tso/clock_sync.h"
#include "placement/tso/cluster_clock.h"

namespace rutile::placement {

// A clock that moves only when the test advances it.
class ManualClock final : public Clock {
 public:
  static constexpr std::uint64_t kStartMs = 1'700'000'000'000;

  Instant Now() const override { return Instant(Seconds(1000)) + elapsed_; }
  std::uint64_t WallMillis() const override {
    return kStartMs + static_cast<std::uint64_t>(ToMilliseconds(elapsed_));
  }
  void Advance(Duration span) { elapsed_ += span; }

 private:
  Duration elapsed_ = {};
};

// An executor that runs its tasks when the test says so. Delayed tasks never run.
class ManualExecutor final : public Executor {
 public:
  void Post(Task task) override { tasks_.push_back(std::move(task)); }
  void PostAfter(Duration /*delay*/, Task /*task*/) override {}
  void RunAll() {
    while (!tasks_.empty()) {
      for (Task& task : std::exchange(tasks_, {})) task();
    }
  }

 private:
  std::vector<Task> tasks_;
};

// Store 1's replica of a group with voters on stores 1 and 2 and a learner on store 3. It starts as
// the leader of term 1 with a lease. Proposals and ReadIndex rounds wait until the test ends them.
class FakeRaftGroup final : public RaftGroup {
 public:
  struct Proposal {
    Term term = {};
    std::string command = {};
    store::WriteDone done = {};
    Task on_step_down = {};
  };

  FakeRaftGroup() {
    replica_.region = std::make_shared<const store::Region>(
        store::Region{.id = store::kPlacementRegion,
                      .peers = {{PeerId(11), StoreId(1)},
                                {PeerId(12), StoreId(2)},
                                {PeerId(13), StoreId(3), store::PeerRole::kLearner}}});
    replica_.self = PeerId(11);
    Elect();
  }

  std::shared_ptr<const State> View() const override { return machine_.View(); }
  std::optional<store::LeaseState> GetLeaseState() const override { return replica_; }
  void CatchUp(CatchUpDone done) override { rounds_.push_back(std::move(done)); }
  void Propose(Term term, std::string command, store::WriteDone done, Task on_step_down) override {
    proposals_.push_back({term, std::move(command), std::move(done), std::move(on_step_down)});
  }

  const std::deque<Proposal>& proposals() const { return proposals_; }
  void SetLease(std::optional<Instant> until) { replica_.lease_until = until; }

  // Makes this replica the leader of the next term.
  void Elect() {
    replica_.term = Term(replica_.term.value() + 1);
    replica_.is_leader = true;
    replica_.leader = replica_.self;
    replica_.lease_until = Instant::max();
  }
  // Makes store 2 the leader. Proposals stay undecided.
  void StepDown() {
    replica_.is_leader = false;
    replica_.leader = PeerId(12);
    replica_.lease_until.reset();
    for (Proposal& proposal : proposals_) {
      if (proposal.on_step_down) std::exchange(proposal.on_step_down, nullptr)();
    }
  }

  // Applies a command as if another node had proposed it.
  void Apply(const Command& command) { ApplyEncoded(EncodeCommand(command)); }
  // Commits the proposals, including those that their callbacks make.
  void CommitAll() {
    while (!proposals_.empty()) CommitPending();
  }
  void CommitPending() {
    for (Proposal& proposal : std::exchange(proposals_, {})) {
      proposal.done(ApplyEncoded(proposal.command));
    }
  }
  void FailAll(const store::RegionError& error) {
    for (Proposal& proposal : std::exchange(proposals_, {})) proposal.done(error);
  }
  void FinishRounds() {
    for (CatchUpDone& done : std::exchange(rounds_, {})) done(std::nullopt);
  }

 private:
  class DiscardedBatch final : public store::ApplyBatch {
   public:
    engine::WriteBatch& changes() override { return changes_; }
    Result<std::optional<std::string>> Get(engine::ColumnFamily, std::string_view) override {
      return Status(Code::kInternal, "placement reads from memory");
    }

   private:
    engine::WriteBatch changes_;
  };

  store::WriteOutcome ApplyEncoded(std::string_view command) {
    DiscardedBatch batch;
    return machine_.Apply({.term = replica_.term, .index = Index(++applied_)}, command, batch)
        .value();
  }

  StateMachine machine_;
  std::uint64_t applied_ = 0;
  store::LeaseState replica_;
  std::deque<Proposal> proposals_;
  std::vector<CatchUpDone> rounds_;
};

// Provides the basic components of placement for node n1 in a cluster of n1, n2 and n3. The relay
// always serves requests locally.
class PlacementFixture : public ::testing::Test {
 protected:
  static StoreInfo InfoOf(std::uint64_t id) {
    const std::string name = "n" + std::to_string(id);
    return {.id = StoreId(id), .name = name, .address = name + ":1", .version = "8.5.0"};
  }
  static Member MemberOf(std::uint64_t id) {
    return {.store = StoreId(id), .name = InfoOf(id).name, .address = InfoOf(id).address};
  }

  // Records one round of heartbeats from a store that supports `version`.
  void Report(std::uint64_t id, std::uint64_t version = cluster_version::kNewest) {
    stores_.OnStoreHeartbeat({.store = StoreId(id), .cluster_version = version}, clock_.Now());
    stores_.OnRegionReport(InfoOf(id), clock_.Now());
  }

  virtual void Serve(const LeaderRequest& request, LeaderRelay::Done done) {
    proposer_.Serve(request.payload, std::move(done));
  }

  ManualClock machine_clock_;
  ClusterClock clock_{machine_clock_};
  ManualExecutor executor_;
  FakeRaftGroup group_;
  std::vector<std::vector<Member>> node_notifications_;
  int removal_notifications_ = 0;
  Membership membership_{
      {.self = InfoOf(1),
       .initial_nodes = {MemberOf(1), MemberOf(2), MemberOf(3)},
       .on_nodes = [this](const auto& nodes) { node_notifications_.push_back(nodes); },
       .on_removed = [this] { ++removal_notifications_; }},
      group_};
  Leadership leadership_{group_, membership_, clock_};
  ClockSync clock_sync_{clock_};
  StoreTracker stores_{group_, membership_, clock_sync_, clock_};
  LeaderRelay relay_{{.self = StoreId(1),
                      .leader = [] { return StoreId(1); },
                      .serve = [this](const LeaderRequest& request,
                                      LeaderRelay::Done done) { Serve(request, std::move(done)); },
                      .clock = clock_,
                      .executor = executor_}};
  Proposer proposer_{group_, leadership_, relay_, stores_};
};

}  // namespace rutile::placement
