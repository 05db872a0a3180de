#include "base/idle_memory.h"

#include <gtest/gtest.h>

#include <cstddef>
#include <memory>

namespace rutile {
namespace {

constexpr std::size_t Mebibytes(std::size_t count) { return count << 20; }

class IdleMemoryTest : public ::testing::Test {
 protected:
  IdleMemoryTest() {
    idle_.AddLender(own_);
    idle_.AddLender(other_);
  }

  const std::shared_ptr<MemoryQuota> own_ = std::make_shared<MemoryQuota>(Mebibytes(8));
  const std::shared_ptr<MemoryQuota> other_ = std::make_shared<MemoryQuota>(Mebibytes(16));
  std::size_t cache_ = Mebibytes(40);
  IdleMemory idle_{cache_, [this](std::size_t bytes) { cache_ = bytes; }};
};

TEST_F(IdleMemoryTest, AChargeTakesItsQuotaThenOtherQuotasThenTheCache) {
  ElasticCharge charge(*own_, &idle_);
  EXPECT_EQ(charge.MaxBorrowedBytes(), Mebibytes(12 + 20));
  ASSERT_TRUE(charge.TryGrow(Mebibytes(10)));
  EXPECT_EQ(own_->used_bytes(), Mebibytes(8));
  EXPECT_EQ(other_->used_bytes(), Mebibytes(2));
  EXPECT_EQ(cache_, Mebibytes(40));
  EXPECT_FALSE(charge.TryGrow(Mebibytes(30) + 1));
  EXPECT_EQ(other_->used_bytes(), Mebibytes(2)) << "a rejected request takes nothing";
  EXPECT_EQ(cache_, Mebibytes(40));
  ASSERT_TRUE(charge.TryGrow(Mebibytes(30)));
  EXPECT_EQ(cache_, Mebibytes(20));
  EXPECT_TRUE(QuotaCharge::Try(*other_, Mebibytes(4))) << "a lender keeps a quarter";
  EXPECT_FALSE(QuotaCharge::Try(*other_, Mebibytes(4) + 1));
  charge.Shrink(Mebibytes(21));
  EXPECT_EQ(cache_, Mebibytes(40));
  EXPECT_EQ(other_->used_bytes(), Mebibytes(11));
  charge.Reset();
  EXPECT_EQ(own_->used_bytes() + other_->used_bytes(), 0U);
}

TEST_F(IdleMemoryTest, MemoryThatIsInUseIsNotLent) {
  const QuotaCharge in_use = QuotaCharge::Force(*other_, Mebibytes(10));
  ElasticCharge charge(*own_, &idle_, /*copies=*/2);
  ASSERT_TRUE(charge.TryGrow(Mebibytes(8 + (2 + 20) / 2)));
  EXPECT_FALSE(charge.TryGrow(1));
}

TEST_F(IdleMemoryTest, AResponseRemainsBorrowedUntilItIsRead) {
  const auto unsent = std::make_shared<MemoryQuota>(Mebibytes(1));
  idle_.AddDebtor(unsent, Mebibytes(2));
  ElasticCharge charge(*own_, &idle_);
  ASSERT_TRUE(charge.TryGrow(Mebibytes(40)));
  QuotaCharge response = QuotaCharge::Force(*unsent, Mebibytes(30));
  charge.Reset();
  EXPECT_EQ(own_->used_bytes() + other_->used_bytes() + Mebibytes(40) - cache_, Mebibytes(28));
  EXPECT_FALSE(idle_.Borrow(Mebibytes(11)));
  response.Reset();
  idle_.Settle();
  EXPECT_EQ(own_->used_bytes() + other_->used_bytes(), 0U);
  EXPECT_EQ(cache_, Mebibytes(40));
}

TEST_F(IdleMemoryTest, AResizedCacheKeepsItsLoan) {
  ElasticCharge charge(*own_, &idle_);
  ASSERT_TRUE(charge.TryGrow(Mebibytes(25)));
  idle_.SetCacheBytes(Mebibytes(100));
  EXPECT_EQ(cache_, Mebibytes(95));
  charge.Reset();
  EXPECT_EQ(cache_, Mebibytes(100));
}

TEST_F(IdleMemoryTest, AnAbandonedQuotaDoesNotLend) {
  idle_.AddLender(std::make_shared<MemoryQuota>(Mebibytes(4)));
  const auto successor = std::make_shared<MemoryQuota>(Mebibytes(4));
  idle_.AddLender(successor);
  EXPECT_EQ(idle_.CapacityFor(*own_), Mebibytes(12 + 3 + 20));
}

}  // namespace
}  // namespace rutile
