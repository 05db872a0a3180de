#pragma once

#include <string_view>

#include "base/status.h"

namespace rutile::transport {

// The trailer that carries the Reason of a call's status.
inline constexpr std::string_view kReasonTrailer = "rutile-reason";

// Ends the error with which a cluster of API V1 rejects a request of API V2. Released clients
// recognize Rutile by it.
inline constexpr std::string_view kNeedsApiV2 = "started with --api-version v2";

// Converts an error that has arrived as text alone. TiKV, PD and earlier releases send no reason,
// and the error fields inside TiKV's messages have no place for one. This is the only function that
// derives a reason from words. Those words belong to the protocol, so nodes cannot change them.
Status ReceivedError(Code code, std::string_view message);

}  // namespace rutile::transport
