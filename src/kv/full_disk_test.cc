// Tests which transactional commands a store accepts when its disk is nearly full.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <variant>
#include <vector>

#include "kv/testing/txn_stores.h"

namespace rutile::kv {
namespace {

using mvcc::Timestamp;
using ::testing::StartsWith;

constexpr std::uint64_t kReserve = std::uint64_t{8} << 20;

class FullDiskTest : public testing::TxnStores {
 protected:
  FullDiskTest() { options_.disk_reserve_bytes = kReserve; }

  void LeaveFree(std::uint64_t bytes) {
    // The followers get even less free space, or the leader would transfer leadership to one.
    for (std::size_t i = 0; i < kStores; ++i) {
      auto& other = processes_[i].machine->disk();
      if (i != leader_) other.SetCapacity(other.used_bytes() + kReserve / 4);
    }
    world_.RunFor(Seconds(3));
    auto& disk = processes_[leader_].machine->disk();
    disk.SetCapacity(disk.used_bytes() + bytes);
    world_.RunFor(Seconds(2));
  }
  template <class T>
  static std::string Describe(const TxnReply<T>& reply) {
    if (const auto* status = std::get_if<Status>(&reply)) return status->ToString();
    const auto* error = std::get_if<store::RegionError>(&reply);
    if (error == nullptr) return "done";
    return std::holds_alternative<store::DiskFull>(*error) ? "disk full" : ToString(*error);
  }
  // Prewrites a key and leaves it locked, like a client that has died.
  Timestamp LeaveLock(const std::string& suffix) {
    const Timestamp start = Now();
    EXPECT_EQ("done", Describe(Await(&TxnKv::Prewrite, Puts({Key(suffix)}, "x", start))));
    return start;
  }
  std::string PrewriteDeletion(const std::string& suffix, bool uses_reserve) {
    txn::PrewriteRequest request{.primary = Key(suffix), .start_ts = Now(), .ttl_ms = 3000};
    request.mutations.push_back({.kind = txn::Mutation::Kind::kDelete, .key = Key(suffix)});
    return Describe(Await(&TxnKv::Prewrite, std::move(request),
                          {.region = kRegion, .uses_reserve = uses_reserve}));
  }
  // Returns the result of each command that finishes a transaction, keeps it alive or checks its
  // status.
  std::vector<std::string> FinishTransactions(const std::vector<Timestamp>& starts) {
    std::vector<std::string> results;
    results.push_back(Describe(
        Await(&TxnKv::Commit,
              txn::CommitRequest{.keys = {Key("0")}, .start_ts = starts[0], .commit_ts = Now()})));
    results.push_back(Describe(
        Await(&TxnKv::Rollback, txn::RollbackRequest{.keys = {Key("1")}, .start_ts = starts[1]})));
    results.push_back(Describe(
        Await(&TxnKv::Resolve, txn::ResolveRequest{.keys = {Key("2")}, .start_ts = starts[2]})));
    results.push_back(Describe(Await(
        &TxnKv::Heartbeat,
        txn::HeartbeatRequest{.primary = Key("3"), .start_ts = starts[3], .ttl_ms = 60'000})));
    results.push_back(Describe(
        Await(&TxnKv::CheckStatus,
              txn::StatusRequest{
                  .primary = Key("4"), .start_ts = starts[4], .current_ts = mvcc::kMaxTimestamp})));
    results.push_back(
        Describe(Await(&TxnKv::CheckSecondaryLocks,
                       txn::SecondaryLocksRequest{.keys = {Key("5")}, .start_ts = Now()})));
    return results;
  }
};

TEST_F(FullDiskTest, FinishingATransactionMayUseTheDiskReserve) {
  std::vector<Timestamp> starts;
  for (const char* suffix : {"0", "1", "2", "3", "4"}) starts.push_back(LeaveLock(suffix));
  LeaveFree(kReserve * 3 / 4);
  EXPECT_EQ("disk full", Describe(Await(&TxnKv::Prewrite, Puts({Key("new")}, "x", Now()))));
  EXPECT_EQ("disk full", PrewriteDeletion("old", false));
  EXPECT_EQ("done", PrewriteDeletion("old", true)) << "the client allows it";

  EXPECT_EQ(std::vector<std::string>(6, "done"), FinishTransactions(starts));
  // The locks of the finished transactions no longer block reads.
  EXPECT_EQ("x", Read(Key("0"), Now()));
  for (const char* suffix : {"1", "2", "4"}) EXPECT_EQ("absent", Read(Key(suffix), Now()));
  EXPECT_THAT(Read(Key("3"), Now()), StartsWith("locked")) << "its client is alive";
}

TEST_F(FullDiskTest, OnlyDeletionsAreAcceptedWhenTheReserveIsNearlyUsedUp) {
  std::vector<Timestamp> starts;
  for (const char* suffix : {"0", "1", "2", "3", "4"}) starts.push_back(LeaveLock(suffix));
  LeaveFree(kReserve / 4);
  EXPECT_EQ(std::vector<std::string>(6, "disk full"), FinishTransactions(starts));
  EXPECT_EQ("disk full", PrewriteDeletion("old", true));
  std::string result = "not answered";
  store::Command command;
  command.mutations.push_back({.kind = store::Mutation::Kind::kDelete, .key = StartKeyOf(0)});
  store(leader_).Write(Header(), std::move(command), [&](const store::WriteOutcome& outcome) {
    const auto* error = std::get_if<store::RegionError>(&outcome);
    result = error == nullptr ? "done" : ToString(*error);
  });
  world_.RunFor(Seconds(1));
  EXPECT_EQ("done", result) << "a raw deletion frees space";
  EXPECT_EQ("absent", Read(Key("new"), Now()));

  LeaveFree(2 * kReserve + (std::uint64_t{32} << 20));
  EXPECT_EQ(std::vector<std::string>(6, "done"), FinishTransactions(starts));
}

}  // namespace
}  // namespace rutile::kv
