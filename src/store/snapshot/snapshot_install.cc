#include "store/snapshot/snapshot_install.h"

#include <string>
#include <utility>

#include "base/diagnostics/buggify.h"
#include "base/diagnostics/probe.h"
#include "codec/keys.h"
#include "store/apply/applied_position.h"

namespace rutile::store {

SnapshotInstall::SnapshotInstall(SnapshotFile file, std::vector<DataRange> held,
                                 std::size_t batch_bytes)
    : file_(std::move(file)), held_(std::move(held)), batch_bytes_(batch_bytes) {}

Result<StepProgress> SnapshotInstall::Step(StepContext& context) {
  if (!reader_) RUTILE_RETURN_IF_ERROR(Begin(context));
  RUTILE_ASSIGN_OR_RETURN(const bool more, WriteNextBatch(context));
  if (more) return StepProgress::Again();
  if (!reader_->ssts().empty()) RUTILE_RETURN_IF_ERROR(IngestSsts(context));
  batch_.Put(engine::ColumnFamily::kMeta, codec::AppliedKey(context.region),
             EncodeApplied(context.id));
  RUTILE_RETURN_IF_ERROR(Write(context.engine));
  return StepProgress::Done();
}

Status SnapshotInstall::Begin(StepContext& context) {
  RUTILE_ASSIGN_OR_RETURN(SnapshotReader reader, file_.OpenForReading());
  reader_.emplace(std::move(reader));
  ++context.records_changed;  // The deletion of the old data counts as one record.
  engine::WriteBatch deletions;
  for (const DataRange& range : held_) deletions.DeleteRange(range.family, range.begin, range.end);
  return context.engine.DeleteRanges(deletions);
}

Result<bool> SnapshotInstall::WriteNextBatch(StepContext& context) {
  SnapshotRecord record;
  while (true) {
    RUTILE_ASSIGN_OR_RETURN(const bool more, reader_->Next(&record));
    if (!more) return false;
    if (record.family == engine::ColumnFamily::kWrite) ++context.records_changed;
    batch_.Put(record.family, std::move(record.key), std::move(record.value));
    if (batch_.size_bytes() >= batch_bytes_ ||
        RUTILE_BUGGIFY("buggify store: a snapshot is installed in more steps")) {
      RUTILE_RETURN_IF_ERROR(Write(context.engine));
      return true;
    }
  }
}

Status SnapshotInstall::IngestSsts(StepContext& context) {
  RUTILE_SOMETIMES(true, "store: a snapshot is installed by ingesting SSTs");
  std::vector<engine::SstFile> ssts;
  for (const SnapshotSst& one : reader_->ssts()) {
    ssts.push_back(one.file);
    if (one.file.family == engine::ColumnFamily::kWrite) context.records_changed += one.records;
  }
  RUTILE_RETURN_IF_ERROR(Write(context.engine));
  RUTILE_RETURN_IF_ERROR(context.engine.Flush());
  return context.engine.Ingest(ssts);
}

Status SnapshotInstall::Write(engine::KvEngine& engine) {
  RUTILE_RETURN_IF_ERROR(engine.Write(batch_));
  batch_.Clear();
  return {};
}

}  // namespace rutile::store
