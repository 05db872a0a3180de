#pragma once

#include <functional>
#include <string>

#include "base/diagnostics/log.h"
#include "env/env.h"
#include "server/server_options.h"

namespace rocksdb {
class Env;
}

namespace rutile::server {

// The inputs of OpenWhenThereIsSpace().
struct SpaceWait {
  FileSystem& files;  // The data directory.
  const ServerOptions& options;
  std::string engine_directory;
  rocksdb::Env* engine_env;  // As in engine::RocksOptions.
  Logger& logger;
  std::function<bool(Duration)> pause;  // As in Server::Process.
};

// Calls `open` until it no longer fails for lack of space, so that a node that exited because of a
// full disk recovers automatically. Between attempts it removes the files that a stopped node does
// not need.
Status OpenWhenThereIsSpace(const SpaceWait& wait, const std::function<Status()>& open);

}  // namespace rutile::server
