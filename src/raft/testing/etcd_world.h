#pragma once

#include <deque>
#include <string>
#include <vector>

#include "raft/testing/etcd_node.h"
#include "raft/testing/etcd_script.h"

namespace rutile::raft::testing {

// Runs the commands of one of etcd's interaction scripts. It owns the nodes and the messages in
// flight between them, like etcd's InteractionEnv. Not thread-safe.
class EtcdWorld {
 public:
  // Runs `command` and returns what happened, as normalized lines (see etcd_text.h). An unknown
  // command returns a single "not done" line.
  std::vector<std::string> Run(const EtcdCommand& command);
  // Returns a non-empty description if a core was poisoned or entries were applied out of order.
  std::string violation() const;

 private:
  using Ids = std::vector<std::size_t>;

  void AddNodes(const EtcdCommand& command);
  void Execute(const EtcdCommand& command);
  // Each of these returns false if `command` is not one that it handles.
  bool TryNodeCommand(const EtcdCommand& command, const Ids& ids);
  bool TryProcessingCommand(const EtcdCommand& command, const Ids& ids);
  bool TryQueryCommand(const EtcdCommand& command, const Ids& ids);
  void ProposeChange(const EtcdCommand& command, EtcdNode& node);
  void DeliverMessages(const EtcdCommand& command, const Ids& ids);
  void DeliverTo(std::size_t id, bool drop, const std::string& type);
  void Stabilize(Ids ids);
  void ProcessReady(std::size_t id);
  void ProcessAppendThread(std::size_t id);
  void ReportRoleChanges();
  bool HasPendingDeliveries(std::size_t id) const;
  EtcdNode& At(std::size_t id) { return nodes_[id - 1]; }

  std::deque<EtcdNode> nodes_ = {};
  std::vector<EtcdDelivery> network_ = {};
  std::vector<std::string> lines_ = {};
  std::string level_ = "info";  // etcd's log level, which decides which lines are output.
};

}  // namespace rutile::raft::testing
