#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <utility>
#include <vector>

#include "base/ids.h"
#include "feed/feeds.h"
#include "store/region_access.h"

namespace rutile::feed {

// A leader's promise about its region at the epoch version `version`: each commit up to `bound` is
// applied or has a lock at log index `index`. If the leader is on this store, `index` is zero, and
// the promise holds for any snapshot that is taken later.
struct Confirmation {
  RegionId region = {};
  std::uint64_t version = 0;
  Index index = {};
  mvcc::Timestamp bound = {};
};

// Gets confirmations from the leaders of regions, and gives them for the regions that this store
// leads. It corresponds to TiKV's CheckLeader: one datagram covers many regions, and a leader with
// a lease answers without waking its group.
//
// A leader first raises max_ts to a fresh timestamp, so that async commit and 1PC choose higher
// ones from then on, and lowers the bound below the writes that are in flight. Then it checks that
// it still leads, which means that any later leader will start above that timestamp.
//
// Use it on the feed executor, where the handler runs, too.
class LeaderCheck final : public store::StoreWatcher,
                          public std::enable_shared_from_this<LeaderCheck> {
 public:
  static constexpr std::uint8_t kChannel = 9;
  using Handler = std::function<void(const std::vector<Confirmation>&)>;

  // `deps` outlives the object.
  LeaderCheck(const Feeds::Deps& deps, Handler handler)
      : deps_(deps), handler_(std::move(handler)) {}

  // Asks the leaders of `regions` to confirm `at`, which the TSO has issued. Returns the
  // confirmations that are available at once. Others go to the handler, or are lost.
  std::vector<Confirmation> Check(mvcc::Timestamp at, const std::vector<RegionId>& regions);

  // These implement Store::Watcher, and run on any thread.
  void OnRegionChanged(RegionId /*region*/) override {}
  void OnDatagram(StoreId from, const store::Datagram& datagram) override;

 private:
  class Admission;
  struct Replies;

  void Receive(StoreId from, std::string_view payload);
  // Adds the confirmation of a region that this store leads to `replies`, now or later.
  void Confirm(const store::LeaseState& state, const Admission& admission,
               const std::shared_ptr<Replies>& replies);
  // Runs on any thread when the leadership in `term` has been checked.
  void OnLeadershipChecked(Confirmation confirmation, Term term, Replies& replies);
  void Reply(StoreId to, const std::vector<Confirmation>& confirmations);

  const Feeds::Deps& deps_;
  const Handler handler_;
};

}  // namespace rutile::feed
