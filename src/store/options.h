#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>

#include "base/time.h"

namespace rutile::store {

// Settings shared by all replicas of a store. docs/reference/settings.md lists those that an
// operator can change.
struct ReplicaOptions {
  Duration tick = Milliseconds(50);
  int election_ticks = 20;
  int heartbeat_ticks = 2;
  // The leader lease, and the time for which a follower rejects votes after hearing from its
  // leader. The lease must end first, by more than two clocks can drift apart in that time.
  // Invariant: lease < vote_refusal < tick * election_ticks.
  Duration lease = Milliseconds(800);
  Duration vote_refusal = Milliseconds(900);
  // Whether a leader may apply committed entries before its own disk has persisted them.
  bool apply_before_durable = true;
  // The election priority of this store's replicas; see raft::Raft::SetPriority().
  std::int32_t leader_priority = 0;
  // If a write waits this long for the Raft log, the store's replicas avoid leadership until some
  // time after the log has recovered; see ElectionPriority. Zero disables this and stall detection.
  Duration slow_log_threshold = Milliseconds(500);
  // Whether idle regions hibernate, so that they need no ticks and no messages. StoreLiveness then
  // tracks the liveness of other stores once for all regions, with `vote_refusal` as its timeout.
  // It also extends the leases.
  bool hibernate_regions = true;
  bool lease_reads = true;  // If false, every read needs a ReadIndex round.

  std::size_t max_entry_bytes = std::size_t{8} << 20;
  std::size_t max_append_bytes = std::size_t{1} << 20;
  std::size_t max_inflight_messages = 256;
  std::size_t max_inflight_bytes = std::size_t{16} << 20;
  std::size_t max_uncommitted_bytes = std::size_t{64} << 20;
  // Per replica, limits the entries that are received but not yet durable, or dispatched to apply
  // but not yet applied.
  std::size_t max_backlog_bytes = std::size_t{64} << 20;
  std::size_t max_apply_batch_bytes = std::size_t{4} << 20;
  // A follower may apply committed entries this much later, in larger batches, unless a read or an
  // admin command needs them. Zero turns this off.
  Duration follower_apply_delay = {};
  // Per replica, the payload of durable entries that stays cached for slightly lagging followers.
  std::size_t cached_log_bytes = std::size_t{16} << 20;
  // A peer that lags by more entries than this is sent a snapshot instead of the log. The limits of
  // wal::Options usually apply first.
  std::uint64_t kept_log_entries = 1'000'000;
  Duration log_compaction_interval = Seconds(1);
  // While no leader is known, requests are parked for up to this long, and up to this number.
  Duration park_time = Seconds(1);
  std::size_t max_parked_requests = 10'000;

  // The memory limit for the log path of all replicas of the store together; see LogMemory. Writes
  // beyond it get ServerIsBusy.
  std::size_t log_memory_bytes = std::size_t{256} << 20;

  // Per replica, limits the requests in progress; see Admission. Requests beyond these limits get
  // ServerIsBusy.
  std::size_t max_waiting_writes = 100'000;
  std::size_t max_waiting_write_bytes = std::size_t{128} << 20;
  std::size_t max_waiting_reads = 100'000;

  // Writes that add data are rejected while the store's disk has less free space; see DiskGuard.
  std::uint64_t disk_reserve_bytes = std::uint64_t{256} << 20;

  std::size_t snapshot_chunk_bytes = std::size_t{256} << 10;
  std::uint64_t snapshot_window = 8;  // The maximum number of unacknowledged chunks.
  // Each maintenance executor sends at most this many snapshots to one store at a time.
  std::size_t max_snapshots_per_store = 4;
  // A snapshot transfer that makes no progress for this long is aborted.
  Duration snapshot_timeout = Seconds(10);
  // A client's write that arrived by this time is no longer proposed, so that its client sends it
  // again and it is checked against newer fences. It may be null. See kv::WriteFences.
  std::shared_ptr<const std::atomic<Instant>> write_cutoff = {};
  // While this returns true, a damaged replica keeps its whole log, whatever space that takes. Only
  // simulations set it; see sim::Redundancy.
  std::function<bool()> keeps_log_if_damaged = [] { return false; };
};

}  // namespace rutile::store
