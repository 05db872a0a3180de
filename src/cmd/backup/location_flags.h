#pragma once

#include <memory>
#include <string>

#include "base/status.h"
#include "external_storage/cloud/options.h"
#include "job/posix/progress_line.h"
#include "transfer/repository/repository.h"

namespace CLI {
class App;
}

namespace rutile::cmd {

// The flags that name a backup location, and say how this machine opens it.
struct LocationFlags {
  std::string path = {};
  external::Options bucket = {};
  std::string encryption_key_file = {};

  // Registers all but `path` on `command`. This object must outlive the parsing.
  void AddTo(CLI::App& command);
  // Returns `path` as the cluster's records spell it, which does not depend on the working
  // directory.
  std::string Normalized() const;
  // With `progress`, which must outlive the result, calls outlast an outage of a bucket, and say so
  // there.
  Result<std::unique_ptr<backup::Repository>> Open(job::ProgressLine* progress) const;
};

}  // namespace rutile::cmd
