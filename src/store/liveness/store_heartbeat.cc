#include "store/liveness/store_heartbeat.h"

#include <algorithm>
#include <cstddef>
#include <utility>

#include "base/check.h"
#include "base/diagnostics/probe.h"

namespace rutile::store {
namespace {

// Of one store, more than can have anything on its way.
constexpr std::size_t kFormerProcesses = 8;

}  // namespace

NodeBeat::NodeBeat(const Options& options, Parts parts, std::uint64_t incarnation)
    : options_(options),
      parts_(std::move(parts)),
      own_{.incarnation = incarnation},
      last_epoch_(incarnation >> 1),
      looked_at_(parts_.clock.Now()) {
  RUTILE_CHECK(!parts_.executors.empty());
  RUTILE_CHECK(options_.interval > Duration::zero() && options_.interval * 2 < options_.timeout);
}

void NodeBeat::Start() {
  parts_.executors.front()->Post([this] { Round(0); });
}

void NodeBeat::Stop() {
  MutexLock lock(mutex_);
  stopped_ = true;
}

void NodeBeat::Round(std::size_t position) {
  if (position < parts_.executors.size()) {
    parts_.executors[position]->Post([this, position] { Round(position + 1); });
    return;
  }
  Send();
  FindDead();
  parts_.executors.front()->PostAfter(options_.interval, [this] { Round(0); });
}

void NodeBeat::Send() {
  const bool may_support = !parts_.may_support || parts_.may_support();
  std::vector<std::pair<StoreId, Beat>> beats;
  {
    MutexLock lock(mutex_);
    if (stopped_) return;
    sent_at_[++own_.number % sent_at_.size()] = parts_.clock.Now();
    for (const StoreId store : greeted_) {
      Beat& beat = beats.emplace_back(store, own_).second;
      if (!may_support) continue;
      const Other& other = others_[store];
      beat.support = Support{.incarnation = other.heard.incarnation,
                             .number = other.state.live ? other.heard.number : 0,
                             .epoch = other.state.given};
    }
  }
  for (const auto& [store, beat] : beats) parts_.send(store, beat);
}

void NodeBeat::FindDead() {
  Duration next = options_.interval;  // Until somebody's time is up.
  bool tell = false;
  {
    MutexLock lock(mutex_);
    const Instant now = parts_.clock.Now();
    // Who did not listen cannot say who was silent.
    const bool slept = now - looked_at_ > options_.timeout / 2;
    const bool has_moved = std::exchange(looked_at_, now) < now;
    for (auto& [store, other] : others_) {
      if (slept) other.at = now;
      if (!other.state.live) continue;
      if (now - other.at < options_.timeout) {
        if (has_moved) next = std::min(next, other.at + options_.timeout - now);
        continue;
      }
      RUTILE_SOMETIMES(true, "store: another store is not heard any more");
      NoteChange(store, other, false);
    }
    tell = !changes_.empty();
  }
  if (tell) Tell();
  // On time, so that all who have heard the same last beat are free to vote at the same moment.
  if (next < options_.interval) {
    parts_.executors.front()->PostAfter(std::max(next, Milliseconds(1)), [this] { FindDead(); });
  }
}

void NodeBeat::NoteChange(StoreId store, Other& other, bool live) {
  other.state.live = live;
  if (!live) {
    other.state.died_at = changes() + 1;
    EndEpoch(other);
  }
  // The link first: who sees the new count finds what has changed.
  other.link.Set(other.state);
  change_count_.fetch_add(1, std::memory_order_release);
  changes_.emplace_back(store, live);
}

void NodeBeat::EndEpoch(Other& other) const {
  if (std::exchange(other.state.given, 0) == 0) return;
  other.state.owed_until = other.at + options_.timeout;
}

void NodeBeat::TakeSupport(Other& other, const std::optional<Support>& support) {
  const bool hears_us = support && support->incarnation == own_.incarnation &&
                        support->number != 0 && support->number <= own_.number;
  if (!hears_us) {
    // Its leaders could neither serve nor be asked to let their followers go.
    other.state.received = 0;
    return EndEpoch(other);
  }
  if (other.state.given == 0) other.state.given = ++last_epoch_;
  if (own_.number - support->number >= sent_at_.size()) return;
  other.state.received = support->epoch;
  other.state.confirmed = sent_at_[support->number % sent_at_.size()];
}

void NodeBeat::Tell() {
  parts_.executors.front()->Post([this] {
    std::vector<std::pair<StoreId, bool>> changes;
    {
      MutexLock lock(mutex_);
      changes.swap(changes_);
    }
    for (const auto& [store, live] : changes) parts_.on_change(store, live);
  });
}

void NodeBeat::Greet(StoreId store) {
  MutexLock lock(mutex_);
  greeted_.insert(store);
}

bool NodeBeat::Take(Other& other, const Beat& beat) {
  if (beat.number == 0) return false;
  const bool known = other.heard.number != 0;
  if (!known || beat.incarnation == other.heard.incarnation) {
    if (known && beat.number <= other.heard.number) return false;
    other.heard = beat;
    return true;
  }
  const auto former =
      std::find_if(other.former.begin(), other.former.end(),
                   [&](const Beat& before) { return before.incarnation == beat.incarnation; });
  if (former != other.former.end()) {
    RUTILE_SOMETIMES(true, "store: a beat of a process that is no more");
    if (beat.number <= former->number) return false;
    former->number = beat.number;
    if (other.state.live) return false;
    RUTILE_SOMETIMES(true, "store: a process is alive that was taken for a former one");
    other.former.erase(former);
  }
  other.former.push_back(std::exchange(other.heard, beat));
  if (other.former.size() > kFormerProcesses) other.former.erase(other.former.begin());
  return true;
}

void NodeBeat::OnBeat(StoreId from, const Beat& beat) {
  {
    MutexLock lock(mutex_);
    Other& other = others_[from];
    const Beat before = other.heard;
    if (!Take(other, beat)) return;
    // Who has nothing to do with it yet would leave it in the dark: a store without a replica,
    // which is to get its first one from there.
    greeted_.insert(from);
    const bool another = before.number != 0 &&
                         (beat.incarnation != before.incarnation || beat.trouble != before.trouble);
    const bool was_live = other.state.live;
    RUTILE_SOMETIMES(was_live && another,
                     "store: another store is another process, or has trouble");
    if (was_live && another) NoteChange(from, other, false);
    TakeSupport(other, beat.support);
    other.at = parts_.clock.Now();
    if (was_live && !another) return other.link.Set(other.state);
    NoteChange(from, other, true);
  }
  Tell();
}

void NodeBeat::NoteTrouble() {
  MutexLock lock(mutex_);
  ++own_.trouble;
}

void NodeBeat::Withdraw() {
  MutexLock lock(mutex_);
  for (auto& [store, other] : others_) {
    EndEpoch(other);
    other.link.Set(other.state);
  }
}

const NodeLink& NodeBeat::LinkTo(StoreId store) {
  MutexLock lock(mutex_);
  return others_[store].link;
}

bool NodeBeat::IsLive(StoreId store) const {
  MutexLock lock(mutex_);
  const auto found = others_.find(store);
  return found != others_.end() && found->second.state.live;
}

}  // namespace rutile::store
