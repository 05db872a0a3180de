#include "kv/fence/write_fences.h"

#include <fmt/core.h>

#include <algorithm>
#include <string>
#include <utility>

#include "base/printable.h"
#include "codec/memcomparable.h"

namespace rutile::kv {

void WriteFences::Install(codec::FenceTable table, const Clock& clock) {
  const bool has_fences = !table.fences.empty();
  {
    MutexLock lock(mutex_);
    table_ = std::make_shared<const codec::FenceTable>(std::move(table));
    is_active_ = has_fences || is_outdated_;
  }
  // Every write that has passed the old table arrived before this time.
  if (has_fences) *cutoff_ = clock.Now();
}

void WriteFences::SetOutdated(bool is_outdated) {
  MutexLock lock(mutex_);
  is_outdated_ = is_outdated;
  is_active_ = is_outdated || !table_->fences.empty();
}

std::shared_ptr<const codec::FenceTable> WriteFences::table() const {
  MutexLock lock(mutex_);
  return table_;
}

Status WriteFences::Check(std::uint64_t task, const Touches& touches) const {
  std::shared_ptr<const codec::FenceTable> current;
  {
    MutexLock lock(mutex_);
    if (is_outdated_) return {Code::kUnavailable, "the node is catching up with the write fences"};
    current = table_;
  }
  for (const codec::Fence& fence : current->fences) {
    if (fence.holder == task || std::ranges::none_of(fence.ranges, touches)) continue;
    return {Code::kInvalidArgument,
            fmt::format("the keys are fenced for {}, and accept no other writes; see `rutile fence "
                        "list`",
                        Printable(fence.description))};
  }
  return {};
}

Status WriteFences::CheckRegion(std::uint64_t task, const store::Region& region) const {
  return Check(task, [&](const codec::FencedRange& range) { return MayHoldKeysOf(region, range); });
}

bool MayHoldKeysOf(const store::Region& region, const codec::FencedRange& range) {
  const auto encode = [](const std::string& key) {
    return key.empty() ? key : codec::EncodeMemcomparable(key);
  };
  const KeyRange held{region.start_key, region.end_key};
  // Only raw keys of API V1 are stored as they are.
  return !held.Intersect({encode(range.keys.lower), encode(range.keys.upper)}).empty() ||
         (range.is_raw && !held.Intersect(range.keys).empty());
}

}  // namespace rutile::kv
