#pragma once

#include <optional>
#include <string>

#include "base/status.h"
#include "cmd/client_session.h"

namespace CLI {
class App;
}

namespace rutile::cmd {

// A key given on the command line to select a region or a split point.
struct RegionKey {
  std::optional<std::string> text = {};
  std::string format = "text";
  bool is_transactional = false;

  // Registers the key option under `name`, such as "--at", together with --format and --txn.
  void AddTo(CLI::App& command, const std::string& name, const std::string& description);
  // Returns the key in the encoding of region boundaries, or nullopt if the option was not given.
  Result<std::optional<std::string>> EncodeAsBoundary(ClientSession& session) const;
};

}  // namespace rutile::cmd
