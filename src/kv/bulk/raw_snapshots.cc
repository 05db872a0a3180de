#include "kv/bulk/raw_snapshots.h"

#include <algorithm>
#include <utility>

#include "codec/memcomparable.h"
#include "kv/bulk/raw_export.h"
#include "kv/changes/timestamped_writes.h"

namespace rutile::kv {

// The state of one Pin() call.
struct RawSnapshots::Pinning {
  std::shared_ptr<Entry> entry = {};
  PinDone done = {};
  std::size_t remaining = 0;  // Regions that have not caught up yet.
  std::vector<store::LeaseState> caught_up = {};
};

// The state of one Export() call.
struct RawSnapshots::Exporting {
  std::shared_ptr<const Entry> entry;  // It must outlive the exporter.
  RawExport exporter;
  PageDone done;
};

Result<std::shared_ptr<RawSnapshots::Entry>> RawSnapshots::FindAndTouch(std::uint64_t id) {
  const auto found = snapshots_.find(id);
  if (found == snapshots_.end()) {
    return Status(Code::kNotFound,
                  "the raw key snapshot of this backup has expired or was dropped on this node");
  }
  found->second->last_used = deps_.clock.Now();
  return found->second;
}

void RawSnapshots::EndHold(Entry& entry) {
  if (std::exchange(entry.holds_writes, false)) deps_.writes.End();
}

void RawSnapshots::Drop(std::uint64_t id) {
  const auto dropped = snapshots_.extract(id);
  if (!dropped.empty()) EndHold(*dropped.mapped());
}

void RawSnapshots::DropWhenUnused(std::uint64_t id, Duration after) {
  deps_.executor.PostAfter(after, [this, id] {
    const auto found = snapshots_.find(id);
    if (found == snapshots_.end()) return;
    const Duration remaining = found->second->last_used + options_.ttl - deps_.clock.Now();
    if (found->second->holds_writes || remaining <= Duration()) return Drop(id);
    DropWhenUnused(id, remaining);
  });
}

void RawSnapshots::Hold(std::uint64_t id, std::string owner, StatusDone done) {
  deps_.executor.Post([this, id, owner = std::move(owner), done = std::move(done)]() mutable {
    if (snapshots_.contains(id))
      return done(Status(Code::kAlreadyExists, "the raw key snapshot has already been started"));
    const auto earlier = std::ranges::find_if(
        snapshots_, [&](const auto& one) { return !owner.empty() && one.second->owner == owner; });
    if (earlier != snapshots_.end()) Drop(earlier->first);
    if (snapshots_.size() >= options_.max_snapshots) {
      // The least recently used snapshot probably belongs to a killed backup, and it pins the most
      // disk space.
      Drop(std::ranges::min_element(snapshots_, {}, [](const auto& one) {
             return one.second->last_used;
           })->first);
    }
    auto entry = std::make_shared<Entry>();
    entry->owner = std::move(owner);
    entry->regions = deps_.store.ListLeaderLeaseStates();
    deps_.writes.Begin();
    snapshots_.emplace(id, std::move(entry));
    DropWhenUnused(id, options_.max_hold);
    done({});
  });
}

void RawSnapshots::Pin(std::uint64_t id, PinDone done) {
  deps_.executor.Post([this, id, done = std::move(done)]() mutable {
    const Result<std::shared_ptr<Entry>> entry = FindAndTouch(id);
    if (!entry.ok()) return done(entry.status());
    const std::vector<store::LeaseState> led = entry.value()->regions;
    CatchUpWhenDrained(
        std::make_shared<Pinning>(
            Pinning{.entry = entry.value(), .done = std::move(done), .remaining = led.size() + 1}),
        led);
  });
}

void RawSnapshots::CatchUpWhenDrained(const std::shared_ptr<Pinning>& pinning,
                                      std::vector<store::LeaseState> regions) {
  std::map<RegionId, mvcc::Timestamp> writing;
  // Once the hold has expired, waiting is useless, because TakeSnapshot() fails.
  if (deps_.timestamped_writes != nullptr && pinning->entry->holds_writes) {
    writing = deps_.timestamped_writes->Bounds();
  }
  std::vector<store::LeaseState> busy;
  for (store::LeaseState& lease_state : regions) {
    if (writing.contains(lease_state.region->id)) {
      busy.push_back(std::move(lease_state));
      continue;
    }
    deps_.store.CatchUp(lease_state.region->id, [this, pinning, lease_state](const auto& error) {
      deps_.executor.Post([this, pinning, lease_state, has_failed = error.has_value()] {
        if (!has_failed) pinning->caught_up.push_back(lease_state);
        if (--pinning->remaining == 0) TakeSnapshot(*pinning);
      });
    });
  }
  if (!busy.empty()) {
    deps_.executor.PostAfter(Milliseconds(1), [this, pinning, busy = std::move(busy)]() mutable {
      CatchUpWhenDrained(pinning, std::move(busy));
    });
  } else if (--pinning->remaining == 0) {
    TakeSnapshot(*pinning);
  }
}

void RawSnapshots::TakeSnapshot(Pinning& pinning) {
  Entry& entry = *pinning.entry;
  if (!entry.holds_writes)
    return pinning.done(
        Status(Code::kNotFound, "the write hold expired before the raw key snapshot was taken"));
  entry.snapshot = deps_.engine.GetLastingSnapshot();
  EndHold(entry);
  // If the leader has changed, or the region has split or merged, its keys may have been written
  // during the hold.
  std::erase_if(pinning.caught_up, [&](const store::LeaseState& held) {
    const std::optional<store::LeaseState> now = deps_.store.GetLeaseState(held.region->id);
    return !now || !now->is_leader || !now->has_consistent_data ||
           now->generation != held.generation || now->region->pending_merge ||
           now->region->epoch.version != held.region->epoch.version;
  });
  entry.regions = std::move(pinning.caught_up);
  std::ranges::sort(entry.regions, [](const store::LeaseState& a, const store::LeaseState& b) {
    return a.region->start_key < b.region->start_key;
  });
  std::vector<KeyRange> covered;
  covered.reserve(entry.regions.size());
  for (const store::LeaseState& lease_state : entry.regions) {
    covered.push_back(
        {.lower = lease_state.region->start_key, .upper = lease_state.region->end_key});
  }
  pinning.done(std::move(covered));
}

void RawSnapshots::KeepAlive(std::uint64_t id, StatusDone done) {
  deps_.executor.Post(
      [this, id, done = std::move(done)]() mutable { done(FindAndTouch(id).status()); });
}

void RawSnapshots::Release(std::uint64_t id, StatusDone done) {
  deps_.executor.Post([this, id, done = std::move(done)]() mutable {
    Drop(id);
    done({});
  });
}

void RawSnapshots::Export(std::uint64_t id, ExportRequest request, PageDone done) {
  deps_.executor.Post([this, id, request = std::move(request), done = std::move(done)]() mutable {
    const Result<std::shared_ptr<Entry>> found = FindAndTouch(id);
    if (!found.ok()) return done(found.status());
    const Entry& entry = *found.value();
    const std::string& lower = request.range.lower;
    const std::string stored_key = options_.is_encoded ? codec::EncodeMemcomparable(lower) : lower;
    const auto after_key =
        std::ranges::partition_point(entry.regions, [&](const store::LeaseState& lease_state) {
          return lease_state.region->start_key <= stored_key;
        });
    if (entry.snapshot == nullptr || after_key == entry.regions.begin() ||
        !std::prev(after_key)->region->Contains(stored_key)) {
      return done(Status(Code::kInvalidArgument,
                         "this node's raw key snapshot does not cover the requested key"));
    }
    // A snapshot that was taken during a range deletion can never read that range. Dropping it
    // makes the backup take a new one.
    auto finish = [this, id, done = std::move(done)](Result<ExportPage> page) mutable {
      if (page.status().code() == Code::kOutOfRange) deps_.executor.Post([this, id] { Drop(id); });
      done(std::move(page));
    };
    exports().Post([this, pinned = found.value(), region = std::prev(after_key)->region,
                    request = std::move(request), finish = std::move(finish)]() mutable {
      ExportTimeSlice(std::unique_ptr<Exporting>(
          new Exporting{pinned,
                        RawExport(*pinned->snapshot, *region, std::move(request),
                                  options_.is_encoded, deps_.clock.ExpirySeconds()),
                        std::move(finish)}));
    });
  });
}

void RawSnapshots::ExportTimeSlice(std::unique_ptr<Exporting> exporting) {
  admission::BackgroundPacer& pacer = deps_.store.pacer();
  const Instant began = pacer.Now();
  store::TimeSlice time_slice({}, store::TimeSlice::Kind::kSubsequent);
  const Result<bool> is_complete = exporting->exporter.FillPage(time_slice);
  if (is_complete.ok() && !is_complete.value()) {
    return pacer.Continue(admission::Work::kBackup, began, exports(),
                          [this, exporting = std::move(exporting)]() mutable {
                            ExportTimeSlice(std::move(exporting));
                          });
  }
  Result<ExportPage> page = std::move(exporting->exporter.page());
  if (!is_complete.ok()) page = is_complete.status();
  pacer.Continue(admission::Work::kBackup, began, exports(),
                 [done = std::move(exporting->done), page = std::move(page)]() mutable {
                   done(std::move(page));
                 });
}

}  // namespace rutile::kv
