#include "cmd/address_url.h"

#include <fmt/core.h>

#include "base/trim.h"

namespace rutile::cmd {

std::string_view AddressOfUrl(std::string_view text) {
  for (const std::string_view scheme : {"http://", "https://"}) {
    if (!text.starts_with(scheme)) continue;
    text.remove_prefix(scheme.size());
    if (text.ends_with('/')) text.remove_suffix(1);
    break;
  }
  return text;
}

std::string ReplaceUrls(std::string_view list) {
  std::string replaced;
  while (true) {
    const std::size_t end = list.find_first_of(",=");
    const std::string_view part = list.substr(0, end);
    const std::string_view address = AddressOfUrl(Trim(part));
    // A bare scheme stays, so that it is rejected and does not select a default.
    replaced += address == Trim(part) || address.empty() ? part : address;
    if (end == std::string_view::npos) return replaced;
    replaced += list[end];
    list.remove_prefix(end + 1);
  }
}

Status RejectHttps(std::string_view flag, std::string_view list, std::string_view tls_flag) {
  if (list.find("https://") == std::string_view::npos) return {};
  return Status(
      Code::kInvalidArgument,
      fmt::format("{} has an https:// URL, but TLS is not configured; add {}", flag, tls_flag));
}

}  // namespace rutile::cmd
