#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "base/status.h"
#include "cop/date_time.h"

namespace cctz {
class time_zone;
}

namespace rutile::cop {

// The zone of a session. A TIMESTAMP is stored in UTC, and computed with in this.
class TimeZone {
 public:
  TimeZone() = default;  // UTC.
  // By a name of the system's database of zones, which is read once; "System" is this machine's
  // zone. Without a name, so many seconds east of UTC.
  static Result<TimeZone> Load(const std::string& name, std::int64_t offset);

  bool is_utc() const { return named_ == nullptr && offset_ == 0; }
  // A date without month or day stays as it is.
  Civil FromUtc(const Civil& utc) const;
  Civil ToUtc(const Civil& local) const;

 private:
  std::shared_ptr<const cctz::time_zone> named_;
  std::int64_t offset_ = 0;
};

}  // namespace rutile::cop
