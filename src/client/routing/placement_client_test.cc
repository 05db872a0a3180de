#include "client/routing/placement_client.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "client/testing/strict_placement.h"
#include "env/sim/sim_clock.h"
#include "env/sim/sim_executor.h"
#include "env/sim/world.h"
#include "proto/pdpb.pb.h"

namespace rutile::client {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

constexpr Duration kDispatch = Milliseconds(10);  // An upper bound on the executor's delay.

// Runs a PlacementClient against members "s1" to "s3", which are as strict as PD.
class PlacementClientTest : public ::testing::Test {
 protected:
  void Open(std::vector<std::string> endpoints, PlacementOptions options = {}) {
    options.endpoints = std::move(endpoints);
    client_ = std::make_shared<PlacementClient>(
        options,
        [this](const std::string& address) {
          return std::make_unique<FakeChannel>(*this, address);
        },
        clock_, executor_);
  }
  // Allocates an ID. Returns the ID or the error as a string.
  std::string Allocate(Duration timeout = Seconds(4), bool is_once = false) {
    auto outcome = std::make_shared<std::optional<std::string>>();
    client_->Submit({.method = "/pdpb.PD/AllocID",
                     .what = "an id",
                     .deadline = clock_.Now() + timeout,
                     .is_once = is_once,
                     .encode =
                         [](std::uint64_t cluster) {
                           pdpb::AllocIDRequest request;
                           request.mutable_header()->set_cluster_id(cluster);
                           return request.SerializeAsString();
                         },
                     .on_response =
                         [outcome](const std::string& bytes) {
                           pdpb::AllocIDResponse response;
                           EXPECT_TRUE(response.ParseFromString(bytes));
                           *outcome = std::to_string(response.id());
                           return Status();
                         },
                     .fail = [outcome](const Status& status) { *outcome = status.ToString(); }});
    const Instant began = clock_.Now();
    EXPECT_TRUE(world_.RunUntil([&] { return outcome->has_value(); }, Seconds(60)));
    took_ = clock_.Now() - began;
    return **outcome;
  }

  class FakeChannel final : public Channel {
   public:
    FakeChannel(PlacementClientTest& test, std::string address)
        : test_(test), address_(std::move(address)) {}
    void Call(std::string method, std::string request, Duration timeout, Callback done) override {
      EXPECT_GT(timeout, Duration());
      if (const auto failed = test_.failures_.find(address_); failed != test_.failures_.end()) {
        test_.placement_.received.push_back("failed " + address_);
        return done(failed->second, {});
      }
      if (test_.is_unresponsive_) {
        return test_.executor_.PostAfter(timeout, [done = std::move(done)]() mutable {
          done(Status(Code::kIoError, "no answer"), {});
        });
      }
      if (test_.placement_.Intercept(address_, method, request, done)) return;
      pdpb::AllocIDResponse response;
      response.set_id(++test_.last_id_);
      done({}, response.SerializeAsString());
    }

   private:
    PlacementClientTest& test_;
    const std::string address_;
  };

  sim::World world_{1};
  sim::SimClock clock_{world_};
  sim::SimExecutor executor_{world_, clock_, "client"};
  StrictPlacement placement_ = {.members = {"s1", "s2", "s3"}, .leader = "s3"};
  std::map<std::string, Status> failures_;  // The error that each address returns.
  bool is_unresponsive_ = false;            // Makes calls time out, unless they fail.
  std::uint64_t last_id_ = 0;
  Duration took_ = {};
  std::shared_ptr<PlacementClient> client_;
};

TEST_F(PlacementClientTest, LearnsTheLeaderAndClusterIdFromAnyMember) {
  Open({"s1"});
  EXPECT_EQ(Allocate(), "1");
  EXPECT_EQ(Allocate(), "2");
  EXPECT_THAT(placement_.received, ElementsAre("GetMembers s1", "AllocID s3", "AllocID s3"));
}

TEST_F(PlacementClientTest, ANewLeaderIsFound) {
  Open({"s1"});
  EXPECT_EQ(Allocate(), "1");
  placement_.leader = "s2";
  EXPECT_EQ(Allocate(), "2");
  // A leader that is elected only after the request has started is found too.
  placement_.leader = "";
  executor_.PostAfter(Seconds(2), [this] { placement_.leader = "s1"; });
  EXPECT_EQ(Allocate(), "3");
}

TEST_F(PlacementClientTest, ALeaderThatIsCutOffIsLeftAlthoughItResponds) {
  Open({"s3"});
  EXPECT_EQ(Allocate(), "1");
  placement_.cut_off = {"s3"};
  placement_.leader = "s2";
  for (int second = 0; second < 5; ++second) {
    world_.RunFor(Seconds(1));
    EXPECT_EQ(Allocate(), std::to_string(second + 2));
  }
  EXPECT_EQ(placement_.received.back(), "AllocID s2");
}

TEST_F(PlacementClientTest, AnUnresponsiveMemberLeavesTimeForTheOthers) {
  placement_.unresponsive = {"s1"};
  Open({"s1", "s2"});
  EXPECT_EQ(Allocate(), "1");
  EXPECT_LE(took_, Milliseconds(200));
  // The leader hangs, and another is elected.
  placement_.unresponsive = {"s3"};
  placement_.leader = "s1";
  EXPECT_EQ(Allocate(), "2");
  EXPECT_LE(took_, Seconds(2));
}

TEST_F(PlacementClientTest, TheTimeLimitHolds) {
  placement_.unresponsive = {"s1", "s2", "s3"};
  Open({"s1", "s2", "s3"});
  EXPECT_THAT(Allocate(Seconds(4)), HasSubstr("did not return an id in time"));
  EXPECT_LE(took_, Seconds(4) + kDispatch);
  EXPECT_THAT(Allocate(Milliseconds(10)), HasSubstr("did not return an id in time"));
  EXPECT_LE(took_, Milliseconds(10) + kDispatch);
}

TEST_F(PlacementClientTest, TheErrorNamesAnUnreachableMember) {
  failures_ = {{"s1", Status(Code::kIoError, "s1: the connection is refused")}};
  Open({"s1"});
  EXPECT_THAT(Allocate(), HasSubstr("s1: the connection is refused"));
}

TEST_F(PlacementClientTest, ATimeoutReportsTheEarlierError) {
  for (const char* member : {"s1", "s2", "s3"}) {
    failures_[member] = Status(Code::kIoError, "a certificate of others");
  }
  Open({"s1", "s2", "s3"}, {.attempt_timeout = Milliseconds(20)});
  world_.After(Milliseconds(300), [this] {
    failures_.clear();
    is_unresponsive_ = true;
  });
  EXPECT_THAT(Allocate(Milliseconds(500)), HasSubstr("a certificate of others"));
}

TEST_F(PlacementClientTest, ANonIdempotentRequestIsRetriedOnlyIfUndelivered) {
  Open({"s1"});
  EXPECT_EQ(Allocate(), "1");
  failures_ = {{"s3", Status(Code::kIoError, "refused")}};
  executor_.PostAfter(Seconds(1), [this] { failures_.clear(); });
  EXPECT_EQ(Allocate(Seconds(4), /*is_once=*/true), "2");
  placement_.received.clear();
  failures_ = {{"s3", Status(Code::kUnavailable, "the connection broke")}};
  EXPECT_THAT(Allocate(Seconds(4), /*is_once=*/true), HasSubstr("the outcome is unknown"));
  EXPECT_THAT(placement_.received, ElementsAre("failed s3"));
}

TEST_F(PlacementClientTest, ANonIdempotentRequestThatTimesOutHasAnUnknownOutcome) {
  placement_.unresponsive = {"s3"};
  Open({"s1"});
  EXPECT_THAT(Allocate(Seconds(4), /*is_once=*/true), HasSubstr("the outcome is unknown"));
  EXPECT_LE(took_, Seconds(4) + kDispatch);
  EXPECT_THAT(placement_.received, ElementsAre("GetMembers s1", "AllocID s3"));
}

TEST_F(PlacementClientTest, ANonRetryableErrorIsReportedImmediately) {
  Open({"s1"});
  EXPECT_EQ(Allocate(), "1");
  failures_ = {{"s3", Status(Code::kInvalidArgument, "never")}};
  EXPECT_EQ(Allocate(), "InvalidArgument: never");
  EXPECT_LE(took_, kDispatch);
}

}  // namespace
}  // namespace rutile::client
