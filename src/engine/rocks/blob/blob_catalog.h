#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/mutex.h"
#include "engine/rocks/blob/blob_files.h"
#include "engine/rocks/rocks_read.h"

namespace rocksdb {
class TablePropertiesCollectorFactory;
}

namespace rutile::engine {

// What one SST keeps in blob files. It is stored as a table property; see
// docs/internals/formats/blobs.md.
struct BlobReferences {
  struct Share {
    std::uint64_t bytes = 0;
    std::uint8_t compression = 0;
  };
  struct Sample {
    std::string key = {};
    std::uint64_t bytes = 0;  // The size of the records up to and including `key`.
  };

  std::uint64_t BytesBefore(std::string_view key) const;
  std::uint64_t bytes() const { return samples.empty() ? 0 : samples.back().bytes; }

  std::map<std::uint64_t, Share> files = {};  // The key is the number of the blob file.
  std::vector<Sample> samples = {};           // They are in key order and include the last record.
};

// Returns the factory of the collectors that store BlobReferences in new SSTs.
std::shared_ptr<rocksdb::TablePropertiesCollectorFactory> NewBlobReferenceCollectorFactory();

// The blob files of kDefault at one point in time, and the SSTs that refer to them.
struct BlobLayout {
  struct Sst {
    // Returns whether reading the SST costs little compared with the blobs that it refers to.
    bool HasMostlyBlobs() const { return references->bytes() > 2 * bytes; }

    std::string path = {};
    std::string first = {};
    std::string last = {};
    std::uint64_t bytes = 0;
    int level = 0;
    std::shared_ptr<const BlobReferences> references = {};  // It is empty if the SST is unreadable.
  };

  // Returns the SSTs that overlap [begin, end). An empty `end` is no limit.
  std::vector<const Sst*> Overlapping(std::string_view begin, std::string_view end) const;
  // Estimates the size of the blob records with keys in [begin, end).
  std::uint64_t BytesIn(std::string_view begin, std::string_view end) const;
  // Splits [begin, end) into ranges that contain no SST with mostly blobs entirely, by leaving out
  // the last keys of those. An empty `end` is no limit.
  std::vector<Bounds> SplitAtSsts(std::string begin, const std::string& end) const;

  // The keys are file numbers, so the oldest file comes first.
  std::map<std::uint64_t, BlobFile> files = {};
  std::map<std::uint64_t, Sst> ssts = {};
  // Lists the numbers of all `ssts`. Those of one run are in key order and do not overlap.
  std::vector<std::vector<std::uint64_t>> runs = {};
  bool is_complete = true;    // Whether all of `ssts` were readable.
  std::uint64_t version = 0;  // RocksDB's super version number.
};

// Tells which keys are in which blob files, which RocksDB does not track. It reads the references
// of each SST once, and keeps the layout until the set of files changes. Thread-safe.
class BlobCatalog {
 public:
  explicit BlobCatalog(const RocksColumnFamily& family) : family_(family) {}

  // Returns the current layout. Blocking, unless there are no blob files.
  std::shared_ptr<const BlobLayout> Current() const;

 private:
  std::uint64_t Property(const std::string& name) const;
  BlobLayout Load(const BlobLayout& previous) const;

  const RocksColumnFamily family_;
  mutable Mutex mutex_;
  mutable std::shared_ptr<const BlobLayout> layout_ GUARDED_BY(mutex_) =
      std::make_shared<BlobLayout>();
  mutable std::uint64_t incomplete_calls_ GUARDED_BY(mutex_) = 0;
};

}  // namespace rutile::engine
