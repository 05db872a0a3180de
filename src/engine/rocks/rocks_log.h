#pragma once

#include <memory>

#include "base/diagnostics/log.h"

namespace rocksdb {
class Logger;
}

namespace rutile::engine {

// What RocksDB has to say, as lines of `logger`, which outlives it; null: nowhere. RocksDB's own
// way is a file beside the data, and the process ends when that cannot be written.
//
// Warnings and errors keep their level, but each kind comes at most once a minute. All else is only
// worth something to who looks for a bug: kDebug.
std::shared_ptr<rocksdb::Logger> NewRocksLog(Logger* logger);

}  // namespace rutile::engine
