#include "cmd/backup/client_files.h"

#include <filesystem>
#include <utility>

#include "env/posix/read_file.h"
#include "server/security/secrets.h"

namespace rutile::cmd {
namespace {

// A pipe, as from the shell's <(...), can be read only once.
bool CanBeReread(const std::string& path) {
  std::error_code ignored;
  return std::filesystem::is_regular_file(path, ignored);
}

}  // namespace

ClientFiles::ClientFiles(ClientFlags flags) : flags_(std::move(flags)), in_use_(ReadAll()) {}

Result<bool> ClientFiles::ReloadIfChanged(
    const std::function<Status(const client::ClientOptions&)>& reconnect) {
  std::vector<std::string> contents = ReadAll();
  if (contents == in_use_) return false;
  client::ClientOptions options = flags_.ToOptions();
  if (CanBeReread(flags_.token_file)) {
    RUTILE_ASSIGN_OR_RETURN(const std::vector<std::string> tokens,
                            server::ReadSecrets(flags_.token_file));
    options.token = tokens.front();
  }
  RUTILE_RETURN_IF_ERROR(reconnect(options));
  in_use_ = std::move(contents);
  return true;
}

std::vector<std::string> ClientFiles::ReadAll() const {
  std::vector<std::string> contents;
  for (const std::string& path :
       {flags_.tls.ca, flags_.tls.cert, flags_.tls.key, flags_.token_file}) {
    const Result<std::string> bytes = CanBeReread(path) ? posix::ReadFile(path) : std::string();
    contents.push_back(bytes.ok() ? bytes.value() : "");
  }
  return contents;
}

}  // namespace rutile::cmd
