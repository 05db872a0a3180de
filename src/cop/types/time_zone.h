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

// Limits how many different zone names are looked up. The cctz library caches the result for each
// name until the process exits, even if there is no such zone. Thread-safe.
class ZoneNameLimit {
 public:
  explicit ZoneNameLimit(std::size_t max_names) : max_names_(max_names) {}

  // Returns true if the name was admitted before or the limit has not been reached.
  bool Admit(const std::string& name);

 private:
  const std::size_t max_names_;
  Mutex mutex_;
  std::set<std::string> names_ GUARDED_BY(mutex_);
};

// A session's time zone. A TIMESTAMP is stored in UTC and evaluated in this zone. An immutable
// value type.
class TimeZone {
 public:
  TimeZone() = default;  // UTC.
  // Loads the zone `name` from the system's time zone database, which is cached. "System" is this
  // machine's zone. If `name` is empty, the zone is `offset` seconds east of UTC.
  static Result<TimeZone> Load(const std::string& name, std::int64_t offset);

  bool is_utc() const { return named_ == nullptr && offset_ == 0; }
  // These two functions return a date with a zero month or day unchanged.
  Civil FromUtc(const Civil& utc) const;
  Civil ToUtc(const Civil& local) const;

 private:
  std::shared_ptr<const cctz::time_zone> named_;
  std::int64_t offset_ = 0;
};

}  // namespace rutile::cop
