#include "cmd/serve/serve_flags.h"

#include <fmt/ranges.h>

#include <CLI/CLI.hpp>

#include "cmd/flag_units.h"

namespace rutile::cmd {

void AddSettingFlag(CLI::App& command, const config::Setting& setting) {
  std::string names = fmt::format("--{}", setting.name);
  if (!setting.alias.empty()) names += fmt::format(",--{}", setting.alias);
  CLI::Option* option = command.add_option(names)
                            ->description(setting.Describe())
                            ->group(std::string(setting.section))
                            ->option_text(std::string(setting.placeholder))
                            ->envname(std::string(setting.variable))
                            ->default_str(setting.Get());
  if (setting.is_map) option->take_all();
  // The help and the conversion of units recognize a flag's type by CLI11's name for it.
  if (setting.is_boolean()) {
    option->type_name("BOOLEAN")->default_str(setting.Get() == "true" ? "1" : "0");
  } else if (setting.range) {
    option->type_name("UINT");
  } else {
    option->type_name(fmt::format("TEXT:{{{}}}", fmt::join(setting.Choices(), ",")));
  }
}

bool HasFlagName(const config::Setting& setting, const std::string& word) {
  CLI::App flags;
  AddSettingFlag(flags, setting);
  AddUnits(flags);  // This adds the alias without the unit.
  return flags.get_options().back()->check_lname(word);
}

}  // namespace rutile::cmd
