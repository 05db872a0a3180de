#include "cmd/kv/pair_limits.h"

#include <fmt/core.h>

#include <nlohmann/json.hpp>

#include "cmd/pd_http.h"
#include "config/setting_range.h"

namespace rutile::cmd {
namespace {

std::map<std::string, std::uint64_t> FetchNumericSettings(ClientSession& session) {
  std::map<std::string, std::uint64_t> settings;
  const Result<nlohmann::json> shown = CallPdHttp(session, "GET", "/config");
  if (!shown.ok() || !shown.value().contains("rutile")) return settings;
  for (const auto& item : shown.value().at("rutile").items()) {
    if (!item.value().is_string()) continue;
    if (const auto number = config::ParseNumber(item.value().get<std::string>()))
      settings[item.key()] = *number;
  }
  return settings;
}

}  // namespace

Status PairLimits::Check(std::string_view key, std::string_view value) {
  constexpr std::size_t kLargeKeyBytes = std::size_t{4} << 10;
  constexpr std::size_t kLargeValueBytes = std::size_t{1} << 20;
  if (key.size() <= kLargeKeyBytes && value.size() <= kLargeValueBytes) return {};
  if (!settings_) settings_ = FetchNumericSettings(session_);
  RUTILE_RETURN_IF_ERROR(CheckSize("key", key.size(), "max-key-bytes"));
  RUTILE_RETURN_IF_ERROR(CheckSize("pair", key.size() + value.size(), "max-entry-bytes"));
  return CheckSize("value", value.size(), "max-value-bytes");
}

Status PairLimits::CheckSize(const char* what, std::uint64_t bytes, const std::string& setting) {
  const auto limit = settings_->find(setting);
  if (limit == settings_->end() || bytes <= limit->second) return {};
  return Status(Code::kInvalidArgument,
                fmt::format("the {} is too large: it has {} bytes, and the limit is {} (option {})",
                            what, bytes, limit->second, setting));
}

}  // namespace rutile::cmd
