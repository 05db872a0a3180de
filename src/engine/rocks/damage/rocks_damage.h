#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/mutex.h"
#include "engine/kv_engine.h"
#include "engine/rocks/blob/blob_catalog.h"
#include "engine/rocks/damage/rocks_bad_blocks.h"
#include "engine/rocks/damage/rocks_blob_damage.h"
#include "engine/rocks/rocks_read.h"

namespace rocksdb {
class Env;
}

namespace rutile::engine {

class RocksSstDropper;

// Reads the SST at `path` from disk and verifies the checksums of all its blocks.
rocksdb::Status VerifySst(rocksdb::Env& env, const std::string& path);

// Collects the numbers of the files on which a read has failed, for the scrubber to verify.
// Thread-safe.
class RocksSuspects {
 public:
  // If `status` reports damage, records the SST that it names, or else the blob file that this
  // thread has last accessed.
  void Record(const rocksdb::Status& status);
  // Returns the recorded file numbers and clears them.
  std::set<std::uint64_t> TakeAll();

 private:
  Mutex mutex_;
  std::set<std::uint64_t> numbers_ GUARDED_BY(mutex_);
};

// Finds damaged SSTs and blobs. Each step verifies all suspects, and the next few SSTs and blob
// files in file number order. A larger file uses up the share of the following steps too.
//
// While a column family has a damaged SST, its automatic compactions are disabled, because RocksDB
// would pick the same SST again and again.
//
// Only one thread at a time may use it.
class RocksScrubber {
 public:
  // The arguments outlive the scrubber.
  RocksScrubber(RocksColumnFamilies& families, const BlobCatalog& catalog, RocksSstDropper& dropper)
      : families_(families), catalog_(catalog), dropper_(dropper) {}

  // See KvEngine::FindDamage().
  std::vector<Damage> Step();
  // Verifies all SSTs of the meta column family, and copies those that have no intact copy.
  void VerifyMeta();
  // See KvEngine::DropDamaged().
  Status Drop(const Damage& sst);
  // Returns the number of completed passes over all SSTs. Any thread may call this.
  std::uint64_t passes() const { return passes_.load(std::memory_order_relaxed); }

 private:
  struct SstInfo {
    ColumnFamily family = ColumnFamily::kDefault;
    std::string path = {};
    // The inclusive key range that is lost if the SST is dropped.
    std::string first = {};
    std::string last = {};
    std::uint64_t bytes = 0;
    int level = 0;
  };

  struct DamagedSst {
    Damage damage = {};
    std::optional<BadBlocks> blocks = {};  // It is set if the rest of the SST can be saved.
  };

  void ListSsts();
  // Drops only the bad blocks of the SST `number`.
  Status Salvage(std::uint64_t number);
  void Verify(std::uint64_t number);
  // Disables automatic compactions for exactly the column families that have a damaged SST.
  void UpdateCompactionPauses();

  RocksColumnFamilies& families_;
  const BlobCatalog& catalog_;
  RocksSstDropper& dropper_;
  // The sizes of the files to verify, by number: all SSTs and the blob files that they refer to.
  std::map<std::uint64_t, std::uint64_t> sizes_;
  std::uint64_t total_bytes_ = 0;            // The sum of `sizes_`.
  std::shared_ptr<const BlobLayout> blobs_;  // The last listing of blob files.
  DamagedBlobs damaged_blobs_;
  std::uint64_t bytes_ahead_ = 0;  // What earlier steps have read beyond their share.

  std::map<std::uint64_t, SstInfo> ssts_;  // The last listing, by file number.
  std::uint64_t last_verified_ = 0;        // The file number that the current pass has reached.
  std::map<std::uint64_t, DamagedSst> damaged_;  // The key is the file number.
  std::array<bool, kAllColumnFamilies.size()> paused_ = {};
  std::atomic<std::uint64_t> passes_ = 0;
};

// Deletes the SSTs that lie entirely within [begin, end), without reading them. An empty `end`
// means the end of the column family. It skips level 0 and SSTs that are being compacted.
Status DropSstsInRange(const RocksColumnFamily& family, const std::string& begin,
                       const std::string& end);

}  // namespace rutile::engine
