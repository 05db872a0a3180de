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

// The group of options that are no settings: switches that benchmarks and tests turn.
inline constexpr const char* kExperiments = "For experiments";

// The settings of a node as they are written.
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
  std::int64_t gc_life_ms = server::kUsualGcLifeMillis;
  std::string api_version = "v1";
  const CLI::Option* log_memory = nullptr;
  const CLI::Option* name = nullptr;
  const CLI::Option* api = nullptr;
};

// An option for each, with defaults that fit this machine.
void AddSettings(CLI::App* serve, ServeFlags* flags);
// Holds them against each other, and fills in `flags->server`. Opens none of the files they name.
// Requires that each number has been fitted to its SettingRange.
Status Complete(ServeFlags* flags);

}  // namespace rutile::cmd
