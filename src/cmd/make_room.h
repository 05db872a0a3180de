#pragma once

#include <cstdint>
#include <string>

#include "env/env.h"

namespace rocksdb {
class Env;
}

namespace rutile::cmd {

// Gives back what a node that does not run can do without, for one that finds no space to start:
// table files that a crash has left in `tables`, a path of the process; or, when there are none,
// the files that lie prepared for the log in `log` and its further streams. Returns how many bytes.
// `env`: the engine's, as in engine::RocksOptions.
std::uint64_t MakeRoomToStart(FileSystem& files, const std::string& log, const std::string& tables,
                              rocksdb::Env* env);

}  // namespace rutile::cmd
