#pragma once

#include <optional>
#include <string>

#include "base/status.h"
#include "cmd/client_session.h"

namespace CLI {
class App;
}

namespace rutile::cmd {

// A key by which a command means a region, or a place in it.
struct RegionKey {
  std::optional<std::string> text = {};
  std::string format = "text";
  bool is_transactional = false;

  // `name`: "--at".
  void AddTo(CLI::App& command, const std::string& name, const std::string& what);
  // As regions have their borders; nothing: there is no such flag.
  Result<std::optional<std::string>> PlaceIn(ClientSession& session) const;
};

}  // namespace rutile::cmd
