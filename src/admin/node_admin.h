#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "admin/members.h"
#include "base/status.h"
#include "base/time.h"

namespace rutile::admin {

// Drains, removes and replaces nodes. Each operation stores the node's new state in placement, and
// then only watches the scheduler's work. So it continues if the process exits, and can be
// repeated. A node is given by its name, address or store id.
//
// All methods block.
class NodeAdmin {
 public:
  struct Options {
    // How long to watch. After that, an operation returns kDeadlineExceeded, or OK if this is zero.
    std::optional<Duration> wait = {};
    std::function<void(const std::string&)> on_progress = [](const std::string& /*line*/) {};
  };

  NodeAdmin(Members members, Options options)
      : members_(std::move(members)), options_(std::move(options)) {}

  // Moves all leaders off the node.
  Status Drain(const std::string& node) const;
  // Moves all replicas off the node, and removes it from the cluster.
  Status Remove(const std::string& node) const;
  // Waits for `replacement` to join, and then removes the node.
  Status Replace(const std::string& node, const std::string& replacement) const;
  // Cancels a drain or a removal.
  Status Resume(const std::string& node) const;
  Status SetReplicas(std::uint64_t replicas) const;

 private:
  const Members members_;
  const Options options_;
};

// Fails if Replace() cannot be used for these names.
Status CheckReplacement(const std::string& node, const std::string& replacement);
// Returns a phrase such as "12 regions with 3.4 GiB".
std::string DescribeReplicas(const node::ListedNode& node);

}  // namespace rutile::admin
