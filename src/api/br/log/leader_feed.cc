#include "api/br/log/leader_feed.h"

#include <algorithm>
#include <variant>

#include "codec/memcomparable.h"

namespace rutile::br {

std::optional<KeyRange> TransactionalKeysOf(const store::Region& region) {
  KeyRange keys{.lower = codec::MemcomparableLowerBound(region.start_key),
                .upper = codec::MemcomparableLowerBound(region.end_key)};
  if (keys.empty() || keys.upper.empty() != region.end_key.empty()) return std::nullopt;
  return keys;
}

class LeaderFeed::Sink final : public feed::Sink {
 public:
  explicit Sink(LeaderFeed& owner)
      : owner_(owner.weak_from_this()), executor_(owner.deps_.executor) {}

  void Deliver(std::vector<feed::Event> events) override {
    executor_.Post([weak = owner_, events = std::move(events)] {
      if (const auto owner = weak.lock()) owner->OnEvents(events);
    });
  }
  void Disconnect(std::vector<feed::Event> events, Status /*reason*/) override {
    executor_.Post([weak = owner_, events = std::move(events)] {
      if (const auto owner = weak.lock()) owner->OnDisconnected(events);
    });
  }

 private:
  const std::weak_ptr<LeaderFeed> owner_;
  Executor& executor_;
};

void LeaderFeed::Close() {
  if (consumer_) deps_.feeds.Close(*std::exchange(consumer_, std::nullopt));
}

Status LeaderFeed::Update(mvcc::Timestamp global_checkpoint) {
  // A registration may also be below the safe point because the checkpoint has advanced since.
  if (refusal_ && (refusal_->reason != feed::Refused::Reason::kBelowSafePoint ||
                   refusal_->earliest > global_checkpoint)) {
    return Status(Code::kOutOfRange, refusal_->message);
  }
  const std::uint64_t changes = deps_.store.changes();
  if (awaits_resume_ || std::exchange(updated_at_, changes) == changes) return {};
  if (!consumer_) consumer_ = deps_.feeds.Connect("br log", std::make_shared<Sink>(*this));
  ++last_request_;
  std::map<RegionId, Entry> former = std::exchange(entries_, {});
  // TiDB needs checkpoints for the neighbors of the task's ranges too, so no region is left out.
  for (const store::LeaseState& leader : deps_.store.ListLeaderLeaseStates()) {
    const store::Region& region = *leader.region;
    Entry& entry = entries_[region.id];
    const auto known = former.find(region.id);
    if (known != former.end() &&
        known->second.progress.region->epoch.version == region.epoch.version) {
      entry = former.extract(known).mapped();
    }
    if (entry.request != 0) continue;
    entry = {.progress = {leader.region, std::max(entry.progress.ts, global_checkpoint)},
             .request = last_request_};
    deps_.feeds.Register(*consumer_, {.id = {entry.request, region.id},
                                      .version = region.epoch.version,
                                      .range = {region.start_key, region.end_key},
                                      .checkpoint = entry.progress.ts,
                                      .wants_old_values = false});
  }
  for (const auto& [region, entry] : former) {
    deps_.feeds.Deregister(*consumer_, {entry.request, region});
  }
  return {};
}

void LeaderFeed::Resume() {
  if (std::exchange(awaits_resume_, false) && consumer_) deps_.feeds.OnDrained(*consumer_);
}

std::vector<RegionProgress> LeaderFeed::Progress() const {
  std::vector<RegionProgress> progress;
  progress.reserve(entries_.size());
  for (const auto& [region, entry] : entries_) progress.push_back(entry.progress);
  return progress;
}

LeaderFeed::Entry* LeaderFeed::Find(feed::RegistrationId id) {
  const auto found = entries_.find(id.region);
  return found != entries_.end() && found->second.request == id.request ? &found->second : nullptr;
}

void LeaderFeed::OnEvents(const std::vector<feed::Event>& events) {
  bool wants_more = true;
  for (const feed::Event& event : events) {
    if (const auto* rows = std::get_if<feed::Rows>(&event)) {
      wants_more = deps_.on_rows(*rows);
    } else if (const auto* ended = std::get_if<feed::Ended>(&event)) {
      OnEnded(*ended);
    } else if (const auto* resolved = std::get_if<feed::Resolved>(&event)) {
      for (const RegionId region : resolved->regions) {
        if (Entry* entry = Find({resolved->request, region})) entry->progress.ts = resolved->ts;
      }
    }
  }
  awaits_resume_ = true;
  if (wants_more) Resume();
}

void LeaderFeed::OnEnded(const feed::Ended& ended) {
  Entry* const entry = Find(ended.id);
  if (entry != nullptr) entry->request = 0;
  updated_at_.reset();
  const auto* refusal = std::get_if<feed::Refused>(&ended.reason);
  constexpr auto kLateCommit = feed::Refused::Reason::kLateCommit;
  if (refusal == nullptr || (refusal_ && refusal_->reason == kLateCommit)) return;
  const std::optional<KeyRange> keys =
      entry != nullptr ? TransactionalKeysOf(*entry->progress.region) : KeyRange();
  const auto overlaps = [&](const KeyRange& one) { return keys && !one.Intersect(*keys).empty(); };
  if (refusal->reason != kLateCommit || std::ranges::any_of(deps_.ranges, overlaps)) {
    refusal_ = *refusal;
  }
}

void LeaderFeed::OnDisconnected(const std::vector<feed::Event>& last) {
  Close();
  for (const feed::Event& event : last) OnEnded(std::get<feed::Ended>(event));
  for (auto& [region, entry] : entries_) entry.request = 0;
  updated_at_.reset();
}

}  // namespace rutile::br
