#include "cmd/make_room.h"

#include <vector>

#include "engine/rocks/rocks_orphans.h"
#include "wal/format.h"
#include "wal/log_streams.h"

namespace rutile::cmd {
namespace {

// What cannot be removed stays: the node waits for space then, as it would have.
std::uint64_t RemoveSpares(FileSystem& files, const std::string& directory) {
  const Result<std::vector<std::string>> names = files.List(directory);
  if (!names.ok()) return 0;
  std::uint64_t bytes = 0;
  for (const std::string& name : names.value()) {
    if (!wal::NumberIn(name, wal::kSpareSuffix) && !wal::NumberIn(name, wal::kNewSuffix)) continue;
    std::string path = directory;
    path.append("/").append(name);
    const Result<std::unique_ptr<File>> file = files.Open(path);
    const Result<std::uint64_t> size = file.ok() ? file.value()->Size() : file.status();
    if (size.ok() && files.Remove(path).ok()) bytes += size.value();
  }
  return bytes;
}

}  // namespace

std::uint64_t MakeRoomToStart(FileSystem& files, const std::string& log, const std::string& tables,
                              rocksdb::Env* env) {
  const Result<std::uint64_t> orphans = engine::RemoveOrphanedTables(tables, env);
  if (orphans.ok() && orphans.value() > 0) return orphans.value();
  std::uint64_t bytes = RemoveSpares(files, log);
  for (std::size_t stream = 1; files.Exists(wal::StreamDirectory(log, stream)); ++stream) {
    bytes += RemoveSpares(files, wal::StreamDirectory(log, stream));
  }
  return bytes;
}

}  // namespace rutile::cmd
