#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/random.h"
#include "raft/raft.h"
#include "raft/testing/etcd_text.h"

namespace rutile::raft::testing {

// The settings that an `add-nodes` command of an etcd script gives to new nodes.
struct EtcdGroup {
  Configuration configuration = {};
  Index index = {};            // The base index of the initial members' logs. etcd gives it term 1.
  std::uint64_t inflight = 0;  // The limit on unacknowledged appends, or zero for no limit.
  std::uint64_t max_committed_bytes = 0;  // The limit on one batch to apply, or zero for no limit.
  bool async = false;                     // Enables etcd's asynchronous storage writes.
  bool pre_vote = false;
  bool check_quorum = false;
  bool lease_reads = false;
};

// An item in the simulated network: a message between two nodes, or a completion from a node's own
// append or apply thread.
struct EtcdDelivery {
  Message message = {};            // If `local`, only `to` is set.
  bool local = false;              // This is a completion, which uses the fields below.
  std::vector<Mark> durable = {};  // The tokens of the writes that have completed.
  // The index that those writes make durable, unless it was truncated since.
  Index last_index = {};
  Index applied = {};  // If not zero, the state machine has applied up to this index.
};

// One Raft core with a host that is structured like etcd's, for running etcd's scripts.
//
// The host accumulates the core's effects until the script asks it to process a Ready. It then
// persists, sends and applies all of them. With asynchronous storage writes, it instead queues jobs
// for a simulated append thread and apply thread.
//
// Where our core must be driven differently from etcd's, the host adapts, and the comparison of the
// output stays strict. docs/internals/etcd-scripts.md lists the adaptations.
//
// Not thread-safe.
class EtcdNode {
 public:
  EtcdNode(PeerId id, const EtcdGroup& group);

  const Raft& raft() const { return *raft_; }
  PeerId id() const { return id_; }
  // Returns the broken invariants, one per line. It must stay empty in every script.
  const std::string& violation() const { return violation_; }

  // --- Inputs.
  void Campaign();
  void Tick(int times);
  // Emulates etcd's ForgetLeader. Our core cannot forget its leader, so this advances the clock
  // until it no longer rejects votes on the leader's behalf.
  void ForgetLeader();
  // Makes the next election timeout last `ticks` ticks.
  void StretchTimeout(int ticks);
  bool Propose(const std::string& payload);
  // Proposes `change`, and retries it later if the core rejects it with kUnavailable. Returns false
  // if it is rejected permanently.
  bool ProposeChange(const ConfigurationChange& change);
  void Transfer(PeerId to);
  void Unreachable(PeerId peer);
  void Deliver(const EtcdDelivery& delivery, std::vector<std::string>& lines);
  Message MakeSnapshot(PeerId to) const;
  void Compact(Index index);

  // --- The host's loop. These append their output to `lines` and their messages to `network`.
  bool HasReady() const;
  void ProcessReady(std::vector<std::string>& lines, std::vector<EtcdDelivery>& network);
  bool HasAppendWork() const { return !append_jobs_.empty(); }
  void ProcessAppendThread(std::vector<std::string>& lines, std::vector<EtcdDelivery>& network);
  bool HasApplyWork() const { return !apply_jobs_.empty(); }
  void ProcessApplyThread(std::vector<std::string>& lines, std::vector<EtcdDelivery>& network);

  // --- Output for the script.
  // Returns a line for each time that the node became pre-candidate, candidate or leader since the
  // last call.
  std::vector<std::string> TakeRoleChanges() { return std::exchange(role_changes_, {}); }
  std::vector<std::string> LogLines() const;
  std::vector<std::string> StatusLines() const;
  std::string StateLine() const;
  std::string MessageText(const Message& message) const;

 private:
  // The effects that have accumulated since the last Ready.
  struct Pending {
    std::vector<LogWrite> writes = {};
    std::vector<Message> messages = {};
    rutile::Entries committed = {};
    Rare<SnapshotMeta> install = {};
  };
  // The work that one Ready gives to the append thread.
  struct AppendJob {
    std::vector<LogWrite> writes = {};
    Index last_index = {};  // The last index of the log at that Ready, or zero if it was durable.
    bool done = false;      // The writes have already been completed.
    std::string text = {};  // Describes the job in the output.
    // Replies that wait for this job, as they do in etcd, although our core does not require it.
    std::vector<Message> replies = {};
  };
  using SoftState = std::pair<PeerId, Role>;

  Instant Now();
  void HandleEffects(Effects effects);
  void RetryChange();
  void Write(const LogWrite& write);
  // Persists `write` and notifies the core. The vote requests and replies that this releases are
  // appended to `replies`. All other effects wait for the next Ready.
  void Complete(const LogWrite& write, std::vector<Message>& replies);
  void Apply(const rutile::Entries& entries, std::vector<std::string>& lines);
  bool ReportState(std::vector<std::string>& lines);
  static std::vector<std::string> WrittenEntryLines(const std::vector<LogWrite>& writes);
  void SendAll(const std::vector<Message>& messages, std::vector<std::string>& lines,
               std::vector<EtcdDelivery>& network);
  void FinishSync(Pending ready, std::vector<std::string>& lines,
                  std::vector<EtcdDelivery>& network);
  void FinishAsync(Pending ready, const std::string& hard, const std::vector<std::string>& entries,
                   std::vector<std::string>& lines, std::vector<EtcdDelivery>& network);
  void ReplyToHeartbeatEarly(const Message& heartbeat);
  std::string IdText(LogId id) const;
  std::string FormatLine(const std::string& what) const { return ToString(id_) + " " + what; }

  const PeerId id_;
  const bool async_;
  const bool pre_vote_;
  const bool check_quorum_;
  const bool lease_reads_;
  const std::uint64_t inflight_;
  const bool apply_one_per_ready_;
  const Index begins_;
  SeededRandom random_{1};
  Instant now_ = {};
  int withheld_ticks_ = 0;  // The number of upcoming ticks to drop; see StretchTimeout().
  std::unique_ptr<Raft> raft_ = {};

  LogId disk_base_ = {};
  std::map<Index, Entry> disk_ = {};
  LogId applied_id_ = {};  // The last applied entry.
  Configuration applied_configuration_ = {};

  Pending pending_ = {};
  // The state that the last Ready reported.
  SoftState reported_soft_state_ = {};
  HardState reported_hard_state_ = {};
  std::deque<AppendJob> append_jobs_ = {};
  std::deque<rutile::Entries> apply_jobs_ = {};
  std::optional<ConfigurationChange> pending_change_ = {};  // A membership change to retry.
  std::set<Round> early_replies_ = {};  // The rounds that ReplyToHeartbeatEarly() has replied to.
  std::vector<std::string> role_changes_ = {};
  std::pair<Role, Term> role_and_term_ = {};  // As of the last HandleEffects().
  std::string violation_ = {};
};

}  // namespace rutile::raft::testing
