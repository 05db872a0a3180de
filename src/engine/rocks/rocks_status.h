#pragma once

#include <string_view>

#include "base/status.h"

namespace rocksdb {
class IOStatus;
class Status;
}  // namespace rocksdb

namespace rutile::engine {

// Converts a RocksDB status. An error message names `directory`, so that an operator knows where to
// act.
Status FromRocks(const rocksdb::Status& status, std::string_view directory);

// Returns whether the error is a lack of space, descriptors or memory, which may be temporary.
bool IsResourceExhausted(const rocksdb::Status& status);
// Returns whether the error means that data on disk is permanently unreadable.
bool IsDamage(const rocksdb::Status& status);

// Converts an exceeded quota or a lack of descriptors or memory to NoSpace, so that the caller
// waits as it does for a full disk. RocksDB reports these as generic I/O errors. Any other status
// is returned unchanged.
rocksdb::IOStatus AsNoSpace(rocksdb::IOStatus status);

}  // namespace rutile::engine
