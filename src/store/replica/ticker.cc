#include "store/replica/ticker.h"

#include <algorithm>
#include <utility>

namespace rutile::store {
namespace {

// Most clients in the queue quickly find that they have nothing to do, so more are visited than may
// become active.
constexpr std::size_t kMaxVisitsPerWakeup = 8;
// A late tick wakes this many times fewer clients. It wakes some, because other work may keep the
// executor busy forever.
constexpr std::size_t kSlowdownWhenLate = 16;

}  // namespace

void Ticker::Add(std::shared_ptr<Client> client) {
  awake_.push_back({.client = std::move(client)});
  Schedule();
}

void Ticker::WakeAll(std::deque<std::weak_ptr<Client>> clients) {
  executor_.Post([this, clients = std::move(clients)]() mutable {
    queue_.clear();
    for (std::weak_ptr<Client>& client : clients) queue_.push_back({.client = std::move(client)});
    Schedule();
  });
}

void Ticker::Schedule() {
  if (due_) return;
  due_ = clock_.Now() + options_.tick;
  executor_.PostAfter(options_.tick, [this] { steps_.AfterBacklog([this] { Run(); }); });
}

void Ticker::Run() {
  const bool is_late = clock_.Now() - *due_ > options_.tick / 2;
  due_.reset();
  if (awake_.empty() && queue_.empty()) return;
  Schedule();
  const bool is_crowded = !queue_.empty() || awake_.size() > options_.max_active;
  std::vector<Awake> due = std::exchange(awake_, {});
  awake_.reserve(due.size());
  std::size_t used_slots = 0;
  for (Awake& entry : due) {
    if (!entry.client->Tick()) continue;
    if (++entry.ticks == options_.slice_ticks) {
      if (is_crowded && entry.client->TryYield()) {
        queue_.push_back({.client = entry.client, .was_deferred = true});
        continue;
      }
      entry.ticks = 0;
      entry.holds_slot = false;
    }
    // Waiting for hibernation after an election takes far longer than the election, and little CPU.
    if (entry.holds_slot && entry.lacked_leader) entry.holds_slot = entry.client->LacksLeader();
    if (entry.holds_slot) ++used_slots;
    awake_.push_back(std::move(entry));
  }
  std::size_t wakeups = options_.max_wakeups_per_tick;
  if (is_late) wakeups = std::max<std::size_t>(1, wakeups / kSlowdownWhenLate);
  Admit(std::min(wakeups, options_.max_active - std::min(used_slots, options_.max_active)));
}

void Ticker::Admit(std::size_t limit) {
  const std::size_t first = awake_.size();
  for (std::size_t visits = limit * kMaxVisitsPerWakeup;
       visits > 0 && !queue_.empty() && awake_.size() < first + limit; --visits) {
    const std::shared_ptr<Client> client = queue_.front().client.lock();
    const bool was_deferred = queue_.front().was_deferred;
    queue_.pop_front();
    if (client == nullptr) continue;
    if (!was_deferred && client->ShouldDefer()) {
      queue_.push_back({.client = client, .was_deferred = true});
    } else {
      client->Wake();
    }
  }
  for (std::size_t i = first; i < awake_.size(); ++i) {
    awake_[i].holds_slot = true;
    awake_[i].lacked_leader = awake_[i].client->LacksLeader();
  }
}

}  // namespace rutile::store
