#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>

#include "engine/rocks/blob/blob_catalog.h"
#include "engine/rocks/rocks_engine.h"
#include "engine/rocks/rocks_read.h"
#include "engine/rocks/stoppable_thread.h"

namespace rocksdb {
struct SstFileMetaData;
}

namespace rutile::engine {

// Compacts an SST into `level`, or into the first level in use after level 0 if that is deeper.
// Succeeds if the SST is gone.
Status CompactSstInto(const RocksColumnFamily& family, const std::string& path, int level,
                      std::uint64_t output_file_bytes);

// Compacts the SSTs that hide much data in deeper levels, with tombstones, small values or blobs.
//
// RocksDB compacts a level when it grows too large. Tombstones and blob references are small, so in
// a range that is no longer written they would stay above their garbage for a month. It also
// deletes the files that failed compactions have left.
//
// It works on a thread of its own, which the destructor stops, and pauses so that it is busy for at
// most a fifth of the time.
class RocksReclaimer {
 public:
  // `families` and `blobs` must outlive this object.
  RocksReclaimer(const RocksColumnFamilies& families, const BlobCatalog& blobs,
                 const RocksOptions& options);

 private:
  enum class Outcome : std::uint8_t { kNothingToDo, kCompacted, kFailed };

  void Run();
  // Moves each such SST down by one level.
  Outcome Reclaim(ColumnFamily family);
  // Returns EstimateHiddenBytes() for an SST of kDefault, which is computed only once.
  std::uint64_t HiddenBytes(const rocksdb::SstFileMetaData& sst);

  const RocksColumnFamilies& families_;
  const BlobCatalog& blobs_;
  rocksdb::Env& raw_env_;
  const std::uint64_t file_bytes_;
  const std::chrono::milliseconds interval_;
  std::size_t listed_files_ = 0;  // The number of SSTs that the current round has looked at.
  std::map<std::uint64_t, std::uint64_t> hidden_bytes_;  // The key is the number of an SST.
  StoppableThread thread_;
};

}  // namespace rutile::engine
