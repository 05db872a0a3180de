#pragma once

#include <string>

#include "config/setting.h"

namespace CLI {
class App;
}

namespace rutile::cmd {

// Adds the flag of `setting`. The flag only collects a string, which server::Resolve() parses.
void AddSettingFlag(CLI::App& command, const config::Setting& setting);

// Returns whether `word`, without dashes in front, is one of the names of the flag of `setting`.
bool HasFlagName(const config::Setting& setting, const std::string& word);

}  // namespace rutile::cmd
