#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <string>
#include <vector>

#include "raft/testing/test_cluster.h"

namespace rutile::sim {

// A simple model of every node's Raft log, against which the real cores are checked.
//
// For each node it keeps one map of the log in memory and one of the log on disk. It updates them
// by the rules of Raft from the node's inputs, never from the log that the core reports. Every
// appended entry gets a unique number. An entry that was truncated and then appended again with the
// same (index, term) therefore counts as a different entry, so it is always clear whether an entry
// is on disk.
//
// After each input, the observable state of each core is compared with the model:
//   L1  The entries and terms in memory and on disk match the model.
//   L3  The durable index does not exceed the part of the current log that is on disk.
//   L4  No entry is acknowledged before it is on disk.
//   L5  Only a leader dispatches entries to apply before they are on its disk.
//   P1  A leader's match index for a follower is on that follower's disk.
//
// Not thread-safe.
class ReferenceModel {
 public:
  // `cluster` must outlive the model, and must not have received any input yet.
  explicit ReferenceModel(raft::testing::TestCluster& cluster);

  // --- The inputs of the nodes, which are numbered from 1. Call each method before or after the
  // event, as its name says.
  void BeforeMessage(const raft::Message& message);
  void AfterPropose(std::size_t node, const std::vector<Bytes>& payloads);
  void AfterChange(std::size_t node, const raft::ConfigurationChange& change);
  void AfterDiskWrite(std::size_t node);  // The oldest in-flight write has completed.
  void AfterCrash(std::size_t node, std::size_t surviving_writes);
  void AfterStart(std::size_t node);
  void AfterWipe(std::size_t node);  // The node has lost all its state.
  // The node's disk has lost the entries after `last`. P1 is no longer checked for this node.
  void AfterLoss(std::size_t node, Index last);
  // Checks a message that a node has sent.
  void OnSent(const raft::Message& message);

  // Compares all running cores with the model. Call it after every input.
  void Compare();
  // Returns the first violation, or an empty string.
  const std::string& violation() const { return violation_; }

 private:
  struct NumberedEntry {
    Entry entry = {};
    std::uint64_t number = 0;  // Unique among all appended entries.
  };
  using Log = std::map<Index, NumberedEntry>;
  // A log write that was submitted but has not reached the disk.
  struct PendingWrite {
    LogId after = {};    // The entry that precedes `items`.
    bool reset = false;  // Whether the write discards the whole log first.
    Log items = {};
  };
  struct Node {
    LogId base = {};  // The entry that precedes `log`.
    raft::Configuration base_configuration = {};
    Log log = {};
    LogId disk_base = {};
    Log disk = {};
    std::deque<PendingWrite> pending_writes = {};
    std::uint64_t issued_writes = 0;  // The number of the current process's last write seen.
    Index applying = {};              // The applying index at the last comparison.
    Term leader_term = {};  // The last term in which this node appended a leader's first entry.
    bool lost = false;      // See AfterLoss().
  };

  Node& At(std::size_t node) { return nodes_[node - 1]; }
  bool IsLive(std::size_t node) const;
  LogId Last(const Node& node) const;
  bool Contains(const Node& node, LogId id) const;
  void Append(Node& node, Entry entry);
  void AppendSlice(Node& node, const LogSlice& slice);
  void Persist(Node& node, const PendingWrite& pending);
  Index Durable(std::size_t node);
  void TrackNewTerm(std::size_t node);
  void TrackAutoLeave(std::size_t node);
  void AppendConfiguration(std::size_t node, const Result<raft::Configuration>& next);
  // Returns the newest configuration in the log, or else the one at its base.
  raft::Configuration CurrentConfiguration(const Node& node) const;
  void TrackWrites(std::size_t node);
  void CompareMemory(std::size_t node);
  void CompareDisk(std::size_t node);
  void CompareMatches(std::size_t leader);
  void ReportViolation(std::size_t node, const std::string& what);

  raft::testing::TestCluster& cluster_;
  std::vector<Node> nodes_;
  std::uint64_t next_number_ = 1;
  std::string violation_;
};

}  // namespace rutile::sim
