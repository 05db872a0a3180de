#pragma once

#include <cstdint>
#include <string>

#include "base/status.h"

namespace rutile::transport {

// Why whoever dials `host` will not trust the first certificate of the file, as far as that can be
// told from it: it has expired, or names other hosts (kInvalidArgument); or, kUnavailable, it is
// not valid yet, which ends by itself, or when this machine's clock is set. `wall_millis`: now,
// since the Unix epoch.
Status CheckCertificate(const std::string& path, const std::string& host,
                        std::uint64_t wall_millis);

// When the first certificate of the file expires, in seconds since 1970; 0 if there is none.
std::int64_t ExpiryOfCertificate(const std::string& path);

}  // namespace rutile::transport
