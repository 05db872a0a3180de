#pragma once

#include <vector>

#include "base/ids.h"
#include "base/status.h"
#include "engine/kv_engine.h"
#include "kv/changes/history_metadata.h"
#include "mvcc/types.h"
#include "store/apply/state_machine.h"
#include "store/region/region.h"

namespace rutile::kv {

struct IngestCommand;

// The part of KvStateMachine that writes what change feeds need beyond MVCC versions: the history
// of raw keys (see raw_history.h) and the region's HistoryMetadata. It writes nothing in a region
// whose commands have never had a timestamp.
//
// It relies on the proposer for timestamps that rise in log order.
//
// Not thread-safe: only the replica's apply executor calls it.
class RegionHistory {
 public:
  explicit RegionHistory(RegionId region) : region_(region) {}

  // Records a command that has passed all checks, unless it ingests SSTs.
  Status OnCommand(const store::Command& command, store::ApplyBatch& batch) {
    if (command.timestamp == 0 && metadata_.raw_since.IsZero()) return {};
    return Record(command, batch);
  }
  // Records an ingestion into `region`. Call it before the ingestion's own step is deferred.
  void OnIngest(const IngestCommand& command, mvcc::Timestamp timestamp,
                const store::Region& region, store::ApplyBatch& batch);
  // Forgets the bulk changes that no feed can ask for anymore.
  void OnSafePoint(mvcc::Timestamp safe_point, store::ApplyBatch& batch);

  // These correspond to the methods of store::StateMachine.
  static void AppendRanges(const store::Region& region, std::vector<store::DataRange>* ranges);
  Status Load(engine::KvEngine& engine);
  void Split(const std::vector<store::Region>& children, store::ApplyBatch& batch) const;
  Status CommitMerge(const store::Region& source, store::ApplyBatch& batch);

 private:
  Status Record(const store::Command& command, store::ApplyBatch& batch);
  Status RecordRawWrite(const store::Command& command, store::ApplyBatch& batch);
  void RecordRangeDeletions(const store::Command& command, store::ApplyBatch& batch);
  void Save(store::ApplyBatch& batch) const;

  const RegionId region_;
  HistoryMetadata metadata_;  // As of the last applied entry.
};

}  // namespace rutile::kv
