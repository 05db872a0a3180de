// Tests which stale reads a follower serves without contacting the leader.

#include "kv/timestamp/resolved_timestamps.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "kv/testing/txn_stores.h"

namespace rutile::kv {
namespace {

using mvcc::Timestamp;

class StaleReads : public testing::TxnStores {
 protected:
  static store::RequestHeader Stale() {
    store::RequestHeader header = Header();
    header.epoch = store::RegionEpoch{.conf_version = 1, .version = 1};
    header.from_follower = header.stale = true;
    return header;
  }
  std::size_t follower_index() const { return (leader_ + 1) % kStores; }
  // Reads on a follower, and returns nullopt if it does not respond immediately.
  std::optional<std::string> ReadLocally(const std::string& key, Timestamp at) {
    std::optional<std::string> read;
    kv_[follower_index()]->Get(
        Stale(), key, {.at = at}, [&](const TxnReply<mvcc::ReadResult>& reply) {
          const auto* response = std::get_if<mvcc::ReadResult>(&reply);
          if (response == nullptr) return;
          const auto* found = std::get_if<std::optional<mvcc::FoundValue>>(response);
          read = found == nullptr ? "locked" : *found ? (*found)->value : "absent";
        });
    const std::optional<std::string> result = read;
    world_.RunFor(Milliseconds(500));  // A late response must arrive while `read` still exists.
    return result;
  }
  // Makes the follower advance its resolved timestamp, and waits for that.
  void Resolve() {
    ReadLocally(Key("none"), Now());
    world_.RunFor(Milliseconds(500));
  }
  // Polls all stores every two seconds, as clients do. Returns the lowest of the last replies.
  Timestamp PollStores(int rounds) {
    Timestamp lowest;
    for (int round = 0; round < rounds; ++round) {
      world_.RunFor(Seconds(2));
      lowest = mvcc::kMaxTimestamp;
      for (const auto& kv : kv_) {
        if (kv != nullptr) lowest = std::min(lowest, kv->MinResolvedTs("", ""));
      }
    }
    return lowest;
  }
};

TEST_F(StaleReads, AreServedLocallyBelowTheResolvedTimestamp) {
  Write({Key("a")}, "1");
  const Timestamp first = Now();
  Write({Key("a")}, "2");
  EXPECT_EQ(std::nullopt, ReadLocally(Key("a"), first)) << "nothing is resolved yet";
  Resolve();
  EXPECT_EQ("1", ReadLocally(Key("a"), first));
  EXPECT_EQ(std::nullopt, ReadLocally(Key("a"), Now()));
}

TEST_F(StaleReads, NeedNoLeader) {
  Write({Key("a")}, "1");
  const Timestamp before = Now();
  Resolve();
  const std::size_t follower = follower_index();
  for (std::size_t i = 0; i < kStores; ++i) {
    if (i != follower) Stop(i);
  }
  world_.RunFor(Seconds(5));
  EXPECT_EQ("1", ReadLocally(Key("a"), before));
  EXPECT_EQ(std::nullopt, ReadLocally(Key("a"), Now()));
}

// Clients poll every store for its resolved timestamp, whether or not they use stale reads.
TEST_F(StaleReads, ResolvingDoesNotDelayReadsOnTheLeader) {
  Write({Key("a")}, "1");
  Resolve();
  processes_[leader_].apply->Pause();
  kv_[leader_]->Prewrite(Header(), Puts({Key("b")}, "x", Now()), [](const auto&) {});
  world_.RunFor(Milliseconds(100));  // The prewrite is committed but not applied here.
  bool is_answered = false;
  kv_[leader_]->Get(Header(), Key("a"), {.at = Now()}, [&](const auto&) { is_answered = true; });
  EXPECT_TRUE(is_answered);
  processes_[leader_].apply->Resume();
  world_.RunFor(Milliseconds(500));
}

TEST_F(StaleReads, WaitForTransactionsInProgress) {
  Write({Key("a")}, "1");
  const Timestamp before = Now(), start = Now();
  Must(Await(&TxnKv::Prewrite, Puts({Key("a")}, "2", start)));
  const Timestamp between = Now();
  Resolve();
  EXPECT_EQ("1", ReadLocally(Key("a"), before));
  EXPECT_EQ(std::nullopt, ReadLocally(Key("a"), between)) << "it may be committed there";
  EXPECT_EQ(std::nullopt, ReadLocally(Key("b"), between));
  const Timestamp commit = Now();
  Must(Await(&TxnKv::Commit,
             txn::CommitRequest{.keys = {Key("a")}, .start_ts = start, .commit_ts = commit}));
  Resolve();
  EXPECT_EQ("1", ReadLocally(Key("a"), between));
  EXPECT_EQ("2", ReadLocally(Key("a"), commit));
}

// A lock with a later min_commit_ts, or one that writes no value, does not block the read.
TEST_F(StaleReads, DoNotWaitForLocksThatCommitLater) {
  Write({Key("a")}, "1");
  txn::PrewriteRequest request = Puts({Key("a")}, "2", Now());
  const Timestamp between = Now();
  request.min_commit_ts = Now();
  Must(Await(&TxnKv::Prewrite, request));
  txn::PrewriteRequest only_locks = Puts({Key("b")}, "", Now());
  only_locks.mutations.front().kind = txn::Mutation::Kind::kLock;
  Must(Await(&TxnKv::Prewrite, only_locks));
  Resolve();
  EXPECT_EQ("1", ReadLocally(Key("a"), between));
  EXPECT_EQ(std::nullopt, ReadLocally(Key("a"), request.min_commit_ts));
}

// A pipelined transaction runs for a long time, and broadcasts its min_commit_ts.
TEST_F(StaleReads, UseTheBroadcastMinCommitTsOfPipelinedTransactions) {
  Write({Key("a")}, "1");
  Write({Key("b")}, "1");
  txn::PrewriteRequest flush = Puts({Key("a")}, "2", Now());
  flush.generation = 1;
  Must(Await(&TxnKv::Prewrite, flush));
  const Timestamp between = Now(), reported = Now(), after = Now();
  Resolve();
  EXPECT_EQ(std::nullopt, ReadLocally(Key("b"), between));
  kv_[follower_index()]->statuses().Update(flush.start_ts, reported);
  Resolve();
  EXPECT_EQ("1", ReadLocally(Key("b"), between));
  EXPECT_EQ("locked", ReadLocally(Key("a"), between)) << "the client must check the primary lock";
  EXPECT_EQ(std::nullopt, ReadLocally(Key("b"), reported));
  kv_[follower_index()]->statuses().Update(flush.start_ts, after);
  Resolve();
  EXPECT_EQ("1", ReadLocally(Key("b"), reported));
  EXPECT_EQ(std::nullopt, ReadLocally(Key("b"), after));
}

// Only pipelined transactions also record the broadcast timestamp in their primary lock.
TEST_F(StaleReads, IgnoreTheBroadcastMinCommitTsOfOtherTransactions) {
  Write({Key("b")}, "1");
  const txn::PrewriteRequest request = Puts({Key("a")}, "2", Now());
  Must(Await(&TxnKv::Prewrite, request));
  const Timestamp between = Now();
  kv_[follower_index()]->statuses().Update(request.start_ts, Now());
  Resolve();
  EXPECT_EQ(std::nullopt, ReadLocally(Key("b"), between));
}

// A transaction with in-memory locks on the leader is in progress, even if a follower has applied
// it.
TEST_F(StaleReads, WaitForTheLeadersInMemoryLocks) {
  const txn::PrewriteRequest request = OnePhase({Key("a")}, "1");
  processes_[leader_].apply->Pause();
  kv().Prewrite(Header(), request, [](const auto&) {});
  world_.RunFor(Milliseconds(200));
  const Timestamp now = Now();
  Resolve();
  EXPECT_EQ(std::nullopt, ReadLocally(Key("b"), now));
  processes_[leader_].apply->Resume();
  world_.RunFor(Seconds(1));
  Resolve();
  EXPECT_EQ("absent", ReadLocally(Key("b"), now));
  EXPECT_EQ("1", ReadLocally(Key("a"), now));
}

// Resolving counts as a read, so the leader chooses later commit timestamps above it.
TEST_F(StaleReads, NothingCommitsBelowTheResolvedTimestamp) {
  const txn::PrewriteRequest request = OnePhase({Key("a")}, "1");
  const Timestamp before = Now();
  Resolve();
  EXPECT_GT(Must(Await(&TxnKv::Prewrite, request)).one_pc_commit_ts, before);
}

TEST_F(StaleReads, PollsLetIdleRegionsHibernateAndStillAdvance) {
  Write({Key("a")}, "1");
  PollStores(8);
  const Timestamp before = Now();
  EXPECT_GT(PollStores(2), before);
  world_.RunFor(Milliseconds(100));
  for (std::size_t i = 0; i < kStores; ++i) {
    const std::vector<store::ReplicaStatus> replicas = Replicas(i);
    ASSERT_EQ(replicas.size(), 1U);
    EXPECT_TRUE(replicas[0].hibernated) << "store " << i;
  }
}

TEST_F(StaleReads, ALockInAFormerlyIdleRegionHoldsBackPolls) {
  const Timestamp while_idle = PollStores(8);
  const Timestamp start = Now();
  Must(Await(&TxnKv::Prewrite, Puts({Key("a")}, "1", start)));
  EXPECT_GE(PollStores(1), while_idle);
  EXPECT_EQ(PollStores(8), start);

  const Timestamp commit = Now();
  Must(Await(&TxnKv::Commit,
             txn::CommitRequest{.keys = {Key("a")}, .start_ts = start, .commit_ts = commit}));
  EXPECT_GT(PollStores(2), commit);
}

TEST_F(StaleReads, DoNotTrustTheTimestampThatAnIdleFollowerReports) {
  PollStores(8);
  processes_[follower_index()].apply->Pause();
  Write({Key("a")}, "1");
  const Timestamp at = Now();
  PollStores(3);
  bool is_answered = false;
  kv_[follower_index()]->Get(Stale(), Key("a"), {.at = at},
                             [&](const auto&) { is_answered = true; });
  EXPECT_FALSE(is_answered);
  processes_[follower_index()].apply->Resume();
  ASSERT_TRUE(world_.RunUntil([&] { return is_answered; }, Seconds(10)));
  Resolve();
  EXPECT_EQ("1", ReadLocally(Key("a"), at));
}

TEST_F(StaleReads, AFollowerWithUnappliedEntriesHoldsBackPolls) {
  PollStores(8);
  processes_[follower_index()].apply->Pause();
  const Timestamp before = Now();
  Write({Key("a")}, "1");
  EXPECT_LT(PollStores(3), before);
  processes_[follower_index()].apply->Resume();
  EXPECT_GT(PollStores(3), before);
}

TEST_F(StaleReads, AnIdleRegionWithoutALeaderHoldsBackPolls) {
  PollStores(8);
  for (std::size_t i = 0; i < kStores; ++i) {
    if (i != follower_index()) Stop(i);
  }
  world_.RunFor(Seconds(5));
  const Timestamp without_leader = Now();
  EXPECT_LT(PollStores(4), without_leader);
}

TEST_F(StaleReads, KeepTheirReplicaResolvedByPolls) {
  Write({Key("a")}, "1");
  PollStores(8);
  Resolve();
  PollStores(8);
  const Timestamp at = Now();
  PollStores(2);
  EXPECT_EQ("1", ReadLocally(Key("a"), at));
}

// A request with a wrong epoch gets a region error.
TEST_F(StaleReads, CheckTheRegionEpoch) {
  Resolve();
  const Timestamp at = Now();
  Resolve();
  store::RequestHeader header = Stale();
  header.epoch->version = 7;
  const std::size_t leader = std::exchange(leader_, follower_index());
  EXPECT_THAT(Read(Key("a"), at, header), ::testing::HasSubstr("epoch"));
  leader_ = leader;
}

// Polls the store that leads the first of many regions.
class SafeTsPolls : public testing::TxnStores {
 protected:
  SafeTsPolls() { regions_ = 20; }

  // Returns the last reply, and sets `visits_` to its cost.
  Timestamp Poll(int rounds, const KeyRange& range = {}) {
    if (!resolved_) {
      resolved_.emplace(store(leader_), concurrency_, [this](TimestampDone done) { done(Now()); });
    }
    Timestamp reply;
    for (int round = 0; round < rounds; ++round) {
      const std::uint64_t before = resolved_->visits();
      reply = resolved_->Poll(range);
      visits_ = resolved_->visits() - before;
      world_.RunFor(Seconds(2));
    }
    return reply;
  }

  txn::ConcurrencyManager concurrency_;
  std::optional<ResolvedTimestamps> resolved_;
  std::uint64_t visits_ = 0;
};

TEST_F(SafeTsPolls, VisitOnlyReplicasThatAreActiveOrLocked) {
  Poll(15);
  const Timestamp before = Now();
  EXPECT_GT(Poll(2), before);
  EXPECT_EQ(visits_, 0U);

  const Timestamp start = Now();
  Must(Await(&TxnKv::Prewrite, Puts({Key("a")}, "1", start)));
  EXPECT_EQ(Poll(4), start);
  EXPECT_EQ(visits_, 1U);
  EXPECT_GT(Poll(1, {.lower = StartKeyOf(5), .upper = StartKeyOf(6)}), start);
  EXPECT_EQ(Poll(1, {.lower = StartKeyOf(regions_)}), Timestamp());

  store(leader_).Stop();
  EXPECT_EQ(resolved_->Poll({}), start);
}

TEST_F(SafeTsPolls, DoNotRiseOnceAParkedReplicaHasALock) {
  Poll(15);
  const Timestamp start = Now();
  const Timestamp reported = Poll(1);
  ASSERT_LT(reported, start);
  Must(Await(&TxnKv::Prewrite, Puts({Key("a")}, "1", start)));
  world_.RunFor(Milliseconds(100));
  EXPECT_EQ(Poll(1), reported);
}

}  // namespace
}  // namespace rutile::kv
