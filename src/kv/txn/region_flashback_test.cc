// Tests flashback on simulated stores.

#include "kv/txn/region_flashback.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "codec/memcomparable.h"
#include "kv/testing/lock_clients.h"

namespace rutile::kv {
namespace {

using mvcc::Timestamp;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

TEST(RegionMetadata, HasGoldenBytesWithRecordedScans) {
  const std::string bytes = std::string(40, '\0') + '\3' + std::string(7, '\0') + '\4';
  EXPECT_EQ(EncodeRegionMetadata({.collected_below = Timestamp(3), .expiry_due = 4}), bytes);
  EXPECT_EQ(EncodeRegionMetadata(DecodeRegionMetadata(bytes).value()), bytes);
  const RegionMetadata without_raw_keys{.raw_keys = RawKeys::kNone};
  EXPECT_EQ(EncodeRegionMetadata(without_raw_keys), std::string(49, '\0') + '\2');
  EXPECT_TRUE(DecodeRegionMetadata(std::string(49, '\0') + '\2').value() == without_raw_keys);
  EXPECT_FALSE(DecodeRegionMetadata(bytes + '\3').ok());
}

TEST(RegionMetadata, RoundTripsAndRejectsCorruption) {
  const RegionMetadata plain{.safe_point = Timestamp(7)};
  EXPECT_EQ(EncodeRegionMetadata(plain), std::string("\0\0\0\0\0\0\0\x07", 8));
  EXPECT_EQ(DecodeRegionMetadata(EncodeRegionMetadata(plain)).value().safe_point, Timestamp(7));
  EXPECT_EQ(DecodeRegionMetadata(EncodeRegionMetadata(plain)).value().flashback, FlashbackState());
  const RegionMetadata full{.safe_point = Timestamp(7),
                            .flashback = {.start_ts = Timestamp(9),
                                          .stage = FlashbackState::Stage::kFinished,
                                          .request_digest = 258}};
  const std::string bytes = EncodeRegionMetadata(full);
  EXPECT_EQ(bytes, std::string("\0\0\0\0\0\0\0\x07\0\0\0\0\0\0\0\x09\x03\0\0\0\0\0\0\x01\x02", 25));
  EXPECT_EQ(DecodeRegionMetadata(bytes).value().flashback, full.flashback);
  for (std::size_t size = 0; size < bytes.size(); ++size) {
    EXPECT_EQ(DecodeRegionMetadata(bytes.substr(0, size)).ok(), size == 8) << size;
  }
  std::string stage = bytes;
  stage[16] = 4;
  EXPECT_FALSE(DecodeRegionMetadata(stage).ok());
}

class RegionFlashbackTest : public testing::LockClients {
 protected:
  using Call = void (TxnKv::*)(const store::RequestHeader&, RegionFlashback::Request,
                               TxnDone<FlashbackDone>);

  std::string RunPhase(Call call, const RegionFlashback::Request& request) {
    std::optional<TxnReply<FlashbackDone>> response;
    (kv().*call)(Header(), request,
                 [&](TxnReply<FlashbackDone> reply) { response = std::move(reply); });
    EXPECT_TRUE(world_.RunUntil([&] { return response.has_value(); }, Seconds(30)));
    if (!response) return "no answer";
    if (const auto* status = std::get_if<Status>(&*response)) return status->ToString();
    if (const auto* error = std::get_if<store::RegionError>(&*response)) return ToString(*error);
    return "ok";
  }
  std::string Prepare(const RegionFlashback::Request& request) {
    return RunPhase(&TxnKv::PrepareFlashback, request);
  }
  std::string Run(const RegionFlashback::Request& request) {
    return RunPhase(&TxnKv::Flashback, request);
  }
  RegionFlashback::Request To(Timestamp version) {
    return {.lower = Key(""), .upper = KeyOf(1), .version = version, .start_ts = Now()};
  }
  std::vector<std::string> All() {
    return TxnStores::Show(Scan({.start = Key(""), .limit = 1000}));
  }
  void Delete(const std::string& key) {
    txn::PrewriteRequest request = Puts({key}, "", Now());
    request.mutations.front().kind = txn::Mutation::Kind::kDelete;
    const Timestamp start = request.start_ts;
    Must(Await(&TxnKv::Prewrite, std::move(request)));
    Must(Await(&TxnKv::Commit,
               txn::CommitRequest{.keys = {key}, .start_ts = start, .commit_ts = Now()}));
  }
};

TEST_F(RegionFlashbackTest, EveryKeyIsRestored) {
  const std::string large(mvcc::kShortValueMaxBytes + 1, 'x');
  Write({Key("a"), Key("b"), Key("d")}, "old");
  Write({Key("e")}, large);
  Delete(Key("d"));
  const Timestamp version = Now();
  Write({Key("a"), Key("c"), Key("d"), Key("e")}, "new");
  Delete(Key("b"));
  const Timestamp later = Now();
  RegionFlashback::Request request = To(version);
  EXPECT_EQ("ok", Prepare(request));
  request.commit_ts = Now();
  EXPECT_EQ("ok", Run(request));
  const auto before = ElementsAre("a=old", "b=old", "e=" + large);
  EXPECT_THAT(All(), before);
  EXPECT_EQ("absent", Read(Key("c"), Now()));
  // Versions committed in between remain readable at their timestamps.
  EXPECT_EQ("new", Read(Key("a"), later));
  EXPECT_EQ("absent", Read(Key("b"), later));
  // The region accepts writes again.
  Write({Key("a")}, "next");
  EXPECT_EQ("next", Read(Key("a"), Now()));
}

TEST_F(RegionFlashbackTest, KeysOutsideOfTheRangeStay) {
  const Timestamp version = Now();
  Write({Key("a"), Key("b"), Key("c")}, "new");
  RegionFlashback::Request request = To(version);
  request.lower = Key("b");
  request.upper = Key("c");
  EXPECT_EQ("ok", Prepare(request));
  request.commit_ts = Now();
  EXPECT_EQ("ok", Run(request));
  EXPECT_THAT(All(), ElementsAre("a=new", "c=new"));
}

TEST_F(RegionFlashbackTest, MoreKeysThanOneCommandHolds) {
  std::vector<std::string> keys;
  for (int i = 100; i < 999; ++i) keys.push_back(Key(std::to_string(i)));
  const std::string value(5000, 'o');
  Write(keys, value);
  const Timestamp version = Now();
  Write(keys, "new");
  RegionFlashback::Request request = To(version);
  EXPECT_EQ("ok", Prepare(request));
  request.commit_ts = Now();
  EXPECT_EQ("ok", Run(request));
  for (const std::string& key : keys) ASSERT_EQ(value, Read(key, Now())) << key;
}

TEST_F(RegionFlashbackTest, OtherReadsAndWritesAreRejectedMeanwhile) {
  Write({Key("a")}, "old");
  const Timestamp version = Now();
  const Timestamp first = Now(), waiter = Now();
  EXPECT_EQ("locked, absent", Await(RequestLock(Key("b"), first)));
  const PendingResponse waits = RequestLock(Key("b"), waiter);
  Must(Await(&TxnKv::Prewrite, Puts({Key("a")}, "locked", Now())));
  RegionFlashback::Request request = To(version);
  EXPECT_EQ("ok", Prepare(request));
  const auto in_progress = HasSubstr("a flashback of region");
  EXPECT_THAT(Await(waits, Milliseconds(200)), in_progress);
  EXPECT_THAT(Read(Key("a"), Now()), in_progress);
  EXPECT_THAT(All(), ElementsAre(in_progress));
  EXPECT_THAT(Await(RequestLock(Key("z"), Now())), in_progress);
  EXPECT_EQ("old", Read(Key("a"), request.start_ts.Prev())) << "before its start nothing changes";
  const auto prewrite = Await(&TxnKv::Prewrite, Puts({Key("a")}, "x", Now()));
  EXPECT_TRUE(
      std::holds_alternative<store::FlashbackInProgress>(std::get<store::RegionError>(prewrite)));
  const auto locks = Await(&TxnKv::ScanLocks, mvcc::LockScan{});
  EXPECT_TRUE(
      std::holds_alternative<store::FlashbackInProgress>(std::get<store::RegionError>(locks)));
  // A raw write bypasses the scheduler, so it is rejected when it is applied.
  std::optional<store::WriteOutcome> raw;
  store::Command put;
  put.mutations.push_back({.key = codec::EncodeMemcomparable(Key("raw")), .value = "x"});
  store(leader_).Write(Header(), std::move(put),
                       [&](store::WriteOutcome outcome) { raw = std::move(outcome); });
  world_.RunFor(Seconds(1));
  ASSERT_TRUE(raw.has_value());
  EXPECT_TRUE(
      std::holds_alternative<store::FlashbackInProgress>(std::get<store::RegionError>(*raw)));
  request.commit_ts = Now();
  EXPECT_EQ("ok", Run(request));
  EXPECT_THAT(All(), ElementsAre("a=old"));
}

TEST_F(RegionFlashbackTest, AllLocksAreRolledBack) {
  const Timestamp version = Now();
  std::vector<std::string> keys;
  for (int i = 100; i < 800; ++i) keys.push_back(Key(std::to_string(i)));
  const Timestamp first = Now(), second = Now();
  const std::string large(mvcc::kShortValueMaxBytes + 1, 'x');
  Must(Await(&TxnKv::Prewrite, Puts(keys, large, first)));
  EXPECT_EQ("locked, absent", Await(RequestLock(Key("k"), second)));
  RegionFlashback::Request request = To(version);
  EXPECT_EQ("ok", Prepare(request));
  request.commit_ts = Now();
  EXPECT_EQ("ok", Run(request));
  EXPECT_THAT(std::get<std::vector<mvcc::KeyIsLocked>>(Await(&TxnKv::ScanLocks, mvcc::LockScan{})),
              IsEmpty());
  const auto commit =
      Must(Await(&TxnKv::Commit,
                 txn::CommitRequest{.keys = {keys[0]}, .start_ts = first, .commit_ts = Now()}));
  ASSERT_EQ(1u, commit.errors.size());
  EXPECT_TRUE(std::holds_alternative<txn::LockNotFound>(commit.errors.front()));
}

TEST_F(RegionFlashbackTest, EachPhaseCanBeRetriedButNotSkipped) {
  Write({Key("a")}, "old");
  const Timestamp version = Now();
  Write({Key("a")}, "new");
  RegionFlashback::Request request = To(version);
  const auto not_prepared = HasSubstr("not prepared");
  request.commit_ts = request.start_ts.Next();
  EXPECT_THAT(Run(request), not_prepared);
  EXPECT_EQ("ok", Prepare(request));
  EXPECT_EQ("ok", Prepare(request));
  RegionFlashback::Request another = request;
  another.start_ts = Now();
  another.commit_ts = Now();
  EXPECT_THAT(Run(another), not_prepared) << "it belongs to another flashback";
  request.commit_ts = Now();
  EXPECT_EQ("ok", Run(request));
  Write({Key("a")}, "later");
  EXPECT_EQ("ok", Run(request)) << "the first response may have been lost";
  EXPECT_EQ("later", Read(Key("a"), Now()));
  RegionFlashback::Request rest = request;
  rest.upper = Key("b");
  EXPECT_THAT(Run(rest), not_prepared) << "it differs from the finished request";
}

// The flashback state is replicated, so it survives leader changes.
TEST_F(RegionFlashbackTest, ANewLeaderResumesTheFlashback) {
  Write({Key("a"), Key("b")}, "old");
  const Timestamp version = Now();
  Write({Key("a"), Key("b")}, "new");
  RegionFlashback::Request request = To(version);
  EXPECT_EQ("ok", Prepare(request));
  const std::size_t first = leader_;
  Stop(first);
  leader_ = AwaitLeaderOf(0);
  EXPECT_THAT(Read(Key("a"), Now()), HasSubstr("a flashback of region"));
  Restart(first);
  world_.RunFor(Seconds(2));
  Stop(leader_);
  leader_ = AwaitLeaderOf(0);
  EXPECT_THAT(Read(Key("a"), Now()), HasSubstr("a flashback of region"));
  request.commit_ts = Now();
  EXPECT_EQ("ok", Run(request));
  EXPECT_THAT(All(), ElementsAre("a=old", "b=old"));
}

TEST_F(RegionFlashbackTest, AnInvalidRequestDoesNotBlockTheRegion) {
  Write({Key("a")}, "old");
  const Timestamp safe_point = Now();
  store::Command raise;
  raise.mutations.push_back({.kind = store::Mutation::Kind::kRaiseSafePoint,
                             .family = engine::ColumnFamily::kMeta,
                             .key = StartKeyOf(0),
                             .value = EncodeCommandTimestamp(safe_point)});
  store(leader_).Write(Header(), std::move(raise), [](const store::WriteOutcome&) {});
  world_.RunFor(Seconds(1));
  RegionFlashback::Request request = To(safe_point.Prev());
  EXPECT_THAT(Prepare(request), HasSubstr("older than the safe point"));
  request.version = request.start_ts;
  EXPECT_THAT(Prepare(request), HasSubstr("below its start timestamp"));
  EXPECT_EQ("old", Read(Key("a"), Now()));
  request.version = safe_point;
  request.commit_ts = request.start_ts;
  EXPECT_THAT(Run(request), HasSubstr("must be above its start timestamp"));
  // A flashback does not change the safe point.
  request.commit_ts = {};
  EXPECT_EQ("ok", Prepare(request));
  request.commit_ts = Now();
  EXPECT_EQ("ok", Run(request));
  EXPECT_THAT(Read(Key("a"), safe_point.Prev()), HasSubstr("older than the safe point"));
}

}  // namespace
}  // namespace rutile::kv
