#include "config/tikv/cluster_commands.h"

#include <fmt/format.h>

#include <algorithm>
#include <cctype>

#include "config/address_url.h"

namespace rutile::config {

std::string QuoteForShell(std::string_view word) {
  const auto is_plain = [](char c) {
    return std::isalnum(static_cast<unsigned char>(c)) != 0 ||
           std::string_view("@+=:,./_-").find(c) != std::string_view::npos;
  };
  if (!word.empty() && std::ranges::all_of(word, is_plain)) return std::string(word);
  std::string quoted = "'";
  for (const char c : word) quoted += c == '\'' ? std::string(R"('\'')") : std::string(1, c);
  return quoted + "'";
}

std::string ClusterCommands::Post(std::string_view route, std::string_view json) const {
  std::string credentials =
      Flag("--cacert", "tls-ca") + Flag("--cert", "tls-cert") + Flag("--key", "tls-key");
  if (node_.contains("secret-file")) {
    credentials += fmt::format(R"sh( --oauth2-bearer "$(grep -m 1 '^[^#]' {})")sh",
                               QuoteForShell(node_.at("secret-file")));
  }
  const std::string url = fmt::format(
      "{}://{}/pd/api/v1/{}", node_.contains("tls-cert") ? "https" : "http", Address(), route);
  return fmt::format("curl -fsS{} {} -d {}", credentials, QuoteForShell(url), QuoteForShell(json));
}

std::string ClusterCommands::Rutile(std::string_view arguments) const {
  return fmt::format("rutile {} --endpoint {}{}{}{}{}", arguments, QuoteForShell(Address()),
                     Flag("--tls-ca", "tls-ca"), Flag("--tls-cert", "tls-cert"),
                     Flag("--tls-key", "tls-key"), Flag("--token-file", "secret-file"));
}

std::string ClusterCommands::Address() const {
  if (node_.contains("advertise")) return std::string(AddressOfUrl(node_.at("advertise")));
  if (node_.contains("cluster") && node_.contains("name")) {
    const std::string prefix = node_.at("name") + "=";
    for (const std::string& member : SplitAddressList(ReplaceUrls(node_.at("cluster")))) {
      if (member.starts_with(prefix)) return member.substr(prefix.size());
    }
  }
  return node_.contains("listen") ? std::string(AddressOfUrl(node_.at("listen")))
                                  : "127.0.0.1:20160";
}

std::string ClusterCommands::Flag(std::string_view flag, const std::string& setting) const {
  const auto found = node_.find(setting);
  return found == node_.end() ? "" : fmt::format(" {} {}", flag, QuoteForShell(found->second));
}

}  // namespace rutile::config
