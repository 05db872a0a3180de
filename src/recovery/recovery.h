#pragma once

#include <functional>
#include <string>
#include <vector>

#include "base/status.h"
#include "base/time.h"
#include "recovery/plan.h"

namespace rutile::recovery {

// What a recovery needs from the command or the simulator that runs it. All calls block.
class Environment {
 public:
  virtual ~Environment() = default;
  // Makes the same call to all addresses at once, and returns the encoded answers in their order.
  virtual std::vector<Result<std::string>> CallAll(const std::vector<std::string>& addresses,
                                                   const std::string& method,
                                                   const std::string& request,
                                                   Duration timeout) = 0;
  virtual Instant Now() = 0;
  // An error ends the recovery with that error.
  virtual Status Sleep(Duration duration) = 0;
  // Shows a line to the operator at once.
  virtual void Print(const std::string& line) = 0;
};

struct Options {
  std::vector<std::string> endpoints = {};   // At least one must be a survivor's address.
  std::vector<std::string> lost_nodes = {};  // Node names.
  bool is_confirmed = false;                 // Otherwise it is a dry run, which changes nothing.
  // Receives the plan that is shown to the operator, before anything is changed.
  std::function<void(const Plan&)> on_plan = [](const Plan&) {};
};

// Makes a cluster serve all keys again without nodes that are lost for good.
//
// It repeatedly surveys the survivors, makes a plan and carries out the plan's next step. It keeps
// no state of its own, so an interrupted recovery is finished by running it again. It succeeds only
// after every key was served. See docs/design/recovery.md.
Status Recover(Environment& environment, const Options& options);

}  // namespace rutile::recovery
