#pragma once

#include <deque>
#include <functional>
#include <map>
#include <optional>

#include "base/ids.h"
#include "base/key_range.h"
#include "base/mutex.h"
#include "base/time.h"
#include "placement/cluster/route_table.h"
#include "placement/state.h"
#include "store/region/region.h"

namespace rutile::schedule {

// Remembers the replica moves that are running or have ended recently. Every node keeps its own
// history, so a new placement leader has it too.
//
// It provides the age of a move, and finds the learners that placement has left behind: an operator
// step can arrive after its move was canceled, and a split during a move copies the learner into
// each child region. Learners that an administrator has added are permanent, so a learner without a
// move is not necessarily an orphan.
//
// Thread-safe.
class MoveHistory {
 public:
  // How long a move is remembered after it has ended.
  static constexpr Duration kRetention = Seconds(600);

  using FindRoute = std::function<std::optional<placement::Route>(RegionId)>;
  // Updates the history from `moves`, the moves that are in placement's state now.
  void Observe(const std::map<RegionId, placement::Move>& moves, const FindRoute& find_route,
               Instant now);

  // Returns for how long each running move has been observed.
  std::map<RegionId, Duration> Ages(Instant now) const;
  // Returns a learner of `region` that a move has created and that no move will promote.
  std::optional<PeerId> FindOrphan(const store::Region& region) const;

 private:
  struct Record {
    RegionId region = {};
    placement::Move move = {};
    std::optional<KeyRange> range = {};  // The region's keys when the move was first seen.
    Instant began = {};
    Instant ended = {};

    bool Created(const store::Region& in, const store::Peer& learner) const;
  };

  mutable Mutex mutex_;
  std::map<RegionId, Record> running_ GUARDED_BY(mutex_);
  std::deque<Record> ended_ GUARDED_BY(mutex_);  // The oldest is first.
};

}  // namespace rutile::schedule
