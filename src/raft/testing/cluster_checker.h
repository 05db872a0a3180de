#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "raft/raft.h"

namespace rutile::raft::testing {

// The durable state of one node of a TestCluster.
struct Disk {
  HardState hard_state = {};
  LogId base = {};
  std::map<Index, Entry> log = {};
  // Entries that were durable here until TestCluster::LoseEntries() dropped them. Other peers may
  // still count them toward a quorum.
  std::set<LogId> lost = {};

  LogId last() const { return log.empty() ? base : log.rbegin()->second.id; }
  // Returns whether the log has the entry. Any index at or below `base` counts as present.
  bool Has(LogId id) const;
  bool EverHad(LogId id) const { return Has(id) || lost.contains(id); }
};

// The state machine of a test node. Its data is a hash chain over all applied entries.
struct MachineState {
  LogId applied = {};
  std::uint64_t hash = 0;
  Configuration configuration = {};  // The newest applied configuration.
  bool witness = false;  // A witness tracks only `applied` and `configuration`, and has no hash.
};

// Checks Raft's safety invariants for a TestCluster.
//
// The cluster reports every write, message, apply and read. The checker keeps its own history of
// them, and never asks the code under test what the correct result is. Each violation begins with
// the code of the broken invariant:
//
//   ES  Election safety: a term has at most one leader.
//   LM  Log matching: entries with the same id have the same payload and predecessors.
//   LC  Leader completeness: a new leader has every committed entry.
//   SM  State machine safety: all nodes apply the same entries, in order.
//   CD  A committed entry is durable on a quorum.
//   L3  The cursors of the log tail are in order.
//   L4  A message is sent only after the term and entries that it reports are durable.
//   M1  The newest configuration in the log is in effect, and the quorums of consecutive
//       configurations intersect.
//   V1  A peer votes at most once per term, and only after the vote is durable.
//   V2  A peer that has lost entries does not campaign.
//   S1  A snapshot carries the configuration that was in effect at its index.
//   Q1  Reads and leases are never stale.
//   W2  A witness is always a follower.
//
// Not thread-safe.
class ClusterChecker {
 public:
  // Returns the first violation, or an empty string if there has been none.
  const std::string& violation() const { return violation_; }
  void Violate(const std::string& what);

  // Called when a node starts or restarts.
  void OnStart(PeerId node, const Disk& disk, const MachineState& machine);
  // Called when a node submits `slice` to its disk. If `installed` is not null, the write first
  // replaces the whole log with that snapshot.
  void OnWrite(PeerId node, const LogSlice& slice, const SnapshotMeta* installed = nullptr);
  // Called when a node sends a snapshot of `state` that is described by `meta`.
  void OnSnapshot(PeerId node, const SnapshotMeta& meta, const MachineState& state);
  // Called when a node sends `message`. `disk` and `raft` belong to the sender.
  void OnSend(const Message& message, const Disk& disk, const Raft& raft);
  void OnApply(PeerId node, const MachineState& before, const Entry& entry,
               const MachineState& after);
  void OnInstall(PeerId node, const MachineState& state);
  // Called after every input, with the core that handled it.
  void OnStep(const Raft& raft, Instant now, const std::map<PeerId, const Disk*>& disks);
  // Returns the highest commit index of any node. A read that starts now must get at least this
  // read index.
  Index highest_commit() const { return highest_commit_; }
  // Called when a read completes. `commit_at_start` is highest_commit() as of its start. A zero
  // `read_index` means that the read failed.
  void OnRead(PeerId node, Index commit_at_start, Index read_index);

 private:
  void CheckLeader(const Raft& raft);
  void CheckCommit(const Raft& raft, const std::map<PeerId, const Disk*>& disks);
  void CheckMembership(const Raft& raft);
  // Returns the configuration in effect at index `at` of the node's log, according to
  // configurations_.
  const Configuration& ConfigurationOf(PeerId node, Index at) const;
  void CheckCursors(const Raft& raft);

  std::string violation_ = {};
  std::map<Term, PeerId> leaders_ = {};
  std::map<std::pair<PeerId, Term>, PeerId> votes_ = {};  // The candidate, by voter and term.
  // The predecessor and payload of every entry that was ever written. The payload is unknown while
  // only witnesses have written the entry.
  std::map<LogId, std::pair<LogId, std::optional<std::string>>> entries_ = {};
  std::map<Index, LogId> committed_ = {};
  std::map<Index, std::uint64_t> hashes_ = {};  // The state machine's hash after each index.
  Index highest_commit_ = {};
  // The configurations in each node's log, by the index of their entry. The configuration that
  // precedes the log is at index zero.
  std::map<PeerId, std::map<Index, Configuration>> configurations_ = {};
  // The (leader's term, index) of the membership changes that CheckMembership() has verified.
  std::set<std::pair<Term, Index>> checked_changes_ = {};
};

}  // namespace rutile::raft::testing
