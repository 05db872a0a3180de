#pragma once

#include <cstdint>
#include <memory>
#include <vector>

#include "base/ids.h"
#include "base/status.h"
#include "engine/kv_engine.h"
#include "env/env.h"
#include "store/apply/state_machine.h"
#include "store/snapshot/snapshot_file.h"

namespace rutile::store {

// Replaces a region's data in the engine with a received snapshot. It works in steps, so that other
// tasks can run in between: Begin(), WriteNextBatch() until that returns false, IngestSsts() if
// there are SSTs, and Finish().
//
// Until Finish(), the engine holds a mixture of old and new data under the old applied position. A
// crash in between is repaired at the next start: the log begins after the snapshot and the engine
// is behind that, so the install is repeated from the file, which is kept until the result is
// durable.
//
// Not thread-safe.
class SnapshotInstall {
 public:
  // `held` are the ranges in which the region may have old data; they are deleted. The references
  // must outlive the install.
  static Result<std::unique_ptr<SnapshotInstall>> Begin(engine::KvEngine& engine, FileSystem& files,
                                                        RegionId region, LogId id,
                                                        const std::vector<DataRange>& held);

  // Writes the next records, up to about `bytes`. Returns true if there are more.
  Result<bool> WriteNextBatch(std::size_t bytes);
  // Returns whether the rest of the snapshot is in SSTs. Call it once all records are written.
  bool has_ssts() const { return !reader_.ssts().empty(); }
  // Flushes the engine and then ingests the SSTs, blocking meanwhile. Without the flush, a crash
  // could leave the ingested records among data from when the keys belonged to another region,
  // which would then replay its log on top of them.
  Status IngestSsts();
  // Writes the remaining records together with the snapshot's applied position.
  Status Finish();

  LogId id() const { return id_; }
  const SnapshotFile& file() const { return file_; }
  // Returns the number of write CF records installed so far, plus one for the deletion of the old
  // data.
  std::uint64_t records_changed() const { return records_changed_; }

 private:
  SnapshotInstall(engine::KvEngine& engine, RegionId region, LogId id, SnapshotFile file,
                  SnapshotReader reader);
  Status Write();

  engine::KvEngine& engine_;
  const RegionId region_;
  const LogId id_;
  const SnapshotFile file_;
  SnapshotReader reader_;
  engine::WriteBatch batch_;
  std::uint64_t records_changed_ = 1;
};

}  // namespace rutile::store
