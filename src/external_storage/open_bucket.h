#pragma once

#include <memory>
#include <string>

#include "base/status.h"
#include "external_storage/cloud/options.h"
#include "external_storage/cloud/system.h"
#include "external_storage/storage.h"

namespace rutile::external {

// Opens "SCHEME://BUCKET[/PREFIX]" with this machine's credentials. The schemes are BR's: s3, gcs
// or gs, and azure or azblob. The bucket must exist. Returns kInvalidArgument for an invalid
// location or configuration. `system` must outlive the result.
Result<std::unique_ptr<Storage>> OpenBucket(const std::string& location, const Options& options,
                                            const System& system = RealSystem());

}  // namespace rutile::external
