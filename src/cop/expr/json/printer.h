#pragma once

#include "cop/expr/scratch.h"
#include "cop/types/date_time.h"
#include "cop/types/json.h"

namespace rutile::cop {

// Appends the text of a JSON value, as TiKV prints it.
void PrintJson(const Json& json, Scratch<char>& out);

// Returns the fields of a date inside JSON. REQUIRES: it is a kDate, kDateTime or kTimestamp.
Civil CivilOfJson(const Json& json);
// REQUIRES: it is a kDuration.
Duration DurationOfJson(const Json& json);

}  // namespace rutile::cop
