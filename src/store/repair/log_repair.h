#pragma once

#include "base/diagnostics/log.h"
#include "base/ids.h"
#include "base/status.h"
#include "raft/raft.h"
#include "wal/wal.h"

// Repairs a region's Raft log when the disk has lost a known range of its entries
// (wal::RegionLog::lost). docs/internals/wal-recovery.md explains why this is safe.
namespace rutile::store {

// The plan for repairing one log.
struct LogRepair {
  // The WAL write that carries out the repair. It must precede any other write of the region. It
  // need not be durable before the replica acts, because every vote or acknowledgment waits for a
  // later write.
  wal::RegionWrite write = {};
  wal::LostEntries lost = {};
  LogId new_last = {};    // The last entry of the repaired log.
  bool impaired = false;  // Only the region's other peers still have the lost entries.
};

// Plans the repair, and updates `log` to its repaired state. `applied` is the position that the
// state machine holds durably, or the log's base if that is later. Requires `log->lost`.
//
//  - If all lost entries were applied, the log is compacted past them.
//  - If some were applied, the log is reset to `applied`.
//  - If none were applied, the log is truncated before them.
//
// In the last two cases, the hard state records the former end of the log, and the replica does not
// campaign until its log reaches that point again.
LogRepair PlanLogRepair(RegionId region, LogId applied, wal::RegionLog* log);

// Returns an error if the region has no other voter that could restore the lost entries. `raft` is
// the core that was started with the repaired log.
Status CheckPeersCanRepair(RegionId region, const LogRepair& repair, const raft::Raft& raft);

// Returns the hard state of a replica that discards its log, which ended at `last`. The replica
// is impaired until its log reaches `last` again.
raft::HardState HardStateAfterLogLoss(raft::HardState state, LogId last);

// Logs one warning with the region, the lost entries, their location and the consequence.
void ReportLogRepair(Logger& logger, const LogRepair& repair);

}  // namespace rutile::store
