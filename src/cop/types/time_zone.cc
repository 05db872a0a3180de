#include "cop/types/time_zone.h"

#include <cctz/time_zone.h>
#include <fmt/core.h>

#include <algorithm>
#include <cctype>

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

cctz::civil_second SecondOf(const Civil& at) {
  return cctz::civil_second(at.year, at.month, at.day, at.hour, at.minute, at.second);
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

Civil TimeZone::FromUtc(const Civil& utc) const {
  if (utc.month == 0 || utc.day == 0) return utc;
  if (named_ == nullptr) return utc.Plus(offset_);
  const cctz::time_point<cctz::seconds> instant(
      cctz::seconds(SecondOf(utc) - cctz::civil_second()));
  return utc.Plus(named_->lookup(instant).offset);
}

Civil TimeZone::ToUtc(const Civil& local) const {
  if (local.month == 0 || local.day == 0) return local;
  if (named_ == nullptr) return local.Plus(-offset_);
  const std::int64_t instant = cctz::convert(SecondOf(local), *named_).time_since_epoch().count();
  return local.Plus(instant - (SecondOf(local) - cctz::civil_second()));
}

}  // namespace rutile::cop
