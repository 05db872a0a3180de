#include "cmd/credentials.h"

#include <fmt/core.h>
#include <toml++/toml.h>

#include <CLI/CLI.hpp>
#include <filesystem>
#include <map>
#include <vector>

#include "base/printable.h"
#include "cmd/client_session.h"
#include "env/posix/read_file.h"
#include "server/security/secrets.h"

namespace rutile::cmd {

Status LoadCredentials(const std::string& path, ClientFlags* flags) {
  RUTILE_ASSIGN_OR_RETURN(const std::string text, posix::ReadText(path));
  const auto invalid = [&](const toml::source_region& where, std::string_view why) {
    return Status(Code::kInvalidArgument, fmt::format("{}:{}: {}", path, where.begin.line, why));
  };
  toml::table table;
  try {
    table = toml::parse(text, path);
  } catch (const toml::parse_error& error) {
    return invalid(error.source(), error.description());
  }
  const std::map<std::string_view, std::string*> fields = {{"endpoint", &flags->endpoints},
                                                           {"tls-ca", &flags->tls.ca},
                                                           {"tls-cert", &flags->tls.cert},
                                                           {"tls-key", &flags->tls.key},
                                                           {"token-file", &flags->token_file}};
  for (const auto& [key, node] : table) {
    const auto field = fields.find(key.str());
    const std::string value = node.value_or(std::string());
    if (field == fields.end() || value.empty()) {
      return invalid(key.source(), "'" + Printable(key.str()) +
                                       "': expected endpoint, tls-ca, "
                                       "tls-cert, tls-key or token-file, each with a string");
    }
    *field->second = key.str() == "endpoint"
                         ? value
                         : (std::filesystem::path(path).parent_path() / value).string();
  }
  return table.contains("token-file") ? LoadToken(flags->token_file, flags) : Status();
}

CLI::Option* AddCredentialsOption(CLI::App& command, const std::string& name,
                                  const std::string& help, const CLI::Option* endpoint,
                                  ClientFlags* flags) {
  const auto load = [name, endpoint, flags](const std::string& path) {
    const std::string given = flags->endpoints;
    const Status status = LoadCredentials(path, flags);
    if (!status.ok()) throw CLI::ValidationError(name, std::string(status.message()));
    if (endpoint != nullptr && endpoint->count() > 0) flags->endpoints = given;
  };
  return command.add_option_function<std::string>(name, load, help);
}

Status LoadToken(const std::string& path, ClientFlags* flags) {
  RUTILE_ASSIGN_OR_RETURN(const std::vector<std::string> tokens, server::ReadSecrets(path));
  if (!tokens.empty()) flags->token = tokens.front();
  flags->token_file = path;
  return {};
}

}  // namespace rutile::cmd
