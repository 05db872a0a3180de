#pragma once

#include <optional>

#include "base/small_vector.h"
#include "raft/log_tail.h"
#include "raft/types.h"

namespace rutile::raft {

// The configurations in one peer's log, oldest first.
//
// A configuration takes effect when its entry is appended, committed or not (Raft 4.1), and is
// reverted if that entry is truncated. Membership is therefore a function of the log alone. If it
// took effect on apply, as in etcd, a peer's vote would depend on how far it has applied, and a
// leader could not know which configuration its followers use.
//
// Three facts make this safe. Consecutive configurations have overlapping majorities
// (conf_change.h). At most one configuration is uncommitted. And a leader commits an entry of its
// own term before it adds one, so two leaders cannot extend the same configuration differently.
//
// Not thread-safe: owned by LocalPeer.
class ConfigurationHistory {
 public:
  struct Update {
    bool changed = false;
    std::optional<LogId> undecodable = {};  // The entry at which the update stopped, if any.
  };

  // `configuration` is in effect at `id`. Older ones are not needed as long as the log is never
  // truncated at or below `id`.
  ConfigurationHistory(LogId id, Configuration configuration);

  const Configuration& current() const { return versions_.back().configuration; }
  // The entry that introduced current().
  LogId since() const { return versions_.back().since; }
  const Configuration& oldest() const { return versions_.front().configuration; }
  // Returns the configuration in effect at `index`, or the oldest one if `index` precedes all.
  const Configuration& At(Index index) const;
  // Returns whether `peer` votes in the newest committed configuration or in any later one.
  bool MayBeVoter(PeerId peer, Index committed) const;

  // Records a configuration that this peer, as the leader, has appended at `id`.
  void Append(LogId id, const Configuration& configuration);
  // Reverts the configurations that `tail` no longer contains, then adopts those in `entries`,
  // which `tail` already contains.
  [[nodiscard]] Update Follow(const LogTail& tail, const Entries& entries);
  // Replaces the whole history with the configuration of a snapshot.
  void Reset(const SnapshotMeta& snapshot);
  // Forgets the configurations that were superseded at or before `base`.
  void CompactTo(Index base);

 private:
  struct Version {
    LogId since = {};
    Configuration configuration = {};
  };

  // Invariant: never empty, and ordered by index.
  SmallVector<Version, 1> versions_ = {};
};

}  // namespace rutile::raft
