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
using Fate = LeaderAnswer::Fate;

// Two relays; what they send waits until the test delivers it.
class LeaderRelayTest : public ::testing::Test {
 protected:
  struct Datagram {
    StoreId from = {};
    StoreId to = {};
    std::string payload = {};
  };

  void SetUp() override {
#ifdef __SANITIZE_THREAD__
    GTEST_SKIP() << "a simulated world has one thread";
#endif
    machine_ =
        std::make_unique<sim::Machine>(world_, network_, StoreId(1), sim::Machine::Options{});
    machine_->Boot();
    executor_ = &machine_->NewExecutor("relay");
    relays_[0] = Open(StoreId(1));
    relays_[1] = Open(StoreId(2));
  }

  std::unique_ptr<LeaderRelay> Open(StoreId self) {
    return std::make_unique<LeaderRelay>(LeaderRelay::Parts{
        .self = self,
        .leader = [this] { return believed_; },
        .answer =
            [this, self](const LeaderQuestion& question, LeaderRelay::Done done) {
              if (self != leads_) return done({.fate = Fate::kNotDone, .text = "not leader"});
              done({.fate = Fate::kDone, .text = question.payload + " by " + ToString(self)});
            },
        .send =
            [this, self](StoreId to, std::string payload) {
              sent_.push_back({self, to, std::move(payload)});
            },
        .clock = machine_->clock(),
        .executor = *executor_,
        .first_id = 100});
  }

  void Ask(LeaderQuestion::Kind kind = LeaderQuestion::Kind::kExecute,
           const std::string& payload = "it") {
    relays_[0]->Ask({.kind = kind, .payload = payload}, [this](const LeaderAnswer& answer) {
      got_.push_back(answer.fate == Fate::kUnknown ? "unknown: " + answer.text : answer.text);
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
  std::optional<StoreId> believed_ = StoreId(2);
  StoreId leads_ = StoreId(2);
  std::array<std::unique_ptr<LeaderRelay>, 2> relays_;
  std::vector<Datagram> sent_;
  std::vector<std::string> got_;
};

TEST_F(LeaderRelayTest, TheLeaderIsAskedWhereverItIs) {
  Ask();
  EXPECT_THAT(got_, IsEmpty());
  Deliver();
  EXPECT_THAT(got_, ElementsAre("it by 2"));
  believed_ = leads_ = StoreId(1);
  Ask();
  EXPECT_THAT(sent_, IsEmpty());
  EXPECT_THAT(got_, ElementsAre("it by 2", "it by 1"));
  world_.RunFor(Seconds(10));
  EXPECT_EQ(got_.size(), 2u);
}

TEST_F(LeaderRelayTest, WhatWasNotDoneIsAskedOfTheNextLeader) {
  leads_ = StoreId(1);
  Ask();
  Deliver();  // "Not me."
  EXPECT_THAT(got_, IsEmpty());
  believed_ = leads_;
  world_.RunFor(Seconds(1));
  EXPECT_THAT(got_, ElementsAre("it by 1"));
}

TEST_F(LeaderRelayTest, WithoutALeaderPatienceEnds) {
  believed_.reset();
  Ask();
  world_.RunFor(LeaderRelay::kPatience - Seconds(1));
  EXPECT_THAT(got_, IsEmpty());
  world_.RunFor(Seconds(2));
  EXPECT_THAT(got_, ElementsAre("not leader"));
}

// It may have been carried out: whoever asked decides whether it is to be done again.
TEST_F(LeaderRelayTest, ACommandIsSentOnce) {
  Ask();
  sent_.clear();
  world_.RunFor(Seconds(10));
  EXPECT_THAT(sent_, IsEmpty());
  ASSERT_EQ(got_.size(), 1u);
  EXPECT_THAT(got_.front(), ::testing::StartsWith("unknown: "));
}

TEST_F(LeaderRelayTest, NobodyWaitsForALeaderThatIsNoMore) {
  Ask();
  Ask(LeaderQuestion::Kind::kRenewLease);
  sent_.clear();
  relays_[0]->OnLeaderChanged();  // It is the same.
  EXPECT_THAT(got_, IsEmpty());
  believed_ = leads_ = StoreId(1);
  relays_[0]->OnLeaderChanged();
  world_.RunFor(Milliseconds(100));
  EXPECT_THAT(got_, ElementsAre("it by 1"));  // The renewal.
  world_.RunFor(LeaderRelay::kSilence);
  EXPECT_THAT(got_, ElementsAre("it by 1", "unknown: placement's leader has changed"));
}

// As when an office is handed over: the log tells the last leader as well.
TEST_F(LeaderRelayTest, ALeaderThatIsNoMoreTellsWhatBecameOfACommand) {
  Ask();
  believed_ = StoreId(1);
  relays_[0]->OnLeaderChanged();
  EXPECT_THAT(got_, IsEmpty());
  Deliver();
  EXPECT_THAT(got_, ElementsAre("it by 2"));
  world_.RunFor(Seconds(10));
  EXPECT_EQ(got_.size(), 1u);
}

TEST_F(LeaderRelayTest, ACommandThatComesTwiceIsTakenOnce) {
  Ask();
  Ask(LeaderQuestion::Kind::kRenewLease);
  const std::vector<Datagram> questions = std::exchange(sent_, {});
  for (int i = 0; i < 2; ++i) relays_[1]->OnDatagram(StoreId(1), questions.front().payload);
  EXPECT_EQ(sent_.size(), 1u);
  for (int i = 0; i < 2; ++i) relays_[1]->OnDatagram(StoreId(1), questions.back().payload);
  EXPECT_EQ(sent_.size(), 3u);
}

TEST_F(LeaderRelayTest, WhatNoMessageCanHoldIsNotSent) {
  Ask(LeaderQuestion::Kind::kExecute, std::string(LeaderRelay::kMostBytes + 1, 'x'));
  EXPECT_THAT(sent_, IsEmpty());
  EXPECT_THAT(got_, ElementsAre("the command is too large"));
  // The answer is a little longer than the question.
  Ask(LeaderQuestion::Kind::kExecute, std::string(LeaderRelay::kMostBytes, 'x'));
  Deliver();
  EXPECT_THAT(got_.back(), ::testing::StartsWith("unknown: the answer is too large"));
}

TEST_F(LeaderRelayTest, ARenewalIsSentAgain) {
  Ask(LeaderQuestion::Kind::kRenewLease);
  sent_.clear();
  world_.RunFor(LeaderRelay::kSilence + Seconds(1));
  EXPECT_EQ(sent_.size(), 1u);
  Deliver();
  EXPECT_THAT(got_, ElementsAre("it by 2"));
}

TEST_F(LeaderRelayTest, WhatIsNoMessageIsDropped) {
  Ask();
  const std::string request = sent_.front().payload;
  sent_.clear();
  for (std::size_t size = 0; size < request.size(); ++size) {
    relays_[1]->OnDatagram(StoreId(1), request.substr(0, size));
  }
  relays_[1]->OnDatagram(StoreId(1), "\x01\x09" + request.substr(2));
  relays_[1]->OnDatagram(StoreId(1), "\x02" + request.substr(1));
  EXPECT_THAT(sent_, IsEmpty());
}

}  // namespace
}  // namespace rutile::placement
