#include "admission/tenant.h"

#include <fmt/core.h>

#include "base/text.h"

namespace rutile::admission {

std::string_view ToString(TenantName::Kind kind) {
  constexpr std::array<std::string_view, 3> kNames = {"group", "user", "keyspace"};
  return kNames[static_cast<std::size_t>(kind)];
}

std::string_view ToString(Level level) {
  constexpr std::array<std::string_view, 4> kNames = {"background", "low", "medium", "high"};
  return kNames[static_cast<std::size_t>(level)];
}

std::string_view ToString(Throttle throttle) {
  constexpr std::array<std::string_view, 3> kNames = {"rate", "backlog", "long_reads"};
  return kNames[static_cast<std::size_t>(throttle)];
}

std::optional<Level> ParseLevel(std::string_view text) {
  for (const Level level : {Level::kLow, Level::kMedium, Level::kHigh}) {
    if (text == ToString(level)) return level;
  }
  return std::nullopt;
}

std::string SettingNameOf(const TenantName& tenant) {
  return fmt::format("limit/{}/{}", ToString(tenant.kind), tenant.name);
}

std::string EncodeLimit(const Limit& limit) {
  return fmt::format("{} {}", limit.rate, limit.level ? ToString(*limit.level) : "-");
}

std::optional<std::pair<TenantName, Limit>> ParseLimitSetting(std::string_view name,
                                                              std::string_view value) {
  for (const auto kind : {TenantName::Kind::kUser, TenantName::Kind::kKeyspace}) {
    const std::string prefix = SettingNameOf({.kind = kind});
    if (!name.starts_with(prefix)) continue;
    const auto rate = ParseInteger<std::uint64_t>(TakeField(&value, ' '));
    if (!rate) break;
    return std::pair(TenantName{kind, std::string(name.substr(prefix.size()))},
                     Limit{*rate, ParseLevel(TakeField(&value, ' '))});
  }
  return std::nullopt;
}

Usage Usage::operator-(const Usage& earlier) const {
  Usage change{.requests = requests - earlier.requests,
               .read_bytes = read_bytes - earlier.read_bytes,
               .written_bytes = written_bytes - earlier.written_bytes};
  for (std::size_t i = 0; i < kAllThrottles.size(); ++i) {
    change.delayed[i] = delayed[i] - earlier.delayed[i];
    change.rejected[i] = rejected[i] - earlier.rejected[i];
  }
  return change;
}

Usage Tenant::usage() const {
  Usage usage{.requests = requests_.load(kRelaxed),
              .read_bytes = read_bytes_.load(kRelaxed),
              .written_bytes = written_bytes_.load(kRelaxed)};
  for (std::size_t i = 0; i < kAllThrottles.size(); ++i) {
    usage.delayed[i] = delayed_[i].load(kRelaxed);
    usage.rejected[i] = rejected_[i].load(kRelaxed);
  }
  return usage;
}

}  // namespace rutile::admission
