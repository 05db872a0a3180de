#include "store/apply/apply_writer.h"

#include <algorithm>

#include "codec/keys.h"
#include "store/apply/applied_position.h"
#include "store/apply/range_deletion.h"

namespace rutile::store {
namespace {

void CopyChange(const engine::WriteBatch::Change& change, engine::WriteBatch* batch) {
  using ChangeKind = engine::WriteBatch::Kind;
  switch (change.kind) {
    case ChangeKind::kPut: return batch->Put(change.family, change.key, change.value);
    case ChangeKind::kDelete: return batch->Delete(change.family, change.key);
    case ChangeKind::kDeleteRange:
      return batch->DeleteRange(change.family, change.key, change.value);
  }
}

}  // namespace

Result<std::optional<std::string>> ApplyWriter::Get(engine::ColumnFamily family,
                                                    std::string_view key) {
  RUTILE_RETURN_IF_ERROR(Flush());
  Result<std::optional<std::string>> found = deps_.engine.Get(family, key);
  RUTILE_RETURN_IF_ERROR(RecordCorruption(found.status()));
  return found;
}

Status ApplyWriter::DeleteRange(engine::ColumnFamily family, std::string begin, std::string end) {
  deps_.group.ScheduleFlush();
  DeferRangeDeletion(*this, family, std::move(begin), std::move(end));
  return {};
}

void ApplyWriter::Advance(LogId id) {
  reached_ = id;
  complete_ = changes_.changes().size();
}

void ApplyWriter::DropCurrent() {
  static_cast<void>(TakeCurrent());
  steps_.clear();
}

void ApplyWriter::DropUnwritten() {
  changes_ = {};
  complete_ = 0;
  steps_.clear();
  reached_ = applied_;
}

Status ApplyWriter::Flush() {
  if (reached_ == applied_) return {};
  engine::WriteBatch current = TakeCurrent();
  changes_.Put(engine::ColumnFamily::kMeta, codec::AppliedKey(admin_.region().id),
               EncodeApplied(reached_));
  // A write can hit corruption too, because the engine reads the ranges that the batch deletes.
  RUTILE_RETURN_IF_ERROR(RecordCorruption(Write()));
  changes_ = std::move(current);
  complete_ = 0;
  // The remaining changes may or may not touch region metadata, so assume that they do.
  changes_metadata_ = changes_metadata_ && !changes_.empty();
  applied_ = reached_;
  return {};
}

engine::WriteBatch ApplyWriter::Release() {
  changes_.Put(engine::ColumnFamily::kMeta, codec::AppliedKey(admin_.region().id),
               EncodeApplied(reached_));
  CountRecords();
  complete_ = 0;
  return std::exchange(changes_, {});
}

Status ApplyWriter::Write() {
  CountRecords();
  if (!changes_metadata_) return deps_.engine.Write(changes_);
  BeginMetadataChange();
  Status status = deps_.engine.Write(changes_);
  EndMetadataChange();
  return status;
}

void ApplyWriter::EndMetadataChange() {
  metadata_cache_.EndChange();
  if (deps_.watcher != nullptr) deps_.watcher->OnRegionPresent(admin_.region());
}

Status ApplyWriter::RecordCorruption(Status status) {
  saw_corruption_ = saw_corruption_ || status.code() == Code::kCorruption;
  return status;
}

void ApplyWriter::CountRecords() {
  AddRecordsChanged(static_cast<std::uint64_t>(std::ranges::count(
      changes_.changes(), engine::ColumnFamily::kWrite, &engine::WriteBatch::Change::family)));
}

void ApplyWriter::AddRecordsChanged(std::uint64_t count) {
  if (count > 0) records_changed_.fetch_add(count, std::memory_order_relaxed);
}

engine::WriteBatch ApplyWriter::TakeCurrent() {
  engine::WriteBatch current;
  if (complete_ == changes_.changes().size()) return current;
  engine::WriteBatch complete;
  for (std::size_t i = 0; i < changes_.changes().size(); ++i) {
    CopyChange(changes_.changes()[i], i < complete_ ? &complete : &current);
  }
  changes_ = std::move(complete);
  return current;
}

}  // namespace rutile::store
