#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "base/log.h"
#include "base/status.h"
#include "base/time.h"
#include "client/tls_files.h"
#include "cmd/gc_life.h"
#include "codec/api_version.h"
#include "engine/rocks/rocks_engine.h"
#include "kv/raw_kv.h"
#include "node/balancer.h"
#include "node/identity.h"
#include "node/region_splitter.h"
#include "store/options.h"
#include "txn/memory_locks.h"
#include "wal/wal.h"

namespace rutile::cmd {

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
  std::size_t write_buffer_bytes = engine::RocksOptions().write_buffer_bytes;
  wal::Options log = {};
  std::size_t log_streams = 1;  // Each with a thread and a directory.
  std::size_t memory_locks_bytes = txn::MemoryLocks::Options().max_region_bytes;
  store::ReplicaOptions replica = {};
  Duration gc_interval = Seconds(600);  // Between rounds of collection; zero: there are none.
  // For how long versions are kept that were overwritten.
  Duration gc_life = Milliseconds(kUsualGcLifeMillis);
  kv::RawLimits raw = {};
  std::uint64_t region_bytes = node::RegionSplitter::Options().region_bytes;
  // A node that is silent for longer loses its replicas to others.
  Duration replace_after = node::Balancer::Options().dead_after;
  Duration merge_after = node::Balancer::Options().merge_after;
  // The highest version of the cluster that the node takes part in.
  std::uint64_t cluster_version = placement::cluster_version::kNewest;
};

// Gives the data directory back the IDENTITY that it has lost, as that of the node which `options`
// describe; see node::RestoreIdentity.
Result<node::Identity> RestoreIdentity(const ServerOptions& options);

// A node with everything around it that the machine provides: threads, disk, engine, network.
// Several may run in one process.
class Server {
 public:
  // What a server asks of the process that it runs in.
  struct Process {
    // Runs once, on some thread, when the disk has failed: the process must then end without
    // stopping the server.
    std::function<void(const Status&)> on_failure = {};
    // Runs once, on some thread, when the cluster has removed the node: the process is to end as if
    // it was asked to.
    std::function<void()> on_removed = [] {};
    // Lets this time pass; false: the process is to end now. A server that finds its disk full
    // tries to start again after each pause, for the space may come back, and one whose own name is
    // not known yet looks it up again. Null: it does not wait.
    std::function<bool(Duration)> pause = {};
  };

  // Brings the node up; returns when it listens. `logger` outlives it.
  static Result<std::unique_ptr<Server>> Start(const ServerOptions& options, Logger& logger,
                                               const Process& process);
  ~Server();
  Server(const Server&) = delete;
  Server& operator=(const Server&) = delete;

  // Hands leadership over, finishes what is under way and writes out what a restart would redo.
  // After that, only destruction.
  void Stop();

  const std::string& name() const;
  const std::string& address() const;  // Where clients connect.
  const std::string& status_address() const;

 private:
  class Parts;
  explicit Server(std::unique_ptr<Parts> parts);
  std::unique_ptr<Parts> parts_;
};

}  // namespace rutile::cmd
