#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "base/time.h"
#include "kv/gc/gc_worker.h"
#include "node/bootstrap/identity.h"
#include "placement/placement.h"
#include "schedule/load/hot_ranges.h"
#include "store/disk/disk_guard.h"
#include "store/replica/replica.h"

namespace rutile::node {

// Which replicas a status lists. All of a hundred thousand take seconds, and 70 MB.
struct StatusScope {
  bool is_brief = false;  // Of many, only those that need attention,
  RegionId region = {};   // and this one.
};

// The part of the status that comes from the process around the node. None of it makes the node
// unhealthy.
struct ProcessStatus {
  struct UnsupportedCall {
    std::string protocol = {};
    std::string name = {};
    std::uint64_t count = 0;
  };
  std::vector<UnsupportedCall> unsupported_calls = {};
  std::vector<std::string> warnings = {};  // Each says what is wrong and what to do.
};

// What the status of a node is made of.
struct StatusParts {
  const Identity& identity;
  const placement::Placement& placement;
  const store::DiskGuard& disk;
  std::vector<std::string> damage = {};  // See store::Store::damage().
  std::vector<store::ReplicaStatus> replicas = {};
  Duration uptime = {};
  std::vector<std::pair<std::string, std::uint64_t>> engine = {};
  kv::GarbageCollector::Totals garbage = {};
  std::uint64_t filtered = 0;  // Records of transactions that compactions have left out.
  std::vector<schedule::HotRange> hot = {};
  StatusScope scope = {};
  ProcessStatus process = {};
  std::string health_json = "{}";  // See HealthJson().
};

// One JSON object; docs/operations/status.md lists its fields. Keys in escaped form.
std::string StatusJson(const StatusParts& parts);

}  // namespace rutile::node
