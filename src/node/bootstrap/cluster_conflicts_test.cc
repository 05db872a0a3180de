#include "node/bootstrap/cluster_conflicts.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace rutile::node {
namespace {

class ClusterConflictsTest : public ::testing::Test, public Clock, public LogSink {
 protected:
  Instant Now() const override { return now_; }
  std::uint64_t WallMillis() const override { return 0; }
  void Write(LogLevel, std::string_view, int, std::string_view,
             std::initializer_list<LogField>) override {
    ++lines_;
  }

  Instant now_ = {};
  int lines_ = 0;
  Logger logger_{*this, LogLevel::kInfo};
  ClusterConflicts conflicts_{ClusterId(7), "n1", *this, logger_};
  const placement::Member member_{.store = StoreId(2), .name = "n2", .address = "b:1"};
};

TEST_F(ClusterConflictsTest, AConflictIsLoggedOnceAndLastsWhileItRecurs) {
  for (int i = 0; i < 20; ++i) {
    conflicts_.RecordMember(ClusterId(8), member_);
    now_ += Seconds(1);
  }
  EXPECT_EQ(lines_, 1);
  ASSERT_EQ(conflicts_.Problems().size(), 1u);
  EXPECT_THAT(conflicts_.Problems().front().what,
              ::testing::HasSubstr("node n2 at b:1 belongs to another cluster (8)"));
  now_ += ClusterConflicts::kLifetime;
  EXPECT_TRUE(conflicts_.Problems().empty());
}

TEST_F(ClusterConflictsTest, ASenderIsReportedUnlessAMemberOfItsClusterIs) {
  conflicts_.RecordSender(ClusterId(8), "10.0.0.2:40000");
  ASSERT_EQ(conflicts_.Problems().size(), 1u);
  EXPECT_THAT(conflicts_.Problems().front().what, ::testing::HasSubstr("on 10.0.0.2 treats"));
  conflicts_.RecordMember(ClusterId(8), member_);
  ASSERT_EQ(conflicts_.Problems().size(), 1u);
  EXPECT_THAT(conflicts_.Problems().front().what, ::testing::HasSubstr("node n2"));
}

}  // namespace
}  // namespace rutile::node
