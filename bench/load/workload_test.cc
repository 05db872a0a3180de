#include "bench/load/workload.h"

#include <gtest/gtest.h>

#include <cmath>
#include <set>

namespace rutile::bench {
namespace {

std::unique_ptr<Workload> Make(const WorkloadOptions& options) {
  return std::move(Workload::New(options).value());
}

TEST(Zipf, RankFrequenciesFollowTheDistribution) {
  constexpr std::uint64_t kCount = 1000;
  constexpr int kDraws = 400'000;
  const Zipf zipf(kCount, 0.99);
  SeededRandom random(3);
  std::vector<double> seen(kCount);
  for (int i = 0; i < kDraws; ++i) seen[zipf.Next(random)] += 1.0 / kDraws;
  double zeta = 0;
  for (std::uint64_t r = 1; r <= kCount; ++r) zeta += std::pow(static_cast<double>(r), -0.99);
  EXPECT_NEAR(seen[0], 1 / zeta, 0.005);
  EXPECT_NEAR(seen[1], std::pow(2, -0.99) / zeta, 0.005);
  // Individual ranks after the second are approximate, but the cumulative frequencies are accurate.
  double expected = 0;
  double share = 0;
  for (std::size_t r = 0; r < kCount; ++r) {
    expected += std::pow(static_cast<double>(r + 1), -0.99) / zeta;
    share += seen[r];
    if (r == 9 || r == 99 || r == 499) {
      EXPECT_NEAR(share, expected, 0.02) << r;
    }
  }
  EXPECT_NEAR(share, 1, 1e-6);
}

TEST(Zipf, OneOrTwoRanks) {
  SeededRandom random(5);
  const Zipf one(1, 0.5);
  const Zipf two(2, 0.5);
  std::set<std::uint64_t> ranks;
  for (int i = 0; i < 1000; ++i) {
    EXPECT_EQ(one.Next(random), 0u);
    ranks.insert(two.Next(random));
  }
  EXPECT_EQ(ranks, (std::set<std::uint64_t>{0, 1}));
}

TEST(Workload, SameSeedSameOperations) {
  const WorkloadOptions options{.mixed = true, .distribution = Distribution::kZipf, .seed = 11};
  const auto first = Make(options);
  const auto second = Make(options);
  for (int i = 0; i < 1000; ++i) {
    const Op a = first->Next();
    const Op b = second->Next();
    EXPECT_EQ(a.kind, b.kind);
    EXPECT_EQ(a.key, b.key);
    EXPECT_EQ(a.value, b.value);
  }
}

TEST(Workload, SizesAndMixMatchTheOptions) {
  const auto workload =
      Make({.mixed = true, .read_ratio = 0.25, .keys = 50, .key_bytes = 20, .value_bytes = 99});
  int gets = 0;
  std::set<std::string> keys;
  for (int i = 0; i < 10'000; ++i) {
    const Op op = workload->Next();
    EXPECT_EQ(op.key.size(), 20u);
    EXPECT_EQ(op.value.size(), op.kind == OpKind::kPut ? 99u : 0u);
    gets += op.kind == OpKind::kGet ? 1 : 0;
    keys.emplace(op.key);
  }
  EXPECT_NEAR(gets, 2500, 200);
  EXPECT_EQ(keys.size(), 50u);
}

TEST(Workload, PreloadCoversEveryKeyThatIsRead) {
  for (const Distribution distribution :
       {Distribution::kUniform, Distribution::kZipf, Distribution::kLatest}) {
    const auto workload =
        Make({.kind = OpKind::kGet, .keys = 100, .key_bytes = 4, .distribution = distribution});
    std::set<std::string> loaded;
    for (std::uint64_t i = 0; i < 100; ++i) loaded.emplace(workload->Load(i).key);
    EXPECT_EQ(loaded.size(), 100u);
    for (int i = 0; i < 1000; ++i) {
      const Op op = workload->Next();
      EXPECT_EQ(op.kind, OpKind::kGet);
      EXPECT_TRUE(loaded.contains(std::string(op.key))) << op.key;
    }
  }
}

TEST(Workload, ZipfIsSkewedAndCoversAllKeys) {
  const auto workload =
      Make({.kind = OpKind::kGet, .keys = 1000, .distribution = Distribution::kZipf});
  std::map<std::string, int> seen;
  for (int i = 0; i < 200'000; ++i) ++seen[std::string(workload->Next().key)];
  EXPECT_GT(seen.size(), 990u);  // No two ranks share a key.
  int max_count = 0;
  for (const auto& [key, count] : seen) max_count = std::max(max_count, count);
  EXPECT_GT(max_count, 20'000);
}

TEST(Workload, LatestFavorsTheMostRecentPut) {
  const auto workload =
      Make({.mixed = true, .keys = 1000, .distribution = Distribution::kLatest, .seed = 2});
  std::string last;
  int gets = 0;
  int latest_hits = 0;
  for (int i = 0; i < 20'000; ++i) {
    const Op op = workload->Next();
    if (op.kind == OpKind::kPut) {
      EXPECT_NE(op.key, last);
      last = op.key;
    } else if (!last.empty()) {
      ++gets;
      latest_hits += op.key == last ? 1 : 0;
    }
  }
  EXPECT_GT(latest_hits, gets / 10);
}

TEST(Workload, RejectsInvalidOptions) {
  const auto rejected = [](const WorkloadOptions& options) {
    const auto made = Workload::New(options);
    return !made.ok() && made.status().code() == Code::kInvalidArgument;
  };
  EXPECT_TRUE(rejected({.keys = 0}));
  EXPECT_TRUE(rejected({.keys = 1001, .key_bytes = 3}));
  EXPECT_FALSE(rejected({.keys = 1000, .key_bytes = 3}));
  EXPECT_TRUE(rejected({.value_bytes = 0}));
  EXPECT_TRUE(rejected({.value_bytes = 1u << 30}));
  EXPECT_TRUE(rejected({.read_ratio = 1.5}));
  EXPECT_TRUE(rejected({.scan_limit = 0}));
  EXPECT_TRUE(rejected({.zipf_exponent = 1}));
}

}  // namespace
}  // namespace rutile::bench
