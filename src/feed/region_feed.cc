#include "feed/region_feed.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "feed/errors.h"
#include "feed/read_ahead.h"
#include "feed/row_reader.h"

namespace rutile::feed {
namespace {

constexpr std::size_t kMaxPendingConfirmations = 8;
constexpr std::size_t kMaxVersionsPerAdvance = 4096;

// Returns why a registration for raw keys cannot go on with a history that begins at `since`.
std::optional<EndReason> CheckRawHistory(const Registration& registration, mvcc::Timestamp since) {
  if (registration.request().mode != Mode::kRawHistory) return std::nullopt;
  const bool has_history = since != mvcc::Timestamp();
  if (has_history && since <= registration.position()) return std::nullopt;
  if (!has_history && !registration.is_started()) {
    return Busy("the setting raw-history has not taken effect in this region yet");
  }
  return NoRawHistory(registration.position(), since);
}

}  // namespace

RegionFeed::RegionFeed(Context& context, const store::Region& region,
                       kv::ChangeTaps::Position start)
    : context_(context),
      region_(region.id),
      version_(start.version),
      first_index_(start.index),
      locks_(context, store::BoundsOf(region)),
      confirmed_at_(context.Now()) {}

RegionFeed::~RegionFeed() { context_.deps.taps.UnwatchRegion(region_); }

void RegionFeed::Add(std::shared_ptr<Registration> registration) {
  registrations_.push_back(std::move(registration));
  has_waiting_ = true;
}

void RegionFeed::OnConfirmed(const Confirmation& confirmation) {
  if (confirmation.version != version_) return;
  // The oldest are kept, so that a replica that always lags still reaches some.
  if (confirmations_.size() == kMaxPendingConfirmations) confirmations_.pop_back();
  confirmations_.push_back({confirmation, context_.Now()});
}

bool RegionFeed::IsHeldByLock() const {
  constexpr std::uint64_t kMinAgeMillis = 3000;
  return mvcc::PhysicalMillis(locks_.Bound()) + kMinAgeMillis <
         mvcc::PhysicalMillis(raw_resolved_ts_);
}

void RegionFeed::EndAll(const EndReason& reason) {
  for (const auto& registration : std::exchange(registrations_, {})) registration->End(reason);
}

void RegionFeed::DropEndedRegistrations() {
  std::erase_if(registrations_, [this](const std::shared_ptr<Registration>& registration) {
    if (registration->request().mode == Mode::kRawHistory && !context_.deps.keeps_raw_history()) {
      registration->End(NoRawHistory(registration->position(), {}));
    }
    return registration->has_ended();
  });
}

bool RegionFeed::Advance(Instant now) {
  DropEndedRegistrations();
  if (is_unused()) return false;
  // The applied index is read before the tap, which therefore has all commands up to it.
  Index applied;
  if (std::ranges::any_of(confirmations_, [](const auto& one) { return one.index != Index(); })) {
    const std::optional<store::LeaseState> state = context_.deps.store.GetLeaseState(region_);
    if (state && state->has_consistent_data) applied = state->applied;
  }
  const kv::TapState tap = context_.deps.taps.StateOf(region_);
  if (const auto failure = TapFailure(tap, context_.deps.store, region_)) {
    EndAll(*failure);
    return false;
  }
  Result<bool> has_more = false;
  if (tap == kv::TapState::kEmpty && step_ == nullptr && !has_waiting_ && !locks_.IsScanDue(now)) {
    if (const auto confirmed = TakeConfirmed(applied, now)) Resolve(*confirmed, now);
  } else {
    has_more = AdvanceToSnapshot(now);
    if (!has_more.ok()) EndAll(ReadFailed(region_, has_more.status()));
  }
  CheckProgress(now);
  return !is_unused() && (has_more.value() || !confirmations_.empty());
}

Result<bool> RegionFeed::AdvanceToSnapshot(Instant now) {
  if (step_ == nullptr) {
    RUTILE_ASSIGN_OR_RETURN(std::optional<Step> step, BeginStep(now));
    if (!step) return true;
    step_ = std::make_unique<Step>(*std::move(step));
  }
  RUTILE_RETURN_IF_ERROR(OfferRows(*step_));
  if (step_->next < step_->versions.size()) {
    confirmed_at_ = now;  // The leader is not to blame for the time that this takes.
    context_.load.has_backlog = true;
    return true;
  }
  context_.load.versions += step_->versions.size();
  return FinishStep(*std::exchange(step_, nullptr), now);
}

Result<std::optional<RegionFeed::Step>> RegionFeed::BeginStep(Instant now) {
  const Feeds::Deps& deps = context_.deps;
  RUTILE_ASSIGN_OR_RETURN(std::optional<ReplicaView> view,
                          ViewReplica(deps, region_, version_, first_index_));
  if (!view) return std::optional<Step>();
  std::vector<kv::TappedCommand> commands;
  const kv::TapState rest = deps.taps.Take(region_, view->applied, &commands);
  // The next Advance() ends the registrations.
  if (TapFailure(rest, deps.store, region_)) return std::optional<Step>();
  RUTILE_ASSIGN_OR_RETURN(const bool has_lost_locks, locks_.Update(*view->snapshot, commands));
  if (has_lost_locks) {
    // The transactions of those locks may have committed in other regions.
    for (const auto& registration : registrations_) registration->OnCommitsDestroyed();
  }

  Step step{.confirmed = TakeConfirmed(view->applied, now),
            .has_later_commands = rest == kv::TapState::kChanged};
  step.view = *std::move(view);
  for (kv::TappedCommand& command : commands) {
    step.deletes_range = step.deletes_range || command.deletes_range;
    std::ranges::move(command.versions, std::back_inserter(step.versions));
  }
  // Sorted keys are cheaper to read. A command may also name a key twice.
  std::ranges::sort(step.versions);
  step.versions.erase(std::ranges::unique(step.versions).begin(), step.versions.end());
  return std::optional(std::move(step));
}

// New versions are in the memtables, but their predecessors are as cold as any other key.
void RegionFeed::ReadAhead(Step& step, std::size_t end) {
  const std::size_t begin = std::max(step.read_ahead, step.next + 1);
  if (begin >= end || begin > step.next + kReadAheadVersions / 2) return;
  step.read_ahead = std::min(end, begin + kReadAheadVersions);
  feed::ReadAhead(context_, step.view.snapshot, region_,
                  std::span(step.versions).subspan(begin, step.read_ahead - begin),
                  /*wants_old_values=*/true);
}

Status RegionFeed::OfferRows(Step& step) {
  RowReader reader(*step.view.snapshot, region_, context_.deps.are_raw_keys_encoded);
  std::vector<std::pair<Row, std::vector<Registration*>>> rows;
  std::size_t bytes = 0;
  const std::size_t end = std::min(step.versions.size(), step.next + kMaxVersionsPerAdvance);
  for (; step.next < end && bytes < context_.step_bytes(); ++step.next) {
    const std::string& engine_key = step.versions[step.next];
    RUTILE_ASSIGN_OR_RETURN(const Version version, ParseVersion(engine_key));
    std::vector<Registration*> takers;
    bool wants_old_value = false;
    for (const auto& one : registrations_) {
      const Request& request = one->request();
      if (!one->is_started() || request.mode != version.mode) continue;
      if (!request.range.Contains(version.key)) continue;
      takers.push_back(one.get());
      wants_old_value = wants_old_value || request.wants_old_values;
    }
    if (takers.empty()) continue;
    if (wants_old_value) ReadAhead(step, end);
    RUTILE_ASSIGN_OR_RETURN(std::optional<Row> row, reader.Read(engine_key, wants_old_value));
    if (!row && step.deletes_range) {
      for (Registration* registration : takers) registration->OnCommitsDestroyed();
    }
    if (!row) continue;
    bytes += MemoryOf(*row) * takers.size();
    rows.emplace_back(*std::move(row), std::move(takers));
  }
  RUTILE_RETURN_IF_ERROR(CheckSafePoint());
  for (const auto& [row, takers] : rows) {
    for (Registration* registration : takers) {
      if (!registration->has_ended()) registration->Offer(row);
    }
  }
  return {};
}

Status RegionFeed::CheckSafePoint() {
  RUTILE_ASSIGN_OR_RETURN(const mvcc::Timestamp safe_point,
                          LatestSafePoint(context_.deps.engine, region_));
  for (const auto& registration : registrations_) {
    const mvcc::Timestamp position = registration->position();
    if (position < safe_point) registration->End(BelowSafePoint(position, safe_point));
  }
  return {};
}

Result<bool> RegionFeed::FinishStep(const Step& step, Instant now) {
  const engine::Snapshot& snapshot = *step.view.snapshot;
  RUTILE_ASSIGN_OR_RETURN(const kv::RegionMetadata metadata, ReadMetadata(snapshot, region_));
  RUTILE_ASSIGN_OR_RETURN(const kv::HistoryMetadata history,
                          kv::ReadHistoryMetadata(snapshot, region_));
  // A flashback commits without locks, at a timestamp above its start_ts.
  flashback_bound_ =
      metadata.flashback.in_progress() ? metadata.flashback.start_ts : mvcc::kMaxTimestamp;

  has_waiting_ = false;
  for (const auto& registration : registrations_) {
    if (auto reason = CheckRawHistory(*registration, history.raw_since)) {
      registration->End(*std::move(reason));
    }
    if (registration->state() == Registration::State::kWaiting) {
      // The state at the checkpoint is complete only once the checkpoint is resolved. A client
      // that reads the state itself would miss a bulk change below it that is still in the log.
      const Request& request = registration->request();
      const bool needs_state = request.initial_from || request.wants_bulk_changes;
      if (needs_state && step.confirmed.value_or(raw_resolved_ts_) < request.checkpoint) {
        has_waiting_ = true;
        continue;
      }
      registration->Start(step.view.snapshot);
    }
    if (!registration->has_ended()) registration->OfferBulkChanges(history.bulk_changes);
  }
  if (step.confirmed) Resolve(*step.confirmed, now);
  return has_waiting_ || step.has_later_commands;
}

std::optional<mvcc::Timestamp> RegionFeed::TakeConfirmed(Index applied, Instant now) {
  std::optional<mvcc::Timestamp> highest;
  std::erase_if(confirmations_, [&](const Confirmation& confirmation) {
    if (confirmation.index > applied) return false;
    highest = std::max(highest.value_or(confirmation.bound), confirmation.bound);
    return true;
  });
  if (highest) confirmed_at_ = now;
  return highest;
}

void RegionFeed::Resolve(mvcc::Timestamp confirmed, Instant now) {
  raw_resolved_ts_ = std::max(raw_resolved_ts_, confirmed);
  resolved_ts_ = std::max(resolved_ts_, std::min({confirmed, locks_.Bound(), flashback_bound_}));
  for (const auto& registration : registrations_) {
    const bool is_raw = registration->request().mode != Mode::kTransactional;
    if (registration->is_started())
      registration->Resolve(is_raw ? raw_resolved_ts_ : resolved_ts_, now);
  }
}

void RegionFeed::CheckProgress(Instant now) {
  store::RegionAccess& store = context_.deps.store;
  const bool is_orphaned = now - confirmed_at_ > context_.options.leader_timeout;
  if (is_orphaned || (!confirmations_.empty() && now - confirmations_.front().arrived_at >
                                                     context_.options.max_follower_lag)) {
    store::NotLeader error{.region = region_};
    const std::optional<store::LeaseState> state = store.GetLeaseState(region_);
    const store::Peer* leader = state ? state->region->FindPeer(state->leader) : nullptr;
    if (leader != nullptr && !state->is_leader) error.leader = *leader;
    // A confirmation also waits while the feed reads a burst of rows, which is no reason to move.
    if (is_orphaned || (leader != nullptr && state->applied < confirmations_.front().index)) {
      return EndAll(store::RegionError(error));
    }
  }
  // A follower may not learn the commit index until the next heartbeat, unless it asks.
  if (!confirmations_.empty() && now - catch_up_at_ >= context_.options.busy_interval) {
    catch_up_at_ = now;
    store.CatchUp(region_, [](const std::optional<store::RegionError>&) {});
  }
}

}  // namespace rutile::feed
