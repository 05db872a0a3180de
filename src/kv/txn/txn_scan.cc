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

// A scan checks its time slice after this many bytes of plain pairs.
constexpr std::size_t kPlainRunBytes = std::size_t{16} << 10;

// Returns an error if a reverse scan from `upper` does not start in the region, because the keys
// just below it belong to another. An empty `upper` means the region's end.
std::optional<store::RegionError> UpperOutside(const store::Region& region,
                                               const std::string& upper) {
  if (upper.empty()) return std::nullopt;
  const std::string boundary = codec::EncodeMemcomparable(upper);
  // If the region ends at a raw key, the first key after it stands for that end.
  if (boundary > region.start_key && (region.end_key.empty() || boundary <= region.end_key ||
                                      upper == codec::MemcomparableLowerBound(region.end_key))) {
    return std::nullopt;
  }
  return store::KeyNotInRegionError(region, upper);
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

void CountItemBytes(std::size_t bytes, store::TimeSlice& time_slice) {
  time_slice.CountRecord(bytes);
  time_slice.CountResponseBytes(sizeof(mvcc::Scanner::Item) + bytes);
}

}  // namespace

// Charges the items of one time slice, and passes each to the scan's sink or to its reply.
class TxnScanner::Collector final : public mvcc::PairSink {
 public:
  Collector(TxnScanner& scanner, const Locks& locks, store::TimeSlice& time_slice)
      : scan_(scanner.scan_), items_(scanner.items_), locks_(locks), time_slice_(time_slice) {}

  void Consume(std::string_view key, std::string_view value, mvcc::Timestamp commit_ts) override {
    CountItemBytes(key.size() + value.size(), time_slice_);
    if (TrySink(key, value, commit_ts)) return;
    items_.emplace_back(mvcc::Scanner::Pair{
        .key = std::string(key), .value = std::string(value), .commit_ts = commit_ts});
  }

  void Add(mvcc::Scanner::Item&& item) {
    CountItem(item, time_slice_);
    const auto* pair = std::get_if<mvcc::Scanner::Pair>(&item);
    if (pair != nullptr && TrySink(pair->key, pair->value, pair->commit_ts)) return;
    items_.push_back(std::move(item));
  }

  // Returns how many pairs it has taken from `scanner`.
  std::size_t AddPlainPairs(mvcc::Scanner& scanner, std::size_t max_pairs) {
    if (scan_.sink == nullptr || !items_.empty() || !locks_.empty()) {
      return scanner.ScanPlainPairs(max_pairs, *this, kPlainRunBytes).pairs;
    }
    const auto run = scanner.ScanPlainPairs(max_pairs, *scan_.sink, kPlainRunBytes);
    if (run.pairs == 0) return 0;
    time_slice_.CountRecord(run.bytes, run.pairs);
    time_slice_.CountResponseBytes(run.pairs * sizeof(mvcc::Scanner::Item) + run.bytes);
    scan_.limit -= static_cast<std::uint32_t>(run.pairs);
    return run.pairs;
  }

 private:
  bool TrySink(std::string_view key, std::string_view value, mvcc::Timestamp commit_ts) {
    if (scan_.sink == nullptr || !items_.empty() || HasReachedMemoryLock(key)) return false;
    scan_.sink->Consume(key, value, commit_ts);
    --scan_.limit;
    return true;
  }

  bool HasReachedMemoryLock(std::string_view key) const {
    if (locks_.empty()) return false;
    return scan_.reverse ? key <= locks_.rbegin()->first : key >= locks_.begin()->first;
  }

  TxnScan& scan_;
  TxnItems& items_;
  const Locks& locks_;
  store::TimeSlice& time_slice_;
};

std::optional<TxnReply<TxnItems>> TxnScanner::ScanSome(const store::ReadView& data,
                                                       const mvcc::View& view, const Locks& locks) {
  auto error =
      scan_.reverse ? UpperOutside(data.region, scan_.start) : KeyOutside(data.region, scan_.start);
  // The Rust client sends an empty reverse range to the region of its lower bound.
  if (error && scan_.start == scan_.end && !KeyOutside(data.region, scan_.end)) return TxnItems();
  if (error) return *std::move(error);
  SampleTxnKey(data, scan_.start);
  data.time_slice->ExpectRecords(scan_.limit);
  if (data.time_slice->IsExhausted()) return std::nullopt;
  if (scanner_ == nullptr) OpenScanner(data, view);
  // Items are large, so growing their vector would cost about as much as reading them.
  constexpr std::size_t kMaxReservedItems = 8192;
  if (scan_.sink == nullptr) items_.reserve(std::min<std::size_t>(scan_.limit, kMaxReservedItems));
  const Result<bool> is_complete = FillItems(view, locks, *data.time_slice);
  if (!is_complete.ok()) return is_complete.status();
  if (!is_complete.value()) {
    if (data.time_slice->is_first()) {
      remainder_ = std::make_unique<mvcc::Scanner::Options>(scanner_->Remainder());
      scanner_ = nullptr;
    }
    return std::nullopt;
  }
  if (locks.empty()) return std::move(items_);
  return WithLocks(data.region, scan_, std::move(items_), locks);
}

void TxnScanner::OpenScanner(const store::ReadView& data, const mvcc::View& view) {
  mvcc::Scanner::Options options = {.lower = scan_.reverse ? scan_.end : scan_.start,
                                    .upper = scan_.reverse ? scan_.start : scan_.end,
                                    .view = view,
                                    .key_only = scan_.key_only,
                                    .sample_step = scan_.sample_step,
                                    .within = store::BoundsOf(data)};
  // A long scan is cached like the same keys in several shorter scans.
  options.within.is_bulk = false;
  if (remainder_ != nullptr) {
    options.within.lower = remainder_->within.lower;
    options.within.upper = remainder_->within.upper;
    options.sample_offset = remainder_->sample_offset;
  }
  if (scan_.reverse) {
    scanner_ = std::make_unique<mvcc::BackwardScanner>(data.snapshot, std::move(options));
  } else {
    scanner_ = std::make_unique<mvcc::ForwardScanner>(data.snapshot, std::move(options));
  }
}

Result<bool> TxnScanner::FillItems(const mvcc::View& view, const Locks& locks,
                                   store::TimeSlice& time_slice) {
  Collector collector(*this, locks, time_slice);
  scanner_->SetKeyBudget(time_slice.records_left());
  while (items_.size() < scan_.limit) {
    if (time_slice.IsExhausted()) return false;
    if (scan_.sample_step <= 1) {
      const std::size_t budget = scanner_->key_budget();
      const std::size_t max_pairs = std::min(scan_.limit - items_.size(), budget);
      const std::size_t pairs = collector.AddPlainPairs(*scanner_, max_pairs);
      scanner_->SetKeyBudget(budget - pairs);
      if (pairs > 0) continue;
    }
    Result<std::optional<mvcc::Scanner::Item>> next = scanner_->Next();
    if (!next.ok() && engine::IsInterrupted(next.status())) return false;
    if (!next.ok()) return next.status();
    if (!next.value()) return !scanner_->has_paused();
    const bool is_pair = std::holds_alternative<mvcc::Scanner::Pair>(*next.value());
    collector.Add(*std::move(next).value());
    if (view.must_be_latest && !is_pair) break;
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
  CountItemBytes(ItemBytes(item), time_slice);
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
