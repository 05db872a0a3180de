#include "store/apply/admin_applier.h"

#include <gtest/gtest.h>

#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "store/admin/merge.h"
#include "store/admin/split.h"

namespace rutile::store {
namespace {

// The fixture also serves as the batch and as a state machine without data.
class AdminApplierTest : public ::testing::Test, public ApplyBatch, public StateMachine {
 public:
  engine::WriteBatch& changes() override { return changes_; }
  Result<std::optional<std::string>> Get(engine::ColumnFamily, std::string_view) override {
    return std::optional<std::string>();
  }
  Result<WriteOutcome> Apply(LogId, std::string_view, ApplyBatch&) override {
    return WriteOutcome();
  }
  std::vector<DataRange> Ranges(const Region&) const override { return {}; }
  Status Load(engine::KvEngine&) override { return {}; }

 protected:
  WriteOutcome SplitAt(const std::string& key) {
    const std::string payload = EncodeSplit(PlanSplit(region_, {key}, 100).value());
    return admin_->ApplySplit(payload, *this, *this).value();
  }
  Rare<Region> Commit() {
    admin_->AdoptStaged();
    return admin_->OnStagedWritten();
  }

  const Region region_{
      .id = RegionId(7), .start_key = "c", .epoch = {1, 1}, .peers = {{PeerId(2), StoreId(1)}}};
  std::optional<AdminApplier> admin_{std::in_place, std::make_shared<const Region>(region_),
                                     PeerId(2)};
  engine::WriteBatch changes_;
};

TEST_F(AdminApplierTest, ASplitIsReportedOnceAfterItIsWritten) {
  SplitAt("m");
  EXPECT_FALSE(admin_->TakeChange());
  EXPECT_FALSE(Commit());
  EXPECT_EQ("m", admin_->region().start_key);
  EXPECT_EQ("m", admin_->TakeChange().value().at(0).end_key);
  EXPECT_FALSE(admin_->TakeChange());
}

TEST_F(AdminApplierTest, ASplitOfAnOlderEpochChangesNothing) {
  SplitAt("m");
  Commit();
  changes_.Clear();
  EXPECT_TRUE(std::holds_alternative<RegionError>(SplitAt("x")));
  EXPECT_FALSE(admin_->has_staged());
  EXPECT_TRUE(changes_.empty());
}

TEST_F(AdminApplierTest, ARemovedPeerCreatesNoChildren) {
  admin_.emplace(std::make_shared<const Region>(region_), PeerId(1));
  SplitAt("m");
  Commit();
  EXPECT_EQ("c", admin_->region().start_key);
  EXPECT_TRUE(admin_->TakeChange().value().empty());
}

TEST_F(AdminApplierTest, CommittingAMergeWidensTheRegionAndNamesTheSource) {
  const Region source{.id = RegionId(6),
                      .start_key = "a",
                      .end_key = "c",
                      .epoch = {2, 1},
                      .peers = {{PeerId(1), StoreId(1)}},
                      .pending_merge = PendingMerge{.target = region_.id, .epoch = region_.epoch}};
  const std::string payload = EncodeMerge({MergeCommand::Kind::kCommit, region_.epoch, source});
  ASSERT_TRUE(admin_->ApplyMerge(payload, *this, *this).ok());
  ASSERT_TRUE(admin_->is_committing_merge());
  EXPECT_EQ(source.id, Commit()->id);
  EXPECT_EQ("a", admin_->region().start_key);
}

}  // namespace
}  // namespace rutile::store
