#include "server/storage/storage.h"

#include <algorithm>
#include <utility>

#include "server/diagnostics/machine_facts.h"
#include "server/sizing.h"
#include "server/storage/disk_space_wait.h"

namespace rutile::server {

engine::RocksOptions Storage::EngineOptions(const ServerOptions& options,
                                            std::size_t max_open_files) {
  engine::RocksOptions rocks;
  rocks.directory = directory_.engine_path();
  rocks.block_cache = &block_cache_;
  rocks.env = directory_.engine_env();
  SizeEngine(options, FileSystemBytes(directory_.path()), &rocks);
  rocks.max_open_files = static_cast<int>(max_open_files);
  rocks.reserved_free_bytes =
      std::min(rocks.reserved_free_bytes, options.replica.disk_reserve_bytes / 4);
  rocks.fail_on_no_space = &is_starting_or_stopping_;
  rocks.logger = &logger_;
  return rocks;
}

Status Storage::Open(const ServerOptions& options, const std::function<bool(Duration)>& pause,
                     const std::function<Status()>& open_node) {
  return OpenWhenThereIsSpace({.files = directory_.files(),
                               .options = options,
                               .engine_directory = directory_.engine_path(),
                               .engine_env = directory_.engine_env(),
                               .logger = logger_,
                               .pause = pause},
                              open_node);
}

Storage::FailureHandler Storage::FilterFailures(FailureHandler on_fatal) const {
  return [this, on_fatal = std::move(on_fatal)](const Status& status) {
    const bool is_full = status.code() == Code::kResourceExhausted;
    if (!is_starting_or_stopping_ || !is_full) on_fatal(status);
  };
}

}  // namespace rutile::server
