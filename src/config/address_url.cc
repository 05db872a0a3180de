#include "config/address_url.h"

#include <fmt/core.h>

#include <algorithm>

#include "base/text.h"
#include "base/trim.h"

namespace rutile {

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

std::vector<std::string> SplitAddressList(std::string_view list) {
  std::vector<std::string> addresses;
  while (!list.empty()) addresses.emplace_back(Trim(TakeField(&list, ',')));
  return addresses;
}

Status RejectHttps(std::string_view flag, std::string_view list, std::string_view tls_flag) {
  if (list.find("https://") == std::string_view::npos) return {};
  return Status(
      Code::kInvalidArgument,
      fmt::format("{} has an https:// URL, but TLS is not configured; add {}", flag, tls_flag));
}

Status RejectUrlPaths(std::string_view flag, std::string_view list) {
  for (std::size_t begin = 0; begin < list.size();) {
    const std::size_t end = std::min(list.find_first_of(",=", begin), list.size());
    const std::string_view url = Trim(list.substr(begin, end - begin));
    const std::string_view address = AddressOfUrl(url);
    const std::size_t slash = address.find('/');
    if (address != url && slash != std::string_view::npos) {
      return Status(Code::kInvalidArgument,
                    fmt::format("{} {}: the URL of a node has no path; remove '{}'", flag, url,
                                address.substr(slash)));
    }
    begin = end + 1;
  }
  return {};
}

}  // namespace rutile
