#pragma once

#include <memory>
#include <string>

#include "cmd/client_session.h"
#include "job/posix/progress_line.h"
#include "job/work.h"

namespace rutile::cmd {

// The timeout that commands for jobs have by default.
inline constexpr std::int64_t kJobTimeoutMs = 60'000;

// Connects to the Rutile cluster that `flags` select, with its API version. `flag` has given them.
Result<std::shared_ptr<job::Cluster>> ConnectForJob(const ClientFlags& flags,
                                                    const std::string& flag = "--endpoint");

// Reports the progress and the notes of a command's work on stderr, and lets a signal interrupt it.
class ReportedWork {
 public:
  ReportedWork();
  job::WorkOptions& options() { return options_; }
  job::ProgressLine& progress() { return progress_; }

 private:
  job::ProgressLine progress_;
  job::WorkOptions options_;
};

}  // namespace rutile::cmd
