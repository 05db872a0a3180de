#include "mvcc/value_cursor.h"

#include <optional>
#include <utility>

#include "mvcc/keys.h"

namespace rutile::mvcc {

using engine::ColumnFamily;

Status MissingValue(Timestamp start_ts) {
  return Status(Code::kCorruption,
                "the value of a put that started at " + ToString(start_ts) + " is missing");
}

Result<std::string> ValueCursor::Load(std::string_view lock_key, Timestamp start_ts) {
  if (!std::exchange(has_loaded_, true)) {
    RUTILE_ASSIGN_OR_RETURN(
        std::optional<std::string> value,
        snapshot_.Get(ColumnFamily::kDefault, VersionOfLockKey(lock_key, start_ts)));
    if (!value) return MissingValue(start_ts);
    return *std::move(value);
  }
  if (const auto value = Peek(lock_key, start_ts)) return std::string(*value);
  if (!values_->Valid()) RUTILE_RETURN_IF_ERROR(values_->status());
  return MissingValue(start_ts);
}

std::optional<std::string_view> ValueCursor::Peek(std::string_view lock_key, Timestamp start_ts) {
  if (!has_loaded_) return std::nullopt;
  if (values_ != nullptr && values_->Valid()) {
    direction_ == Direction::kForward ? values_->Next() : values_->Prev();
    const auto next = values_->Valid() ? SplitVersionKey(values_->key()) : std::nullopt;
    if (next && next->timestamp == start_ts && next->lock_key == lock_key) return values_->value();
  }
  target_ = lock_key;
  AppendVersion(&target_, start_ts);
  MoveToTarget();
  if (!values_->Valid() || values_->key() != target_) return std::nullopt;
  return values_->value();
}

void ValueCursor::MoveToTarget() {
  if (values_ == nullptr) {
    values_ = snapshot_.NewIterator(ColumnFamily::kDefault, std::move(bounds_));
    return values_->Seek(target_);
  }
  for (int steps = 0; values_->Valid() && steps < kStepsBeforeSeek; ++steps) {
    const bool is_forward = direction_ == Direction::kForward;
    const int order = values_->key().compare(target_);
    if (order == 0) return;
    // The iterator is already past the target, so stepping cannot reach it.
    if (is_forward ? order > 0 : order < 0) break;
    is_forward ? values_->Next() : values_->Prev();
  }
  if (!values_->Valid() || values_->key() != target_) values_->Seek(target_);
}

}  // namespace rutile::mvcc
