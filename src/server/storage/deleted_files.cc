#include "server/storage/deleted_files.h"

#include <fmt/core.h>

#include <algorithm>
#include <filesystem>
#include <iterator>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

#include "wal/format/format.h"
#include "wal/log_streams.h"

namespace rutile::server {
namespace {

constexpr Duration kDeletedFilesInterval = Seconds(5);
constexpr char kFilesDeleted[] = "files_deleted";
// The kernel appends this to the path of an open file that has no name any more.
constexpr std::string_view kDeletedMark = " (deleted)";

bool IsNeededToStart(const std::string& name) {
  return name.ends_with(wal::kLogSuffix) || name.ends_with(".sst") || name.ends_with(".blob") ||
         name.starts_with("MANIFEST-");
}

}  // namespace

DeletedFileWatch::DeletedFileWatch(const std::string& data_directory,
                                   const std::string& log_directory, std::size_t log_streams,
                                   std::string node)
    : data_directory_(data_directory), node_(std::move(node)) {
  std::vector<std::string> names = {"kv"};
  for (std::size_t i = 0; i < log_streams; ++i) {
    names.push_back(wal::StreamDirectory(log_directory, i));
  }
  for (const std::string& name : names) {
    std::error_code error;
    const auto path =
        std::filesystem::canonical(std::filesystem::path(data_directory) / name, error);
    if (!error) directories_.insert(path.string());
  }
}

std::set<std::string> DeletedFileWatch::FindDeleted() const {
  std::set<std::string> deleted;
  std::error_code error;
  // These two are not kept open.
  for (const char* name : {"/IDENTITY", "/kv/CURRENT"}) {
    const std::string path = data_directory_ + name;
    if (!std::filesystem::exists(path, error) && !error) deleted.insert(path);
  }
  for (std::filesystem::directory_iterator open("/proc/self/fd", error), end; !error && open != end;
       open.increment(error)) {
    std::error_code closed;
    const std::string target = std::filesystem::read_symlink(open->path(), closed).string();
    if (!target.ends_with(kDeletedMark)) continue;
    const std::filesystem::path file = target.substr(0, target.size() - kDeletedMark.size());
    if (directories_.contains(file.parent_path().string()) &&
        IsNeededToStart(file.filename().string())) {
      deleted.insert(file.string());
    }
  }
  return deleted;
}

void DeletedFileWatch::Check(Instant now, ProblemRegistry& problems, Logger& logger) {
  if (now < next_check_) return;
  next_check_ = now + kDeletedFilesInterval;
  const std::set<std::string> earlier = std::exchange(suspects_, FindDeleted());
  std::vector<std::string> deleted;
  std::ranges::set_intersection(earlier, suspects_, std::back_inserter(deleted));
  if (deleted.empty()) {
    is_reported_ = false;
    return problems.Clear(kFilesDeleted);
  }
  const std::string more =
      deleted.size() > 1 ? fmt::format(" and {} more", deleted.size() - 1) : "";
  Problem problem{.kind = kFilesDeleted,
                  .severity = Problem::Severity::kNotReady,
                  .what = "node " + node_ +
                          " cannot restart, because files that it needs were deleted (" +
                          deleted.front() + more + ")",
                  .action =
                      "keep it running and make a backup. Then, one node at a time, empty its data "
                      "directory and start it again, so that it gets its replicas from the others"};
  if (!std::exchange(is_reported_, true)) {
    RUTILE_LOG(logger, kError, problem.what, {"action", problem.action});
  }
  problems.Set(kFilesDeleted, std::move(problem));
}

}  // namespace rutile::server
