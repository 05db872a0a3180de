#include "client/watch/lock_sweeper.h"

#include <algorithm>
#include <map>
#include <utility>

#include "base/diagnostics/probe.h"
#include "client/routing/region_cursor.h"
#include "client/txn/lock_resolver.h"
#include "proto/kvrpcpb.pb.h"

namespace rutile::client {
namespace {

constexpr int kSweptLocksPerPage = 1024;
constexpr std::size_t kConcurrentResolvers = 32;
// Younger transactions are probably about to commit.
constexpr std::uint64_t kMinSweptAge = std::uint64_t{1000} << kTimestampCountBits;

}  // namespace

void LockSweeper::Sweep(std::vector<KeyRange> ranges) {
  ranges_ = std::move(ranges);
  if (core_->txn_options().api == codec::ApiVersion::kV2) {
    constexpr codec::KeyMode kMode = codec::KeyMode::kTransactional;
    for (KeyRange& one : ranges_)
      one = one.Intersect({codec::ModeBegin(kMode), codec::ModeEnd(kMode)});
  }
  if (ranges_.empty()) return;
  // A lock scan raises the store's max_ts, so its timestamp must not be ahead of the TSO.
  core_->GetTimestamp(NewDeadline(), [weak = weak_from_this()](const Result<Timestamp>& now) {
    const auto self = weak.lock();
    if (self == nullptr) return;
    if (!now.ok()) return self->ranges_.clear();
    self->max_start_ts_ = std::max(now.value().value(), kMinSweptAge) - kMinSweptAge;
    self->ScanPage();
  });
}  // NOLINT(clang-analyzer-cplusplus.NewDeleteLeaks): std::function owns the closure.

void LockSweeper::ScanPage() {
  const KeyRange& range = ranges_.back();
  kvrpcpb::ScanLockRequest request;
  request.set_max_version(max_start_ts_);
  request.set_start_key(range.lower);
  request.set_end_key(range.upper);
  request.set_limit(kSweptLocksPerPage);
  core_->Send<kvrpcpb::ScanLockResponse>(
      {.method = "KvScanLock", .effect = RequestSpec::Effect::kNone, .deadline = NewDeadline()},
      range.lower, std::move(request), [](const Route&, kvrpcpb::ScanLockRequest*) {},
      [weak = weak_from_this()](const Result<kvrpcpb::ScanLockResponse>& page, const Route& route) {
        const auto self = weak.lock();
        if (self == nullptr) return;
        if (!page.ok() || page.value().has_error()) return self->Continue(std::nullopt);
        self->OnPage(page.value(), route);
      });
}

void LockSweeper::OnPage(const kvrpcpb::ScanLockResponse& page, const Route& route) {
  RegionCursor cursor(ranges_.back(), {});
  page.locks_size() >= kSweptLocksPerPage ? cursor.SkipKey(page.locks().rbegin()->key())
                                          : cursor.SkipRegion(route);
  const std::optional<std::string> next = cursor.next();
  // A resolver handles one transaction at a time, so the transactions are dealt out to several.
  std::map<std::uint64_t, std::size_t> numbers;
  std::map<std::size_t, std::vector<EncounteredLock>> groups;
  for (const kvrpcpb::LockInfo& info : page.locks()) {
    EncounteredLock lock = ToEncounteredLock(info);
    if (lock.is_pessimistic) continue;
    const std::size_t number = numbers.emplace(info.lock_version(), numbers.size()).first->second;
    groups[number % kConcurrentResolvers].push_back(std::move(lock));
  }
  if (groups.empty()) return Continue(next);
  RUTILE_SOMETIMES(true, "client: a watch resolves locks that hold it back");
  resolvers_ = groups.size();
  for (const auto& [number, locks] : groups) {
    ResolveLocks(core_, locks, /*reader_ts=*/{}, NewDeadline(),
                 [weak = weak_from_this(), next](const Result<ResolveLocksResult>&) {
                   const auto self = weak.lock();
                   if (self != nullptr && --self->resolvers_ == 0) self->Continue(next);
                 });
  }
}

void LockSweeper::Continue(const std::optional<std::string>& key) {
  if (key) {
    ranges_.back().lower = *key;
  } else {
    ranges_.pop_back();
  }
  if (!ranges_.empty()) ScanPage();
}

}  // namespace rutile::client
