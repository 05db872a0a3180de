#include "transfer/repository/location_lock.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <atomic>
#include <barrier>
#include <functional>
#include <thread>
#include <utility>
#include <vector>

#include "env/testing/temporary_directory.h"

namespace rutile::backup {
namespace {

using ::testing::HasSubstr;
using Purpose = LocationLock::Purpose;

// A local storage whose puts or removals can be made to fail.
class FailingStorage final : public external::Storage {
 public:
  const std::string& location() const override { return local_->location(); }
  Status Put(const std::string& name, std::string_view bytes) override {
    return is_full ? Status(Code::kResourceExhausted, "full") : local_->Put(name, bytes);
  }
  Result<std::string> Get(const std::string& name) override { return local_->Get(name); }
  Result<std::vector<std::string>> List(const std::string& name) override {
    return local_->List(name);
  }
  Status Remove(const std::string& name) override {
    if (before_removal) std::exchange(before_removal, {})();
    return fails_removals ? Status(Code::kUnavailable, "outage") : local_->Remove(name);
  }

  std::atomic<bool> is_full = false;
  std::atomic<bool> fails_removals = false;
  std::function<void()> before_removal;  // It runs once.

 private:
  const rutile::testing::TemporaryDirectory directory_;
  const std::unique_ptr<external::Storage> local_ = external::NewLocalStorage(directory_.path());
};

class BackupLock : public ::testing::Test {
 protected:
  static LockOptions Remote(Duration renew_every, Duration expiry) {
    return {.renew_every = renew_every,
            .expiry = expiry,
            .process = {.host = "far", .machine = "other", .pid = "1", .start_time = "1"}};
  }
  Result<std::unique_ptr<LocationLock>> Acquire(Purpose purpose, const LockOptions& options = {}) {
    return LocationLock::Acquire(storage_, purpose, options);
  }
  std::size_t FileCount() { return storage_.List(LocationLock::kDirectory).value().size(); }

  FailingStorage storage_;
};

TEST_F(BackupLock, ExcludesCreateAndPruneButNotTheLogBackup) {
  {
    const auto held = Acquire(Purpose::kCreate).value();
    EXPECT_THAT(Acquire(Purpose::kPrune).status().ToString(), HasSubstr("rutile backup create"));
    EXPECT_FALSE(LocationLock::IsLogBackupWriting(storage_, {}).value());
    const auto log = Acquire(Purpose::kLogBackup).value();
    EXPECT_TRUE(LocationLock::IsLogBackupWriting(storage_, {}).value());
    EXPECT_TRUE(held->Check().ok());
  }
  EXPECT_EQ(0U, FileCount());
  const auto log = Acquire(Purpose::kLogBackup).value();
  EXPECT_TRUE(Acquire(Purpose::kPrune).ok());
}

TEST_F(BackupLock, AtMostOneOfSeveralContendersWins) {
  constexpr int kContenders = 4;
  std::barrier together(kContenders);
  std::atomic<int> winners = 0;
  std::vector<std::jthread> threads(kContenders);
  for (std::jthread& thread : threads) {
    thread = std::jthread([&] {
      together.arrive_and_wait();
      const auto lock = Acquire(Purpose::kCreate);
      if (lock.ok()) ++winners;
      together.arrive_and_wait();
    });
  }
  threads.clear();
  EXPECT_LE(winners, 1);
  EXPECT_EQ(0U, FileCount());
}

TEST_F(BackupLock, AHolderOnAnotherMachineKeepsItWhileItRenews) {
  const auto held = Acquire(Purpose::kCreate, Remote(Milliseconds(20), Seconds(60))).value();
  EXPECT_THAT(Acquire(Purpose::kPrune, {.renew_every = Milliseconds(20)}).status().ToString(),
              HasSubstr("process 1 on far"));
  EXPECT_TRUE(held->Check().ok());
}

TEST_F(BackupLock, AStalledHolderOnAnotherMachineLosesItAndFindsOut) {
  const Duration expiry = Milliseconds(50);
  const auto stalled = Acquire(Purpose::kCreate, Remote(Seconds(3600), expiry)).value();
  ASSERT_TRUE(Acquire(Purpose::kPrune, {.renew_every = expiry, .expiry = expiry}).ok());
  EXPECT_THAT(stalled->Check().ToString(), HasSubstr("was removed"));
  EXPECT_FALSE(stalled->Check().ok());
}

TEST_F(BackupLock, AHolderThatRenewsJustBeforeItsStaleFileIsRemovedStillCounts) {
  const Duration expiry = Milliseconds(20);
  for (const auto& [command, is_held] : {std::pair("create", &LocationLock::IsBackupRunning),
                                         std::pair("archive", &LocationLock::IsLogBackupWriting)}) {
    const std::string prefix =
        std::string(LocationLock::kDirectory) + "/" + command + "_far_other_1_1_7_";
    ASSERT_TRUE(storage_.Put(prefix + "1", "").ok());
    storage_.before_removal = [&] { ASSERT_TRUE(storage_.Put(prefix + "2", "").ok()); };
    EXPECT_TRUE(is_held(storage_, {.renew_every = expiry, .expiry = expiry}).value()) << command;
    EXPECT_FALSE(is_held(storage_, {.renew_every = expiry, .expiry = expiry}).value()) << command;
  }
}

TEST_F(BackupLock, TheFileOfAFormerHolderOnThisMachineIsRemovedWithoutWaiting) {
  LockOptions earlier_process;
  earlier_process.process.start_time = "0";
  for (const LockOptions& former : {earlier_process, LockOptions()}) {
    storage_.fails_removals = true;
    ASSERT_TRUE(Acquire(Purpose::kCreate, former).ok());
    storage_.fails_removals = false;
    ASSERT_EQ(1U, FileCount());
    const auto on_note = [](const std::string& note) { ADD_FAILURE() << note; };
    EXPECT_TRUE(Acquire(Purpose::kCreate, {.work = {.on_note = on_note}}).ok());
    EXPECT_EQ(0U, FileCount());
  }
}

TEST_F(BackupLock, OnlyPruneRunsOnAFullStorageAndStillRespectsAHolder) {
  auto held = Acquire(Purpose::kCreate).value();
  storage_.is_full = true;
  EXPECT_EQ(Code::kFailedPrecondition, Acquire(Purpose::kPrune).status().code());
  held.reset();
  EXPECT_EQ(Code::kResourceExhausted, Acquire(Purpose::kCreate).status().code());
  EXPECT_TRUE(Acquire(Purpose::kPrune).value()->Check().ok());
}

}  // namespace
}  // namespace rutile::backup
