#include "node/fence_keeper.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "base/text.h"
#include "codec/reserved_keys.h"
#include "store/store.h"

namespace rutile::node {
namespace {

// A leader that has lost its term no longer matters: the next one decides its entries before it
// serves a read.
void AwaitApplied(store::Store& store, std::vector<store::ReplicaStatus> leaders, Instant deadline,
                  Executor& executor, UniqueFunction<void(Status)> done) {
  std::erase_if(leaders, [&store](const store::ReplicaStatus& then) {
    const std::optional<store::LeaseState> now = store.GetLeaseState(then.region.id);
    return !now || !now->is_leader || now->term != then.term || now->applied >= then.last;
  });
  if (leaders.empty()) return done({});
  if (store.clock().Now() >= deadline) {
    return done(Status(Code::kUnavailable, "region " + ToString(leaders.front().region.id) +
                                               " has not finished its earlier writes"));
  }
  executor.PostAfter(Milliseconds(5), [&store, leaders = std::move(leaders), deadline, &executor,
                                       done = std::move(done)]() mutable {
    AwaitApplied(store, std::move(leaders), deadline, executor, std::move(done));
  });
}

}  // namespace

FenceKeeper::FenceKeeper(FileSystem& files, const Clock& clock, Executor& timers)
    : files_(files), clock_(clock), timers_(timers) {
  if (!files.Exists(kFile)) return;
  // If the file is damaged, writes wait until placement has been asked.
  const Result<std::string> text = files.ReadAll(kFile);
  saved_ = ParseInteger<std::uint64_t>(text.ok() ? text.value() : "").value_or(UINT64_MAX);
  expected_ = saved_;
  enforced_.SetOutdated(true);
}

Status FenceKeeper::OnApplied(const placement::State& state) {
  const placement::EtcdKeyValuePtr stored = state.etcd.Find(codec::kFencesKey);
  if (stored == nullptr) return {};
  const std::uint64_t revision = codec::RevisionOfFences(stored->value);
  {
    MutexLock lock(mutex_);
    if (revision != applied_) {
      std::optional<codec::FenceTable> table = codec::DecodeFences(stored->value);
      if (!table) return {Code::kCorruption, "the write fences cannot be decoded"};
      enforced_.Install(*std::move(table), clock_);
      applied_ = revision;
      enforced_.SetOutdated(expected_ > applied_);
    }
    // The file keeps its later revision while the log is applied again.
    if (revision == saved_ || expected_ > applied_) return {};
  }
  const Status status = WriteFileAtomically(files_, ".", kFile, std::to_string(revision));
  if (status.ok()) saved_ = revision;
  // A node must keep running on a full disk. The next command tries again.
  return status.code() == Code::kResourceExhausted ? Status() : status;
}

void FenceKeeper::OnHeartbeat(std::uint64_t revision, placement::Placement& placement) {
  {
    MutexLock lock(mutex_);
    expected_ = std::max(expected_, revision);
    if (expected_ <= applied_) return;
    enforced_.SetOutdated(true);
    if (std::exchange(is_asking_, true)) return;
    revision = expected_;
  }
  placement.CurrentView([this, revision](const auto& view) { Forget(view.ok() ? revision : 0); });
}

void FenceKeeper::Forget(std::uint64_t revision) {
  MutexLock lock(mutex_);
  is_asking_ = false;
  if (expected_ != revision) return;
  expected_ = applied_;
  enforced_.SetOutdated(false);
}

void FenceKeeper::AwaitProposedWrites(store::Store& store, const codec::Fence& fence,
                                      UniqueFunction<void(Status)> done) {
  std::vector<RegionId> regions;
  for (const store::LeaseState& led : store.ListLeaderLeaseStates()) {
    const auto is_held = [&](const auto& range) { return kv::MayHoldKeysOf(*led.region, range); };
    if (std::ranges::any_of(fence.ranges, is_held)) regions.push_back(led.region->id);
  }
  // Each replica answers on its executor, and so after any proposal that had passed the cutoff.
  store.CollectStatus(regions, [this, &store, done = std::move(done)](
                                   std::vector<store::ReplicaStatus> leaders) mutable {
    AwaitApplied(store, std::move(leaders), store.clock().Now() + Seconds(2), timers_,
                 std::move(done));
  });
}

}  // namespace rutile::node
