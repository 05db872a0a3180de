#pragma once

#include <memory>
#include <string>

namespace rocksdb {
class FileSystem;
}

namespace rutile::engine {

class RocksHealth;

// Wraps `base` in a file system that keeps the database in `directory` recoverable in two cases in
// which RocksDB does not.
//
// When a write or sync of the MANIFEST fails, it fails `health` and deletes no file from then on.
// The record may have reached the disk, so the next start may need the files that it names. RocksDB
// would delete those of an ingestion or of CompactFiles().
//
// It also syncs the directory before CURRENT is replaced. Otherwise a power failure could keep the
// new CURRENT but lose the name of its MANIFEST.
std::shared_ptr<rocksdb::FileSystem> NewManifestGuard(
    const std::shared_ptr<rocksdb::FileSystem>& base, std::shared_ptr<RocksHealth> health,
    std::string directory);

}  // namespace rutile::engine
