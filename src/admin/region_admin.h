#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "admin/members.h"
#include "base/ids.h"
#include "base/status.h"
#include "base/time.h"
#include "proto/rutile/node.pb.h"

namespace rutile::admin {

// Changes the members, the leader or the range of one region. It finds the leader from the nodes'
// statuses, sends it the request, and polls until the change is visible.
//
// It keeps no persistent state. An interrupted change is visible in the region's membership, and
// another command can finish or undo it.
//
// Not thread-safe. All methods block.
class RegionAdmin {
 public:
  struct Options {
    // The total time, counted from the construction, to wait for a leader or for a peer to catch
    // up.
    Duration limit = {};
    // Whether a replica is discarded even if the region's replicas differ.
    bool is_forced = false;
    std::function<void(const std::string&)> on_progress = [](const std::string& /*line*/) {};
  };
  // A region as its leader sees it.
  struct View {
    std::string leader_address = {};
    PeerId leader = {};
    Term term = {};
    std::vector<node::ListedPeer> members = {};
    const node::ListedPeer* Find(PeerId peer) const;
  };

  RegionAdmin(Members members, RegionId region, Options options)
      : members_(std::move(members)), region_(region), options_(std::move(options)) {}

  // Each of these methods reports its progress and returns once the leader has applied the change.
  Status AddPeer(StoreId store, bool learner, PeerId* added);
  Status RemovePeer(PeerId peer);
  Status MovePeer(PeerId peer, StoreId to);
  // Replaces `peer` with a new replica on the same store. The old replica's data is not reused.
  Status RebuildPeer(PeerId peer);
  Status TransferLeader(PeerId peer);
  // Splits the region at `split_key`, which is encoded like a region boundary, or in half if it is
  // nullopt. Sets `*regions` to the resulting regions, in key order.
  Status Split(const std::optional<std::string>& split_key, std::vector<std::uint64_t>* regions);

  // Queries all nodes and returns the view of the leader with the highest term.
  Result<View> FetchView();
  // Like FetchView(), but fails unless the region has `peer`.
  Result<View> FetchViewWith(PeerId peer);

 private:
  using Steps = std::vector<MemberStep>;
  using Goal = std::function<bool(const View&)>;

  // Fails for region 1, whose members only placement chooses.
  Status CheckMembersMayChange() const;
  Status Remove(PeerId peer);
  // Waits until placement has replaced the removed `peer` of region 1. `before` is the view from
  // before the removal.
  Status AwaitPlacementPeer(const View& before, PeerId peer);
  Result<PeerId> AllocatePeerId();
  // Proposes `steps` until `reached` holds, the leader rejects them permanently, or time runs out.
  Status ChangeMembers(const Steps& steps, const Goal& reached);
  Status Promote(const Steps& steps, PeerId learner);
  template <class Response>
  Result<Response> CallLeader(const View& view, const char* method,
                              const transport::Message& request);
  // Like FetchView(), but retries while the region has no leader.
  Result<View> AwaitView();
  // Sleeps before a retry. Returns `why` instead if the deadline has passed or a retry cannot help.
  Status BackOff(const Status& why) const;

  const Members members_;
  job::Cluster& cluster_ = members_.cluster();
  const RegionId region_;
  const Options options_;
  const Instant deadline_ = cluster_.Now() + options_.limit;
  bool is_moving_ = false;  // MovePeer() is adding its learner.
  // Set by FetchView() when all nodes respond and none has the region, so retrying is useless.
  bool is_region_missing_ = false;
};

}  // namespace rutile::admin
