#include "kv/raw/raw_kv.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdint>
#include <limits>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "kv/testing/raw_stores.h"

namespace rutile::kv {
namespace {

using ::testing::StartsWith;

constexpr std::uint64_t kMaxTtl = std::numeric_limits<std::uint64_t>::max();

class RawKvTest : public testing::RawStores {
 protected:
  // Freezes the leader's wall clock at `millis` after a full second.
  void FreezeAt(std::uint64_t millis) {
    sim::SimClock& wall = clock(leader_);
    wall.ResumeWallClock();
    SetWall(wall.WallMillis() / 1000 * 1000 + 1000 + millis);
  }
  void Advance(std::uint64_t millis) { SetWall(clock(leader_).WallMillis() + millis); }
  void SetWall(std::uint64_t millis) {
    sim::SimClock& wall = clock(leader_);
    wall.ResumeWallClock();
    wall.JumpWall(static_cast<std::int64_t>(millis - wall.WallMillis()));
    wall.StopWallClock();
  }
  // Returns the TTL in seconds, or -1 if the key is absent.
  std::int64_t TtlOf(const std::string& key) {
    const auto response = std::make_shared<PendingReply<RawTtl>>();
    raw().GetTtl(Header(), key, Into(response));
    const auto ttl = std::get<RawTtl>(Await(response));
    return ttl.found ? static_cast<std::int64_t>(ttl.seconds) : -1;
  }
};

TEST_F(RawKvTest, ATimeToLiveCountsFromTheStartOfTheSecond) {
  for (const std::uint64_t begin : {0u, 1u, 500u, 999u}) {
    SCOPED_TRACE(begin);
    FreezeAt(begin);
    MustPut("k", "v", 2);
    EXPECT_EQ(2, TtlOf("k"));
    Advance(1999 - begin);
    EXPECT_EQ("v", Get("k"));
    EXPECT_EQ(1, TtlOf("k")) << "zero would mean no expiry";
    Advance(1);
    EXPECT_EQ("absent", Get("k"));
    EXPECT_EQ(-1, TtlOf("k"));
  }
}

TEST_F(RawKvTest, TheLongestTimeToLiveDoesNotOverflow) {
  for (const std::uint64_t ttl : {kMaxTtl, kMaxTtl - 1, std::uint64_t{1} << 63}) {
    SCOPED_TRACE(ttl);
    MustPut("k", "v", ttl);
    Advance(std::uint64_t{1000} * 60 * 60 * 24 * 365 * 100);
    EXPECT_EQ("v", Get("k"));
    EXPECT_NE(-1, TtlOf("k"));
    EXPECT_NE(0, TtlOf("k"));
  }
  const auto response = std::make_shared<PendingReply<store::CommandResult>>();
  raw().CompareAndSwap(Header(),
                       {.key = "k", .expected = "v", .value = "w", .ttl_seconds = kMaxTtl},
                       Into(response));
  EXPECT_TRUE(std::get<store::CommandResult>(Await(response)).swapped);
  EXPECT_EQ("w", Get("k"));
}

TEST_F(RawKvTest, EmptyKeysAndValuesAreValid) {
  EXPECT_EQ("absent", Get(""));
  MustPut("", "");
  MustPut("a", "");
  EXPECT_EQ("", Get(""));
  EXPECT_THAT(Show(Await(Scan({{"", ""}}, {.limit = 9}))), ::testing::ElementsAre("=", "a="));
  EXPECT_EQ(0, TtlOf(""));
  const auto deleted = std::make_shared<PendingReply<Done>>();
  raw().Delete(Header(), {""}, Into(deleted));
  EXPECT_EQ("none", ErrorOf(Await(deleted)));
  EXPECT_EQ("absent", Get(""));
  EXPECT_EQ("", Get("a"));
}

TEST_F(RawKvTest, AScanThatFailsHalfwayReturnsNoPairs) {
  MustPut("a", "1");
  // A stored value has at least the byte of its flags.
  store::Command corrupt;
  corrupt.mutations.push_back(
      {.kind = store::Mutation::Kind::kPut, .family = engine::ColumnFamily::kDefault, .key = "b"});
  store(leader_).Write(Header(), std::move(corrupt), [](const store::WriteOutcome&) {});
  MustPut("c", "3");
  EXPECT_NE(ErrorOf(Await(Scan({{"", ""}}, {.limit = 9}))), "none");
  EXPECT_THAT(Show(Await(Scan({{"", ""}}, {.limit = 1}))), ::testing::ElementsAre("a=1"));
}

// Has a run of expired values that is several time slices long, between the keys "a" and "z".
class ExpiredRawRuns : public RawKvTest {
 protected:
  static constexpr std::size_t kExpired = 200;

  void SetUp() override {
    long_reads_.time_slice.records = 30;
    RawKvTest::SetUp();
    if (IsSkipped()) return;
    FreezeAt(0);
    std::vector<RawPair> pairs = {{"a", "v"}, {"z", "v"}};
    for (std::size_t i = 0; i < kExpired; ++i)
      pairs.push_back({"k" + std::to_string(100 + i), "v", 5});
    EXPECT_EQ("none", ErrorOf(Put(std::move(pairs))));
    Advance(5000);
  }

  std::size_t CountPairs(bool reverse) {
    const auto pending = Scan({{"", ""}}, {.limit = 1000, .reverse = reverse});
    took_one_slice_ = pending->reply.has_value();
    return Show(Await(pending)).size();
  }

  bool took_one_slice_ = false;
};

TEST_F(ExpiredRawRuns, AreWalkedOnce) {
  EXPECT_EQ(CountPairs(/*reverse=*/false), 2U);
  EXPECT_FALSE(took_one_slice_);
  for (const bool reverse : {false, true}) {
    EXPECT_EQ(CountPairs(reverse), 2U);
    EXPECT_TRUE(took_one_slice_);
  }
}

TEST_F(ExpiredRawRuns, DoNotHideALaterPut) {
  EXPECT_EQ(CountPairs(/*reverse=*/true), 2U);
  MustPut("k200", "v");
  for (const bool reverse : {false, true, false}) EXPECT_EQ(CountPairs(reverse), 3U);
}

TEST_F(ExpiredRawRuns, DoNotHideValuesFromAnEarlierClock) {
  for (const char* key : {"k150", "k250"}) MustPut(key, "v", 1);
  Advance(1000);
  EXPECT_EQ(CountPairs(/*reverse=*/false), 2U);
  SetWall(clock(leader_).WallMillis() - 1000);
  for (const bool reverse : {false, true}) EXPECT_EQ(CountPairs(reverse), 4U);
}

// Collects the error that each call returns for an invalid request.
class InvalidRawRequests : public RawKvTest {
 protected:
  template <class T, class Call>
  std::string ErrorFrom(Call call) {
    const auto response = std::make_shared<PendingReply<T>>();
    call(Into(response));
    return ErrorOf(Await(response));
  }

  std::vector<std::string> ErrorsOf(std::size_t store) {
    using Pairs = std::vector<KeyValue>;
    RawKv& raw = *raw_[store];
    raw.SetLimits({.max_scan_limit = 10});
    const store::RequestHeader header = Header();
    const std::string huge(RawLimits().max_key_bytes + 1, 'k');
    return {
        ErrorFrom<Pairs>([&](auto done) {
          testing::StartScan(raw, header, {{"a", "b"}}, {.limit = 1'000'000}, std::move(done));
        }),
        ErrorFrom<Done>([&](auto done) {
          raw.Put(header, {{huge, "v"}}, std::move(done));
        }),
        ErrorFrom<Done>([&](auto done) { raw.Delete(header, {huge}, std::move(done)); }),
        ErrorFrom<Done>([&](auto done) { raw.DeleteRange(header, "b", "a", std::move(done)); }),
        ErrorFrom<store::CommandResult>([&](auto done) {
          raw.CompareAndSwap(header, {.key = huge, .value = "v"}, std::move(done));
        }),
    };
  }
};

// client-java probes for the leader with a request, and checks only whether the response has a
// region error.
TEST_F(InvalidRawRequests, ARegionErrorTakesPrecedence) {
  for (std::size_t i = 0; i < kStores; ++i) {
    SCOPED_TRACE(i);
    const std::string expected = i == leader_ ? "InvalidArgument" : "peer is not the leader";
    EXPECT_THAT(ErrorsOf(i), ::testing::Each(StartsWith(expected)));
  }
}

}  // namespace
}  // namespace rutile::kv
