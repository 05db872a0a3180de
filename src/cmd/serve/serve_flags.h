#pragma once

#include "config/setting.h"

namespace CLI {
class App;
}

namespace rutile::cmd {

// Adds the flag of `setting`. The flag only collects a string, which server::Resolve() parses.
void AddSettingFlag(CLI::App& command, const config::Setting& setting);

}  // namespace rutile::cmd
