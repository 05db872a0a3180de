#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "env/sim/sim_files.h"
#include "external_storage/storage.h"
#include "job/process.h"
#include "sim/cluster/client_network.h"
#include "sim/cluster/client_streams.h"

namespace rutile::sim {

// One run of a job in the simulated world.
//
// A job blocks, so each of its threads is a real thread. But only one thread runs at a time: an
// event of the world hands over to it, and continues when it waits again. A run therefore depends
// only on the seed. A killed process loses its disk and its connections at once, and then unwinds
// without any effect.
//
// It must outlive the world's events.
class SimProcess final : public job::Process {
 public:
  struct Link {
    ClientNetwork& calls;
    ClientStreams& streams;
  };
  // What outlasts a process.
  struct Surroundings {
    World& world;
    SimFileSystem& disk;
    std::map<std::string, Link> clusters = {};  // A job gives one of these names as its endpoint.
    std::map<std::string, std::string> bucket = {};
    bool is_bucket_full = false;
  };

  explicit SimProcess(Surroundings& surroundings) : around_(surroundings) {}

  void Start(const std::function<Status()>& main);
  // It has a value once all threads have ended.
  const std::optional<Status>& result() const { return result_; }
  void Signal(job::Stop stop) { stop_ = stop; }
  // After the process has ended, the caller must restore the disk with CutPower().
  void Kill();
  // Stops all of its threads for a while, as SIGSTOP does. Its requests in flight go on.
  void Suspend(Duration time) { suspended_until_ = around_.world.Now() + time; }
  // Kills the process instead of one of its next requests or accesses to the bucket.
  void KillAtStep(std::uint64_t step) { steps_left_ = step; }
  bool is_killed() const { return is_killed_; }
  std::unique_ptr<external::Storage> OpenBucket();

  Instant Now() const override { return clock_.Now(); }
  std::uint64_t WallMillis() const override { return clock_.WallMillis(); }
  Thread StartThread(bool is_worker, std::function<void()> body) override;
  std::shared_ptr<job::Event> NewEvent() override;
  std::uint64_t NewSeed() override { return random_.Next(); }
  Result<std::shared_ptr<client::WatchEnvironment>> Connect(
      const client::ClientOptions& options) override;
  std::shared_ptr<FileSystem> OpenDirectory(const std::string& path) override;
  job::ProcessId id() const override { return {.host = "sim", .machine = "sim"}; }
  job::Stop stop() const override { return is_killed_ ? job::Stop::kInterrupt : stop_; }

 private:
  class Bucket;
  class MortalChannel;
  class Fiber;
  class SimEvent;

  void Spawn(std::function<void()> body);
  void Resume(std::shared_ptr<Fiber> fiber);
  // Counts a step, and fails if the process is dead.
  Status Step();

  Surroundings& around_;
  SimClock clock_{around_.world};
  SeededRandom random_ = around_.world.NewRandom();
  std::shared_ptr<Fiber> running_;
  std::optional<Status> result_;
  job::Stop stop_ = job::Stop::kNone;
  std::uint64_t steps_left_ = UINT64_MAX;
  Duration suspended_until_ = {};
  bool is_killed_ = false;
};

}  // namespace rutile::sim
