#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "base/status.h"
#include "cmd/client_session.h"

namespace rutile::cmd {

// Finds the pairs that are too large for a cluster, so that `batch-put` can reject its input before
// it writes any of it.
//
// Reading the limits takes a request that not every user may make, so it is made only for a pair
// that comes near the default limits. If it fails, all pairs pass, and the cluster decides.
//
// Not thread-safe.
class PairLimits {
 public:
  // `session` must outlive the object.
  explicit PairLimits(ClientSession& session) : session_(session) {}

  // Returns kInvalidArgument if the cluster is certain to reject the pair.
  Status Check(std::string_view key, std::string_view value);

 private:
  Status CheckSize(const char* what, std::uint64_t bytes, const std::string& setting);

  ClientSession& session_;
  // The numeric settings of one node by name, once they have been requested.
  std::optional<std::map<std::string, std::uint64_t>> settings_;
};

}  // namespace rutile::cmd
