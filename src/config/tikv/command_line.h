#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "config/tikv/input_setting.h"
#include "config/tikv/placeholders.h"

namespace rutile::config {

// Reads the flags of one tikv-server or pd-server from `text`, which is the flags alone, a script
// or systemd unit that starts the binary, or the `command` of a compose file in any of YAML's
// forms. Nothing is executed. Variables that the text assigns before the command fill placeholders
// too, unless `variables` has them. `where` names the text in the results and in errors.
//
// Returns kInvalidArgument if a quote is not closed, if the text starts several servers, or if it
// has words that are not the server's flags.
Result<std::vector<InputSetting>> ReadCommandLine(Program program, const std::string& where,
                                                  std::string_view text, Variables variables);

}  // namespace rutile::config
