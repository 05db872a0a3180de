#pragma once

#include <cstddef>
#include <cstdint>

namespace rutile::store {

// The priority that a client gives a request. It scales the limits of a replica's queues and of
// the transaction scheduler, which serve in order. See admission::Level for the queues that do not.
enum class Priority : std::uint8_t {
  kNormal,
  kLow,   // Rejected once half of the limit is in use.
  kHigh,  // May exceed the limit by an eighth.
};

// Returns the limit that applies to a request of `priority`, given the normal `limit`.
constexpr std::size_t LimitFor(Priority priority, std::size_t limit) {
  switch (priority) {
    case Priority::kLow: return (limit + 1) / 2;
    case Priority::kNormal: break;
    case Priority::kHigh: return limit + limit / 8;
  }
  return limit;
}

}  // namespace rutile::store
