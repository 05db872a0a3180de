#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/ids.h"
#include "placement/cluster/cluster_version.h"
#include "store/disk/disk_condition.h"

namespace rutile::placement {

// The load that keeps one CPU busy, in simple requests per second.
inline constexpr std::uint32_t kRequestsAProcessor = 20'000;

// What clients ask of a node, and how it keeps up.
struct NodeLoad {
  std::uint64_t requests_per_second = 0;
  // Within so long 99 of 100 writes that it leads are on the disks of a majority. Zero: none were.
  std::uint64_t write_p99_us = 0;
  std::uint64_t read_p99_us = 0;

  friend bool operator==(const NodeLoad&, const NodeLoad&) = default;
};

// What a node tells the members of placement about itself once a second, beside the report of its
// regions. Nothing of it is stored. Its fields are numbered: another version passes over those that
// it does not know.
struct NodeNews {
  // How the encoded message begins. Reports of regions begin with another byte.
  static constexpr std::uint8_t kFormat = 2;

  // Time as placement's leader has it.
  struct LeaderTime {
    Term term = {};
    std::uint64_t ms = 0;
    friend bool operator==(const LeaderTime&, const LeaderTime&) = default;
  };

  StoreId store = {};
  std::string status_address = {};  // host:port of the status over HTTP; empty: there is none.
  std::uint64_t wall_ms = 0;
  std::optional<LeaderTime> leader_time = {};
  // Up to which version of the cluster it takes part.
  std::uint64_t cluster_version = cluster_version::kFirst;
  // Another number for each process of the node: a new one knows nothing yet. Zero: it does not
  // say.
  std::uint64_t process = 0;
  bool reports_health = false;  // It sends health reports, which earlier releases do not.
  std::uint64_t free_mib = 0;   // On its disk.
  std::string zone = {};        // Where it is; empty: it does not say.
  NodeLoad load = {};
  bool is_slow = false;      // Writes wait for its log for long.
  bool is_stopping = false;  // It hands over what it leads, and wants nothing to lead.
  // Of regions of keys, voters or not. Nothing: it does not say.
  std::optional<std::uint64_t> replicas = {};
  bool is_encrypted = false;  // Its data directory is encrypted.
  store::DiskCondition disk = store::DiskCondition::kHealthy;
  std::uint64_t disk_blocked_seconds = 0;  // For how long IsBlocked(disk) has held.
  // Earlier releases drop an order that carries the term of placement's leader.
  bool accepts_order_terms = false;

  friend bool operator==(const NodeNews&, const NodeNews&) = default;
};

std::string Encode(const NodeNews& news);
// Nothing for what is not such a message.
std::optional<NodeNews> DecodeNodeNews(std::string_view bytes);

}  // namespace rutile::placement
