#include "cmd/serve/settings_parser.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <utility>

#include "cmd/flag_units.h"
#include "cmd/options.h"
#include "cmd/serve/serve_flags.h"
#include "config/setting_range.h"
#include "env/posix/memory_limit.h"

namespace rutile::cmd {
namespace {

// A fresh set of `rutile serve` options with their default values.
struct BlankOptions {
  BlankOptions() {
    app.set_help_flag();
    AddSettings(&app, &flags);
    AddUnits(app);
  }

  ServeFlags flags;
  CLI::App app;
};

std::string NameOf(const CLI::Option& option) { return option.get_lnames().front(); }

// Accepts a setting's name with leading dashes, or with underscores as in SQL.
std::string ToFlagName(const std::string& name) {
  std::string word = name.substr(std::min(name.find_first_not_of('-'), name.size()));
  std::ranges::replace(word, '_', '-');
  return word;
}

server::Setting DefaultOf(const CLI::Option& option) {
  server::Setting setting{.name = NameOf(option),
                          .value = option.get_default_str(),
                          .origin = "default",
                          .description = option.get_description()};
  if (option.get_type_name().starts_with("BOOLEAN")) {
    setting.value = setting.value == "0" ? "false" : "true";
  }
  return setting;
}

// Sets the value and origin of `setting`. A flag overrides the file, which overrides the value
// stored for the cluster.
void ChooseValue(const server::GivenSettings& given, const server::GivenSettings::Values& stored,
                 server::Setting* setting) {
  const auto assign = [setting](const std::string& value, const char* origin) {
    setting->value = value;
    setting->origin = origin;
  };
  const std::string& name = setting->name;
  if (given.flags.contains(name)) return assign(given.flags.at(name), "flag");
  if (given.file.contains(name)) return assign(given.file.at(name), "file");
  if (stored.contains(name)) assign(stored.at(name), "cluster");
}

// Fits `setting` to its range and passes it to `option`.
Status ApplySetting(server::Setting* setting, CLI::Option* option,
                    std::vector<std::string>* warnings) {
  if (const auto range = server::FindSettingRange(setting->name, posix::MemoryLimit())) {
    RUTILE_ASSIGN_OR_RETURN(const server::SettingRange::Fitted fitted, range->Fit(setting->value));
    setting->value = fitted.value;
    if (!fitted.warning.empty()) {
      warnings->push_back(fitted.warning + " (" + setting->origin + " setting)");
    }
  }
  try {
    option->add_result(setting->value)->run_callback();
  } catch (const CLI::Error& error) {
    return Status(Code::kInvalidArgument, MessageOf(error));
  }
  return {};
}

// A node's own log-memory-bytes may rely on a small max-entry-bytes that was set for the cluster.
// If that setting is later unset or ignored, this lowers the default of max-entry-bytes to fit, so
// that the node still starts.
void FitDefaultEntryLimit(store::ReplicaOptions* replica, server::ResolvedSettings* resolved) {
  server::Setting& entry =
      *std::ranges::find(resolved->all, "max-entry-bytes", &server::Setting::name);
  const std::size_t fitting = replica->log_memory_bytes / 4;
  if (entry.origin != "default" || fitting >= replica->max_entry_bytes) return;
  replica->max_entry_bytes = fitting;
  entry.value = std::to_string(fitting);
  resolved->warnings.push_back("max-entry-bytes is lowered to " + entry.value +
                               ", a quarter of this node's log-memory-bytes; raise that");
}

}  // namespace

Result<server::ResolvedSettings> ParseSettings(const server::GivenSettings& given,
                                               const server::GivenSettings::Values& stored,
                                               bool has_history) {
  BlankOptions blank;
  server::ResolvedSettings resolved;
  for (CLI::Option* option : blank.app.get_options()) {
    server::Setting setting = DefaultOf(*option);
    ChooseValue(given, stored, &setting);
    if (setting.origin != "default") {
      RUTILE_RETURN_IF_ERROR(ApplySetting(&setting, option, &resolved.warnings));
    }
    if (option->get_group() != kExperimentalGroup) resolved.all.push_back(std::move(setting));
  }
  if (has_history && given.Contains("log-memory-bytes")) {
    FitDefaultEntryLimit(&blank.flags.server.replica, &resolved);
  }
  RUTILE_RETURN_IF_ERROR(CompleteServerOptions(&blank.flags));
  std::ranges::sort(resolved.all, {}, &server::Setting::name);
  resolved.server = blank.flags.server;
  return resolved;
}

std::vector<server::Setting> AllSettings() {
  const BlankOptions blank;
  std::vector<server::Setting> all;
  for (const CLI::Option* option : blank.app.get_options()) {
    if (option->get_group() != kExperimentalGroup) all.push_back(DefaultOf(*option));
  }
  std::ranges::sort(all, {}, &server::Setting::name);
  return all;
}

Result<server::Setting> FindSetting(const std::string& name) {
  std::string word = ToFlagName(name);
  const BlankOptions blank;
  if (const CLI::Option* option = blank.app.get_option_no_throw("--" + word)) {
    word = NameOf(*option);  // This resolves an alias.
  }
  std::string similar;
  for (server::Setting& setting : AllSettings()) {
    if (setting.name == word) return std::move(setting);
    if (setting.name.find(word.substr(0, word.find('-'))) == std::string::npos) continue;
    similar += (similar.empty() ? "; did you mean " : ", ") + setting.name;
  }
  return Status(Code::kInvalidArgument, "there is no setting '" + name + "'" + similar +
                                            "; `rutile config explain` lists all");
}

Result<std::string> ToStoredValue(const server::Setting& setting, const std::string& given_name,
                                  const std::string& value) {
  const std::optional<FlagUnit> unit = UnitOfFlag(setting.name);
  if (!unit) return value;
  RUTILE_RETURN_IF_ERROR(CheckUnitIsKnown(setting.name, ToFlagName(given_name), value));
  Result<std::string> number = ToFlagNumber(*unit, value);
  if (!number.ok()) return number.status().WithContext(setting.name);
  return number;
}

server::GivenSettings::Values SettingsGivenTo(const CLI::App& command) {
  const BlankOptions blank;
  server::GivenSettings::Values values;
  for (const CLI::Option* known : blank.app.get_options()) {
    const CLI::Option* option = command.get_option(known->get_name());
    if (option->count() > 0) values[NameOf(*option)] = option->results().back();
  }
  return values;
}

}  // namespace rutile::cmd
