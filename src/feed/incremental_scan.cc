#include "feed/incremental_scan.h"

#include <algorithm>
#include <utility>

#include "codec/keys.h"
#include "codec/memcomparable.h"
#include "feed/read_ahead.h"
#include "feed/row_reader.h"
#include "kv/bulk/txn_value_filter.h"
#include "kv/raw/raw_value.h"
#include "mvcc/keys.h"

namespace rutile::feed {
namespace {

engine::Bounds DataBoundsOf(const KeyRange& range) {
  return {.lower = codec::DataKey(range.lower),
          .upper = codec::DataEndKey(range.upper),
          .is_bulk = true};
}

// Moves past the versions of the key at the iterator. Most keys have so few that steps are cheaper
// than a seek.
void SkipOlderVersions(engine::Iterator& iterator, const std::string& prefix) {
  constexpr int kStepsBeforeSeek = 8;
  for (int steps = 0; steps < kStepsBeforeSeek; ++steps) {
    iterator.Next();
    if (!iterator.Valid() || !iterator.key().starts_with(prefix)) return;
  }
  iterator.Seek(mvcc::EndOfVersions(prefix));
}

// Walks the raw keys of a range, and yields the values that they had at a timestamp: the old value
// of a key's first later change, or else its current value.
class RawStateCursor {
 public:
  // Without `at`, the history is ignored. `has_txn_values` says that transactions share the keys.
  RawStateCursor(const engine::Snapshot& snapshot, const KeyRange& range,
                 std::optional<mvcc::Timestamp> at, bool has_txn_values)
      : at_(at.value_or(mvcc::kMaxTimestamp)),
        current_(snapshot.NewIterator(engine::ColumnFamily::kDefault, DataBoundsOf(range))) {
    current_->Seek(codec::DataKey(range.lower));
    if (has_txn_values) txn_values_.emplace(snapshot);
    if (!at) return;
    const engine::Bounds bounds = kv::RawHistoryBounds(range);
    history_ = snapshot.NewIterator(engine::ColumnFamily::kWrite, bounds);
    history_->Seek(bounds.lower);
  }

  // Returns the next key that has a value or a history, or nothing at the end.
  Result<std::optional<std::string>> PeekKey() const {
    std::optional<std::string> key;
    if (current_->Valid()) key = codec::UserKey(current_->key());
    RUTILE_RETURN_IF_ERROR(current_->status());
    if (history_ == nullptr) return key;
    RUTILE_RETURN_IF_ERROR(history_->status());
    if (!history_->Valid()) return key;
    RUTILE_ASSIGN_OR_RETURN(Version version, ParseVersion(history_->key()));
    if (!key || version.key < *key) key = std::move(version.key);
    return key;
  }

  // Moves past `key`, which PeekKey() has returned, and returns its value in stored form.
  Result<std::optional<std::string>> TakeValue(const std::string& key) {
    std::optional<std::string> value;
    if (current_->Valid() && codec::UserKey(current_->key()) == key) {
      bool is_transactional = false;
      if (txn_values_) {
        RUTILE_ASSIGN_OR_RETURN(is_transactional,
                                txn_values_->Matches(current_->key(), current_->value()));
      }
      if (!is_transactional) value = current_->value();
      current_->Next();
    }
    if (history_ == nullptr) return value;
    const std::string newest = kv::RawHistoryKey(key, mvcc::kMaxTimestamp);
    const std::string prefix = newest.substr(0, newest.size() - engine::kVersionBytes);
    if (!history_->Valid() || !history_->key().starts_with(prefix)) return value;
    history_->SeekBefore(kv::RawHistoryKey(key, at_));
    if (history_->Valid() && history_->key().starts_with(prefix)) {
      RUTILE_ASSIGN_OR_RETURN(kv::RawChange change, kv::DecodeRawChange(history_->value()));
      value = std::move(change.old_value);
    }
    RUTILE_RETURN_IF_ERROR(history_->status());
    history_->Seek(mvcc::EndOfVersions(prefix));
    return value;
  }

 private:
  const mvcc::Timestamp at_;
  const std::unique_ptr<engine::Iterator> current_;
  std::unique_ptr<engine::Iterator> history_;
  std::optional<kv::TxnValueFilter> txn_values_;
};

}  // namespace

IncrementalScan::IncrementalScan(const Context& context, const Request& request,
                                 std::shared_ptr<const engine::Snapshot> snapshot)
    : context_(context), request_(request), snapshot_(std::move(snapshot)) {
  if (request.range.empty()) return;
  if (request.mode != Mode::kRawLive) next_version_ = VersionBounds().lower;
  if (!request.initial_from) return;
  std::string from = *request.initial_from;
  if (context.deps.are_raw_keys_encoded && !from.empty()) from = codec::EncodeMemcomparable(from);
  from = std::max(from, request.range.lower);
  if (request.range.Contains(from)) next_initial_ = std::move(from);
}

Result<std::vector<Row>> IncrementalScan::ReadPage(Budget& budget) {
  std::vector<Row> rows;
  if (const std::optional<std::string> key = std::exchange(next_initial_, std::nullopt)) {
    RUTILE_RETURN_IF_ERROR(ReadInitialState(*key, budget, &rows));
  } else {
    RUTILE_RETURN_IF_ERROR(ReadVersions(budget, &rows));
  }
  return rows;
}

Status IncrementalScan::ReadInitialState(const std::string& from, Budget& budget,
                                         std::vector<Row>* rows) {
  const bool is_encoded = context_.deps.are_raw_keys_encoded;
  std::optional<mvcc::Timestamp> at;
  if (request_.mode == Mode::kRawHistory) at = request_.checkpoint;
  RawStateCursor cursor(*snapshot_, {.lower = from, .upper = request_.range.upper}, at,
                        !is_encoded);
  const std::uint64_t now_seconds = context_.deps.now_seconds();
  while (true) {
    RUTILE_ASSIGN_OR_RETURN(std::optional<std::string> key, cursor.PeekKey());
    if (!key || budget.is_spent()) {
      next_initial_ = std::move(key);
      return {};
    }
    budget.Spend(1, 0);
    RUTILE_ASSIGN_OR_RETURN(std::optional<std::string> value, cursor.TakeValue(*key));
    if (!value) continue;
    RUTILE_ASSIGN_OR_RETURN(Row row, RawRow(*key, {.value = std::move(value)}, is_encoded));
    if (!kv::RawValue{.expires_at = row.expires_at}.IsLive(now_seconds)) continue;
    budget.Spend(0, MemoryOf(row));
    rows->push_back(std::move(row));
  }
}

Status IncrementalScan::ReadVersions(Budget& budget, std::vector<Row>* rows) {
  // A row needs a lookup, which costs about as much as stepping over this many records.
  constexpr std::size_t kRecordsPerRow = 8;
  RowReader reader(*snapshot_, request_.id.region, context_.deps.are_raw_keys_encoded);
  std::unique_ptr<engine::Iterator> iterator;
  while (!budget.is_spent()) {
    if (!found_.empty()) {
      RUTILE_ASSIGN_OR_RETURN(std::optional<Row> row,
                              reader.Read(found_.back(), request_.wants_old_values));
      found_.pop_back();
      budget.Spend(kRecordsPerRow, row ? MemoryOf(*row) : 0);
      if (row) rows->push_back(*std::move(row));
      continue;
    }
    if (!next_version_) break;
    if (iterator == nullptr) {
      iterator = snapshot_->NewIterator(engine::ColumnFamily::kWrite, VersionBounds());
      iterator->Seek(*next_version_);
    }
    RUTILE_RETURN_IF_ERROR(FindVersions(*iterator, budget));
  }
  return {};
}

Status IncrementalScan::FindVersions(engine::Iterator& iterator, Budget& budget) {
  std::string prefix;
  while (iterator.Valid() && !budget.is_spent() && found_.size() < kReadAheadVersions) {
    const std::optional<mvcc::VersionKeyParts> parts = mvcc::SplitVersionKey(iterator.key());
    if (!parts) return Status(Code::kCorruption, "a key of the write CF has no timestamp");
    if (parts->timestamp > request_.checkpoint) {
      found_.emplace_back(iterator.key());
      iterator.Next();
    } else {
      budget.Spend(1, 0);
      prefix = parts->lock_key;
      SkipOlderVersions(iterator, prefix);
    }
  }
  RUTILE_RETURN_IF_ERROR(iterator.status());
  next_version_ = iterator.Valid() ? std::optional<std::string>(iterator.key()) : std::nullopt;
  ReadAhead(context_, snapshot_, request_.id.region, found_, request_.wants_old_values);
  std::ranges::reverse(found_);
  return {};
}

engine::Bounds IncrementalScan::VersionBounds() const {
  engine::Bounds bounds = request_.mode == Mode::kTransactional
                              ? DataBoundsOf(request_.range)
                              : kv::RawHistoryBounds(request_.range);
  bounds.newer_than = request_.checkpoint.value();
  return bounds;
}

}  // namespace rutile::feed
