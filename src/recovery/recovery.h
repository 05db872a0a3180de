#pragma once

#include <functional>
#include <string>
#include <vector>

#include "base/status.h"
#include "base/time.h"
#include "recovery/plan.h"

namespace rutile::recovery {

// The I/O that a recovery needs, implemented by the `rutile recover` command and by the simulator.
// All calls block and come from the thread that runs Recover().
class Environment {
 public:
  virtual ~Environment() = default;
  // Sends the same request to all addresses concurrently, and returns the encoded responses in the
  // order of `addresses`.
  virtual std::vector<Result<std::string>> CallAll(const std::vector<std::string>& addresses,
                                                   const std::string& method,
                                                   const std::string& request,
                                                   Duration timeout) = 0;
  virtual Instant Now() = 0;
  virtual std::uint64_t WallMillis() = 0;
  // Waits for `duration`. Returning an error aborts the recovery with that error.
  virtual Status Sleep(Duration duration) = 0;
  // Shows a line to the operator immediately.
  virtual void Print(const std::string& line) = 0;
};

struct Options {
  std::vector<std::string> endpoints = {};   // At least one must be a survivor's address.
  std::vector<std::string> lost_nodes = {};  // Node names.
  bool is_confirmed = false;                 // If false, this is a dry run that changes nothing.
  // Receives the plan that is shown to the operator, before anything is changed.
  std::function<void(const Plan&)> on_plan = [](const Plan&) {};
};

// Runs an unsafe recovery: makes a cluster serve all keys again after nodes are permanently lost.
//
// It repeatedly surveys the survivors, makes a plan and executes the plan's next step. It keeps no
// persistent state, so an interrupted recovery is finished by running it again. It succeeds only
// after it has verified that every key is served. See docs/internals/recovery.md.
Status Recover(Environment& environment, const Options& options);

}  // namespace rutile::recovery
