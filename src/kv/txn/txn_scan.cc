#include "kv/txn/txn_scan.h"

#include <algorithm>
#include <iterator>
#include <set>
#include <string>
#include <string_view>
#include <variant>

#include "codec/memcomparable.h"
#include "kv/txn/txn_scheduler.h"
#include "mvcc/backward_scanner.h"

namespace rutile::kv {
namespace {

using Locks = txn::ConcurrencyManager::Locks;

// Returns an error if a reverse scan from `upper` does not start in the region, because the keys
// just below it belong to another. An empty `upper` means the region's end.
std::optional<store::RegionError> UpperOutside(const store::Region& region,
                                               const std::string& upper) {
  if (upper.empty()) return std::nullopt;
  const std::string boundary = codec::EncodeMemcomparable(upper);
  if (boundary > region.start_key && (region.end_key.empty() || boundary <= region.end_key)) {
    return std::nullopt;
  }
  return store::KeyNotInRegionError(region, upper);
}

std::unique_ptr<mvcc::Scanner> NewScanner(const store::ReadView& data, const TxnScan& scan,
                                          const mvcc::View& view) {
  mvcc::Scanner::Options options = {.lower = scan.reverse ? scan.end : scan.start,
                                    .upper = scan.reverse ? scan.start : scan.end,
                                    .view = view,
                                    .key_only = scan.key_only,
                                    .sample_step = scan.sample_step,
                                    .within = store::BoundsOf(data)};
  if (scan.reverse) {
    return std::make_unique<mvcc::BackwardScanner>(data.snapshot, std::move(options));
  }
  return std::make_unique<mvcc::ForwardScanner>(data.snapshot, std::move(options));
}

const std::string& KeyOf(const mvcc::Scanner::Item& item) {
  return std::visit([](const auto& one) -> const std::string& { return one.key; }, item);
}

// Merges the in-memory locks that lie in the region into the items of a scan. Each lock replaces
// the item with the same key.
TxnItems WithLocks(const store::Region& region, const TxnScan& scan, TxnItems items,
                   const Locks& locks) {
  TxnItems in_memory, all;
  for (const auto& [key, lock] : locks) {
    if (KeyOutside(region, key)) continue;
    in_memory.emplace_back(mvcc::KeyIsLocked{.key = key, .lock = lock});
  }
  if (scan.reverse) std::reverse(in_memory.begin(), in_memory.end());
  // For equal keys, set_union takes the element of the first range.
  std::set_union(std::make_move_iterator(in_memory.begin()),
                 std::make_move_iterator(in_memory.end()), std::make_move_iterator(items.begin()),
                 std::make_move_iterator(items.end()), std::back_inserter(all),
                 [&](const auto& a, const auto& b) {
                   return scan.reverse ? KeyOf(b) < KeyOf(a) : KeyOf(a) < KeyOf(b);
                 });
  if (all.size() > scan.limit) all.erase(all.begin() + scan.limit, all.end());
  return all;
}

std::size_t ItemBytes(const mvcc::Scanner::Item& item) {
  const std::size_t bytes = KeyOf(item).size();
  if (const auto* pair = std::get_if<mvcc::Scanner::Pair>(&item)) return bytes + pair->value.size();
  const auto* locked = std::get_if<mvcc::KeyIsLocked>(&item);
  return locked == nullptr ? bytes : bytes + HeapBytesOf(locked->lock);
}

}  // namespace

std::optional<TxnReply<TxnItems>> TxnScanner::ScanSome(const store::ReadView& data,
                                                       const mvcc::View& view, const Locks& locks) {
  auto error =
      scan_.reverse ? UpperOutside(data.region, scan_.start) : KeyOutside(data.region, scan_.start);
  if (error) return *std::move(error);
  SampleTxnKey(data, scan_.start);
  if (scanner_ == nullptr) scanner_ = NewScanner(data, scan_, view);
  const Result<bool> is_complete = FillItems(view, *data.time_slice);
  if (!is_complete.ok()) return is_complete.status();
  if (!is_complete.value()) {
    if (data.time_slice->is_first()) {
      scanner_ = nullptr;
      items_.clear();
    }
    return std::nullopt;
  }
  if (locks.empty()) return std::move(items_);
  return WithLocks(data.region, scan_, std::move(items_), locks);
}

Result<bool> TxnScanner::FillItems(const mvcc::View& view, store::TimeSlice& time_slice) {
  scanner_->SetKeyBudget(time_slice.records_left());
  while (items_.size() < scan_.limit) {
    if (time_slice.IsExhausted()) return false;
    Result<std::optional<mvcc::Scanner::Item>> next = scanner_->Next();
    if (!next.ok() && store::TimeSlice::HasSkippedTooMany(next.status())) return false;
    if (!next.ok()) return next.status();
    if (!next.value()) return !scanner_->has_paused();
    items_.push_back(*std::move(next).value());
    if (time_slice.is_first()) {
      time_slice.CountRecord(ItemBytes(items_.back()));  // These items do not outlast the slice.
    } else {
      CountItem(items_.back(), time_slice);
    }
    if (view.must_be_latest && !std::holds_alternative<mvcc::Scanner::Pair>(items_.back())) break;
  }
  return true;
}

std::size_t HeapBytesOf(const mvcc::Lock& lock) {
  std::size_t bytes = lock.primary.size() + (lock.short_value ? lock.short_value->size() : 0);
  for (const std::string& key : lock.secondaries) bytes += sizeof(std::string) + key.size();
  for (const mvcc::Lock& holder : lock.holders) bytes += sizeof(holder) + HeapBytesOf(holder);
  return bytes;
}

void CountItem(const mvcc::Scanner::Item& item, store::TimeSlice& time_slice) {
  const std::size_t bytes = ItemBytes(item);
  time_slice.CountRecord(bytes);
  time_slice.CountResponseBytes(sizeof(item) + bytes);
}

std::vector<mvcc::KeyIsLocked> MergeLocks(const store::Region& region,
                                          std::vector<mvcc::KeyIsLocked> stored,
                                          const Locks& in_memory, std::size_t limit) {
  std::set<std::string_view> stored_keys;
  for (const mvcc::KeyIsLocked& one : stored) stored_keys.insert(one.key);
  std::vector<mvcc::KeyIsLocked> all;
  for (const auto& [key, lock] : in_memory) {
    if (!stored_keys.contains(key) && !KeyOutside(region, key)) {
      all.push_back({.key = key, .lock = lock});
    }
  }
  std::ranges::move(stored, std::back_inserter(all));
  std::ranges::stable_sort(all, {}, &mvcc::KeyIsLocked::key);
  // The limit must not separate the shared locks of one key.
  std::size_t end = std::min(all.size(), limit);
  while (end > 0 && end < all.size() && all[end].key == all[end - 1].key) ++end;
  all.erase(all.begin() + static_cast<std::ptrdiff_t>(end), all.end());
  return all;
}

}  // namespace rutile::kv
