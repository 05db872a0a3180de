#include "server/peers/peer_finder.h"

#include <algorithm>
#include <utility>

#include "base/mutex.h"

namespace rutile::server {
namespace {

constexpr Duration kFinderPollInterval = Milliseconds(250);
// Nodes send a heartbeat every second.
constexpr Duration kDisconnectedAfter = Seconds(3);
constexpr std::size_t kLiveNodesPerRound = 2;

bool IsDisconnected(const placement::StoreStatus& store) {
  return !store.heartbeat_age || *store.heartbeat_age > kDisconnectedAfter;
}

}  // namespace

// The responses that have arrived. The channels' callbacks add to it on their own thread.
struct PeerFinder::Inbox {
  Mutex mutex;
  std::vector<JoinResponse> responses GUARDED_BY(mutex);
};

PeerFinder::PeerFinder(Deps deps) : deps_(std::move(deps)), inbox_(std::make_shared<Inbox>()) {}

void PeerFinder::Start() {
  deps_.executor.PostAfter(kFinderPollInterval, [this] { Poll(); });
}

void PeerFinder::Poll() {
  std::vector<placement::StoreStatus> stores = deps_.placement.Stores();
  std::erase_if(stores, [&](const auto& store) { return store.info.id == deps_.placement.self(); });
  std::vector<JoinResponse> responses;
  {
    MutexLock lock(inbox_->mutex);
    responses.swap(inbox_->responses);
  }
  for (const JoinResponse& response : responses) HandleResponse(response, stores);
  if (is_removed_) return deps_.on_removed();
  for (const placement::StoreInfo& sender : deps_.placement.store_tracker().Reporters()) {
    if (deps_.placement.FindNode(sender.id)) continue;
    deps_.on_unlisted({.store = sender.id, .name = sender.name, .address = sender.address});
  }

  if (std::ranges::none_of(stores, IsDisconnected)) {
    backoff_.Reset();
    channels_.clear();
  } else if (deps_.clock.Now() >= next_round_) {
    StartRound(stores);
  }
  Start();
}

void PeerFinder::StartRound(const std::vector<placement::StoreStatus>& stores) {
  next_round_ = deps_.clock.Now() + backoff_.Next();
  asked_ = std::exchange(hints_, {});
  asked_.insert(deps_.seeds.begin(), deps_.seeds.end());
  std::vector<std::string> live;
  for (const placement::StoreStatus& store : stores) {
    if (IsDisconnected(store)) {
      asked_.insert(store.info.address);
    } else {
      live.push_back(store.info.address);
    }
  }
  for (const std::string& address : live) asked_.erase(address);
  for (std::size_t i = 0; i < std::min(kLiveNodesPerRound, live.size()); ++i) {
    asked_.insert(live[(rounds_ * kLiveNodesPerRound + i) % live.size()]);
  }
  ++rounds_;

  channels_.clear();
  const std::string query = deps_.query.SerializeAsString();
  for (const std::string& address : asked_) {
    channels_.push_back(deps_.connect(address));
    channels_.back()->Call("/rutile.Node/Join", query, backoff_.last(),
                           [inbox = inbox_](const Status& status, const std::string& bytes) {
                             JoinResponse response;
                             if (!status.ok() || !response.ParseFromString(bytes)) return;
                             MutexLock lock(inbox->mutex);
                             inbox->responses.push_back(std::move(response));
                           });
  }
}

void PeerFinder::HandleResponse(const JoinResponse& response,
                                const std::vector<placement::StoreStatus>& stores) {
  if (response.cluster_id() != deps_.query.cluster_id()) return;
  is_removed_ = is_removed_ || response.is_removed();
  for (const KnownNode& node : response.nodes()) {
    const auto known = std::ranges::find_if(
        stores, [&](const auto& store) { return store.info.id.value() == node.store_id(); });
    if (known == stores.end() || !IsDisconnected(*known) || known->info.address == node.address()) {
      continue;
    }
    if (node.store_id() == response.responder_store_id()) {
      RUTILE_LOG(deps_.logger, kInfo, "found a node at a new address", {"node", known->info.name},
                 {"old_address", known->info.address}, {"address", node.address()});
      deps_.placement.membership().LearnAddress(known->info.id, node.address());
    } else if (hints_.insert(node.address()).second && !asked_.contains(node.address())) {
      next_round_ = std::min(next_round_, deps_.clock.Now() + kMinBackoff);
    }
  }
}

}  // namespace rutile::server
