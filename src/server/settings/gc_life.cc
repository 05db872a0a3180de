#include "server/settings/gc_life.h"

#include <algorithm>

namespace rutile::cmd {

Duration GcNotice(Duration life) { return std::min(Seconds(100), 2 * life); }

Status CheckGcLife(const std::string& flag, std::int64_t life_ms) {
  if (life_ms >= 1000 && life_ms <= kMostGcMillis) return {};
  return Status(Code::kInvalidArgument,
                flag + " " + std::to_string(life_ms) +
                    ": 1000 milliseconds to 30 days make sense; transactions that take longer than "
                    "that have to begin anew");
}

}  // namespace rutile::cmd
