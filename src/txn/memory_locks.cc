#include "txn/memory_locks.h"

#include <optional>
#include <utility>

#include "base/check.h"
#include "mvcc/keys.h"
#include "mvcc/records.h"

namespace rutile::txn {
namespace {

using Change = engine::WriteBatch::Change;

// The memory of a lock apart from its strings: the struct and one map node.
constexpr std::size_t kLockOverheadBytes = sizeof(mvcc::Lock) + 96;

std::size_t BytesOf(const std::string& key, const mvcc::Lock& lock) {
  return kLockOverheadBytes + key.size() + lock.primary.size();
}

// Returns the user key whose lock the change replaces or removes, if any.
std::optional<std::string> LockedKeyOf(const Change& change) {
  if (change.family != engine::ColumnFamily::kLock) return std::nullopt;
  Result<std::string> key = mvcc::UserKeyOf(change.key);
  if (!key.ok()) return std::nullopt;
  return std::move(key).value();
}

// Returns the pessimistic lock that the change adds, if any.
std::optional<mvcc::Lock> LockOf(const Change& change) {
  if (change.kind != engine::WriteBatch::Kind::kPut) return std::nullopt;
  Result<mvcc::Lock> lock = mvcc::DecodeLock(change.value);
  if (!lock.ok() || lock.value().kind != mvcc::Lock::Kind::kPessimistic) return std::nullopt;
  return std::move(lock).value();
}

// Returns the region's locks if they belong to `term`, and null otherwise.
template <class Regions>
auto* FindInTerm(Regions& regions, RegionId region, Term term) {
  const auto found = regions.find(region);
  return found == regions.end() || found->second.term != term ? nullptr : &found->second;
}

}  // namespace

mvcc::LockMap MemoryLocks::Find(RegionId region, Term term,
                                const std::vector<std::string>& keys) const {
  mvcc::LockMap found;
  if (size() == 0) return found;
  MutexLock lock(mutex_);
  const RegionLocks* state = FindInTerm(regions_, region, term);
  if (state == nullptr) return found;
  for (const std::string& key : keys) {
    const auto at = state->locks.find(key);
    if (at != state->locks.end()) found.insert(*at);
  }
  return found;
}

mvcc::LockMap MemoryLocks::Scan(RegionId region, Term term, const mvcc::LockScan& scan) const {
  mvcc::LockMap found;
  if (size() == 0) return found;
  MutexLock lock(mutex_);
  const RegionLocks* state = FindInTerm(regions_, region, term);
  if (state == nullptr) return found;
  for (auto at = state->locks.lower_bound(scan.lower); at != state->locks.end(); ++at) {
    if (!scan.upper.empty() && at->first >= scan.upper) break;
    if (!Matches(scan, at->second)) continue;
    found.insert(*at);
    if (found.size() == scan.limit) break;
  }
  return found;
}

bool MemoryLocks::Apply(RegionId region, Term term, const engine::WriteBatch& changes) {
  if (options_.max_region_bytes == 0) return false;
  std::vector<std::pair<std::string, std::optional<mvcc::Lock>>> updates;
  std::size_t extra_bytes = 0;
  for (const Change& change : changes.changes()) {
    std::optional<std::string> key = LockedKeyOf(change);
    std::optional<mvcc::Lock> added = LockOf(change);
    if (!key || (change.kind != engine::WriteBatch::Kind::kDelete && !added)) return false;
    if (added) extra_bytes += BytesOf(*key, *added);
    updates.emplace_back(*std::move(key), std::move(added));
  }
  MutexLock lock(mutex_);
  RegionLocks* const state = AdvanceToTerm(region, term);
  if (state == nullptr ||
      (extra_bytes > 0 && (state->is_closed || !HasCapacity(*state, extra_bytes))))
    return false;
  for (const auto& [key, added] : updates) {
    if (!added && !state->locks.contains(key)) return false;
  }
  for (auto& [key, added] : updates) {
    Remove(*state, key);
    if (added) Add(*state, std::move(key), *std::move(added));
  }
  return true;
}

std::vector<std::string> MemoryLocks::AffectedKeys(RegionId region, Term term,
                                                   const engine::WriteBatch& changes) const {
  std::vector<std::string> keys;
  if (size() == 0) return keys;
  MutexLock lock(mutex_);
  const RegionLocks* state = FindInTerm(regions_, region, term);
  if (state == nullptr) return keys;
  for (const Change& change : changes.changes()) {
    std::optional<std::string> key = LockedKeyOf(change);
    if (key && state->locks.contains(*key)) keys.push_back(*std::move(key));
  }
  return keys;
}

void MemoryLocks::RemoveKeys(RegionId region, Term term, const std::vector<std::string>& keys) {
  if (keys.empty()) return;
  MutexLock lock(mutex_);
  RegionLocks* const state = FindInTerm(regions_, region, term);
  if (state == nullptr) return;
  for (const std::string& key : keys) Remove(*state, key);
}

std::vector<std::string> MemoryLocks::Close(RegionId region, Term term) {
  std::vector<std::string> keys;
  if (options_.max_region_bytes == 0) return keys;
  MutexLock lock(mutex_);
  RegionLocks* const state = AdvanceToTerm(region, term);
  if (state == nullptr) return keys;
  state->is_closed = true;
  keys.reserve(state->locks.size());
  for (const auto& [key, each] : state->locks) keys.push_back(key);
  return keys;
}

void MemoryLocks::Reopen(RegionId region, Term term) {
  MutexLock lock(mutex_);
  if (RegionLocks* const state = FindInTerm(regions_, region, term)) state->is_closed = false;
}

void MemoryLocks::DropBefore(RegionId region, Term term) {
  MutexLock lock(mutex_);
  if (regions_.contains(region)) AdvanceToTerm(region, term);
}

void MemoryLocks::Drop(RegionId region) {
  MutexLock lock(mutex_);
  const auto found = regions_.find(region);
  if (found != regions_.end()) Clear(found->second);
}

void MemoryLocks::DropIf(RegionId region,
                         const std::function<bool(const std::string& key)>& predicate) {
  MutexLock lock(mutex_);
  const auto found = regions_.find(region);
  if (found == regions_.end()) return;
  std::vector<std::string> keys;
  for (const auto& [key, entry] : found->second.locks) {
    if (predicate(key)) keys.push_back(key);
  }
  for (const std::string& key : keys) Remove(found->second, key);
}

std::size_t MemoryLocks::bytes() const {
  MutexLock lock(mutex_);
  return bytes_;
}

MemoryLocks::RegionLocks* MemoryLocks::AdvanceToTerm(RegionId region, Term term) {
  RegionLocks& state = regions_[region];
  if (state.term > term) return nullptr;
  if (state.term < term) {
    Clear(state);
    state.term = term;
    state.is_closed = false;
  }
  return &state;
}

bool MemoryLocks::HasCapacity(const RegionLocks& state, std::size_t extra_bytes) const {
  return state.bytes + extra_bytes <= options_.max_region_bytes &&
         bytes_ + extra_bytes <= options_.max_bytes;
}

void MemoryLocks::Add(RegionLocks& state, std::string key, mvcc::Lock lock) {
  const std::size_t bytes = BytesOf(key, lock);
  const bool is_new = state.locks.emplace(std::move(key), std::move(lock)).second;
  RUTILE_CHECK(is_new);
  state.bytes += bytes;
  bytes_ += bytes;
  ++count_;
}

void MemoryLocks::Remove(RegionLocks& state, const std::string& key) {
  const auto found = state.locks.find(key);
  if (found == state.locks.end()) return;
  const std::size_t bytes = BytesOf(key, found->second);
  state.bytes -= bytes;
  bytes_ -= bytes;
  --count_;
  state.locks.erase(found);
}

void MemoryLocks::Clear(RegionLocks& state) {
  bytes_ -= state.bytes;
  count_ -= state.locks.size();
  state.bytes = 0;
  state.locks.clear();
}

}  // namespace rutile::txn
