#include "kv/consistency/check_pass.h"

#include <algorithm>
#include <utility>

namespace rutile::kv {
namespace {

using Replies = ConsistencyCheckPass::Replies;

bool IsVoter(const store::Peer& peer) { return peer.role != store::PeerRole::kLearner; }

// The hash with the most witnesses. A witness is a voter whose data is not a copy of another's.
struct MostCommon {
  DataHash found = {};
  std::size_t witnesses = 0;
};

MostCommon FindMostCommon(const store::Region& region, const Replies& replies) {
  MostCommon common{.found = replies.begin()->second.found};
  for (const auto& [peer, reply] : replies) {
    const auto witnesses = std::count_if(region.peers.begin(), region.peers.end(),
                                         [&, &found = reply.found](const store::Peer& other) {
                                           const auto known = replies.find(other.id);
                                           return IsVoter(other) && known != replies.end() &&
                                                  known->second.found == found &&
                                                  !known->second.is_copy;
                                         });
    if (static_cast<std::size_t>(witnesses) <= common.witnesses) continue;
    common = {.found = reply.found, .witnesses = static_cast<std::size_t>(witnesses)};
  }
  return common;
}

}  // namespace

ConsistencyCheckPass::Finding ConsistencyCheckPass::Add(const store::Region& region, Index at,
                                                        const Replies& replies) {
  // A single reply has nothing to be compared with.
  if (replies.size() < 2) {
    suspected_.clear();
    return {};
  }
  if (next_ == DataPosition()) began_ = at;
  is_complete_ = is_complete_ && replies.size() == region.peers.size();
  const MostCommon common = FindMostCommon(region, replies);
  std::vector<PeerId> divergent;
  for (const auto& [peer, reply] : replies) {
    if (reply.found != common.found) divergent.push_back(peer);
  }
  const bool is_confirmed = divergent == std::exchange(suspected_, divergent);
  if (divergent.empty()) return Advance(common.found.next);
  if (!is_confirmed) return {};
  suspected_.clear();
  std::size_t voters = 0, missing = 0;
  for (const store::Peer& peer : region.peers) {
    if (!IsVoter(peer)) continue;
    ++voters;
    if (!replies.contains(peer.id)) ++missing;
  }
  const bool has_majority = common.witnesses > voters / 2;
  // The voters that have not replied could still form a majority, so stay at this slice.
  if (!has_majority && common.witnesses + missing > voters / 2) {
    return {.differs = true, .awaits_voters = true};
  }
  if (has_majority) divergent_.insert(divergent.begin(), divergent.end());
  is_disputed_ = is_disputed_ || !has_majority;
  Finding finding = Advance(common.found.next);
  finding.differs = true;
  return finding;
}

ConsistencyCheckPass::Finding ConsistencyCheckPass::Advance(const DataPosition& next) {
  next_ = next;
  if (next != DataPosition()) return {};
  Finding finding;
  if (divergent_.size() == 1 && !is_disputed_) finding.divergent = *divergent_.begin();
  finding.is_disputed = is_disputed_ || divergent_.size() > 1;
  if (divergent_.empty() && !is_disputed_ && is_complete_) agreed_ = began_;
  divergent_.clear();
  is_disputed_ = false;
  is_complete_ = true;
  return finding;
}

}  // namespace rutile::kv
