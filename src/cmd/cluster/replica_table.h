#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace rutile::cmd {

// A node and what it says of itself.
struct ShownNode {
  std::string name = {};
  std::string status = {};  // As JSON.
};

// Which replicas are listed; nothing: all while there are few, else those that are not as they
// should be, and what they are together.
struct ReplicaChoice {
  bool all = false;
  std::optional<std::uint64_t> region = {};
};

// Whether there were any.
bool PrintReplicas(const std::vector<ShownNode>& shown, const ReplicaChoice& choice);

}  // namespace rutile::cmd
