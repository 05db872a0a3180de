#pragma once

#include <cstdint>
#include <string>

#include "base/status.h"
#include "transport/tls_files.h"

namespace rutile::transport {

// Checks for reasons why a client that dials `host` would reject the first certificate in the file.
// Returns kInvalidArgument if it is unreadable, has expired or names other hosts. Returns
// kUnavailable if it is not valid yet, which time or a clock correction fixes. `wall_millis` is the
// current time since the Unix epoch.
Status CheckCertificate(const std::string& path, const std::string& host,
                        std::uint64_t wall_millis);

// Verifies the certificate as a node with the same CA file does, as a server's and, with a CA, as a
// client's. Returns kInvalidArgument if its purposes do not fit, and kFailedPrecondition if it is
// not trusted. Its own dates are left to CheckCertificate().
Status CheckPeersAccept(const TlsFiles& files);

// Returns the earliest expiry among the certificate and its issuers, like GetCertificateExpiry().
std::int64_t GetChainExpiry(const TlsFiles& files);

// Returns when the first certificate in the file expires, in seconds since the Unix epoch, or 0 if
// there is none.
std::int64_t GetCertificateExpiry(const std::string& path);

}  // namespace rutile::transport
