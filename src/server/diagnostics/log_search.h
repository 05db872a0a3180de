#pragma once

#include <string_view>

#include "base/status.h"
#include "env/env.h"
#include "proto/diagnosticspb.pb.h"

namespace rutile::server {

// Returns the lines of `log` that `request` selects. `log` consists of lines from FormatLogLine().
// A message is what follows the time and the level. The slow log is the "slow request" lines.
//
// Returns kInvalidArgument for patterns that are malformed, too large or too many, and
// kDeadlineExceeded if the search takes more than a few seconds on `clock`.
Result<diagnosticspb::SearchLogResponse> SearchLog(std::string_view log,
                                                   const diagnosticspb::SearchLogRequest& request,
                                                   const Clock& clock);

}  // namespace rutile::server
