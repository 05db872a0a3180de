#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/random.h"
#include "raft/log_tail.h"

namespace rutile::raft::testing {

// A reference model of LogTail for randomized testing.
//
// It keeps one plain map for the log in memory and one for the log on disk, and shares no logic
// with LogTail. Every appended entry gets a unique number. An entry that was truncated and then
// appended again with the same (index, term) therefore counts as a different entry.
//
// Each step applies one random operation to both the model and a real LogTail, and then compares
// all observable state. Not thread-safe.
class LogTailModel {
 public:
  explicit LogTailModel(std::uint64_t seed);

  // Runs one random operation. Returns the first mismatch, or an empty string if there is none.
  std::string Step();
  // Returns a description of the operation of the last Step().
  const std::string& last_operation() const { return operation_; }

 private:
  struct Item {
    Entry entry = {};
    std::uint64_t number = 0;  // Unique for each append, even of the same (index, term).
  };
  using Log = std::map<Index, Item>;

  // A write that the tail has issued, with the state of the model at that moment.
  struct ModelWrite {
    LogTail::Write write = {};
    Log entries = {};
    std::uint64_t last_number = 0;  // The number of the last entry of the log.
    Index commit = {};
  };

  void Put(const Entry& entry);
  void AppendAsFollower();
  void AppendAsLeader();
  void Commit();
  void TakeWrite();
  void Acknowledge();
  void DispatchToApply();
  void Apply();
  void Compact();
  void Evict();
  void Snapshot();
  void Restart();

  void Check(bool condition, const std::string& what);
  void CompareCursors();
  void CompareContent();
  void CompareRandomRead();
  void CompareMarks();

  LogId IdAt(Index index) const;
  Index Last() const;
  Index ExpectedDurable() const;
  std::uint64_t NumberAt(Index index) const;
  void WriteToDisk(const ModelWrite& model_write);
  Entry MakeEntry(LogId id) const;
  // Returns a random index in [low, high].
  Index RandomIndex(Index low, Index high);

  SeededRandom random_;
  LogTail tail_;
  std::string operation_ = {};
  std::string mismatch_ = {};

  Term term_ = Term(1);
  std::uint64_t next_number_ = 1;

  LogId base_ = {};
  Log log_ = {};  // The entries after base_, resident or not.
  // The numbers of the entries in log_, and of recently compacted entries.
  std::map<Index, std::uint64_t> numbers_ = {};
  Index resident_from_ = Index(1);
  Index committed_ = {};
  Index applying_ = {};
  Index applied_ = {};

  LogId disk_base_ = {};
  Log disk_ = {};
  Index disk_commit_ = {};
  std::map<Index, LogId> applied_ids_ = {};  // The possible applied positions after a crash.

  std::deque<ModelWrite> in_flight_ = {};
  // The newest completed writes, for repeated completions.
  std::deque<ModelWrite> acknowledged_ = {};
};

}  // namespace rutile::raft::testing
