#pragma once

#include <memory>

namespace rocksdb {
class FileSystem;
}

namespace rutile::engine {

// Returns RocksDB's default file system, changed so that reads of SSTs and blob files obey the
// thread's DiskPolicy. A thread with a policy first asks only the page cache. If the policy refuses
// to wait, the read fails with a status for which IsTimedOut() holds.
std::shared_ptr<rocksdb::FileSystem> NewDiskWaitFileSystem();

// Returns whether a thread with a DiskPolicy may be opening a file. RocksDB holds a mutex while it
// reads a file's metadata, so any other read may then have to wait for the disk too.
bool IsRocksOpeningFile();

}  // namespace rutile::engine
