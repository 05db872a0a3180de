#include "placement/group/leader_relay.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <array>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "env/sim/machine.h"
#include "env/sim/sim_network.h"
#include "env/sim/world.h"

namespace rutile::placement {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using Outcome = LeaderResponse::Outcome;

// Connects two relays. Their messages are queued until the test delivers them.
class LeaderRelayTest : public ::testing::Test {
 protected:
  struct Datagram {
    StoreId from = {};
    StoreId to = {};
    std::string payload = {};
  };

  void SetUp() override {
#ifdef RUTILE_THREAD_SANITIZER
    GTEST_SKIP() << "a simulated world has one thread";
#endif
    machine_ =
        std::make_unique<sim::Machine>(world_, network_, StoreId(1), sim::Machine::Options{});
    machine_->Boot();
    executor_ = &machine_->NewExecutor("relay");
    relays_[0] = NewRelay(StoreId(1));
    relays_[1] = NewRelay(StoreId(2));
  }

  std::unique_ptr<LeaderRelay> NewRelay(StoreId self) {
    return std::make_unique<LeaderRelay>(LeaderRelay::Deps{
        .self = self,
        .leader = [this] { return known_leader_; },
        .serve =
            [this, self](const LeaderRequest& request, LeaderRelay::Done done) {
              if (request.payload == "slow") {
                finish_slow_ = std::move(done);
                return;
              }
              if (self != actual_leader_)
                return done({.outcome = Outcome::kRetryable, .body = "not leader"});
              done({.outcome = Outcome::kDone, .body = request.payload + " by " + ToString(self)});
            },
        .send =
            [this, self](StoreId to, std::string payload) {
              sent_.push_back({self, to, std::move(payload)});
            },
        .clock = machine_->clock(),
        .executor = *executor_,
        .first_id = 100});
  }

  void Forward(LeaderRequest::Kind kind = LeaderRequest::Kind::kExecute,
               const std::string& payload = "it") {
    relays_[0]->Forward({.kind = kind, .payload = payload}, [this](const LeaderResponse& response) {
      results_.push_back(response.outcome == Outcome::kUnknown ? "unknown: " + response.body
                                                               : response.body);
    });
  }
  void Deliver() {
    while (!sent_.empty()) {
      const Datagram datagram = sent_.front();
      sent_.erase(sent_.begin());
      relays_[datagram.to.value() - 1]->OnDatagram(datagram.from, datagram.payload);
    }
  }

  sim::World world_{1};
  sim::SimNetwork network_{world_};
  std::unique_ptr<sim::Machine> machine_;
  Executor* executor_ = nullptr;
  std::optional<StoreId> known_leader_ = StoreId(2);
  StoreId actual_leader_ = StoreId(2);
  std::array<std::unique_ptr<LeaderRelay>, 2> relays_;
  LeaderRelay::Done finish_slow_;
  std::vector<Datagram> sent_;
  std::vector<std::string> results_;
};

TEST_F(LeaderRelayTest, ReachesALocalOrRemoteLeader) {
  Forward();
  EXPECT_THAT(results_, IsEmpty());
  Deliver();
  EXPECT_THAT(results_, ElementsAre("it by 2"));
  known_leader_ = actual_leader_ = StoreId(1);
  Forward();
  EXPECT_THAT(sent_, IsEmpty());
  EXPECT_THAT(results_, ElementsAre("it by 2", "it by 1"));
  world_.RunFor(Seconds(10));
  EXPECT_EQ(results_.size(), 2u);
}

TEST_F(LeaderRelayTest, RetryableRequestGoesToTheNextLeader) {
  actual_leader_ = StoreId(1);
  Forward();
  Deliver();  // Store 2 responds that it is not the leader.
  EXPECT_THAT(results_, IsEmpty());
  known_leader_ = actual_leader_;
  world_.RunFor(Seconds(1));
  EXPECT_THAT(results_, ElementsAre("it by 1"));
}

TEST_F(LeaderRelayTest, TimesOutWithoutALeader) {
  known_leader_.reset();
  Forward();
  world_.RunFor(LeaderRelay::kTimeout - Seconds(1));
  EXPECT_THAT(results_, IsEmpty());
  world_.RunFor(Seconds(2));
  EXPECT_THAT(results_, ElementsAre("not leader"));
}

// The command may have been executed, so only the caller can decide to repeat it.
TEST_F(LeaderRelayTest, ACommandIsSentOnce) {
  Forward();
  sent_.clear();
  world_.RunFor(Seconds(10));
  ASSERT_EQ(sent_.size(), 1u);
  EXPECT_EQ(sent_[0].payload, std::string("\x01\x03\x64\0\0", 5));  // This is only an inquiry.
  ASSERT_EQ(results_.size(), 1u);
  EXPECT_THAT(results_.front(), ::testing::StartsWith("unknown: "));
}

TEST_F(LeaderRelayTest, AnInquiryEndsTheWaitForALostCommandButNotForASlowOne) {
  Forward();
  sent_.clear();
  Forward(LeaderRequest::Kind::kExecute, "slow");
  Deliver();
  world_.RunFor(LeaderRelay::kInquiryDelay + Milliseconds(100));
  Deliver();
  finish_slow_({.outcome = Outcome::kDone, .body = "done"});
  Deliver();
  EXPECT_THAT(results_, ElementsAre(::testing::StartsWith("unknown: the command or"), "done"));
}

TEST_F(LeaderRelayTest, StopsWaitingForAFormerLeader) {
  Forward();
  Forward(LeaderRequest::Kind::kRenewLease);
  sent_.clear();
  relays_[0]->OnLeaderChanged();  // The leader is still the same.
  EXPECT_THAT(results_, IsEmpty());
  known_leader_ = actual_leader_ = StoreId(1);
  relays_[0]->OnLeaderChanged();
  world_.RunFor(Milliseconds(100));
  EXPECT_THAT(results_, ElementsAre("it by 1"));  // The renewal was retried.
  world_.RunFor(LeaderRelay::kResponseTimeout);
  EXPECT_THAT(results_, ElementsAre("it by 1", "unknown: the placement leader has changed"));
}

// This happens in a leader transfer, where the former leader learns the outcome from the log.
TEST_F(LeaderRelayTest, FormerLeaderCanStillReportTheOutcome) {
  Forward();
  known_leader_ = StoreId(1);
  relays_[0]->OnLeaderChanged();
  EXPECT_THAT(results_, IsEmpty());
  Deliver();
  EXPECT_THAT(results_, ElementsAre("it by 2"));
  world_.RunFor(Seconds(10));
  EXPECT_EQ(results_.size(), 1u);
}

TEST_F(LeaderRelayTest, DuplicateCommandIsExecutedOnce) {
  Forward();
  Forward(LeaderRequest::Kind::kRenewLease);
  const std::vector<Datagram> requests = std::exchange(sent_, {});
  for (int i = 0; i < 2; ++i) relays_[1]->OnDatagram(StoreId(1), requests.front().payload);
  EXPECT_EQ(sent_.size(), 1u);
  for (int i = 0; i < 2; ++i) relays_[1]->OnDatagram(StoreId(1), requests.back().payload);
  EXPECT_EQ(sent_.size(), 3u);
}

TEST_F(LeaderRelayTest, OversizedMessagesAreNotSent) {
  Forward(LeaderRequest::Kind::kExecute, std::string(LeaderRelay::kMaxMessageBytes + 1, 'x'));
  EXPECT_THAT(sent_, IsEmpty());
  EXPECT_THAT(results_, ElementsAre("the command is too large"));
  // The response is slightly longer than the request.
  Forward(LeaderRequest::Kind::kExecute, std::string(LeaderRelay::kMaxMessageBytes, 'x'));
  Deliver();
  EXPECT_THAT(results_.back(), ::testing::StartsWith("unknown: the response is too large"));
}

TEST_F(LeaderRelayTest, ARenewalIsSentAgain) {
  Forward(LeaderRequest::Kind::kRenewLease);
  sent_.clear();
  world_.RunFor(LeaderRelay::kResponseTimeout + Seconds(1));
  EXPECT_EQ(sent_.size(), 1u);
  Deliver();
  EXPECT_THAT(results_, ElementsAre("it by 2"));
}

TEST_F(LeaderRelayTest, MalformedMessagesAreDropped) {
  Forward();
  const std::string bytes = sent_.front().payload;
  sent_.clear();
  for (std::size_t size = 0; size < bytes.size(); ++size) {
    relays_[1]->OnDatagram(StoreId(1), bytes.substr(0, size));
  }
  relays_[1]->OnDatagram(StoreId(1), "\x01\x09" + bytes.substr(2));
  relays_[1]->OnDatagram(StoreId(1), "\x02" + bytes.substr(1));
  EXPECT_THAT(sent_, IsEmpty());
}

}  // namespace
}  // namespace rutile::placement
