#include "kv/consistency/check_pass.h"

#include <algorithm>
#include <utility>

namespace rutile::kv {
namespace {

using Answers = ComparisonPass::Answers;

bool IsVoter(const store::Peer& peer) { return peer.role != store::PeerRole::kLearner; }

// What most say, and how many voters know it of themselves.
struct Usual {
  DataHash found = {};
  std::size_t witnesses = 0;
};

Usual UsualOf(const store::Region& region, const Answers& answers) {
  Usual usual{.found = answers.begin()->second.found};
  for (const auto& [peer, answer] : answers) {
    const auto witnesses = std::count_if(region.peers.begin(), region.peers.end(),
                                         [&, &found = answer.found](const store::Peer& other) {
                                           const auto known = answers.find(other.id);
                                           return IsVoter(other) && known != answers.end() &&
                                                  known->second.found == found &&
                                                  !known->second.is_copy;
                                         });
    if (static_cast<std::size_t>(witnesses) <= usual.witnesses) continue;
    usual = {.found = answer.found, .witnesses = static_cast<std::size_t>(witnesses)};
  }
  return usual;
}

}  // namespace

ComparisonPass::Finding ComparisonPass::Add(const store::Region& region, Index at,
                                            const Answers& answers) {
  // Alone, nobody is like the others.
  if (answers.size() < 2) {
    suspected_.clear();
    return {};
  }
  if (next_ == DataPosition()) began_ = at;
  is_complete_ = is_complete_ && answers.size() == region.peers.size();
  const Usual usual = UsualOf(region, answers);
  std::vector<PeerId> odd;
  for (const auto& [peer, answer] : answers) {
    if (answer.found != usual.found) odd.push_back(peer);
  }
  const bool is_confirmed = odd == std::exchange(suspected_, odd);
  if (odd.empty()) return Advance(usual.found.next);
  if (!is_confirmed) return {};
  suspected_.clear();
  std::size_t voters = 0, silent = 0;
  for (const store::Peer& peer : region.peers) {
    if (!IsVoter(peer)) continue;
    ++voters;
    if (!answers.contains(peer.id)) ++silent;
  }
  const bool has_majority = usual.witnesses > voters / 2;
  // It is up to those who have not answered.
  if (!has_majority && usual.witnesses + silent > voters / 2) return {.differs = true};
  if (has_majority) odd_.insert(odd.begin(), odd.end());
  is_disputed_ = is_disputed_ || !has_majority;
  Finding finding = Advance(usual.found.next);
  finding.differs = true;
  return finding;
}

ComparisonPass::Finding ComparisonPass::Advance(const DataPosition& next) {
  next_ = next;
  if (next != DataPosition()) return {};
  Finding finding;
  if (odd_.size() == 1 && !is_disputed_) finding.odd = *odd_.begin();
  finding.is_disputed = is_disputed_ || odd_.size() > 1;
  if (odd_.empty() && !is_disputed_ && is_complete_) agreed_ = began_;
  odd_.clear();
  is_disputed_ = false;
  is_complete_ = true;
  return finding;
}

}  // namespace rutile::kv
