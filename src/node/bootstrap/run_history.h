#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "codec/fields.h"

namespace rutile::node {

// A point in the history of a data directory. A "run" is one start of the node on that directory.
struct RunMark {
  std::uint64_t run = 0;       // A random id of one start of the node.
  std::uint64_t sequence = 0;  // It increases across all runs. Zero means never opened.

  friend void Fields(auto& io, codec::Is<RunMark> auto& mark) {
    io(codec::Fixed(mark.run), mark.sequence);
  }
  friend bool operator==(const RunMark&, const RunMark&) = default;
};

// The recent runs of one data directory, each with the last sequence number that it reached.
//
// Other nodes remember the latest mark that a store has sent them. A directory whose history does
// not cover that mark is a copy that was taken earlier, and lacks what the store has acknowledged
// since. Not thread-safe.
class RunHistory {
 public:
  static constexpr std::size_t kMaxRuns = 16;

  // Returns a history that covers every mark from before the wall time `now_ms`. Sequence numbers
  // rise by about one a second, so the clock in milliseconds is ahead of all of them.
  static RunHistory CoveringAllBefore(std::uint64_t now_ms);

  bool empty() const { return runs_.empty(); }
  // REQUIRES: !empty().
  const RunMark& latest() const { return runs_.back(); }
  // Returns whether this directory has passed through `mark`, or cannot tell any more.
  bool Covers(const RunMark& mark) const;

  void BeginRun(std::uint64_t run);
  // REQUIRES: !empty().
  void Advance() { ++runs_.back().sequence; }

  friend void Fields(auto& io, codec::Is<RunHistory> auto& history) {
    io(history.floor_, history.runs_);
  }
  friend bool operator==(const RunHistory&, const RunHistory&) = default;

 private:
  std::vector<RunMark> runs_;  // Oldest first.
  std::uint64_t floor_ = 1;    // Runs with lower sequence numbers are not recorded.
};

}  // namespace rutile::node
