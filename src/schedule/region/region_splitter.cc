#include "schedule/region/region_splitter.h"

#include <algorithm>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "base/diagnostics/event.h"
#include "codec/boundaries.h"
#include "kv/lock/lock_handover.h"
#include "kv/split_keys.h"
#include "store/store.h"

namespace rutile::schedule {
namespace {

// Returns the first few ids that a split of `parent` has created, separated by commas.
std::string ListNewRegions(const std::vector<store::Region>& children, RegionId parent) {
  constexpr std::size_t kMaxListed = 10;
  std::string list;
  std::size_t count = 0;
  for (const store::Region& child : children) {
    if (child.id == parent) continue;
    if (++count > kMaxListed) return list + ",...";
    list += (list.empty() ? "" : ",") + ToString(child.id);
  }
  return list;
}

constexpr Duration kSplitTimeout = Seconds(10);
constexpr Duration kSplitRetryBackoff = Milliseconds(50);
// Limits the regions that result from one size-based split.
constexpr std::size_t kMaxChildren = 10;
// Flushes share the executor, and a task that blocks it for long counts as a stalled disk.
constexpr Duration kSizeCheckSlice = Milliseconds(100);
constexpr std::size_t kIdleRegionsPerCheck = 200;
constexpr std::size_t kMaxRotationLength = 60;

// A size check reads at most this much of a region to confirm that its only key is large.
constexpr std::uint64_t kMaxVerifiedBytes = std::uint64_t{8} << 20;

// Rounds the sorted `keys` up to encoded ones, unless none of those lies within the region.
void PreferEncodedKeys(const store::Region& region, std::vector<std::string>* keys) {
  std::vector<std::string> rounded;
  for (const std::string& key : *keys) {
    std::string encoded = codec::RoundUpBoundary(key);
    if (region.Contains(encoded) && (rounded.empty() || rounded.back() < encoded)) {
      rounded.push_back(std::move(encoded));
    }
  }
  if (!rounded.empty()) *keys = std::move(rounded);
}

}  // namespace

void RegionSplitter::Start() {
  deps_.executor.Post([this] { FindTransactionalKeys(); });
  deps_.executor.PostAfter(options_.check_interval, [this] { CheckSizes(); });
}

placement::KeyspaceBounds RegionSplitter::keyspace_bounds() const {
  const std::shared_ptr<const placement::State> state = deps_.placement.View();
  if (!splits_keyspaces() || state->cluster_version < placement::cluster_version::kSplits)
    return {};
  return placement::KeyspaceBounds(state->keyspaces);
}

void RegionSplitter::FindTransactionalKeys() {
  if (deps_.api != codec::ApiVersion::kV1) return;
  // A report lasts until the process exits, so a read error must not cause one.
  const Result<bool> found = kv::HasTransactionalKeys(*deps_.engine.GetSnapshot());
  if (found.ok() && found.value()) deps_.placement.heartbeats().ReportTransactionalKeys();
}

// Nodes of earlier releases would show a raw boundary to transactional clients, which cannot decode
// it. Such nodes may run, or return, until the cluster version excludes them.
bool RegionSplitter::MayBreakClients(const std::vector<std::string>& keys) const {
  return deps_.placement.View()->cluster_version < placement::cluster_version::kRoundedBoundaries &&
         deps_.api == codec::ApiVersion::kV1 && std::ranges::any_of(keys, codec::IsRawBoundary);
}

bool RegionSplitter::WouldBreakClients(const std::vector<std::string>& keys) const {
  if (!MayBreakClients(keys)) return false;
  if (deps_.placement.store_tracker().HasTransactionalKeys()) return true;
  const Result<bool> found = kv::HasTransactionalKeys(*deps_.engine.GetSnapshot());
  return !found.ok() || found.value();
}

void RegionSplitter::CheckSizes() {
  FindTransactionalKeys();
  ++check_count_;
  ContinueCheck({.leaders = deps_.store.ListLeaderLeaseStates()});
}

void RegionSplitter::ContinueCheck(SizeCheck check) {
  // Compactions change a region's size even without writes, so idle regions are also measured, in
  // rotation.
  const std::size_t rotation_length =
      std::clamp<std::size_t>(sizes_.size() / kIdleRegionsPerCheck, 1, kMaxRotationLength);
  const Instant slice_end = deps_.clock.Now() + kSizeCheckSlice;
  while (check.sizes.size() < check.leaders.size()) {
    const store::LeaseState& replica = check.leaders[check.sizes.size()];
    const RegionId id = replica.region->id;
    const auto known = std::ranges::lower_bound(sizes_, id, {}, &MeasuredSize::region);
    const bool is_due = known == sizes_.end() || known->region != id ||
                        known->applied != replica.applied || oversized_.Contains(id) ||
                        (check.sizes.size() + check_count_) % rotation_length == 0;
    const std::uint32_t kib = is_due ? MeasureAndSplit(*replica.region) : known->kib;
    check.sizes.push_back({.region = id, .applied = replica.applied, .kib = kib});
    if (is_due || kib >= 1024) check.reported.emplace_hint(check.reported.end(), id, kib);
    if (is_due && deps_.clock.Now() >= slice_end) {
      return deps_.executor.Post(
          [this, rest = std::move(check)]() mutable { ContinueCheck(std::move(rest)); });
    }
  }
  sizes_ = std::move(check.sizes);
  deps_.placement.heartbeats().ReportSizes(check.reported);
  ReportOversized();
  deps_.executor.PostAfter(options_.check_interval, [this] { CheckSizes(); });
}

void RegionSplitter::ReportOversized() {
  const auto key = [](std::size_t i) { return "oversized regions " + std::to_string(i); };
  std::vector<Problem> problems = oversized_.FinishCheck();
  for (std::size_t i = problems.size(); i < reported_problems_; ++i) deps_.problems.Clear(key(i));
  reported_problems_ = problems.size();
  for (std::size_t i = 0; i < problems.size(); ++i)
    deps_.problems.Set(key(i), std::move(problems[i]));
}

void RegionSplitter::SplitBySize(const store::Region& region, std::uint64_t bytes) {
  Result<std::vector<std::string>> keys =
      kv::FindSplitKeys(deps_.engine, region, options_.region_bytes, kMaxChildren);
  // An error is ignored here, because the code that reads corrupted data reports it.
  if (!keys.ok()) return;
  if (keys.value().empty()) {
    const Result<bool> is_large = kv::HoldsAtLeast(
        deps_.engine, region, std::min<std::uint64_t>(options_.region_bytes, kMaxVerifiedBytes));
    if (!is_large.ok() || !is_large.value()) return;
    return oversized_.Add(region.id, region.epoch.version, bytes, /*has_split_key=*/false);
  }
  if (WouldBreakClients(keys.value())) PreferEncodedKeys(region, &keys.value());
  oversized_.Add(region.id, region.epoch.version, bytes, /*has_split_key=*/true);
  const auto record_failure = [this, id = region.id](const store::SplitOutcome& outcome) {
    std::string error;
    if (const auto* status = std::get_if<Status>(&outcome)) error = status->message();
    if (const auto* refusal = std::get_if<store::RegionError>(&outcome)) error = ToString(*refusal);
    deps_.executor.Post([this, id, error] { oversized_.OnSplitFailed(id, error); });
  };
  Split({.region = region.id, .epoch = region.epoch}, std::move(keys).value(), record_failure,
        "size");
}

std::uint32_t RegionSplitter::MeasureAndSplit(const store::Region& region) {
  const std::uint64_t bytes = kv::ApproximateRegionSize(deps_.engine, region);
  const std::uint64_t target_bytes = options_.region_bytes;
  if (target_bytes > 0 && bytes >= target_bytes + target_bytes / 2 && !IsRestoring(region.id)) {
    SplitBySize(region, bytes);
  }
  return static_cast<std::uint32_t>(std::min<std::uint64_t>((bytes + 1023) >> 10, UINT32_MAX));
}

void RegionSplitter::SplitNear(RegionId region, const std::string& key) {
  deps_.executor.Post([this, region, key] { SplitNearNow(region, key); });
}

void RegionSplitter::SplitNearNow(RegionId region, const std::string& key) {
  const std::optional<store::LeaseState> replica = deps_.store.GetLeaseState(region);
  if (options_.region_bytes == 0 || !replica || replica->region->peers.size() < 2) return;
  if (IsRestoring(region)) return;
  // A scan may have recorded a position between two keys, which API V2 does not allow as a
  // boundary.
  const Result<std::string> split_key = deps_.api == codec::ApiVersion::kV2
                                            ? Result<std::string>(codec::RoundUpBoundary(key))
                                            : kv::AlignSplitKey(*deps_.engine.GetSnapshot(), key);
  if (!split_key.ok()) return;
  std::vector<std::string> keys = {split_key.value()};
  if (WouldBreakClients(keys)) PreferEncodedKeys(*replica->region, &keys);
  Split(
      {.region = region, .epoch = replica->region->epoch}, std::move(keys),
      [](const store::SplitOutcome&) {}, "load");
}

void RegionSplitter::SplitInHalf(const store::RequestHeader& header, store::SplitDone done) {
  deps_.executor.Post([this, header, done = std::move(done)]() mutable {
    SplitInHalfNow(header, std::move(done));
  });
}

void RegionSplitter::SplitIfAligned(const store::RequestHeader& header, std::string key,
                                    store::SplitDone done) {
  deps_.executor.Post([this, header, key = std::move(key), done = std::move(done)]() mutable {
    const Result<std::string> aligned = kv::AlignSplitKey(*deps_.engine.GetSnapshot(), key);
    if (!aligned.ok()) return done(aligned.status());
    if (aligned.value() == key) return Split(header, {key}, std::move(done));
    done(Status(Code::kFailedPrecondition,
                "that region boundary would separate the versions of a transactional key: give "
                "the key itself, with --txn"));
  });
}

void RegionSplitter::SplitInHalfNow(const store::RequestHeader& header, store::SplitDone done) {
  const std::optional<store::LeaseState> replica = deps_.store.GetLeaseState(header.region);
  if (!replica || !replica->is_leader) return Split(header, {}, std::move(done));
  const std::uint64_t half = kv::ApproximateRegionSize(deps_.engine, *replica->region) / 2;
  Result<std::vector<std::string>> keys =
      kv::FindSplitKeys(deps_.engine, *replica->region, std::max<std::uint64_t>(half, 1), 2);
  if (!keys.ok()) return done(keys.status());
  if (keys.value().empty()) {
    return done(Status(Code::kFailedPrecondition,
                       "region " + ToString(header.region) + " has too few keys to be split"));
  }
  Split(header, std::move(keys).value(), std::move(done));
}

void RegionSplitter::Split(const store::RequestHeader& header, std::vector<std::string> keys,
                           store::SplitDone done, std::string reason) {
  auto task = std::make_shared<SplitTask>(SplitTask{.header = header,
                                                    .keys = std::move(keys),
                                                    .done = std::move(done),
                                                    .reason = std::move(reason),
                                                    .deadline = deps_.clock.Now() + kSplitTimeout});
  if (!MayBreakClients(task->keys)) return Attempt(std::move(task));
  // The attempt reads the engine, which the caller's thread may not.
  deps_.executor.Post([this, task] { Attempt(task); });
}

void RegionSplitter::Attempt(SplitTaskPtr task) {
  const store::RequestHeader& header = task->header;
  const std::optional<store::LeaseState> replica = deps_.store.GetLeaseState(header.region);
  const bool is_valid = replica && replica->is_leader &&
                        (!header.epoch || *header.epoch == replica->region->epoch) &&
                        PlanSplit(*replica->region, task->keys, /*first_id=*/0).ok();
  if (!is_valid) return Submit(task);  // The store responds with the proper error.
  // A child region would inherit the move's learner, which would never be promoted.
  if (deps_.placement.View()->moves.contains(header.region)) {
    if (deps_.clock.Now() > task->deadline) {
      return task->done(Status(Code::kUnavailable,
                               "region " + ToString(header.region) +
                                   " cannot be split now: one of its replicas is being moved"));
    }
    deps_.executor.PostAfter(kSplitRetryBackoff, [this, task] { Attempt(task); });
    return;
  }
  const std::uint64_t ids = store::IdsForSplit(*replica->region, task->keys.size());
  const std::uint64_t version = WouldBreakClients(task->keys)
                                    ? placement::cluster_version::kRoundedBoundaries
                                    : placement::cluster_version::kSplits;
  deps_.placement.version_raiser().ReachVersion(
      version, [this, task = std::move(task), ids](const Status& reached) {
        if (!reached.ok()) return task->done(reached);
        const RegionId region = task->header.region;
        kv::PersistMemoryLocks(deps_.store, deps_.scheduler, deps_.executor, region,
                               [this, task, ids] { AllocateIds(task, ids); });
      });
}

void RegionSplitter::AllocateIds(SplitTaskPtr task, std::uint64_t count) {
  if (task->ids >= count) return Submit(task);
  deps_.placement.NewIds(count,
                         [this, task = std::move(task), count](const Result<std::uint64_t>& first) {
                           if (!first.ok()) return task->done(first.status());
                           task->first_id = first.value();
                           task->ids = count;
                           Submit(task);
                         });
}

void RegionSplitter::Submit(const SplitTaskPtr& task) {
  const std::optional<store::LeaseState> replica = deps_.store.GetLeaseState(task->header.region);
  store::SplitRequest request{.keys = task->keys, .first_id = task->first_id, .ids = task->ids};
  request.done = [this, task,
                  term = replica ? replica->term : Term()](store::SplitOutcome outcome) {
    deps_.scheduler.memory_locks().Reopen(task->header.region, term);
    const auto* children = std::get_if<std::vector<store::Region>>(&outcome);
    if (children != nullptr) {
      RUTILE_EVENT(deps_.store.logger(), kInfo, kSplit, "region split", task->reason,
                   {"region", ToString(task->header.region)},
                   {"parts", std::to_string(children->size())},
                   {"new_regions", ListNewRegions(*children, task->header.region)});
    }
    if (children != nullptr && children->size() > store::kMinChildrenToScatter) {
      std::vector<RegionId> new_regions;
      // The last child is not scattered. It may be split further, which would have to wait for its
      // move.
      for (std::size_t i = 0; i + 1 < children->size(); ++i)
        new_regions.push_back((*children)[i].id);
      deps_.placement.heartbeats().Scatter(new_regions);
    }
    const auto* status = std::get_if<Status>(&outcome);
    const bool is_retryable = status != nullptr && status->code() == Code::kUnavailable;
    if (!is_retryable || deps_.clock.Now() > task->deadline) return task->done(std::move(outcome));
    deps_.executor.PostAfter(kSplitRetryBackoff, [this, task] { Attempt(task); });
  };
  deps_.store.Split(task->header, std::move(request));
}

}  // namespace rutile::schedule
