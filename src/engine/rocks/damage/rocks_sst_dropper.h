#pragma once

#include <memory>
#include <string>

#include "base/status.h"
#include "engine/rocks/rocks_read.h"

namespace rocksdb {
struct DBOptions;
}

namespace rutile::engine {

// Removes an SST from an open database without reading it.
//
// RocksDB's calls for deleting files refuse a level 0 file that has data below it. A remote
// compaction, however, replaces its inputs by whatever the compaction service returns. The
// dropper's service returns no output for the compaction that Drop() starts, and lets all others
// run locally.
class RocksSstDropper {
 public:
  // Installs the service in the options with which the database will be opened.
  explicit RocksSstDropper(rocksdb::DBOptions* options);

  // Drops the SST at `path`, and any neighbors in `level` that share a boundary key with it.
  // Returns kUnavailable while a compaction uses them. Only one thread at a time may call this.
  Status Drop(const RocksColumnFamily& family, const std::string& path, int level);

 private:
  class Service;

  // Returns the serialized result of a remote compaction that has succeeded without output.
  static Result<std::string> MakeEmptyResult();

  const std::shared_ptr<Service> service_;
};

}  // namespace rutile::engine
