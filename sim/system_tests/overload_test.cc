// Tests clusters whose engines are behind, and the removal of expired keys.

#include <gtest/gtest.h>

#include <optional>

#include "client/raw_client.h"
#include "codec/keys.h"
#include "kv/raw/raw_value.h"
#include "sim/checkers/monitor.h"
#include "sim/cluster/client_network.h"
#include "sim/cluster/cluster.h"

namespace rutile::sim {
namespace {

class OverloadTest : public ::testing::Test {  // NOLINT(*-virtual-class-destructor): gtest's.
 protected:
  OverloadTest() {
    for (std::size_t i = 0; i < cluster_.size(); ++i) cluster_.Start(i);
    monitor_.Start();
    world_.RunFor(Seconds(10));
    EXPECT_TRUE(Put("first").ok());
  }
  ~OverloadTest() override {
    EXPECT_EQ(cluster_.violations(), std::vector<std::string>());
    EXPECT_EQ(monitor_.problems(), std::vector<std::string>());
  }

  static Cluster::Options ThreeNodes() {
    Cluster::Options options;
    options.machines.resize(3);
    return options;
  }

  template <class T>
  T Await(const auto& start) {
    std::optional<T> result;
    start([&result](T outcome) { result = std::move(outcome); });
    world_.RunUntil([&] { return result.has_value(); }, Seconds(60));
    return std::move(result).value();
  }
  Status Put(const std::string& key, std::uint64_t ttl_seconds = 0) {
    return Await<Status>([&](const auto& done) { client_.Put(key, "v", ttl_seconds, done); });
  }
  void SetHeadroom(std::optional<std::uint64_t> bytes) {
    for (std::size_t i = 0; i < cluster_.size(); ++i) cluster_.SetWriteHeadroom(i, bytes);
  }
  // Returns how many engines store the key, whether it has expired or not.
  int CopiesOf(const std::string& key) {
    int copies = 0;
    for (std::size_t i = 0; i < cluster_.size(); ++i) {
      const engine::KvEngine& engine = cluster_.node(i)->engine();
      if (engine.Get(engine::ColumnFamily::kDefault, codec::DataKey(key)).value()) ++copies;
    }
    return copies;
  }

  World world_{1};
  Cluster cluster_{world_, ThreeNodes()};
  Monitor monitor_{world_, cluster_, Milliseconds(100)};
  ClientNetwork network_{world_, cluster_, Milliseconds(1)};
  client::RawClient client_{{.endpoints = network_.Endpoints(0), .timeout = Seconds(20)},
                            network_.Connector([](StoreId) {}),
                            network_.clock(),
                            network_.executor()};
};

TEST_F(OverloadTest, TimestampsAndReadsAreServedDuringAWriteStall) {
  SetHeadroom(0);
  EXPECT_FALSE(Put("refused").ok());
  for (int second = 0; second < 10; ++second) {
    const Duration asked = world_.Now();
    EXPECT_TRUE(Await<Result<placement::Timestamp>>([this](const auto& done) {
                  cluster_.AnyPlacement()->timestamp_relay().Get(done);
                }).ok());
    EXPECT_EQ(Await<Result<std::optional<std::string>>>([this](const auto& done) {
                client_.Get("first", done);
              }).value(),
              "v");
    EXPECT_LT(world_.Now() - asked, Milliseconds(100));
    world_.RunFor(Seconds(1));
  }
  SetHeadroom(std::nullopt);
  EXPECT_TRUE(Put("accepted").ok());
  EXPECT_EQ(CopiesOf("refused"), 0);
}

TEST_F(OverloadTest, WritesArePacedByTheHeadroomAndNoneFails) {
  constexpr int kWrites = 100;
  constexpr std::size_t kValueBytes = 1000;
  SetHeadroom(kWrites * kValueBytes);
  int written = 0;
  for (int i = 0; i < kWrites; ++i) {
    client_.Put(std::to_string(i), std::string(kValueBytes, 'v'), 0,
                [&written](const Status& status) { written += status.ok() ? 1 : 0; });
  }
  world_.RunFor(Milliseconds(300));
  EXPECT_GT(written, kWrites / 10);
  EXPECT_LT(written, kWrites / 2);
  SetHeadroom(std::nullopt);
  world_.RunFor(Milliseconds(300));
  EXPECT_EQ(written, kWrites);
}

TEST_F(OverloadTest, FollowersTooPaceTheirBackgroundWorkWhileThereAreClients) {
  const auto pacing_nodes = [this] {
    int count = 0;
    for (std::size_t i = 0; i < cluster_.size(); ++i) {
      admission::BackgroundPacer& pacer = cluster_.node(i)->regions().pacer();
      const Instant began = pacer.Now() - Milliseconds(1);
      if (pacer.Charge(admission::Work::kImport, began) > Duration::zero()) ++count;
    }
    return count;
  };
  EXPECT_EQ(pacing_nodes(), 0);
  for (int i = 0; i < 400; ++i) {
    client_.Get("first", [](const auto&) {});
    world_.RunFor(Milliseconds(5));
  }
  EXPECT_EQ(pacing_nodes(), 3);
  world_.RunFor(Seconds(4));
  EXPECT_EQ(pacing_nodes(), 0);
}

TEST_F(OverloadTest, AKeyThatIsRewrittenAfterTheScanIsNotRemoved) {
  EXPECT_TRUE(Put("key", 3600).ok());
  const auto stored = [this] {
    return cluster_.node(0)
        ->engine()
        .Get(engine::ColumnFamily::kDefault, codec::DataKey("key"))
        .value()
        .value();
  };
  const auto remove = [this](const std::string& seen) {
    for (std::size_t i = 0; i < cluster_.size(); ++i) {
      store::Command command;
      command.mutations.push_back(
          {.kind = store::Mutation::Kind::kDeleteExpired, .key = "key", .value = seen.substr(1)});
      cluster_.node(i)->regions().Write({.region = store::kFirstUserRegion}, std::move(command),
                                        [](const store::WriteOutcome&) {});
    }
    world_.RunFor(Seconds(2));
  };
  world_.RunFor(Seconds(1));
  const std::string scanned = stored();
  EXPECT_TRUE(Put("key", 7200).ok());
  remove(scanned);
  ASSERT_EQ(CopiesOf("key"), 3);
  remove(stored());
  EXPECT_EQ(CopiesOf("key"), 0);
}

TEST_F(OverloadTest, ARestartCausesNoSurveyAndForgetsNoExpiry) {
  const auto store_unannounced = [this](const std::string& key) {
    engine::WriteBatch batch;
    batch.Put(engine::ColumnFamily::kDefault, codec::DataKey(key), kv::EncodeRawValue("v", 1));
    for (std::size_t i = 0; i < cluster_.size(); ++i) {
      auto& stored = const_cast<engine::KvEngine&>(cluster_.node(i)->engine());
      ASSERT_TRUE(stored.Write(batch).ok() && stored.Flush().ok());
    }
  };
  world_.RunFor(Seconds(15));
  EXPECT_TRUE(Put("key", 60).ok());
  store_unannounced("found only by a scan");
  for (std::size_t i = 0; i < cluster_.size(); ++i) cluster_.Kill(i);
  for (std::size_t i = 0; i < cluster_.size(); ++i) cluster_.Start(i);
  world_.RunFor(Seconds(45));
  EXPECT_EQ(CopiesOf("found only by a scan"), 3);
  world_.RunFor(Seconds(45));
  EXPECT_EQ(CopiesOf("key"), 0);
  EXPECT_EQ(CopiesOf("found only by a scan"), 0);
}

TEST_F(OverloadTest, ExpiredKeysLeaveEveryReplica) {
  EXPECT_TRUE(Put("expired", 2).ok());
  EXPECT_TRUE(Put("rewritten", 2).ok());
  EXPECT_TRUE(Put("rewritten").ok());
  EXPECT_TRUE(Put("later", 3600).ok());
  world_.RunFor(Seconds(1));
  EXPECT_EQ(CopiesOf("expired"), 3);
  world_.RunFor(Seconds(30));
  EXPECT_EQ(CopiesOf("expired"), 0);
  EXPECT_EQ(CopiesOf("rewritten"), 3);
  EXPECT_EQ(CopiesOf("later"), 3);
}

TEST_F(OverloadTest, KeysThatExpireAfterARestartAreRemoved) {
  EXPECT_TRUE(Put("expired", 20).ok());
  for (std::size_t i = 0; i < cluster_.size(); ++i) cluster_.Kill(i);
  for (std::size_t i = 0; i < cluster_.size(); ++i) cluster_.Start(i);
  world_.RunFor(Seconds(60));
  EXPECT_EQ(CopiesOf("expired"), 0);
  EXPECT_EQ(CopiesOf("first"), 3);
}

TEST_F(OverloadTest, OneWrongClockRemovesNoKey) {
  constexpr std::int64_t kDayMs = 86'400'000;
  EXPECT_TRUE(Put("later", 3600).ok());
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    cluster_.machine(i).clock().JumpWall(kDayMs);
    world_.RunFor(Seconds(15));
    cluster_.machine(i).clock().JumpWall(-kDayMs);
    world_.RunFor(Seconds(5));
  }
  EXPECT_EQ(CopiesOf("later"), 3);
}

TEST_F(OverloadTest, RemovalPausesAfterAllClocksHaveJumpedAndThenResumes) {
  constexpr std::int64_t kJumpMs = 180'000;
  EXPECT_TRUE(Put("early", 100).ok());
  for (std::size_t i = 0; i < cluster_.size(); ++i) cluster_.machine(i).clock().JumpWall(kJumpMs);
  world_.RunFor(Seconds(150));
  EXPECT_EQ(CopiesOf("early"), 3);
  world_.RunFor(Seconds(120));
  EXPECT_EQ(CopiesOf("early"), 0);
}

}  // namespace
}  // namespace rutile::sim
