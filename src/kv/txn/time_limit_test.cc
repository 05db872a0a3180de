// Tests the time limits of requests on simulated stores.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "kv/testing/lock_clients.h"

namespace rutile::kv {
namespace {

using mvcc::Timestamp;
using ::testing::HasSubstr;

class TimeLimitTest : public testing::LockClients {
 protected:
  static constexpr const char* kTimeIsUp = "server is busy: deadline is exceeded";

  // A `limit` of zero means none.
  store::RequestHeader Within(Duration limit) {
    if (limit == Duration::zero()) return {.region = kRegion};
    return {.region = kRegion, .context = {.deadline = store(leader_).clock().Now() + limit}};
  }
  PendingResponse PrewriteWithin(Duration limit, Timestamp start) {
    auto response = std::make_shared<std::optional<std::string>>();
    kv().Prewrite(Within(limit), Puts({Key("a")}, "x", start),
                  [response](const TxnReply<txn::PrewriteOutcome>& reply) {
                    EXPECT_FALSE(response->has_value()) << "answered twice";
                    if (const auto* error = std::get_if<store::RegionError>(&reply)) {
                      *response = ToString(*error);
                    } else if (const auto* status = std::get_if<Status>(&reply)) {
                      *response = status->ToString();
                    } else {
                      const auto& outcome = std::get<txn::PrewriteOutcome>(reply).outcome;
                      *response = outcome.errors.empty() ? "ok" : Show(outcome.errors.front());
                    }
                  });
    return response;
  }
  // Partitions the leader from the other stores. It remains leader for about another second.
  void CutLeaderOff() {
    std::set<StoreId> others;
    for (std::size_t i = 0; i < kStores; ++i) {
      if (i != leader_) others.insert(StoreId(i + 1));
    }
    network_.Partition({StoreId(leader_ + 1)}, others);
  }
};

TEST_F(TimeLimitTest, ACommandTimesOutWaitingForALatch) {
  CutLeaderOff();
  const Timestamp first = Now();
  const PendingResponse has_the_key = PrewriteWithin({}, first);
  const PendingResponse waits = PrewriteWithin(Milliseconds(200), Now());
  const PendingResponse behind = PrewriteWithin(Seconds(60), Now());
  EXPECT_EQ(2u, kv().scheduler().waiting());
  EXPECT_EQ("waits", Await(waits, Milliseconds(190)));
  EXPECT_EQ(kTimeIsUp, Await(waits, Milliseconds(20)));
  EXPECT_EQ(1u, kv().scheduler().waiting()) << "it has left the queue";
  // The expired command does not block those queued behind it.
  network_.HealAll();
  EXPECT_EQ("ok", Await(has_the_key, Milliseconds(500)));
  EXPECT_EQ("locked by " + ToString(first), Await(behind, Milliseconds(500)));
  world_.RunFor(Seconds(1));
  EXPECT_EQ(0u, kv().scheduler().waiting());
}

TEST_F(TimeLimitTest, AProposedCommandRunsToCompletion) {
  CutLeaderOff();
  const PendingResponse response = PrewriteWithin(Milliseconds(100), Now());
  EXPECT_EQ("waits", Await(response, Milliseconds(300)));
  network_.HealAll();
  EXPECT_EQ("ok", Await(response, Milliseconds(500)));
}

TEST_F(TimeLimitTest, ALockWaiterFailsAtItsDeadline) {
  const Timestamp first = Now();
  EXPECT_EQ("locked, absent", Await(RequestLock(Key("a"), first)));
  const auto ask_within = [&](Duration limit) {
    LockRequest request{.lock = {.keys = {{.key = Key("a")}},
                                 .primary = Key("a"),
                                 .start_ts = Now(),
                                 .for_update_ts = Now(),
                                 .ttl_ms = 10'000,
                                 .return_values = true}};
    auto response = std::make_shared<std::optional<std::string>>();
    kv().PessimisticLock(Within(limit), std::move(request),
                         [response](const PessimisticLocks::Reply& reply) {
                           EXPECT_FALSE(response->has_value()) << "answered twice";
                           *response = Show(reply);
                         });
    return response;
  };
  const PendingResponse soon = ask_within(Milliseconds(300)), later = ask_within(Seconds(5));
  EXPECT_EQ("waits", Await(soon, Milliseconds(290)));
  EXPECT_EQ(kTimeIsUp, Await(soon, Milliseconds(20)));
  EXPECT_EQ(1u, kv().locks().waiting());
  ReleaseLock(Key("a"), first);
  EXPECT_EQ("retry", Await(later, Milliseconds(100)));
}

class TimeLimitOfReadsTest : public TimeLimitTest {
 protected:
  void SetUp() override {
    options_.lease_reads = false;
    TimeLimitTest::SetUp();
  }
  // Starts a read and a command, which both must wait for the leader to confirm its leadership.
  void ReadWithin(Duration limit, std::string* read, PendingResponse* command) {
    kv().Get(Within(limit), Key("a"), {.at = Now()}, [read](TxnReply<mvcc::ReadResult> reply) {
      const auto* error = std::get_if<store::RegionError>(&reply);
      *read = error == nullptr ? "read" : ToString(*error);
    });
    *command = PrewriteWithin(limit, Now());
  }
};

TEST_F(TimeLimitOfReadsTest, ARequestTimesOutIfTheReadIndexTakesTooLong) {
  CutLeaderOff();
  std::string short_read, long_read;
  PendingResponse short_command, long_command;
  ReadWithin(Milliseconds(100), &short_read, &short_command);
  world_.RunFor(Milliseconds(300));
  network_.HealAll();
  world_.RunFor(Milliseconds(500));
  EXPECT_EQ(kTimeIsUp, short_read);
  EXPECT_EQ(kTimeIsUp, Await(short_command, Seconds(1)));
  EXPECT_EQ("absent", Read(Key("a"), Now())) << "nothing was locked";
  CutLeaderOff();
  ReadWithin(Seconds(5), &long_read, &long_command);
  world_.RunFor(Milliseconds(300));
  network_.HealAll();
  world_.RunFor(Milliseconds(500));
  EXPECT_EQ("read", long_read);
  EXPECT_EQ("ok", Await(long_command, Seconds(1)));
}

}  // namespace
}  // namespace rutile::kv
