#pragma once

#include <cstdint>
#include <string>

#include "base/status.h"

namespace rutile::transport {

// Checks for reasons why a client that dials `host` would reject the first certificate in the file.
// Returns kInvalidArgument if it is unreadable, has expired or names other hosts. Returns
// kUnavailable if it is not valid yet, which time or a clock correction fixes. `wall_millis` is the
// current time since the Unix epoch.
Status CheckCertificate(const std::string& path, const std::string& host,
                        std::uint64_t wall_millis);

// Returns when the first certificate in the file expires, in seconds since the Unix epoch, or 0 if
// there is none.
std::int64_t GetCertificateExpiry(const std::string& path);

}  // namespace rutile::transport
