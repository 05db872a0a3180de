#pragma once

#include <cstdint>

namespace rutile::config {

// Divides a node's memory among its quotas, so that they fit even if all are used up at once. Each
// field is a limit in bytes. The table in docs/reference/limits.md lists the rules.
// At run time, IdleMemory moves unused parts of some quotas to requests that need more.
struct MemoryBudget {
  static MemoryBudget For(std::uint64_t memory);

  // Returns the most that all quotas together can hold. Some limits count several times, because
  // they apply in several places or have a second, harder stage.
  std::uint64_t Total() const;

  std::uint64_t block_cache = 0;
  std::uint64_t queries = 0;
  std::uint64_t memtable = 0;
  std::uint64_t log = 0;
  std::uint64_t log_index = 0;  // The locations of the entries on disk.
  std::uint64_t feeds = 0;
  std::uint64_t requests = 0;  // Large requests that are being received.
  // Commands of BatchCommands in progress, its deferred reads, and requests that wait for
  // admission.
  std::uint64_t queued_requests = 0;
  std::uint64_t long_reads = 0;
  std::uint64_t unsent_responses = 0;  // It applies to unary calls and to BatchCommands.
  std::uint64_t imports = 0;
  std::uint64_t br_files = 0;  // The files that BR's backups write and its restores read.
  // The unread responses of each HTTP port and of DuplicateDetect, and BR's backup requests.
  std::uint64_t tool_calls = 0;
  std::uint64_t memory_locks = 0;
  std::uint64_t peer_queue = 0;  // The messages to one other node.
};

}  // namespace rutile::config
