#include "server/peers/peer_finder.h"

#include <algorithm>
#include <utility>

#include "base/mutex.h"

namespace rutile::server {
namespace {

constexpr Duration kFinderPollInterval = Milliseconds(250);
constexpr Duration kMinFinderBackoff = Milliseconds(500);
constexpr Duration kMaxFinderBackoff = Seconds(8);
// Nodes report every second.
constexpr Duration kSilenceBeforeSearch = Seconds(3);
constexpr std::size_t kLiveNodesPerRound = 2;

bool IsMissing(const placement::StoreStatus& store) {
  return !store.silent_for || *store.silent_for > kSilenceBeforeSearch;
}

}  // namespace

// Callbacks of the channels fill it on their own thread.
struct PeerFinder::Inbox {
  Mutex mutex;
  std::vector<JoinResponse> answers GUARDED_BY(mutex);
};

PeerFinder::PeerFinder(Parts parts) : parts_(std::move(parts)), inbox_(std::make_shared<Inbox>()) {}

void PeerFinder::Start() {
  parts_.executor.PostAfter(kFinderPollInterval, [this] { Poll(); });
}

void PeerFinder::Poll() {
  std::vector<placement::StoreStatus> stores = parts_.placement.Stores();
  std::erase_if(stores,
                [&](const auto& store) { return store.info.id == parts_.placement.self(); });
  std::vector<JoinResponse> answers;
  {
    MutexLock lock(inbox_->mutex);
    answers.swap(inbox_->answers);
  }
  for (const JoinResponse& answer : answers) TakeAnswer(answer, stores);
  if (is_removed_) return parts_.on_removed();

  if (std::ranges::none_of(stores, IsMissing)) {
    backoff_ = {};
    channels_.clear();
  } else if (parts_.clock.Now() >= next_round_) {
    StartRound(stores);
  }
  Start();
}

void PeerFinder::StartRound(const std::vector<placement::StoreStatus>& stores) {
  backoff_ = std::clamp(2 * backoff_, kMinFinderBackoff, kMaxFinderBackoff);
  next_round_ = parts_.clock.Now() + backoff_;
  asked_ = std::exchange(hints_, {});
  asked_.insert(parts_.seeds.begin(), parts_.seeds.end());
  std::vector<std::string> live;
  for (const placement::StoreStatus& store : stores) {
    if (IsMissing(store)) {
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
  const std::string query = parts_.query.SerializeAsString();
  for (const std::string& address : asked_) {
    channels_.push_back(parts_.connect(address));
    channels_.back()->Call("/rutile.Node/Join", query, backoff_,
                           [inbox = inbox_](const Status& status, const std::string& bytes) {
                             JoinResponse answer;
                             if (!status.ok() || !answer.ParseFromString(bytes)) return;
                             MutexLock lock(inbox->mutex);
                             inbox->answers.push_back(std::move(answer));
                           });
  }
}

void PeerFinder::TakeAnswer(const JoinResponse& answer,
                            const std::vector<placement::StoreStatus>& stores) {
  if (answer.cluster_id() != parts_.query.cluster_id()) return;
  is_removed_ = is_removed_ || answer.is_removed();
  for (const KnownNode& node : answer.nodes()) {
    const auto known = std::ranges::find_if(
        stores, [&](const auto& store) { return store.info.id.value() == node.store_id(); });
    if (known == stores.end() || !IsMissing(*known) || known->info.address == node.address()) {
      continue;
    }
    if (node.store_id() == answer.responder_store_id()) {
      RUTILE_LOG(parts_.logger, kInfo, "found a node at a new address", {"node", known->info.name},
                 {"old_address", known->info.address}, {"address", node.address()});
      parts_.placement.membership().LearnAddress(known->info.id, node.address());
    } else if (hints_.insert(node.address()).second && !asked_.contains(node.address())) {
      next_round_ = std::min(next_round_, parts_.clock.Now() + kMinFinderBackoff);
    }
  }
}

}  // namespace rutile::server
