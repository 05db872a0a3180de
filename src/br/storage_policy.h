#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "base/status.h"
#include "external/storage.h"
#include "proto/brpb.pb.h"

namespace rutile::br {

// Decides which external storage a request may name, according to the `external-storage` setting.
//
// It is immutable, cheap to copy and thread-safe.
class StoragePolicy {
 public:
  // Parses the setting, a comma-separated list. An empty one allows nothing.
  static Result<StoragePolicy> Parse(std::string_view setting);

  // Opens the storage without blocking. Its Put() and Get() take a file name as BR spells it, with
  // or without directories, and reject a name that escapes the storage. If the storage is not
  // allowed, the error is kFailedPrecondition and names the setting. No error contains credentials.
  Result<std::unique_ptr<external::Storage>> Open(const ::backup::StorageBackend& backend) const;

 private:
  struct Rules;
  std::shared_ptr<const Rules> rules_;
};

}  // namespace rutile::br
