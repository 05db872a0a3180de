#include "kv/consistency/shared_data.h"

#include <algorithm>
#include <utility>

#include "codec/crc64.h"
#include "codec/keys.h"
#include "kv/gc/safe_point.h"
#include "mvcc/keys.h"
#include "mvcc/records.h"

namespace rutile::kv {
namespace {

using engine::ColumnFamily;

constexpr std::size_t kMaxListedVersions = 100;

// Returns the position after the record. In the write CF it also skips the key's other versions,
// because whether a version is obsolete depends on the newer ones.
std::string PositionAfter(ColumnFamily family, std::string_view key) {
  if (family == ColumnFamily::kWrite) {
    if (const auto parts = mvcc::SplitVersionKey(key)) return mvcc::EndOfVersions(parts->lock_key);
  }
  return std::string(key) + '\0';
}

bool IsInEveryRelease(RegionId region, const store::DataRange& range) {
  return range.begin.starts_with(codec::kDataPrefix) ||
         (range.family == ColumnFamily::kMeta && range.begin != codec::HistoryMetadataKey(region));
}

}  // namespace

bool SharedRecords::Has(std::string_view key, std::string_view value) {
  const auto parts = mvcc::SplitVersionKey(key);
  if (safe_point_.IsZero() || !parts || key.starts_with(codec::kRawHistoryPrefix)) return true;
  if (parts->lock_key != lock_key_) classifier_ = mvcc::GcClassifier(safe_point_);
  lock_key_ = parts->lock_key;
  const auto write = mvcc::DecodeWrite(value);
  if (!write.ok()) return true;
  return classifier_.Classify(parts->timestamp, write.value()) !=
             mvcc::GcClassifier::Verdict::kGarbage ||
         mvcc::HasLongValue(write.value());
}

DataHasher::DataHasher(RegionId region, store::ApplyQueue::View view, DataPosition from,
                       std::size_t slice_bytes, bool lists)
    : region_(region),
      view_(std::move(view)),
      slice_bytes_(slice_bytes),
      lists_(lists),
      result_({.next = std::move(from)}) {}

Result<std::optional<DataHash>> DataHasher::Resume(std::size_t bytes) {
  if (!records_) {
    const store::Region region{.id = region_};
    RUTILE_ASSIGN_OR_RETURN(const mvcc::Timestamp safe_point,
                            SafePointOf({.snapshot = *view_.snapshot, .region = region}));
    records_.emplace(safe_point);
  }
  std::size_t read = 0;
  for (; result_.next.range < view_.ranges.size(); result_.next = {result_.next.range + 1, ""}) {
    if (iterator_ == nullptr) {
      iterator_ = view_.snapshot->NewIterator(range().family,
                                              {.lower = std::max(range().begin, result_.next.key),
                                               .upper = range().end,
                                               .is_bulk = true});
      iterator_->Seek({});
      // Earlier releases lack the other ranges, and must get the same hash.
      if (IsInEveryRelease(region_, range())) result_.hash = result_.hash * 31 + 1;
    }
    for (; iterator_->Valid(); iterator_->Next()) {
      const std::string_view key = iterator_->key(), value = iterator_->value();
      if (result_.bytes >= slice_bytes_ && result_.next.key <= key) return std::optional(result_);
      if (read >= bytes) return std::optional<DataHash>();
      read += key.size() + value.size();
      if (range().family != ColumnFamily::kWrite || records_->Has(key, value)) Add(key, value);
    }
    RUTILE_RETURN_IF_ERROR(iterator_->status());
    iterator_ = nullptr;
    // End the slice here. The rest of the range may hold obsolete versions on this replica and
    // nothing on another, and both must report the same position.
    if (result_.bytes >= slice_bytes_) return std::optional(result_);
  }
  result_.next = {};
  return std::optional(result_);
}

void DataHasher::Add(std::string_view key, std::string_view value) {
  result_.hash = codec::Crc64(key, result_.hash) * 31;
  result_.hash = codec::Crc64(value, result_.hash) * 31;
  result_.bytes += key.size() + value.size();
  ++result_.records;
  if (lists_) {
    versions_ = key < result_.next.key ? versions_ + 1 : 1;
    if (versions_ <= kMaxListedVersions) {
      listed_.push_back(ListRecord(result_.next.range, range().family, key, value));
    } else {
      listed_.back().digest = codec::Crc64(value, codec::Crc64(key, listed_.back().digest));
    }
  }
  result_.next.key = PositionAfter(range().family, key);
}

}  // namespace rutile::kv
