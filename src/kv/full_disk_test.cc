// What transactions may still do on a store whose disk runs full.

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
    // The followers have even less space, or the leader would hand over to one of them.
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
  static std::string Told(const TxnReply<T>& reply) {
    if (const auto* status = std::get_if<Status>(&reply)) return status->ToString();
    const auto* error = std::get_if<store::RegionError>(&reply);
    if (error == nullptr) return "done";
    return std::holds_alternative<store::DiskFull>(*error) ? "disk full" : ToString(*error);
  }
  // A transaction whose client has left its locks.
  Timestamp Leave(const std::string& suffix) {
    const Timestamp start = Now();
    EXPECT_EQ("done", Told(Await(&TxnKv::Prewrite, Puts({Key(suffix)}, "x", start))));
    return start;
  }
  std::string PrewriteDeletion(const std::string& suffix, bool uses_reserve) {
    txn::PrewriteRequest request{.primary = Key(suffix), .start = Now(), .ttl_ms = 3000};
    request.mutations.push_back({.kind = txn::Mutation::Kind::kDelete, .key = Key(suffix)});
    return Told(Await(&TxnKv::Prewrite, std::move(request),
                      {.region = kRegion, .uses_reserve = uses_reserve}));
  }
  // What each call is told that ends a transaction, or keeps it alive, or finds out about it.
  std::vector<std::string> End(const std::vector<Timestamp>& starts) {
    std::vector<std::string> told;
    told.push_back(
        Told(Await(&TxnKv::Commit,
                   txn::CommitRequest{.keys = {Key("0")}, .start = starts[0], .commit = Now()})));
    told.push_back(Told(
        Await(&TxnKv::Rollback, txn::RollbackRequest{.keys = {Key("1")}, .start = starts[1]})));
    told.push_back(
        Told(Await(&TxnKv::Resolve, txn::ResolveRequest{.keys = {Key("2")}, .start = starts[2]})));
    told.push_back(Told(
        Await(&TxnKv::Heartbeat,
              txn::HeartbeatRequest{.primary = Key("3"), .start = starts[3], .ttl_ms = 60'000})));
    told.push_back(Told(Await(
        &TxnKv::CheckStatus,
        txn::StatusRequest{.primary = Key("4"), .start = starts[4], .now = mvcc::kMaxTimestamp})));
    told.push_back(Told(Await(&TxnKv::CheckSecondaryLocks,
                              txn::SecondaryLocksRequest{.keys = {Key("5")}, .start = Now()})));
    return told;
  }
};

TEST_F(FullDiskTest, WhatEndsATransactionHasRoomOnADiskThatIsAlmostFull) {
  std::vector<Timestamp> starts;
  for (const char* suffix : {"0", "1", "2", "3", "4"}) starts.push_back(Leave(suffix));
  LeaveFree(kReserve * 3 / 4);
  EXPECT_EQ("disk full", Told(Await(&TxnKv::Prewrite, Puts({Key("new")}, "x", Now()))));
  EXPECT_EQ("disk full", PrewriteDeletion("old", false));
  EXPECT_EQ("done", PrewriteDeletion("old", true)) << "the client allows it";

  EXPECT_EQ(std::vector<std::string>(6, "done"), End(starts));
  // Nobody meets a lock of the dead any more.
  EXPECT_EQ("x", Read(Key("0"), Now()));
  for (const char* suffix : {"1", "2", "4"}) EXPECT_EQ("absent", Read(Key(suffix), Now()));
  EXPECT_THAT(Read(Key("3"), Now()), StartsWith("locked")) << "its client lives";
}

TEST_F(FullDiskTest, NothingGrowsWhereItCouldStopTheNode) {
  std::vector<Timestamp> starts;
  for (const char* suffix : {"0", "1", "2", "3", "4"}) starts.push_back(Leave(suffix));
  LeaveFree(kReserve / 4);
  EXPECT_EQ(std::vector<std::string>(6, "disk full"), End(starts));
  EXPECT_EQ("disk full", PrewriteDeletion("old", true));
  std::string told = "not answered";
  store::Command command;
  command.mutations.push_back({.kind = store::Mutation::Kind::kDelete, .key = BorderOf(0)});
  store(leader_).Write(Header(), std::move(command), [&](const store::WriteOutcome& outcome) {
    const auto* error = std::get_if<store::RegionError>(&outcome);
    told = error == nullptr ? "done" : ToString(*error);
  });
  world_.RunFor(Seconds(1));
  EXPECT_EQ("done", told) << "a raw deletion makes space";
  EXPECT_EQ("absent", Read(Key("new"), Now()));

  LeaveFree(2 * kReserve + (std::uint64_t{32} << 20));
  EXPECT_EQ(std::vector<std::string>(6, "done"), End(starts));
}

}  // namespace
}  // namespace rutile::kv
