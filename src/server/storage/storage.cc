#include "server/storage/storage.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "engine/rocks/damage/rocks_orphans.h"
#include "server/diagnostics/machine_facts.h"
#include "server/sizing.h"
#include "wal/format/format.h"
#include "wal/log_streams.h"

namespace rutile::server {
namespace {

constexpr Duration kSpacePoll = Seconds(1);
constexpr Duration kSpaceReminder = Seconds(60);
// With less free space, opening is not even attempted, because the engine first writes a new
// MANIFEST.
constexpr std::uint64_t kSpaceToOpen = std::uint64_t{16} << 20;

Status NoSpaceToOpen(const std::string& directory, std::uint64_t free_bytes) {
  return Status(Code::kResourceExhausted,
                fmt::format("no space to start in {}: {} bytes free, {} needed; free some space on "
                            "this disk or move the data directory",
                            directory, free_bytes, kSpaceToOpen));
}

// Returns the free space, or kSpaceToOpen if it is unknown, so that opening is attempted.
std::uint64_t FreeBytesToOpen(FileSystem& files) {
  const Result<std::uint64_t> free = files.FreeBytes();
  return free.ok() ? free.value() : kSpaceToOpen;
}

// Removes the preallocated WAL segments in `directory`, and returns the number of bytes freed.
// Errors are ignored, and the node then just keeps waiting for space.
std::uint64_t RemoveSpares(FileSystem& files, const std::string& directory) {
  const Result<std::vector<std::string>> names = files.List(directory);
  if (!names.ok()) return 0;
  std::uint64_t bytes = 0;
  for (const std::string& name : names.value()) {
    if (!wal::ParseFileNumber(name, wal::kSpareSuffix) &&
        !wal::ParseFileNumber(name, wal::kNewSuffix))
      continue;
    std::string path = directory;
    path.append("/").append(name);
    const Result<std::unique_ptr<File>> file = files.Open(path);
    const Result<std::uint64_t> size = file.ok() ? file.value()->Size() : file.status();
    if (size.ok() && files.Remove(path).ok()) bytes += size.value();
  }
  return bytes;
}

// Removes the SSTs that a crash has left behind, or else the log's preallocated segments. Returns
// the number of bytes freed.
std::uint64_t RemoveUnneededFiles(FileSystem& files, const std::string& log,
                                  const std::string& engine_directory, rocksdb::Env* env) {
  const Result<std::uint64_t> orphans = engine::RemoveOrphanedSsts(engine_directory, env);
  if (orphans.ok() && orphans.value() > 0) return orphans.value();
  std::uint64_t bytes = RemoveSpares(files, log);
  for (std::size_t stream = 1; files.Exists(wal::StreamDirectory(log, stream)); ++stream) {
    bytes += RemoveSpares(files, wal::StreamDirectory(log, stream));
  }
  return bytes;
}

}  // namespace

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
  FileSystem& files = directory_.files();
  int unexplained = 0;  // Counts consecutive failures after which there was enough space.
  for (Duration waited{0};; waited += kSpacePoll) {
    std::uint64_t free = FreeBytesToOpen(files);
    Status status = free < kSpaceToOpen ? NoSpaceToOpen(options.data, free) : open_node();
    if (status.code() != Code::kResourceExhausted) return status;
    // Other processes change the free space too. Waiting does not help against other limits, but
    // one failure may be because the space has only just come back.
    free = FreeBytesToOpen(files);
    if (free >= options.replica.disk_reserve_bytes + options.log.segment_bytes) {
      if (++unexplained > 1) return status;
    } else {
      unexplained = 0;
      const std::uint64_t freed = RemoveUnneededFiles(
          files, options.log.directory, directory_.engine_path(), directory_.engine_env());
      if (freed > 0) {
        RUTILE_LOG(logger_, kInfo, "the disk is full; removed unneeded files",
                   {"bytes", std::to_string(freed)});
      }
    }
    if (waited % kSpaceReminder == Duration(0)) {
      RUTILE_LOG(logger_, kWarn, "the disk is full, the node starts when there is space",
                 {"directory", options.data},
                 {"free_bytes", std::to_string(FreeBytesToOpen(files))},
                 {"error", status.ToString()});
    }
    if (!pause(kSpacePoll)) return status;
  }
}

Storage::FailureHandler Storage::FilterFailures(FailureHandler on_fatal) const {
  return [this, on_fatal = std::move(on_fatal)](const Status& status) {
    const bool is_full = status.code() == Code::kResourceExhausted;
    if (!is_starting_or_stopping_ || !is_full) on_fatal(status);
  };
}

}  // namespace rutile::server
