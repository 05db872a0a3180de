#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>

#include "base/diagnostics/log.h"
#include "base/time.h"
#include "client/tls_files.h"
#include "codec/api_version.h"
#include "engine/rocks/rocks_engine.h"
#include "kv/raw/raw_kv.h"
#include "rpc/server/guard.h"
#include "schedule/balance/balancer.h"
#include "schedule/region/region_splitter.h"
#include "server/settings/gc_life.h"
#include "store/options.h"
#include "txn/memory_locks.h"
#include "wal/wal.h"

namespace rutile::server {

// What `rutile serve` was told, checked.
struct ServerOptions {
  std::string name = {};           // Empty: as the directory or the cluster has it.
  std::string listen = {};         // host:port of clients and peers.
  std::string advertise = {};      // host:port that clients dial; of a node on its own.
  std::string status_listen = {};  // host:port of HTTP; empty: none.
  std::string data = {};           // The directory.
  std::string cluster = {};        // The list; empty: a node on its own.
  std::string cluster_token = {};
  std::string join = {};  // host:port of a node of the cluster that this one is to be in.
  std::string zone = {};
  codec::ApiVersion api = codec::ApiVersion::kV1;  // Of the keys, for good.
  bool is_api_given = false;
  client::TlsFiles tls = {};  // Of connections from clients, and between nodes.
  std::size_t replicas = 0;   // Of the keys, when the cluster begins; zero: one on every node.
  std::uint64_t block_cache_bytes = std::uint64_t{64} << 20;
  std::uint64_t query_memory_bytes = std::uint64_t{1} << 30;
  std::size_t write_buffer_bytes = engine::RocksOptions().write_buffer_bytes;
  wal::Options log = {};
  std::size_t log_streams = 1;  // Each with a thread and a directory.
  std::size_t memory_locks_bytes = txn::MemoryLocks::Options().max_region_bytes;
  store::ReplicaOptions replica = {};
  Duration gc_interval = Seconds(600);  // Between rounds of collection; zero: there are none.
  // For how long versions are kept that were overwritten.
  Duration gc_life = Milliseconds(kUsualGcLifeMillis);
  kv::RawLimits raw = {};
  std::uint64_t region_bytes = schedule::RegionSplitter::Options().region_bytes;
  // A node that is silent for longer loses its replicas to others.
  Duration replace_after = schedule::Balancer::Options().dead_after;
  Duration merge_after = schedule::Balancer::Options().merge_after;
  // The highest version of the cluster that the node takes part in.
  std::uint64_t cluster_version = placement::cluster_version::kNewest;
  std::size_t processors = 1;  // That threads are started for.
  LogLevel log_level = LogLevel::kInfo;
  Duration slow_request = {};  // Zero: requests are not timed.
  rpc::AccessControl access_control = rpc::AccessControl::kOff;
  // Paths; empty: there is none.
  std::string secret_file = {};
  std::string audit_log = {};
  std::string encryption_key_file = {};
  // An empty node without a key may join a cluster that has encrypted nodes.
  bool allow_unencrypted = false;
};

// Settings as an operator has written them for one node, by name.
struct GivenSettings {
  using Values = std::map<std::string, std::string>;
  Values flags = {};
  Values file = {};  // Flags win.
  // Other nodes have confirmed that the stored `access-control on` is outdated.
  bool is_stored_access_control_stale = false;

  bool Contains(const std::string& name) const {
    return flags.contains(name) || file.contains(name);
  }
};

}  // namespace rutile::server
