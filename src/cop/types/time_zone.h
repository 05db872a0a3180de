#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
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

  // Returns the local time at an instant, which is given in microseconds since the Unix epoch.
  Civil At(std::int64_t instant) const;
  // Returns the instant of a local time, or nullopt if the clock never shows it. Of a time that it
  // shows twice, the result is the earlier one, as in TiKV.
  std::optional<std::int64_t> InstantOf(const Civil& local) const;
  // Like InstantOf(), but a time that daylight saving time skips gives the start of that.
  std::optional<std::int64_t> NearestInstantOf(const Civil& local) const;

  // These two functions return a date with a zero month or day unchanged.
  Civil FromUtc(const Civil& utc) const;
  Civil ToUtc(const Civil& local) const;

 private:
  // These two functions return the microseconds by which the zone is ahead of UTC.
  std::int64_t OffsetAt(std::int64_t instant) const;
  std::int64_t OffsetAtLocal(std::int64_t local_micros) const;

  std::shared_ptr<const cctz::time_zone> named_;
  std::int64_t offset_ = 0;  // In seconds. It applies if `named_` is null.
};

}  // namespace rutile::cop
