#pragma once

#include <string>

#include "base/status.h"

namespace CLI {
class App;
class Option;
}  // namespace CLI

namespace rutile::cmd {

struct ClientFlags;

// Sets the flags that a TOML file gives: endpoint, tls-ca, tls-cert, tls-key and token-file. Paths
// are relative to the file. Fails with kInvalidArgument.
Status LoadCredentials(const std::string& path, ClientFlags* flags);

// Registers an option that loads such a file. `endpoint`, unless it is null, overrides it, and so
// do the options that are registered later.
CLI::Option* AddCredentialsOption(CLI::App& command, const std::string& name,
                                  const std::string& help, const CLI::Option* endpoint,
                                  ClientFlags* flags);

// Sets the token to the first one in the file at `path`.
Status LoadToken(const std::string& path, ClientFlags* flags);

}  // namespace rutile::cmd
