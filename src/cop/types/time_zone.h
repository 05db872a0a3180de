#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <set>
#include <string>

#include "base/mutex.h"
#include "base/status.h"
#include "cop/types/date_time.h"

namespace cctz {
class time_zone;
}

namespace rutile::cop {

// Limits how many different zone names are looked up. The library caches the result for each name
// until the process ends, also where there is no such zone. Thread-safe.
class ZoneNameLimit {
 public:
  explicit ZoneNameLimit(std::size_t max_names) : max_names_(max_names) {}

  // Returns whether the name was admitted before, or there is room for it.
  bool Admit(const std::string& name);

 private:
  const std::size_t max_names_;
  Mutex mutex_;
  std::set<std::string> names_ GUARDED_BY(mutex_);
};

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
