#include "transfer/copy/fingerprints.h"

#include <gtest/gtest.h>

#include <array>

namespace rutile::copy {
namespace {

Fingerprints Reloaded(Fingerprints fingerprints) {
  return Fingerprints::Decode(fingerprints.Encode()).value();
}

TEST(Fingerprints, TellOwnPairsFromOthersAndExpiryFromDeletion) {
  const Pair lasting{.key = "ab", .value = "c"};
  const Pair expiring{.key = "d", .value = "e", .ttl = {.seconds = 5}};
  Fingerprints own;
  own.Add(std::array{Fingerprints::Of(lasting), Fingerprints::Of(expiring)});
  own = Reloaded(own);
  EXPECT_FALSE(own.Excludes(lasting));
  EXPECT_FALSE(own.Excludes({.key = "d", .value = "e"}));
  EXPECT_TRUE(own.Excludes({.key = "a", .value = "bc"}));
  EXPECT_TRUE(own.Requires(lasting));
  EXPECT_FALSE(own.Requires(expiring));
  own.AllowAbsence();
  EXPECT_FALSE(Reloaded(own).Requires(lasting));
}

TEST(Fingerprints, MalformedTablesAreIgnored) {
  EXPECT_FALSE(Fingerprints::Decode(""));
  EXPECT_FALSE(Fingerprints::Decode(Fingerprints().Encode() + "x"));
}

TEST(Fingerprints, ASampleIsBoundedAndNeverExcludesAnOwnPair) {
  constexpr int kPairs = 10'000;
  Fingerprints sample(/*capacity=*/kPairs / 10);
  std::string log;
  for (int i = 0; i < kPairs; ++i) {
    const std::array added{Fingerprints::Of({std::to_string(i), "own"})};
    sample.Add(added);
    log += sample.EncodeForLog(added);
  }
  Fingerprints replayed;
  replayed.Replay(log + "torn");
  EXPECT_LT(sample.Encode().size(), 8'100U);
  Fingerprints merged;
  merged.Add(sample);
  merged = Reloaded(merged);
  int noticed = 0;
  for (int i = 0; i < kPairs; ++i) {
    ASSERT_FALSE(merged.Excludes({std::to_string(i), "own"}));
    ASSERT_FALSE(replayed.Excludes({std::to_string(i), "own"}));
    ASSERT_FALSE(replayed.Requires({std::to_string(i), "own"}));
    noticed += merged.Excludes({std::to_string(i), "other"}) ? 1 : 0;
  }
  EXPECT_NEAR(noticed, 1000, 200);
}

}  // namespace
}  // namespace rutile::copy
