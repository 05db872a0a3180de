#include "engine/delete_range.h"

#include <gtest/gtest.h>

#include "engine/testing/engines.h"
#include "engine/testing/model.h"

namespace rutile::engine {
namespace {

using testing::Dump;
using testing::EngineKind;
using testing::EngineUnderTest;

std::string LongKey(int i) { return "key" + std::to_string(100'000 + i) + std::string(200, 'k'); }

class DeleteRangeTest : public ::testing::TestWithParam<EngineKind> {
 protected:
  void Put(int keys) {
    WriteBatch batch;
    for (int i = 0; i < keys; ++i) batch.Put(ColumnFamily::kDefault, LongKey(i), "v");
    engine_.Write(batch);
  }
  std::size_t KeysLeft() { return Dump(*engine_).of(ColumnFamily::kDefault).size(); }

  EngineUnderTest engine_{GetParam()};
};

TEST_P(DeleteRangeTest, LeavesOnlyABoundedRemainderToTheFinalBatch) {
  Put(20'000);
  WriteBatch final_batch;
  ASSERT_TRUE(
      DeleteRange(*engine_, ColumnFamily::kDefault, LongKey(1), LongKey(19'999), &final_batch)
          .ok());
  EXPECT_LT(KeysLeft(), 6'000u);
  engine_.Write(final_batch);
  EXPECT_EQ(KeysLeft(), 2u);
}

TEST_P(DeleteRangeTest, LeavesASmallRangeEntirelyToTheFinalBatch) {
  Put(100);
  const std::uint64_t written = engine_->WrittenSequence();
  WriteBatch final_batch;
  ASSERT_TRUE(DeleteRange(*engine_, ColumnFamily::kDefault, "", "", &final_batch).ok());
  EXPECT_EQ(engine_->WrittenSequence(), written);
}

INSTANTIATE_TEST_SUITE_P(All, DeleteRangeTest,
                         ::testing::Values(EngineKind::kMemory, EngineKind::kRocks),
                         [](const auto& kind) { return ToString(kind.param); });

}  // namespace
}  // namespace rutile::engine
