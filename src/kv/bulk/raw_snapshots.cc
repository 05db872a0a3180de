#include "kv/bulk/raw_snapshots.h"

#include <algorithm>
#include <utility>

#include "codec/memcomparable.h"
#include "kv/bulk/raw_export.h"

namespace rutile::kv {

struct RawCuts::Pinning {
  std::shared_ptr<Cut> cut = {};
  PinDone done = {};
  std::size_t left = 0;  // Regions that have not caught up yet.
  std::vector<store::GateState> caught_up = {};
};

struct RawCuts::Exporting {
  std::shared_ptr<const Cut> cut;  // Outlives the walk.
  RawExport walk;
  PageDone done;
};

Result<std::shared_ptr<RawCuts::Cut>> RawCuts::Use(std::uint64_t id) {
  const auto found = cuts_.find(id);
  if (found == cuts_.end()) {
    return Status(Code::kNotFound,
                  "the node does not keep the raw keys of this backup's moment any more");
  }
  found->second->used = parts_.clock.Now();
  return found->second;
}

void RawCuts::EndHold(Cut& cut) {
  if (std::exchange(cut.holds, false)) parts_.writes.End();
}

void RawCuts::Drop(std::uint64_t id) {
  const auto dropped = cuts_.extract(id);
  if (!dropped.empty()) EndHold(*dropped.mapped());
}

void RawCuts::DropWhenUnused(std::uint64_t id, Duration after) {
  parts_.executor.PostAfter(after, [this, id] {
    const auto found = cuts_.find(id);
    if (found == cuts_.end()) return;
    const Duration left = found->second->used + options_.life - parts_.clock.Now();
    if (found->second->holds || left <= Duration()) return Drop(id);
    DropWhenUnused(id, left);
  });
}

void RawCuts::Hold(std::uint64_t id, StatusDone done) {
  parts_.executor.Post([this, id, done = std::move(done)]() mutable {
    if (cuts_.contains(id)) return done(Status(Code::kAlreadyExists, "the cut has begun before"));
    if (cuts_.size() >= options_.most) {
      // Most likely of a backup that was killed, and it keeps the most space.
      Drop(std::ranges::min_element(cuts_, {}, [](const auto& one) {
             return one.second->used;
           })->first);
    }
    auto cut = std::make_shared<Cut>();
    cut->regions = parts_.store.LedGates();
    parts_.writes.Begin();
    cuts_.emplace(id, std::move(cut));
    DropWhenUnused(id, options_.longest_hold);
    done({});
  });
}

void RawCuts::Pin(std::uint64_t id, PinDone done) {
  parts_.executor.Post([this, id, done = std::move(done)]() mutable {
    const Result<std::shared_ptr<Cut>> cut = Use(id);
    if (!cut.ok()) return done(cut.status());
    const std::vector<store::GateState> led = cut.value()->regions;
    const auto pinning = std::make_shared<Pinning>(
        Pinning{.cut = cut.value(), .done = std::move(done), .left = led.size() + 1});
    for (const store::GateState& gate : led) {
      parts_.store.CatchUp(gate.region->id, [this, pinning, gate](const auto& error) {
        parts_.executor.Post([this, pinning, gate, has_failed = error.has_value()] {
          if (!has_failed) pinning->caught_up.push_back(gate);
          if (--pinning->left == 0) TakeSnapshot(*pinning);
        });
      });
    }
    if (--pinning->left == 0) TakeSnapshot(*pinning);
  });
}

void RawCuts::TakeSnapshot(Pinning& pinning) {
  Cut& cut = *pinning.cut;
  if (!cut.holds) return pinning.done(Status(Code::kNotFound, "writes could not wait any longer"));
  cut.snapshot = parts_.engine.GetSnapshot();
  EndHold(cut);
  // Under another leader, or as a part of another region, keys may have taken writes meanwhile.
  std::erase_if(pinning.caught_up, [&](const store::GateState& held) {
    const std::optional<store::GateState> now = parts_.store.Gate(held.region->id);
    return !now || !now->is_leader || !now->whole || now->generation != held.generation ||
           now->region->frozen || now->region->epoch.version != held.region->epoch.version;
  });
  cut.regions = std::move(pinning.caught_up);
  std::ranges::sort(cut.regions, [](const store::GateState& a, const store::GateState& b) {
    return a.region->start_key < b.region->start_key;
  });
  std::vector<KeyRange> borders;
  borders.reserve(cut.regions.size());
  for (const store::GateState& gate : cut.regions) {
    borders.push_back({.lower = gate.region->start_key, .upper = gate.region->end_key});
  }
  pinning.done(std::move(borders));
}

void RawCuts::Keep(std::uint64_t id, StatusDone done) {
  parts_.executor.Post([this, id, done = std::move(done)]() mutable { done(Use(id).status()); });
}

void RawCuts::Release(std::uint64_t id, StatusDone done) {
  parts_.executor.Post([this, id, done = std::move(done)]() mutable {
    Drop(id);
    done({});
  });
}

void RawCuts::Export(std::uint64_t id, ExportRequest request, PageDone done) {
  parts_.executor.Post([this, id, request = std::move(request), done = std::move(done)]() mutable {
    const Result<std::shared_ptr<Cut>> found = Use(id);
    if (!found.ok()) return done(found.status());
    const Cut& cut = *found.value();
    const std::string& lower = request.range.lower;
    const std::string place = options_.is_encoded ? codec::EncodeMemcomparable(lower) : lower;
    const auto behind = std::ranges::partition_point(
        cut.regions, [&](const store::GateState& gate) { return gate.region->start_key <= place; });
    if (cut.snapshot == nullptr || behind == cut.regions.begin() ||
        !std::prev(behind)->region->Contains(place)) {
      return done(Status(Code::kInvalidArgument, "the node's part of the cut lacks this key"));
    }
    TakeTurn(std::unique_ptr<Exporting>(
        new Exporting{found.value(),
                      RawExport(*cut.snapshot, *std::prev(behind)->region, std::move(request),
                                options_.is_encoded, parts_.clock.WallMillis() / 1000),
                      std::move(done)}));
  });
}

void RawCuts::TakeTurn(std::unique_ptr<Exporting> exporting) {
  store::ReadTurn turn({}, store::ReadTurn::Kind::kFurther);
  const Result<bool> is_complete = exporting->walk.Go(turn);
  if (!is_complete.ok()) return exporting->done(is_complete.status());
  if (is_complete.value()) return exporting->done(std::move(exporting->walk.page()));
  parts_.executor.Post(
      [this, exporting = std::move(exporting)]() mutable { TakeTurn(std::move(exporting)); });
}

}  // namespace rutile::kv
