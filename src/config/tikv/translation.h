#pragma once

#include <set>
#include <string>
#include <vector>

#include "config/tikv/cluster_commands.h"
#include "config/tikv/input_setting.h"

namespace rutile::config {

// What has become of one input setting.
struct Outcome {
  Treatment treatment = Treatment::kUnsupported;
  std::string setting = {};  // The setting of Rutile that it has become, for kSetting.
  std::string note = {};
  std::vector<std::string> commands = {};  // For kCommand.
  // Safety depends on the setting, and it could not be carried over.
  bool is_unsafe = false;
};

struct Translation {
  std::vector<Outcome> outcomes = {};  // There is one for each input, in the same order.
  SettingTexts settings = {};
  std::vector<std::string> commands = {};  // These are in the order in which they must run.
};

// Translates the settings of one TiKV and one PD into those of one node. `chosen` has the settings
// that the operator has given, which override the inputs. `files` has the programs whose
// configuration file is among the inputs.
//
// Of several inputs for one setting, a flag wins over the file, the current spelling over an older
// one, and TiKV over PD.
Translation Translate(const std::vector<InputSetting>& inputs, const SettingTexts& chosen,
                      const std::set<Program>& files);

}  // namespace rutile::config
