#pragma once

#include <string>

#include "base/status.h"
#include "cmd/client_session.h"

namespace rutile::cmd {

// Records the start and the outcome of a backup or a restore in the cluster's event log. It ignores
// errors and waits only briefly, because the work must not depend on the event log.
//
// Not thread-safe.
class BackupEvents {
 public:
  // Records that `activity`, such as "restore", has started.
  BackupEvents(const ClientFlags& flags, std::string activity, std::string location);

  // `result` describes what a successful activity has done.
  void RecordEnd(const Status& status, const std::string& result) const;

 private:
  void Record(const char* stage, const Status& status, const std::string& result) const;

  ClientFlags flags_;
  std::string activity_;
  std::string location_;
};

}  // namespace rutile::cmd
