#pragma once

#include <cstddef>
#include <cstdint>

namespace rutile::admission {

class Tenant;

// How important a request is. While requests of several levels wait, each level is served eight
// times as often as the one below it, so none starves.
enum class Level : std::uint8_t { kBackground, kLow, kMedium, kHigh };

inline constexpr std::uint64_t kMaxWeight = 512;
constexpr std::uint64_t WeightOf(Level level) {
  return std::uint64_t{1} << (3U * static_cast<unsigned>(level));
}

// Returns how much of a queue's `limit` the requests of a level may fill. The least important ones
// are thus rejected first, and some room always remains for the most important.
constexpr std::size_t LimitFor(Level level, std::size_t limit) {
  if (level < Level::kMedium) return (limit + 1) / 2;
  return level == Level::kHigh ? limit + limit / 8 : limit;
}

// Says on whose behalf a request runs. Requests with equal requesters share one place in a
// FairQueue, however many of them wait.
struct Requester {
  Tenant* tenant = nullptr;  // It is charged for the request. The node's own requests have none.
  // Distinguishes the clients of the default tenant, which have no other identity.
  std::uintptr_t connection = 0;
  Level level = Level::kMedium;
};

}  // namespace rutile::admission
