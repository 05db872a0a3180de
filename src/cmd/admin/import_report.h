#pragma once

#include <string>
#include <vector>

#include "config/tikv/translation.h"

namespace rutile::cmd {

// The result of `rutile config import`, in the forms that it prints and writes.
struct ImportReport {
  std::vector<config::InputSetting> inputs = {};
  config::Translation translation = {};
  std::string written = {};  // The path of the new file, or empty if there is none.

  // Returns the contents of the configuration file.
  std::string FileText() const;
  // Prints what has become of each input, and the commands that remain to be run.
  void Print() const;
  void PrintAsJson() const;
};

}  // namespace rutile::cmd
