#pragma once

#include <string>

#include "config/tikv/equivalents.h"

namespace rutile::config {

// One setting from a file or command line of TiKV or PD.
struct InputSetting {
  Program program = Program::kTikv;
  std::string where = {};  // Such as "tikv.toml:12".
  // A dotted key or a flag, as it was written. It is empty for a word that belongs to no flag.
  std::string name = {};
  // The elements of a list are separated by commas. It may be a secret, so it is printed only if it
  // is translated.
  std::string value = {};

  bool is_flag() const { return name.starts_with('-'); }
};

}  // namespace rutile::config
