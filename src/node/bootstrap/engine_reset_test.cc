#include "node/bootstrap/engine_reset.h"

#include <gtest/gtest.h>

#include <memory>

#include "engine/memory/memory_engine.h"
#include "env/sim/machine.h"
#include "env/sim/sim_log.h"
#include "env/sim/sim_network.h"
#include "env/sim/world.h"

namespace rutile::node {
namespace {

class EngineResetTest : public ::testing::Test {
 protected:
  void SetUp() override {
    machine_.Boot();
    ASSERT_TRUE(files().CreateDirectories("kv").ok());
    DamageEngine("damaged");
  }
  FileSystem& files() { return machine_.disk(); }
  void DamageEngine(std::string_view contents) {
    ASSERT_TRUE(WriteFileAtomically(files(), "kv", "image", contents).ok());
  }
  Result<OpenedEngine> Open(bool has_peers) {
    return OpenOrResetEngine(
        files(), [this] { return engine::OpenMemoryEngine(files(), "kv"); }, has_peers, logger_);
  }

  sim::World world_{1};
  sim::SimNetwork network_{world_};
  sim::Machine machine_{world_, network_, StoreId(1), sim::Machine::Options{}};
  sim::SimLogSink sink_{world_, StoreId(1), nullptr};
  Logger logger_{sink_, LogLevel::kError};
};

TEST_F(EngineResetTest, ANodeWithoutPeersLeavesItsFilesAlone) {
  EXPECT_EQ(Open(/*has_peers=*/false).status().code(), Code::kCorruption);
  EXPECT_EQ(files().ReadAll("kv/image").value(), "damaged");
  EXPECT_FALSE(files().Exists("ENGINE_RESET"));
}

TEST_F(EngineResetTest, ASecondResetKeepsTheFilesOfTheFirst) {
  EXPECT_EQ(Open(/*has_peers=*/true).value().history, store::EngineHistory::kRebuilding);
  DamageEngine("damaged again");
  EXPECT_EQ(Open(/*has_peers=*/true).value().history, store::EngineHistory::kRebuilding);
  EXPECT_EQ(files().ReadAll("kv/damaged/image").value(), "damaged");
  EXPECT_EQ(files().ReadAll("kv/damaged/image.next").value(), "damaged again");
}

TEST_F(EngineResetTest, AnInterruptedMoveIsCompleted) {
  ASSERT_TRUE(WriteFileAtomically(files(), ".", "ENGINE_RESET", "moving\n").ok());
  EXPECT_EQ(Open(/*has_peers=*/false).value().history, store::EngineHistory::kRebuilding);
  EXPECT_EQ(files().ReadAll("kv/damaged/image").value(), "damaged");
  EXPECT_EQ(files().ReadAll("ENGINE_RESET").value(), "rebuilding\n");
}

}  // namespace
}  // namespace rutile::node
