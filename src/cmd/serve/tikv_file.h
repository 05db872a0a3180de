#pragma once

#include <string>
#include <vector>

#include "base/status.h"
#include "config/tikv/input_setting.h"
#include "config/tikv/placeholders.h"

namespace rutile::cmd {

// Returns every value in `text`, a TOML file of TiKV or PD from `path`, under its dotted key and in
// the order of the lines. A placeholder without a variable is kept, even outside quotes.
//
// Returns kInvalidArgument for a syntax error. The message quotes nothing from the file, which may
// hold secrets.
Result<std::vector<config::InputSetting>> ParseTikvFile(config::Program program,
                                                        const std::string& path,
                                                        const std::string& text,
                                                        const config::Variables& variables);

}  // namespace rutile::cmd
