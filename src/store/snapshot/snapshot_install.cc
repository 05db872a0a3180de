#include "store/snapshot/snapshot_install.h"

#include <algorithm>
#include <string>
#include <utility>

#include "base/diagnostics/buggify.h"
#include "base/diagnostics/probe.h"
#include "codec/keys.h"
#include "store/apply/applied_position.h"

namespace rutile::store {
namespace {

// The writers of all regions wait for each engine write.
constexpr std::size_t kMaxInstallBatchBytes = std::size_t{16} << 10;
// SSTs that overlap the tombstones of the old data go to level 0, where too many files slow down
// all writers. So they are ingested a few at a time, with pauses while compactions are behind.
constexpr std::size_t kSstsPerIngestion = 4;
constexpr Duration kCompactionPause = Milliseconds(50);
// The install continues after this many pauses in a row, because compactions may be unable to run.
constexpr int kMaxCompactionPauses = 100;

}  // namespace

SnapshotInstall::SnapshotInstall(SnapshotFile file, std::vector<DataRange> held,
                                 std::size_t batch_bytes)
    : file_(std::move(file)),
      held_(std::move(held)),
      batch_bytes_(std::min(batch_bytes, kMaxInstallBatchBytes)) {}

Result<StepProgress> SnapshotInstall::Step(StepContext& context) {
  if (!reader_) RUTILE_RETURN_IF_ERROR(Begin(context));
  if (has_more_records_) {
    RUTILE_ASSIGN_OR_RETURN(has_more_records_, WriteNextBatch(context));
    if (has_more_records_) return StepProgress::Again();
  }
  if (ingested_ < reader_->ssts().size()) {
    if (context.engine.IsCompactionBehind() && ++pauses_ <= kMaxCompactionPauses) {
      return StepProgress::Again(kCompactionPause);
    }
    pauses_ = 0;
    RUTILE_RETURN_IF_ERROR(IngestNextSsts(context));
    if (ingested_ < reader_->ssts().size()) return StepProgress::Again();
  }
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
  // A replica that stopped here might be missing from the quorum that its rebuild needs.
  return context.engine.DeleteAroundDamage(deletions);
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

Status SnapshotInstall::IngestNextSsts(StepContext& context) {
  RUTILE_SOMETIMES(true, "store: a snapshot is installed by ingesting SSTs");
  if (ingested_ == 0) {
    RUTILE_RETURN_IF_ERROR(Write(context.engine));
    RUTILE_RETURN_IF_ERROR(context.engine.Flush());
  }
  std::vector<engine::SstFile> ssts;
  for (; ingested_ < reader_->ssts().size() && ssts.size() < kSstsPerIngestion; ++ingested_) {
    const SnapshotSst& one = reader_->ssts()[ingested_];
    ssts.push_back(one.file);
    if (one.file.family == engine::ColumnFamily::kWrite) context.records_changed += one.records;
  }
  return context.engine.Ingest(ssts);
}

Status SnapshotInstall::Write(engine::KvEngine& engine) {
  RUTILE_RETURN_IF_ERROR(engine.Write(batch_));
  batch_.Clear();
  return {};
}

}  // namespace rutile::store
