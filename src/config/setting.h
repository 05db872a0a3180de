#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "base/live.h"
#include "base/status.h"
#include "config/server_options.h"
#include "config/setting_range.h"

namespace rutile::config {

// How `rutile config set` affects a setting: not at all because it is per node (kNode), at each
// node's next start (kNextStart), or immediately through Server::Impl::Reconfigure() (kLive).
enum class Scope : std::uint8_t { kNode, kNextStart, kLive };

// How the HTTP routes and the console show a setting.
enum class Visibility : std::uint8_t {
  kPublic,
  // The value differs between nodes by nature. /config does not list it under Rutile's name, where
  // TiDB's INSPECTION_RESULT would report it as inconsistent.
  kNodeSpecific,
  kSecret,
};

inline constexpr std::string_view kNodeSection = "Node flags";
inline constexpr std::string_view kSecuritySection = "Security flags";
// These options are for benchmarks and tests, and `rutile config` does not know them.
inline constexpr std::string_view kExperimentalSection = "Experimental flags";

// The declaration of one setting. Its flag, its key in the configuration file, `rutile config`, the
// configuration routes and the manual's reference are all derived from this.
struct Setting {
  using Field = std::variant<std::string*, bool*, Live<bool>*, std::uint64_t*, Live<std::uint64_t>*,
                             Live<std::uint32_t>*, Duration*, LogLevel*, rpc::AccessControl*,
                             codec::ApiVersion*>;

  std::string_view name = {};  // A suffix -bytes, -ms or -seconds gives the unit.
  std::string_view alias = {};
  std::string_view variable = {};  // The environment variable that stands in for the flag.
  Field field = {};                // Holds the default until Set() is called.
  Scope scope = Scope::kNode;
  Visibility visibility = Visibility::kPublic;
  std::optional<SettingRange> range = {};  // Every number and duration has one.
  // The cluster version that `rutile config set` needs for any value but the default.
  std::uint64_t cluster_version = placement::cluster_version::kSettings;
  std::string_view placeholder = {};  // Stands for a string in the help.
  // The value is KEY=VALUE,... The flag may be repeated, and the file may give a table.
  bool is_map = false;
  std::string_view tikv_name = {};
  std::string_view pd_name = {};
  bool is_number_in_tikv = false;  // TiKV shows this size without a unit.
  std::string_view help = {};
  std::string_view section = {};

  bool is_boolean() const;
  // Returns the names of an enumeration's values, or nothing for other types.
  std::vector<std::string_view> Choices() const;
  // Returns the help, followed by the range.
  std::string Describe() const;
  // Returns the field's value. A number has no unit, and is empty if zero stands for "unset".
  std::string Get() const;
  // Parses `text`, fits it to the range, and stores it in the field. Fails with kInvalidArgument.
  Status Set(const std::string& text) const;
  // Returns kInvalidArgument if `text` is outside the range, even if Set() tolerates it.
  Status CheckRange(const std::string& text) const;
};

// All settings, bound to options that start with the defaults for this machine. Not thread-safe.
class Registry {
 public:
  Registry();
  Registry(const Registry&) = delete;
  Registry& operator=(const Registry&) = delete;

  // Returns the settings in the order of the help.
  const std::vector<Setting>& settings() const { return settings_; }
  // Returns null if there is no such setting. It does not resolve aliases.
  const Setting* Find(std::string_view name) const;
  ServerOptions& options() { return options_; }

 private:
  ServerOptions options_;
  std::vector<Setting> settings_;
};

}  // namespace rutile::config
