// Tests deadlock detection: the reports that stores exchange, and cycles of waits on simulated
// stores.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "kv/lock/deadlock_leader.h"
#include "kv/lock/deadlock_report.h"
#include "kv/testing/lock_clients.h"

namespace rutile::kv {
namespace {

using mvcc::Timestamp;
using ::testing::IsEmpty;
using ::testing::SizeIs;

constexpr Instant kNow{};

txn::WaitFor Wait(std::uint64_t waiter, std::uint64_t holder, const std::string& key = "k") {
  return {.waiter = Timestamp(waiter),
          .holder = Timestamp(holder),
          .key = key,
          .key_hash = key.size(),
          .tag = "t"};
}

TEST(DeadlockMessages, RoundTripAndAreRejectedWhenTruncated) {
  const DeadlockReport report{
      .number = 300, .is_full = true, .waits = {{WaitId(7), Wait(1, 2)}}, .ended = {WaitId(5)}};
  const std::string bytes = Encode(report);
  const auto decoded = std::get<DeadlockReport>(DecodeDeadlockMessage(bytes).value());
  EXPECT_EQ(report.number, decoded.number);
  EXPECT_TRUE(decoded.is_full);
  EXPECT_EQ(report.waits, decoded.waits);
  EXPECT_EQ(report.ended, decoded.ended);
  const DeadlockVerdict verdict{
      .id = WaitId(7),
      .deadlock = {
          .key = "k", .holder = Timestamp(2), .closing = Wait(2, 1), .chain = {Wait(2, 1)}}};
  const std::string verdict_bytes = Encode(verdict);
  const auto decoded_verdict =
      std::get<DeadlockVerdict>(DecodeDeadlockMessage(verdict_bytes).value());
  EXPECT_EQ(verdict.id, decoded_verdict.id);
  EXPECT_EQ(verdict.deadlock, decoded_verdict.deadlock);
  for (std::size_t size = 0; size < bytes.size(); ++size) {
    EXPECT_FALSE(DecodeDeadlockMessage(bytes.substr(0, size)).ok());
  }
  for (std::size_t size = 0; size < verdict_bytes.size(); ++size) {
    EXPECT_FALSE(DecodeDeadlockMessage(verdict_bytes.substr(0, size)).ok());
  }
  EXPECT_FALSE(DecodeDeadlockMessage(bytes + "x").ok());
}

TEST(DeadlockMessages, HoldersFollowTheFieldsThatEarlierVersionsRead) {
  DeadlockReport report{.number = 2, .ended = {WaitId(5)}};
  const std::string earlier = {1, 2, 0, 0, 1, 5};
  EXPECT_EQ(earlier, Encode(report));
  report.holders["a"] = {Timestamp(7), Timestamp(8)};
  report.holders["b"] = {};
  const std::string bytes = earlier + std::string{1, 'a', 2, 7, 8, 1, 'b', 0};
  EXPECT_EQ(bytes, Encode(report));
  EXPECT_EQ(report.holders, std::get<DeadlockReport>(DecodeDeadlockMessage(bytes).value()).holders);
}

TEST(WaitReporter, AHandOverReportsTheOtherWaitersOnlyToEarlierVersions) {
  WaitReporter reporter(StoreId(1), 2000, 0);
  WaitFormat format = WaitFormat::kPerHolder;
  // The counts are those of the reported waits, ended waits and keys.
  using Counts = std::vector<std::size_t>;
  const auto report = [&] {
    const DeadlockReport sent = reporter.TakeReports(StoreId(2), Term(5), false, format).at(0);
    return Counts{sent.waits.size(), sent.ended.size(), sent.holders.size()};
  };
  for (std::uint64_t i = 1; i <= 500; ++i) {
    EXPECT_FALSE(reporter.RecordWait(WaitId(i), Wait(i, 0), {Timestamp(900)}));
  }
  EXPECT_EQ(report(), (Counts{500, 0, 0}));
  reporter.SetHolders("k", {});
  EXPECT_EQ(report(), (Counts{0, 500, 0}));
  reporter.SetHolders("k", {Timestamp(1), Timestamp(901)});
  EXPECT_EQ(report(), (Counts{999, 0, 0}));

  format = WaitFormat::kPerKey;
  EXPECT_EQ(report(), (Counts{500, 0, 1}));
  reporter.SetHolders("k", {});
  reporter.RemoveWait(WaitId(1));
  EXPECT_EQ(report(), (Counts{0, 1, 1}));
  reporter.SetHolders("k", {Timestamp(1), Timestamp(902)});
  EXPECT_EQ(report(), (Counts{0, 0, 1}));
  EXPECT_FALSE(reporter.RecordWait(WaitId(501), Wait(501, 0), {Timestamp(1), Timestamp(902)}));
  EXPECT_EQ(report(), (Counts{1, 0, 0}));
  reporter.RemoveWait(WaitId(7));
  EXPECT_EQ(report(), (Counts{0, 1, 0}));
  reporter.ReportAgain(WaitId(7));
  reporter.ReportAgain(WaitId(8));
  EXPECT_EQ(report(), (Counts{1, 0, 0}));
}

TEST(WaitReporter, AFullReportReplacesTooManyChanges) {
  WaitReporter reporter(StoreId(1), 10, 0);
  reporter.TakeReports(StoreId(2), Term(5), false);
  for (std::uint64_t i = 1; i <= 20; ++i) {
    EXPECT_FALSE(reporter.RecordWait(WaitId(i), Wait(i, 0), {Timestamp(900)}));
    if (i > 1) reporter.RemoveWait(WaitId(i));
  }
  const DeadlockReport report = reporter.TakeReports(StoreId(2), Term(5), false).at(0);
  EXPECT_TRUE(report.is_full);
  EXPECT_THAT(report.waits, SizeIs(1));
  EXPECT_THAT(report.holders, SizeIs(1));
}

TEST(WaitReporter, ReportsChangesAndSendsANewLeaderEverything) {
  WaitReporter reporter(StoreId(1), 10, 100);
  EXPECT_FALSE(reporter.RecordWait(WaitId(1), Wait(1, 0, "a"), {Timestamp(2)}));
  EXPECT_FALSE(reporter.RecordWait(WaitId(2), Wait(3, 0, "b"), {Timestamp(4)}));
  auto reports = reporter.TakeReports(StoreId(2), Term(5), false);
  ASSERT_THAT(reports, SizeIs(1));
  EXPECT_TRUE(reports[0].is_full);
  EXPECT_EQ(101u, reports[0].number);
  EXPECT_THAT(reports[0].waits, SizeIs(2));
  EXPECT_THAT(reporter.TakeReports(StoreId(2), Term(5), false), IsEmpty());

  reporter.RemoveWait(WaitId(1));
  reporter.SetHolders("b", {Timestamp(4)});  // The holders are unchanged.
  EXPECT_TRUE(reporter.has_changes());
  reports = reporter.TakeReports(StoreId(2), Term(5), false);
  ASSERT_THAT(reports, SizeIs(1));
  EXPECT_FALSE(reports[0].is_full);
  EXPECT_EQ(102u, reports[0].number);
  EXPECT_THAT(reports[0].waits, IsEmpty());
  EXPECT_THAT(reports[0].ended, SizeIs(1));

  EXPECT_THAT(reporter.TakeReports(StoreId(2), Term(6), false).at(0).waits, SizeIs(1));
  EXPECT_THAT(reporter.TakeReports(StoreId(3), Term(6), false).at(0).waits, SizeIs(1));
  EXPECT_THAT(reporter.TakeReports(StoreId(3), Term(6), true).at(0).waits, SizeIs(1));
}

TEST(WaitReporter, DividesManyWaitsIntoSeveralReports) {
  WaitReporter reporter(StoreId(1), 1000, 0);
  for (std::uint64_t i = 1; i <= 100; ++i) {
    EXPECT_FALSE(reporter.RecordWait(WaitId(i), Wait(i, 0, std::string(std::size_t{8} << 10, 'k')),
                                     {Timestamp(1000)}));
  }
  const auto reports = reporter.TakeReports(StoreId(2), Term(5), false);
  std::size_t waits = 0;
  for (std::size_t i = 0; i < reports.size(); ++i) {
    EXPECT_EQ(i == 0, reports[i].is_full);
    EXPECT_EQ(i + 1, reports[i].number);
    EXPECT_LT(Encode(reports[i]).size(), std::size_t{150} << 10);
    waits += reports[i].waits.size();
  }
  EXPECT_EQ(100u, waits);
  EXPECT_GT(reports.size(), 4u);
}

class DeadlockDetectorLeaderTest : public ::testing::Test {
 protected:
  std::size_t SendReport(std::uint64_t store, const DeadlockReport& report, Instant now = kNow) {
    return detector_.OnReport(StoreId(store), report, term_, now).size();
  }
  // Reports from store 2 that transaction 2 waits for 1. Returns whether that closes a cycle, which
  // it does if the detector knows that 1 waits for 2.
  bool ClosesCycle(Instant now = kNow) {
    const std::size_t closed = SendReport(
        2, {.number = ++last_number_, .is_full = true, .waits = {{WaitId(1), Wait(2, 1)}}}, now);
    SendReport(2, {.number = ++last_number_, .ended = {WaitId(1)}}, now);
    return closed > 0;
  }

  DeadlockDetectorLeader detector_{DeadlockDetectorLeader::Options()};
  Term term_{5};
  std::uint64_t last_number_ = 0;
};

TEST_F(DeadlockDetectorLeaderTest, TracksEveryHolderOfAWait) {
  SendReport(
      1, {.number = 1,
          .is_full = true,
          .waits = {{WaitId(1), Wait(1, 3)}, {WaitId(1), Wait(1, 2)}, {WaitId(2), Wait(4, 5)}}});
  EXPECT_TRUE(ClosesCycle());
  // Now the request waits only for the first holder.
  SendReport(1, {.number = 2, .waits = {{WaitId(1), Wait(1, 3)}}});
  EXPECT_FALSE(ClosesCycle());
}

TEST_F(DeadlockDetectorLeaderTest, AppliesTheHandOversOfAReportTogether) {
  SendReport(1, {.number = 1,
                 .is_full = true,
                 .waits = {{WaitId(1), Wait(1, 0, "a")}, {WaitId(2), Wait(2, 0, "b")}},
                 .holders = {{"a", {Timestamp(3)}}, {"b", {Timestamp(1)}}}});
  EXPECT_FALSE(ClosesCycle());
  EXPECT_EQ(
      0u, SendReport(1, {.number = 2, .holders = {{"a", {Timestamp(2)}}, {"b", {Timestamp(3)}}}}));
  EXPECT_TRUE(ClosesCycle());
}

TEST_F(DeadlockDetectorLeaderTest, SeesNoFalseCycleBetweenThePartsOfAReport) {
  const std::string large(std::size_t{129} << 10, 'a');
  for (const WaitFormat format : {WaitFormat::kPerKey, WaitFormat::kPerHolder}) {
    term_ = term_.Next();
    WaitReporter reporter(StoreId(1), 10, 0);
    const auto send_parts = [&] {
      const auto parts = reporter.TakeReports(StoreId(2), term_, false, format);
      EXPECT_GT(parts.size(), 1U);
      for (const DeadlockReport& part : parts) EXPECT_EQ(SendReport(1, part), 0U);
    };
    EXPECT_FALSE(reporter.RecordWait(WaitId(1), Wait(1, 0, large), {Timestamp(3)}));
    EXPECT_FALSE(reporter.RecordWait(WaitId(2), Wait(2, 0, "b"), {Timestamp(1)}));
    send_parts();
    reporter.SetHolders("b", {Timestamp(3)});
    reporter.SetHolders(large, {Timestamp(2)});
    send_parts();
    EXPECT_TRUE(ClosesCycle());
  }
}

TEST_F(DeadlockDetectorLeaderTest, FindsCyclesAcrossStores) {
  SendReport(1, {.number = 1, .is_full = true, .waits = {{WaitId(1), Wait(1, 2)}}});
  EXPECT_TRUE(ClosesCycle());
  EXPECT_TRUE(ClosesCycle());
  SendReport(1, {.number = 2, .ended = {WaitId(1)}});
  EXPECT_FALSE(ClosesCycle());
}

TEST_F(DeadlockDetectorLeaderTest, IgnoresReportsAfterAGapUntilAFullOne) {
  SendReport(1, {.number = 1, .is_full = true});
  SendReport(1, {.number = 3, .waits = {{WaitId(1), Wait(1, 2)}}});
  EXPECT_FALSE(ClosesCycle());
  SendReport(1, {.number = 4, .waits = {{WaitId(1), Wait(1, 2)}}});
  EXPECT_FALSE(ClosesCycle());
  SendReport(1, {.number = 5, .is_full = true, .waits = {{WaitId(1), Wait(1, 2)}}});
  EXPECT_EQ(0u, SendReport(1, {.number = 4, .is_full = true}));  // This report is stale.
  EXPECT_TRUE(ClosesCycle());
}

TEST_F(DeadlockDetectorLeaderTest, DropsWaitsOnTimeoutAndOnANewTerm) {
  const DeadlockReport report{.number = 1, .is_full = true, .waits = {{WaitId(1), Wait(1, 2)}}};
  SendReport(1, report);
  EXPECT_TRUE(ClosesCycle(kNow + Milliseconds(2900)));
  EXPECT_FALSE(ClosesCycle(kNow + Seconds(3)));
  SendReport(1, report, kNow + Seconds(3));  // A restarted store reuses the number.
  EXPECT_TRUE(ClosesCycle(kNow + Seconds(3)));
  term_ = Term(6);
  EXPECT_FALSE(ClosesCycle(kNow + Seconds(3)));
}

// Sets up two data regions, and a third whose leader is the deadlock detector.
class Deadlocks : public testing::LockClients {
 protected:
  void SetUp() override {
    regions_ = 3;
    limits_.locks.detector_region = RegionOf(2);
    limits_.locks.default_wait = limits_.locks.max_wait = Seconds(8);
    limits_.locks.has_waits_per_key = [enabled = has_waits_per_key_] { return *enabled; };
    LockClients::SetUp();
  }
  void Lead(std::uint64_t region, std::size_t i) {
    const std::size_t leader = AwaitLeaderOf(region);
    if (leader != i) store(leader).TransferLeadership(RegionOf(region), PeerOf(region, i));
    ASSERT_TRUE(world_.RunUntil([&] { return LeaderOf(region) == i; }, Seconds(10)));
    world_.RunFor(Seconds(1));
  }
  // Sends a lock request to the leader of the key's region.
  PendingResponse RequestLock(std::uint64_t region, const std::string& suffix, Timestamp start) {
    return RequestLockOn(*kv_[LeaderOf(region).value()], KeyOf(region) + suffix, start,
                         {.region = region});
  }

  const std::shared_ptr<bool> has_waits_per_key_ = std::make_shared<bool>(true);
};

TEST_F(Deadlocks, OfTwoTransactionsOnOneStoreAreDetectedImmediately) {
  const Timestamp first = Now(), second = Now();
  EXPECT_EQ("locked, absent", Await(RequestLock(0, "a", first)));
  EXPECT_EQ("locked, absent", Await(RequestLock(0, "b", second)));
  const PendingResponse waits = RequestLock(0, "b", first);
  world_.RunFor(Milliseconds(50));
  std::optional<txn::Deadlock> reported;
  kv().PessimisticLock(Header(),
                       {.lock = {.keys = {{.key = Key("a")}},
                                 .primary = Key("b"),
                                 .start_ts = second,
                                 .for_update_ts = second,
                                 .ttl_ms = 1000},
                        .tag = "select"},
                       [&](PessimisticLocks::Reply reply) {
                         const auto& result = std::get<txn::PessimisticLockOutcome>(reply);
                         reported = std::get<txn::Deadlock>(result.outcome.errors.at(0));
                       });
  world_.RunFor(Milliseconds(20));
  ASSERT_TRUE(reported);
  EXPECT_EQ(Key("a"), reported->key);
  EXPECT_EQ(first, reported->holder);
  ASSERT_THAT(reported->chain, SizeIs(2));
  EXPECT_EQ(reported->closing, reported->chain[0]);
  EXPECT_EQ(Key("b"), reported->closing.key);
  // The hash is FarmHash's Fingerprint64. client-go retries a statement if the hash matches one of
  // its keys.
  EXPECT_EQ("00000000b", reported->closing.key);
  EXPECT_EQ(0xe28319b4b31092e6u, reported->closing.key_hash);
  EXPECT_EQ("select", reported->chain[1].tag);
  // The other request keeps waiting, and is woken when this transaction releases its lock.
  EXPECT_EQ("waits", Await(waits, Milliseconds(50)));
  ReleaseLock(Key("b"), second);
  EXPECT_EQ("retry", Await(waits, Milliseconds(50)));
}

TEST_F(Deadlocks, OfThreeTransactionsOnOneStoreAreDetectedImmediately) {
  const std::vector<Timestamp> starts = {Now(), Now(), Now()};
  const std::vector<std::string> keys = {"a", "b", "c"};
  for (std::size_t i = 0; i < 3; ++i) {
    EXPECT_EQ("locked, absent", Await(RequestLock(0, keys[i], starts[i])));
  }
  const PendingResponse first = RequestLock(0, "b", starts[0]);
  const PendingResponse second = RequestLock(0, "c", starts[1]);
  EXPECT_EQ("waits", Await(second, Milliseconds(50)));
  EXPECT_EQ("deadlock of 3", Await(RequestLock(0, "a", starts[2]), Milliseconds(20)));
  EXPECT_EQ("waits", Await(first, Milliseconds(50)));
}

// When a released key is locked by another transaction, its waiters now wait for that one.
TEST_F(Deadlocks, AreDetectedWhenTheHolderChanges) {
  const Timestamp holder = Now(), old = Now(), young = Now();
  EXPECT_EQ("locked, absent", Await(RequestLock(0, "a", holder)));
  EXPECT_EQ("locked, absent", Await(RequestLock(0, "b", young)));
  const PendingResponse old_waits =
      RequestLockOn(*kv_[LeaderOf(0).value()], Key("a"), old, {.with_conflict = true});
  const PendingResponse young_waits = RequestLock(0, "a", young);
  const PendingResponse old_waits_too = RequestLock(0, "b", old);
  EXPECT_EQ("waits", Await(old_waits_too, Milliseconds(50)));
  ReleaseLock(Key("a"), holder);
  EXPECT_EQ("locked, absent", Await(old_waits, Milliseconds(50)));
  EXPECT_EQ("deadlock of 2", Await(young_waits, Milliseconds(50)));
}

TEST_F(Deadlocks, AcrossStoresAreDetectedByTheDetectorLeader) {
  for (std::size_t detector = 0; detector < kStores; ++detector) {
    Lead(0, 0);
    Lead(1, 1);
    Lead(2, detector);
    const Timestamp first = Now(), second = Now();
    const std::string key = std::to_string(detector);
    EXPECT_EQ("locked, absent", Await(RequestLock(0, key, first)));
    EXPECT_EQ("locked, absent", Await(RequestLock(1, key, second)));
    const PendingResponse waits = RequestLock(1, key, first);
    EXPECT_EQ("waits", Await(waits, Milliseconds(100)));
    EXPECT_EQ("deadlock of 2", Await(RequestLock(0, key, second), Milliseconds(200)));
    EXPECT_EQ("waits", Await(waits, Milliseconds(100)));
    world_.RunFor(Seconds(10));
  }
}

TEST_F(Deadlocks, AcrossStoresAreDetectedWhenTheHolderChanges) {
  Lead(0, 0);
  Lead(1, 1);
  Lead(2, 2);
  for (const bool is_per_key : {false, true}) {
    *has_waits_per_key_ = is_per_key;
    const std::string key = is_per_key ? "a" : "b";
    const Timestamp holder = Now(), old = Now(), young = Now(), bystander = Now();
    EXPECT_EQ("locked, absent", Await(RequestLock(0, key, holder)));
    EXPECT_EQ("locked, absent", Await(RequestLock(1, key, young)));
    const PendingResponse old_waits =
        RequestLockOn(*kv_[0], KeyOf(0) + key, old, {.with_conflict = true});
    const PendingResponse young_waits = RequestLock(0, key, young);
    const PendingResponse bystander_waits = RequestLock(0, key, bystander);
    EXPECT_EQ("waits", Await(RequestLock(1, key, old), Milliseconds(100)));
    kv_[0]->PessimisticRollback(
        {.region = RegionOf(0)},
        {.keys = {KeyOf(0) + key}, .start_ts = holder, .for_update_ts = Now()},
        [](const TxnReply<txn::Outcome>&) {});
    EXPECT_EQ("locked, absent", Await(old_waits, Milliseconds(100)));
    EXPECT_EQ("deadlock of 2", Await(young_waits, Milliseconds(200)));
    EXPECT_EQ("waits", Await(bystander_waits, Milliseconds(50)));
    world_.RunFor(Seconds(10));
  }
}

// The old detector leader knew the first wait. It must be reported again to the new one.
TEST_F(Deadlocks, AreDetectedByANewDetectorLeader) {
  Lead(0, 0);
  Lead(1, 1);
  Lead(2, 2);
  const Timestamp first = Now(), second = Now();
  EXPECT_EQ("locked, absent", Await(RequestLock(0, "a", first)));
  EXPECT_EQ("locked, absent", Await(RequestLock(1, "a", second)));
  const PendingResponse waits = RequestLock(1, "a", first);
  EXPECT_EQ("waits", Await(waits, Milliseconds(100)));
  Stop(2);
  const PendingResponse closing = RequestLock(0, "a", second);
  EXPECT_EQ("waits", Await(closing, Milliseconds(300)));
  world_.RunUntil([&] { return waits->has_value() || closing->has_value(); }, Seconds(5));
  EXPECT_NE(waits->has_value(), closing->has_value()) << "exactly one of them must fail";
  EXPECT_EQ("deadlock of 2", Await(waits->has_value() ? waits : closing, Seconds(1)));
}

TEST_F(Deadlocks, DoNotInvolveEndedWaits) {
  Lead(0, 0);
  Lead(1, 1);
  Lead(2, 2);
  const Timestamp first = Now(), second = Now();
  EXPECT_EQ("locked, absent", Await(RequestLock(0, "a", first)));
  EXPECT_EQ("locked, absent", Await(RequestLock(1, "a", second)));
  const PendingResponse waits = RequestLock(1, "a", first);
  EXPECT_EQ("waits", Await(waits, Milliseconds(100)));
  txn::PessimisticRollbackRequest give_up{
      .keys = {KeyOf(1) + "a"}, .start_ts = second, .for_update_ts = Now()};
  kv_[1]->PessimisticRollback({.region = RegionOf(1)}, std::move(give_up),
                              [](const TxnReply<txn::Outcome>&) {});
  EXPECT_EQ("retry", Await(waits, Milliseconds(50)));
  world_.RunFor(Milliseconds(50));
  EXPECT_EQ("waits", Await(RequestLock(0, "a", second), Seconds(3)));
}

}  // namespace
}  // namespace rutile::kv
