#include "feed/live_feed.h"

#include <string>
#include <vector>

#include "feed/errors.h"
#include "feed/replica_view.h"
#include "feed/row_reader.h"

namespace rutile::feed {

LiveFeed::LiveFeed(Context& context, std::shared_ptr<Registration> registration)
    : context_(context),
      registration_(std::move(registration)),
      tap_(context.deps.taps.WatchRange(registration_->request().range)),
      start_(context.deps.taps.PositionOf(region())),
      catch_up_(std::make_shared<std::atomic<CatchUp>>(CatchUp::kRunning)),
      covered_at_(context.Now()),
      led_at_(covered_at_) {
  // The initial state must have all writes that were acknowledged before the registration.
  context.deps.store.CatchUp(region(),
                             [state = catch_up_](const std::optional<store::RegionError>& error) {
                               *state = error ? CatchUp::kFailed : CatchUp::kDone;
                             });
}

bool LiveFeed::Advance() {
  if (registration_->state() == Registration::State::kWaiting) {
    const Status status = Start();
    if (!status.ok()) registration_->End(ReadFailed(region(), status));
  }
  if (!registration_->is_started()) return !has_ended();
  std::vector<kv::TappedRawCommand> commands;
  const kv::TapState state = context_.deps.taps.TakeRaw(tap_, &commands);
  for (const kv::TappedRawCommand& command : commands) {
    const Status status = Offer(command);
    if (status.ok()) continue;
    registration_->End(ReadFailed(region(), status));
    return false;
  }
  if (auto failure = TapFailure(state, context_.deps.store, region())) {
    registration_->End(*std::move(failure));
  }
  return false;
}

Status LiveFeed::Start() {
  const Feeds::Deps& deps = context_.deps;
  const std::uint64_t version = registration_->request().version;
  const CatchUp catch_up = *catch_up_;
  const std::optional<kv::ChangeTaps::Position> current = deps.taps.PositionOf(region());
  if (!start_ || !current || start_->version != version || current->version != version) {
    registration_->End(RegionChanged(deps.store, region()));
  } else if (catch_up == CatchUp::kFailed) {
    registration_->End(store::RegionError(store::NotLeader{.region = region()}));
  } else if (catch_up == CatchUp::kDone) {
    RUTILE_ASSIGN_OR_RETURN(const std::optional<ReplicaView> view,
                            ViewReplica(deps, region(), version, start_->index));
    if (!view) return {};
    scanned_ = view->applied;
    registration_->Start(view->snapshot);
  }
  return {};
}

Status LiveFeed::Offer(const kv::TappedRawCommand& command) {
  if (command.region == region() && command.index <= scanned_) return {};
  for (const KeyRange& range : command.deleted) {
    registration_->OfferLiveBulkChange(kv::BulkChange::Kind::kDeleteRange, range);
  }
  for (const KeyRange& range : command.imported) {
    registration_->OfferLiveBulkChange(kv::BulkChange::Kind::kImport, range);
  }
  for (const kv::RawKeyChange& one : command.changes) {
    RUTILE_ASSIGN_OR_RETURN(const Row row,
                            RawRow(one.key, one.change, context_.deps.are_raw_keys_encoded));
    registration_->Offer(row);
  }
  return {};
}

void LiveFeed::CheckReplicas(Instant now) {
  KeyRange rest = registration_->request().range;
  bool is_led = registration_->is_started();
  while (!rest.empty()) {
    const std::optional<store::LeaseState> state = context_.deps.store.SeekRegion(rest.lower);
    if (!state || state->is_retired || !state->region->Contains(rest.lower)) {
      // A split or a merge hides a replica for a moment.
      if (now - covered_at_ <= 2 * context_.options.idle_interval) return;
      return registration_->End(store::RegionError(store::RegionNotFound{region()}));
    }
    is_led = is_led && state->leader != PeerId();
    if (state->region->end_key.empty()) break;
    rest.lower = state->region->end_key;
  }
  covered_at_ = now;
  if (is_led) led_at_ = now;
  if (now - led_at_ > context_.options.leader_timeout) {
    registration_->End(store::RegionError(store::NotLeader{.region = region()}));
  }
}

}  // namespace rutile::feed
