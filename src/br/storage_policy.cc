#include "br/storage_policy.h"

namespace rutile::br {

Result<StoragePolicy> StoragePolicy::Parse(std::string_view) { return StoragePolicy(); }

Result<std::unique_ptr<external::Storage>> StoragePolicy::Open(
    const ::backup::StorageBackend&) const {
  return Status(Code::kFailedPrecondition,
                "no storage is allowed; see the setting external-storage");
}

}  // namespace rutile::br
