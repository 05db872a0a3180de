#include "kv/consistency/shared_data.h"

#include <algorithm>
#include <utility>

#include "codec/crc64.h"
#include "kv/gc/safe_point.h"
#include "mvcc/keys.h"
#include "mvcc/records.h"

namespace rutile::kv {
namespace {

using engine::Family;

// Behind the record, and behind all versions of its key: which of those that follow are garbage
// shows only with those before.
std::string After(Family family, std::string_view key) {
  if (family == Family::kWrite) {
    if (const auto parts = mvcc::SplitVersionKey(key)) return mvcc::EndOfVersions(parts->lock_key);
  }
  return std::string(key) + '\0';
}

}  // namespace

bool SharedRecords::Has(std::string_view key, std::string_view value) {
  const auto parts = mvcc::SplitVersionKey(key);
  if (safe_point_.IsZero() || !parts) return true;
  if (parts->lock_key != of_) sieve_ = mvcc::GarbageSieve(safe_point_);
  of_ = parts->lock_key;
  const auto write = mvcc::DecodeWrite(value);
  if (!write.ok()) return true;
  return sieve_.Judge(parts->timestamp, write.value()) != mvcc::GarbageSieve::Verdict::kGarbage ||
         mvcc::HasLongValue(write.value());
}

DataHasher::DataHasher(RegionId region, store::ApplyQueue::View view, DataPosition from,
                       std::size_t slice_bytes)
    : region_(region),
      view_(std::move(view)),
      slice_bytes_(slice_bytes),
      found_({.next = std::move(from)}) {}

Result<std::optional<DataHash>> DataHasher::GoOn(std::size_t bytes) {
  if (!records_) {
    const store::Region region{.id = region_};
    RUTILE_ASSIGN_OR_RETURN(const mvcc::Timestamp safe_point,
                            SafePointOf({.snapshot = *view_.snapshot, .region = region}));
    records_.emplace(safe_point);
  }
  std::size_t read = 0;
  for (; found_.next.range < view_.ranges.size(); found_.next = {found_.next.range + 1, ""}) {
    if (iterator_ == nullptr) {
      iterator_ = view_.snapshot->NewIterator(range().family,
                                              {.lower = std::max(range().begin, found_.next.key),
                                               .upper = range().end,
                                               .is_bulk = true});
      iterator_->Seek({});
      found_.hash = found_.hash * 31 + 1;
    }
    for (; iterator_->Valid(); iterator_->Next()) {
      const std::string_view key = iterator_->key(), value = iterator_->value();
      if (found_.bytes >= slice_bytes_ && found_.next.key <= key) return std::optional(found_);
      if (read >= bytes) return std::optional<DataHash>();
      read += key.size() + value.size();
      if (range().family != Family::kWrite || records_->Has(key, value)) Add(key, value);
    }
    RUTILE_RETURN_IF_ERROR(iterator_->status());
    iterator_ = nullptr;
    // What follows in the range may be garbage here, and elsewhere nothing.
    if (found_.bytes >= slice_bytes_) return std::optional(found_);
  }
  found_.next = {};
  return std::optional(found_);
}

void DataHasher::Add(std::string_view key, std::string_view value) {
  found_.hash = codec::Crc64(key, found_.hash) * 31;
  found_.hash = codec::Crc64(value, found_.hash) * 31;
  found_.bytes += key.size() + value.size();
  ++found_.records;
  found_.next.key = After(range().family, key);
}

}  // namespace rutile::kv
