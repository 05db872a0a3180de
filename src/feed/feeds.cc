#include "feed/feeds.h"

#include <fmt/core.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "base/mutex.h"
#include "feed/consumer.h"
#include "feed/context.h"
#include "feed/leader_check.h"
#include "feed/watched_regions.h"

namespace rutile::feed {
namespace {

constexpr Duration kExpediteFor = Milliseconds(250);
// A round is followed by a pause of this much for each region, which bounds the CPU time of rounds.
constexpr Duration kPausePerRegion = std::chrono::microseconds(8);
// The pause also grows with the write rate. A busy node thus pays less often for the fixed costs of
// a round, which are a timestamp, the leader checks, and a snapshot of each region.
constexpr Duration kPausePerVersion = std::chrono::microseconds(250);
constexpr Duration kMaxPauseForVersions = Milliseconds(30);

Duration PauseFor(const Context::Load& load) {
  if (load.has_backlog) return {};
  return std::min(kMaxPauseForVersions,
                  kPausePerVersion * static_cast<std::int64_t>(load.versions));
}

}  // namespace

// Schedules the work of the feeds, and enforces the limits on consumers.
//
// A round gets one timestamp from the TSO, has leaders confirm it, and advances the regions. It
// covers the regions that have changed and those of expedited consumers, and once in each idle
// interval all regions. No timer runs while there is no consumer.
class Feeds::Impl : public std::enable_shared_from_this<Impl> {
 public:
  Impl(const Options& options, Deps deps)
      : context_{.options = options, .deps = std::move(deps)},
        watched_(context_, [this] { EnforceMemoryLimit(); }),
        statistics_{.memory_limit_bytes = options.memory_bytes} {}

  void Start() {
    leaders_ = std::make_shared<LeaderCheck>(
        context_.deps, [this](const std::vector<Confirmation>& all) { OnConfirmed(all); });
    context_.deps.store.Watch(leaders_);
    context_.deps.taps.SetListener([weak = weak_from_this()] {
      if (const auto self = weak.lock()) self->Post([](Impl& impl) { impl.RequestRound(); });
    });
  }

  // These three may be called on any thread. Post() runs `work` and then sends what it has queued.
  ConsumerId NewConsumerId() { return ConsumerId(++last_consumer_); }
  template <class Work>
  void Post(Work work) {
    context_.deps.executor.Post(AsTask(std::move(work)));
  }
  Statistics GetStatistics() const {
    const MutexLock lock(mutex_);
    return statistics_;
  }

  // NOLINTNEXTLINE(performance-unnecessary-value-param): try_emplace() moves them.
  void Connect(ConsumerId id, std::string name, std::shared_ptr<Sink> sink) {
    consumers_.try_emplace(id, context_, id, std::move(name), std::move(sink));
    if (!std::exchange(is_ticking_, true)) ScheduleTick();
  }
  void Close(ConsumerId id) { consumers_.erase(id); }
  Consumer* Find(ConsumerId id) {
    const auto consumer = consumers_.find(id);
    return consumer == consumers_.end() ? nullptr : &consumer->second;
  }
  void Register(ConsumerId id, Request request);
  void Expedite(ConsumerId id) {
    expedited_until_[id] = context_.Now() + kExpediteFor;
    RequestRound();
  }

 private:
  template <class Work>
  Task AsTask(Work work) {
    return [weak = weak_from_this(), work = std::move(work)]() mutable {
      const std::shared_ptr<Impl> self = weak.lock();
      if (self == nullptr) return;
      work(*self);
      self->RunConsumers();
    };
  }

  void RequestRound();
  void BeginRound();
  std::vector<RegionId> SelectRegions();
  void FinishRound(const std::vector<RegionId>& regions, const Result<mvcc::Timestamp>& timestamp);
  void OnConfirmed(const std::vector<Confirmation>& confirmations);
  void RunConsumers();
  void ScheduleTick();
  void Tick();
  void EnforceMemoryLimit();
  void Disconnect(ConsumerId id, const std::string& why);
  void PublishStatistics();

  Context context_;
  WatchedRegions watched_;
  std::map<ConsumerId, Consumer> consumers_;
  std::shared_ptr<LeaderCheck> leaders_;
  std::map<ConsumerId, Instant> expedited_until_;
  bool is_ticking_ = false;
  bool is_run_posted_ = false;
  bool is_round_active_ = false;     // A round is scheduled or waits for its timestamp.
  bool is_round_requested_ = false;  // Another one must follow it.
  bool is_full_round_due_ = false;
  Instant next_round_at_;
  // The latest timestamp from the TSO, and when it arrived.
  mvcc::Timestamp last_timestamp_;
  Instant last_timestamp_at_;
  Duration tso_silence_ = {};  // The ticks have seen no timestamp for this long.
  std::atomic<std::uint64_t> last_consumer_ = 0;

  mutable Mutex mutex_;
  Statistics statistics_ GUARDED_BY(mutex_);
};

void Feeds::Impl::Register(ConsumerId id, Request request) {
  Consumer* consumer = Find(id);
  if (consumer == nullptr) return;
  if (const auto state = context_.deps.store.GetLeaseState(request.id.region)) {
    request.range = request.range.Intersect({state->region->start_key, state->region->end_key});
  }
  if (const auto registration = consumer->Register(std::move(request))) {
    watched_.Attach(registration);
    RequestRound();
  }
}

void Feeds::Impl::RequestRound() {
  is_round_requested_ = true;
  if (std::exchange(is_round_active_, true)) return;
  context_.deps.executor.PostAfter(std::max(Duration(), next_round_at_ - context_.Now()),
                                   AsTask([](Impl& impl) { impl.BeginRound(); }));
}

void Feeds::Impl::BeginRound() {
  is_round_requested_ = false;
  std::vector<RegionId> regions = SelectRegions();
  next_round_at_ = context_.Now() + context_.options.busy_interval +
                   kPausePerRegion * static_cast<std::int64_t>(regions.size()) +
                   PauseFor(std::exchange(context_.load, {}));
  if (regions.empty()) return FinishRound({}, last_timestamp_);
  context_.deps.timestamps([weak = weak_from_this(), regions = std::move(regions)](
                               Result<mvcc::Timestamp> timestamp) mutable {
    const std::shared_ptr<Impl> self = weak.lock();
    if (self == nullptr) return;
    self->Post([regions = std::move(regions), timestamp = std::move(timestamp)](Impl& impl) {
      impl.FinishRound(regions, timestamp);
    });
  });
}

std::vector<RegionId> Feeds::Impl::SelectRegions() {
  std::vector<RegionId> regions = watched_.TakeChanged();
  std::erase_if(expedited_until_, [this, now = context_.Now()](const auto& entry) {
    return entry.second <= now || !consumers_.contains(entry.first);
  });
  if (std::exchange(is_full_round_due_, false)) return watched_.ListAll();
  for (const auto& [id, until] : expedited_until_) consumers_.at(id).ListRegions(&regions);
  std::ranges::sort(regions);
  regions.erase(std::ranges::unique(regions).begin(), regions.end());
  return regions;
}

void Feeds::Impl::FinishRound(const std::vector<RegionId>& regions,
                              const Result<mvcc::Timestamp>& timestamp) {
  if (timestamp.ok() && !regions.empty()) {
    last_timestamp_ = timestamp.value();
    last_timestamp_at_ = context_.Now();
    tso_silence_ = {};
    watched_.OnConfirmed(leaders_->Check(timestamp.value(), regions));
  }
  watched_.Advance(regions);
  is_round_active_ = false;
  if (is_round_requested_ || watched_.has_unfinished() || !expedited_until_.empty()) RequestRound();
}

void Feeds::Impl::OnConfirmed(const std::vector<Confirmation>& confirmations) {
  watched_.OnConfirmed(confirmations);
  std::vector<RegionId> regions;
  regions.reserve(confirmations.size());
  for (const Confirmation& confirmation : confirmations) regions.push_back(confirmation.region);
  watched_.Advance(regions);
  if (watched_.has_unfinished()) RequestRound();
  RunConsumers();
}

void Feeds::Impl::RunConsumers() {
  std::set<ConsumerId> unfinished;
  std::optional<Instant> next_run;
  for (const ConsumerId id : std::exchange(context_.runnable, {})) {
    Consumer* consumer = Find(id);
    if (const auto resume_at = consumer != nullptr ? consumer->Run() : std::nullopt) {
      unfinished.insert(id);
      next_run = std::min(*resume_at, next_run.value_or(*resume_at));
    }
    EnforceMemoryLimit();
  }
  // A consumer only makes itself runnable when it runs, and it has then sent what it could.
  context_.runnable = std::move(unfinished);
  if (!next_run || std::exchange(is_run_posted_, true)) return;
  context_.deps.executor.PostAfter(std::max(Duration(), *next_run - context_.Now()),
                                   AsTask([](Impl& impl) { impl.is_run_posted_ = false; }));
}

void Feeds::Impl::ScheduleTick() {
  context_.deps.executor.PostAfter(context_.options.idle_interval,
                                   AsTask([](Impl& impl) { impl.Tick(); }));
}

void Feeds::Impl::Tick() {
  // Without the TSO, leaders confirm the last timestamp again, which keeps the registrations alive.
  if (watched_.size() == 0) tso_silence_ = {};
  if (tso_silence_ > Duration() && tso_silence_ < context_.options.tso_timeout) {
    watched_.OnConfirmed(leaders_->Check(last_timestamp_, watched_.ListAll()));
  }
  tso_silence_ += context_.options.idle_interval;
  // If the previous full round has not begun, the TSO does not answer. Rows flow nevertheless.
  if (std::exchange(is_full_round_due_, true)) {
    watched_.TakeChanged();
    watched_.Advance(watched_.ListAll());
  }
  RequestRound();
  watched_.CheckLiveFeeds();

  std::vector<ConsumerId> stalled;
  for (auto& [id, consumer] : consumers_) {
    const std::optional<Instant> since = consumer.outbox().sending_since();
    if (since && context_.Now() - *since > context_.options.stall_timeout) stalled.push_back(id);
  }
  for (const ConsumerId id : stalled) {
    const auto timeout = std::chrono::ceil<std::chrono::seconds>(context_.options.stall_timeout);
    Disconnect(id, fmt::format("it has not read its events for {} s", timeout.count()));
  }
  PublishStatistics();
  is_ticking_ = !consumers_.empty() || watched_.size() > 0;
  if (is_ticking_) ScheduleTick();
}

void Feeds::Impl::EnforceMemoryLimit() {
  // A scan queues one row while another is being sent. If they did not fit, no consumer could ever
  // get past them.
  const std::size_t limit =
      std::max(context_.options.memory_bytes, 3 * context_.largest_event_bytes);
  while (context_.queued_bytes > 0 && context_.queued_bytes + context_.lock_bytes > limit) {
    const auto largest = std::ranges::max_element(
        consumers_, {}, [](auto& entry) { return entry.second.outbox().bytes(); });
    if (largest->second.EndBusiestRegistrations()) continue;
    Disconnect(largest->first,
               fmt::format("{} bytes of events wait for it, and the node's limit for all change "
                           "feeds is {} bytes",
                           largest->second.outbox().bytes(), limit));
  }
}

void Feeds::Impl::Disconnect(ConsumerId id, const std::string& why) {
  Consumer& consumer = consumers_.at(id);
  RUTILE_LOG(context_.deps.logger, kWarn, "disconnected a slow change feed consumer",
             {"consumer", consumer.name()}, {"reason", why});
  consumer.Disconnect(Status(Code::kResourceExhausted,
                             fmt::format("the change feed consumer is too slow: {}; register again "
                                         "from the last resolved timestamp",
                                         why)));
  ++context_.totals.disconnects;
  consumers_.erase(id);
}

void Feeds::Impl::PublishStatistics() {
  Statistics statistics = context_.totals;
  statistics.regions = watched_.size();
  statistics.locked_ranges = watched_.ListLockedRanges();
  statistics.memory_bytes =
      context_.queued_bytes + context_.lock_bytes + context_.deps.taps.memory_bytes();
  statistics.memory_limit_bytes = context_.options.memory_bytes;
  for (auto& [id, consumer] : consumers_) {
    Statistics::Consumer& summary = statistics.consumers.emplace_back(consumer.Summarize());
    if (summary.resolved_ts == mvcc::Timestamp() || last_timestamp_ == mvcc::Timestamp()) continue;
    const auto behind = static_cast<std::int64_t>(mvcc::PhysicalMillis(last_timestamp_)) -
                        static_cast<std::int64_t>(mvcc::PhysicalMillis(summary.resolved_ts));
    summary.lag =
        std::max(Duration(), Milliseconds(behind) + (context_.Now() - last_timestamp_at_));
  }
  const MutexLock lock(mutex_);
  statistics_ = std::move(statistics);
}

Feeds::Feeds(const Options& options, Deps deps)
    : impl_(std::make_shared<Impl>(options, std::move(deps))) {
  impl_->Start();
}

Feeds::~Feeds() = default;

ConsumerId Feeds::Connect(std::string name, std::shared_ptr<Sink> sink) {
  const ConsumerId id = impl_->NewConsumerId();
  impl_->Post([id, name = std::move(name), sink = std::move(sink)](Impl& impl) mutable {
    impl.Connect(id, std::move(name), std::move(sink));
  });
  return id;
}

void Feeds::Close(ConsumerId consumer) {
  impl_->Post([consumer](Impl& impl) { impl.Close(consumer); });
}

void Feeds::Register(ConsumerId consumer, Request request) {
  impl_->Post([consumer, request = std::move(request)](Impl& impl) mutable {
    impl.Register(consumer, std::move(request));
  });
}

void Feeds::Deregister(ConsumerId consumer, RegistrationId id) {
  impl_->Post([consumer, id](Impl& impl) {
    if (Consumer* found = impl.Find(consumer)) found->Deregister(id);
  });
}

void Feeds::Expedite(ConsumerId consumer) {
  impl_->Post([consumer](Impl& impl) { impl.Expedite(consumer); });
}

void Feeds::OnDrained(ConsumerId consumer) {
  impl_->Post([consumer](Impl& impl) {
    if (Consumer* found = impl.Find(consumer)) found->outbox().OnDrained();
  });
}

Statistics Feeds::GetStatistics() const { return impl_->GetStatistics(); }

}  // namespace rutile::feed
