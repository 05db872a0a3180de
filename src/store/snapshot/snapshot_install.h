#pragma once

#include <cstddef>
#include <optional>
#include <vector>

#include "base/status.h"
#include "engine/kv_engine.h"
#include "store/apply/blocking_step.h"
#include "store/apply/state_machine.h"
#include "store/snapshot/snapshot_file.h"

namespace rutile::store {

// Replaces a region's data in the engine with a received snapshot. It is a BlockingStep that
// deletes the old data, writes the snapshot's records one batch per call, ingests its SSTs, and
// finally writes its applied position.
//
// Until then, the engine holds a mixture of old and new data under the old applied position. A
// crash in between is repaired at the next start: the log begins after the snapshot and the engine
// is behind that, so the install is repeated from the file, which is kept until the result is
// durable.
//
// Not thread-safe.
class SnapshotInstall {
 public:
  // `held` are the ranges in which the region may have old data; they are deleted.
  SnapshotInstall(SnapshotFile file, std::vector<DataRange> held, std::size_t batch_bytes);

  Result<StepProgress> Step(StepContext& context);

  const SnapshotFile& file() const { return file_; }

 private:
  // Opens the file and deletes the old data.
  Status Begin(StepContext& context);
  // Writes the next records, up to about `batch_bytes_`. Returns true if there are more.
  Result<bool> WriteNextBatch(StepContext& context);
  // Ingests the next few SSTs. The engine is flushed before the first. Without the flush, a crash
  // could leave the ingested records among data from when the keys belonged to another region,
  // which would then replay its log on top of them.
  Status IngestNextSsts(StepContext& context);
  Status Write(engine::KvEngine& engine);

  const SnapshotFile file_;
  const std::vector<DataRange> held_;
  const std::size_t batch_bytes_;
  std::optional<SnapshotReader> reader_;  // It is set once the install has begun.
  engine::WriteBatch batch_;
  bool has_more_records_ = true;
  std::size_t ingested_ = 0;  // The number of SSTs that the engine has.
  int pauses_ = 0;            // The number of pauses since the last ingestion.
};

}  // namespace rutile::store
