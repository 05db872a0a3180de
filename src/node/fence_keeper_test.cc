#include "node/fence_keeper.h"

#include <gtest/gtest.h>

#include "codec/reserved_keys.h"
#include "env/posix/posix_clock.h"
#include "env/posix/posix_files.h"
#include "env/posix/thread_executor.h"
#include "env/testing/temporary_directory.h"

namespace rutile::node {
namespace {

class FenceKeeperTest : public ::testing::Test {
 protected:
  static constexpr std::uint64_t kHolder = 7;

  // Applies a table in which the raw keys from "a" to "b" are fenced or not.
  static void Apply(FenceKeeper& keeper, std::uint64_t revision, bool is_fenced) {
    codec::FenceTable table{.revision = revision};
    if (is_fenced) {
      table.fences.push_back({.ranges = {{.is_raw = true, .keys = {"a", "b"}}}, .holder = kHolder});
    }
    placement::State state;
    engine::WriteBatch unused;
    state.etcd.PutUnversioned(codec::kFencesKey, codec::EncodeFences(table), unused);
    ASSERT_TRUE(keeper.OnApplied(state).ok());
  }

  static Code Write(const FenceKeeper& keeper, const std::string& key, std::uint64_t task = 0) {
    const auto touches = [&](const codec::FencedRange& range) { return range.keys.Contains(key); };
    return keeper.enforced().Check(task, touches).code();
  }

  testing::TemporaryDirectory directory_;
  posix::PosixFileSystem files_{directory_.path()};
  posix::PosixClock clock_;
  posix::ThreadExecutor timers_{"timers"};
};

TEST_F(FenceKeeperTest, AFenceRejectsAllWritersOfItsKeysButItsHolder) {
  FenceKeeper keeper(files_, clock_, timers_);
  EXPECT_FALSE(keeper.enforced().is_active());
  const Instant accepted = clock_.Now();
  Apply(keeper, 1, /*is_fenced=*/true);
  EXPECT_EQ(Write(keeper, "a1"), Code::kInvalidArgument);
  EXPECT_EQ(Write(keeper, "a1", kHolder), Code::kOk);
  EXPECT_EQ(Write(keeper, "b"), Code::kOk);
  EXPECT_GE(keeper.enforced().cutoff()->load(), accepted);
  Apply(keeper, 2, /*is_fenced=*/false);
  EXPECT_FALSE(keeper.enforced().is_active());
}

TEST_F(FenceKeeperTest, AfterARestartWritesWaitUntilTheLogHasBroughtBackTheFences) {
  {
    FenceKeeper before(files_, clock_, timers_);
    Apply(before, 3, /*is_fenced=*/true);
  }
  FenceKeeper keeper(files_, clock_, timers_);
  EXPECT_EQ(Write(keeper, "a1"), Code::kUnavailable);
  Apply(keeper, 2, /*is_fenced=*/false);
  EXPECT_EQ(Write(keeper, "a1"), Code::kUnavailable);
  EXPECT_EQ(files_.ReadAll(FenceKeeper::kFile).value(), "3");
  Apply(keeper, 3, /*is_fenced=*/true);
  EXPECT_EQ(Write(keeper, "a1"), Code::kInvalidArgument);
  EXPECT_EQ(Write(keeper, "b"), Code::kOk);
}

}  // namespace
}  // namespace rutile::node
