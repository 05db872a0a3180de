#pragma once

#include <memory>
#include <string>
#include <vector>

#include "base/ids.h"
#include "base/random.h"
#include "env/env.h"
#include "env/sim/sim_clock.h"
#include "env/sim/sim_executor.h"
#include "env/sim/sim_files.h"
#include "env/sim/sim_network.h"
#include "env/sim/world.h"

namespace rutile::sim {

// One simulated machine. Its clock and disk persist across restarts, whereas each process has its
// own transport, executors and random generator.
//
// To restart a process, first call Kill() or CutPower(). Its files then fail, and its executors and
// transport do nothing. Next destroy the objects that make up the process, and then call Boot(). Do
// not call these methods from the process's own tasks.
//
// Not thread-safe: it is used on the thread that runs the world.
class Machine {
 public:
  struct Options {
    SimClock::Options clock = {};
    SimFileSystem::Options disk = {};
    SimExecutor::Options executors = {};
  };

  Machine(World& world, SimNetwork& network, StoreId store, const Options& options);
  ~Machine();
  Machine(const Machine&) = delete;
  Machine& operator=(const Machine&) = delete;

  // Starts a process. None may be running, and all users of the previous one's executors must have
  // been destroyed.
  void Boot();
  // Kills the process, as SIGKILL does.
  void Kill();
  // Kills the process by a power failure, in which the disk may lose unsynced data.
  void CutPower(Loss loss = Loss::kAny);
  bool is_running() const { return is_running_; }
  // Returns how many processes have been started.
  std::uint64_t boots() const { return boots_; }

  StoreId store() const { return store_; }
  SimClock& clock() { return clock_; }
  SimFileSystem& disk() { return disk_; }

  // These belong to the current process and live until the next Boot().
  Transport& transport();
  Random& random();
  SimExecutor& NewExecutor(std::string name);
  // Returns the process's executors in creation order.
  const std::vector<std::unique_ptr<SimExecutor>>& executors() const { return executors_; }
  // Pauses all executors and the receipt of messages, as SIGSTOP or an overloaded machine would.
  void Pause();
  void Resume();

 private:
  class ProcessTransport;

  void StopProcess();

  World& world_;
  SimNetwork& network_;
  const StoreId store_;
  const Options options_;
  SimClock clock_;
  SimFileSystem disk_;

  bool is_running_ = false;
  std::uint64_t boots_ = 0;
  std::unique_ptr<SeededRandom> random_;
  std::unique_ptr<ProcessTransport> transport_;
  std::vector<std::unique_ptr<SimExecutor>> executors_;
};

}  // namespace rutile::sim
