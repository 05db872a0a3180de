#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "feed/feeds.h"
#include "store/region_access.h"

namespace rutile::br {

// Says that all commits in the keys of `region` up to and including `ts` have been handled.
struct RegionProgress {
  std::shared_ptr<const store::Region> region = {};
  mvcc::Timestamp ts = {};
};

// Returns the user keys of transactions that the region can hold, if there are any.
std::optional<KeyRange> TransactionalKeysOf(const store::Region& region);

// Follows the commits of the regions that this store leads, as one consumer of its change feeds.
//
// A region that is new to it starts at the task's global checkpoint, so rows may be repeated. While
// the receiver takes no rows, they wait in the feeds' memory. If that runs out, the feeds drop them
// and end the registrations, which later resume with a scan.
//
// It is used only on its executor. Create it with std::make_shared.
class LeaderFeed : public std::enable_shared_from_this<LeaderFeed> {
 public:
  // What is referenced outlives the object.
  struct Deps {
    feed::Feeds& feeds;
    store::RegionAccess& store;
    Executor& executor;
    std::vector<KeyRange> ranges;  // Regions without any of these user keys may miss commits.
    // Takes rows, and returns whether it wants more. If not, they stop until Resume().
    std::function<bool(const feed::Rows&)> on_rows;
  };

  explicit LeaderFeed(Deps deps) : deps_(std::move(deps)) {}
  // Ends the registrations. The destructor does not, because it may run after the node's.
  void Close();

  // Adapts the registrations to the current leaders. Fails if commits above `global_checkpoint`
  // can no longer be read.
  Status Update(mvcc::Timestamp global_checkpoint);
  void Resume();
  // Returns how far the rows that it has passed on are complete.
  std::vector<RegionProgress> Progress() const;

 private:
  class Sink;
  struct Entry {
    RegionProgress progress = {};
    // It is zero unless the region is registered. Events of other requests are outdated.
    std::uint64_t request = 0;
  };

  void OnEvents(const std::vector<feed::Event>& events);
  void OnEnded(const feed::Ended& ended);
  void OnDisconnected(const std::vector<feed::Event>& last);
  Entry* Find(feed::RegistrationId id);

  const Deps deps_;
  std::optional<feed::ConsumerId> consumer_;
  std::map<RegionId, Entry> entries_;
  std::uint64_t last_request_ = 0;
  // Store::changes() when all led regions were registered, or nullopt if one has ended since.
  std::optional<std::uint64_t> updated_at_;
  std::optional<feed::Refused> refusal_;
  bool awaits_resume_ = false;
};

}  // namespace rutile::br
