#include "server/peers/membership.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <vector>

#include "env/sim/sim_clock.h"
#include "env/sim/sim_executor.h"
#include "env/sim/sim_files.h"
#include "env/sim/world.h"
#include "node/bootstrap/known_nodes.h"
#include "server/testing/recorded_log.h"

namespace rutile::server {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

class MembershipTest : public ::testing::Test {
 protected:
  void RunTasks() { world_.RunFor(Seconds(1)); }

  const placement::Member self_{.store = StoreId(1), .name = "n1", .address = "a:1"};
  const placement::Member founder_{.store = StoreId(2), .name = "n2", .address = "b:1"};
  const placement::Member joiner_{.store = StoreId(3), .name = "n3", .address = "c:1"};
  sim::World world_{1};
  sim::SimClock clock_{world_};
  sim::SimFileSystem files_{world_};
  sim::SimExecutor executor_{world_, clock_, "background"};
  RecordedLog log_;
  int removals_ = 0;
  Membership membership_{
      {.cluster = node::ClusterSpec::Known(ClusterId(7), codec::ApiVersion::kV1, {self_, founder_}),
       .identity = {.cluster = ClusterId(7), .store = self_.store, .name = self_.name}},
      {.files = files_,
       .data_path = "data",
       .executor = executor_,
       .logger = log_.logger(),
       .on_removed = [this] { ++removals_; }}};
};

TEST_F(MembershipTest, SeedsAreTheOtherMembersAndTheJoinAddress) {
  EXPECT_THAT(membership_.Seeds({.advertise = "a:1"}), ElementsAre("b:1"));
  EXPECT_THAT(membership_.Seeds({.advertise = "a:1", .join = "j:1"}), ElementsAre("b:1", "j:1"));
}

TEST_F(MembershipTest, UpdateIsVisibleImmediatelyAndSavedOnTheExecutor) {
  EXPECT_THAT(membership_.Addresses(), ElementsAre("a:1", "b:1"));
  membership_.Update({self_, joiner_});
  EXPECT_THAT(membership_.Addresses(), ElementsAre("a:1", "c:1"));
  EXPECT_EQ(node::LoadKnownNodes(files_).status().code(), Code::kNotFound);
  RunTasks();
  EXPECT_THAT(node::LoadKnownNodes(files_).value().nodes, ElementsAre(self_, joiner_));
}

TEST_F(MembershipTest, FailedSaveIsLogged) {
  files_.FailNext(sim::SimFileSystem::Operation::kWrite);
  membership_.Update({self_});
  RunTasks();
  EXPECT_THAT(log_.messages(), ElementsAre(HasSubstr("could not write")));
}

TEST_F(MembershipTest, RemovalIsReportedOnce) {
  membership_.RemovalCallback()();
  membership_.RemovalCallback()();
  RunTasks();
  EXPECT_TRUE(membership_.is_removed());
  EXPECT_EQ(removals_, 1);
}

TEST_F(MembershipTest, LateUpdateDoesNotOverwriteTheRemoval) {
  membership_.RemovalCallback()();
  membership_.Update({self_, joiner_});
  RunTasks();
  EXPECT_TRUE(node::LoadKnownNodes(files_).value().is_removed);
}

}  // namespace

}  // namespace rutile::server
