#pragma once

#include "base/status.h"
#include "external_storage/cloud/credentials.h"
#include "external_storage/cloud/options.h"
#include "external_storage/cloud/system.h"

namespace rutile::external::s3 {

// Chooses the source of credentials and loads them. The first of these applies:
//   1. The role that `options` asks for.
//   2. The keys in the environment, unless `options` names a profile.
//   3. The selected profile.
// A source that fails is an error; the next one is not tried. Each call reads the profile files
// again, so it sees rotated keys. Returns kInvalidArgument if no source is configured.
Result<Credentials> LoadCredentials(const Options& options, const System& system);

}  // namespace rutile::external::s3
