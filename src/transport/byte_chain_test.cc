#include "transport/byte_chain.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>

#include "base/random.h"

namespace rutile::transport {
namespace {

std::vector<std::string_view> RunsOf(const ByteChain& chain) {
  std::vector<std::string_view> runs(256);
  runs.resize(chain.Peek(runs));
  return runs;
}

TEST(ByteChain, LargeRunsKeepTheirAddressThroughGrowthAndMoves) {
  ByteChain source;
  const char* const address = source.Tail(ByteChain::kBlockBytes)->data();
  for (int i = 0; i < 1000; ++i) source.Append(std::string(256, 'v'));
  EXPECT_EQ(RunsOf(source).size(), 8U);
  ByteChain frames;
  for (int i = 0; i < 2; ++i) {
    frames.Append("header");
    source.MoveTo(&frames, 10'000);
  }
  source.Clear();
  const std::vector<std::string_view> runs = RunsOf(frames);
  ASSERT_EQ(runs.size(), 4U);
  EXPECT_TRUE(runs[1].data() == address);
  EXPECT_TRUE(runs[3].data() == address + 10'000);
  EXPECT_TRUE(runs[3] == std::string(10'000, 'v'));
}

TEST(ByteChain, SmallMessagesStayContiguous) {
  ByteChain all;
  for (int i = 0; i < 20; ++i) ByteChain(std::string(100, 'm')).MoveTo(&all);
  EXPECT_TRUE(all.is_flat());
  EXPECT_EQ(all.size(), 2000U);
}

TEST(ByteChain, AMostlyEmptyBufferIsNeitherSharedNorKept) {
  ByteChain source;
  const void* const address = source.Tail(1 << 20)->append(10'000, 'v').data();
  ByteChain out("header");
  source.MoveTo(&out);
  EXPECT_TRUE(RunsOf(out).at(1).data() != address);
  EXPECT_LT(source.Tail()->capacity(), 100U);
}

TEST(ByteChain, ItBehavesLikeAString) {
  SeededRandom random(1);
  std::string text;
  for (int i = 0; text.size() < 100'000; ++i) text += std::to_string(i);
  std::array<ByteChain, 2> chains = {};
  std::array<std::string, 2> models = {};
  for (int step = 0; step < 3000; ++step) {
    const std::size_t i = random.Below(2);
    const std::size_t bytes = random.Below(random.Below(2) == 0 ? 100 : 50'000);
    const std::size_t taken = std::min(bytes, models[i].size());
    const std::uint64_t action = random.Below(20);
    if (action < 6) {
      const std::string added = text.substr(random.Below(50'000), bytes);
      chains[i].Append(added);
      models[i] += added;
    } else if (action < 12) {
      chains[i].MoveTo(&chains[1 - i], taken);
      models[1 - i].append(models[i], 0, taken);
      models[i].erase(0, taken);
    } else if (action < 19) {
      chains[i].Consume(taken);
      models[i].erase(0, taken);
    } else {
      ASSERT_TRUE(chains[i].Flatten() == models[i]) << step;
    }
    std::string joined;
    for (const std::string_view run : RunsOf(chains[i])) joined += run;
    ASSERT_TRUE(joined == models[i]) << step;
    ASSERT_EQ(chains[i].size(), models[i].size());
  }
}

}  // namespace
}  // namespace rutile::transport
