#include "placement/tso/timestamp_relay.h"

#include <gtest/gtest.h>

#include <array>
#include <memory>
#include <vector>

#include "env/sim/machine.h"
#include "env/sim/sim_network.h"
#include "env/sim/world.h"

namespace rutile::placement {
namespace {

// Connects two relays. Their messages are queued until the test delivers them.
class TimestampRelayTest : public ::testing::Test {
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
    relays_[0] = NewRelay(StoreId(1), 100);
    relays_[1] = NewRelay(StoreId(2), 100);
  }

  std::unique_ptr<TimestampRelay> NewRelay(StoreId self, std::uint64_t first_id) {
    return std::make_unique<TimestampRelay>(
        TimestampRelay::Deps{.self = self,
                             .leader = [this] { return known_leader_; },
                             .grant =
                                 [this, self](std::uint32_t count, TimestampRelay::Done done) {
                                   if (self != actual_leader_) {
                                     return done(Status(Code::kUnavailable, "not leader"));
                                   }
                                   done(Timestamp{++last_, 6 + std::uint64_t{count}});
                                 },
                             .send =
                                 [this, self](StoreId to, std::string payload) {
                                   sent_.push_back({self, to, std::move(payload)});
                                 },
                             .executor = *executor_,
                             .first_id = first_id});
  }

  void Get(std::size_t i) {
    relays_[i]->Get([this](const Result<Timestamp>& timestamp) {
      results_.push_back(timestamp.ok() ? std::to_string(timestamp.value().physical_ms)
                                        : std::string(timestamp.status().message()));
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
  std::uint64_t last_ = 0;
  std::array<std::unique_ptr<TimestampRelay>, 2> relays_;
  std::vector<Datagram> sent_;
  std::vector<std::string> results_;
};

using Strings = std::vector<std::string>;

TEST_F(TimestampRelayTest, ReachesALocalOrRemoteLeader) {
  Get(1);
  EXPECT_TRUE(sent_.empty());
  EXPECT_EQ(results_, Strings{"1"});
  Get(0);
  Get(0);
  EXPECT_EQ(results_.size(), 1u);
  Deliver();
  EXPECT_EQ(results_, (Strings{"1", "2", "3"}));
  world_.RunFor(Seconds(3));
  EXPECT_EQ(results_.size(), 3u);
}

TEST_F(TimestampRelayTest, PassesTheCountOfABatchToTheTso) {
  std::vector<std::uint64_t> last;
  for (const auto& relay : relays_) {
    relay->GetBatch(300, [&](const Result<Timestamp>& timestamp) {
      last.push_back(timestamp.value().logical);
    });
  }
  Deliver();
  EXPECT_EQ(last, (std::vector<std::uint64_t>{306, 306}));
}

TEST_F(TimestampRelayTest, ErrorsNameTheirCause) {
  known_leader_.reset();
  Get(0);
  known_leader_ = StoreId(2);
  actual_leader_ = StoreId(1);
  Get(0);
  Deliver();
  Get(0);
  sent_.clear();
  world_.RunFor(Seconds(3));
  ASSERT_EQ(results_.size(), 3u);
  EXPECT_NE(results_[0].find("no leader"), std::string::npos);
  EXPECT_NE(results_[1].find("is not the leader"), std::string::npos);
  EXPECT_NE(results_[2].find("did not respond"), std::string::npos);
}

// Its timestamp was granted before the new request was made, so it is stale.
TEST_F(TimestampRelayTest, ResponseToAnEarlierProcessIsIgnored) {
  Get(0);
  const Datagram request = sent_.front();
  sent_.clear();
  relays_[1]->OnDatagram(request.from, request.payload);
  const Datagram response = sent_.front();
  sent_.clear();
  relays_[0] = NewRelay(StoreId(1), 200);
  Get(0);
  relays_[0]->OnDatagram(response.from, response.payload);
  EXPECT_TRUE(results_.empty());
  Deliver();
  EXPECT_EQ(results_, Strings{"2"});
}

TEST_F(TimestampRelayTest, MalformedMessagesAreDropped) {
  Get(0);
  const std::string request = sent_.front().payload;
  sent_.clear();
  for (std::size_t size = 0; size < request.size(); ++size) {
    relays_[1]->OnDatagram(StoreId(1), request.substr(0, size));
  }
  relays_[1]->OnDatagram(StoreId(1), "\x01\x09" + request.substr(2));
  relays_[1]->OnDatagram(StoreId(1), "\x02" + request.substr(1));
  EXPECT_TRUE(sent_.empty());
  EXPECT_EQ(last_, 0u);
}

}  // namespace
}  // namespace rutile::placement
