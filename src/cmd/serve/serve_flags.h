#pragma once

#include <cstdint>
#include <string>

#include "base/status.h"
#include "server/server_options.h"

namespace CLI {
class App;
class Option;
}  // namespace CLI

namespace rutile::cmd {

// The help group of the options for benchmarks and tests. They do not count as settings.
inline constexpr const char* kExperimentalGroup = "Experimental flags";

// A node's settings as parsed from the command line. Options that need no conversion are parsed
// directly into `server`.
struct ServeFlags {
  server::ServerOptions server = {};
  std::string log_level = "info";
  std::string access_control = "off";
  std::uint32_t slow_request_ms = 1000;
  std::int64_t election_timeout_ms = 1000;
  std::uint32_t late_log_ms = 500;
  std::uint32_t replace_after_seconds = 600;
  std::uint32_t merge_after_seconds = 3600;
  std::int64_t gc_interval_ms = 600'000;
  std::int64_t gc_life_ms = server::kDefaultGcLifeMillis;
  std::string api_version = "v1";
  // These options are kept in order to tell whether the user gave them explicitly.
  const CLI::Option* log_memory = nullptr;
  const CLI::Option* name = nullptr;
  const CLI::Option* api = nullptr;
};

// Registers an option for each setting, with defaults that fit this machine.
void AddSettings(CLI::App* serve, ServeFlags* flags);
// Validates the settings against each other and fills in `flags->server`. It opens none of the
// files that they name.
// REQUIRES: each number has been fitted to its SettingRange.
Status CompleteServerOptions(ServeFlags* flags);

}  // namespace rutile::cmd
