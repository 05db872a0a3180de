#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "raft/observer.h"
#include "sim/checkers/oracle_log.h"

namespace rutile::sim {

// Checks one Raft group from outside at every step of every replica.
//
// It keeps a simple reference model of each replica: its log in memory and on disk as plain lists,
// built only from the effects that the core returns and the completions that it receives. It also
// remembers every election, vote, write and commit. Everything that a core reports or does is
// compared with this model, and the core is never trusted. The work per step is proportional to
// what the step changed.
//
// Not thread-safe: all cores of the group must call it on one thread.
//
// Each problem starts with the code of the violated invariant:
// - ES: A term has at most one leader.
// - LM: An (index, term) identifies the same entry with the same predecessor in every log.
// - LC: A committed entry is in the log of every later leader.
// - SM: All replicas apply the same entries, in order, and each once per process.
// - CD: A committed entry is durable on a quorum.
// - L1: Reading the log returns what was written to it.
// - L2: No committed entry is truncated.
// - L3: The cursors are in order and do not move back.
// - L4: No reply is sent before the state behind it is durable.
// - L5: Apply receives the committed entries. Only a leader dispatches entries before they are
//   durable locally, and only those of its own term.
// - L6: The stored commit index never decreases, and the entries it covers are stored with it.
// - L7: The term of an index is either correct or unknown.
// - L8: Stale write completions change nothing.
// - L9: The log is compacted only as far as the state machine survives a restart.
// - L10: Entries that are not durable or not dispatched stay in memory, and the memory accounting
//   is correct.
// - P1: A leader's match index for a follower is on that follower's disk.
// - P2: The next index is above the match index.
// - R1: A restart recovers everything that was durable.
// - S1: A snapshot replaces exactly what it must.
// - M1: The configuration in effect is the newest one in the log.
// - V1: A replica votes once per term, and only after the vote is durable.
// - V2: A replica that has lost entries does not campaign until it has them again, and votes only
//   for a log as up to date as the lost one.
class GroupOracle final : public raft::Observer {
 public:
  using Report = std::function<void(const std::string& problem)>;
  // `name` identifies the group in each problem.
  GroupOracle(std::string name, Report report);

  // All replicas of the group share this observer. `view.id` identifies the caller.
  void OnStart(const raft::CoreView& view, const raft::HardState& hard_state) override;
  void OnInput(const raft::CoreView& view, const raft::CoreInput& input) override;
  void OnChange(const raft::CoreView& view, raft::CoreChange change) override;
  void OnProgress(const raft::CoreView& view, PeerId peer, Index match, Index next) override;
  void OnFinish(const raft::CoreView& view, const raft::Effects& effects) override;
  void OnLetGo(const raft::CoreView& view) override;

  Index highest_commit() const { return committed_end_; }
  // Returns the number of individual comparisons made.
  std::uint64_t compared() const { return compared_; }

 private:
  // A log write that was submitted and is not known to be durable yet.
  struct PendingWrite {
    raft::WriteNumber write = {};
    bool reset = false;
    LogId after = {};
    std::vector<ReferenceEntry> items = {};
    std::optional<raft::HardState> state = {};
  };
  // The reference model of one replica.
  struct Replica {
    bool known = false;  // Whether the replica has started before.
    ReferenceLog memory = {};
    ReferenceLog disk = {};
    // Entries that were durable and that the disk has lost since.
    std::set<LogId> lost = {};
    Index lost_base = {};  // All entries up to this index were lost too.
    // The log before that loss, until a later write has made its repair durable.
    std::optional<ReferenceLog> unrepaired = {};
    raft::HardState disk_state = {};
    bool has_written = false;  // Whether any of its state is, or may be, durable.
    raft::HardState submitted_state = {};
    std::deque<PendingWrite> pending_writes = {};
    std::vector<std::pair<LogId, raft::Configuration>> configurations = {};
    // The fields from `term` to `durable` hold the values last seen in the core.
    Term term = {};
    PeerId vote = {};
    raft::Role role = raft::Role::kFollower;
    Index committed = {};
    // The index that it committed as leader during the current input. It may step down within the
    // same input.
    Index counted = {};
    Index applying = {};
    Index applied = {};
    Index durable = {};
    Index compacted = {};     // The highest log base across all restarts.
    std::uint64_t probe = 0;  // The offset of the entry that CompareLog() sampled last.

    // Returns whether the entry is or once was durable here, so that a leader may count it.
    bool HasPersisted(LogId id) const {
      return id.index < disk.base().index || id.index <= lost_base || disk.Contains(id) ||
             lost.contains(id);
    }
  };
  // The predecessor and content hash of an entry that some replica has written.
  struct KnownEntry {
    LogId before = {};
    std::uint64_t hash = 0;
  };
  struct Committed {
    Term term = {};
    std::uint64_t hash = 0;
  };

  // Returns whether the replica restarts empty, was empty before, and has never been a voter.
  bool MayRestartEmpty(const Replica& replica, const raft::CoreView& view,
                       const raft::HardState& hard_state) const;
  static bool WasNeverWritten(const Replica& replica, const raft::CoreView& view,
                              const raft::HardState& hard_state);
  void AdoptRecoveredState(Replica& replica, const raft::CoreView& view);
  bool MatchesDisk(const Replica& replica, const raft::CoreView& view,
                   const raft::HardState& hard_state) const;
  bool MatchesDiskAfterLoss(Replica& replica, const raft::CoreView& view,
                            const raft::HardState& hard_state) const;
  void CheckRestart(Replica& replica, const raft::CoreView& view,
                    const raft::HardState& hard_state);

  // --- oracle_log.cc
  void Persist(Replica& replica, const PendingWrite& pending);
  void ApplySnapshotInstall(Replica& replica, const raft::CoreView& view,
                            const raft::SnapshotMeta& meta);
  void ApplyWrite(Replica& replica, const raft::CoreView& view, const raft::LogWrite& write);
  void ApplyHardState(Replica& replica, const raft::CoreView& view, const raft::HardState& state);
  void CheckTruncation(const Replica& replica, const raft::CoreView& view, Index last_kept);
  void RecordConfiguration(Replica& replica, const Entry& entry);
  void RecordVoters(const raft::Configuration& configuration);
  void CompareLog(Replica& replica, const raft::CoreView& view);
  void CompareTerm(const Replica& replica, const raft::CoreView& view, Index index);
  void CompareSlice(const Replica& replica, PeerId peer, const LogSlice& slice, const char* what);
  Index ReferenceDurableIndex(const Replica& replica) const;

  // --- oracle_group.cc
  void CheckSent(const Replica& replica, const raft::CoreView& view, const raft::Message& message);
  void CheckVoteSent(const Replica& replica, const raft::Message& message);
  void CheckAckSent(const Replica& replica, const raft::Message& message);
  void CheckDispatch(Replica& replica, const raft::CoreView& view, const LogSlice& slice);
  void CheckCursors(Replica& replica, const raft::CoreView& view);
  void CheckCommit(Replica& replica, const raft::CoreView& view);
  void CommitOne(const Replica& replica, const raft::CoreView& view, Index index);
  void CheckQuorum(const raft::CoreView& view, LogId id);
  void CheckNewLeader(const Replica& replica, const raft::CoreView& view);
  void CheckMembership(const Replica& replica, const raft::CoreView& view);

  // Records the entry, and checks that it has the same predecessor and content in every log.
  void Register(PeerId peer, LogId before, const ReferenceEntry& item);
  const Committed* FindCommitted(Index index) const;
  bool IsCommitted(LogId id) const;
  // Like IsCommitted(), but also accepts entries from before the observed history, whose terms are
  // unknown.
  bool MayBeCommitted(LogId id) const;
  void ReportProblem(const char* code, PeerId peer, const std::string& what);
  Replica& At(PeerId id) { return replicas_[id]; }

  const std::string name_;
  const Report report_;
  std::map<PeerId, Replica> replicas_;
  std::set<PeerId> voters_;  // The voters of all configurations ever seen.
  std::map<Term, PeerId> leaders_;
  std::map<std::pair<PeerId, Term>, PeerId> votes_;
  std::map<LogId, KnownEntry> entries_;
  // The committed entries in (history_begin_, committed_end_].
  std::deque<Committed> committed_;
  Index history_begin_ = {};
  Index committed_end_ = {};
  // The newest entry that the leader of each term has committed.
  std::map<Term, LogId> committed_by_;
  std::uint64_t next_number_ = 1;  // The `number` of the next ReferenceEntry.
  std::uint64_t compared_ = 0;
};

// Hashes an entry's type and payload.
std::uint64_t HashOf(const Entry& entry);
// Returns a deep copy. A store accounts for the entry memory that is still referenced, and
// references held by an observer must not count.
Entry CopyOf(const Entry& entry);

}  // namespace rutile::sim
