#pragma once

#include <cstddef>
#include <functional>
#include <string>
#include <string_view>

#include "api/common/request_validation.h"
#include "rpc/dispatch/methods.h"

namespace rutile {
class Executor;
}  // namespace rutile

namespace rutile::feed {
class Feeds;
}  // namespace rutile::feed

namespace rutile::store {
class RegionAccess;
}  // namespace rutile::store

namespace rutile::rpc {

struct ChangeDataDeps {
  // Both outlive the streams.
  feed::Feeds& feeds;
  store::RegionAccess& store;
  ServingConfig config = {};
  // The memory for what all streams remember about their registrations. Further registrations get
  // `server_is_busy`.
  std::size_t registration_bytes = std::size_t{64} << 20;
  // The executor of `feeds`. If it is set, requests that wait in its queue count against
  // `registration_bytes`, which bounds that queue. It also delays the errors that clients retry at
  // once.
  Executor* executor = nullptr;
  // Returns the value of a key in placement's key-value store, or an empty string. Thread-safe.
  std::function<std::string(std::string_view key)> placement_value = [](std::string_view) {
    return std::string();
  };
};

// Registers TiKV's change feed service, cdcpb.ChangeData, with Rutile's extensions. It has no
// threads of its own. See docs/reference/protocol.md.
//
// A stream checks its caller's rights before it sends events. The returned function makes all
// streams check theirs, so that those without events also end after a revocation. It is
// thread-safe.
std::function<void()> RegisterChangeDataService(ChangeDataDeps deps, Methods* methods);

}  // namespace rutile::rpc
