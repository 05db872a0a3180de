#include <gtest/gtest.h>

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "client/raw_client.h"
#include "client/testing/raw_stores.h"
#include "env/sim/sim_clock.h"
#include "env/sim/sim_executor.h"
#include "env/sim/world.h"

namespace rutile::client {
namespace {

using Pair = RawClient::Pair;
using Pairs = std::vector<Pair>;
using Calls = std::vector<std::string>;

constexpr std::size_t kMib = std::size_t{1} << 20;

std::string Numbered(char first, int number) {
  std::string digits = std::to_string(number);
  return first + std::string(5 - digits.size(), '0') + digits;
}

// Tests scans and batches that exceed the size limit of one request or response.
class RawPages : public ::testing::Test {
 protected:
  void Fill(char first, int count, std::size_t value_bytes) {
    for (int i = 0; i < count; ++i) {
      stores_.data[Numbered(first, i)] = std::string(value_bytes, 'v');
    }
  }
  Pairs Stored() const { return {stores_.data.begin(), stores_.data.end()}; }

  // Calls `start(done)`, runs the simulation, and returns the result.
  template <class Value, class Start>
  Value Await(const Start& start) {
    auto outcome = std::make_shared<std::optional<Value>>();
    start([outcome](Value given) { outcome->emplace(std::move(given)); });
    EXPECT_TRUE(world_.RunUntil([&] { return outcome->has_value(); }, Seconds(60)));
    return std::move(**outcome);
  }
  Result<Pairs> Scan(const std::string& start, const std::string& end, const ScanOptions& options) {
    return Await<Result<Pairs>>(
        [&](auto done) { Client().Scan(start, end, options, std::move(done)); });
  }
  Status BatchPut(const Pairs& pairs) {
    return Await<Status>([&](auto done) { Client().BatchPut(pairs, std::move(done)); });
  }
  RawClient& Client() {
    if (client_ == nullptr) {
      client_ = std::make_unique<RawClient>(options_, stores_.Connector(), clock_, executor_);
    }
    return *client_;
  }

  sim::World world_{1};
  sim::SimClock clock_{world_};
  sim::SimExecutor executor_{world_, clock_, "client"};
  RawStores stores_;
  RawClientOptions options_ = {.endpoints = {"s1"}, .timeout = Seconds(1)};
  std::unique_ptr<RawClient> client_;
};

TEST_F(RawPages, AScanHasAllPairsOfAllRegionsInEitherDirection) {
  Fill('a', 3000, 10);
  Fill('z', 3000, 10);
  Pairs all = Stored();
  const auto found = Scan("", "", {.limit = ScanOptions::kNoLimit});
  ASSERT_TRUE(found.ok()) << found.status().ToString();
  EXPECT_EQ(found.value(), all);

  std::reverse(all.begin(), all.end());
  const auto reversed = Scan("", "", {.limit = ScanOptions::kNoLimit, .reverse = true});
  ASSERT_TRUE(reversed.ok()) << reversed.status().ToString();
  EXPECT_EQ(reversed.value(), all);
}

TEST_F(RawPages, AScanEndsAtItsLimitAndAtItsBounds) {
  Fill('a', 200, 10);
  Fill('z', 200, 10);
  const Pairs all = Stored();
  EXPECT_EQ(Scan("", "", {.limit = 250}).value(), Pairs(all.begin(), all.begin() + 250));
  EXPECT_TRUE(Scan("", "", {.limit = 0}).value().empty());
  EXPECT_EQ(Scan("a00010", "a00100", {.limit = 1000}).value(),
            Pairs(all.begin() + 10, all.begin() + 100));
  const Pairs down = Scan("a00100", "a00010", {.limit = 1000, .reverse = true}).value();
  EXPECT_EQ(Pairs(down.rbegin(), down.rend()), Pairs(all.begin() + 10, all.begin() + 100));
}

TEST_F(RawPages, AReverseScanEndsWithTheEmptyKey) {
  stores_.data[""] = "empty";
  Fill('a', 15, 10);
  EXPECT_EQ(Scan("", "", {.limit = 1000, .reverse = true}).value().size(), 16u);
}

TEST_F(RawPages, AScanUsesSmallPagesForLargeValues) {
  Fill('a', 500, 10);
  Fill('b', 40, kMib / 4);
  stores_.max_response_bytes = 2 * kMib;
  const auto found = Scan("", "", {.limit = ScanOptions::kNoLimit});
  ASSERT_TRUE(found.ok()) << found.status().ToString();
  EXPECT_EQ(found.value(), Stored());
}

TEST_F(RawPages, AScanAdaptsToTheScanLimitOfAStore) {
  Fill('a', 100, 10);
  for (const std::uint32_t max_pairs : {30u, 10u, 1u}) {
    stores_.max_scan_pairs = max_pairs;
    for (const bool key_only : {false, true}) {
      const auto found = Scan("", "", {.limit = ScanOptions::kNoLimit, .key_only = key_only});
      ASSERT_TRUE(found.ok()) << found.status().ToString();
      EXPECT_EQ(found.value().size(), 100u);
    }
  }
  stores_.max_scan_pairs = 0;
  EXPECT_EQ(Scan("", "", {}).status().message(), "a scan of too many pairs");
}

TEST_F(RawPages, AScanIsReadPageByPageInBoundedMemory) {
  Fill('a', 200, kMib / 4);
  const std::unique_ptr<RawScan> scan = Client().OpenScan("", "", {.limit = ScanOptions::kNoLimit});
  Pairs found;
  while (true) {
    auto page = Await<Result<Pairs>>([&](auto done) { scan->Next(std::move(done)); });
    ASSERT_TRUE(page.ok()) << page.status().ToString();
    if (page.value().empty()) break;
    for (Pair& pair : page.value()) found.push_back(std::move(pair));
  }
  EXPECT_EQ(found, Stored());
  EXPECT_LE(stores_.largest_response, 5 * kMib);
}

TEST_F(RawPages, AScanResumesAfterAnError) {
  Fill('a', 100, 10);
  const std::unique_ptr<RawScan> scan = Client().OpenScan("", "", {.limit = 1000});
  const auto next = [&] {
    return Await<Result<Pairs>>([&](auto done) { scan->Next(std::move(done)); });
  };
  Pairs found = next().value();
  stores_.outcomes = {Status(Code::kUnimplemented, "not now")};
  EXPECT_EQ(next().status().code(), Code::kUnimplemented);
  const Pairs rest = next().value();
  found.insert(found.end(), rest.begin(), rest.end());
  EXPECT_EQ(found, Stored());
  EXPECT_TRUE(next().value().empty());
}

TEST_F(RawPages, ABatchIsSplitByBytesAndByRegions) {
  Pairs pairs;
  for (const char region : {'a', 'z'}) {
    for (int i = 0; i < 90; ++i) pairs.emplace_back(Numbered(region, i), std::string(100'000, 'x'));
  }
  const Status status = BatchPut(pairs);
  ASSERT_TRUE(status.ok()) << status.ToString();
  EXPECT_EQ(Stored(), pairs);
  EXPECT_EQ(stores_.calls,
            (Calls{"RawBatchPut 73", "RawBatchPut 17", "RawBatchPut 73", "RawBatchPut 17"}));
}

TEST_F(RawPages, ABatchIsSplitByCount) {
  options_.batch_pairs = 40;
  Pairs pairs;
  for (int i = 0; i < 100; ++i) pairs.emplace_back(Numbered('a', i), "v");
  ASSERT_TRUE(BatchPut(pairs).ok());
  EXPECT_EQ(Stored(), pairs);
  EXPECT_EQ(stores_.calls, (Calls{"RawBatchPut 40", "RawBatchPut 40", "RawBatchPut 20"}));
}

// The store may be configured differently, or be another implementation of the protocol.
TEST_F(RawPages, ABatchIsSplitFurtherIfTheEntryLimitIsLower) {
  stores_.max_entry_bytes = kMib;
  Pairs pairs;
  for (int i = 0; i < 30; ++i) pairs.emplace_back(Numbered('a', i), std::string(100'000, 'x'));
  ASSERT_TRUE(BatchPut(pairs).ok());
  EXPECT_EQ(Stored(), pairs);
}

TEST_F(RawPages, APairThatIsTooLargeAloneIsNamed) {
  stores_.max_entry_bytes = kMib;
  const Status status =
      BatchPut({{"a", "1"}, {"b", std::string(2 * kMib, 'x')}, {"c", "1"}, {"d", "1"}});
  EXPECT_EQ(status.code(), Code::kInvalidArgument);
  EXPECT_EQ(status.message(),
            "the entry is too large; done for 1 of 4 keys, up to 'a'; not for the others");
}

TEST_F(RawPages, TheLastValueOfADuplicateKeyWins) {
  ASSERT_TRUE(BatchPut({{"k", "2"}, {"j", "5"}, {"k", "1"}}).ok());
  EXPECT_EQ(Stored(), (Pairs{{"j", "5"}, {"k", "1"}}));
}

TEST_F(RawPages, APartiallyWrittenBatchReportsItsProgress) {
  options_.batch_pairs = 2;
  options_.repeat_writes = false;
  const Pairs pairs = {{"a", "1"}, {"b", "1"}, {"c", "1"}, {"d\n", "1"}, {"e", "1"}};
  stores_.outcomes = {{}, Status(Code::kUnimplemented, "not served")};
  Status status = BatchPut(pairs);
  EXPECT_EQ(status.message(), "not served; done for 2 of 5 keys, up to 'b'; not for the others");
  stores_.outcomes = {{}, Status(Code::kDeadlineExceeded, "no answer")};
  status = BatchPut(pairs);
  EXPECT_EQ(status.code(), Code::kDeadlineExceeded);
  EXPECT_NE(status.message().find("done for 2 of 5 keys, up to 'b'; perhaps for the next 2, up to "
                                  "'d\\x0a'; not for the others"),
            std::string::npos)
      << status.ToString();
}

TEST_F(RawPages, ABatchGetReturnsTheKeysThatExist) {
  Fill('a', 100, kMib / 8);
  Fill('z', 100, 10);
  std::vector<std::string> keys = {"a", "z"};
  for (const auto& [key, value] : stores_.data) keys.push_back(key);
  stores_.max_response_bytes = kMib;
  const auto found =
      Await<Result<Pairs>>([&](auto done) { Client().BatchGet(keys, std::move(done)); });
  ASSERT_TRUE(found.ok()) << found.status().ToString();
  EXPECT_EQ(found.value(), Stored());
}

TEST_F(RawPages, ABatchOfDeletesIsSplitToo) {
  Fill('a', 100, 10);
  Fill('z', 100, 10);
  options_.batch_pairs = 60;
  std::vector<std::string> keys;
  for (const auto& [key, value] : stores_.data) keys.push_back(key);
  const auto status =
      Await<Status>([&](auto done) { Client().BatchDelete(keys, std::move(done)); });
  ASSERT_TRUE(status.ok()) << status.ToString();
  EXPECT_TRUE(stores_.data.empty());
  EXPECT_EQ(stores_.calls.size(), 4u);
}

}  // namespace
}  // namespace rutile::client
