#include "store/apply/apply_writer.h"

#include "base/diagnostics/probe.h"
#include "codec/keys.h"
#include "engine/delete_range.h"
#include "env/disk_wait.h"
#include "store/apply/applied_position.h"

namespace rutile::store {
namespace {

// Every read consults the lost ranges. Beyond this many, apply stops and waits for a rebuild.
constexpr std::size_t kMaxLostRanges = 1024;

}  // namespace

Result<std::optional<std::string>> ApplyWriter::Get(engine::ColumnFamily family,
                                                    std::string_view key) {
  RUTILE_RETURN_IF_ERROR(Flush());
  Result<std::optional<std::string>> found = deps_.engine.Get(family, key);
  RUTILE_RETURN_IF_ERROR(RecordCorruption(found.status()));
  return found;
}

bool ApplyWriter::HasPeers() const {
  return admin_.region().id >= kFirstUserRegion && admin_.region().peers.size() > 1;
}

// A replica that stopped here would be no copy of its intact keys for its peers any more.
Status ApplyWriter::ContinueDespite(Status error, const std::optional<DataRange>& unknown) {
  if (!saw_corruption_ || !HasPeers() || deps_.engine.LostRanges().size() >= kMaxLostRanges) {
    return error;
  }
  RUTILE_SOMETIMES(true, "store: apply continues despite a damaged key");
  saw_corruption_ = false;
  if (!unknown) return {};
  return deps_.engine.MarkLost({unknown->family, unknown->begin, unknown->end,
                                "region " + ToString(admin_.region().id) +
                                    " has applied a write that depends on a damaged key"});
}

// Earlier entries are written first, so that the engine can tell how large the range is.
Status ApplyWriter::DeleteRange(engine::ColumnFamily family, std::string begin, std::string end) {
  RUTILE_RETURN_IF_ERROR(Flush());
  deps_.group.ScheduleFlush();
  changes_.DeleteRange(family, std::move(begin), std::move(end));
  deletes_range_ = true;
  return {};
}

Status ApplyWriter::DeferLargeDeletions() {
  // A change of the metadata must go through Write(), for the sake of its cache.
  if (!std::exchange(deletes_range_, false) || changes_metadata_) return {};
  const Result<bool> is_large = [this] {
    const CachedReadsOnly cached;  // Other regions must not wait for the disk.
    return engine::HasLargeDeletions(deps_.engine, changes_);
  }();
  const bool is_damaged = is_large.status().code() == Code::kCorruption && HasPeers();
  RUTILE_SOMETIMES(is_damaged, "store: a range deletion continues despite damaged keys");
  if (!is_damaged) {
    RUTILE_RETURN_IF_ERROR(RecordCorruption(is_large.status()));
    if (!is_large.value()) return {};
  }
  RUTILE_SOMETIMES(true, "store: a range is deleted in a blocking step");
  CountRecords();
  Defer([changes = std::exchange(changes_, {}),
         has_peers = HasPeers()](StepContext& context) mutable -> Result<StepProgress> {
    changes.Put(engine::ColumnFamily::kMeta, codec::AppliedKey(context.region),
                EncodeApplied(context.id));
    RUTILE_RETURN_IF_ERROR(has_peers ? context.engine.DeleteAroundDamage(changes)
                                     : context.engine.DeleteRanges(changes));
    return StepProgress::Done();
  });
  return {};
}

void ApplyWriter::Advance(LogId id) {
  reached_ = id;
  complete_ = changes_.changes().size();
}

void ApplyWriter::DropCurrent() {
  static_cast<void>(TakeCurrent());
  steps_.clear();
  deletes_range_ = false;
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
  using engine::ColumnFamily;
  std::uint64_t versions = 0;
  bool frees_space = false;
  for (const engine::WriteBatch::Change& change : changes_.changes()) {
    if (change.family == ColumnFamily::kWrite) ++versions;
    if (change.kind != engine::WriteBatch::Kind::kDelete) continue;
    frees_space |= change.family == ColumnFamily::kDefault || change.family == ColumnFamily::kWrite;
  }
  AddRecordsChanged(versions);
  if (frees_space) deps_.group.ScheduleFlush();
}

void ApplyWriter::AddRecordsChanged(std::uint64_t count) {
  if (count > 0) records_changed_.fetch_add(count, std::memory_order_relaxed);
}

engine::WriteBatch ApplyWriter::TakeCurrent() {
  engine::WriteBatch current;
  if (complete_ == changes_.changes().size()) return current;
  engine::WriteBatch complete;
  for (std::size_t i = 0; i < changes_.changes().size(); ++i) {
    (i < complete_ ? complete : current).Add(changes_.changes()[i]);
  }
  changes_ = std::move(complete);
  return current;
}

}  // namespace rutile::store
