#pragma once

#include <string>
#include <string_view>

#include "base/ids.h"
#include "base/status.h"

namespace rutile::store {

// The stored form of a region's applied position, which is the value of codec::AppliedKey().
std::string EncodeApplied(LogId id);
Result<LogId> DecodeApplied(std::string_view bytes);

}  // namespace rutile::store
