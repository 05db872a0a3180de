#include "job/work.h"

#include <gtest/gtest.h>

#include <functional>
#include <memory>
#include <string>

namespace rutile::job {
namespace {

// A process with one thread, whose clock advances only while it waits.
class WaitingProcess final : public Process {
 public:
  Instant Now() const override { return *now_; }
  std::uint64_t WallMillis() const override { return 0; }
  Thread StartThread(bool /*is_worker*/, std::function<void()> /*body*/) override { return {}; }
  std::shared_ptr<Event> NewEvent() override { return std::make_shared<Timeout>(now_); }
  std::uint64_t NewSeed() override { return 1; }
  Result<std::shared_ptr<client::WatchEnvironment>> Connect(
      const client::ClientOptions& /*options*/) override {
    return Status(Code::kUnavailable, "there is no cluster");
  }
  std::shared_ptr<FileSystem> OpenDirectory(const std::string& /*path*/) override { return {}; }
  ProcessId id() const override { return {}; }
  Stop stop() const override { return Stop::kNone; }

 private:
  class Timeout final : public Event {
   public:
    explicit Timeout(const std::shared_ptr<Instant>& now) : now_(now) {}
    void Set() override {}
    bool Wait(Duration timeout) override {
      *now_ += timeout;
      return false;
    }

   private:
    std::shared_ptr<Instant> now_;
  };

  std::shared_ptr<Instant> now_ = std::make_shared<Instant>(Seconds(100));
};

TEST(WorkRunner, AnOutageEarnsOnlyOneSecondOfTheRate) {
  WaitingProcess process;
  WorkRunner runner({.process = &process, .bytes_per_second = 1000}, 1);
  const auto time_for_ten_seconds_of_work = [&] {
    const Instant began = process.Now();
    for (int i = 0; i < 20; ++i) EXPECT_TRUE(runner.ReportProgress(0, 500).ok());
    return process.Now() - began;
  };
  EXPECT_EQ(time_for_ten_seconds_of_work(), Seconds(10));
  ASSERT_TRUE(process.Sleep(Seconds(600)).ok());
  EXPECT_EQ(time_for_ten_seconds_of_work(), Seconds(9));
}

}  // namespace
}  // namespace rutile::job
