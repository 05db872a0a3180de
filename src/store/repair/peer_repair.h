#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/diagnostics/log.h"
#include "base/status.h"
#include "engine/kv_engine.h"
#include "env/env.h"
#include "store/apply/apply_backlog.h"
#include "store/repair/piece_message.h"

namespace rutile::store {

// What PeerRepair needs from its store. All of it is thread-safe.
struct PeerAccess {
  // Returns the other stores with a peer of the region, including learners.
  std::function<std::vector<StoreId>(RegionId)> stores_of = {};
  // Passes on the current view of the region's replica, unless it is missing or cannot apply.
  std::function<void(RegionId, UniqueFunction<void(AppliedView)>)> request_view = {};
  std::function<void(StoreId, const Datagram&)> send = {};
  std::function<bool()> has_check_records = {};  // See StoreOptions.
  std::uint64_t first_query = 0;                 // It differs from those of earlier processes.
};

// Repairs replicas in place with the readable parts of their peers, where no leader has an intact
// copy to rebuild them from, or the quorum cannot spare them.
//
// For a damaged range, it checks that the peers together can read all of it, so that the damage may
// be dropped. For a lost range, it fetches the records while the region goes on:
//
//   1. The engine begins to record the writes to the range, and apply reports its position.
//   2. Any peer that has applied at least as much sends the first piece, and its own position.
//   3. Once the replica has reached that, the engine takes the piece and repeats the writes on it.
//
// It works on one piece at a time. Methods run on `Deps::executor`.
class PeerRepair {
 public:
  // A range within the data of one replica.
  struct Need {
    RegionId region = {};
    engine::ColumnFamily family = engine::ColumnFamily::kDefault;
    std::string begin = {};
    std::string end = {};
    bool is_lost = false;  // Otherwise it is damaged.

    friend auto operator<=>(const Need&, const Need&) = default;
  };
  // The references outlive the executor's tasks.
  struct Deps {
    engine::KvEngine& engine;
    Executor& executor;  // May block on the engine.
    const Clock& clock;
    Logger& logger;
    const PeerAccess& peers;
    std::function<void()> on_progress;
    std::function<void(const Status&)> on_failure;
  };

  explicit PeerRepair(Deps deps) : deps_(std::move(deps)), next_query_(deps_.peers.first_query) {}

  // Replaces the list of ranges to work on. A region first gets some time for a rebuild.
  void SetNeeds(const std::set<Need>& needs);
  // Returns whether the peers have recently read all of a damaged range.
  bool IsCovered(const Need& need) const;

  void OnReply(StoreId from, PieceReply reply);

 private:
  struct Progress {
    std::string next = {};  // The keys before this one are done.
    Instant done_at = {};   // When `next` reached the end.
  };
  struct Attempt {
    Need need = {};
    PieceQuery query = {};
    Instant deadline = {};
    std::set<StoreId> awaited = {};        // The stores that may still have the piece.
    std::optional<PieceReply> piece = {};  // It waits for the replica to apply as much.
  };

  bool IsCurrent(std::uint64_t number) const {
    return attempt_ && attempt_->query.number == number;
  }
  void SchedulePoll();
  // Ends an attempt that has failed, continues one that waits for apply, or begins the next.
  void Poll();
  void BeginNext();
  void Begin(const Need& need, const Progress& progress);
  void Ask(Index min_applied);
  void RefillIfApplied();
  // Ends the attempt, whose piece is done, and begins the next.
  void Complete(std::string end);

  const Deps deps_;
  std::map<Need, Progress> needs_;
  std::map<RegionId, Instant> due_at_;
  std::optional<Attempt> attempt_;
  Need last_failed_;  // The needs take turns after it.
  std::uint64_t next_query_;
  bool is_poll_scheduled_ = false;
};

}  // namespace rutile::store
