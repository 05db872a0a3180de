#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "base/random.h"
#include "raft/raft.h"
#include "raft/testing/cluster_checker.h"

namespace rutile::raft::testing {

// Returns options with short timeouts that are easy to reason about. A tick is 100 ms, the election
// timeout is 10 ticks, and the lease is shorter than Options::vote_refusal.
Options SmallOptions();
inline constexpr Duration kTick = Milliseconds(100);
inline constexpr int kElectionTicks = 10;

// A Raft group of real cores whose disks, state machines and network are simulated in memory.
//
// Nothing happens on its own: the test delivers each message, completes each write and advances the
// clock, either one step at a time or through Settle() and TickAll(). Nodes are numbered from 1,
// first the voters, then the learners, then the spares. Every event is reported to a
// ClusterChecker, and violation() must stay empty.
//
// Not thread-safe.
class TestCluster {
 public:
  struct Setup {
    std::size_t voters = 3;
    std::size_t learners = 0;
    std::size_t witnesses = 0;  // How many of the voters, counted from the last, are witnesses.
    std::size_t spares = 0;     // Uninitialized nodes that a membership change can add later.
    Options options = SmallOptions();
    std::uint64_t seed = 1;
    // For each node in order, the terms of the entries that it has on disk from index 1. Nodes
    // without a list start with an empty log.
    std::vector<std::vector<std::uint64_t>> logs = {};
    // The log base of the initial members. Nodes that are added later start at index 0.
    LogId initial_base = {};
    bool fresh = true;        // Nodes may vote immediately; see Raft::Start::fresh.
    bool may_poison = false;  // If false, a poisoned core is a violation.
  };

  explicit TestCluster(Setup setup);

  std::size_t size() const { return nodes_.size(); }
  Raft& raft(std::size_t id);
  const Disk& disk(std::size_t id) const { return At(id).disk; }
  // Gives write access to the disk, for tests that make it lose durable data.
  Disk& faulty_disk(std::size_t id) { return At(id).disk; }
  const MachineState& machine(std::size_t id) const { return At(id).machine; }
  bool alive(std::size_t id) const { return At(id).raft != nullptr; }
  bool destroyed(std::size_t id) const { return At(id).destroyed; }
  // Returns whether the node was a member of an applied configuration, and is not a member of the
  // latest one. A new node that has not yet applied the entry that adds it does not count.
  bool removed(std::size_t id) const;
  const std::string& violation() const { return checker_.violation(); }
  Instant now() const { return now_; }
  // Returns the results of the node's reads, oldest first.
  const std::vector<ReadReady>& reads(std::size_t id) const { return At(id).reads; }
  // Returns the leader with the highest term, or zero if there is no leader.
  std::size_t Leader() const;
  // Returns the core's log as its base followed by the terms of its entries: "0@0 1 1 2".
  std::string Log(std::size_t id) const;
  bool InNetwork(MessageType type, std::size_t from, std::size_t to) const;
  // Returns the events since the last call, one per line.
  std::string TakeTrace() { return std::exchange(trace_, {}); }

  // --- Time. Ticking a node that is down has no effect.
  void Elapse(Duration duration) { now_ += duration; }
  void Tick(std::size_t id);
  // Each time, advances the clock by kTick, ticks all nodes and settles.
  void TickAll(int times = 1);

  // --- Inputs.
  bool Propose(std::size_t id, const std::string& payload);
  std::variant<Proposed, ProposeError> ProposeBatch(std::size_t id, std::vector<Bytes> payloads);
  // If the change adds a peer with the next unused id, also starts that node with an empty disk.
  Result<Proposed> ProposeChange(std::size_t id, const ConfigurationChange& change);
  // Proposes a random change of up to two steps, for node ids up to `max_id`. Returns whether it
  // was accepted, which most are not.
  bool ProposeRandomChange(std::size_t id, Random& random, std::size_t max_id);
  // Crashes the node and erases its disk and state machine, so that it restarts uninitialized.
  void Wipe(std::size_t id);
  // Wipes the node permanently. It can never be restarted.
  void Destroy(std::size_t id);
  ReadId ReadIndex(std::size_t id);
  void Campaign(std::size_t id);
  void ForceLeader(std::size_t id, std::vector<Bytes> first_entries = {});
  void Transfer(std::size_t from, std::size_t to);
  void SetPriority(std::size_t id, std::int32_t priority);
  void SetLimits(std::size_t id, const Limits& limits);
  // Reports to the core of `id` whether the node of `peer` is up. The report need not be true.
  void SetLive(std::size_t id, std::size_t peer, bool live);
  void Evict(std::size_t id, std::size_t keep = 0) { raft(id).Evict(keep); }
  // Flushes the state machine, then compacts the log up to `index`, or as far as is allowed.
  void Compact(std::size_t id, std::uint64_t index);
  void Unreachable(std::size_t id, std::size_t peer);
  // Advances the clock until no node rejects votes on a leader's behalf, makes `id` campaign, and
  // settles.
  void Elect(std::size_t id);
  // Delivers messages and runs all pending work until only held messages and paused work remain.
  void Settle();

  // --- Network.
  std::deque<Message>& network() { return network_; }
  // Delivers the message at `position`, or drops it if its link is cut. With `keep`, a duplicate
  // stays in the network.
  void Deliver(std::size_t position, bool keep = false);
  // Delivers `message` directly, even across a cut link.
  void Inject(Message message);
  // Cuts the links between `id` and all existing nodes. Nodes that are added later can reach it.
  void Isolate(std::size_t id);
  void CutLink(std::size_t from, std::size_t to) { cut_links_.insert({from, to}); }
  void Heal() { cut_links_.clear(); }
  // Settle() leaves the messages for which this returns true in the network.
  std::function<bool(const Message&)> hold = {};

  // --- Disks and state machines.
  void PauseWriter(std::size_t id, bool paused = true) { At(id).writer_paused = paused; }
  void PauseApply(std::size_t id, bool paused = true) { At(id).apply_paused = paused; }
  // Pauses cold reads of the log and the sending of snapshots.
  void PauseReader(std::size_t id, bool paused = true) { At(id).reader_paused = paused; }
  std::size_t writes_in_flight(std::size_t id) const { return At(id).writes.size(); }
  const std::deque<LogWrite>& writes(std::size_t id) const { return At(id).writes; }
  // Persists the oldest write in flight. If `notify`, reports the completion to the core. Otherwise
  // the write token is added to marks().
  void CompleteWrite(std::size_t id, bool notify = true);
  void NotifyDurable(std::size_t id, const Mark& mark);
  // Returns the tokens of completed writes that have not been reported to the core.
  std::vector<Mark>& marks(std::size_t id) { return At(id).marks; }
  // Each of these three runs the oldest pending task of its kind, and returns false if there is
  // none.
  bool ApplyOne(std::size_t id);
  bool CompleteColdRead(std::size_t id, bool fail = false);
  bool SendSnapshot(std::size_t id, bool fail = false);
  // Puts a snapshot of `state` into the network, whether or not the core asked for one.
  void OfferSnapshot(std::size_t from, std::size_t to, const MachineState& state);
  // Makes the current state of the state machine survive a crash.
  void FlushMachine(std::size_t id) { At(id).flushed = At(id).machine; }

  // Simulates a power failure. The oldest `surviving_writes` writes in flight reach the disk.
  // Unless `keep_machine`, the state machine reverts to its last flush.
  void Crash(std::size_t id, std::size_t surviving_writes = 0, bool keep_machine = true);
  void Restart(std::size_t id);
  // Makes the disk of a crashed node lose its durable entries from index `from` on. The host
  // detects the loss; see HardState::impaired_until.
  void LoseEntries(std::size_t id, std::uint64_t from);

 private:
  struct ApplyItem {
    std::optional<Entry> entry = {};
    MachineState install = {};  // The snapshot to install if `entry` is not set.
  };
  struct Node {
    PeerId id = {};
    std::unique_ptr<Raft> raft = {};
    std::unique_ptr<SeededRandom> random = {};
    Disk disk = {};
    std::deque<LogWrite> writes = {};  // The writes in flight, oldest first.
    std::vector<Mark> marks = {};
    std::deque<ApplyItem> apply = {};
    MachineState machine = {};
    MachineState flushed = {};
    std::map<LogId, MachineState> snapshots = {};  // Received snapshots, which survive a crash.
    std::deque<ColdRead> cold_reads = {};
    std::deque<SnapshotWanted> snapshots_wanted = {};
    std::map<ReadId, Index> pending_reads = {};  // The highest commit index when each read began.
    std::vector<ReadReady> reads = {};
    bool writer_paused = false;
    bool apply_paused = false;
    bool reader_paused = false;
    bool joined = false;  // The node has applied a configuration that includes it.
    bool destroyed = false;
    bool witness = false;
  };

  Node& At(std::size_t id) { return nodes_[id - 1]; }
  const Node& At(std::size_t id) const { return nodes_[id - 1]; }
  Node& AddNode();
  void Start(Node& node, bool fresh);
  void UpdateJoined(Node& node) {
    node.joined = node.joined || node.machine.configuration.IsMember(node.id);
  }
  void HandleEffects(Node& node, Effects effects);
  bool AdvanceNode(Node& node);
  bool AdvanceNetwork();
  void Trace(const std::string& line) { trace_ += line + "\n"; }
  void WriteToDisk(Node& node, const LogWrite& write);

  const Setup setup_;
  Configuration configuration_ = {};
  std::deque<Node> nodes_ = {};
  std::map<PeerId, const Disk*> disks_ = {};
  std::deque<Message> network_ = {};
  // The data of the snapshots that were sent, by receiver and snapshot id.
  std::map<std::pair<PeerId, LogId>, MachineState> snapshot_data_ = {};
  std::set<std::pair<std::size_t, std::size_t>> cut_links_ = {};  // Directed (from, to) pairs.
  ClusterChecker checker_ = {};
  Instant now_ = {};
  ReadId next_read_ = ReadId(1);
  std::string trace_ = {};
};

}  // namespace rutile::raft::testing
