#pragma once

#include <optional>

#include "cop/context.h"

namespace rutile::cop {

// Formats a time with the specifiers of DATE_FORMAT(). The result is in the context's arena. It is
// nullopt if the query has run out of memory or time.
std::optional<StringRef> FormatDate(const Civil& time, StringRef format, Context& context);

}  // namespace rutile::cop
