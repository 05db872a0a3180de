#pragma once

#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string>

#include "engine/backing_engine.h"
#include "engine/rocks/blob/blob_catalog.h"
#include "engine/rocks/rocks_engine.h"
#include "engine/rocks/rocks_space.h"
#include "engine/rocks/stoppable_thread.h"

namespace rutile::engine {

// Values of kDefault with at least this size are stored in blob files.
inline constexpr std::size_t kMinBlobBytes = std::size_t{256} << 10;

// What decides how much garbage the blob files may hold.
struct BlobGcConditions {
  std::uint64_t file_bytes = 0;              // The usual size of a blob file.
  std::uint64_t free_bytes = kUnknownSpace;  // The disk space that compactions may use.
  bool is_idle = false;                      // No blob has been written or dropped for a while.
  bool is_oldest_expired = false;
};

// Returns the number of the newest blob file that the next GC step should empty, together with all
// older ones, or 0 if no step is due.
std::uint64_t PickBlobGcCutoff(const BlobLayout& layout, const BlobGcConditions& conditions);

// Turns blob files on when the first large value is written, and collects their garbage.
//
// RocksDB deletes a blob file when compactions have dropped all references to it. Its own GC makes
// every compaction copy the values of the oldest files, even if those hold no garbage. So that GC
// is on only while this class's thread compacts the SSTs that refer to files worth emptying.
//
// Thread-safe. A database without large values has no such thread.
class RocksBlobs {
 public:
  // `catalog` must outlive this object.
  RocksBlobs(const RocksColumnFamily& family, const BlobCatalog& catalog,
             const RocksOptions& options);

  // See KvEngine::AllowBlobFiles().
  void Allow() { is_allowed_ = true; }
  // Must be called before `changes` are written. It blocks for the first large value.
  void BeforeWrite(Changes changes);

 private:
  void Run();
  // Returns whether the oldest file has reached the age at which RocksDB rewrites an SST. Rewriting
  // it too takes old data keys out of use.
  bool IsOldestExpired(const BlobLayout& layout) const;
  // Moves the live values out of the blob files up to `cutoff`. Returns whether all have moved.
  bool Relocate(const BlobLayout& layout, std::uint64_t cutoff);
  // Compacts the newer SSTs that overlap `sst` into its level, so that they drop what they hide.
  void CompactNewerSsts(const BlobLayout::Sst& sst);
  // Makes RocksDB write blob files, and copy the oldest `gc_fraction` of them if that is not zero.
  // It does nothing if that is the case already, because each SetOptions() stalls writers.
  void SetBlobOptions(double gc_fraction);

  const RocksColumnFamily family_;
  const BlobCatalog& catalog_;
  const std::uint64_t file_bytes_;
  const std::uint64_t reserved_bytes_;
  const std::chrono::milliseconds interval_;
  std::atomic<bool> is_allowed_ = false;
  std::atomic<bool> is_enabled_ = false;
  StoppableThread thread_;
};

}  // namespace rutile::engine
