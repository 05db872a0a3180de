#pragma once

#include <memory>
#include <optional>
#include <string>

#include "base/status.h"
#include "transfer/copy/cluster_side.h"
#include "transfer/copy/copy.h"
#include "transfer/copy/state.h"

namespace rutile::copy {

// What a copy holds for as long as its process runs: the connections to both sides, and the lock on
// its state file. Not thread-safe.
struct Session {
  // Fails if both sides are the same, or if another copy uses the state file.
  static Result<Session> Open(const Options& options);
  // Returns the state of an earlier run, if there is one. Fails if it belongs to another copy.
  Result<std::optional<State>> LoadState() const;

  std::unique_ptr<ClusterSide> source = {};
  std::unique_ptr<ClusterSide> destination = {};
  std::string identity = {};  // See State::identity.
  std::string name = {};      // It has the form "copy-HASH", and is derived from the identity.
  // A run that only verifies has no state file.
  std::string state_path = {};
  std::unique_ptr<StateFile> file = {};
};

}  // namespace rutile::copy
