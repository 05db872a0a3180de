#pragma once

#include <string>

#include "base/ids.h"
#include "base/status.h"
#include "engine/kv_engine.h"

namespace rutile::store {

class ApplyBatch;

// What a store remembers across restarts about one replica for the consistency check. The fields
// are indexes of the region's log, which never decrease and are zero if the event is unknown.
//
// The record is local, so snapshots do not carry it. It has two parts under different keys, whose
// maximum counts: apply writes one and the check the other, so that neither overwrites the other.
struct CheckRecord {
  // Returns whether the data may be a copy of another replica's, and so is no second witness.
  bool is_copy() const { return !copied.IsZero() && copied >= agreed; }
  // Returns whether the replicas of the region are known to differ.
  bool has_diverged() const { return !differed.IsZero() && differed >= agreed; }

  // Returns the later index of each event.
  CheckRecord With(const CheckRecord& other) const;

  Index copied = {};    // The replica took data from another.
  Index differed = {};  // The check confirmed a mismatch.
  Index agreed = {};    // A pass began in which all replicas matched.
};

std::string EncodeCheckRecord(const CheckRecord& record);

// Reads both parts of the record. A missing part counts as empty.
Result<CheckRecord> ReadCheckRecord(const engine::KvEngine& engine, RegionId region);

// Adds to `batch` that some of the replica's data come from another, as of the index `at`.
Status RecordCopy(const engine::KvEngine& engine, RegionId region, Index at,
                  engine::WriteBatch* batch);

// Lets region `to` take over the doubts about `from` with its keys, as of the index `at` of `to`.
Status InheritCheckRecord(RegionId from, RegionId to, Index at, ApplyBatch& batch);

void DeleteCheckRecords(RegionId region, engine::WriteBatch* batch);

}  // namespace rutile::store
