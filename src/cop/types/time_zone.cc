#include "cop/types/time_zone.h"

#include <cctz/time_zone.h>
#include <fmt/core.h>

#include <algorithm>
#include <cctype>
#include <chrono>
#include <cstdlib>

namespace rutile::cop {
namespace {

// cctz would accept a path to any file, and it permanently caches each spelling of a path.
bool IsZoneName(const std::string& name) {
  constexpr std::size_t kMaxNameBytes = 64;
  return name.size() <= kMaxNameBytes && name.front() != '/' &&
         name.find("//") == std::string::npos && std::ranges::all_of(name, [](unsigned char c) {
           return std::isalnum(c) != 0 || c == '/' || c == '_' || c == '+' || c == '-';
         });
}

}  // namespace

bool ZoneNameLimit::Admit(const std::string& name) {
  MutexLock lock(mutex_);
  if (names_.size() < max_names_) names_.insert(name);
  return names_.contains(name);
}

Result<TimeZone> TimeZone::Load(const std::string& name, std::int64_t offset) {
  TimeZone zone;
  if (name == "UTC" || name == "Etc/UTC") return zone;
  constexpr std::int64_t kDay = 86'400;
  if (name.empty() && offset > -kDay && offset < kDay) {
    zone.offset_ = offset;
    return zone;
  }
  if (name.empty() || !IsZoneName(name)) {
    return Status(Code::kInvalidArgument, "the time zone is neither a name nor an offset");
  }
  // The database has about 600 zones.
  constexpr std::size_t kMaxZoneNames = 2048;
  static ZoneNameLimit limit(kMaxZoneNames);
  if (name != "System" && !limit.Admit(name)) {
    return Status(Code::kResourceExhausted,
                  fmt::format("this node has been asked for {} different time zones and does not "
                              "load {}; use an offset, or restart the node",
                              kMaxZoneNames, name));
  }
  cctz::time_zone named;
  if (name == "System") {
    named = cctz::local_time_zone();
  } else if (!cctz::load_time_zone(name, &named)) {
    return Status(Code::kUnimplemented, "this node does not know the time zone " + name +
                                            "; install tzdata on its machine");
  }
  zone.named_ = std::make_shared<const cctz::time_zone>(named);
  return zone;
}

std::int64_t TimeZone::OffsetAt(std::int64_t instant) const {
  if (named_ == nullptr) return offset_ * kMicrosPerSecond;
  const auto seconds = std::chrono::floor<cctz::seconds>(std::chrono::microseconds(instant));
  return named_->lookup(cctz::time_point<cctz::seconds>(seconds)).offset * kMicrosPerSecond;
}

// The first look-up takes the local time for UTC, and the second corrects that. Like Go's library,
// this picks the earlier of two instants west of Greenwich, and the later one east of it.
std::int64_t TimeZone::OffsetAtLocal(std::int64_t local_micros) const {
  return OffsetAt(local_micros - OffsetAt(local_micros));
}

Civil TimeZone::At(std::int64_t instant) const {
  return Civil::FromMicros(instant + OffsetAt(instant));
}

std::optional<std::int64_t> TimeZone::InstantOf(const Civil& local) const {
  if (!local.Exists()) return std::nullopt;
  const std::int64_t instant = *NearestInstantOf(local);
  if (instant + OffsetAt(instant) != local.ToMicros()) return std::nullopt;
  return instant;
}

std::optional<std::int64_t> TimeZone::NearestInstantOf(const Civil& local) const {
  if (!local.Exists()) return std::nullopt;
  if (named_ == nullptr) return local.ToMicros() - offset_ * kMicrosPerSecond;
  const cctz::time_zone::civil_lookup found = named_->lookup(cctz::civil_second(
      local.year, local.month, local.day, local.hour, local.minute, local.second));
  if (found.kind == cctz::time_zone::civil_lookup::SKIPPED) {
    return found.trans.time_since_epoch().count() * kMicrosPerSecond;
  }
  return found.pre.time_since_epoch().count() * kMicrosPerSecond + local.microsecond;
}

Civil TimeZone::FromUtc(const Civil& utc) const {
  return utc.has_zero_month_or_day() ? utc : At(utc.ToMicros());
}

Civil TimeZone::ToUtc(const Civil& local) const {
  if (local.has_zero_month_or_day()) return local;
  const std::int64_t micros = local.ToMicros();
  return Civil::FromMicros(micros - OffsetAtLocal(micros));
}

}  // namespace rutile::cop
