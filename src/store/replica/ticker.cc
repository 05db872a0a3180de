#include "store/replica/ticker.h"

#include <algorithm>
#include <utility>

namespace rutile::store {
namespace {

// Most of those in the queue find that they have nothing to do, which is quick.
constexpr std::size_t kLooksForOneAdmitted = 8;

}  // namespace

void Ticker::Add(std::shared_ptr<Client> client) {
  awake_.push_back({.client = std::move(client)});
  Schedule();
}

void Ticker::RouseAll(std::deque<std::weak_ptr<Client>> clients) {
  executor_.Post([this, clients = std::move(clients)]() mutable {
    queue_.clear();
    for (std::weak_ptr<Client>& client : clients) queue_.push_back({.client = std::move(client)});
    Schedule();
  });
}

void Ticker::Schedule() {
  if (!std::exchange(is_scheduled_, true)) executor_.PostAfter(options_.tick, [this] { Run(); });
}

void Ticker::Run() {
  is_scheduled_ = false;
  if (awake_.empty() && queue_.empty()) return;
  Schedule();
  const bool is_crowded = !queue_.empty() || awake_.size() > options_.places;
  std::vector<Awake> due = std::exchange(awake_, {});
  awake_.reserve(due.size());
  std::size_t taken = 0;
  for (Awake& one : due) {
    if (!one.client->Tick()) continue;
    if (++one.ticks == options_.turn_ticks) {
      if (is_crowded && one.client->GiveWay()) {
        queue_.push_back({.client = one.client, .has_waited = true});
        continue;
      }
      one.ticks = 0;
      one.has_place = false;
    }
    if (one.has_place) ++taken;
    awake_.push_back(std::move(one));
  }
  Admit(std::min(options_.admitted_a_tick, options_.places - std::min(taken, options_.places)));
}

void Ticker::Admit(std::size_t most) {
  const std::size_t first = awake_.size();
  for (std::size_t looks = most * kLooksForOneAdmitted;
       looks > 0 && !queue_.empty() && awake_.size() < first + most; --looks) {
    const std::shared_ptr<Client> client = queue_.front().client.lock();
    const bool has_waited = queue_.front().has_waited;
    queue_.pop_front();
    if (client == nullptr) continue;
    if (!has_waited && client->LetsOthersFirst()) {
      queue_.push_back({.client = client, .has_waited = true});
    } else {
      client->Rouse();
    }
  }
  for (std::size_t i = first; i < awake_.size(); ++i) awake_[i].has_place = true;
}

}  // namespace rutile::store
