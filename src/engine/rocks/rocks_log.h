#pragma once

#include <memory>

#include "base/diagnostics/log.h"

namespace rocksdb {
class Logger;
}

namespace rutile::engine {

// Returns a RocksDB logger that forwards to `logger`, which must outlive it. If `logger` is null,
// messages are discarded. This replaces RocksDB's LOG file in the data directory, because the
// process aborts when that file cannot be written.
//
// Warnings and errors keep their level, but each kind is logged at most once a minute. All other
// messages are logged at kDebug.
std::shared_ptr<rocksdb::Logger> NewRocksLog(Logger* logger);

}  // namespace rutile::engine
