#include "server/security/secrets.h"

#include <algorithm>

#include "base/text.h"
#include "base/trim.h"
#include "env/posix/read_file.h"

namespace rutile::server {

Result<std::vector<std::string>> ReadSecrets(const std::string& path) {
  constexpr std::size_t kMinLength = 16, kMaxLength = 1024;
  std::vector<std::string> secrets;
  if (path.empty()) return secrets;
  RUTILE_ASSIGN_OR_RETURN(const std::string text, posix::ReadText(path));
  const Status invalid(Code::kInvalidArgument,
                       path +
                           ": expected a line of at least 16 printable characters, without spaces; "
                           "`openssl rand -hex 32` generates one");
  for (std::string_view rest = text; !rest.empty();) {
    const std::string_view secret = Trim(TakeField(&rest, '\n'));
    if (secret.empty() || secret.starts_with('#')) continue;
    const bool is_word = std::ranges::all_of(secret, [](char c) { return c > ' ' && c <= '~'; });
    if (!is_word || secret.size() < kMinLength || secret.size() > kMaxLength) return invalid;
    secrets.emplace_back(secret);
  }
  if (secrets.empty()) return invalid;
  return secrets;
}

}  // namespace rutile::server
