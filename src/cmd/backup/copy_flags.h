#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "cmd/client_session.h"
#include "transfer/copy/copy.h"

namespace rutile::cmd {

struct CopyFlags {
  ClientFlags from = {};
  ClientFlags to = {};
  copy::Options options = {};
  std::string keys = {};
  std::string prefix = {};
  std::string format = "text";
  std::int64_t timeout_ms = 60'000;
  std::int64_t safe_point_ttl_seconds = 3600;
  double mib_per_second = 0;
  bool drops_ttls = false;
  bool as_json = false;
  bool follows = false;
  std::size_t buffer_bytes = std::size_t{256} << 20;
  std::optional<std::string> status_path = {};
};

// Registers the flags that `rutile copy` and `rutile migrate start` share.
void AddCopyOptions(CLI::App& command, CopyFlags& flags);
// Checks the flags, and that both clusters are reachable.
Result<copy::Options> CopyOptionsOf(const CopyFlags& flags);

}  // namespace rutile::cmd
