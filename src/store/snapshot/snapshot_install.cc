#include "store/snapshot/snapshot_install.h"

#include <string>
#include <utility>

#include "base/diagnostics/buggify.h"
#include "base/diagnostics/probe.h"
#include "codec/keys.h"
#include "engine/delete_range.h"
#include "store/apply/applied_position.h"

namespace rutile::store {

SnapshotInstall::SnapshotInstall(engine::KvEngine& engine, RegionId region, LogId id,
                                 SnapshotFile file, SnapshotReader reader)
    : engine_(engine),
      region_(region),
      id_(id),
      file_(std::move(file)),
      reader_(std::move(reader)) {}

Result<std::unique_ptr<SnapshotInstall>> SnapshotInstall::Begin(
    engine::KvEngine& engine, FileSystem& files, RegionId region, LogId id,
    const std::vector<DataRange>& held) {
  SnapshotFile file(files, region, id);
  RUTILE_ASSIGN_OR_RETURN(SnapshotReader reader, file.OpenForReading());
  std::unique_ptr<SnapshotInstall> install(
      new SnapshotInstall(engine, region, id, std::move(file), std::move(reader)));
  for (const DataRange& range : held) {
    RUTILE_RETURN_IF_ERROR(
        engine::DeleteRange(engine, range.family, range.begin, range.end, &install->batch_));
  }
  return install;
}

Result<bool> SnapshotInstall::WriteNextBatch(std::size_t bytes) {
  SnapshotRecord record;
  while (true) {
    RUTILE_ASSIGN_OR_RETURN(const bool more, reader_.Next(&record));
    if (!more) break;
    if (record.family == engine::ColumnFamily::kWrite) ++records_changed_;
    batch_.Put(record.family, std::move(record.key), std::move(record.value));
    if (batch_.size_bytes() >= bytes ||
        RUTILE_BUGGIFY("buggify store: a snapshot is installed in more steps")) {
      RUTILE_RETURN_IF_ERROR(Write());
      return true;
    }
  }
  // The deletions must be written before the SSTs are ingested. The other records may go with them.
  if (has_ssts()) RUTILE_RETURN_IF_ERROR(Write());
  return false;
}

Status SnapshotInstall::Write() {
  RUTILE_RETURN_IF_ERROR(engine_.Write(batch_));
  batch_.Clear();
  return {};
}

Status SnapshotInstall::IngestSsts() {
  RUTILE_SOMETIMES(true, "store: a snapshot is installed by ingesting SSTs");
  std::vector<engine::SstFile> ssts;
  for (const SnapshotSst& one : reader_.ssts()) {
    ssts.push_back(one.file);
    if (one.file.family == engine::ColumnFamily::kWrite) records_changed_ += one.records;
  }
  RUTILE_RETURN_IF_ERROR(engine_.Flush());
  return engine_.Ingest(ssts);
}

Status SnapshotInstall::Finish() {
  batch_.Put(engine::ColumnFamily::kMeta, codec::AppliedKey(region_), EncodeApplied(id_));
  return Write();
}

}  // namespace rutile::store
