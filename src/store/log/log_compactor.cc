#include "store/log/log_compactor.h"

#include <algorithm>

#include "base/diagnostics/probe.h"

namespace rutile::store {
namespace {

// With this limit, a follower accepts entries only when it has persisted and applied all earlier
// ones. So it always makes progress, one batch at a time.
constexpr std::size_t kThrottledBacklogBytes = 1;
// With this limit, only the leader's inflight window slows it down.
constexpr std::size_t kUnlimitedBacklogBytes = SIZE_MAX / 2;

}  // namespace

void LogCompactor::OnFlushed(std::uint64_t durable_sequence) {
  while (!unflushed_.empty() && unflushed_.front().first <= durable_sequence) {
    flushed_ = std::max(flushed_, unflushed_.front().second);
    unflushed_.pop_front();
  }
}

Index LogCompactor::Target(const raft::Raft& raft, std::uint64_t kept_entries) const {
  const raft::LogTail& tail = raft.tail();
  const std::uint64_t last = tail.last().index.value();
  Index keep_from = std::max(Index(last - std::min(last, kept_entries)), released_);
  if (raft.is_leader()) keep_from = std::max(keep_from, raft.LowestMatch());
  return std::min({flushed_, keep_from, tail.durable(), tail.applied()});
}

void LogCompactor::Evict(std::size_t keep_bytes, raft::Raft& raft, LogMemory& memory) {
  memory.RecordEvicted(raft.Evict(keep_bytes));
  OnLogChanged(raft.tail(), memory);
}

std::optional<std::size_t> LogCompactor::BytesToKeep(const LogEviction& eviction,
                                                     const raft::Raft& raft) const {
  const raft::LogTail& tail = raft.tail();
  // The apply queue shares the entries that are not applied yet, so evicting those frees nothing.
  Index to = std::min({tail.applied(), tail.durable(), ages_.OlderThan(eviction.age)});
  if (!eviction.for_followers) {
    for (const raft::PeerStatus& peer : raft.Peers()) {
      if (peer.state == "replicate") to = std::min(to, peer.match);
    }
  }
  if (to < tail.first_resident()) return std::nullopt;
  RUTILE_SOMETIMES(eviction.for_followers && raft.is_leader(),
                   "store: entries that followers need are evicted under memory pressure");
  return tail.BytesBetween(to, tail.last().index);
}

std::optional<raft::Limits> LogCompactor::UpdateThrottle(bool is_memory_scarce, bool is_apply_stuck,
                                                         const raft::Raft& raft,
                                                         const ReplicaOptions& options) {
  std::optional<std::size_t> limit;
  if (is_memory_scarce && !raft.is_leader()) limit = kThrottledBacklogBytes;
  // A stuck apply drops its entries, but they count as backlog forever. The rebuild may wait for a
  // commit, and a new leader commits nothing without an entry of its own term.
  if (is_apply_stuck && raft.tail().last().term < raft.term()) limit = kUnlimitedBacklogBytes;
  if (std::exchange(backlog_limit_, limit) == limit) return std::nullopt;
  RUTILE_SOMETIMES(limit == kThrottledBacklogBytes,
                   "store: a follower throttles its leader under memory pressure");
  raft::Limits limits = raft.limits();
  limits.max_backlog_bytes = limit.value_or(options.max_backlog_bytes);
  return limits;
}

}  // namespace rutile::store
