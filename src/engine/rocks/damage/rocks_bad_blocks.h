#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/key_range.h"
#include "codec/sst_block.h"
#include "engine/rocks/rocks_read.h"

namespace rocksdb {
class Env;
class FileSystem;
}  // namespace rocksdb

// Saves the intact part of an SST that has some unreadable data blocks. RocksDB can only give up a
// whole file, which in level 0 has keys of every busy region.
namespace rutile::engine {

struct BadBlocks {
  codec::BlockChecksum checksum = codec::BlockChecksum::kCrc32c;
  std::vector<codec::BlockHandle> handles = {};  // They are in file order.
  // Disjoint ranges, in order, that contain every key of those blocks.
  std::vector<KeyRange> keys = {};
};

// Reads every data block of the SST at `path`, whose keys lie within `keys`. Returns nothing if the
// damage is elsewhere, or too widespread to list. Blocking.
std::optional<BadBlocks> FindBadBlocks(rocksdb::Env& env, const std::string& path,
                                       const KeyRange& keys);

// Replaces the SST at `path` in `level` by one without the records of `blocks`. Older records of
// their keys reappear. Returns kUnavailable while a compaction uses the SST, and kCorruption if
// more is damaged. The database must use NewBadBlockFileSystem(). Blocking.
Status RewriteWithout(const RocksColumnFamily& family, const std::string& path, int level,
                      const BadBlocks& blocks);

// Returns a file system in which the bad blocks are empty for the thread in RewriteWithout().
std::shared_ptr<rocksdb::FileSystem> NewBadBlockFileSystem(
    const std::shared_ptr<rocksdb::FileSystem>& base);

}  // namespace rutile::engine
