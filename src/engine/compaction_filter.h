#pragma once

#include <cstdint>
#include <memory>
#include <string_view>

#include "engine/kv_engine.h"

namespace rutile::engine {

// Decides which records an engine may drop during a compaction.
//
// A record is dropped without a write: nothing goes through the Raft log, replicas drop it at
// different times, and it may never be dropped at all. A filter may therefore drop only records
// that no reader needs.
//
// The engine calls it concurrently from any of its threads.
class CompactionFilter {
 public:
  // The state of the filter for one compaction. It sees a subset of the durable records of one
  // column family, in key order. Records between two of them may be missing because they are in
  // another SST or in a memtable. It is used by one thread.
  class Pass {
   public:
    virtual ~Pass() = default;
    virtual bool ShouldDrop(std::string_view key, std::string_view value) = 0;
  };

  virtual ~CompactionFilter() = default;
  // Starts filtering one compaction, or returns null to keep all its records. All writes up to
  // `stable_sequence` are durable, and visible to every open and future snapshot.
  virtual std::unique_ptr<Pass> BeginPass(ColumnFamily family, std::uint64_t stable_sequence) = 0;
};

}  // namespace rutile::engine
