// Compares LogTail with its reference model under random operations, including write completions
// that are late, repeated or out of order.

#include "raft/testing/log_tail_model.h"

#include <gtest/gtest.h>

#include <cstdlib>

namespace rutile::raft {
namespace {

std::uint64_t EnvironmentOr(const char* name, std::uint64_t otherwise) {
  const char* text = std::getenv(name);
  return text == nullptr ? otherwise : std::strtoull(text, nullptr, 10);
}

TEST(LogTailRandom, MatchesTheReferenceModel) {
  constexpr std::uint64_t kOperationsPerSeed = 10'000;
  const std::uint64_t seeds = 10 * EnvironmentOr("RUTILE_TEST_SCALE", 1);
  const std::uint64_t first = EnvironmentOr("RUTILE_SEED", 1);
  for (std::uint64_t seed = first; seed < first + seeds; ++seed) {
    testing::LogTailModel model(seed);
    for (std::uint64_t i = 0; i < kOperationsPerSeed; ++i) {
      const std::string mismatch = model.Step();
      ASSERT_EQ("", mismatch) << "RUTILE_SEED=" << seed << " operation " << i;
    }
  }
}

}  // namespace
}  // namespace rutile::raft
