#include "recovery/roster.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace rutile::recovery {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

NodeRecord Record(std::uint64_t store, const std::string& name, Duration silent = Seconds(60)) {
  return {.store = StoreId(store), .name = name, .address = name + ":1", .silent_for = silent};
}

class RosterTest : public ::testing::Test {
 protected:
  Status Resolve(const std::vector<std::string>& names, Duration waited = {}) {
    roster_ = {};
    for (const NodeSurvey& survey : responses_) roster_.AddSurvey(survey);
    return roster_.Resolve(names, responses_, waited);
  }

  std::vector<NodeSurvey> responses_ = {
      {.store = StoreId(1), .nodes = {Record(1, "a"), Record(2, "b"), Record(3, "c")}}};
  Roster roster_;
};

TEST_F(RosterTest, ExactlyTheUnreachableNodesMustBeNamed) {
  EXPECT_THAT(Resolve({"b"}).message(), HasSubstr("c does not answer either"));
  EXPECT_THAT(Resolve({"a", "b", "c"}).message(), HasSubstr("a answers and is not lost"));
  EXPECT_THAT(Resolve({"b", "c", "d"}).message(), HasSubstr("there is no node d"));
  ASSERT_TRUE(Resolve({"b", "c"}).ok());
  EXPECT_THAT(roster_.lost(), ElementsAre(StoreId(2), StoreId(3)));
}

TEST_F(RosterTest, ANameCoversTheUnreachableStoresThatItHasReplaced) {
  responses_[0].nodes[2].name = "c.replaced-3";
  responses_[0].nodes.push_back(Record(1000, "c"));
  ASSERT_TRUE(Resolve({"b", "c"}).ok());
  EXPECT_THAT(roster_.lost(), ElementsAre(StoreId(2), StoreId(3), StoreId(1000)));
}

TEST_F(RosterTest, ANodeWithARecentHeartbeatIsAlive) {
  responses_[0].nodes[2].silent_for = Seconds(1);
  const Status status = Resolve({"b", "c"});
  EXPECT_EQ(status.code(), Code::kUnavailable);
  EXPECT_THAT(status.message(), HasSubstr("node a still hears from it"));
  EXPECT_EQ(Resolve({"b", "c"}, Roster::kMaxWait).code(), Code::kFailedPrecondition);
}

TEST_F(RosterTest, ASuccessorGetsTimeToStartBeforeItCountsAsLost) {
  responses_[0].fenced = {StoreId(2), StoreId(3)};
  responses_[0].nodes.push_back(Record(1000, "b"));
  EXPECT_EQ(Resolve({"b", "c"}).code(), Code::kUnavailable);
  ASSERT_TRUE(Resolve({"b", "c"}, Roster::kMaxWait).ok());
  EXPECT_TRUE(roster_.lost().contains(StoreId(1000)));
}

TEST_F(RosterTest, ANodeThatOnlyOneSurvivorKnowsMustBeNamedToo) {
  responses_.push_back({.store = StoreId(2), .nodes = {Record(2, "b"), Record(1000, "late")}});
  EXPECT_THAT(Resolve({"c"}).message(), HasSubstr("late does not answer either"));
}

TEST_F(RosterTest, ASuccessorsNameIsAcceptedOnlyToFinishAnInterruptedRecovery) {
  responses_[0].fenced = {StoreId(2), StoreId(3)};
  responses_[0].nodes.push_back(Record(1000, "b"));
  responses_.push_back({.store = StoreId(1000)});
  EXPECT_THAT(Resolve({"b", "c"}).message(), HasSubstr("b answers and is not lost"));
  responses_[0].is_recovering = true;
  ASSERT_TRUE(Resolve({"b", "c"}).ok());
  EXPECT_THAT(roster_.lost(), ElementsAre(StoreId(2), StoreId(3)));
}

}  // namespace
}  // namespace rutile::recovery
