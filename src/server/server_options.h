#pragma once

#include <map>
#include <string>

#include "config/server_options.h"

namespace rutile::server {

using ServerOptions = config::ServerOptions;

// The settings that an operator gave to one node, by name.
struct GivenSettings {
  using Values = std::map<std::string, std::string>;
  Values flags = {};
  Values file = {};  // Flags override the file.
  // Other nodes have confirmed that the stored `access-control on` is outdated.
  bool is_stored_access_control_stale = false;

  // Returns the value of the flag, or else of the file, or an empty string.
  std::string Get(const std::string& name) const {
    return flags.contains(name) ? flags.at(name) : file.contains(name) ? file.at(name) : "";
  }
  bool Contains(const std::string& name) const {
    return flags.contains(name) || file.contains(name);
  }
};

}  // namespace rutile::server
