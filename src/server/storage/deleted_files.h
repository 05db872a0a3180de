#pragma once

#include <cstddef>
#include <set>
#include <string>

#include "base/diagnostics/log.h"
#include "base/diagnostics/problem.h"
#include "base/time.h"

namespace rutile::server {

// Notices files that were deleted from the data directory of a running node.
//
// The node keeps its Raft log and its SSTs open, so it keeps working after a cleanup has deleted
// them, and would fail only at its next start. The watch looks for such files among the open ones.
//
// Not thread-safe. Check() may block on the file system.
class DeletedFileWatch {
 public:
  DeletedFileWatch(const std::string& data_directory, const std::string& log_directory,
                   std::size_t log_streams, std::string node);

  // Reports or clears the problem. Calls within a few seconds of the last check do nothing.
  void Check(Instant now, ProblemRegistry& problems, Logger& logger);

 private:
  std::set<std::string> FindDeleted() const;

  const std::string data_directory_;
  const std::string node_;
  std::set<std::string> directories_;  // They hold the log and the engine. Links are resolved.
  // The node deletes files itself, and closes them soon after. So only a file that two checks in a
  // row have found is reported.
  std::set<std::string> suspects_;
  Instant next_check_ = {};
  bool is_reported_ = false;
};

}  // namespace rutile::server
