// Tests reads that take more than one time slice, on simulated stores.

#include "store/read/long_reads.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "base/diagnostics/buggify.h"
#include "kv/testing/raw_stores.h"
#include "kv/testing/txn_stores.h"

namespace rutile::store {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::SizeIs;

using PairList = std::vector<kv::KeyValue>;

class LongReadsTest : public kv::testing::RawStores {
 protected:
  static constexpr std::size_t kKeys = 50;

  void SetUp() override {
    long_reads_.time_slice = {.records = 10, .bytes = std::size_t{1} << 20};
    Prepare();
  }
  // Starts the stores with the current `long_reads_` options, and writes the test data.
  void Prepare() {
    RawStores::SetUp();
    if (IsSkipped()) return;
    std::vector<kv::RawPair> pairs;
    for (std::size_t i = 0; i < kKeys; ++i) pairs.push_back({Key(i), std::string(100, 'v')});
    EXPECT_EQ("none", ErrorOf(RawStores::Put(std::move(pairs))));
  }
  static std::string Key(std::size_t i) { return KeyOf(i); }

  std::shared_ptr<PendingReply<kv::RawChecksum>> Checksum(const RequestHeader& header = Header()) {
    auto pending = std::make_shared<PendingReply<kv::RawChecksum>>();
    raw().Checksum(header, {{"", ""}}, Into(pending));
    return pending;
  }
};

TEST_F(LongReadsTest, AShortReadCompletesDuringTheCall) {
  EXPECT_TRUE(Scan({{Key(3), ""}}, {.limit = 2})->reply.has_value());
  const auto pending = std::make_shared<PendingReply<std::optional<std::string>>>();
  raw().Get(Header(), Key(3), Into(pending));
  EXPECT_TRUE(pending->reply.has_value());
}

TEST_F(LongReadsTest, ReadsThatMissTheCachesContinueInThePoolOnTheSameSnapshot) {
  is_cold_ = true;
  processes_[leader_].reads->Pause();
  const auto one = std::make_shared<PendingReply<std::optional<std::string>>>();
  raw().Get(Header(), Key(3), Into(one));
  const auto many = std::make_shared<PendingReply<PairList>>();
  raw().BatchGet(Header(), {Key(1), "absent", Key(3), Key(40)}, Into(many));
  const auto scan = Scan({{Key(3), ""}}, {.limit = 2});
  MustPut(Key(3), "later");
  EXPECT_FALSE(one->reply || many->reply || scan->reply);
  processes_[leader_].reads->Resume();
  const std::string old(100, 'v');
  EXPECT_EQ(std::get<0>(Await(one)), old);
  const auto pairs = std::get<PairList>(Await(many));
  ASSERT_THAT(pairs, SizeIs(3));
  EXPECT_EQ(pairs[1].value, old);
  EXPECT_EQ(std::get<PairList>(Await(scan)).front().value, old);
}

TEST_F(LongReadsTest, AScanOfLessThanThreeTimeSlicesStaysOnItsThread) {
  for (const std::uint32_t limit : {10U, 11U, 29U}) {
    EXPECT_TRUE(Scan({{"", ""}}, {.limit = limit})->reply.has_value()) << limit;
  }
  EXPECT_FALSE(Scan({{"", ""}}, {.limit = 30})->reply.has_value());
}

TEST_F(LongReadsTest, ALongReadContinuesOnTheSameSnapshot) {
  const auto all = Scan({{"", ""}}, {.limit = 1000});
  EXPECT_FALSE(all->reply.has_value());
  MustPut(Key(kKeys - 1), "later");
  const auto pairs = std::get<PairList>(Await(all));
  ASSERT_THAT(pairs, SizeIs(kKeys));
  for (std::size_t i = 0; i < kKeys; ++i) {
    EXPECT_EQ(Key(i), pairs[i].key);
    EXPECT_EQ(std::string(100, 'v'), pairs[i].value);
  }
}

TEST_F(LongReadsTest, TheByteLimitAlsoEndsATimeSlice) {
  MustPut("a", std::string(std::size_t{1} << 20, 'v'));
  MustPut("b", "v");
  const auto two = Scan({{"a", ""}}, {.limit = 2});
  EXPECT_FALSE(two->reply.has_value());
  EXPECT_THAT(std::get<PairList>(Await(two)), SizeIs(2));
}

TEST_F(LongReadsTest, LongReadsAreInterleaved) {
  const auto longest = Checksum();
  const auto shorter = Scan({{"", ""}}, {.limit = 30});
  EXPECT_FALSE(longest->reply.has_value());
  EXPECT_THAT(std::get<PairList>(Await(shorter)), SizeIs(30));
  EXPECT_FALSE(longest->reply.has_value()) << "it started earlier, but has more to read";
  EXPECT_EQ(kKeys, std::get<kv::RawChecksum>(Await(longest)).pairs);
}

TEST_F(LongReadsTest, AClientWithManyReadsGetsOneShare) {
  RequestHeader header = Header();
  header.context.requester.connection = 1;
  std::vector<std::shared_ptr<PendingReply<kv::RawChecksum>>> many(20);
  for (auto& one : many) one = Checksum(header);
  header.context.requester.connection = 2;
  EXPECT_EQ("none", ErrorOf(Await(Checksum(header))));
  for (const auto& one : many) EXPECT_FALSE(one->reply.has_value());
}

TEST_F(LongReadsTest, TheTimeLimitIsCheckedBetweenTimeSlices) {
  RequestHeader header = Header();
  header.context.deadline = store(leader_).clock().Now() + Duration(1);
  EXPECT_EQ("server is busy: deadline is exceeded", ErrorOf(Await(Checksum(header))));
  header.context.deadline += Seconds(10);
  EXPECT_EQ("none", ErrorOf(Await(Checksum(header))));
}

TEST_F(LongReadsTest, AStoppedStoreDropsItsReadsWithoutAReply) {
  const auto all = Checksum();
  EXPECT_EQ(2, all.use_count()) << "the pending read holds a reference";
  Kill(leader_);
  EXPECT_EQ(1, all.use_count());
  EXPECT_FALSE(all->reply.has_value());
}

class FewLongReads : public LongReadsTest {
 protected:
  void SetUp() override {
    long_reads_ = {.time_slice = {.records = 10, .bytes = std::size_t{1} << 20},
                   .max_reads = 2,
                   .max_response_bytes = 6000,
                   .max_bytes = 6000};
    Prepare();
  }
};

TEST_F(FewLongReads, FurtherReadsAreRejectedUntilOneFinishes) {
  const auto first = Checksum();
  const auto second = Checksum();
  EXPECT_EQ("server is busy: 2 long reads are in progress", ErrorOf(Await(Checksum())));
  EXPECT_EQ("none", ErrorOf(Await(first)));
  EXPECT_EQ("none", ErrorOf(Await(second)));
  EXPECT_EQ("none", ErrorOf(Await(Checksum())));
}

TEST_F(FewLongReads, AClientWithManyReadsMakesRoomForAnother) {
  const auto first = Checksum();
  const auto second = Checksum();
  RequestHeader other = Header();
  other.context.requester.connection = 2;
  EXPECT_EQ("none", ErrorOf(Await(Checksum(other))));
  EXPECT_EQ("none", ErrorOf(Await(first)));
  EXPECT_EQ("server is busy: 2 long reads are in progress", ErrorOf(Await(second)));
}

TEST_F(FewLongReads, AnOversizedResponseFailsPermanently) {
  EXPECT_THAT(ErrorOf(Await(Scan({{"", ""}}, {.limit = 1000}))),
              HasSubstr("the response is too large: it exceeds 6000 bytes"));
  EXPECT_THAT(std::get<PairList>(Await(Scan({{"", ""}}, {.limit = 1000, .key_only = true}))),
              SizeIs(kKeys));
}

TEST_F(LongReadsTest, AQueuedScanIsChargedForItsFirstTimeSlice) {
  const auto all = Scan({{"", ""}}, {.limit = 1000});
  // The seek leaves room for two pairs.
  EXPECT_EQ(store(leader_).long_reads().response_bytes(),
            2 * (sizeof(kv::KeyValue) + Key(0).size() + 100));
  EXPECT_THAT(std::get<PairList>(Await(all)), SizeIs(kKeys));
}

TEST_F(LongReadsTest, AScanVisitsEachPairOnce) {
  class CountingSink final : public kv::RawPairSink {
   public:
    explicit CountingSink(std::size_t* visits) : visits_(visits) {}
    void Add(std::string_view, std::string_view) override { ++*visits_; }
    void Clear() override {}

   private:
    std::size_t* visits_;
  };
  for (const bool reverse : {false, true}) {
    std::size_t visits = 0;
    const auto pending = std::make_shared<PendingReply<kv::Done>>();
    raw().Scan(Header(), {{"", ""}, {"", ""}}, {.limit = 1000, .reverse = reverse},
               std::make_unique<CountingSink>(&visits), Into(pending));
    EXPECT_EQ("none", ErrorOf(Await(pending)));
    EXPECT_EQ(visits, 2 * kKeys);
  }
}

TEST_F(FewLongReads, ThePairsOfTheFirstTimeSliceCountOnce) {
  MustPut(Key(0), std::string(3500, 'v'));
  EXPECT_EQ("none", ErrorOf(Await(Scan({{"", ""}}, {.limit = 10}))));
}

// Together, their responses exceed the limit.
TEST_F(FewLongReads, ReadsFinishOneAfterAnotherWhileMemoryIsShort) {
  const auto first = Scan({{"", ""}}, {.limit = 30});
  const auto second = Scan({{"", ""}}, {.limit = 30});
  EXPECT_THAT(std::get<PairList>(Await(first)), SizeIs(30));
  EXPECT_THAT(std::get<PairList>(Await(second)), SizeIs(30));
}

TEST_F(FewLongReads, ResponsesShareOneMemoryLimit) {
  MustPut(Key(0), std::string(2200, 'v'));
  const auto first = Scan({{"", ""}}, {.limit = 30});
  const auto second = Scan({{"", ""}}, {.limit = 30});
  EXPECT_THAT((std::vector{ErrorOf(Await(first)), ErrorOf(Await(second))}),
              ::testing::UnorderedElementsAre(
                  "none", HasSubstr("server is busy: the responses of long reads")));
  EXPECT_THAT(std::get<PairList>(Await(Scan({{"", ""}}, {.limit = 30}))), SizeIs(30));
}

// The results must not depend on the length of the time slices or on injected faults. The test
// parameter is the number of records per slice; this special value turns on fault injection.
constexpr std::size_t kWithBuggify = 0;

class AnySliceLength : public kv::testing::RawStores,
                       public ::testing::WithParamInterface<std::size_t> {
 protected:
  void SetUp() override {
    long_reads_.time_slice.records = GetParam() == kWithBuggify ? 3 : GetParam();
    RawStores::SetUp();
  }
  std::vector<std::string> ShowScan(std::vector<kv::RawRange> ranges, kv::RawScanOptions options) {
    return Show(Await(Scan(std::move(ranges), options)));
  }
};

TEST_P(AnySliceLength, RawReadsReturnTheSameResults) {
  for (const char* key : {"a", "b", "c", "d", "e"}) MustPut(key, key);
  MustPut("bb", "gone", 1);
  const Buggify buggify(1, GetParam() == kWithBuggify ? 100u : 0u);
  clock(leader_).JumpWall(5000);
  EXPECT_THAT(ShowScan({{"a", "d"}}, {.limit = 9}), ElementsAre("a=a", "b=b", "c=c"));
  EXPECT_THAT(ShowScan({{"", "b"}}, {.limit = 2, .reverse = true}), ElementsAre("e=e", "d=d"));
  EXPECT_THAT(ShowScan({{"b", "c"}, {"x", ""}, {"y", "z"}, {"a", ""}}, {.limit = 2}),
              ElementsAre("b=b", "a=a", "b=b"));
  EXPECT_THAT(ShowScan({{"a", ""}}, {.limit = 0}), ElementsAre());

  const auto some = std::make_shared<PendingReply<PairList>>();
  raw().BatchGet(Header(), {"d", "x", "bb", "a", "a"}, Into(some));
  EXPECT_THAT(Show(Await(some)), ElementsAre("d=d", "a=a", "a=a"));

  const auto sum = std::make_shared<PendingReply<kv::RawChecksum>>();
  raw().Checksum(Header(), {{"a", "c"}, {"d", ""}}, Into(sum));
  EXPECT_EQ(4u, std::get<kv::RawChecksum>(Await(sum)).pairs);
  EXPECT_EQ(8u, std::get<kv::RawChecksum>(Await(sum)).bytes);
}

INSTANTIATE_TEST_SUITE_P(Records, AnySliceLength,
                         ::testing::Values(kWithBuggify, 1, 2, 3, 9, 1000));

class TxnAnySliceLength : public kv::testing::TxnStores,
                          public ::testing::WithParamInterface<std::size_t> {
 protected:
  void SetUp() override {
    long_reads_.time_slice.records = GetParam() == kWithBuggify ? 3 : GetParam();
    TxnStores::SetUp();
  }
  // Repeats `read(done)` while it is rejected, as Buggify does at random.
  template <class T, class Call>
  kv::TxnReply<T> Retried(Call read) {
    std::optional<kv::TxnReply<T>> reply;
    for (int attempt = 0; attempt < 20; ++attempt) {
      reply.reset();
      read([&](kv::TxnReply<T> result) { reply = std::move(result); });
      EXPECT_TRUE(world_.RunUntil([&] { return reply.has_value(); }, Seconds(10)));
      if (!std::holds_alternative<RegionError>(reply.value())) break;
    }
    return *std::move(reply);
  }
};

TEST_P(TxnAnySliceLength, TransactionalReadsReturnTheSameResults) {
  Write({Key("a"), Key("b"), Key("c"), Key("d"), Key("e")}, "one");
  Write({Key("b")}, "two");
  Delete(Key("c"));
  Delete(Key("d"));
  const mvcc::Timestamp writer = Now();
  Must(Await(&kv::TxnKv::Prewrite, Puts({Key("f"), Key("g"), Key("h")}, "x", writer)));
  const Buggify buggify(6, GetParam() == kWithBuggify ? 100u : 0u);

  const auto pairs = [&](const kv::TxnScan& scan) {
    return Show(Retried<kv::TxnKv::Items>(
        [&](auto done) { kv().Scan(Header(), scan, {.at = Now()}, done); }));
  };
  EXPECT_THAT(pairs({.start = Key(""), .limit = 3}), ElementsAre("a=one", "b=two", "e=one"));
  EXPECT_THAT(pairs({.start = Key("f"), .limit = 4, .reverse = true}),
              ElementsAre("e=one", "b=two", "a=one"));
  EXPECT_THAT(pairs({.start = Key("e"), .limit = 9}),
              ElementsAre("e=one", "f locked", "g locked", "h locked"));

  const auto some = Retried<kv::TxnKv::Items>([&](auto done) {
    kv().BatchGet(Header(), {Key("e"), Key("c"), Key("g"), Key("a")}, {.at = Now()}, done);
  });
  EXPECT_THAT(Show(some), ElementsAre("e=one", "g locked", "a=one"));

  const auto locks = [&](const mvcc::LockScan& scan) {
    std::vector<std::string> keys;
    for (const auto& locked : Must(Retried<std::vector<mvcc::KeyIsLocked>>(
             [&](auto done) { kv().ScanLocks(Header(), scan, done); }))) {
      keys.push_back(locked.key.substr(8));
    }
    return keys;
  };
  EXPECT_THAT(locks({.latest = Now()}), ElementsAre("f", "g", "h"));
  EXPECT_THAT(locks({.latest = Now(), .limit = 2}), ElementsAre("f", "g"));
  EXPECT_THAT(locks({.latest = Now(), .starts = {mvcc::Timestamp(7)}}), ElementsAre());

  const auto flushed = Retried<std::vector<kv::FlushedKey>>([&](auto done) {
    kv().GetFlushed(Header(), {Key("h"), Key("a"), Key("f")}, writer, done);
  });
  EXPECT_THAT(Must(flushed), SizeIs(2));
}

INSTANTIATE_TEST_SUITE_P(Records, TxnAnySliceLength,
                         ::testing::Values(kWithBuggify, 1, 2, 3, 9, 1000));

}  // namespace
}  // namespace rutile::store
