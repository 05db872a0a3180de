#pragma once

#include <string>
#include <vector>

#include "base/status.h"
#include "transfer/copy/copy.h"

namespace rutile::migration {

// What a migration learns about both clusters before it starts. The texts are for the operator.
struct Survey {
  std::string identity = {};  // See copy::State::identity.
  std::string source = {};
  std::string destination = {};
  bool has_feed = false;  // The source has a change feed with timestamps for these keys.
  // Without one, this says why.
  std::string why_no_feed = "the source has no change feed for these keys";
  bool has_ttls = false;
  std::vector<std::string> left_behind = {};
  std::vector<std::string> warnings = {};
};

// Reads a few keys of both sides, writes nothing, and opens no feed that could harm the source.
// Fails if the keys cannot be migrated.
Result<Survey> TakeSurvey(copy::Options options);

}  // namespace rutile::migration
