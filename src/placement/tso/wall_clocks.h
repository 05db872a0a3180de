#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>

#include "base/ids.h"
#include "base/time.h"

namespace rutile::placement {

// Compares the wall clocks of a cluster's nodes by what each says of its own, once a second.
//
// All are measured against a clock of this node that cannot jump. What takes long on its way seems
// to come from somebody who is behind, so of the last few messages the one that says most counts.
class WallClocks {
 public:
  // A clock further away from the others than this is off.
  static constexpr std::int64_t kToleratedMs = 1000;

  // The wall clock of `store` showed `wall_ms` in a message that has just come in.
  void Hear(StoreId store, std::uint64_t wall_ms, Instant now);
  // What most wall clocks show now; nothing if nobody was heard lately.
  std::optional<std::uint64_t> Common(Instant now) const;
  // By how many milliseconds the clock of `store` is ahead of the others (behind: negative), if it
  // is off: more than half of the others do not agree with it.
  std::optional<std::int64_t> OffBy(StoreId store, Instant now) const;

 private:
  struct Sample {
    Instant at = {};
    std::int64_t offset_ms = 0;  // Of the wall clock to `at`.
  };

  // Of those that were heard lately.
  std::map<StoreId, std::int64_t> Offsets(Instant now) const;

  std::map<StoreId, std::deque<Sample>> heard_;
};

}  // namespace rutile::placement
