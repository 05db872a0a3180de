#include "kv/gc/expiry_index.h"

#include <gtest/gtest.h>

namespace rutile::kv {
namespace {

class ExpiryIndexTest : public ::testing::Test {  // NOLINT(*-virtual-class-destructor): gtest's.
 protected:
  static constexpr RegionId kRegion{2};
  static constexpr std::uint64_t kNow = 1 << 20;

  // Surveys the region, which has 1,000 bytes that never expire.
  ExpiryIndexTest() {
    index_.Schedule(kRegion);
    index_.OnScanned(index_.TakeDue(kNow).value(), {.cutoff = kNow, .remaining_bytes = 1000});
  }
  void Write(std::uint64_t ttl, std::uint64_t bytes) {
    ExpiringBytes written;
    written.Add(kNow + ttl, kNow, bytes);
    index_.Add(kRegion, written);
  }

  ExpiryIndex index_;
};

TEST_F(ExpiryIndexTest, ARegionWithoutTtlsIsSurveyedOnce) {
  index_.Schedule(kRegion);
  index_.OnSplit(kRegion, RegionId(3));
  index_.OnMerge(kRegion, RegionId(3));
  EXPECT_FALSE(index_.TakeDue(2 * kNow));
}

TEST_F(ExpiryIndexTest, ARegionIsDueWhenAFifthHasExpired) {
  Write(8, 100);
  Write(64, 100);
  EXPECT_FALSE(index_.TakeDue(kNow + 63));
  const ExpiryIndex::Scan scan = index_.TakeDue(kNow + 64).value();
  EXPECT_FALSE(scan.is_survey);
  index_.OnScanned(scan, {.cutoff = kNow + 64, .remaining_bytes = 1000});
  EXPECT_FALSE(index_.TakeDue(2 * kNow));
}

TEST_F(ExpiryIndexTest, ASingleExpiredKeyIsRemovedWithinHalfADay) {
  Write(1, 1);
  EXPECT_FALSE(index_.TakeDue(kNow + 3600));
  EXPECT_TRUE(index_.TakeDue(kNow + 1 + 43'200));
}

TEST_F(ExpiryIndexTest, AScanThatAnIngestionOvertakesIsRepeated) {
  Write(1, 1000);
  const ExpiryIndex::Scan scan = index_.TakeDue(kNow + 1).value();
  index_.OnBulkChange(kRegion);
  index_.OnScanned(scan, {.cutoff = kNow + 1});
  EXPECT_TRUE(index_.TakeDue(kNow + 1).value().is_survey);
}

TEST_F(ExpiryIndexTest, AFailedSurveyWaitsForItsRetry) {
  index_.OnBulkChange(kRegion);
  ASSERT_TRUE(index_.TakeDue(kNow));
  index_.Schedule(kRegion, kNow + 5);
  EXPECT_FALSE(index_.TakeDue(kNow + 4));
  EXPECT_TRUE(index_.TakeDue(kNow + 5));
}

}  // namespace
}  // namespace rutile::kv
