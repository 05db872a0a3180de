#include "schedule/region/region_splitter.h"

#include <algorithm>
#include <map>
#include <optional>
#include <utility>
#include <variant>

#include "codec/memcomparable.h"
#include "kv/lock/lock_handover.h"
#include "kv/split_keys.h"

namespace rutile::schedule {
namespace {

constexpr Duration kPatience = Seconds(10);
constexpr Duration kPause = Milliseconds(50);
constexpr std::size_t kMostParts = 10;  // Of one split.
constexpr std::size_t kMeasuredInTurn = 200;
constexpr std::size_t kMostTurns = 60;

}  // namespace

void RegionSplitter::Start() {
  parts_.executor.PostAfter(options_.look_every, [this] { Look(); });
}

void RegionSplitter::Look() {
  Start();
  const std::vector<Size> before = std::exchange(sizes_, {});
  // Compactions change the size of a region that nobody writes to, so each has a turn now and then.
  const std::size_t turns = std::clamp<std::size_t>(before.size() / kMeasuredInTurn, 1, kMostTurns);
  ++looks_;
  std::map<RegionId, std::uint32_t> told;
  for (const store::GateState& gate : parts_.store.LedGates()) {
    const RegionId id = gate.region->id;
    const auto known = std::ranges::lower_bound(before, id, {}, &Size::region);
    const bool is_due = known == before.end() || known->region != id ||
                        known->applied != gate.applied || (sizes_.size() + looks_) % turns == 0;
    const std::uint32_t kib = is_due ? MeasureAndSplit(*gate.region) : known->kib;
    sizes_.push_back({.region = id, .applied = gate.applied, .kib = kib});
    if (is_due || kib >= 1024) told.emplace_hint(told.end(), id, kib);
  }
  parts_.placement.heartbeats().TellSizes(told);
}

std::uint32_t RegionSplitter::MeasureAndSplit(const store::Region& region) {
  const std::uint64_t bytes = kv::BytesOf(parts_.engine, region);
  const std::uint64_t usual = options_.region_bytes;
  if (usual > 0 && bytes >= usual + usual / 2) {
    Result<std::vector<std::string>> keys =
        kv::KeysToSplitAt(parts_.engine, region, usual, kMostParts);
    // Whoever reads damaged data says so.
    if (keys.ok() && !keys.value().empty()) {
      Split({.region = region.id, .epoch = region.epoch}, std::move(keys).value(),
            [](const store::SplitOutcome&) {});
    }
  }
  return static_cast<std::uint32_t>(std::min<std::uint64_t>((bytes + 1023) >> 10, UINT32_MAX));
}

void RegionSplitter::SplitNear(RegionId region, const std::string& key) {
  parts_.executor.Post([this, region, key] { SplitNearNow(region, key); });
}

void RegionSplitter::SplitNearNow(RegionId region, const std::string& key) {
  const std::optional<store::GateState> gate = parts_.store.Gate(region);
  if (options_.region_bytes == 0 || !gate || gate->region->peers.size() < 2) return;
  // Transactions may read keys before the engine has any.
  std::string_view rest = key;
  const bool is_encoded =
      codec::TakeMemcomparable(&rest) || kv::NeedsEncodedBorders(*parts_.engine.GetSnapshot());
  Split({.region = region, .epoch = gate->region->epoch}, {kv::AlignedBorder(key, is_encoded)},
        [](const store::SplitOutcome&) {});
}

void RegionSplitter::SplitInHalf(const store::RequestHeader& header, store::SplitDone done) {
  const std::optional<store::GateState> gate = parts_.store.Gate(header.region);
  if (!gate || !gate->is_leader) return Split(header, {}, std::move(done));
  const std::uint64_t half = kv::BytesOf(parts_.engine, *gate->region) / 2;
  Result<std::vector<std::string>> keys =
      kv::KeysToSplitAt(parts_.engine, *gate->region, std::max<std::uint64_t>(half, 1), 2);
  if (!keys.ok()) return done(keys.status());
  if (keys.value().empty()) {
    return done(Status(Code::kFailedPrecondition,
                       "region " + ToString(header.region) + " has too few keys to be split"));
  }
  Split(header, std::move(keys).value(), std::move(done));
}

void RegionSplitter::Split(const store::RequestHeader& header, std::vector<std::string> keys,
                           store::SplitDone done) {
  Try(std::make_shared<Errand>(Errand{.header = header,
                                      .keys = std::move(keys),
                                      .done = std::move(done),
                                      .until = parts_.clock.Now() + kPatience}));
}

void RegionSplitter::Try(ErrandPtr errand) {
  const store::RequestHeader& header = errand->header;
  const std::optional<store::GateState> gate = parts_.store.Gate(header.region);
  const bool may_be = gate && gate->is_leader &&
                      (!header.epoch || *header.epoch == gate->region->epoch) &&
                      PlanSplit(*gate->region, errand->keys, /*first_id=*/0).ok();
  if (!may_be) return Ask(errand);  // The store says why not.
  // A part would keep the learner, which nobody would promote.
  if (parts_.placement.View()->moves.contains(header.region)) {
    if (parts_.clock.Now() > errand->until) {
      return errand->done(Status(Code::kUnavailable, "region " + ToString(header.region) +
                                                         " cannot be split now: a replica of it is "
                                                         "being moved"));
    }
    parts_.executor.PostAfter(kPause, [this, errand] { Try(errand); });
    return;
  }
  const std::uint64_t ids = store::IdsForSplit(*gate->region, errand->keys.size());
  parts_.placement.version_raiser().ReachVersion(
      placement::cluster_version::kSplits,
      [this, errand = std::move(errand), ids](const Status& reached) {
        if (!reached.ok()) return errand->done(reached);
        const RegionId region = errand->header.region;
        kv::HandLocksOver(parts_.store, parts_.scheduler, parts_.executor, region,
                          [this, errand, ids] { GetIds(errand, ids); });
      });
}

void RegionSplitter::GetIds(ErrandPtr errand, std::uint64_t count) {
  if (errand->ids >= count) return Ask(errand);
  parts_.placement.NewIds(
      count, [this, errand = std::move(errand), count](const Result<std::uint64_t>& first) {
        if (!first.ok()) return errand->done(first.status());
        errand->first_id = first.value();
        errand->ids = count;
        Ask(errand);
      });
}

void RegionSplitter::Ask(const ErrandPtr& errand) {
  const std::optional<store::GateState> gate = parts_.store.Gate(errand->header.region);
  store::SplitRequest request{
      .keys = errand->keys, .first_id = errand->first_id, .ids = errand->ids};
  request.done = [this, errand, term = gate ? gate->term : Term()](store::SplitOutcome outcome) {
    parts_.scheduler.memory_locks().Reopen(errand->header.region, term);
    const auto* parts = std::get_if<std::vector<store::Region>>(&outcome);
    if (parts != nullptr && parts->size() > store::kManyParts) {
      std::vector<RegionId> born;
      // Not the last one: more may be split off, and that would have to wait for its move.
      for (std::size_t i = 0; i + 1 < parts->size(); ++i) born.push_back((*parts)[i].id);
      parts_.placement.heartbeats().Scatter(born);
    }
    const auto* status = std::get_if<Status>(&outcome);
    const bool may_pass = status != nullptr && status->code() == Code::kUnavailable;
    if (!may_pass || parts_.clock.Now() > errand->until) return errand->done(std::move(outcome));
    parts_.executor.PostAfter(kPause, [this, errand] { Try(errand); });
  };
  parts_.store.Split(errand->header, std::move(request));
}

}  // namespace rutile::schedule
