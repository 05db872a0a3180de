#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "base/time.h"
#include "mvcc/types.h"
#include "placement/state.h"

namespace rutile::sim {

// Whether stores refuse old transactions only when clients have had time to see that they will:
// a region's safe point was the transactions' own for a while before (see GarbageCollector).
class NoticeJudge {
 public:
  // `notice`: what nodes wait by their clocks, which may go wrong by less than half. Zero: they do
  // not wait, and nothing is judged.
  explicit NoticeJudge(Duration notice) : notice_(notice) {}

  // What placement tells clients at a time, by any member. Times do not go back.
  void Hear(const placement::State& state, Duration now);
  // What is wrong with a region that has this safe point at that time, if anything is.
  std::optional<std::string> Judge(mvcc::Timestamp safe_point, Duration now) const;

 private:
  const Duration notice_;
  std::map<std::uint64_t, Duration> heard_;  // When each safe point was first told.
};

}  // namespace rutile::sim
