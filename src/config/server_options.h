#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

#include "base/diagnostics/log.h"
#include "base/time.h"
#include "client/tls_files.h"
#include "codec/api_version.h"
#include "config/memory_budget.h"
#include "engine/rocks/rocks_engine.h"
#include "kv/raw/raw_kv.h"
#include "rpc/server/guard.h"
#include "schedule/balance/balancer.h"
#include "schedule/region/region_splitter.h"
#include "store/options.h"
#include "txn/memory_locks.h"
#include "wal/wal.h"

namespace rutile::config {

// The options of a node. declarations.cc binds the settings to these fields and sets the defaults.
struct ServerOptions {
  // If empty, the name comes from the data directory or from the cluster.
  std::string name = {};
  std::string listen = {};         // The host:port for clients and peers.
  std::string advertise = {};      // The host:port at which others reach this node.
  std::string status_listen = {};  // The host:port for HTTP, or empty for none.
  std::string data = {};           // The data directory.
  std::string cluster = {};        // The initial members, or empty for a single node.
  std::string cluster_token = {};
  std::string join = {};  // The comma-separated addresses of members of the cluster to join.
  std::string zone = {};
  std::string label_list = {};
  placement::Labels labels = {};  // They are derived from `zone` and `label_list`.
  // The key encoding. It is fixed when the cluster is created.
  codec::ApiVersion api = codec::ApiVersion::kV1;
  bool is_api_given = false;  // --api-version was set explicitly.
  bool splits_keyspaces = schedule::RegionSplitter::Options().splits_keyspaces;
  client::TlsFiles tls = {};  // Used for connections from clients and between nodes.
  // The replica count of user regions in a new cluster. Zero means one replica on every node.
  std::size_t replicas = 0;
  std::uint64_t block_cache_bytes = 0;
  std::uint64_t query_memory_bytes = 0;
  std::uint64_t feed_memory_bytes = 0;
  // It has the defaults of the three fields above, and the quotas that have no setting.
  MemoryBudget memory = MemoryBudget::For(std::uint64_t{1} << 40);
  wal::Options log = {};
  std::size_t log_streams = 1;       // Each WAL stream has its own thread and directory.
  std::uint64_t log_disk_bytes = 0;  // The limit on all streams. Zero means 1 GiB for each.
  std::size_t memory_locks_bytes = txn::MemoryLocks::Options().max_region_bytes;
  store::ReplicaOptions replica = {.follower_apply_delay = Milliseconds(200)};
  Duration election_timeout = {};  // The timeouts in `replica` are derived from it.
  Duration gc_interval = {};       // The time between GC rounds. Zero turns GC off.
  // How long overwritten versions are kept.
  Duration gc_life_time = {};
  kv::RawLimits raw = {};
  std::uint64_t region_bytes = schedule::RegionSplitter::Options().region_bytes;
  // The replicas of a node that is disconnected for longer are re-replicated on other nodes.
  Duration replace_after = schedule::Balancer::Options().max_down_time;
  Duration merge_after = schedule::Balancer::Options().merge_after;
  // The highest cluster version that the node agrees to.
  std::uint64_t cluster_version = placement::cluster_version::kNewest;
  std::size_t cpus = 1;  // The number of CPUs that the thread pools are sized for.
  LogLevel log_level = LogLevel::kInfo;
  Duration slow_request = {};  // The slow log threshold. Zero turns the log off.
  rpc::AccessControl access_control = rpc::AccessControl::kOff;
  // These three are paths, and are empty if unused.
  std::string secret_file = {};
  std::string audit_log = {};
  std::string encryption_key_file = {};
  // An empty node without a key may join a cluster that has encrypted nodes.
  bool allow_unencrypted = false;
  bool is_status_port_restricted = false;  // It serves only metrics and probes.
  std::string first_admin = {};            // A new cluster gets this user, with all rights.
  // The directories and S3 endpoints that BR's requests may name; see br::StoragePolicy.
  std::string external_storage = {};
  std::string external_storage_role = {};
  Duration br_log_flush_interval = Seconds(180);
};

}  // namespace rutile::config
